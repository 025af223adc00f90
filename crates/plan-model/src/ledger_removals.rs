//! The steps that remove what the ledger of a host lists.

use sdtd_facts::{Ledger, PathClaim};

use crate::plan::Step;

/// Returns the steps that remove those paths of a ledger that `takes` selects.
///
/// Files and trees come first, then folders from the inside out. A folder that others may use goes
/// only if it is empty, and a borrowed one is emptied and given back.
pub fn ledger_removals(ledger: &Ledger, takes: impl Fn(&str) -> bool) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut folders = Vec::new();
    for (path, claim) in ledger.paths.iter().filter(|(path, _)| takes(path)) {
        // It goes with the tree that it lies in.
        if ledger.owned_tree_above(path).is_some_and(&takes) {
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

    fn shown(text: &str, takes: impl Fn(&str) -> bool) -> Vec<String> {
        let steps = ledger_removals(&Ledger::parse(text), takes);
        steps.iter().map(Step::to_string).collect()
    }

    #[test]
    fn what_was_made_last_is_removed_first_and_folders_only_once_they_are_empty() {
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
    fn a_folder_within_one_that_stays_is_removed_by_itself() {
        let text = "+ tree \"/var/lib/a\"\n+ tree \"/var/lib/a/tmp\"\n+ tree \"/var/lib/a/data\"\n";
        let takes = |path: &str| path.ends_with("tmp");
        assert_eq!(shown(text, takes), ["remove /var/lib/a/tmp"]);
    }
}
