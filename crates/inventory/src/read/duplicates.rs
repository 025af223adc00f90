//! Finds addresses and root folders that two hosts share.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use super::reader::InventoryReader;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::quote_for_message;
use crate::yaml::tree::SourceSpan;

/// A host's name, with the position to show in findings: its key, address or root folder.
#[derive(Clone, Copy)]
pub(super) struct NamedHost<'a> {
    pub(super) name: &'a HostName,
    pub(super) span: SourceSpan,
}

/// The addresses and root folders of the hosts read so far, to find duplicates.
#[derive(Default)]
pub(super) struct SeenValues {
    addresses: HashMap<String, (HostName, SourceSpan)>,
    roots: BTreeMap<PathBuf, (HostName, SourceSpan)>,
}

impl SeenValues {
    /// Remembers the address of a host, or reports an error if another host has the same one.
    pub(super) fn note_address(
        &mut self,
        reader: &mut InventoryReader<'_>,
        NamedHost { name, span }: NamedHost<'_>,
        address: &str,
    ) {
        let key = address.trim_end_matches('.').to_lowercase();
        if let Some((other, first)) = self.addresses.get(&key) {
            let cause = format!(
                "hosts `{other}` and `{name}` have the same address, {}",
                quote_for_message(address)
            );
            let help = "give each host its own address; to run several servers on one machine, list it as one host";
            let finding = Finding::error(ErrorCode::DuplicateEntry, span, cause)
                .with_related(*first, format!("the address of `{other}`"))
                .with_help(help);
            reader.add_finding(finding);
        } else {
            self.addresses.insert(key, (name.clone(), span));
        }
    }

    /// Remembers the root folder of a local host, or reports an error if it overlaps another
    /// host's.
    pub(super) fn note_root(
        &mut self,
        reader: &mut InventoryReader<'_>,
        NamedHost { name, span }: NamedHost<'_>,
        path: &Path,
    ) {
        let clash = self
            .roots
            .iter()
            .find(|(other, _)| path.starts_with(other) || other.starts_with(path));
        if let Some((_, (other, first))) = clash {
            let finding = Finding::error(
                ErrorCode::DuplicateEntry,
                span,
                format!("the `root` directories of `{other}` and `{name}` overlap"),
            )
            .with_related(*first, format!("the `root` of `{other}`"))
            .with_help("give each local host its own directory");
            reader.add_finding(finding);
        } else {
            self.roots.insert(path.to_owned(), (name.clone(), span));
        }
    }
}
