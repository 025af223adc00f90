//! Checks sdtd's marked blocks in files that it does not own: each block needs both its marks.

use std::collections::BTreeMap;

use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;
use sdtd_plan_model::{UnpairedBlockMark, read_marked_block};

use crate::hosts::paths::HostPaths;
use crate::hosts::preflight_fixes::PreflightFix;

use super::{CheckKind, HostCheck};

/// Returns a failed check for each marked block of sdtd that lacks its begin or its end mark. For
/// blocks that only `sdtd check --apply` writes, it is a warning.
#[must_use]
pub(crate) fn damaged_block_checks(
    cluster: &Cluster,
    facts: &BTreeMap<HostName, HostFacts>,
) -> Vec<HostCheck> {
    let hosts = cluster.hosts.iter();
    let known = hosts.filter_map(|(name, host)| Some((host, facts.get(name)?)));
    known
        .flat_map(|(host, facts)| damaged_blocks_on_host(cluster, host, facts))
        .collect()
}

fn damaged_blocks_on_host(cluster: &Cluster, host: &Host, facts: &HostFacts) -> Vec<HostCheck> {
    let paths = HostPaths::new(cluster, host);
    let profile = paths.profile_file();
    let mut checks = Vec::new();
    if let Some(unpaired) = find_unpaired_mark(facts, &profile, &paths.block_name()) {
        checks.push(damaged_block_check(host, &profile, &unpaired).fail(
            ErrorCode::MarkedBlockDamaged,
            help_for_damaged_block(&unpaired),
        ));
    }

    if matches!(host.connection, HostConnection::Ssh { .. }) {
        for (path, name) in PreflightFix::block_locations() {
            let unpaired = find_unpaired_mark(facts, &path, name);
            checks.extend(unpaired.map(|unpaired| {
                damaged_block_check(host, &path, &unpaired).warn(
                    ErrorCode::MarkedBlockDamaged,
                    help_for_damaged_block(&unpaired),
                )
            }));
        }
    }
    checks
}

/// Returns the mark in a file that lacks its counterpart; `None` if the block is complete or
/// missing.
fn find_unpaired_mark(facts: &HostFacts, path: &str, name: &str) -> Option<UnpairedBlockMark> {
    read_marked_block(&facts.files.get(path)?.text, name).err()
}

/// Creates a check that describes a block's missing mark; it is `Pass` until the caller makes it
/// fail or warn.
fn damaged_block_check(host: &Host, path: &str, unpaired: &UnpairedBlockMark) -> HostCheck {
    let UnpairedBlockMark {
        line,
        mark,
        missing,
        ..
    } = unpaired;
    let found = format!("{path}: line {line} is `{mark}`, but the line `{missing}` is missing");
    HostCheck::pass(CheckKind::MarkedLines, &host.name, found)
}

fn help_for_damaged_block(unpaired: &UnpairedBlockMark) -> String {
    format!(
        "sdtd's lines are between these two: put `{}` back where they {}, or delete `{}` and sdtd's lines, and nothing else",
        unpaired.missing,
        if unpaired.is_begin { "end" } else { "begin" },
        unpaired.mark,
    )
}
