//! Rolls back services whose change failed, if their descriptors ask for that (`roll_back_on_failure`).
//!
//! 1. Only instances that really have a file of the failed plan are rolled back. The others' hosts may keep the state
//!    of an older change.
//! 2. The load balancer goes back too if such a service has an endpoint, since it checks what the new version answers.
//! 3. The rollback is a second plan, made from new facts under the same lock, which changes nothing else.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::error::CommandFailure;
use sdtd_model::event::EventKind;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan::plan_text::{PlanDetail, changes_text};
use sdtd_plan::{PlanInput, PlanOptions};
use sdtd_plan_model::{Plan, Step};

use crate::exec::ExecutionReport;

use super::{Facts, Session, plan_failure};

/// The instances' existing files that a plan rewrites, with their new texts; they show what to roll back on failure.
pub struct ReplacedFiles(Vec<ReplacedFile>);

/// An existing file of an instance, with the text that a plan gives it.
struct ReplacedFile {
    instance: InstanceId,
    path: String,
    text: String,
}

impl ReplacedFiles {
    /// Collects the files that a plan replaces, without sdtd's own.
    #[must_use]
    pub fn of_plan(plan: &Plan) -> Self {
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

impl Session {
    /// Returns the services with `roll_back_on_failure` in which an instance failed whose files the plan replaces.
    #[must_use]
    pub fn services_to_roll_back(
        &self,
        replaced: &ReplacedFiles,
        report: &ExecutionReport,
    ) -> BTreeSet<ServiceName> {
        let mut services = BTreeSet::new();
        for id in replaced.0.iter().map(|file| &file.instance) {
            let role = self.catalog.role_spec(&id.service, &id.role);
            if report.failed_instances.contains(id)
                && role.is_some_and(|role| role.restart.roll_back_on_failure)
            {
                services.insert(id.service.clone());
            }
        }
        services
    }

    /// Plans and runs a rollback of these services' changed instances and their load balancer; `None` if none is due.
    /// They get their earlier files and packages back. None is due if none was changed or kept its earlier state.
    /// The caller must hold the cluster's lock.
    ///
    /// # Errors
    /// When most hosts can't be asked, or there is no safe plan.
    pub async fn roll_back_services(
        &self,
        services: &BTreeSet<ServiceName>,
        replaced: &ReplacedFiles,
    ) -> Result<Option<ExecutionReport>, CommandFailure> {
        let mut session = self.without_events();
        let (facts, _) = session.fetch_facts_within_reach().await?;
        let mut endpoints = self.cluster.balanced_endpoints(&self.catalog).into_iter();
        let has_endpoint = endpoints.any(|endpoint| services.contains(&endpoint.service.name));
        let mut instances_to_roll_back = replaced.changed_instances(&facts);
        instances_to_roll_back.retain(|id| {
            let role = self.catalog.role_spec(&id.service, &id.role);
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
        session.prepare_security(options.security, &facts)?;
        let mut plan = sdtd_plan::plan(PlanInput {
            options: &options,
            ..session.plan_input(&facts)
        })
        .map_err(plan_failure)?;
        if ReplacedFiles::of_plan(&plan).0.is_empty() {
            return Ok(None);
        }
        plan.warnings.clear();
        for wave in &mut plan.waves {
            wave.title = format!("roll back: {}", wave.title);
        }
        self.events.emit(EventKind::Planned {
            text: changes_text(&plan, PlanDetail::Usual),
            steps: plan.step_count(),
            unchanged: plan.unchanged,
        });
        Ok(Some(self.execute_plan(plan, BTreeMap::new()).await))
    }
}
