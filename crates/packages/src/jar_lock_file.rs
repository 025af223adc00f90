//! Jar lock files, which list the jars of a package, each with its SHA-256.

use std::collections::BTreeMap;

use thiserror::Error;

use super::checksums;

/// The jars that make up a package, each with its SHA-256, as a lock file lists them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JarLockFile {
    /// The jars, in the order of their coordinates.
    pub jars: Vec<LockedJar>,
}

/// A jar of a lock file with its checksum.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LockedJar {
    /// The jar's coordinate in Maven repositories.
    pub coordinate: MavenCoordinate,
    /// The jar's SHA-256, in lower-case hex.
    pub sha256: String,
}

/// The identity of a jar in Maven repositories: `group:artifact:version[:classifier]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MavenCoordinate {
    /// The Maven group ID, such as `org.slf4j`.
    pub group: String,
    /// The Maven artifact ID, such as `slf4j-api`.
    pub artifact: String,
    /// The version of the Maven artifact.
    pub version: String,
    /// The classifier, as in `linux-x86_64`.
    pub classifier: Option<String>,
}

/// The error for a lock file with an invalid line.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("line {line}: {why}")]
pub struct JarLockError {
    /// The number of the lock file's invalid line, counted from 1.
    pub line: usize,
    /// What is wrong with the line.
    pub why: String,
}

impl MavenCoordinate {
    /// Returns the jar's file name, the same in the package as in a repository.
    pub fn file_name(&self) -> String {
        let Self {
            artifact,
            version,
            classifier,
            ..
        } = self;
        match classifier {
            None => format!("{artifact}-{version}.jar"),
            Some(classifier) => format!("{artifact}-{version}-{classifier}.jar"),
        }
    }

    /// Parses a coordinate. Its parts end up in file names and XML, so only safe characters are
    /// allowed.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let parts: Vec<&str> = text.split(':').collect();
        let fits = |part: &&str| {
            !part.is_empty()
                && !part.starts_with('.')
                && part
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "._-+".contains(c))
        };
        if let Some(bad) = parts.iter().find(|part| !fits(part)) {
            return Err(format!("`{bad}` in `{text}` is not valid in a coordinate"));
        }

        let (group, artifact, version, classifier) = match parts[..] {
            [group, artifact, version] => (group, artifact, version, None),
            [group, artifact, version, classifier] => (group, artifact, version, Some(classifier)),
            _ => {
                return Err(format!(
                    "`{text}` must have the form group:artifact:version[:classifier]"
                ));
            }
        };
        Ok(Self {
            group: group.into(),
            artifact: artifact.into(),
            version: version.into(),
            classifier: classifier.map(Into::into),
        })
    }
}

impl std::fmt::Display for MavenCoordinate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.artifact, self.version)?;
        match &self.classifier {
            None => Ok(()),
            Some(classifier) => write!(f, ":{classifier}"),
        }
    }
}

impl JarLockFile {
    /// Parses lines of a coordinate and a SHA-256. Empty lines and comments are skipped.
    ///
    /// # Errors
    /// For the first malformed line, for two jars with the same file name, and for a file without
    /// any jar.
    pub fn parse(text: &str) -> Result<Self, JarLockError> {
        let mut jars = Vec::new();
        let mut names = BTreeMap::new();
        for (index, content) in text.lines().enumerate() {
            let line = index + 1;
            let content = content.trim();
            if content.is_empty() || content.starts_with('#') {
                continue;
            }

            let jar = LockedJar::parse(content).map_err(|why| JarLockError { line, why })?;
            if let Some(first) = names.insert(jar.coordinate.file_name(), line) {
                let why = format!("{} is already on line {first}", jar.coordinate.file_name());
                return Err(JarLockError { line, why });
            }
            jars.push(jar);
        }

        if jars.is_empty() {
            return Err(JarLockError {
                line: text.lines().count(),
                why: "the file names no jars".into(),
            });
        }
        jars.sort();
        Ok(Self { jars })
    }

    /// Returns the lock file's text without comments and in a fixed order, to compare packages.
    #[must_use]
    pub fn canonical_text(&self) -> String {
        self.jars
            .iter()
            .map(|jar| format!("{} {}\n", jar.coordinate, jar.sha256))
            .collect()
    }
}

impl LockedJar {
    fn parse(line: &str) -> Result<Self, String> {
        let mut fields = line.split_whitespace();
        let (Some(coordinate), Some(sha256), None) = (fields.next(), fields.next(), fields.next())
        else {
            return Err(
                "the line must have the form `group:artifact:version[:classifier] sha256`".into(),
            );
        };
        Ok(Self {
            coordinate: MavenCoordinate::parse(coordinate)?,
            sha256: checksums::parse_hex(sha256, checksums::SHA256_HEX_LENGTH)
                .ok_or_else(|| format!("`{sha256}` is not a hexadecimal SHA-256"))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHECKSUM: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789ABCDEF";

    #[test]
    fn lock_file_is_parsed_and_sorted() {
        let lock = JarLockFile::parse(&format!(
            "# a\n\nb:b:1:linux {CHECKSUM}\na:a:2 {CHECKSUM}\n"
        ))
        .unwrap();
        let names: Vec<_> = lock
            .jars
            .iter()
            .map(|jar| jar.coordinate.file_name())
            .collect();
        assert_eq!(names, ["a-2.jar", "b-1-linux.jar"]);
        assert!(lock.canonical_text().starts_with("a:a:2 0123456789abcdef"));
        assert!(!lock.canonical_text().contains("ABC"));
    }

    #[test]
    fn invalid_lock_file_is_reported_with_line_number() {
        let why = |text: String| JarLockFile::parse(&text).unwrap_err().to_string();
        assert_eq!(
            why(format!("#\na:b {CHECKSUM}")),
            "line 2: `a:b` must have the form group:artifact:version[:classifier]"
        );
        assert_eq!(
            why("a:b:1 12ab".into()),
            "line 1: `12ab` is not a hexadecimal SHA-256"
        );
        assert_eq!(
            why("\na:b:1".into()),
            "line 2: the line must have the form `group:artifact:version[:classifier] sha256`"
        );
        assert_eq!(
            why(format!("a:b:../x {CHECKSUM}")),
            "line 1: `../x` in `a:b:../x` is not valid in a coordinate"
        );
        assert_eq!(
            why(format!("a:x:1 {CHECKSUM}\n#\nb:x:1 {CHECKSUM}")),
            "line 3: x-1.jar is already on line 1"
        );
        assert_eq!(why("# nothing\n".into()), "line 1: the file names no jars");
    }
}
