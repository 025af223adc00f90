//! Changes one value in the user's own file, and nothing else: comments, order and layout stay.
//!
//! The text is spliced at the positions of the tree, and then parsed again. The edit is refused
//! unless the new document differs from the old one in exactly that value.

use serde_json::Value as Json;

use sdtd_model::format::yaml::write_scalar;

use crate::diagnostics::nearest::quote_for_message;
use crate::yaml::tree::{self, YamlNode, YamlValue};

/// Why an edit is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EditError {
    /// The file could not be read as YAML.
    #[error("the inventory could not be read: {0}")]
    NotYaml(String),
    /// The inventory has no such key.
    #[error("the inventory has no `{0}`")]
    Missing(String),
    /// The key has a list or a map, not a single value.
    #[error("`{path}` (line {line}) is {kind}, not a single value: change it by hand")]
    NotScalar {
        /// The dotted path of the key.
        path: String,
        /// The inventory's line with the value that can't be edited.
        line: usize,
        /// The type of the value, such as `a list`.
        kind: &'static str,
    },
    /// The value comes from an alias or a merged map.
    #[error("`{path}` comes from an alias or a merged map (line {line}): change it by hand")]
    Elsewhere {
        /// The dotted path of the key.
        path: String,
        /// The line on which the aliased or merged value is defined.
        line: usize,
    },
    /// The value comes from a variable.
    #[error("`{path}` (line {line}) comes from a variable, {value}: change the variable")]
    Variable {
        /// The dotted path of the key.
        path: String,
        /// The inventory's line with the value that can't be edited.
        line: usize,
        /// The value as written, quoted for messages.
        value: String,
    },
    /// The edited text would not parse to exactly the requested change.
    #[error("`{0}` can't be changed without affecting other entries: change it by hand")]
    Unsafe(String),
}

/// Sets the single value at a path of keys in a YAML text, and returns the new text. A missing last
/// key is added.
///
/// # Errors
/// [`EditError::Missing`] if a key before the last is missing; another [`EditError`] if the value
/// is not a scalar written literally at that path.
pub fn set_scalar(text: &str, path: &[&str], new: &str) -> Result<String, EditError> {
    set_value(text, path, &write_scalar(new), Json::from(new))
}

/// Like [`set_scalar`], but never quotes the value. Use it for keywords such as `on`.
///
/// # Errors
/// As [`set_scalar`].
pub fn set_keyword(text: &str, path: &[&str], word: &str) -> Result<String, EditError> {
    set_value(text, path, word, Json::from(word))
}

/// Adds an empty map at a path of keys in a YAML text, unless the last key exists.
///
/// # Errors
/// As [`set_scalar`].
pub fn add_missing_map(text: &str, path: &[&str]) -> Result<String, EditError> {
    let (root, _) = tree::parse_yaml(text).map_err(|finding| EditError::NotYaml(finding.cause))?;
    if root.find_path(path).is_some() {
        return Ok(text.to_owned());
    }
    set_value(text, path, "{}", Json::Object(serde_json::Map::new()))
}

/// Sets the list at a path of keys in a YAML text, and returns the new text. An existing list can
/// only be extended or shortened at its end. A single value becomes a list, and a missing last key is added.
///
/// # Errors
/// If a parent key is missing, the value comes from an alias or a variable, or neither list is a
/// prefix of the other.
pub fn set_list(text: &str, path: &[&str], new: &[&str]) -> Result<String, EditError> {
    let items: Vec<String> = new.iter().map(|item| write_scalar(item)).collect();
    let flow = format!("[{}]", items.join(", "));
    set_value(text, path, &flow, Json::from(new))
}

/// Returns the items of the list, or the keys of the map, at a path of keys in a YAML text.
/// `None` if there is something else, or the text is not YAML.
#[must_use]
pub fn list_names(text: &str, path: &[&str]) -> Option<Vec<String>> {
    let (root, _) = tree::parse_yaml(text).ok()?;
    match &root.find_path(path)?.value {
        YamlValue::Map(entries) => Some(entries.iter().map(|entry| entry.key.clone()).collect()),
        YamlValue::Seq(items) => {
            let names = items.iter().map(|item| match &item.value {
                YamlValue::Scalar(scalar) => Some(scalar.text.clone()),
                _ => None,
            });
            names.collect()
        }
        YamlValue::Scalar(_) | YamlValue::Null => None,
    }
}

/// Sets the value at `path` to the YAML source `new`, and verifies that it parses as `expected`.
fn set_value(text: &str, path: &[&str], new: &str, expected: Json) -> Result<String, EditError> {
    let name = || path.join(".");
    let (root, _) = tree::parse_yaml(text).map_err(|finding| EditError::NotYaml(finding.cause))?;
    let Some((last, above)) = path.split_last() else {
        return Err(EditError::Missing(name()));
    };
    let parent = root
        .find_path(above)
        .ok_or_else(|| EditError::Missing(above.join(".")))?;

    let changed = match parent.entry(last) {
        Some(entry) => match (&entry.node.value, &expected) {
            (YamlValue::Seq(items), Json::Array(all)) if !entry.node.borrowed => {
                if items.is_empty() {
                    splice(text, &entry.node, &name(), new)?
                } else if all.len() < items.len() {
                    truncate_list(text, items, all.len())
                        .ok_or_else(|| EditError::Unsafe(name()))?
                } else {
                    append_to_list(text, &entry.node, all, &name())?
                }
            }
            _ => replace_value(text, &entry.node, &name(), new)?,
        },
        None => {
            let pair = format!("{}: {new}", write_scalar(last));
            add_key(text, parent, &pair, &name())?
        }
    };

    // Splicing does not understand every YAML layout, so parse and verify the result.
    let (after, _) = tree::parse_yaml(&changed).map_err(|_| EditError::Unsafe(name()))?;
    let mut wanted = to_json(&root);
    set_json(&mut wanted, path, expected);
    if to_json(&after) == wanted {
        Ok(changed)
    } else {
        Err(EditError::Unsafe(name()))
    }
}

fn replace_value(text: &str, node: &YamlNode, path: &str, new: &str) -> Result<String, EditError> {
    let path = path.to_owned();
    let line = node.span.line;
    if node.borrowed {
        return Err(EditError::Elsewhere { path, line });
    }

    let kind = node.type_name();
    match &node.value {
        YamlValue::Seq(_) | YamlValue::Map(_) => {
            return Err(EditError::NotScalar { path, line, kind });
        }
        YamlValue::Scalar(scalar) if scalar.text.contains("${") => {
            return Err(EditError::Variable {
                path,
                line,
                value: quote_for_message(&scalar.text),
            });
        }
        YamlValue::Scalar(_) | YamlValue::Null => {}
    }

    let space = if node.span.start == node.span.end {
        " "
    } else {
        ""
    };
    splice(text, node, &path, &format!("{space}{new}"))
}

/// Appends the items of `all` that the non-empty list `node` does not have yet, in the list's own
/// style.
fn append_to_list(
    text: &str,
    node: &YamlNode,
    all: &[Json],
    path: &str,
) -> Result<String, EditError> {
    let fail = || EditError::Unsafe(path.to_owned());
    let YamlValue::Seq(items) = &node.value else {
        return Err(fail());
    };
    let more = all.get(items.len()..).ok_or_else(fail)?;
    let more = more.iter().filter_map(Json::as_str).map(write_scalar);
    let (Some(first), Some(last)) = (items.first(), items.last()) else {
        return Err(fail());
    };

    let (before, after) = text.split_at_checked(last.span.end).ok_or_else(fail)?;
    if text[node.span.start..].starts_with('[') {
        let more: String = more.map(|item| format!(", {item}")).collect();
        return Ok(format!("{before}{more}{after}"));
    }

    // Each new item gets a line below the last item and its comment.
    let begin = before[..first.span.start]
        .rfind('\n')
        .map_or(0, |at| at + 1);
    let dash = &text[begin..first.span.start];
    let dash = (dash.trim() == "-").then_some(dash).ok_or_else(fail)?;

    let end = line_ending(text);
    let line = after.find('\n').map_or(after.len(), |at| at + 1);
    let (rest, below) = after.split_at(line);
    let gap = if rest.ends_with('\n') { "" } else { end };
    let more: String = more.map(|item| format!("{dash}{item}{end}")).collect();
    Ok(format!("{before}{rest}{gap}{more}{below}"))
}

/// Removes the items of a list after the first `count`, with their comments.
fn truncate_list(text: &str, items: &[YamlNode], count: usize) -> Option<String> {
    let (mut start, mut end) = (
        items.get(count.checked_sub(1)?)?.span.end,
        items.last()?.span.end,
    );
    if !text
        .get(end..)?
        .trim_start_matches([',', ' ', '\r', '\n'])
        .starts_with(']')
    {
        let end_of_line = |at: usize| {
            text[at..]
                .find(['\r', '\n'])
                .map_or(text.len(), |more| at + more)
        };
        (start, end) = (end_of_line(start), end_of_line(end));
    }
    Some(format!("{}{}", text.get(..start)?, text.get(end..)?))
}

/// Adds `pair` (`key: value`) as the first entry of `parent`, a map or an empty value.
fn add_key(text: &str, parent: &YamlNode, pair: &str, path: &str) -> Result<String, EditError> {
    let line = parent.span.line;
    if parent.borrowed {
        return Err(EditError::Elsewhere {
            path: path.to_owned(),
            line,
        });
    }

    let unsafe_here = || EditError::Unsafe(path.to_owned());
    match &parent.value {
        YamlValue::Null => splice(text, parent, path, &format!("{{ {pair} }}")),
        YamlValue::Map(entries) if text[parent.span.start..].starts_with('{') => {
            let at = parent.span.start + 1;
            let more = if entries.is_empty() { " " } else { "," };
            Ok(format!("{} {pair}{more}{}", &text[..at], &text[at..]))
        }
        YamlValue::Map(entries) => {
            let first = entries.first().ok_or_else(unsafe_here)?.key_span.start;
            let begin = text[..first].rfind('\n').map_or(0, |at| at + 1);
            let indent = &text[begin..first];
            let end = line_ending(text);
            Ok(format!(
                "{}{pair}{end}{indent}{}",
                &text[..first],
                &text[first..]
            ))
        }
        YamlValue::Scalar(_) | YamlValue::Seq(_) => Err(EditError::NotScalar {
            path: path.to_owned(),
            line,
            kind: parent.type_name(),
        }),
    }
}

fn line_ending(text: &str) -> &'static str {
    if text.contains("\r\n") { "\r\n" } else { "\n" }
}

/// Puts `new` in place of a node.
fn splice(text: &str, node: &YamlNode, path: &str, new: &str) -> Result<String, EditError> {
    let fail = || EditError::Unsafe(path.to_owned());
    let before = text.get(..node.span.start).ok_or_else(fail)?;
    let after = text.get(node.span.end..).ok_or_else(fail)?;

    // A key without a value has the key's span, so insert the value after the colon.
    let written = &text[node.span.start..node.span.end];
    if node.value == YamlValue::Null && !matches!(written, "~" | "null" | "Null" | "NULL") {
        let colon = node.span.end + after.find(':').ok_or_else(fail)? + 1;
        return Ok(format!("{} {new}{}", &text[..colon], &text[colon..]));
    }
    Ok(format!("{before}{new}{after}"))
}

/// Converts a node to JSON, with all single values as texts, to compare without positions.
fn to_json(node: &YamlNode) -> Json {
    match &node.value {
        YamlValue::Null => Json::Null,
        YamlValue::Scalar(scalar) => Json::from(scalar.text.as_str()),
        YamlValue::Seq(items) => items.iter().map(to_json).collect(),
        YamlValue::Map(entries) => {
            let pairs = entries
                .iter()
                .map(|entry| (entry.key.clone(), to_json(&entry.node)));
            Json::Object(pairs.collect())
        }
    }
}

/// Sets the value at a path of keys in a JSON tree. Creates missing maps; does nothing if a text or
/// list is in the way.
fn set_json(tree: &mut Json, path: &[&str], new: Json) {
    let Some((first, rest)) = path.split_first() else {
        *tree = new;
        return;
    };
    if tree.is_null() {
        *tree = Json::Object(serde_json::Map::new());
    }
    if let Json::Object(map) = tree {
        set_json(map.entry(*first).or_insert(Json::Null), rest, new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY_PATH: [&str; 3] = ["services", "db", "nodes"];

    #[test]
    fn set_scalar_changes_only_the_value() {
        for (before, after) in [
            (
                "services:\n  db: # ours\n    nodes: 3   # three\n",
                "services:\n  db: # ours\n    nodes: 5   # three\n",
            ),
            (
                "services: { db: { nodes: \"3\", x: 1 } }",
                "services: { db: { nodes: 5, x: 1 } }",
            ),
            (
                "services: { db: { x: 1 } }",
                "services: { db: { nodes: 5, x: 1 } }",
            ),
            ("services: { db: {} }", "services: { db: { nodes: 5 } }"),
            ("services: { db: ~ }", "services: { db: { nodes: 5 } }"),
            (
                "services:\n  db: # none\n  b: 1\n",
                "services:\n  db: { nodes: 5 } # none\n  b: 1\n",
            ),
            (
                "services:\r\n  db:\r\n    x: ü\r\n",
                "services:\r\n  db:\r\n    nodes: 5\r\n    x: ü\r\n",
            ),
            (
                "\u{feff}services: { db: { nodes: 3 } }",
                "\u{feff}services: { db: { nodes: 5 } }",
            ),
            (
                "services:\n  db:\n    nodes:\n    x: 1\n",
                "services:\n  db:\n    nodes: 5\n    x: 1\n",
            ),
        ] {
            assert_eq!(set_scalar(before, &KEY_PATH, "5").as_deref(), Ok(after));
        }
    }

    #[test]
    fn set_list_replaces_a_count_or_changes_the_end_of_a_list() {
        for (before, after) in [
            (
                "services: { db: { nodes: 2 } } # two",
                "services: { db: { nodes: [a, b, c] } } # two",
            ),
            (
                "services: { db: {} }",
                "services: { db: { nodes: [a, b, c] } }",
            ),
            (
                "services: { db: { nodes: [ a, b ], x: 1 } }",
                "services: { db: { nodes: [ a, b, c ], x: 1 } }",
            ),
            (
                "services:\n  db:\n    nodes:\n      - a # first\n      - b # second\n    x: 1\n",
                "services:\n  db:\n    nodes:\n      - a # first\n      - b # second\n      - c\n    x: 1\n",
            ),
            (
                "services: { db: { nodes: [a, b, c, d] } }",
                "services: { db: { nodes: [a, b, c] } }",
            ),
            (
                "services:\n  db:\n    nodes:\n    - a\n    - b",
                "services:\n  db:\n    nodes:\n    - a\n    - b\n    - c\n",
            ),
        ] {
            let list = set_list(before, &KEY_PATH, &["a", "b", "c"]);
            assert_eq!(list.as_deref(), Ok(after));
        }
        for other in [
            "services: { db: { nodes: [b, a] } }",
            "services: { db: { nodes: [a, b, d, c] } }",
            "x: &l [a]\nservices: { db: { nodes: *l } }",
            "services: { db: { nodes: \"${N}\" } }",
        ] {
            assert!(
                set_list(other, &KEY_PATH, &["a", "b", "c"]).is_err(),
                "{other}"
            );
        }
    }

    #[test]
    fn set_scalar_rejects_lists_aliases_and_variables() {
        for (text, message) in [
            (
                "services: { db: { nodes: [a, b] } }",
                "`services.db.nodes` (line 1) is a list",
            ),
            (
                "x: &n 3\nservices: { db: { nodes: *n } }",
                "comes from an alias or a merged map (line 1)",
            ),
            (
                "x: &n { nodes: 3 }\nservices: { db: { <<: *n } }",
                "comes from an alias or a merged map (line 1)",
            ),
            (
                "services:\n  db: { nodes: \"${N}\" }",
                "comes from a variable, `${N}`",
            ),
            ("services: {}", "the inventory has no `services.db`"),
            ("services: {", "could not be read"),
            (
                "x: &n { nodes: 3 }\nservices: { db: &d { nodes: 3 }, other: *d }",
                "by hand",
            ),
        ] {
            let error = set_scalar(text, &KEY_PATH, "5").expect_err(text);
            assert!(error.to_string().contains(message), "{text}: {error}");
        }
    }
}
