//! Installs certificates, and completes a security step once all instances have restarted with it.

use std::sync::Arc;

use sdtd_catalog::hook_environment;
use sdtd_facts::HostFacts;
use sdtd_inventory::Cluster;
use sdtd_model::security::SecurityPhase;
use sdtd_plan_model::{Batch, InstanceView, ResourceChange, Step, Wave};

use crate::desired::{DesiredInstance, init_marker_path};
use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;
use crate::render::certificates::installed_certificate;
use crate::transitions::security_steps::{security_record_during, step_title};
use crate::view::cluster_view::view_of_placement;

use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind, PlanSection};

/// The timeout, in seconds, of the hook that runs after a security phase.
const HOOK_TIMEOUT: u64 = 300;

/// Returns the step that issues or removes an instance's certificate; `None` if it needs neither.
pub(super) fn certificate_step(
    cluster: &Cluster,
    desired: &DesiredInstance,
    facts: &HostFacts,
) -> Option<Step> {
    let certificate = desired.certificate.as_ref()?;
    let path = certificate.paths.key.clone();
    let Some(spec) = &certificate.spec else {
        return facts.markers.contains(&path).then(|| Step::remove(path));
    };

    let is_installed =
        installed_certificate(cluster, &desired.member, facts).as_ref() == Some(spec);
    (!is_installed).then(|| Step::Certificate {
        path,
        owner: desired.member.user.clone(),
        spec: spec.clone(),
        pem: String::new(),
    })
}

/// Adds, if the security phase changes, the operation that runs the services' hooks and updates the
/// addresses of voters.
pub(crate) fn push_security_phase_completion(
    stage: &StageContext<'_>,
    found: &mut FoundOperations,
) {
    let cluster = stage.input.cluster;
    let previous = cluster.security.previous.as_ref().map(|state| state.phase);
    let Some(previous) = previous.filter(|phase| *phase != cluster.security.state.phase) else {
        return;
    };

    let mut wave = Wave {
        title: "complete the phase".to_owned(),
        within: HOOK_TIMEOUT,
        ..Wave::default()
    };

    for (service, folder) in stage.input.catalog.folders_of(cluster.services.keys()) {
        let last = stage
            .desired
            .iter()
            .rfind(|desired| &desired.member.id.service == service);
        if let Some((hook, desired)) = folder.descriptor.security.after_phase.as_ref().zip(last) {
            wave.batches
                .push(hook_batch(cluster, &desired.member, hook, previous));
        }
    }

    for role in stage.role_contexts() {
        if let Some(quorum) = &role.spec.lifecycle.dynamic_quorum
            && role.spec.tls.is_some()
        {
            for (voter, _) in role.reachable_instances() {
                let change = ResourceChange::update_voter_address(quorum, &voter.member.id);
                wave.resources.push(change);
            }
        }
    }

    found.push(
        Operation::new(OperationKind::CompleteSecurityPhase, wave).after([Dependency::Everything]),
    );
}

fn hook_batch(
    cluster: &Cluster,
    member: &InstanceView,
    hook: &str,
    previous: SecurityPhase,
) -> Batch {
    let paths = HostPaths::new(cluster, &cluster.hosts[&member.id.host]);
    let marker = init_marker_path(&paths.unit_state_folder(&member.unit), "security");

    let mut env = member.env.clone();
    env.insert(
        hook_environment::SECURITY.to_owned(),
        cluster.security.state.phase.to_string(),
    );
    env.insert(
        hook_environment::SECURITY_BEFORE.to_owned(),
        previous.to_string(),
    );

    // Remove the marker, so that the hook runs even if it ran before.
    let forget = Step::remove(marker.clone());
    let run = Step::Once {
        name: format!("update the permissions of {}", member.id.service),
        hook: format!("{}/{hook}", member.hooks),
        marker,
        user: member.user.clone(),
        env,
        within: HOOK_TIMEOUT,
    };
    super::host_batch(&member.id.host, vec![forget, run])
}

/// During a security step, prefixes the titles of all operations with the step's name, and sets the
/// view with which their probes connect.
pub(crate) fn mark_security_step(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let input = stage.input;
    let placement = stage.context.placement;
    let Some(title) = step_title(&input.cluster.security) else {
        return;
    };

    // While instances restart, some have the old state and some the new one. Probes must use what
    // both accept.
    let mut mixed = input.cluster.clone();
    mixed.security.state = security_record_during(&input.cluster.security)
        .common_state()
        .clone();
    let during = Arc::new(view_of_placement(
        PlanInput {
            cluster: &mixed,
            ..input
        },
        placement,
    ));
    let after = Arc::new(view_of_placement(input, placement));

    for Operation { kind, wave, .. } in &mut found.operations {
        wave.title = format!("{title}: {}", wave.title);
        let all_have_restarted =
            *kind == OperationKind::CompleteSecurityPhase || kind.section() == PlanSection::Cluster;
        let view = if all_have_restarted { &after } else { &during };
        wave.view = Some(Arc::clone(view));
    }
}
