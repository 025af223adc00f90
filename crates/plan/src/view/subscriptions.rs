//! The jobs and connectors of a cluster, and the topics that services and connectors consume.

use std::collections::BTreeMap;

use minijinja::value::{Serde, Value};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tracing::debug;

use sdtd_catalog::{Catalog, TemplateRenderer};
use sdtd_inventory::Cluster;
use sdtd_model::DesiredConnector;
use sdtd_model::id::{ConnectorName, InstanceId, JobName, ServiceName};
use sdtd_plan_model::ClusterView;

/// The work that a cluster's services should be doing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Workloads {
    /// The inventory's jobs, each with its engine.
    pub jobs: BTreeMap<JobName, ServiceName>,
    /// The inventory's connectors, each with its service.
    pub connectors: BTreeMap<ConnectorName, ServiceName>,
    /// The topics that instances and connectors consume.
    pub subscriptions: Vec<Subscription>,
}

/// A topic that an instance or a connector consumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The instance or connector that consumes the topic.
    pub consumer: Consumer,
    /// The topic's name.
    pub topic: String,
    /// The consumer group; `None` if its offsets do not show the consumer's progress.
    pub group: Option<String>,
}

/// An instance or a connector that consumes topics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Consumer {
    /// An instance of a role with `consumes`.
    Instance(InstanceId),
    /// A connector of the inventory.
    Connector(ConnectorName),
}

impl Workloads {
    /// Collects the workloads of the view's instances, and of the inventory.
    #[must_use]
    pub fn new(cluster: &Cluster, catalog: &Catalog, view: &ClusterView) -> Self {
        let mut workloads = Self::default();
        for member in &view.members {
            let own = instance_subscriptions(cluster, catalog, &member.id);
            workloads.subscriptions.extend(own);
        }
        for (name, connector) in &cluster.connectors {
            let own = connector_subscriptions(catalog, name, connector);
            workloads.subscriptions.extend(own);
            let service = connector.service.clone();
            workloads.connectors.insert(name.clone(), service);
        }
        for (name, job) in &cluster.jobs {
            workloads.jobs.insert(name.clone(), job.engine.clone());
        }
        workloads
    }
}

fn instance_subscriptions(
    cluster: &Cluster,
    catalog: &Catalog,
    id: &InstanceId,
) -> Vec<Subscription> {
    let role = catalog.role_spec(&id.service, &id.role);
    let role = role.filter(|role| !role.consumes.is_empty());
    let Some((role, service)) = role.zip(cluster.services.get(&id.service)) else {
        return Vec::new();
    };

    let values = json!({ "service": service.settings, "host": { "name": id.host } });
    let text = render(&role.consumes, &values).unwrap_or_default();
    let lines = text.lines().filter_map(|line| line.trim().split_once(' '));
    let subscriptions = lines.map(|(topic, group)| Subscription {
        consumer: Consumer::Instance(id.clone()),
        topic: topic.to_owned(),
        group: Some(group.to_owned()),
    });
    subscriptions.collect()
}

fn connector_subscriptions(
    catalog: &Catalog,
    name: &ConnectorName,
    connector: &DesiredConnector,
) -> Vec<Subscription> {
    let folder = catalog.service_folder(&connector.service);
    let Some(engine) = folder.and_then(|folder| folder.descriptor.connectors.as_ref()) else {
        return Vec::new();
    };

    let config = &connector.config;
    let class = config.get(&engine.class_key);
    let template = class.and_then(|class| engine.classes.get(class)?.group.as_ref());
    let group = template.and_then(|text| render(text, &json!({ "name": name, "config": config })));

    let lists = engine.reads.iter().filter_map(|key| config.get(key));
    let topics = lists.flat_map(|list| list.split(',')).map(str::trim);
    let subscriptions = topics
        .filter(|topic| !topic.is_empty())
        .map(|topic| Subscription {
            consumer: Consumer::Connector(name.clone()),
            topic: topic.to_owned(),
            group: group.clone(),
        });
    subscriptions.collect()
}

fn render(template: &str, values: &serde_json::Value) -> Option<String> {
    TemplateRenderer::new()
        .render("a consumer group", template, &Value::from(Serde(values)))
        .inspect_err(|error| debug!(%error, "a consumer group is not known"))
        .ok()
}
