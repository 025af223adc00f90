//! Builds the tree of [`super::yaml_node`] from the parser's events.
//! It expands aliases up to a limit, resolves merge keys, and reports duplicate keys.

use std::collections::{HashMap, hash_map};

use sdtd_model::error_code::ErrorCode;

use super::finding::Finding;
use super::nearest::quote_for_message;
use super::source_span::SourceSpan;
use super::yaml_node::{MapEntry, YamlNode, YamlValue};

/// How many nodes a tree may have once its aliases are expanded.
const MAX_NODES: usize = 100_000;
/// The number of bytes of text that count as one more node.
const BYTES_A_NODE: usize = 32;

/// A list or map whose end has not been read yet, with its anchor, pending key, keys so far, maps to merge and size.
struct OpenNode {
    node: YamlNode,
    anchor: usize,
    /// The key whose value comes next, for maps.
    key: Option<(String, SourceSpan)>,
    /// The maps of `<<` keys, which are merged when this map ends.
    merged: Vec<YamlNode>,
    /// The keys so far, with their positions.
    keys: HashMap<String, SourceSpan>,
    size: usize,
}

/// Builds a [`YamlNode`] tree from parser events: expands aliases and merge keys, limits the size, collects findings.
#[derive(Default)]
pub(super) struct TreeBuilder {
    stack: Vec<OpenNode>,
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

    /// Adds a single value, as a key if the innermost map expects one. Reports a tag; fails if the tree is too large.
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
            let size = key.len() / BYTES_A_NODE;
            frame.key = Some((key, span));
            frame.size += size;
            self.size += size;
            return Ok(());
        }
        let size = 1 + if let YamlValue::Scalar(scalar) = &value {
            scalar.text.len() / BYTES_A_NODE
        } else {
            0
        };
        self.add_node(
            YamlNode {
                value,
                span,
                borrowed: false,
            },
            anchor,
            size,
        )
    }

    /// Begins a list or a map, to which the next nodes are added. Reports a tag; fails if it would be a key.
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

    /// Ends the innermost list or map and adds it to its parent; `<<` keys contribute the entries that a map lacks.
    pub(super) fn close_collection(&mut self, span: SourceSpan) -> BuildResult {
        let Some(mut frame) = self.stack.pop() else {
            return Ok(());
        };
        frame.node.span.end = frame.node.span.end.max(span.end);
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

    /// Adds a copy of the node that an alias refers to. Fails if the alias is misplaced, or the tree becomes too large.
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
        if self.size.saturating_add(*size) > MAX_NODES {
            return Err(too_large_error(span));
        }
        let (mut node, size) = (node.clone(), *size);
        mark_borrowed(&mut node);
        self.add_node(node, 0, size)
    }

    /// Returns the tree, or a null node for an empty document, and the findings that were collected.
    pub(super) fn finish(self, text: &str) -> (YamlNode, Vec<Finding>) {
        let end = SourceSpan {
            line: 1,
            col: 1,
            start: 0,
            end: text.len().min(1),
        };
        let empty = || YamlNode {
            value: YamlValue::Null,
            span: end,
            borrowed: false,
        };
        (self.root.unwrap_or_else(empty), self.findings)
    }

    /// Returns the innermost open collection if it is a map that expects a key next; else `None`.
    fn map_awaiting_key(&mut self) -> Option<&mut OpenNode> {
        let frame = self.stack.last_mut()?;
        (matches!(frame.node.value, YamlValue::Map(_)) && frame.key.is_none()).then_some(frame)
    }

    /// Adds a finished node to its parent, or as the root, and saves it under its anchor; fails on too many nodes.
    fn add_node(&mut self, node: YamlNode, anchor: usize, size: usize) -> BuildResult {
        self.size +=
            if matches!(node.value, YamlValue::Seq(_) | YamlValue::Map(_)) && !node.borrowed {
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

    /// Adds an entry to the innermost map, or reports an error if the map has its key already.
    fn add_entry(&mut self, mut entry: MapEntry) {
        // A value that is not written at all has no place of its own.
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
                    .with_help("keep one of the two");
                self.findings.push(finding);
            }
        }
    }

    /// Keeps the maps of a `<<` key, to merge them when the innermost map ends. Reports anything but maps.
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

    /// Reports an error if a value has a YAML tag such as `!text`, which inventories can't have.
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

/// Returns the entries of a map; none for anything else.
fn into_entries(node: YamlNode) -> Vec<MapEntry> {
    if let YamlValue::Map(entries) = node.value {
        entries
    } else {
        Vec::new()
    }
}

/// Marks a node and everything below it as coming from an alias or a merge key.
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

/// Creates the error for a file whose aliases expand to too many values.
fn too_large_error(span: SourceSpan) -> Box<Finding> {
    Finding::error(
        ErrorCode::InvalidYaml,
        span,
        format!("with its aliases expanded the file has more than {MAX_NODES} values"),
    )
    .with_help("use fewer aliases, and write out the values that they repeat")
    .into()
}
