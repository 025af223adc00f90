//! Release lines: the versions that differ only in their last number, such as 3.9.1 and 3.9.2.
//!
//! 1. Only a version of three numbers is a patch of a line. `17` and `distribution` have no line.
//! 2. A patch that a descriptor does not list is treated as the newest listed one of its line.
//! 3. A running service can change between the patches of a line, and has nothing to finalize then.

/// Returns the numbers of a version, by which versions are compared: 3 and 9 for `3.9`.
#[must_use]
pub fn version_numbers(version: &str) -> Vec<u64> {
    version.split('.').filter_map(|n| n.parse().ok()).collect()
}

/// Whether version `a` is older than version `b`, compared number by number.
#[must_use]
pub fn is_older_version(a: &str, b: &str) -> bool {
    version_numbers(a) < version_numbers(b)
}

/// Whether a version is newer than `limit` in the numbers that `limit` has: 17.0.2 does not exceed 17.
#[must_use]
pub fn exceeds_version(version: &str, limit: &str) -> bool {
    let limit = version_numbers(limit);
    let mut numbers = version_numbers(version);
    numbers.truncate(limit.len());
    numbers > limit
}

/// Returns the line of a patch: `3.9` for `3.9.1`; `None` unless the version is three numbers.
#[must_use]
pub fn release_line(version: &str) -> Option<&str> {
    let (line, patch) = version.rsplit_once('.')?;
    let (major, minor) = line.split_once('.')?;
    [major, minor, patch]
        .into_iter()
        .all(is_number)
        .then_some(line)
}

/// Whether a text consists only of digits. Unlike `parse`, this rejects a sign, as in `+1`.
fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether two versions are equal, or patches of one line.
#[must_use]
pub fn is_same_line(a: &str, b: &str) -> bool {
    a == b || release_line(a).is_some_and(|line| release_line(b) == Some(line))
}

/// Whether `name` is this version or its line, as in `upgrade_from: ["3.9"]`.
#[must_use]
pub fn names_version(name: &str, version: &str) -> bool {
    name == version || release_line(version) == Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_three_part_versions_have_a_release_line() {
        assert_eq!(release_line("3.10.2"), Some("3.10"));
        for version in [
            "17",
            "3.9",
            "3.9.",
            "3.9.1.1",
            "3.9.1-rc1",
            "v3.9.1",
            "3.9.+1",
            "a/b.9.1",
        ] {
            assert_eq!(release_line(version), None, "{version}");
        }
        assert!(is_same_line("3.9.1", "3.9.12") && is_same_line("17", "17"));
        assert!(!is_same_line("3.1.0", "3.10.0") && !is_same_line("17", "21"));
    }
}
