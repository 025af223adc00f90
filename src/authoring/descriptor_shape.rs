//! Validates a `service.yaml` against the schema of the descriptor's types. Unlike the catalog's
//! parser, it finds all mistakes in one pass, and records each value's position and schema field.

use serde_json::Value as Json;

use sdtd_catalog::descriptor_schema;
use sdtd_inventory::Finding;
use sdtd_inventory::nearest::{did_you_mean, quote_for_message, quote_list};
use sdtd_inventory::yaml_tree::{SourceSpan, YamlNode, YamlValue};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::units::{Mebibytes, Seconds, parse_mebibytes, parse_seconds};

/// Strings that YAML 1.1 parsers read as booleans unless they are quoted.
const YAML_1_1_BOOLEANS: [&str; 6] = ["yes", "no", "on", "off", "y", "n"];

/// A value in a `service.yaml`, with what the schema says about it.
#[derive(Debug, Clone)]
pub struct DescriptorEntry<'a> {
    /// The type and key in the reference, such as `Probe.http.port`. Items of a list or map
    /// inherit their parent's field.
    pub field: String,
    /// The key's description in the reference.
    pub description: String,
    /// The keys and list indexes that lead to the value, such as `roles.server.files.0.path`.
    pub path: String,
    /// The source span of the entry's key, or of its value if there is no key.
    pub key_span: SourceSpan,
    /// Whether the value is a whole probe.
    pub is_probe: bool,
    /// The value's YAML node.
    pub node: &'a YamlNode,
}

impl<'a> DescriptorEntry<'a> {
    /// Returns the value as it is written; `None` for a list or a map.
    #[must_use]
    pub fn text(&self) -> Option<&'a str> {
        match &self.node.value {
            YamlValue::Scalar(scalar) => Some(&scalar.text),
            _ => None,
        }
    }

    /// Returns the entry for a child of this list or map: `key` is appended to the path, and the
    /// schema field is kept.
    fn inner_entry(&self, key: &str, key_span: SourceSpan, node: &'a YamlNode) -> Self {
        let path = format!("{}.{key}", self.path)
            .trim_start_matches('.')
            .to_owned();
        Self {
            path,
            key_span,
            node,
            ..self.clone()
        }
    }
}

/// All values of a `service.yaml`, and the errors about unknown keys, missing keys and values of
/// the wrong type.
#[derive(Debug, Default)]
pub struct DescriptorShape<'a> {
    /// The descriptor's values in file order, parents before their children.
    pub entries: Vec<DescriptorEntry<'a>>,
    /// The schema violations.
    pub findings: Vec<Finding>,
}

impl<'a> DescriptorShape<'a> {
    /// Compares the YAML tree of a descriptor with its schema, and lists its values and mistakes.
    #[must_use]
    pub fn check(root: &'a YamlNode) -> Self {
        let schema = descriptor_schema();
        let mut walker = SchemaWalker {
            types: &schema["$defs"],
            shape: Self::default(),
        };
        let entry = DescriptorEntry {
            field: "ServiceDescriptor".to_owned(),
            description: String::new(),
            path: String::new(),
            key_span: root.span,
            is_probe: false,
            node: root,
        };
        walker.visit_entry(&entry, &schema);
        walker.shape
    }
}

/// Walks a `service.yaml` and its schema side by side.
struct SchemaWalker<'a, 's> {
    /// The schemas of all types, by name.
    types: &'s Json,
    shape: DescriptorShape<'a>,
}

impl<'a, 's> SchemaWalker<'a, 's> {
    /// Adds an entry to the list, and checks its value and all values inside it.
    fn visit_entry(&mut self, entry: &DescriptorEntry<'a>, schema: &'s Json) {
        self.shape.entries.push(entry.clone());
        self.check_value(entry, schema, &entry.field);
    }

    /// `owner` is the prefix of the field names of the value's keys, such as `Probe.http`.
    fn check_value(&mut self, entry: &DescriptorEntry<'a>, schema: &'s Json, owner: &str) {
        if let Some(name) = referenced_type(schema) {
            if let Some(listed) = self.shape.entries.last_mut() {
                listed.is_probe = name == "Probe";
            }
            return self.check_value(entry, &self.types[name], name);
        }
        if let Some(choices) = schema["anyOf"].as_array() {
            let mut fitting = choices.iter().filter(|choice| {
                let choice = referenced_type(choice).map_or(*choice, |name| &self.types[name]);
                has_allowed_type(entry, choice)
            });
            return self.check_value(entry, fitting.next_back().unwrap_or(&choices[0]), owner);
        }
        if let Some(variants) = schema["oneOf"].as_array() {
            return self.check_variant(entry, variants, owner);
        }

        if !has_allowed_type(entry, schema) {
            return self.report_wrong_value(entry, format!("write {}", describe_type(schema)));
        }

        match &entry.node.value {
            YamlValue::Map(_) if schema["properties"].is_object() => {
                self.check_keys(entry, schema, owner)
            }
            YamlValue::Map(items) => {
                let by_pattern = schema["patternProperties"]
                    .as_object()
                    .and_then(|patterns| patterns.values().next());
                for item in items {
                    let inner = entry.inner_entry(&item.key, item.key_span, &item.node);
                    self.visit_entry(
                        &inner,
                        by_pattern.unwrap_or(&schema["additionalProperties"]),
                    );
                }
            }
            YamlValue::Seq(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit_entry(
                        &entry.inner_entry(&index.to_string(), item.span, item),
                        &schema["items"],
                    );
                }
            }
            YamlValue::Scalar(scalar)
                if !scalar.quoted
                    && YAML_1_1_BOOLEANS.contains(&scalar.text.to_lowercase().as_str()) =>
            {
                let cause = format!(
                    "some YAML tools read `{}` as a boolean, others as a text",
                    scalar.text
                );
                self.report_error(
                    entry.node.span,
                    cause,
                    "put it in quotes, or write `true` or `false`".to_owned(),
                );
            }
            YamlValue::Scalar(_) | YamlValue::Null => {}
        }
    }

    /// Reports the unknown and missing keys of a map, and checks the values of the known ones.
    fn check_keys(&mut self, entry: &DescriptorEntry<'a>, schema: &'s Json, owner: &str) {
        let mut has_unknown_key = false;
        for item in entry.node.entries() {
            let Some(value_schema) = schema["properties"].get(&item.key) else {
                has_unknown_key = true;
                let cause = format!("unknown key {}", quote_for_message(&item.key));
                self.report_error(
                    item.key_span,
                    cause,
                    suggest_name(&item.key, &property_names(schema)),
                );
                continue;
            };
            let description = value_schema["description"]
                .as_str()
                .or(schema["description"].as_str());
            let inner = DescriptorEntry {
                field: format!("{owner}.{}", item.key),
                description: description.unwrap_or_default().replace('\n', " "),
                ..entry.inner_entry(&item.key, item.key_span, &item.node)
            };
            self.visit_entry(&inner, value_schema);
        }

        // An unknown key is often the missing one, misspelled.
        let required = schema["required"].as_array().filter(|_| !has_unknown_key);
        for key in required.into_iter().flatten().filter_map(Json::as_str) {
            if entry.node.entry(key).is_none() {
                let meaning = schema["properties"][key]["description"]
                    .as_str()
                    .unwrap_or_default()
                    .replace('\n', " ");
                self.report_error(
                    entry.key_span,
                    format!("the key `{key}` is missing"),
                    format!("add it. {meaning}"),
                );
            }
        }
    }

    /// Checks a value against the enum variant that its word or single key names; reports an error
    /// if it names none.
    fn check_variant(&mut self, entry: &DescriptorEntry<'a>, variants: &'s [Json], owner: &str) {
        let names: Vec<&str> = variants.iter().map(variant_name).collect();
        let written = match (entry.text(), entry.node.entries()) {
            (Some(word), _) => word,
            (_, [item]) => &item.key,
            _ => {
                return self.report_wrong_value(
                    entry,
                    format!("write exactly one of {}", quote_list(names)),
                );
            }
        };

        match variants
            .iter()
            .find(|variant| variant_name(variant) == written)
        {
            Some(variant) => self.check_value(entry, variant, owner),
            None => {
                let span = entry
                    .node
                    .entries()
                    .first()
                    .map_or(entry.node.span, |item| item.key_span);
                let cause = format!(
                    "{} is not allowed in `{}`",
                    quote_for_message(written),
                    entry.path
                );
                self.report_error(span, cause, suggest_name(written, &names));
            }
        }
    }

    fn report_wrong_value(&mut self, entry: &DescriptorEntry<'_>, help: String) {
        let (span, value) = match entry.text() {
            Some(text) => (entry.node.span, quote_for_message(text)),
            None => (entry.key_span, entry.node.type_name().to_owned()),
        };
        self.report_error(span, format!("{value} is not allowed here"), help);
    }

    fn report_error(&mut self, span: SourceSpan, cause: String, help: String) {
        self.shape
            .findings
            .push(Finding::error(ErrorCode::DescriptorKeyInvalid, span, cause).with_help(help));
    }
}

/// Returns the help for an unknown name: the most similar known name, or else the list of all.
pub(super) fn suggest_name(name: &str, known: &[&str]) -> String {
    let known = known.iter().copied();
    did_you_mean(name, known.clone())
        .unwrap_or_else(|| format!("the choices are: {}", quote_list(known)))
}

/// Returns the name of the type to which a schema refers; `None` if it is not a reference.
pub(super) fn referenced_type(schema: &Json) -> Option<&str> {
    schema["$ref"].as_str()?.rsplit('/').next()
}

/// Returns the keys that the schema of a map names.
pub(super) fn property_names(schema: &Json) -> Vec<&str> {
    let properties = schema["properties"].as_object().into_iter().flatten();
    properties.map(|(key, _)| key.as_str()).collect()
}

/// Returns the word or the single key by which a variant of an enum is written.
fn variant_name(variant: &Json) -> &str {
    variant["const"]
        .as_str()
        .or(variant["required"][0].as_str())
        .unwrap_or_default()
}

/// Returns the JSON types that a schema allows; empty if it allows all.
fn allowed_types(schema: &Json) -> Vec<&str> {
    match &schema["type"] {
        Json::Array(names) => names.iter().filter_map(Json::as_str).collect(),
        name => name.as_str().into_iter().collect(),
    }
}

/// Whether a value has a type that a schema allows, and is in its range if it is a number.
fn has_allowed_type(entry: &DescriptorEntry<'_>, schema: &Json) -> bool {
    match (schema["format"].as_str(), entry.text()) {
        (Some(Seconds::FORMAT), Some(text)) => return parse_seconds(text).is_ok(),
        (Some(Mebibytes::FORMAT), Some(text)) => return parse_mebibytes(text).is_ok(),
        _ => {}
    }
    let types = allowed_types(schema);
    let largest = schema["maximum"].as_u64().unwrap_or(u64::MAX);
    types.is_empty()
        || types.iter().any(|name| match (*name, &entry.node.value) {
            ("integer", YamlValue::Scalar(scalar)) => scalar
                .text
                .parse::<u64>()
                .is_ok_and(|number| number <= largest),
            ("number", YamlValue::Scalar(scalar)) => scalar.text.parse::<f64>().is_ok(),
            ("boolean", YamlValue::Scalar(scalar)) => scalar.text.parse::<bool>().is_ok(),
            ("string", YamlValue::Scalar(_))
            | ("array", YamlValue::Seq(_))
            | ("object", YamlValue::Map(_))
            | ("null", YamlValue::Null) => true,
            _ => false,
        })
}

/// Describes the type that a schema allows, such as `a list`.
fn describe_type(schema: &Json) -> String {
    let keys = property_names(schema);
    match (
        allowed_types(schema).first().copied(),
        schema["maximum"].as_u64(),
    ) {
        _ if schema["format"] == Seconds::FORMAT => "seconds, or a time such as `10m`".to_owned(),
        _ if schema["format"] == Mebibytes::FORMAT => "MiB, or a size such as `1G`".to_owned(),
        (Some("integer"), Some(largest)) => format!("a whole number up to {largest}"),
        (Some("integer"), None) => "a whole number without a unit".to_owned(),
        (Some("number"), _) => "a number without a unit".to_owned(),
        (Some("boolean"), _) => "`true` or `false`".to_owned(),
        (Some("array"), _) => "a list, such as `[a, b]`".to_owned(),
        (Some("object"), _) if keys.is_empty() => "a map, such as `{ name: value }`".to_owned(),
        (Some("object"), _) => format!("a map; its keys are {}", quote_list(keys)),
        _ => "a text; one that begins with `{{` needs quotes".to_owned(),
    }
}
