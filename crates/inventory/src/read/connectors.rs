//! Reads `connectors:`.
//!
//! 1. A connector gets the defaults of its service and of its class.
//! 2. A connector's settings are stored in a topic that others may read. Secrets and references are
//!    therefore replaced by `${sdtd:NAME}` placeholders, whose values stay on the service's hosts.
//! 3. Every service that a connector references becomes a dependency of the connectors' service, so
//!    connectors are read before services.
//! 4. The service's login gets access to the topics that the connectors name.

use std::collections::BTreeMap;

use sdtd_catalog::descriptor::{ConnectorClassSpec, ConnectorEngineSpec};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{ConnectorName, ServiceName};
use sdtd_model::secret::{is_secret_key, mask_all};
use sdtd_model::{DesiredConnector, DesiredTopic};

use super::config::matches_key_pattern;
use super::reader::InventoryReader;
use super::references::{ReferenceUse, read_references, references_in};
use super::topics::warn_of_unlisted_topic;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{did_you_mean, quote_for_message, quote_list};
use crate::model::cluster::ServiceMap;
use crate::model::security::ClusterSecurity;
use crate::schema::keys::{self, CONFIG};
use crate::yaml::tree::{MapEntry, SourceSpan, YamlNode, YamlValue};

/// The connectors of an inventory after parsing, before they are stored in the cluster.
#[derive(Default)]
pub(crate) struct InventoryConnectors {
    connectors: BTreeMap<ConnectorName, DesiredConnector>,
    references: Vec<ReferenceUse>,
    /// The secret values, keyed by the `NAME` in their `${sdtd:NAME}` placeholder.
    secrets: BTreeMap<String, String>,
    topics: Vec<TopicUse>,
}

/// A topic that a connector names.
struct TopicUse {
    /// The topic's name, or a prefix followed by `*`.
    name: String,
    is_written: bool,
    /// The position in the inventory; `None` if the topic comes from a default setting.
    span: Option<SourceSpan>,
}

/// The service that runs the connectors.
#[derive(Clone, Copy)]
struct ConnectorEngine<'a> {
    service: &'a ServiceName,
    spec: &'a ConnectorEngineSpec,
}

/// A setting of a connector, from the inventory or from a default.
struct ConnectorSetting {
    text: String,
    references: Vec<String>,
    /// Whether the value uses a variable from the operator's environment or from the secrets.
    has_variable: bool,
    span: Option<SourceSpan>,
}

/// Reads `connectors:`. A connector without a valid name or class is skipped.
pub(crate) fn read_connectors(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
) -> InventoryConnectors {
    let mut all = InventoryConnectors::default();
    let section = root.entry("connectors");
    let Some(section) = section.filter(|entry| entry.node.value != YamlValue::Null) else {
        return all;
    };

    let engines = reader
        .context
        .catalog
        .iter()
        .filter_map(|(service, folder)| {
            let spec = folder.descriptor.connectors.as_ref()?;
            Some(ConnectorEngine { service, spec })
        })
        .collect::<Vec<_>>();
    let listed = engines.iter().find(|engine| {
        root.find_path(&["services", engine.service.as_str()])
            .is_some()
    });
    let Some(engine) = listed.copied() else {
        let name = engines
            .first()
            .map_or("NAME", |engine| engine.service.as_str());
        let cause = "no service in this inventory runs connectors";
        let finding = Finding::error(ErrorCode::MissingKey, section.key_span, cause);
        reader.add_finding(finding.with_help(format!("add `{name}: {{}}` under `services`")));
        return all;
    };

    for entry in reader.map_entries(&section.node, "`connectors`") {
        match entry.key.parse::<ConnectorName>() {
            Ok(name) => {
                if let Some(settings) = read_settings(reader, root, entry, engine.spec) {
                    all.add_connector(name, entry.key_span, engine, settings);
                }
            }
            Err(error) => reader.add_finding(
                Finding::error(ErrorCode::InvalidValue, entry.key_span, error.to_string())
                    .with_help("write a name such as `bike-stations`"),
            ),
        }
    }
    all
}

/// Returns all settings of a connector, with its class and its defaults.
fn read_settings(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    entry: &MapEntry,
    engine: &ConnectorEngineSpec,
) -> Option<BTreeMap<String, ConnectorSetting>> {
    let what = format!("connector `{}`", entry.key);
    reader.known_entries(&entry.node, &what, keys::CONNECTOR);
    let class = read_class(reader, entry, &what, engine)?;
    let class_spec = engine.classes.get(class);

    let mut settings = BTreeMap::new();
    let class_defaults = class_spec.into_iter().flat_map(|spec| &spec.defaults);
    for (key, text) in engine.defaults.iter().chain(class_defaults) {
        let text = text.replace("{name}", &entry.key);
        settings.insert(key.clone(), ConnectorSetting::from_default(text));
    }

    let given = entry.node.find_path(&[CONFIG]);
    let given = given.map_or(&[][..], |node| reader.map_entries(node, "`config`"));
    for field in given {
        let Some(text) = reader.read_long_text(&field.node, &quote_for_message(&field.key)) else {
            continue;
        };
        let setting = ConnectorSetting {
            text: text.to_owned(),
            references: read_references(reader, root, &field.node),
            has_variable: has_variable(&field.node),
            span: Some(field.node.span),
        };
        settings.insert(field.key.clone(), setting);
    }
    if let Some(spec) = class_spec {
        check_keys(reader, entry, given, spec, engine);
    }

    let class = ConnectorSetting::from_default(class.to_owned());
    settings.insert(engine.class_key.clone(), class);
    Some(settings)
}

fn read_class<'n>(
    reader: &mut InventoryReader<'_>,
    entry: &'n MapEntry,
    what: &str,
    engine: &ConnectorEngineSpec,
) -> Option<&'n str> {
    let known = engine.classes.keys().map(String::as_str);
    let Some(node) = entry.node.find_path(&["class"]) else {
        let help = format!(
            "add `class:` with that of a plugin, or one of {}",
            quote_list(known)
        );
        let cause = format!("{what} has no `class`");
        let finding = Finding::error(ErrorCode::MissingKey, entry.key_span, cause);
        reader.add_finding(finding.with_help(help));
        return None;
    };

    // Only the workers know the plugins' classes, so a likely typo is only a warning.
    let class = reader.read_nonempty_text(node, "`class`")?;
    if !engine.classes.contains_key(class)
        && let Some(help) = did_you_mean(class, known)
    {
        let cause = format!("sdtd has no class {}", quote_for_message(class));
        let finding = Finding::warning(ErrorCode::UnknownReference, node.span, cause);
        reader.add_finding(finding.with_help(help));
    }
    Some(class)
}

/// Reports missing required keys of a connector class, and keys that the class would ignore.
fn check_keys(
    reader: &mut InventoryReader<'_>,
    entry: &MapEntry,
    given: &[MapEntry],
    class: &ConnectorClassSpec,
    engine: &ConnectorEngineSpec,
) {
    let what = format!("connector `{}`", entry.key);
    let with_values = [&class.required, &class.defaults, &engine.defaults];
    let known = with_values.into_iter().flat_map(|keys| keys.keys());
    let known = known
        .chain(&class.optional)
        .map(String::as_str)
        .collect::<Vec<_>>();
    let own = known
        .iter()
        .copied()
        .filter(|key| !key.contains('.'))
        .collect::<Vec<_>>();

    for field in given {
        if !known.iter().any(|key| matches_key_pattern(key, &field.key)) {
            reader.report_unknown_key(field, &format!("`config` of {what}"), &own);
        }
    }
    for (key, example) in &class.required {
        if given.iter().all(|field| field.key != *key) {
            let cause = format!("{what} has no `{key}`");
            let help = format!("add it under `config`, such as `{key}: {example}`");
            let finding = Finding::error(ErrorCode::MissingKey, entry.key_span, cause);
            reader.add_finding(finding.with_help(help));
        }
    }
}

fn has_variable(node: &YamlNode) -> bool {
    let YamlValue::Scalar(scalar) = &node.value else {
        return false;
    };
    let written = scalar.written.as_deref().unwrap_or_default();
    let written = written.replace("$$", "");
    written.matches("${").count() > references_in(&written).count()
}

impl ConnectorSetting {
    fn from_default(text: String) -> Self {
        Self {
            references: references_in(&text).map(str::to_owned).collect(),
            text,
            has_variable: false,
            span: None,
        }
    }

    /// Any variable may be a secret, whatever its name: API keys are often part of an address.
    fn is_secret(&self, key: &str) -> bool {
        let is_login_header = key.to_lowercase().ends_with(".authorization");
        self.has_variable
            || is_login_header
            || is_secret_key(key)
            || mask_all(&self.text) != self.text
    }
}

impl InventoryConnectors {
    fn add_connector(
        &mut self,
        name: ConnectorName,
        span: SourceSpan,
        engine: ConnectorEngine<'_>,
        settings: BTreeMap<String, ConnectorSetting>,
    ) {
        let mut config = BTreeMap::new();
        for (key, setting) in settings {
            let mut text = setting.text.clone();
            for reference in &setting.references {
                text = text.replace(
                    &format!("${{{reference}}}"),
                    &format!("${{sdtd:{reference}}}"),
                );
                self.references.push(ReferenceUse {
                    service: engine.service.clone(),
                    reference: reference.clone(),
                    user: Some((format!("connector `{name}`"), span)),
                });
            }

            let names_topics = self.add_topics(engine.spec, &key, &setting);
            if !names_topics && setting.is_secret(&key) {
                let secret = format!("secret.{name}.{key}");
                let placeholder = format!("${{sdtd:{secret}}}");
                self.secrets
                    .insert(secret, std::mem::replace(&mut text, placeholder));
            }
            config.insert(key, text);
        }

        let service = engine.service.clone();
        self.connectors
            .insert(name, DesiredConnector { service, config });
    }

    /// Records the topics that a setting names. Returns whether `key` is a topic setting.
    fn add_topics(
        &mut self,
        engine: &ConnectorEngineSpec,
        key: &str,
        setting: &ConnectorSetting,
    ) -> bool {
        let mut patterns = engine.reads.iter().chain(&engine.writes);
        let Some(pattern) = patterns.find(|pattern| pattern.trim_end_matches('*') == key) else {
            return false;
        };
        let ending = &pattern[key.len()..];

        let names = setting.text.split(',').map(str::trim);
        for name in names.filter(|name| !name.is_empty()) {
            self.topics.push(TopicUse {
                name: format!("{name}{ending}"),
                is_written: engine.writes.contains(pattern),
                span: setting.span.filter(|_| ending.is_empty()),
            });
        }
        true
    }

    /// Lists the references that the connectors use.
    pub(crate) fn references(&self) -> impl Iterator<Item = ReferenceUse> {
        self.references.iter().cloned()
    }

    /// Stores the connectors' secrets in their service, and grants its login access to their
    /// topics. Warns about topics that the inventory does not declare, and returns the connectors.
    pub(crate) fn complete(
        self,
        reader: &mut InventoryReader<'_>,
        services: &mut ServiceMap,
        topics: &BTreeMap<String, DesiredTopic>,
        security: &mut ClusterSecurity,
    ) -> BTreeMap<ConnectorName, DesiredConnector> {
        let first = self.connectors.values().next();
        let Some(service) = first.and_then(|connector| services.get_mut(&connector.service)) else {
            return BTreeMap::new();
        };
        service.connector_secrets = self.secrets;

        for topic in &self.topics {
            let mut writers = self.topics.iter().filter(|other| other.is_written);
            let is_created = !topic.is_written
                && writers.any(|other| {
                    other.span.is_none() && matches_key_pattern(&other.name, &topic.name)
                });
            if let Some(span) = topic.span.filter(|_| !is_created) {
                warn_of_unlisted_topic(reader, &topic.name, span, topics);
            }
        }

        if let Some(login) = security.logins.get_mut(service.name.as_str()) {
            for topic in self.topics {
                if topic.is_written {
                    login.manage.insert(topic.name.clone());
                    login.write.insert(topic.name);
                } else {
                    login.read.insert(topic.name);
                }
            }
        }
        self.connectors
    }
}
