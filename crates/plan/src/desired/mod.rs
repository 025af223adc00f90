//! What an instance should have on its host: its folders, files, unit and fingerprint.
//!
//! `render/` creates these values. `compare.rs` turns their difference to the facts into steps, and
//! `config_fingerprint.rs` tells whether that needs a restart. `initialized_data.rs` and
//! `empty_data_guard.rs` keep an instance from starting without the data that it had.

pub(crate) mod compare;
pub(crate) mod config_fingerprint;
pub mod damage;
pub(crate) mod empty_data_guard;
pub(crate) mod initialized_data;

use std::collections::BTreeSet;

use sdtd_catalog::DynamicKeys;
use sdtd_catalog::descriptor::FileChangeAction;
use sdtd_model::security::CertificateSpec;
use sdtd_plan_model::{FolderClaim, InstanceView};

use crate::desired::empty_data_guard::EmptyDataGuard;
use crate::hosts::paths::is_within;

/// A file that a host should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredFile {
    /// The template in the service's folder from which it was rendered; `None` for units and other
    /// files.
    pub template: Option<String>,
    /// Its path on the host.
    pub path: String,
    /// Its text.
    pub text: String,
    /// Its permissions, in octal.
    pub mode: String,
    /// What a change of the file requires.
    pub on_change: FileChangeAction,
    /// Whether sdtd writes it for itself only, such as a record. Plans hide it from users.
    pub is_internal: bool,
    /// Whether it is written only as long as no instance of the role is known to have data.
    pub first_start_only: bool,
    /// The key whose value lists members. An instance may run with a list that has most of them.
    pub member_list: Option<String>,
    /// The keys in it that a running instance accepts without a restart.
    pub dynamic_keys: DynamicKeys,
}

impl DesiredFile {
    /// Returns the lines of the file that list members, as `key=a,b,c`.
    pub(crate) fn member_list_lines(&self) -> impl Iterator<Item = &str> {
        let lines_with_key = |key: &String| {
            let begin = format!("{key}=");
            let lines = self.text.lines();
            lines.filter(move |line| line.starts_with(&begin))
        };
        self.member_list.iter().flat_map(lines_with_key)
    }
}

/// Describes a file that only sdtd itself uses on a host, such as a record.
pub(crate) fn sdtd_file(path: String, text: String) -> DesiredFile {
    DesiredFile {
        path,
        template: None,
        text,
        mode: "0644".to_owned(),
        on_change: FileChangeAction::Nothing,
        is_internal: true,
        first_start_only: false,
        member_list: None,
        dynamic_keys: DynamicKeys::default(),
    }
}

/// A folder that a host should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredFolder {
    /// Its path on the host.
    pub path: String,
    /// Its permissions, in octal.
    pub mode: String,
    /// How the host's ledger records it.
    pub claim: FolderClaim,
}

/// A hook that initializes an instance once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredInitStep {
    /// Its name.
    pub name: String,
    /// The hook's path on the host.
    pub hook: String,
    /// The file that marks it as done.
    pub marker: String,
    /// Seconds it may take.
    pub within: u64,
    /// Whether each data folder needs it.
    pub each_folder: bool,
    /// Whether it runs only once all members are ready.
    pub after_start: bool,
    /// The template of the file after whose change it is repeated.
    pub again_after: Option<String>,
    /// Whether it is repeated although it was done before.
    pub again: bool,
}

/// The paths of an instance's TLS files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificatePaths {
    /// The key, followed by the certificate.
    pub key: String,
    /// The certificates of the trusted authorities.
    pub trust: String,
    /// The [`CertificateSpec`] as JSON.
    pub description: String,
}

/// The TLS certificate that an instance should have. Without `spec`, its files are removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredCertificate {
    /// Its files.
    pub paths: CertificatePaths,
    /// What it says; `None` in the security phase `plain`.
    pub spec: Option<CertificateSpec>,
}

/// Everything that an instance should have on its host.
#[derive(Debug, Clone, PartialEq)]
pub struct DesiredInstance {
    /// The instance as probes and drivers see it.
    pub member: InstanceView,
    /// The folders that it needs.
    pub dirs: Vec<DesiredFolder>,
    /// The folders among them that hold users' data.
    pub data: Vec<String>,
    /// The guards that keep it from starting with empty data folders.
    pub guards: Vec<EmptyDataGuard>,
    /// The files that it needs.
    pub files: Vec<DesiredFile>,
    /// Its certificate; `None` if its role has no TLS, or the inventory no `security:`.
    pub certificate: Option<DesiredCertificate>,
    /// Paths at which other versions of its service, or earlier inventories, have files.
    pub old_paths: BTreeSet<String>,
    /// The systemd unit or the control script that runs it.
    pub unit: DesiredFile,
    /// Its initialization steps.
    pub init_steps: Vec<DesiredInitStep>,
    /// The path and the text of the file with the fingerprint of its configuration.
    pub fingerprint_file: (String, String),
    /// Seconds it may take to stop.
    pub stop_within: u64,
}

impl DesiredInstance {
    /// Returns the instance's user for a file or folder that is among its data and logs, or that
    /// others can't read. Everything else belongs to root.
    pub(crate) fn owner_of(&self, path: &str, mode: &str) -> Option<&String> {
        let is_private = !mode.ends_with(['4', '5', '6', '7']);
        let mut folders = self.dirs.iter();
        let is_data =
            folders.any(|one| one.claim == FolderClaim::Tree && is_within(path, &one.path));
        self.member.user.as_ref().filter(|_| is_private || is_data)
    }
}

/// Whether a running instance knows half or fewer of the members that it should know. Both
/// arguments are lines `key=a,b,c`, as a fingerprint has them.
pub(crate) fn knows_too_few_members(wanted: &[String], running: &[String]) -> bool {
    wanted.iter().any(|line| {
        let key = line.split('=').next();
        let known = running.iter().find(|other| other.split('=').next() == key);
        let known = known.map(|line| listed_names(line)).unwrap_or_default();
        let wanted = listed_names(line);
        wanted.intersection(&known).count() * 2 <= wanted.len()
    })
}

fn listed_names(line: &str) -> BTreeSet<&str> {
    let (_, list) = line.split_once('=').unwrap_or_default();
    list.split(',').collect()
}

/// Returns the file that marks an initialization step as done. `state` is the unit's state folder.
#[must_use]
pub(crate) fn init_marker_path(state: &str, name: &str) -> String {
    format!("{state}/once-{name}")
}

#[cfg(test)]
mod tests {
    use crate::desired::config_fingerprint::config_fingerprint;

    use super::*;

    fn print(text: &str) -> String {
        let file = |text: &str, member_list: Option<&str>| DesiredFile {
            template: None,
            path: "/f".to_owned(),
            text: text.to_owned(),
            mode: String::new(),
            on_change: FileChangeAction::Restart,
            is_internal: false,
            first_start_only: false,
            member_list: member_list.map(str::to_owned),
            dynamic_keys: DynamicKeys::default(),
        };
        config_fingerprint(&[file(text, Some("at"))], &file("", None))
    }

    #[test]
    fn a_list_of_members_stands_beside_the_hashes() {
        let (one, two) = (print("a=1\nat=x:1,y:2\n"), print("a=1\nat=x:1\n"));
        let hashes = |text: &str| text.split(' ').take(2).collect::<Vec<_>>().join(" ");
        assert!(one.ends_with(" at=x:1,y:2\n"), "{one}");
        assert_eq!(hashes(&one), hashes(&two));
        assert_ne!(hashes(&one), hashes(&print("a=2\nat=x:1,y:2\n")));
        assert_eq!(
            print("a=1\n").trim_end(),
            hashes(&print("a=1\n")).trim_end()
        );
    }

    #[test]
    fn it_is_enough_to_know_more_than_half_of_those_that_there_are() {
        let few = |wanted: &str, running: &[&str]| {
            let running: Vec<String> = running.iter().map(ToString::to_string).collect();
            knows_too_few_members(&[wanted.to_owned()], &running)
        };
        assert!(few("at=a,b,c", &["at=a"]));
        assert!(few("at=a,b,c,d", &["at=a,b"]));
        assert!(!few("at=a,b,c,d,e", &["at=a,b,c"]));
        assert!(!few("at=a", &["at=c,b,a"]));
        assert!(few("at=d,e,f", &["at=a,b,c"]));
        assert!(few("at=a", &[]) && few("at=a", &["of=a"]));
        assert!(!knows_too_few_members(&[], &["at=a".to_owned()]));
    }
}
