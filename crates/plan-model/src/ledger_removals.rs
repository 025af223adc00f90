//! The steps that remove the paths listed in a host's ledger.

use sdtd_facts::{Ledger, PathClaim};

use crate::plan::Step;

/// Returns the steps that remove the paths of a ledger that `selects` matches.
///
/// Files and trees come first, then directories from the inside out. A shared directory is removed
/// only if it is empty; a borrowed one is emptied and gets its original mode and owner back.
pub fn ledger_removals(ledger: &Ledger, selects: impl Fn(&str) -> bool) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut folders = Vec::new();
    for (path, claim) in ledger.paths.iter().filter(|(path, _)| selects(path)) {
        // The path is removed together with the tree that contains it.
        if ledger.owned_tree_above(path).is_some_and(&selects) {
            continue;
        }

        let path = path.clone();
        match claim {
            // Others may have written into a file in which sdtd has a block only.
            PathClaim::File if ledger.blocks.contains(&path) => {
                folders.push(Step::RemoveEmpty { path })
            }
            PathClaim::File | PathClaim::Tree => steps.push(Step::remove(path)),
            PathClaim::Folder => folders.push(Step::RemoveEmpty { path }),
            PathClaim::Borrowed { mode, owner } => steps.push(Step::GiveBack {
                path,
                mode: mode.clone(),
                owner: owner.clone(),
            }),
        }
    }

    steps.extend(folders.into_iter().rev());
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str, selects: impl Fn(&str) -> bool) -> Vec<String> {
        let steps = ledger_removals(&Ledger::parse(text), selects);
        steps.iter().map(Step::to_string).collect()
    }

    #[test]
    fn removes_files_first_then_empty_directories_innermost_first() {
        let text = "+ folder \"/etc/a\"\n+ file \"/etc/a/x\"\n+ folder \"/etc/a/b\"\n+ file \"/etc/a/b/y\"\n\
            + tree \"/var/lib/a\"\n+ tree \"/var/lib/a/tmp\"\n+ borrowed 755 pi \"/srv/a\"\n";
        assert_eq!(
            shown(text, |_| true),
            [
                "remove /etc/a/b/y",
                "remove /etc/a/x",
                "empty /srv/a and keep it: it is older than the cluster",
                "remove /var/lib/a",
                "remove /etc/a/b if it is empty",
                "remove /etc/a if it is empty",
            ]
        );
    }

    #[test]
    fn subtree_of_kept_tree_is_removed_separately() {
        let text = "+ tree \"/var/lib/a\"\n+ tree \"/var/lib/a/tmp\"\n+ tree \"/var/lib/a/data\"\n";
        let selects = |path: &str| path.ends_with("tmp");
        assert_eq!(shown(text, selects), ["remove /var/lib/a/tmp"]);
    }
}
