//! Keeps instances from starting with data folders that have lost their data.

use sdtd_model::id::InstanceId;

/// A data folder with its marker, by which a unit recognizes that the data are lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EmptyDataGuard {
    /// The data directory that is checked for lost data.
    pub folder: String,
    /// A path inside it that exists as long as it holds data.
    pub marker: String,
    /// The line for it in the hosts' lists of data folders.
    pub list_line: String,
}

impl EmptyDataGuard {
    /// Creates the guard of a data folder. `holds` is a path in it that exists while it holds data.
    #[must_use]
    pub fn new(id: &InstanceId, folder: &str, holds: &str) -> Self {
        Self {
            folder: folder.to_owned(),
            marker: format!("{folder}/{holds}"),
            list_line: format!("{id} {folder}"),
        }
    }

    /// Returns the marker's path inside the folder.
    pub(crate) fn marker_name(&self) -> &str {
        &self.marker[self.folder.len() + 1..]
    }

    /// Returns the shell command that fails if the folder has lost its data.
    /// `data_list` is the host's list of folders that held data.
    #[must_use]
    pub fn shell_command(&self, data_list: &str) -> String {
        let quote = sdtd_model::format::shell::quote;
        let why = format!(
            "{} held data and is empty now: is its disk mounted? It is not started on it.",
            self.folder
        );
        format!(
            "! grep -qxF -e {} {} 2>/dev/null || [ -e {} ] || {{ echo {} >&2; false; }}",
            quote(&self.list_line),
            quote(data_list),
            quote(&self.marker),
            quote(&why)
        )
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    #[test]
    fn guard_fails_only_if_listed_directory_lost_its_data() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name).display().to_string();
        let id: InstanceId = "vault.shard@h1".parse().unwrap();
        let guard = EmptyDataGuard::new(&id, &at("it's here"), "sign");
        let passes = || {
            let script = guard.shell_command(&at("held"));
            let out = Command::new("sh").args(["-c", &script]).output().unwrap();
            (out.status.success(), String::from_utf8(out.stderr).unwrap())
        };
        assert!(passes().0, "nothing is remembered");
        fs::write(at("held"), "vault.shard@h11 /x\n").unwrap();
        assert!(passes().0, "another is remembered");
        fs::write(at("held"), format!("a /b\n{}\n", guard.list_line)).unwrap();
        let (passed, said) = passes();
        assert!(!passed && said.contains("is its disk mounted?"), "{said}");
        fs::create_dir(at("it's here")).unwrap();
        fs::write(&guard.marker, "").unwrap();
        assert!(passes().0, "its data are there");
    }
}
