//! Writes texts into systemd units (systemd.syntax(7), systemd.service(5)).

use std::fmt::Write as _;

/// Quotes an argument for a command line of a systemd unit, such as `ExecStart=`.
#[must_use]
pub fn quote_argument(text: &str) -> String {
    // systemd expands variables only in command lines, so `$` is escaped only here.
    quote_environment(text).replace('$', "$$")
}

/// Quotes an assignment `NAME=value` for `Environment=` in a systemd unit.
#[must_use]
pub fn quote_environment(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '\\' => out.push_str("\\\\"),
            '"' => out.push_str("\\\""),
            '%' => out.push_str("%%"),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            c if c.is_ascii_control() => _ = write!(out, "\\x{:02x}", u32::from(c)),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

/// Escapes a path for a list of paths in a systemd unit, with quotes only if necessary.
#[must_use]
pub fn quote_path(text: &str) -> String {
    let text = text.replace('%', "%%");
    let is_special = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '\\');
    if text.contains(is_special) {
        let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
        format!("\"{escaped}\"")
    } else {
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_and_variables_differ_in_dollar_signs_only() {
        assert_eq!(quote_argument("a$b%c\\d\"e\nf"), r#""a$$b%%c\\d\"e\nf""#);
        assert_eq!(quote_environment("A=$b %c"), r#""A=$b %%c""#);
    }

    #[test]
    fn paths_are_quoted_only_if_needed() {
        assert_eq!(quote_path("/var/lib/x"), "/var/lib/x");
        assert_eq!(quote_path("/mnt/50%"), "/mnt/50%%");
        assert_eq!(quote_path("/mnt/a \"b\""), r#""/mnt/a \"b\"""#);
    }
}
