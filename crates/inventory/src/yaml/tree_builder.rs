//! Builds the tree from the parser's events: expands aliases, merges `<<` keys, and reports
//! duplicate keys.
//!
//! An alias copies a whole value, so a small file can expand to a huge tree. The builder counts
//! nodes, and long texts as several, and gives up beyond [`MAX_NODES`].

use std::collections::{HashMap, hash_map};

use sdtd_model::error_code::ErrorCode;

use super::node::{MapEntry, YamlNode, YamlValue};
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::quote_for_message;
use crate::diagnostics::source_span::SourceSpan;

/// How many nodes a tree may have once its aliases are expanded.
const MAX_NODES: usize = 100_000;
/// The number of bytes of text that count as one more node.
const BYTES_PER_NODE: usize = 32;

/// A list or map whose end has not been read yet.
struct OpenNode {
    node: YamlNode,
    /// The parser's ID of the node's anchor; 0 if it has none.
    anchor: usize,
    /// The key whose value comes next, for maps.
    key: Option<(String, SourceSpan)>,
    /// The maps of `<<` keys, which are merged when this map ends.
    merged: Vec<YamlNode>,
    /// The map's keys that were read so far, with their positions.
    keys: HashMap<String, SourceSpan>,
    /// The size of this subtree, counted against `MAX_NODES`.
    size: usize,
}

#[derive(Default)]
pub(super) struct TreeBuilder {
    stack: Vec<OpenNode>,
    /// The value and the size of each anchor.
    anchors: HashMap<usize, (YamlNode, usize)>,
    root: Option<YamlNode>,
    size: usize,
    findings: Vec<Finding>,
}

/// The result of adding an event to the tree; the error ends the parsing.
type BuildResult = Result<(), Box<Finding>>;

impl TreeBuilder {
    /// Whether the tree is complete: its root is added last.
    pub(super) fn has_root(&self) -> bool {
        self.root.is_some()
    }

    /// Adds a single value, or a key if the innermost map expects one.
    pub(super) fn add_scalar(
        &mut self,
        value: YamlValue,
        span: SourceSpan,
        anchor: usize,
        tagged: bool,
    ) -> BuildResult {
        self.reject_tag(span, tagged);

        if let Some(frame) = self.map_awaiting_key() {
            let key = match value {
                YamlValue::Scalar(scalar) => scalar.text,
                _ => "~".to_owned(),
            };
            let size = key.len() / BYTES_PER_NODE;
            frame.key = Some((key, span));
            frame.size += size;
            self.size += size;
            return Ok(());
        }

        self.reject_typographic_quotes(&value, span);
        let size = match &value {
            YamlValue::Scalar(scalar) => 1 + scalar.text.len() / BYTES_PER_NODE,
            _ => 1,
        };
        let node = YamlNode {
            value,
            span,
            borrowed: false,
        };
        self.add_node(node, anchor, size)
    }

    /// Begins a list or a map, to which the next nodes are added.
    pub(super) fn open_collection(
        &mut self,
        value: YamlValue,
        span: SourceSpan,
        anchor: usize,
        tagged: bool,
    ) -> BuildResult {
        self.reject_tag(span, tagged);
        if self.map_awaiting_key().is_some() {
            return Err(Finding::error(
                ErrorCode::InvalidYaml,
                span,
                "a list or map cannot be a key",
            )
            .with_help("write a text as the key; quote it if it begins with `[`, `{` or `*`")
            .into());
        }

        let node = YamlNode {
            value,
            span,
            borrowed: false,
        };
        self.stack.push(OpenNode {
            node,
            anchor,
            key: None,
            merged: Vec::new(),
            keys: HashMap::new(),
            size: 1,
        });
        Ok(())
    }

    /// Ends the innermost list or map, and adds it to its parent.
    pub(super) fn close_collection(&mut self, span: SourceSpan) -> BuildResult {
        let Some(mut frame) = self.stack.pop() else {
            return Ok(());
        };
        frame.node.span.end = frame.node.span.end.max(span.end);

        // A map's own keys override merged keys, regardless of the position of `<<`.
        let merged = std::mem::take(&mut frame.merged);
        if let YamlValue::Map(entries) = &mut frame.node.value {
            for entry in merged.into_iter().flat_map(into_entries) {
                if frame
                    .keys
                    .insert(entry.key.clone(), entry.key_span)
                    .is_none()
                {
                    entries.push(entry);
                }
            }
        }
        self.add_node(frame.node, frame.anchor, frame.size)
    }

    /// Adds a copy of the node that an alias refers to.
    pub(super) fn add_alias(&mut self, anchor: usize, span: SourceSpan) -> BuildResult {
        if self.map_awaiting_key().is_some() {
            return Err(
                Finding::error(ErrorCode::InvalidYaml, span, "an alias cannot be a key")
                    .with_help("write the key itself; quote a text that begins with `*`")
                    .into(),
            );
        }

        let Some((node, size)) = self.anchors.get(&anchor) else {
            return Err(Finding::error(
                ErrorCode::InvalidYaml,
                span,
                "an alias can't be inside the value that it repeats",
            )
            .with_help("move the alias behind that value")
            .into());
        };

        // Check the size limit before cloning the anchored value.
        if self.size.saturating_add(*size) > MAX_NODES {
            return Err(too_large_error(span));
        }

        let (mut node, size) = (node.clone(), *size);
        mark_borrowed(&mut node);
        self.add_node(node, 0, size)
    }

    pub(super) fn finish(self, text: &str) -> (YamlNode, Vec<Finding>) {
        let end = SourceSpan {
            line: 1,
            col: 1,
            start: 0,
            end: text.len().min(1),
        };
        let root = self.root.unwrap_or(YamlNode {
            value: YamlValue::Null,
            span: end,
            borrowed: false,
        });
        (root, self.findings)
    }

    /// YAML takes them for a part of the value, so that a service would silently get them.
    fn reject_typographic_quotes(&mut self, value: &YamlValue, span: SourceSpan) {
        const QUOTES: [char; 5] = ['“', '”', '„', '‘', '’'];
        if let YamlValue::Scalar(scalar) = value
            && !scalar.quoted
            && scalar.text.starts_with(QUOTES)
            && scalar.text.ends_with(QUOTES)
        {
            let cause = "this value is in typographic quotes, which would be a part of it";
            let finding = Finding::error(ErrorCode::InvalidValue, span, cause);
            self.findings.push(finding.with_help("use plain quotes"));
        }
    }

    fn map_awaiting_key(&mut self) -> Option<&mut OpenNode> {
        let frame = self.stack.last_mut()?;
        (matches!(frame.node.value, YamlValue::Map(_)) && frame.key.is_none()).then_some(frame)
    }

    /// Adds a finished node to its parent, or as the root.
    fn add_node(&mut self, node: YamlNode, anchor: usize, size: usize) -> BuildResult {
        // A collection's items are already counted, unless the collection is a copy from an alias.
        let is_collection = matches!(node.value, YamlValue::Seq(_) | YamlValue::Map(_));
        self.size += if is_collection && !node.borrowed {
            1
        } else {
            size
        };
        if self.size > MAX_NODES {
            return Err(too_large_error(node.span));
        }

        if anchor != 0 {
            self.anchors.insert(anchor, (node.clone(), size));
        }
        let Some(frame) = self.stack.last_mut() else {
            self.root = Some(node);
            return Ok(());
        };

        frame.size += size;
        let key = frame.key.take();
        match (&mut frame.node.value, key) {
            (YamlValue::Seq(items), _) => items.push(node),
            (YamlValue::Map(_), Some((key, span))) if key == "<<" => self.merge_map(node, span),
            (YamlValue::Map(_), Some((key, key_span))) => self.add_entry(MapEntry {
                key,
                key_span,
                node,
            }),
            _ => {}
        }
        Ok(())
    }

    fn add_entry(&mut self, mut entry: MapEntry) {
        // An omitted value has an empty span, so use the key's span.
        if entry.node.value == YamlValue::Null && entry.node.span.start == entry.node.span.end {
            entry.node.span = entry.key_span;
        }

        let Some(frame) = self.stack.last_mut() else {
            return;
        };
        let YamlValue::Map(entries) = &mut frame.node.value else {
            return;
        };
        match frame.keys.entry(entry.key.clone()) {
            hash_map::Entry::Vacant(free) => {
                free.insert(entry.key_span);
                entries.push(entry);
            }
            hash_map::Entry::Occupied(first) => {
                let cause = format!("{} is given twice", quote_for_message(&entry.key));
                let finding = Finding::error(ErrorCode::DuplicateEntry, entry.key_span, cause)
                    .with_related(*first.get(), "first given here")
                    .with_help("merge the two, or keep one of them");
                self.findings.push(finding);
            }
        }
    }

    /// Keeps the maps of a `<<` key until the innermost map ends.
    fn merge_map(&mut self, node: YamlNode, span: SourceSpan) {
        let parts = match node.value {
            YamlValue::Seq(items) => items,
            _ => vec![node],
        };
        for mut part in parts {
            if matches!(part.value, YamlValue::Map(_)) {
                mark_borrowed(&mut part);
                if let Some(frame) = self.stack.last_mut() {
                    frame.merged.push(part);
                }
            } else {
                let finding = Finding::error(
                    ErrorCode::InvalidYaml,
                    span,
                    format!("`<<` merges maps, not {}", part.type_name()),
                )
                .with_help("write `<<: *name`, and `&name` before the map to merge");
                self.findings.push(finding);
            }
        }
    }

    fn reject_tag(&mut self, span: SourceSpan, tagged: bool) {
        if tagged {
            let finding = Finding::error(
                ErrorCode::InvalidYaml,
                span,
                "YAML tags (`!…`) are not supported",
            )
            .with_help("remove the tag; quote the value if it begins with `!`");
            self.findings.push(finding);
        }
    }
}

fn into_entries(node: YamlNode) -> Vec<MapEntry> {
    if let YamlValue::Map(entries) = node.value {
        entries
    } else {
        Vec::new()
    }
}

fn mark_borrowed(node: &mut YamlNode) {
    node.borrowed = true;
    match &mut node.value {
        YamlValue::Seq(items) => items.iter_mut().for_each(mark_borrowed),
        YamlValue::Map(entries) => entries
            .iter_mut()
            .for_each(|entry| mark_borrowed(&mut entry.node)),
        YamlValue::Null | YamlValue::Scalar(_) => {}
    }
}

fn too_large_error(span: SourceSpan) -> Box<Finding> {
    Finding::error(
        ErrorCode::InvalidYaml,
        span,
        format!("with its aliases expanded the file has more than {MAX_NODES} values"),
    )
    .with_help("use fewer aliases, and write out the values that they repeat")
    .into()
}
