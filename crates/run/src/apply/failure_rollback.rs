//! Rolls back services whose change failed, if their descriptors ask for that
//! (`roll_back_on_failure`).
//!
//! 1. Only instances that really have a file of the failed plan are rolled back. For the other
//!    instances, the saved previous state may belong to an older change.
//! 2. The load balancer is rolled back too if such a service has an endpoint, since its health
//!    checks expect the new version's responses.
//! 3. The rollback is a second plan, made from new facts under the same lock, which changes nothing
//!    else.

use std::collections::{BTreeMap, BTreeSet};

use tracing::debug;

use sdtd_facts::Facts;
use sdtd_host::lock::ClusterLock;
use sdtd_model::event::EventKind;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan::{PlanDetail, PlanInput, PlanOptions, changes_text};
use sdtd_plan_model::{Plan, Step};

use crate::error::RunError;
use crate::exec::ExecutionReport;
use crate::observe::observe_majority;
use crate::observed::Observed;
use crate::prepare::prepare_security;
use crate::session::Session;

use super::outcome::{AutomaticRollback, RollbackResult};

/// The existing files of instances that a plan rewrites, with their new texts.
pub(super) struct ReplacedFiles(Vec<ReplacedFile>);

/// An existing file of an instance, with the text that a plan gives it.
struct ReplacedFile {
    instance: InstanceId,
    path: String,
    text: String,
}

impl ReplacedFiles {
    /// Collects the files that a plan replaces, without sdtd's own.
    pub(super) fn of_plan(plan: &Plan) -> Self {
        let mut files = Vec::new();
        for batch in plan.waves.iter().flat_map(|wave| &wave.batches) {
            for step in &batch.steps {
                if let Some(instance) = &batch.instance
                    && let Step::File {
                        path,
                        before: Some(before),
                        after,
                        is_internal: false,
                        ..
                    } = step
                    && before != after
                {
                    files.push(ReplacedFile {
                        instance: instance.clone(),
                        path: path.clone(),
                        text: after.clone(),
                    });
                }
            }
        }
        Self(files)
    }

    /// Returns the instances whose hosts have the new text of one of these files.
    fn changed_instances(&self, facts: &Facts) -> BTreeSet<InstanceId> {
        let mut instances = BTreeSet::new();
        for file in &self.0 {
            let host = facts.get(&file.instance.host);
            let present = host.and_then(|host| host.files.get(&file.path));
            if present.is_some_and(|present| present.text == file.text) {
                instances.insert(file.instance.clone());
            }
        }
        instances
    }
}

/// Returns `None` if no failed service asks for a rollback. Rollback failures go into `report`.
pub(super) async fn roll_back_failed_services(
    session: &Session,
    lock: &ClusterLock,
    replaced: &ReplacedFiles,
    report: &mut ExecutionReport,
) -> Option<AutomaticRollback> {
    let mut services = BTreeSet::new();
    for id in replaced.0.iter().map(|file| &file.instance) {
        let role = session.config.catalog.role_spec(&id.service, &id.role);
        if report.failed_instances.contains(id)
            && role.is_some_and(|role| role.restart.roll_back_on_failure)
        {
            services.insert(id.service.clone());
        }
    }
    if services.is_empty() || report.interrupted {
        return None;
    }
    debug!(?services, "rolling back services whose change has failed");

    let result = match plan_rollback(session, &services, replaced).await {
        Ok(Some((observed, plan))) => {
            execute_rollback(session, lock, &observed, plan, report).await
        }
        Ok(None) => RollbackResult::NotNeeded,
        Err(failure) => {
            report.general.extend(failure.to_problems());
            RollbackResult::NoPlan
        }
    };
    Some(AutomaticRollback { services, result })
}

/// Returns `None` if no instance was changed, or none has kept its earlier state.
async fn plan_rollback(
    session: &Session,
    services: &BTreeSet<ServiceName>,
    replaced: &ReplacedFiles,
) -> Result<Option<(Observed, Plan)>, RunError> {
    let catalog = &session.config.catalog;
    let mut quiet = session.without_events();
    let mut observed = observe_majority(&quiet).await?;

    let mut endpoints = observed.cluster.balanced_endpoints(catalog).into_iter();
    let has_endpoint = endpoints.any(|endpoint| services.contains(&endpoint.service.name));
    let mut instances_to_roll_back = replaced.changed_instances(&observed.facts);
    instances_to_roll_back.retain(|id| {
        let role = catalog.role_spec(&id.service, &id.role);
        let is_balancer = role.is_some_and(|role| role.load_balancer);
        services.contains(&id.service) || (has_endpoint && is_balancer)
    });
    if instances_to_roll_back.is_empty() {
        return Ok(None);
    }

    let options = PlanOptions {
        is_rollback: true,
        instances_to_roll_back,
        ..PlanOptions::default()
    };
    prepare_security(&mut quiet, &mut observed, options.security)?;
    let input = PlanInput {
        options: &options,
        ..quiet.plan_input(&observed)
    };
    let plan = sdtd_plan::plan(input)?;
    if ReplacedFiles::of_plan(&plan).0.is_empty() {
        return Ok(None);
    }
    Ok(Some((observed, plan)))
}

async fn execute_rollback(
    session: &Session,
    lock: &ClusterLock,
    observed: &Observed,
    mut plan: Plan,
    report: &mut ExecutionReport,
) -> RollbackResult {
    plan.warnings.clear();
    for wave in &mut plan.waves {
        wave.title = format!("roll back: {}", wave.title);
    }
    session.events.emit(EventKind::Planned {
        text: changes_text(&plan, PlanDetail::Usual),
        steps: plan.step_count(),
        unchanged: plan.unchanged,
    });

    let rollback = session
        .execute_plan(lock, &observed.cluster, plan.clone(), BTreeMap::new())
        .await;
    if rollback.is_complete() {
        return RollbackResult::Done(plan);
    }

    for (host, problems) in rollback.failed {
        report.failed.entry(host).or_default().extend(problems);
    }
    report.general.extend(rollback.general);
    RollbackResult::Incomplete(plan)
}
