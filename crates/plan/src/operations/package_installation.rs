//! Plans the steps that upload, unpack and link packages on hosts.

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_facts::HostFacts;
use sdtd_inventory::{Host, Service};
use sdtd_model::id::{HostName, ServiceName};
use sdtd_model::text_for_people::describe_version;
use sdtd_plan_model::Step;

use crate::desired::compare::StepCollector;
use crate::hosts::paths::HostPaths;
use crate::input::PlanError;
use crate::packages;
use crate::packages::MissingPackage;
use crate::packages::extra_files::AddedPackage;

use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Adds for each service the operation that installs its package and its added files where they are
/// missing.
///
/// # Errors
/// [`PlanError::Render`] if the starter of a tool can't be rendered.
pub(crate) fn push_package_installation(
    stage: &StageContext<'_>,
    found: &mut FoundOperations,
) -> Result<(), PlanError> {
    let cluster = stage.context.cluster;
    for (position, (service, wanted)) in cluster.services.iter().enumerate() {
        if !is_package_needed(stage, service) {
            continue;
        }

        let mut batches = Vec::new();
        for (name, host) in &cluster.hosts {
            let Some(facts) = stage.context.facts.get(name) else {
                continue;
            };
            let mut steps = StepCollector::default();
            push_package(stage, host, facts, service, &mut steps)?;
            push_added_packages(stage, host, facts, wanted, &mut steps);
            if let Some(mut batch) = found.batch_on(name, steps) {
                batch.because = package_damage(stage, name, service).into_iter().collect();
                batches.push(batch);
            }
        }

        let title = format!("install {service} {}", describe_version(&wanted.version));
        let operation = Operation::on_hosts(OperationKind::InstallPackage, title, batches);
        found.push(Operation {
            service: Some(service.clone()),
            position: [position, 0],
            ..operation.after_on_host([Dependency::HostPreparation])
        });
    }
    Ok(())
}

/// Whether a stage installs a service's package. The last stage installs all packages, earlier
/// stages only those that their role needs.
fn is_package_needed(stage: &StageContext<'_>, service: &ServiceName) -> bool {
    let Some(role) = &stage.stage.only else {
        return true;
    };
    let wanted = stage.context.cluster.services.get(&role.service);
    service == &role.service || wanted.is_some_and(|of| of.needs.contains(service))
}

/// Describes the damaged files in the package that a service runs from; `None` if there are none.
fn package_damage(
    stage: &StageContext<'_>,
    name: &HostName,
    service: &ServiceName,
) -> Option<String> {
    let facts = stage.context.facts.get(name)?;
    let cluster = stage.context.cluster;
    let paths = HostPaths::new(cluster, &cluster.hosts[name]);
    let link = packages::package_link(stage.context.catalog, service, &paths)?;
    let tree = facts.links.get(&link)?.rsplit('/').next()?;

    let files = facts.damaged.get(tree)?;
    let first = files.first()?;
    Some(match files.len() {
        1 => format!("{first} is damaged"),
        n => format!("{n} files are damaged, such as {first}"),
    })
}

fn push_package(
    stage: &StageContext<'_>,
    host: &Host,
    facts: &HostFacts,
    service: &ServiceName,
    steps: &mut StepCollector,
) -> Result<(), PlanError> {
    let context = stage.context;
    let paths = HostPaths::new(context.cluster, host);
    let link = packages::package_link(context.catalog, service, &paths);
    let tree = stage.trees.get(&(host.name.clone(), service.clone()));
    let (Some(link), Some(tree)) = (link, tree) else {
        return Ok(());
    };

    let wanted = &context.cluster.services[service];
    if let Some(missing) = &tree.missing {
        debug!(host = %host.name, %service, home = %tree.home, ?missing, "a host lacks a package");
    }
    match &tree.missing {
        None => steps.unchanged += 1,
        Some(MissingPackage::Distribution(names)) => {
            let units = packages::units_to_keep_stopped(context.catalog, wanted);
            let installations = names.iter().map(|name| Step::Distribution {
                package: name.clone(),
                uploaded: None,
                quiet: units.clone(),
            });
            steps.steps.extend(installations);
        }
        Some(missing) => {
            let file = match missing {
                MissingPackage::File(file) => Some(file),
                _ => None,
            };
            steps.steps.push(Step::Package {
                name: service.to_string(),
                version: wanted.version.clone(),
                sha256: file.map(|f| f.sha256.clone()).unwrap_or_default(),
                store: tree.home.clone(),
                size: file.map_or(0, |f| f.size),
                strip: file.map_or(0, |f| f.strip),
                gzip: file.is_some_and(|f| f.gzip),
                owner: None,
                tools: context.tool_starters(host, service)?,
                links: context.package_links(host, service)?,
                private: false,
            });
        }
    }
    steps.add_link(facts, &link, &tree.home);
    Ok(())
}

/// Adds the steps that install the packages which the inventory adds to a service.
fn push_added_packages(
    stage: &StageContext<'_>,
    host: &Host,
    facts: &HostFacts,
    service: &Service,
    steps: &mut StepCollector,
) {
    for added in AddedPackage::on_host(service, stage.context.placement, &host.name, facts) {
        let Some(tree) = stage.trees.get(&(host.name.clone(), added.name)) else {
            continue;
        };
        let file = match &tree.missing {
            None => {
                steps.unchanged += 1;
                continue;
            }
            Some(MissingPackage::File(file)) => Some(file),
            Some(_) => None,
        };

        let user = stage.context.system_user(host, &service.name);
        steps.steps.push(Step::Package {
            name: service.name.to_string(),
            version: added.description,
            sha256: file.map(|f| f.sha256.clone()).unwrap_or_default(),
            store: tree.home.clone(),
            size: file.map_or(0, |f| f.size),
            strip: 0,
            gzip: file.is_some_and(|f| f.gzip),
            owner: user.filter(|_| added.is_private),
            tools: BTreeMap::new(),
            links: BTreeMap::new(),
            private: added.is_private,
        });
    }
}
