//! How a service runs the inventory's `connectors:`.

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How the inventory's `connectors:` are run, for services that carry data into and out of topics
/// with plugins. `connectors` in the `status` of a role reports them.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConnectorEngineSpec {
    /// The hook that creates, changes and removes connectors, on any host of the service.
    /// `docs/design/connectors.md` has the protocol.
    pub agent: String,
    /// The upstream key that gets a connector's `class`.
    pub class_key: String,
    /// The settings that each connector has unless the inventory gives others.
    #[serde(default)]
    pub defaults: IndexMap<String, String>,
    /// The classes whose settings sdtd knows, by name.
    #[serde(default)]
    pub classes: IndexMap<String, ConnectorClassSpec>,
    /// The keys that name the topics which a connector reads, with commas between them. The
    /// service's `login` may read these.
    #[serde(default)]
    pub reads: Vec<String>,
    /// The same for topics that it creates and writes. `KEY*` is a key with the beginning of their
    /// names.
    #[serde(default)]
    pub writes: Vec<String>,
}

/// The settings of a class of connectors, for services that bring such classes along.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConnectorClassSpec {
    /// The keys that the inventory must give, each with a value as an example.
    #[serde(default)]
    pub required: IndexMap<String, String>,
    /// Its other keys; `prefix.*` stands for all with that prefix. An unknown key is an error.
    #[serde(default)]
    pub optional: Vec<String>,
    /// The settings that it has unless the inventory gives others. They may have references such
    /// as `${db.url}`, and `{name}` for the connector's name.
    #[serde(default)]
    pub defaults: IndexMap<String, String>,
}
