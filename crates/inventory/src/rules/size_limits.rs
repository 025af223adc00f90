//! Refuses an inventory that is larger than sdtd is made for, before anything of it is read.
//! `docs/reference/limits.md` has all limits.

use sdtd_model::error_code::ErrorCode;

use crate::diagnostics::finding::Finding;
use crate::yaml::tree::YamlNode;

/// The maximum number of entries of a section, and what to do with more.
const SECTION_LIMITS: [(&str, usize, &str); 2] = [
    ("hosts", 2_000, "split the hosts into several clusters"),
    (
        "topics",
        10_000,
        "use fewer topics, and tell messages apart by their keys",
    ),
];

/// Returns a finding for the first section that has too many entries.
pub(crate) fn find_oversized_section(root: &YamlNode) -> Option<Finding> {
    SECTION_LIMITS.into_iter().find_map(|(key, max, help)| {
        let section = root.entry(key)?;
        let count = section.node.entries().len();
        let cause = format!("there are {count} {key}, and sdtd takes {max} at most");
        let finding = Finding::error(ErrorCode::InvalidValue, section.key_span, cause);
        (count > max).then(|| finding.with_help(help))
    })
}
