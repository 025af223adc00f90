//! What an instance should have on its host: its folders, files, unit and fingerprint.
//!
//! `render/` creates these values. `compare.rs` turns their difference to the facts into steps, and
//! `config_fingerprint.rs` tells whether that needs a restart. `initialized_data.rs` and
//! `empty_data_guard.rs` keep an instance from starting without the data that it had.

pub(crate) mod compare;
pub(crate) mod config_fingerprint;
pub(crate) mod damage;
pub(crate) mod empty_data_guard;
pub(crate) mod initialized_data;
pub(crate) mod needrestart;

use std::collections::BTreeSet;
use std::path::Path;

use sdtd_catalog::DynamicKeys;
use sdtd_catalog::descriptor::FileChangeAction;
use sdtd_model::security::CertificateSpec;
use sdtd_plan_model::{FolderClaim, InstanceView};

use crate::desired::empty_data_guard::EmptyDataGuard;
use crate::hosts::paths::{ENVIRONMENT_FILE, is_within};

/// A file that a host should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredFile {
    /// The template in the service's folder from which it was rendered; `None` for units and other
    /// files.
    pub template: Option<String>,
    /// The file's path on the host.
    pub path: String,
    /// The file's content.
    pub text: String,
    /// The file's mode, in octal.
    pub mode: String,
    /// What a change of the file requires.
    pub on_change: FileChangeAction,
    /// Whether the file is sdtd's own bookkeeping, such as a record. Plans hide such files from
    /// users.
    pub is_internal: bool,
    /// Whether the file is written only as long as no instance of the role is known to have data.
    pub first_start_only: bool,
    /// The key whose value lists members. An instance may run with a list that has most of them.
    pub member_list: Option<String>,
    /// The file's keys that a running instance accepts without a restart.
    pub dynamic_keys: DynamicKeys,
    /// The template that warns of what a change of the file does to existing data.
    pub change_warnings: Option<String>,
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
        change_warnings: None,
        dynamic_keys: DynamicKeys::default(),
    }
}

/// A folder that a host should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredFolder {
    /// The directory's path on the host.
    pub path: String,
    /// The directory's mode, in octal.
    pub mode: String,
    /// How the host's ledger records the directory.
    pub claim: FolderClaim,
}

/// A hook that initializes an instance once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredInitStep {
    /// The step's name.
    pub name: String,
    /// What the step does, for people.
    pub text: String,
    /// The hook's path on the host.
    pub hook: String,
    /// The marker file that records that the step has completed.
    pub marker: String,
    /// The hook's timeout in seconds.
    pub within: u64,
    /// Whether each data directory needs the step.
    pub each_folder: bool,
    /// Whether the step runs only once all members are ready.
    pub after_start: bool,
    /// The template of the file whose change makes the step run again.
    pub again_after: Option<String>,
    /// Whether the step runs again although it has completed before.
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
    /// The paths of the TLS files.
    pub paths: CertificatePaths,
    /// The certificate's attributes; `None` in the security phase `plain`.
    pub spec: Option<CertificateSpec>,
}

/// Everything that an instance should have on its host.
#[derive(Debug, Clone, PartialEq)]
pub struct DesiredInstance {
    /// The instance as probes and drivers see it.
    pub member: InstanceView,
    /// The directories that the instance needs.
    pub dirs: Vec<DesiredFolder>,
    /// The directories in `dirs` that hold users' data.
    pub data: Vec<String>,
    /// The guards that keep the instance from starting with empty data directories.
    pub guards: Vec<EmptyDataGuard>,
    /// The files that the instance needs.
    pub files: Vec<DesiredFile>,
    /// The instance's certificate; `None` if its role has no TLS, or the inventory no `security:`.
    pub certificate: Option<DesiredCertificate>,
    /// Paths at which other versions of the service, or earlier inventories, have files.
    pub old_paths: BTreeSet<String>,
    /// The systemd unit or the control script that runs the instance.
    pub unit: DesiredFile,
    /// The instance's initialization steps.
    pub init_steps: Vec<DesiredInitStep>,
    /// The path and the content of the file with the fingerprint of the instance's configuration.
    pub fingerprint_file: (String, String),
    /// The lines `CAUSE => HELP` of the role's `conflicts`.
    pub conflicts: String,
    /// The instance's stop timeout in seconds.
    pub stop_within: u64,
}

impl DesiredInstance {
    /// Returns the instance's user for a path that is among its data and logs, or that is not
    /// world-readable. Everything else belongs to root, and so does the unit's environment file:
    /// root's commands in the unit get those variables too.
    pub(crate) fn owner_of(&self, path: &str, mode: &str) -> Option<&String> {
        let (fingerprint, _) = &self.fingerprint_file;
        let is_environment =
            Path::new(fingerprint).with_file_name(ENVIRONMENT_FILE) == Path::new(path);
        let is_private = !mode.ends_with(['4', '5', '6', '7']) && !is_environment;
        let user = self.member.user.as_ref();
        user.filter(|_| is_private || self.can_write(path))
    }

    /// Whether a path is in a directory of data or logs, where the service can write what it likes.
    pub(crate) fn can_write(&self, path: &str) -> bool {
        let mut folders = self.dirs.iter();
        folders.any(|folder| folder.claim == FolderClaim::Tree && is_within(path, &folder.path))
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

    fn fingerprint_of(text: &str) -> String {
        let file = |text: &str, member_list: Option<&str>| DesiredFile {
            template: None,
            path: "/f".to_owned(),
            text: text.to_owned(),
            mode: String::new(),
            on_change: FileChangeAction::Restart,
            is_internal: false,
            first_start_only: false,
            member_list: member_list.map(str::to_owned),
            change_warnings: None,
            dynamic_keys: DynamicKeys::default(),
        };
        config_fingerprint(&[file(text, Some("at"))], &file("", None))
    }

    #[test]
    fn member_list_is_appended_to_fingerprint_and_not_hashed() {
        let (one, two) = (
            fingerprint_of("a=1\nat=x:1,y:2\n"),
            fingerprint_of("a=1\nat=x:1\n"),
        );
        let hashes = |text: &str| text.split(' ').take(2).collect::<Vec<_>>().join(" ");
        assert!(one.ends_with(" at=x:1,y:2\n"), "{one}");
        assert_eq!(hashes(&one), hashes(&two));
        assert_ne!(hashes(&one), hashes(&fingerprint_of("a=2\nat=x:1,y:2\n")));
        assert_eq!(
            fingerprint_of("a=1\n").trim_end(),
            hashes(&fingerprint_of("a=1\n")).trim_end()
        );
    }

    #[test]
    fn knowing_a_majority_of_members_is_enough() {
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
