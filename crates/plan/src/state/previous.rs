//! The file in which a host keeps what its last change has replaced. `records/previous_state.rs`
//! decides what is saved, and what a rollback believes of it.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::id::ServiceName;

use super::files::StateFile;
use super::majority::Electorate;

/// The first line of the file with the previous state.
const HEADER_LINE: &str =
    "# What this host had before its last change; `sdtd rollback` brings it back.\n";

/// The second and the last line of the file with the previous state.
const BEGIN_LINE: &str = "begin\n";
const END_LINE: &str = "\nend\n";

/// The line after a file whose last line has no line break.
const NO_FINAL_NEWLINE: &str = "no-final-newline";

/// The files and links that a host's last change replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PreviousHostState {
    /// The hash of the state to which the change led.
    pub(crate) target: String,
    /// The earlier texts of changed files, by path.
    pub(crate) files: BTreeMap<String, String>,
    /// The modes of those among `files` that the change removed as obsolete, by path.
    pub(crate) removed: BTreeMap<String, String>,
    /// The paths of those among `files` that belonged to a service, and not to root.
    pub(crate) service_owned: BTreeSet<String>,
    /// The earlier targets of changed links, by path.
    pub(crate) links: BTreeMap<String, String>,
    /// The services that the change added, each with the hash of the state it led to on all hosts.
    pub(crate) added: BTreeMap<ServiceName, String>,
}

impl StateFile for PreviousHostState {
    const NAME: &str = "previous";
    /// The saved files contain secrets.
    const MODE: &str = "0600";

    /// A rollback would spread the damage of a file that is truncated, garbled or invalid.
    fn parse(text: &str) -> Option<Self> {
        let is_complete = text
            .strip_prefix(HEADER_LINE)
            .is_some_and(|rest| rest.starts_with(BEGIN_LINE) && rest.ends_with(END_LINE));
        if !is_complete || text.contains('\0') {
            return None;
        }

        let mut read = Self::default();
        let mut file: Option<String> = None;
        for line in text.split_terminator('\n') {
            if let (NO_FINAL_NEWLINE, Some(path)) = (line, &file) {
                read.files.entry(path.clone()).or_default().pop();
                continue;
            }
            if let (Some(line), Some(path)) = (line.strip_prefix('|'), &file) {
                let text = read.files.entry(path.clone()).or_default();
                *text += &format!("{line}\n");
                continue;
            }

            // The paths of a local host may contain spaces.
            match line.split_once(' ') {
                Some(("target", hash)) => hash.clone_into(&mut read.target),
                Some(("link", both)) => {
                    if let Some((path, to)) = both.split_once(" /") {
                        read.links.insert(path.to_owned(), format!("/{to}"));
                    }
                }
                Some(("added", both)) => {
                    let (name, hash) = both.split_once(' ').unwrap_or_default();
                    if let Ok(name) = name.parse() {
                        read.added.insert(name, hash.to_owned());
                    }
                }
                Some(("removed", both)) => {
                    if let Some((mode, path)) = both.split_once(' ') {
                        read.removed.insert(path.to_owned(), mode.to_owned());
                    }
                }
                Some(("service-owned", path)) => _ = read.service_owned.insert(path.to_owned()),
                Some(("file", path)) => {
                    read.files.insert(path.to_owned(), String::new());
                    file = Some(path.to_owned());
                }
                _ => {}
            }
        }
        read.has_valid_values().then_some(read)
    }

    /// The text has the files line by line, so that secrets can be masked by their keys.
    fn to_text(&self) -> String {
        let mut text = format!("{HEADER_LINE}{BEGIN_LINE}target {}\n", self.target);
        for (name, hash) in &self.added {
            text += &format!("added {name} {hash}\n");
        }
        for (path, to) in &self.links {
            text += &format!("link {path} {to}\n");
        }
        for (path, mode) in &self.removed {
            text += &format!("removed {mode} {path}\n");
        }
        for path in &self.service_owned {
            text += &format!("service-owned {path}\n");
        }
        for (path, old) in &self.files {
            text += &format!("file {path}\n");
            text.extend(old.split_terminator('\n').map(|line| format!("|{line}\n")));
            if !old.is_empty() && !old.ends_with('\n') {
                text += &format!("{NO_FINAL_NEWLINE}\n");
            }
        }
        text + END_LINE.trim_start()
    }
}

impl PreviousHostState {
    fn has_valid_values(&self) -> bool {
        let is_hash = |hash: &String| hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_mode =
            |mode: &String| mode.len() == 4 && mode.bytes().all(|byte| matches!(byte, b'0'..=b'7'));
        let is_path = |path: &String| {
            path.starts_with('/') && !path.contains(char::is_control) && !path.contains("/../")
        };
        let mut paths = (self.files.keys().chain(self.removed.keys()))
            .chain(self.links.keys().chain(self.links.values()));
        is_hash(&self.target)
            && self.added.values().all(is_hash)
            && self.removed.values().all(is_mode)
            && paths.all(is_path)
    }

    /// Whether there is nothing to roll back.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.links.is_empty() && self.added.is_empty()
    }

    /// Whether the last change added services.
    #[must_use]
    pub fn adds_services(&self) -> bool {
        !self.added.is_empty()
    }

    /// Whether a rollback needs an unpacked package, given by its folder.
    #[must_use]
    pub fn needs_package(&self, tree: &str) -> bool {
        self.links.values().any(|to| to == tree)
            || self.files.values().any(|text| text.contains(tree))
    }
}

/// Returns the services that the last change added, each with the hash of the state it led to.
pub(super) fn agree_on_additions(members: &Electorate<'_>) -> BTreeMap<ServiceName, String> {
    let states = members.read_files::<PreviousHostState>().into_iter();
    let claims: Vec<_> = states
        .map(|state| state.unwrap_or_default().added)
        .collect();

    let mut added = BTreeMap::new();
    for name in BTreeSet::from_iter(claims.iter().flat_map(BTreeMap::keys)) {
        if members
            .majority
            .confirms(claims.iter().map(|claim| claim.contains_key(name)))
        {
            let targets = claims.iter().filter_map(|claim| claim.get(name));
            let target = members.majority.decide(targets).agreed();
            added.insert(name.clone(), target.cloned().unwrap_or_default());
        }
    }
    added
}
