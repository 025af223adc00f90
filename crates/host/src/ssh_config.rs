//! What ssh is told about a host: its options, and the configuration file made of them.
//!
//! ssh runs commands, loads libraries and writes files as its configuration says, and it has no way
//! to escape a value. So:
//!
//! 1. Each option must be a plain value, wherever it comes from. Any other is refused.
//! 2. A file that an inventory names is parsed. If all its settings are *plain*, by an allow list of
//!    keywords and of their values, they are written anew, and ssh never reads the file.
//! 3. ssh reads any other such file only while it has the content that the user has allowed.
//! 4. Nothing of this machine is forwarded to a host, whatever the user's own files say.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tracing::debug;

use sdtd_model::digest;
use sdtd_model::syntax::AccountName;

/// The maximum size of a configuration file together with those that it includes, in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The maximum number of files that are read for one configuration. It also ends a cycle.
const MAX_FILES: usize = 256;

/// The settings that precede those of any file, and so override them.
const FIXED_SETTINGS: [&str; 6] = [
    "ServerAliveInterval 5",
    "ServerAliveCountMax 3",
    "ForwardAgent no",
    "ForwardX11 no",
    "ClearAllForwardings yes",
    "GSSAPIDelegateCredentials no",
];

/// The SSH options of a host from the inventory; the rest comes from the user's ssh configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SshOptions {
    /// Where to connect: a host name or an IP address.
    pub destination: String,
    /// The user name for the SSH login.
    pub user: Option<String>,
    /// The port of the host's SSH server.
    pub port: Option<u16>,
    /// The path of the SSH private key.
    pub key: Option<PathBuf>,
    /// An ssh configuration file read instead of the user's own.
    pub config: Option<PathBuf>,
    /// The [`SshConfigFile::checksum`] of each file that the user has allowed.
    pub allowed_configs: BTreeSet<String>,
    /// Whether the key of an unknown host is accepted and saved.
    pub accept_new: bool,
    /// The key exchange methods, in the format of ssh's `KexAlgorithms`.
    pub kex: Option<String>,
    /// How long the connection stays open for the next run; with `None` it ends with this one.
    pub persist: Option<Duration>,
}

/// Why ssh can't be given a host's options.
#[derive(Debug, thiserror::Error)]
pub enum SshConfigError {
    /// A value has characters that mean something to ssh.
    #[error("ssh would misread {what} {value:?}")]
    NotPlain {
        /// What the value is, such as "the user".
        what: &'static str,
        /// The value.
        value: String,
    },
    /// A configuration file can't be read.
    #[error("{}: {source}", path.display())]
    Unreadable {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A configuration file needs consent, and does not have the content that was allowed.
    #[error("{} has changed since you allowed it; run the command again", .0.display())]
    NotAllowed(PathBuf),
}

impl SshOptions {
    /// Returns the name of this host's persistent connection. It is a digest of everything that the
    /// connection depends on, including the user's own ssh configuration.
    #[must_use]
    pub fn connection_name(&self) -> String {
        let users_file = self.config.clone().or_else(|| own_file("config"));
        let users_text = users_file.and_then(|file| read_file(&file).ok());

        digest::uuid_from_text(&format!(
            "{}\n{}{:?}{users_text:?}",
            self.destination,
            self.own_settings().unwrap_or_default(),
            self.config,
        ))
    }

    /// Checks that the destination, the user, the key's path and `kex` are plain values.
    ///
    /// # Errors
    /// [`SshConfigError::NotPlain`] for the first that is not.
    pub fn check_values(&self) -> Result<(), SshConfigError> {
        self.own_settings().map(drop)
    }

    /// Returns the configuration file for `ssh -F`. After that, the destination is safe as an
    /// argument too.
    pub(super) fn configuration(&self) -> Result<String, SshConfigError> {
        // The files come last, since ssh takes the first value that it finds.
        let own = self.own_settings()?;
        let Some(path) = &self.config else {
            return Ok(own + "Include ~/.ssh/config\nInclude /etc/ssh/ssh_config\n");
        };

        let file = SshConfigFile::read(path)?;
        if file.risky_lines.is_empty() {
            Ok(own + &file.plain_settings)
        } else if self.allowed_configs.contains(&file.checksum) {
            Ok(format!("{own}Include \"{}\"\n", path.display()))
        } else {
            Err(SshConfigError::NotAllowed(path.clone()))
        }
    }

    fn own_settings(&self) -> Result<String, SshConfigError> {
        require_plain("the address", &self.destination, is_host)?;

        // ssh reads the same file for a jump host, which has a login of its own.
        let mut text = format!("Host {}\n", self.destination);
        if let Some(user) = &self.user {
            require_plain("the user", user, is_user)?;
            let _ = writeln!(text, "  User {user}");
        }
        if let Some(port) = self.port {
            let _ = writeln!(text, "  Port {port}");
        }
        if let Some(key) = &self.key {
            let key = key.to_string_lossy();
            require_plain("the path of `ssh.key`", &key, is_quotable)?;
            let _ = writeln!(text, "  IdentityFile \"{}\"", key.replace('%', "%%"));
            let _ = writeln!(text, "  IdentitiesOnly yes");
        }
        if let Some(kex) = &self.kex {
            require_plain("`ssh.kex`", kex, |text| has_only(text, "@._-,*+^"))?;
            let _ = writeln!(text, "  KexAlgorithms {kex}");
        }
        text.push_str("Host *\n");
        text.extend(FIXED_SETTINGS.map(|setting| format!("  {setting}\n")));
        Ok(text)
    }
}

/// An ssh configuration file that an inventory names.
#[derive(Debug, Default)]
pub struct SshConfigFile {
    /// The lines that are not plain, by the file that has them. They need the user's consent.
    pub risky_lines: BTreeMap<PathBuf, Vec<String>>,
    /// The values of the plain `HostName` lines. ssh connects to them in place of a host's address.
    pub host_names: BTreeSet<String>,
    /// The SHA-256 of the content of the file, and of the files that it includes.
    pub checksum: String,
    /// The plain settings, written anew.
    plain_settings: String,
}

impl SshConfigFile {
    /// Reads and parses a file. A file that does not exist is empty, as it is for `Include`.
    ///
    /// # Errors
    /// If ssh would take the path for a pattern, or the file or one that it includes can't be read.
    pub fn read(path: &Path) -> Result<Self, SshConfigError> {
        // With any of these characters, `Include` could read another file than this one.
        let is_literal = |path: &str| is_quotable(path) && !path.contains(['*', '?', '[', '%']);
        let written = path.to_string_lossy();
        require_plain("the path of `ssh.config`", &written, is_literal)?;

        let mut file = Self::default();
        let mut texts = Vec::new();
        let mut pending = vec![path.to_owned()];
        let mut size = 0;
        while let Some(next) = pending.pop() {
            let text = match texts.len() {
                MAX_FILES => Err(io::Error::other("too many files are included")),
                _ => read_file(&next),
            };
            size += text.as_ref().map_or(0, |text| text.len() as u64);
            let text = match size {
                0..=MAX_FILE_BYTES => text,
                _ => Err(io::Error::other("the files are larger than 1 MiB together")),
            };
            let text = text.map_err(|source| SshConfigError::Unreadable {
                path: next.clone(),
                source,
            })?;
            pending.extend(file.add_lines(&text, &next, path));
            texts.push(text);
        }
        file.checksum = digest::sha256_hex(&format!("{texts:?}"));
        Ok(file)
    }

    /// Adds the lines of `file`, and returns the files that they include.
    fn add_lines(&mut self, text: &str, file: &Path, config: &Path) -> Vec<PathBuf> {
        let mut risky_lines = Vec::new();
        let mut included = Vec::new();
        for line in text.lines().map(str::trim_ascii) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }

            let (keyword, rest) = line.split_once([' ', '\t', '=']).unwrap_or((line, ""));
            let keyword = keyword.to_ascii_lowercase();
            let words = rest.trim_start_matches([' ', '\t', '=']);
            let words = words.split_ascii_whitespace();
            let values: Vec<&str> = words.take_while(|word| !word.starts_with('#')).collect();

            if is_plain_setting(&keyword, &values, config) {
                let _ = writeln!(self.plain_settings, "{keyword} {}", values.join(" "));
                if keyword == "hostname" {
                    self.host_names
                        .extend(values.into_iter().map(str::to_owned));
                }
                continue;
            }
            risky_lines.push(line.to_owned());
            if keyword == "include" {
                // A list that is cut off here is still too long for the caller.
                let room = MAX_FILES - included.len();
                included.extend(values.into_iter().flat_map(find_included_files).take(room));
            }
        }
        if !risky_lines.is_empty() {
            self.risky_lines.insert(file.to_owned(), risky_lines);
        }
        included
    }
}

/// Whether a setting only chooses the target and the authentication.
///
/// `ProxyJump` is not plain: ssh makes a shell command of it, and jump hosts that name each other
/// start processes without end.
fn is_plain_setting(keyword: &str, values: &[&str], config: &Path) -> bool {
    let is_plain = |value: &&str| match keyword {
        "host" => has_only(value, "._-:*?!"),
        "hostname" => is_host(&value.replace("%h", "h")),
        "user" => is_user(value),
        "port" | "connecttimeout" | "serveraliveinterval" | "serveralivecountmax" => {
            value.parse::<u16>().is_ok()
        }
        "batchmode" | "identitiesonly" | "loglevel" => has_only(value, ""),
        "stricthostkeychecking" => matches!(*value, "yes" | "ask"),
        "identityfile" | "globalknownhostsfile" => is_path(value),
        "userknownhostsfile" => is_path(value) && is_own_known_hosts(Path::new(value), config),
        _ => false,
    };
    !values.is_empty() && values.iter().all(is_plain)
}

/// ssh appends a line that begins with a host's name to this file. In `authorized_keys`, such a
/// line would let the host log in to this machine.
fn is_own_known_hosts(file: &Path, config: &Path) -> bool {
    let real_folder = |path: &Path| path.parent()?.canonicalize().ok();
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let is_beside_config = real_folder(file).is_some_and(|ours| Some(ours) == real_folder(config));

    file == Path::new("/dev/null")
        || !file.starts_with("~")
            && name.starts_with("known")
            && is_beside_config
            && !file.is_symlink()
}

/// Returns the files that an argument of `Include` may stand for. For a pattern, these are all
/// files of its directory.
fn find_included_files(argument: &str) -> Vec<PathBuf> {
    let argument = argument.trim_matches(['"', '\'']);
    // An absolute argument replaces `~/.ssh`.
    let Some(path) = own_file(&argument.replacen("~/", "../", 1)) else {
        return Vec::new();
    };
    if !argument.contains(['*', '?', '[']) {
        return vec![path];
    }

    let entries = path.parent().and_then(|folder| folder.read_dir().ok());
    let entries = entries.into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    // A pattern such as `*.conf` must not show the lines of a private key beside it.
    let ending = argument.rsplit(['*', '?', ']']).next().unwrap_or_default();
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let start = name.split(['*', '?', '[']).next().unwrap_or_default();
    files.retain(|file| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        file.is_file() && name.starts_with(start) && name.ends_with(ending)
    });
    files.sort();
    files
}

/// Returns the path of a file in `~/.ssh`; `None` without a home directory.
fn own_file(name: &str) -> Option<PathBuf> {
    Some(std::env::home_dir()?.join(".ssh").join(name))
}

fn read_file(path: &Path) -> io::Result<String> {
    if !path.is_file() {
        // ssh would wait for a pipe, and could get other lines from it than were checked.
        if path.exists() && path != Path::new("/dev/null") {
            return Err(io::Error::other("it is not a regular file"));
        }
        debug!(?path, "an ssh configuration file is missing");
        return Ok(String::new());
    }

    let mut bytes = Vec::new();
    let file = std::fs::File::open(path)?;
    if file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE_BYTES {
        return Err(io::Error::other("it is larger than 1 MiB"));
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn require_plain(
    what: &'static str,
    value: &str,
    is_plain: impl Fn(&str) -> bool,
) -> Result<(), SshConfigError> {
    if is_plain(value) {
        return Ok(());
    }
    let value = value.to_owned();
    Err(SshConfigError::NotPlain { what, value })
}

/// Whether a text is not empty, and has only letters, digits and these characters.
fn has_only(text: &str, others: &str) -> bool {
    let is_allowed = |c: char| c.is_alphanumeric() || others.contains(c);
    !text.is_empty() && text.chars().all(is_allowed)
}

fn is_host(text: &str) -> bool {
    has_only(text, "._-:") && !text.starts_with('-')
}

fn is_user(text: &str) -> bool {
    text.parse::<AccountName>().is_ok()
}

fn is_path(text: &str) -> bool {
    has_only(text.strip_prefix("~/").unwrap_or(text), "/._-+@")
}

/// Whether a text keeps its meaning between double quotes, where ssh still expands `${NAME}`.
fn is_quotable(text: &str) -> bool {
    !text.contains(|c: char| c.is_control() || matches!(c, '"' | '\\' | '$'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options_with_config(folder: &Path, text: &str) -> SshOptions {
        let config = folder.join("config");
        std::fs::write(&config, text).unwrap();
        SshOptions {
            destination: "pi1.local".to_owned(),
            config: Some(config),
            ..SshOptions::default()
        }
    }

    #[test]
    fn options_that_are_not_plain_are_refused() {
        for text in [
            "x\n  ProxyCommand y",
            "x y",
            "x\"",
            "${TOKEN}",
            "x\0",
            "`y`\r",
        ] {
            for field in 0..4 {
                let mut options = SshOptions {
                    destination: "pi1.local".to_owned(),
                    ..SshOptions::default()
                };
                match field {
                    0 => options.destination = text.to_owned(),
                    1 => options.user = Some(text.to_owned()),
                    2 => options.kex = Some(text.to_owned()),
                    _ if text == "x y" => continue,
                    _ => options.key = Some(text.into()),
                }
                assert!(options.configuration().is_err(), "{options:?}");
            }
        }
        assert!(!is_host("-oProxyCommand") && !is_host("ssh://a") && !is_user("$TOKEN"));
        assert!(is_user("corp\\me") && is_user("board$"));
    }

    #[test]
    fn the_inventorys_login_is_not_that_of_a_jump_host() {
        sdtd_testkit::require_programs(&["ssh"]);
        let folder = tempfile::tempdir().unwrap();
        let options = SshOptions {
            destination: "Pi1.local".to_owned(),
            user: Some("pi".to_owned()),
            port: Some(2222),
            ..options_with_config(folder.path(), "Host gate\n  User ada\n")
        };
        let written = folder.path().join("written");
        std::fs::write(&written, options.configuration().unwrap()).unwrap();

        for (host, lines) in [
            ("Pi1.local", ["user pi", "port 2222", "forwardagent no"]),
            ("gate", ["user ada", "port 22", "serveraliveinterval 5"]),
        ] {
            let mut ssh = std::process::Command::new("ssh");
            let output = ssh.arg("-F").arg(&written).args(["-G", host]).output();
            let text = String::from_utf8(output.unwrap().stdout).unwrap();
            for line in lines {
                assert!(text.lines().any(|own| own == line), "{host}: {line}");
            }
        }
    }

    #[test]
    fn a_plain_file_is_written_anew() {
        let folder = tempfile::tempdir().unwrap();
        let known = folder.path().join("known_hosts");
        let known = known.display();
        let text = format!(
            "# boards\nHost pi? 10.0.*\r\n\tHostName=%h.local # mDNS\n UserKnownHostsFile {known}\n"
        );
        let written = options_with_config(folder.path(), &text).configuration();
        let expected = format!("host pi? 10.0.*\nhostname %h.local\nuserknownhostsfile {known}\n");
        assert!(written.unwrap().ends_with(&expected));
    }

    #[test]
    fn other_keywords_and_values_are_not_plain() {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/elsewhere", folder.path().join("known")).unwrap();
        for line in [
            "HostName \"x]:22' -oproxycommand='y' '\"",
            "HostName -oProxyCommand",
            "\"ProxyCommand\" y",
            "ProxyJump 127.0.0.8",
            "Match exec y",
            "Include /nonexistent",
            "SendEnv *",
            "RemoteForward 22 localhost:22",
            "User ${TOKEN}",
            "IdentityFile %d/key",
            "StrictHostKeyChecking no",
            "UserKnownHostsFile ~/.ssh/authorized_keys",
            "UserKnownHostsFile FOLDER/.profile",
            "UserKnownHostsFile FOLDER/known",
            "UserKnownHostsFile /dev/null /etc/known",
        ] {
            let line = line.replace("FOLDER", &folder.path().to_string_lossy());
            let result = options_with_config(folder.path(), &line).configuration();
            assert!(
                matches!(result, Err(SshConfigError::NotAllowed(_))),
                "{line}"
            );
        }
    }

    #[test]
    fn consent_ends_when_an_included_file_changes() {
        let folder = tempfile::tempdir().unwrap();
        let included = folder.path().join("a.conf");
        for argument in ["a.conf", "*.conf"] {
            std::fs::write(&included, "Port 1\n").unwrap();
            let text = format!("Include {}/{argument}\n", folder.path().display());
            let mut options = options_with_config(folder.path(), &text);
            let file = SshConfigFile::read(&folder.path().join("config")).unwrap();
            options.allowed_configs.insert(file.checksum);
            options.configuration().unwrap();

            std::fs::write(&included, "ProxyCommand y\n").unwrap();
            options.configuration().unwrap_err();
        }
    }
}
