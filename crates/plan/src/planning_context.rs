//! What planning starts from: the placement of all instances, their packages, and the context that
//! renders their files.

use std::borrow::Cow;
use std::collections::BTreeMap;

use sdtd_facts::HostFacts;
use sdtd_inventory::Host;
use sdtd_model::id::{HostName, InstanceId, ServiceName};

use crate::desired::DesiredInstance;
use crate::hosts::paths::HostPaths;
use crate::input::{PackageTrees, PlanError, PlanInput};
use crate::packages;
use crate::packages::HostPackage;
use crate::packages::extra_files::AddedPackage;
use crate::parallel;
use crate::placement::heaps::HeapSizes;
use crate::placement::{Placement, place_instances};
use crate::records::previous_state;
use crate::render::context::RenderContext;
use crate::transitions::finalization;
use crate::transitions::generated_values::with_generated_values;
use crate::transitions::migrations;

/// Returns where all instances run after the plan, by the hosts' records and the inventory.
#[must_use]
pub fn planned_placement(input: PlanInput<'_>) -> Placement {
    let mut placement = place_instances(input.cluster, input.catalog, input.state);
    // An instance on an unreachable host joins in a later run.
    placement
        .joining
        .retain(|id| input.facts.contains_key(&id.host));
    placement
}

/// Calls `work` with the input and the render context at the end of the last migration phase.
pub(super) fn with_final_phase<T>(
    input: PlanInput<'_>,
    work: impl FnOnce(PlanInput<'_>, &RenderContext<'_>) -> T,
) -> T {
    let last = migrations::migration_phases(input).into_iter().last();
    let cluster = last.map_or(Cow::Borrowed(input.cluster), |phase| phase.cluster);
    let input = PlanInput {
        cluster: &cluster,
        ..input
    };
    let placement = planned_placement(input);
    with_render_context(input, &placement, |input, context, _| work(input, context))
}

/// Calls `work` with a render context, the hosts' packages, and the input with its generated
/// values.
///
/// It takes a closure since the context borrows the completed cluster, which is made here.
pub(super) fn with_render_context<T>(
    input: PlanInput<'_>,
    placement: &Placement,
    work: impl FnOnce(PlanInput<'_>, &RenderContext<'_>, &PackageTrees) -> T,
) -> T {
    let cluster = with_generated_values(input);
    let input = PlanInput {
        cluster: &cluster,
        ..input
    };

    let present_trees = package_trees(input, placement);
    if placement.leaving.is_empty() {
        return work(
            input,
            &render_context(input, placement, &present_trees),
            &present_trees,
        );
    }

    // Leaving instances are rendered too, to find the files that are removed with them. That needs
    // their packages.
    let all = package_trees(input, &placement.with_leaving());
    work(
        input,
        &render_context(input, placement, &all),
        &present_trees,
    )
}

/// Renders all placed instances on reachable hosts, in parallel.
pub(super) fn desired_instances(
    input: PlanInput<'_>,
    context: &RenderContext<'_>,
) -> Result<Vec<DesiredInstance>, PlanError> {
    let all = context.placement.instances.iter().map(|(id, _)| id);
    let all: Vec<&InstanceId> = all
        .filter(|id| input.facts.contains_key(&id.host))
        .collect();
    let mut desired = Vec::new();
    for made in parallel::parallel_map(&all, |id| context.desired_instance(id)) {
        desired.extend(made?);
    }
    Ok(desired)
}

/// Creates the context in which the templates of all instances are rendered.
pub(super) fn render_context<'a>(
    input: PlanInput<'a>,
    placement: &'a Placement,
    trees: &PackageTrees,
) -> RenderContext<'a> {
    RenderContext {
        homes: package_homes(trees),
        unfinalized: finalization::versions_not_finalized(input),
        heaps: input
            .heaps
            .map_or_else(|| HeapSizes::new(input.into(), placement), HeapSizes::clone),
        ..RenderContext::without_packages(input, placement)
    }
}

/// Returns the package from which each host runs each service; in a rollback the previous one.
pub(super) fn package_trees(input: PlanInput<'_>, placement: &Placement) -> PackageTrees {
    let hosts: Vec<&Host> = input.cluster.hosts.values().collect();
    let trees = parallel::parallel_map(&hosts, |host| host_package_trees(input, placement, host));
    trees.into_iter().flatten().collect()
}

/// Returns the packages of one host, including those of added files; empty if the host is
/// unreachable.
fn host_package_trees(input: PlanInput<'_>, placement: &Placement, host: &Host) -> PackageTrees {
    let name = &host.name;
    let mut trees = PackageTrees::new();
    let Some(facts) = input.facts.get(name) else {
        return trees;
    };
    let paths = &HostPaths::new(input.cluster, host);
    let target = packages::PackageHost { paths, facts };

    for service in packages::packages_needed_on(name, input.cluster, input.catalog, placement) {
        let tree = if input.options.is_rollback {
            previous_package(input, &service, paths, facts)
        } else if let Some(wanted) = input.cluster.services.get(&service) {
            for added in AddedPackage::on_host(wanted, placement, name, facts) {
                let tree = added.package_for_host(paths, facts, input.packages);
                trees.insert((name.clone(), added.name), tree);
            }
            packages::package_for_host(input.catalog, wanted, target, input.packages)
        } else {
            None
        };
        trees.extend(tree.map(|tree| ((name.clone(), service), tree)));
    }
    trees
}

/// Returns the package from before the host's last change, or the present one if that is gone.
fn previous_package(
    input: PlanInput<'_>,
    service: &ServiceName,
    paths: &HostPaths,
    facts: &HostFacts,
) -> Option<HostPackage> {
    let link = packages::package_link(input.catalog, service, paths)?;
    let home = previous_state::previous_package_tree(paths, facts, &link)?;
    Some(HostPackage {
        home,
        missing: None,
    })
}

fn package_homes(trees: &PackageTrees) -> BTreeMap<(HostName, ServiceName), String> {
    trees
        .iter()
        .map(|(key, tree)| (key.clone(), tree.home.clone()))
        .collect()
}
