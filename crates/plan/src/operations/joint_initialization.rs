//! Runs the initialization steps that need all members of a role to be ready.

use sdtd_plan_model::{Batch, Step};

use crate::desired::DesiredInitStep;

use super::instance_changes::InstanceChange;
use super::instance_comparison::init_step;
use super::stage_context::RoleContext;
use super::{FoundOperations, OperationKind};

impl RoleContext<'_> {
    /// Adds, in the last stage, the operation that runs the initialization steps for which all members must be ready.
    /// Steps that an interrupted run left out are included.
    pub(super) fn push_joint_initialization(&self, found: &mut FoundOperations) {
        if !self.stage.stage.is_final() {
            return;
        }
        let mut batches = Vec::new();
        for (desired, facts) in self.reachable_instances() {
            let is_missing =
                |once: &&DesiredInitStep| once.after_start && !facts.markers.contains(&once.marker);
            let missing = desired.init_steps.iter().filter(is_missing);
            let steps: Vec<Step> = missing.map(|once| init_step(desired, once)).collect();
            if !steps.is_empty() {
                batches.push(Batch {
                    host: desired.member.id.host.clone(),
                    instance: Some(desired.member.id.clone()),
                    because: vec!["it is new".to_owned()],
                    steps,
                });
            }
        }
        let wave = self.wave_for_change(InstanceChange::Tidy, batches);
        let title = format!("initialize {}", self.role);
        found.push(self.operation_in_order(OperationKind::InitializeJointly, title, wave));
    }
}
