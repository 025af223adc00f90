//! Writes a map that all records share as JSON only once. Otherwise the work grows with the square of the hosts.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

/// A map in a top-level field of many JSON documents, with its text and a placeholder of a single entry.
pub(crate) struct SharedJsonField<K, V> {
    map: Arc<BTreeMap<K, V>>,
    text: String,
    placeholder: Arc<BTreeMap<K, V>>,
    placeholder_text: String,
}

impl<K: Clone + Ord + Serialize, V: Clone + Serialize> SharedJsonField<K, V> {
    /// Writes the texts of the map and of its placeholder as the field `name` of an indented document.
    pub fn new(name: &str, map: &Arc<BTreeMap<K, V>>) -> Self {
        let first_entry = map
            .iter()
            .take(1)
            .map(|(key, value)| (key.clone(), value.clone()));
        let placeholder = Arc::new(first_entry.collect());
        let [text, placeholder_text] = [map, &placeholder].map(|map| {
            let json = serde_json::to_string_pretty(map).unwrap_or_default();
            format!("\n\"{name}\": {json}").replace('\n', "\n  ")
        });
        Self {
            map: Arc::clone(map),
            text,
            placeholder,
            placeholder_text,
        }
    }

    /// Returns the placeholder if `map` is the very same allocation as the shared one; else `None`.
    pub fn placeholder_for(&self, map: &Arc<BTreeMap<K, V>>) -> Option<Arc<BTreeMap<K, V>>> {
        Arc::ptr_eq(map, &self.map).then(|| Arc::clone(&self.placeholder))
    }

    /// Replaces the placeholder in an indented document by the shared map.
    pub fn expand(&self, document: &mut String) {
        if let Some(at) = document.find(&self.placeholder_text) {
            document.replace_range(at..at + self.placeholder_text.len(), &self.text);
        }
    }
}
