//! The ways in which an instance can change, and the gates and readiness conditions of each.

use std::collections::BTreeSet;

use sdtd_catalog::descriptor::Probe;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::{Batch, Wave};

use crate::operations::lost_quorums::begins_anew;

use super::OperationKind;
use super::stage_context::RoleContext;

/// The kind of change that an instance needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InstanceChange {
    /// Only files change that the running instance does not read.
    Tidy,
    /// The instance starts, or restarts without gates because it is in a crash loop.
    Start,
    /// The instance starts and joins members that don't know it yet.
    Join,
    /// The instance starts without the data that it had.
    Reinitialize,
    /// The instance reloads its files.
    Reload,
    /// The instance got its new settings dynamically; they are only recorded as applied.
    Adopt,
    /// The instance restarts behind the role's gates.
    Restart,
}

impl InstanceChange {
    pub(super) const ALL: [Self; 7] = [
        Self::Tidy,
        Self::Start,
        Self::Join,
        Self::Reinitialize,
        Self::Reload,
        Self::Adopt,
        Self::Restart,
    ];

    pub(super) fn operation_kind(self) -> OperationKind {
        match self {
            Self::Tidy => OperationKind::TidyInstances,
            Self::Start => OperationKind::StartInstances,
            Self::Join => OperationKind::AddMembers,
            Self::Reinitialize => OperationKind::ReinitializeMembers,
            Self::Reload => OperationKind::ReloadInstances,
            Self::Adopt => OperationKind::RecordRunningChange,
            Self::Restart => OperationKind::RestartRolling,
        }
    }

    /// Returns the first words of the title of a wave with this change.
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Tidy => "update files of",
            Self::Start => "start",
            Self::Join => "add members to",
            Self::Reinitialize => "reinitialize",
            Self::Reload => "reload",
            Self::Adopt => "record changes of",
            Self::Restart => "restart",
        }
    }
}

impl RoleContext<'_> {
    /// Creates the wave that changes instances in this way, with its gates and readiness probes.
    pub(super) fn wave_for_change(&self, change: InstanceChange, batches: Vec<Batch>) -> Wave {
        let wave = Wave {
            batches,
            members: self.members_during(change),
            ..Wave::default()
        };
        let wave = match change {
            InstanceChange::Tidy | InstanceChange::Adopt => wave,
            InstanceChange::Join => self.with_join_rules(wave),
            InstanceChange::Start | InstanceChange::Reload => Wave {
                ready: self.spec.ready.clone(),
                within: self.spec.run.ready_within,
                ..wave
            },
            InstanceChange::Reinitialize => self.with_reinitialization_rules(wave),
            InstanceChange::Restart => self.restart_gates().rolling_restart(wave),
        };
        self.with_vote_changes(change, wave)
    }

    /// Adds the probes for a join. A single member that joins at least two others waits until they
    /// have a quorum.
    fn with_join_rules(&self, wave: Wave) -> Wave {
        let is_alone = wave.batches.len() == 1;
        let waits_for_peers =
            !self.stage.stage.is_final() && is_alone && self.has_enough_members_for_gates();
        Wave {
            width: waits_for_peers.then_some(1),
            before: if waits_for_peers {
                vec![Probe::QuorumOfOthers]
            } else {
                Vec::new()
            },
            ready: self.join_probes().unwrap_or_default(),
            within: self.spec.run.ready_within,
            ..wave
        }
    }

    fn with_reinitialization_rules(&self, wave: Wave) -> Wave {
        if begins_anew(self.stage.input, self.role) {
            return Wave {
                ready: self.spec.ready.clone(),
                within: self.spec.restart.within,
                ..wave
            };
        }
        // A sole member has no peers to wait for. The user has accepted the loss of its data.
        let data = self.spec.data.as_ref().filter(|data| {
            let members = self.stage.context.placement.members_of(self.role);
            members.count() > 1 || !data.is_restored_by_peers(&self.role.role)
        });
        let before = data.map(|data| &data.may_reinitialize);
        let ready = self.probes_before_refill();
        Wave {
            width: Some(1),
            before: before.cloned().unwrap_or_default(),
            ready: ready.unwrap_or_else(|| self.spec.ready.clone()),
            within: self.spec.restart.within,
            ..wave
        }
    }

    /// Returns the role's members while a change is made; `None` unless the stage adds or removes a
    /// single member.
    pub(super) fn members_during(&self, change: InstanceChange) -> Option<BTreeSet<InstanceId>> {
        let mut members = self.stage.stage.members_after()?;

        // A leaving member stays a follower until all others have restarted, unless only one member
        // remains.
        if change == InstanceChange::Restart && members.len() > 1 {
            let leaving = self.leaving_members().into_iter();
            members.extend(leaving.map(|instance| instance.member.id.clone()));
        }
        Some(members)
    }
}
