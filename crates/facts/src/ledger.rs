//! The ledger of a host: everything that sdtd made there for one cluster.
//!
//! The ledger is an append-only text file beside the host's record. Steps write `+ KIND "NAME"`
//! before they create something, and `- KIND "NAME"` after they remove it. So an interrupted run
//! leaves nothing behind that the ledger does not list.
//!
//! Anything that no ledger lists is foreign: sdtd never overwrites, adopts or deletes it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

/// How a path belongs to a cluster, which decides how it is removed with the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PathClaim {
    /// A file or a link that sdtd created.
    File,
    /// A folder that sdtd created and that others may use: it is removed once it is empty.
    Folder,
    /// A folder that services write into: it is removed with everything below it.
    Tree,
    /// An empty folder that existed before: it is emptied, and gets its mode and owner back.
    Borrowed {
        /// The directory's original mode, in octal.
        mode: String,
        /// The directory's original owner.
        owner: String,
    },
}

/// What sdtd created on a host for one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    /// The files, links and directories that sdtd claims on the host, by path.
    pub paths: BTreeMap<String, PathClaim>,
    /// The system users that sdtd created on the host.
    pub users: BTreeSet<String>,
    /// Foreign files that contain a marked block of the cluster.
    pub blocks: BTreeSet<String>,
}

impl Ledger {
    /// Parses the ledger file of a host. Ignores entries that a crash or a full disk truncated.
    /// A complete entry after a truncated one is applied, even on the same line.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut ledger = Self::default();
        for line in text.lines() {
            ledger.apply_line(line);
        }
        ledger
    }

    /// Adds or removes the entry of one line of the ledger file; ignores an incomplete line.
    pub fn apply_line(&mut self, line: &str) {
        // A power cut leaves NULs in the place of entries that had not reached the disk.
        let line = line.trim_end_matches('\0');
        let line = line.rsplit('\0').next().unwrap_or_default();

        // Without its closing quote a line may name only the first part of a path.
        let Some((head, name)) = line
            .strip_suffix("\"")
            .and_then(|line| line.rsplit_once(" \""))
        else {
            return;
        };
        if name.contains('"') {
            return;
        }

        // An entry may follow a truncated one, as in `+ tree "/var/li+ file`. It begins at the last
        // `+` or `-` that starts a known entry, since an owner's name may have a `-` too.
        let signs = head.rmatch_indices(['+', '-']);
        for (at, _) in signs {
            if self.apply_entry(&head[at..], name) {
                return;
            }
        }
    }

    /// Applies an entry such as `+ file` to `name`. Returns false if it is unknown.
    fn apply_entry(&mut self, sign_and_kind: &str, name: &str) -> bool {
        let name = name.to_owned();
        match sign_and_kind.split(' ').collect::<Vec<_>>()[..] {
            ["+", "file"] => _ = self.paths.insert(name, PathClaim::File),
            ["+", "folder"] => _ = self.paths.entry(name).or_insert(PathClaim::Folder),
            ["+", "tree"] => _ = self.paths.insert(name, PathClaim::Tree),
            ["+", "borrowed", mode, owner] => {
                let mode = format!("{mode:0>4}");
                let owner = owner.to_owned();
                self.paths
                    .entry(name)
                    .or_insert(PathClaim::Borrowed { mode, owner });
            }
            ["+", "user"] => _ = self.users.insert(name),
            ["+", "block"] => _ = self.blocks.insert(name),
            ["-", "path"] => {
                let below = format!("{name}/");
                self.paths
                    .retain(|path, _| *path != name && !path.starts_with(&below));
            }
            ["-", "user"] => _ = self.users.remove(&name),
            ["-", "block"] => _ = self.blocks.remove(&name),
            _ => return false,
        }
        true
    }

    /// Returns the text of a ledger file with these entries.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for (path, claim) in &self.paths {
            text.push_str(&claim.ledger_line(path));
        }
        for user in &self.users {
            let _ = writeln!(text, "+ user \"{user}\"");
        }
        for path in &self.blocks {
            let _ = writeln!(text, "+ block \"{path}\"");
        }
        text
    }

    /// Whether a path was created for the cluster, or lies in a folder that its services write to.
    #[must_use]
    pub fn owns_path(&self, path: &str) -> bool {
        self.paths.contains_key(path) || self.owned_tree_above(path).is_some()
    }

    /// Returns the outermost ancestor of a path that the cluster owns with all its contents.
    #[must_use]
    pub fn owned_tree_above<'a>(&self, path: &'a str) -> Option<&'a str> {
        let above = path.match_indices('/').filter(|(at, _)| *at > 0);
        above.map(|(at, _)| &path[..at]).find(|folder| {
            matches!(
                self.paths.get(*folder),
                Some(PathClaim::Tree | PathClaim::Borrowed { .. })
            )
        })
    }
}

impl PathClaim {
    /// Returns the line that adds a path with this claim to the ledger file.
    #[must_use]
    pub fn ledger_line(&self, path: &str) -> String {
        match self {
            Self::File => format!("+ file \"{path}\"\n"),
            Self::Folder => format!("+ folder \"{path}\"\n"),
            Self::Tree => format!("+ tree \"{path}\"\n"),
            Self::Borrowed { mode, owner } => format!("+ borrowed {mode} {owner} \"{path}\"\n"),
        }
    }
}

/// Another cluster that sdtd deployed to the same host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NeighborCluster {
    /// The prefix of that cluster's folder, link and unit names, if it has one.
    pub prefix: Option<String>,
    /// Everything that sdtd created on the host for that cluster.
    pub ledger: Ledger,
    /// The names of the other cluster's units, without a suffix.
    pub units: BTreeSet<String>,
    /// The ports of that cluster's instances.
    pub ports: BTreeSet<u16>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ledger_round_trips() {
        let text = "+ folder \"/etc/a b\"\n+ file \"/etc/a b/it's\"\n+ borrowed 0755 root \"/srv/x\"\n\
            + tree \"/var/lib/a\"\n+ user \"a\"\n+ block \"/etc/profile\"\n";
        let ledger = Ledger::parse(text);
        assert_eq!(ledger.to_text(), text);
        assert_eq!(Ledger::parse(&ledger.to_text()), ledger);
    }

    #[test]
    fn removing_a_directory_disclaims_its_descendants() {
        let text =
            "+ folder \"/etc/a\"\n+ file \"/etc/a/x\"\n+ file \"/etc/ab\"\n- path \"/etc/a\"\n";
        let ledger = Ledger::parse(text);
        assert!(
            !ledger.owns_path("/etc/a")
                && !ledger.owns_path("/etc/a/x")
                && ledger.owns_path("/etc/ab")
        );
        let again = format!("{text}+ file \"/etc/a/x\"\n- user \"a\"\n- block \"/etc/profile\"\n");
        assert!(Ledger::parse(&again).owns_path("/etc/a/x"));
    }

    #[test]
    fn a_torn_line_claims_nothing() {
        for torn in ["+ tree \"/var/lib", "+ tree", "+ tree \"", "garbage \"x\""] {
            assert_eq!(Ledger::parse(torn), Ledger::default(), "{torn}");
        }
    }

    #[test]
    fn entry_after_a_torn_entry_is_applied() {
        for torn in [
            "+ tree \"/var/li",
            "+ tr",
            "+",
            "- path \"/etc/x",
            "+ file \"/a - b\"",
        ] {
            let ledger = Ledger::parse(&format!("{torn}+ borrowed 755 a-b \"/etc/x+ y\""));
            let (mode, owner) = ("0755".to_owned(), "a-b".to_owned());
            let claim = PathClaim::Borrowed { mode, owner };
            let paths = BTreeMap::from([("/etc/x+ y".to_owned(), claim)]);
            assert_eq!(ledger.paths, paths, "{torn}");
        }
    }

    #[test]
    fn tree_claim_covers_descendants_but_folder_claim_does_not() {
        let ledger = Ledger::parse("+ tree \"/var/lib/a\"\n+ folder \"/etc/a\"\n");
        assert!(ledger.owns_path("/var/lib/a/b/c") && !ledger.owns_path("/var/lib/ab"));
        assert!(ledger.owns_path("/etc/a") && !ledger.owns_path("/etc/a/theirs"));
    }
}
