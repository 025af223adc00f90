//! Writes words into shell scripts.

/// Writes a text as one shell word, in quotes only where it needs them.
#[must_use]
pub fn quote_if_needed(text: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "/._-+:@%,=".contains(c);
    if !text.is_empty() && text.chars().all(is_safe) {
        text.to_owned()
    } else {
        quote(text)
    }
}

/// Quotes a text as one word of a POSIX shell.
#[must_use]
pub fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::quote_if_needed;

    #[test]
    fn shell_words_are_quoted_only_if_needed() {
        assert_eq!(quote_if_needed("/opt/java/bin/java"), "/opt/java/bin/java");
        assert_eq!(quote_if_needed("/home/a b/it's"), r"'/home/a b/it'\''s'");
        assert_eq!(quote_if_needed(""), "''");
    }
}
