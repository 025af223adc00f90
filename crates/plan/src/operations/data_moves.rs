//! Moves the data of a role between its members.

use sdtd_plan_model::Wave;

use super::instance_changes::InstanceChange;
use super::stage_context::RoleContext;
use super::{Dependency, FoundOperations, OperationKind};

impl RoleContext<'_> {
    /// Adds, in the last stage, the operation that moves data between members, or restores them.
    pub(super) fn push_data_moves(&self, found: &mut FoundOperations) {
        let Some(moves) = self.data_moves() else {
            return;
        };
        let title = if moves.changes.is_empty() {
            format!("restore data of {}", self.role)
        } else {
            format!("move data of {}", self.role)
        };

        // Joining members get their data before the other members restart, whose new settings may
        // require more replicas. Leaving members hand over their data after that restart, when
        // fewer replicas are required.
        let kind = if self.leaving_members().is_empty() {
            OperationKind::MoveDataToMembers
        } else {
            OperationKind::MoveDataFromMembers
        };

        let wave = Wave {
            resources: moves.refill.iter().chain(&moves.changes).cloned().collect(),
            ..Wave::default()
        };
        let operation = self.operation(kind, title, wave);
        found.push(operation.after([Dependency::AllServices]));
    }

    /// Adds the operation in which a driver throttles replication before members start empty.
    pub(super) fn push_refill_limits(&self, found: &mut FoundOperations) {
        let moves = self.data_moves();
        let wave = Wave {
            resources: moves.map(|moves| moves.first.clone()).unwrap_or_default(),
            members: self.members_during(InstanceChange::Tidy),
            ..Wave::default()
        };
        let title = format!("limit the copying to {}", self.role);
        found.push(self.operation_in_order(OperationKind::LimitRefill, title, wave));
    }
}
