//! The nodes of a YAML tree, each with its position.

use crate::diagnostics::source_span::SourceSpan;

/// A value of a YAML document, with the place where it is written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct YamlNode {
    /// The node's value.
    pub value: YamlValue,
    /// The node's position; for an alias, the position of the anchored value.
    pub span: SourceSpan,
    /// Whether the node came from an alias or a merge key, and is thus written elsewhere.
    pub borrowed: bool,
}

/// The value of a [`YamlNode`]: nothing, a scalar, a list or a map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum YamlValue {
    /// Nothing: an empty value, `~` or `null`.
    Null,
    /// A string, number or boolean, kept as text.
    Scalar(YamlScalar),
    /// A YAML sequence (list) of nodes.
    Seq(Vec<YamlNode>),
    /// A map with unique keys, in the order written.
    Map(Vec<MapEntry>),
}

/// A YAML scalar: its text before and after variables were replaced, and whether it was quoted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct YamlScalar {
    /// The scalar's text, with variables replaced.
    pub text: String,
    /// Whether the scalar was quoted or a block scalar.
    pub quoted: bool,
    /// The text before variable substitution, if it had variables. Messages show this form.
    pub written: Option<String>,
}

/// An entry of a YAML map: its key, the key's position, and its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapEntry {
    /// The key of the map entry.
    pub key: String,
    /// The key's position.
    pub key_span: SourceSpan,
    /// The entry's value.
    pub node: YamlNode,
}

impl YamlNode {
    /// Returns the entries of a map; an empty slice for any other node.
    #[must_use]
    pub fn entries(&self) -> &[MapEntry] {
        if let YamlValue::Map(entries) = &self.value {
            entries
        } else {
            &[]
        }
    }

    /// Returns the items of a list; any other node counts as a list of itself.
    #[must_use]
    pub fn as_list(&self) -> &[Self] {
        match &self.value {
            YamlValue::Seq(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    /// Returns the entry of a map with this key; `None` if there is none.
    #[must_use]
    pub fn entry(&self, key: &str) -> Option<&MapEntry> {
        self.entries().iter().find(|entry| entry.key == key)
    }

    /// Returns the node at a path of keys, such as `hosts`, `pi1`, `memory`; `None` if it does not
    /// exist.
    #[must_use]
    pub fn find_path(&self, path: &[&str]) -> Option<&YamlNode> {
        path.iter()
            .try_fold(self, |node, key| node.entry(key).map(|entry| &entry.node))
    }

    /// Returns the position that a finding about a path of keys points at: that of
    /// [`MapEntry::span_to_show`] for the last key that exists.
    #[must_use]
    pub fn span_to_show(&self, path: &[&str]) -> SourceSpan {
        let mut node = self;
        let mut span = SourceSpan {
            end: self.span.start,
            ..self.span
        };
        for key in path {
            let Some(entry) = node.entry(key) else { break };
            node = &entry.node;
            span = entry.span_to_show();
        }
        span
    }

    /// Returns the type of the node in words, such as `a list`.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        match &self.value {
            YamlValue::Null => "nothing",
            YamlValue::Scalar(_) => "a text",
            YamlValue::Seq(_) => "a list",
            YamlValue::Map(_) => "a map",
        }
    }
}

impl MapEntry {
    /// Returns the position to show for an entry: its value if that is a text or list on the key's
    /// line, else the key.
    #[must_use]
    pub fn span_to_show(&self) -> SourceSpan {
        let is_on_one_line = matches!(self.node.value, YamlValue::Scalar(_) | YamlValue::Seq(_));
        let is_beside_key =
            self.node.span.line == self.key_span.line && self.node.span.end > self.node.span.start;
        if is_on_one_line && is_beside_key {
            self.node.span
        } else {
            self.key_span
        }
    }
}
