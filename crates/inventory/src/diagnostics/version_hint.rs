//! Suggests the supported version that is nearest to an unsupported version.

use sdtd_catalog::release_line::{is_older_version, is_same_line, version_numbers};

use super::nearest::did_you_mean;

/// Returns a hint at a supported version: one with the same digits, else the next higher, else the
/// newest. So it never suggests a downgrade if a higher version exists. For a text without numbers,
/// it suggests a similar spelling.
pub(crate) fn suggest_version<'a>(
    text: &str,
    supported: impl Iterator<Item = &'a str> + Clone,
) -> Option<String> {
    let digits = |text: &str| {
        text.chars()
            .filter(char::is_ascii_digit)
            .collect::<String>()
    };
    let is_typo = |version: &&str| !digits(text).is_empty() && digits(version) == digits(text);
    if let Some(meant) = supported.clone().find(is_typo) {
        return Some(format!("did you mean `{meant}`?"));
    }

    if version_numbers(text).is_empty() {
        return did_you_mean(text, supported);
    }

    let numbered = supported.filter(|version| !version_numbers(version).is_empty());
    let newer = numbered
        .clone()
        .filter(|version| is_older_version(text, version));
    if let Some(lowest) = newer.clone().min_by_key(|version| version_numbers(version)) {
        // Earlier patches are only listed for the clusters that run them.
        let of_line = newer.filter(|version| is_same_line(version, lowest));
        let next = of_line.max_by_key(|version| version_numbers(version))?;
        return Some(format!("the next supported version is `{next}`."));
    }

    let newest = numbered.max_by_key(|version| version_numbers(version))?;
    Some(format!("the newest supported version is `{newest}`."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_never_suggests_avoidable_downgrade() {
        let supported = ["3.9.1", "3.9.0", "4.1.1", "2.7.0"];
        for (text, hint) in [
            ("3.7.0", "the next supported version is `3.9.1`."),
            ("3.9", "the next supported version is `3.9.1`."),
            ("4", "the next supported version is `4.1.1`."),
            ("0.10.2", "the next supported version is `2.7.0`."),
            ("5.0.0", "the newest supported version is `4.1.1`."),
            ("3.91", "did you mean `3.9.1`?"),
            ("v4.1.1", "did you mean `4.1.1`?"),
        ] {
            let found = suggest_version(text, supported.into_iter());
            assert_eq!(found.as_deref(), Some(hint), "{text}");
        }
        assert_eq!(suggest_version("latest", supported.into_iter()), None);
        assert_eq!(suggest_version("2.6", ["distribution"].into_iter()), None);
        let found = suggest_version("distributon", ["distribution"].into_iter());
        assert_eq!(found.as_deref(), Some("did you mean `distribution`?"));
    }
}
