//! How a service runs the inventory's `connectors:`.

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How the inventory's `connectors:` are run, for services that transfer data into and out of
/// topics with plugins. `connectors` in the `status` of a role reports the connectors' state.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConnectorEngineSpec {
    /// The hook that creates, changes and removes connectors, on any host of the service.
    /// `crates/plan-model/src/connector_model.rs` defines its requests and responses.
    pub agent: String,
    /// The upstream key that is set to a connector's `class`.
    pub class_key: String,
    /// The default settings of each connector, which the inventory can override.
    #[serde(default)]
    pub defaults: IndexMap<String, String>,
    /// The classes whose settings sdtd knows, by name.
    #[serde(default)]
    pub classes: IndexMap<String, ConnectorClassSpec>,
    /// The keys whose values are comma-separated lists of the topics that a connector reads. The
    /// service's `login` may read these topics.
    #[serde(default)]
    pub reads: Vec<String>,
    /// Like `reads`, for the topics that a connector creates and writes. `KEY*` means that the
    /// key's value is a prefix of the topics' names.
    #[serde(default)]
    pub writes: Vec<String>,
}

/// The settings of a connector class, for services that bundle such classes.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConnectorClassSpec {
    /// The keys that the inventory must give, each with an example value.
    #[serde(default)]
    pub required: IndexMap<String, String>,
    /// The class's optional keys; `prefix.*` matches all keys with that prefix. An unknown key is
    /// an error.
    #[serde(default)]
    pub optional: Vec<String>,
    /// The class's default settings, which the inventory can override. The values may contain
    /// references such as `${db.url}`, and `{name}` for the connector's name.
    #[serde(default)]
    pub defaults: IndexMap<String, String>,
    /// The consumer group of a connector (*template*, with the connector's `name` and `config`).
    /// `sdtd status` reports the connector if that group has stalled. For classes that commit their
    /// offsets within seconds.
    #[serde(default)]
    pub group: Option<String>,
}
