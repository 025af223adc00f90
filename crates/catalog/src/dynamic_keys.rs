//! Keys that running instances accept without a restart. A file of the service's folder lists them.

use std::sync::Arc;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

/// A configuration key whose value a running instance can change without a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DynamicKey {
    /// The key in the instance's configuration file.
    pub key: String,
    /// The key in the running instance if it has another name there, with the factor that
    /// converts the value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub into: Option<(String, i64)>,
}

impl DynamicKey {
    /// Returns the key's name in the running instance, which may differ from that in its file.
    #[must_use]
    pub fn dynamic_name(&self) -> &str {
        self.into.as_ref().map_or(&self.key, |(key, _)| key)
    }
}

/// The dynamic keys of a configuration file, in order and found by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DynamicKeys(Arc<IndexMap<String, DynamicKey>>);

impl DynamicKeys {
    /// Whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a key of this name is dynamic.
    #[must_use]
    pub fn contains(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// Returns all keys in order.
    pub fn iter(&self) -> impl Iterator<Item = &DynamicKey> {
        self.0.values()
    }
}

impl From<Vec<DynamicKey>> for DynamicKeys {
    fn from(keys: Vec<DynamicKey>) -> Self {
        let named = keys.into_iter().map(|key| (key.key.clone(), key));
        Self(Arc::new(named.collect()))
    }
}

/// Parses dynamic keys, one a line: `key`, or `key other factor`.
///
/// `other` is the key's name in the running instance, and `factor` converts its value. If several
/// keys have the same name there, the first that is set counts.
///
/// # Errors
/// The number of the first line that has neither form, from 1.
pub fn parse_dynamic_keys(text: &str) -> Result<Vec<DynamicKey>, usize> {
    let mut keys = Vec::new();
    for (line_number, line) in (1..).zip(text.lines()) {
        let without_comment = line.split('#').next().unwrap_or_default();
        let words: Vec<&str> = without_comment.split_whitespace().collect();

        let into = match words[..] {
            [] => continue,
            [_] => None,
            [_, other, factor] => {
                let factor = factor.parse().map_err(|_| line_number)?;
                Some((other.to_owned(), factor))
            }
            _ => return Err(line_number),
        };
        keys.push(DynamicKey {
            key: words[0].to_owned(),
            into,
        });
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dynamic_keys_are_parsed_with_optional_alias_and_factor() {
        let keys =
            parse_dynamic_keys("# why\na.b\n\na.hours a.ms 3600000 # not by itself\n").unwrap();
        let taken: Vec<_> = keys.iter().map(DynamicKey::dynamic_name).collect();
        assert_eq!(taken, ["a.b", "a.ms"]);
        assert_eq!(keys[1].into, Some(("a.ms".to_owned(), 3_600_000)));
        assert_eq!(parse_dynamic_keys("a\nb c\n"), Err(2));
        assert_eq!(parse_dynamic_keys("a b c\n"), Err(1));
    }
}
