//! Parses Python requirements, so that pip and uv get only what was written anew from them.
//!
//! In a file of requirements, a line can also be an option, a path or a URL. pip builds a path or a
//! URL even with `--only-binary`, which runs its code, and it expands `${NAME}` in any line.

use std::fmt;

use pep508_rs::pep440_rs::{Version, VersionSpecifiers};
use pep508_rs::{MarkerTree, PackageName};

use sdtd_model::text_input::LookAlike;

/// The maximum number of parentheses in a marker, since its parser is recursive.
const MAX_PARENTHESES: usize = 100;

/// A requirement that only a package index or a folder of wheels can satisfy:
/// `name[extras] versions ; marker --hash=…`.
#[derive(Debug)]
pub(crate) struct IndexRequirement {
    name: PackageName,
    extras: Vec<PackageName>,
    versions: VersionSpecifiers,
    /// The environment marker, which is valid.
    pub(crate) marker: Option<String>,
    /// The hashes, each as `algorithm:hex`.
    hashes: Vec<String>,
}

impl IndexRequirement {
    /// Parses a logical line; `None` if it is anything else than such a requirement.
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let is_allowed =
            |c: char| c.is_ascii_alphanumeric() || " \t._-+*,:;<=>!~()[]'\"".contains(c);
        if !line.chars().all(is_allowed) || line.matches('(').count() > MAX_PARENTHESES {
            return None;
        }

        let mut parts = line.split("--hash=");
        let line = parts.next()?;
        let hashes = parts.map(parse_hash).collect::<Option<_>>()?;
        let (line, marker) = match line.split_once(';') {
            Some((line, marker)) => (line, Some(parse_marker(marker)?)),
            None => (line, None),
        };

        let (name, versions) =
            line.split_at(line.find(['<', '=', '>', '!', '~']).unwrap_or(line.len()));
        let (name, extras) = match name.trim().strip_suffix(']') {
            Some(name) => name.split_once('[')?,
            None => (name, ""),
        };
        let extras = extras.split(',').filter(|extra| !extra.trim().is_empty());
        Some(Self {
            name: parse_name(name)?,
            extras: extras.map(parse_name).collect::<Option<_>>()?,
            versions: versions.trim().parse().ok()?,
            marker,
            hashes,
        })
    }

    /// Returns the line `name==version --hash=…` for pip; `None` unless the requirement has one
    /// exact version and a hash.
    pub(crate) fn to_locked_line(&self) -> Option<String> {
        let versions = self.versions.to_string();
        let version: Version = versions.strip_prefix("==")?.parse().ok()?;
        let hashes = self.hashes.join(" --hash=");
        (!hashes.is_empty()).then(|| format!("{}=={version} --hash={hashes}\n", self.name))
    }
}

/// Returns the cause and the help if a line is no requirement, but a small correction makes it one.
pub(crate) fn explain_mistyped_line(line: &str) -> Option<(String, String)> {
    if IndexRequirement::parse(line).is_some() {
        return None;
    }
    let mut plain = String::new();
    for character in line.chars() {
        match LookAlike::of(character) {
            Some(odd) => plain += odd.plain,
            None => plain.push(character),
        }
    }

    let plain = plain.trim().trim_start_matches("pip install ");
    let slips = [
        ("", ""),
        ("=>", ">="),
        ("=<", "<="),
        ("=", "=="),
        (" ", "=="),
    ];
    let mut corrections = slips
        .into_iter()
        .map(|(typed, meant)| plain.replacen(typed, meant, 1));
    let meant = corrections.find(|line| IndexRequirement::parse(line).is_some())?;
    let reason = LookAlike::find_in(line).map_or(String::new(), |odd| format!(": it has {odd}"));
    let cause = format!("`{}` is not a requirement{reason}", line.escape_debug());
    Some((cause, format!("write `{meant}`")))
}

/// Writes the requirement without its hashes, to be resolved.
impl fmt::Display for IndexRequirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.name)?;
        if !self.extras.is_empty() {
            let extras: Vec<String> = self.extras.iter().map(ToString::to_string).collect();
            write!(f, "[{}]", extras.join(","))?;
        }
        write!(f, "{}", self.versions)?;
        match &self.marker {
            Some(marker) => write!(f, " ; {marker}"),
            None => Ok(()),
        }
    }
}

/// A name is normalized, so it has no dot, and pip can't take it for the file `name.tar.gz`.
fn parse_name(text: &str) -> Option<PackageName> {
    let text = text.trim();
    let is_archive = [".whl", ".zip", ".gz", ".tgz", ".tar"].map(|ending| text.ends_with(ending));
    if text.is_empty() || is_archive.contains(&true) {
        return None;
    }
    text.parse().ok()
}

fn parse_marker(text: &str) -> Option<String> {
    // The options of a line begin at a word with a dash, even inside the marker's quotes.
    let has_option = text.split_whitespace().any(|word| word.starts_with('-'));
    (!has_option && text.trim().parse::<MarkerTree>().is_ok()).then(|| text.trim().to_owned())
}

fn parse_hash(text: &str) -> Option<String> {
    let (algorithm, digits) = text.trim().split_once(':')?;
    let is_hex = !digits.is_empty() && digits.chars().all(|c| c.is_ascii_hexdigit());
    (is_hex && matches!(algorithm, "sha256" | "sha384" | "sha512"))
        .then(|| format!("{algorithm}:{digits}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn locked_line(line: &str) -> Option<String> {
        IndexRequirement::parse(line)?.to_locked_line()
    }

    #[test]
    fn requirements_are_written_anew() {
        let line = "Mill.Pond[a, b] == 1.0 ; os_name == 'posix'  --hash=sha256:aa --hash=sha256:bb";
        assert_eq!(
            locked_line(line).unwrap(),
            "mill-pond==1.0 --hash=sha256:aa --hash=sha256:bb\n"
        );
        for line in ["mill", "mill[a,b]>=1.0 ; os_name == 'posix'", "mill==1.*"] {
            assert_eq!(IndexRequirement::parse(line).unwrap().to_string(), line);
            assert_eq!(locked_line(&format!("{line} --hash=sha256:aa")), None);
        }
        assert_eq!(locked_line("mill==1"), None);
    }

    #[test]
    fn paths_urls_and_options_are_refused() {
        for line in [
            "./app/evil-1.tar.gz --hash=sha256:aa",
            "evil-1.tar.gz",
            ".",
            "evil @ file:evil --hash=sha256:aa",
            "-e evil",
            "-r other.txt",
            "--no-binary :all:",
            "a==1 --hash=sha256:aa --no-binary :all:",
            "a==1 --config-settings=a=b --hash=sha256:aa",
            "a==1 ; os_name == ' -e . ' --hash=sha256:aa",
            "a==1 --hash=sha256:aa\r./evil",
            "a==1 --hash=sha256:aa\u{2028}evil",
            "a==${TOKEN} --hash=sha256:aa",
            &format!("a==1 ; {}", "(".repeat(100_000)),
        ] {
            assert!(IndexRequirement::parse(line).is_none(), "{line}");
        }
    }
}
