//! Adds and removes the voters of a dynamic quorum, whose service keeps the voter list.
//!
//! A member becomes a voter once it follows the leader, and is removed as a voter before it leaves.

use sdtd_catalog::descriptor::DynamicQuorumSpec;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::{Batch, ResourceChange, Wave};

use super::instance_changes::InstanceChange;
use super::member_removal::RemovalOrder;
use super::stage_context::RoleContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

impl<'a> RoleContext<'a> {
    /// Returns the spec of the role's dynamic quorum; `None` if the role has no voter list, or a
    /// static one.
    fn dynamic_voter_list(&self) -> Option<&'a DynamicQuorumSpec> {
        let moves = self.stage.input.moves.get(self.role);
        let is_fixed = moves.is_some_and(|moves| moves.fixed);
        let quorum = self.spec.lifecycle.dynamic_quorum.as_ref();
        quorum.filter(|_| !is_fixed)
    }

    /// Whether an instance may change in this stage. While voters join, only the joining ones
    /// change.
    pub(super) fn is_changed_in_stage(&self, id: &InstanceId) -> bool {
        let stage = self.stage.stage;
        let joins = stage.placement.joining.contains(id);
        stage.is_final() || self.spec.scalable_dynamic_quorum().is_none() || joins
    }

    /// Turns all changes in a stage in which voters join into joins. New voters have no vote yet,
    /// so they count as ready as soon as they follow the leader.
    pub(super) fn mark_joining_voters(&self, batches: &mut [(InstanceChange, Batch)]) {
        if self.stage.stage.is_final() || self.spec.scalable_dynamic_quorum().is_none() {
            return;
        }
        for (change, batch) in batches {
            *change = InstanceChange::Join;
            batch.because = vec!["it is a new member".to_owned()];
        }
    }

    /// Adds to a wave the changes that give joining or reinitialized voters their votes.
    pub(super) fn with_vote_changes(&self, change: InstanceChange, wave: Wave) -> Wave {
        let Some(votes) = self.dynamic_voter_list() else {
            return wave;
        };
        let stage = self.stage.stage;
        let gets_vote = |id: &InstanceId| ResourceChange::add_voter(votes, id);

        match change {
            InstanceChange::Join
                if self.spec.scalable_dynamic_quorum().is_some()
                    && stage.only.as_ref() == Some(self.role) =>
            {
                let joining = stage.placement.joining.iter();
                let joining = joining.filter(|id| self.role.includes(id));
                Wave {
                    resources: joining.map(gets_vote).collect(),
                    ready: votes.joined.clone(),
                    before: Vec::new(),
                    width: None,
                    ..wave
                }
            }
            InstanceChange::Reinitialize => {
                let started = wave.batches.iter();
                let started = started.filter_map(|batch| batch.instance.as_ref());
                Wave {
                    resources: started.map(gets_vote).collect(),
                    ready: votes.joined.clone(),
                    ..wave
                }
            }
            _ => wave,
        }
    }

    /// Adds, in the last stage, the operation that removes the votes of members that start empty.
    pub(super) fn push_lost_vote_removal(&self, found: &mut FoundOperations) {
        if !self.stage.stage.is_final() {
            return;
        }
        let lost = self.stage.input.options.instances_to_reinitialize.iter();
        let lost: Vec<&InstanceId> = lost.filter(|id| self.role.includes(id)).collect();
        found.push(self.vote_removal(OperationKind::RemoveLostVotes, &lost));
    }

    /// Adds, in the last stage, the operation that gives missing votes and corrects old addresses.
    pub(super) fn push_missing_votes(&self, found: &mut FoundOperations) {
        let moves = self.data_moves();
        let wave = Wave {
            resources: moves.map(|moves| moves.votes.clone()).unwrap_or_default(),
            ..Wave::default()
        };
        let title = format!("add voters of {}", self.role);
        let operation = self.operation(OperationKind::GiveMissingVotes, title, wave);
        found.push(operation.after([Dependency::AllServices]));
    }

    /// Returns the operation that removes these members from the voters, one after another.
    fn vote_removal(&self, kind: OperationKind, members: &[&InstanceId]) -> Operation {
        let mut wave = Wave::default();
        if let Some(votes) = self.dynamic_voter_list() {
            for id in members {
                wave.resources.push(ResourceChange::remove_voter(votes, id));
            }
        }

        let title = format!("remove voters of {}", self.role);
        self.operation(kind, title, wave)
            .after([Dependency::AllServices])
    }
}

/// Adds the operations that remove leaving voters from the quorum and then from their hosts, one
/// after another. By then, all clients of the quorum know the remaining voters.
pub(crate) fn push_leaving_voter_removal(role: &RoleContext<'_>, found: &mut FoundOperations) {
    if role.spec.scalable_dynamic_quorum().is_none() {
        return;
    }

    let kind = OperationKind::RemoveVoters;
    let leaving = role.leaving_members();
    for (n, voter) in leaving.iter().enumerate() {
        let order = if n + 1 == leaving.len() {
            RemovalOrder::Last
        } else {
            RemovalOrder::OthersFollow
        };

        let give_up = role.vote_removal(kind, &[&voter.member.id]);
        let remove = role.member_removal(kind, &[*voter], order);
        for (step, mut operation) in [give_up, remove].into_iter().enumerate() {
            operation.position[1] = 2 * n + step;
            found.push(operation);
        }
    }
}
