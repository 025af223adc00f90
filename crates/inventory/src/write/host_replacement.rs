//! Replaces a host in the inventory's text, and keeps comments, order and layout.

use std::ops::Range;

use super::edit::EditError;
use crate::yaml::tree::{self, MapEntry, YamlNode, YamlValue};

/// Returns the inventory text without `host` and its overrides, and with `by` in its place in each
/// list of hosts. `is_host_list_key` takes a service and one of its keys, and says whether the key
/// can list hosts.
///
/// # Errors
/// [`EditError::Elsewhere`] if an entry comes from an alias or a merged map; [`EditError::Unsafe`]
/// if it can't be removed without changing others.
pub fn replace_host(
    text: &str,
    host: &str,
    by: &str,
    is_host_list_key: &dyn Fn(&str, &str) -> bool,
) -> Result<String, EditError> {
    let mut text = text.to_owned();
    let swap = HostSwap { host, by };

    // Apply one replacement at a time, and reparse in between, since each shifts the spans.
    for _ in 0..=text.len() {
        let (root, _) =
            tree::parse_yaml(&text).map_err(|finding| EditError::NotYaml(finding.cause))?;
        let Some(TextReplacement { path, range, new }) =
            next_replacement(&text, &root, swap, is_host_list_key)?
        else {
            return Ok(text);
        };
        let (Some(before), Some(after)) = (text.get(..range.start), text.get(range.end..)) else {
            return Err(EditError::Unsafe(path));
        };
        let changed = format!("{before}{new}{after}");

        // The result must still be YAML, and a removal must have removed something.
        let (seen, _) = tree::parse_yaml(&changed).map_err(|_| EditError::Unsafe(path.clone()))?;
        if count_values(&seen) >= count_values(&root) && new.is_empty() {
            return Err(EditError::Unsafe(path));
        }
        text = changed;
    }
    Err(EditError::Unsafe(host.to_owned()))
}

/// The host to remove from the inventory, and the host that replaces it in lists.
#[derive(Clone, Copy)]
struct HostSwap<'a> {
    host: &'a str,
    by: &'a str,
}

/// A change of the inventory's text.
struct TextReplacement {
    /// The dotted path of the affected key, for errors.
    path: String,
    /// The byte range to replace in the inventory's text.
    range: Range<usize>,
    new: String,
}

/// Returns the change for the next place that names the host; `None` if none does.
fn next_replacement(
    text: &str,
    root: &YamlNode,
    swap: HostSwap<'_>,
    is_host_list_key: &dyn Fn(&str, &str) -> bool,
) -> Result<Option<TextReplacement>, EditError> {
    let host = swap.host;
    if let Some(hosts) = root.entry("hosts")
        && hosts.node.entry(host).is_some()
    {
        return remove_entry(text, &hosts.node, host, &format!("hosts.{host}")).map(Some);
    }

    let services = root.entry("services").map(|entry| &entry.node);
    for service in services.into_iter().flat_map(YamlNode::entries) {
        for entry in service.node.entries() {
            let path = format!("services.{}.{}", service.key, entry.key);
            if entry.key == "hosts" && entry.node.entry(host).is_some() {
                // Without its last entry, `hosts:` would have no value, which is an error.
                let taken = if entry.node.entries().len() == 1 {
                    remove_entry(text, &service.node, "hosts", &path)
                } else {
                    remove_entry(text, &entry.node, host, &format!("{path}.{host}"))
                };
                return taken.map(Some);
            }
            if is_host_list_key(&service.key, &entry.key)
                && let Some(change) = replace_in_list(text, entry, swap, &path)?
            {
                return Ok(Some(change));
            }
        }
    }

    let apps = root.entry("apps").map(|entry| &entry.node);
    for app in apps.into_iter().flat_map(YamlNode::entries) {
        let path = format!("apps.{}.on", app.key);
        if let Some(entry) = app.node.entry("on")
            && let Some(change) = replace_in_list(text, entry, swap, &path)?
        {
            return Ok(Some(change));
        }
    }
    Ok(None)
}

/// Replaces `host` by `by` in a list, or drops it if `by` is there already.
fn replace_in_list(
    text: &str,
    entry: &MapEntry,
    swap: HostSwap<'_>,
    path: &str,
) -> Result<Option<TextReplacement>, EditError> {
    let HostSwap { host, by } = swap;
    let named =
        |node: &YamlNode, name: &str| matches!(&node.value, YamlValue::Scalar(s) if s.text == name);
    let items: Vec<&YamlNode> = match &entry.node.value {
        YamlValue::Seq(items) => items.iter().collect(),
        YamlValue::Scalar(_) => vec![&entry.node],
        _ => Vec::new(),
    };

    let Some(at) = items.iter().position(|item| named(item, host)) else {
        return Ok(None);
    };
    let item = items[at];
    if item.borrowed || entry.node.borrowed {
        let line = item.span.line;
        let path = path.to_owned();
        return Err(EditError::Elsewhere { path, line });
    }

    let path = path.to_owned();
    let range = item.span.start..item.span.end;
    if !items.iter().any(|item| named(item, by)) {
        let new = by.to_owned();
        return Ok(Some(TextReplacement { path, range, new }));
    }

    let range = if text[entry.node.span.start..].starts_with('[') {
        range_with_comma(text, range).ok_or_else(|| EditError::Unsafe(path.clone()))?
    } else {
        whole_lines(text, range)
    };
    let new = String::new();
    Ok(Some(TextReplacement { path, range, new }))
}

/// Removes an entry of a map, with its comma or its lines.
fn remove_entry(
    text: &str,
    map: &YamlNode,
    key: &str,
    path: &str,
) -> Result<TextReplacement, EditError> {
    let unsafe_here = || EditError::Unsafe(path.to_owned());
    let entry = map.entry(key).ok_or_else(unsafe_here)?;
    if entry.node.borrowed || map.borrowed {
        return Err(EditError::Elsewhere {
            path: path.to_owned(),
            line: entry.key_span.line,
        });
    }

    let end = entry.node.span.end.max(entry.key_span.end);
    let whole_entry = entry.key_span.start..end;
    let range = if text[map.span.start..].starts_with('{') {
        range_with_comma(text, whole_entry).ok_or_else(unsafe_here)?
    } else {
        whole_lines(text, whole_entry)
    };
    Ok(TextReplacement {
        path: path.to_owned(),
        range,
        new: String::new(),
    })
}

/// Extends an item's range by the comma after it, or else before it, if any; `None` if the range is
/// not in the text.
fn range_with_comma(text: &str, range: Range<usize>) -> Option<Range<usize>> {
    let after = text.get(range.end..)?;
    let blanks = |text: &str| text.len() - text.trim_start().len();
    let gap = blanks(after);
    if after[gap..].starts_with(',') {
        let rest = &after[gap + 1..];
        // Stop at the line end, so that the next line keeps its indentation.
        let line = rest.find('\n').unwrap_or(rest.len());
        let more = blanks(&rest[..line]);
        return Some(range.start..range.end + gap + 1 + more);
    }

    let before = text.get(..range.start)?.trim_end();
    match before.strip_suffix(',') {
        Some(before) => Some(before.len()..range.end),
        None => Some(range),
    }
}

/// Extends a range to whole lines, including comments at their ends.
fn whole_lines(text: &str, range: Range<usize>) -> Range<usize> {
    let start = text[..range.start].rfind('\n').map_or(0, |at| at + 1);
    let body = text[range.start..range.end].trim_end();
    let end = range.start + body.len();
    let rest = text[end..].find('\n');
    start..rest.map_or(text.len(), |at| end + at + 1)
}

/// Counts a node and all values below it.
fn count_values(node: &YamlNode) -> usize {
    1 + match &node.value {
        YamlValue::Seq(items) => items.iter().map(count_values).sum(),
        YamlValue::Map(entries) => entries.iter().map(|entry| count_values(&entry.node)).sum(),
        YamlValue::Null | YamlValue::Scalar(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(text: &str) -> Result<String, String> {
        let lists = |_: &str, key: &str| ["servers", "on"].contains(&key);
        replace_host(text, "b", "d", &lists).map_err(|error| error.to_string())
    }

    #[test]
    fn host_is_removed_and_replaced_in_lists() {
        for (before, wanted) in [
            (
                "hosts: { a: 1, b: 2, d: 4 }\nservices: { x: { servers: [a, b] } }\n",
                "hosts: { a: 1, d: 4 }\nservices: { x: { servers: [a, d] } }\n",
            ),
            (
                "hosts:\n  a: 1 # first\n  b: 2 # dies\n  # the last\n  d: { address: 4 }\nservices:\n  x:\n    servers:\n      - a\n      - b # here\n",
                "hosts:\n  a: 1 # first\n  # the last\n  d: { address: 4 }\nservices:\n  x:\n    servers:\n      - a\n      - d # here\n",
            ),
            (
                "hosts:\n  a: 1\n  d: 4\n  b:\n    address: 2\n    rack: r\n\nservices: { x: { on: [a, b, d] } }\n",
                "hosts:\n  a: 1\n  d: 4\n\nservices: { x: { on: [a, d] } }\n",
            ),
            (
                "hosts: { a: 1, d: 4, b: 2 }\nservices: { x: { n: 3, hosts: { b: { heap: 1G } } }, y: { hosts: { a: {}, b: {} } } }\n",
                "hosts: { a: 1, d: 4 }\nservices: { x: { n: 3 }, y: { hosts: { a: {} } } }\n",
            ),
            (
                "hosts:\n  a: 1\n  b: 2\n  d: 4\nservices:\n  x:\n    on:\n      - d\n      - b\n    hosts:\n      b:\n        heap: 1G\n  y: 1\n",
                "hosts:\n  a: 1\n  d: 4\nservices:\n  x:\n    on:\n      - d\n  y: 1\n",
            ),
            (
                "hosts: {\n  a: 1,\n  b: 2,\n  d: 4\n}\nservices: { x: { list: [b] } }",
                "hosts: {\n  a: 1,\n  d: 4\n}\nservices: { x: { list: [b] } }",
            ),
        ] {
            let got = after(before);
            // Ignore the whitespace-only line that a removal may leave behind.
            let tidy = |text: &str| text.replace("  \n", "");
            assert_eq!(got.as_deref().map(tidy), Ok(wanted.to_owned()), "{before}");
        }
    }

    #[test]
    fn replacing_an_unknown_host_changes_nothing() {
        let text = "hosts: { a: 1, d: 4 }\nservices: { x: 3 }\n";
        assert_eq!(after(text).as_deref(), Ok(text));
    }

    #[test]
    fn host_in_aliased_list_is_rejected() {
        let text = "x: &l [a, b]\nhosts: { a: 1, d: 4 }\nservices: { x: { servers: *l } }\n";
        assert!(after(text).expect_err("an alias").contains("by hand"));
    }
}
