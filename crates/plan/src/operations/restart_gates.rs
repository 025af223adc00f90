//! The gates of restarts: what must hold before a member of a role goes down, and after it is back.
//!
//! Every restart gets its gates from [`RestartGates`]: in a deploy, in `sdtd restart` and in
//! `sdtd maintain`. The executor only waits for the probes that the wave names, in
//! `crates/run/src/exec/readiness.rs`. Members that leave or start empty have other conditions
//! (`member_removal.rs`, `instance_changes.rs`).
//!
//! 1. The probes come from the role's descriptor: `restart.before` and `ready`.
//! 2. The user's options say how many members may be down at once, and may choose weaker probes.
//! 3. A deploy adjusts these while members join or leave, in a quorum of one or two members, and in
//!    a phase of a migration ([`RoleContext::restart_gates`]).

use sdtd_catalog::RoleSpec;
use sdtd_catalog::descriptor::Probe;
use sdtd_plan_model::{ClusterView, ResourceChange, RoleRef, Wave};

use crate::input::roll_options::RollOptions;

use super::stage_context::RoleContext;

/// The minimum number of members for which gates help: with fewer, a restart always interrupts the
/// service.
const MIN_MEMBERS_FOR_GATES: usize = 3;

/// The conditions under which members of one role may go down.
pub(super) struct RestartGates<'a> {
    role: &'a RoleRef,
    spec: &'a RoleSpec,
    /// How many members may be down at once.
    width: u16,
    /// The probes to pass before a member goes down.
    before: Vec<Probe>,
    /// The probes that a member must pass once it is back.
    ready: Vec<Probe>,
    /// Whether unhealthy members may go first, behind the descriptor's gates for that case.
    allows_unhealthy_first: bool,
}

impl<'a> RestartGates<'a> {
    /// Returns the usual gates of a role, with the user's options.
    pub(super) fn new(role: &'a RoleRef, spec: &'a RoleSpec, options: &RollOptions) -> Self {
        Self {
            role,
            spec,
            width: options.width_for(role),
            before: options.probes_before_restart(spec).to_vec(),
            ready: spec.ready.clone(),
            allows_unhealthy_first: true,
        }
    }

    /// Returns the gates for the maintenance of a host, which no option weakens.
    pub(super) fn for_maintenance(role: &'a RoleRef, spec: &'a RoleSpec) -> Self {
        Self::new(role, spec, &RollOptions::default())
    }

    /// Turns a wave whose batches restart members into a rolling restart.
    pub(super) fn rolling_restart(&self, wave: Wave) -> Wave {
        let lifecycle = &self.spec.lifecycle;
        let unhealthy_first = self.spec.restart.unhealthy_first.clone();
        let wave = Wave {
            before_next: lifecycle.before_next().cloned(),
            interrupts_starts: unhealthy_first.is_some() && self.spec.data.is_none(),
            unhealthy_first: unhealthy_first.filter(|_| self.allows_unhealthy_first),
            restarted_last: lifecycle.restarted_last(),
            ..self.until_ready(self.behind_gate(wave))
        };
        self.with_action_after_restart(wave)
    }

    /// Like [`Self::rolling_restart`], but does not wait for members whose hosts are off. Beside such
    /// a member, the gate only asks that clients can go on, and nothing if the user accepts an outage.
    pub(super) fn rolling_restart_of_reachable(
        mut self,
        wave: Wave,
        view: &ClusterView,
        accepts_outage: bool,
    ) -> Wave {
        let members = || view.members_of_role(self.role);
        if members().all(|member| view.is_host_reachable(member)) {
            return self.rolling_restart(wave);
        }

        let reachable = members().filter(|member| view.is_host_reachable(member));
        let members = Some(reachable.map(|member| member.id.clone()).collect());
        self.width = 1;
        self.allows_unhealthy_first = false;
        if accepts_outage {
            self.before.clear();
        } else if let Some(probes) = self.spec.lifecycle.before_if_writable() {
            self.before = probes.to_vec();
        }
        // The driver's action would wait for all members too.
        Wave {
            members,
            resources: Vec::new(),
            ..self.rolling_restart(wave)
        }
    }

    /// Makes each batch of a wave wait until its member may go down.
    pub(super) fn behind_gate(&self, wave: Wave) -> Wave {
        Wave {
            width: Some(self.width),
            before: self.before.clone(),
            within: self.spec.restart.within,
            ..wave
        }
    }

    /// Makes a wave wait until the members that it brings back are ready.
    pub(super) fn until_ready(&self, wave: Wave) -> Wave {
        Wave {
            ready: self.ready.clone(),
            within: self.spec.restart.within,
            ..wave
        }
    }

    /// Adds the driver's post-restart action, such as a leader election.
    pub(super) fn with_action_after_restart(&self, mut wave: Wave) -> Wave {
        // Without batches the wave must stay empty, so that it is dropped.
        if let Some(action) = self.spec.lifecycle.after_restart()
            && !wave.batches.is_empty()
        {
            wave.resources
                .push(ResourceChange::after_restart(self.role, action));
        }
        wave
    }
}

impl<'a> RoleContext<'a> {
    /// Returns the role's gates in this stage of a deploy.
    pub(super) fn restart_gates(&self) -> RestartGates<'a> {
        let options = &self.stage.input.options.roll_options;
        let mut gates = RestartGates::new(self.role, self.spec, options);

        // While members join and leave one at a time, some of them are briefly out of service by
        // design.
        if !self.stage.stage.is_final() {
            gates.width = 1;
            gates.allows_unhealthy_first = false;
        }

        if let Some(probes) = self.small_quorum_gate() {
            gates.before = probes;
        }
        if let Some(join_rules) = self.spec.scalable_static_quorum()
            && self.shrinks_from_three_to_two()
        {
            // A restarted member knows only one peer, which may still be in the old quorum of three
            // without it.
            gates.ready.clone_from(&join_rules.second_joined);
        } else if self.grows_from_two_to_three() {
            gates.ready.retain(|probe| *probe != Probe::Quorum);
        }

        let migration_gate = self.migration_gate();
        if !migration_gate.is_empty() {
            gates.before = [migration_gate, &gates.before].concat();
            gates.allows_unhealthy_first = false;
        }
        gates
    }

    /// Whether the role has enough members to stay available while one restarts.
    pub(super) fn has_enough_members_for_gates(&self) -> bool {
        self.member_count() >= MIN_MEMBERS_FOR_GATES
    }

    /// Returns the probes that a joining member must pass; `None` unless it joins a static quorum.
    pub(super) fn join_probes(&self) -> Option<Vec<Probe>> {
        let join_rules = self.spec.scalable_static_quorum()?;
        Some(if self.has_enough_members_for_gates() {
            join_rules.joined.clone()
        } else {
            join_rules.second_joined.clone()
        })
    }

    /// Returns the probes that a member must pass before its lost data are restored; `None` if
    /// nothing is restored.
    pub(super) fn probes_before_refill(&self) -> Option<Vec<Probe>> {
        let moves = self.stage.input.moves.get(self.role)?;
        if moves.refill.is_empty() {
            return None;
        }
        let refill = self.spec.data.as_ref()?.refill.as_ref()?;
        Some(refill.started.clone())
    }

    /// Whether this stage adds a third member. When one of the two existing members restarts, it
    /// could elect the third, which the other member does not know yet.
    fn grows_from_two_to_three(&self) -> bool {
        let stage = self.stage.stage;
        let joins = !stage.placement.joining.is_empty();
        let is_own_stage = stage.announced_to.is_empty() && stage.only.as_ref() == Some(self.role);
        is_own_stage && joins && self.member_count() == MIN_MEMBERS_FOR_GATES
    }

    fn shrinks_from_three_to_two(&self) -> bool {
        !self.leaving_members().is_empty() && self.member_count() + 1 == MIN_MEMBERS_FOR_GATES
    }

    /// Returns the probes that replace the usual gate while a quorum has, or just had, fewer than
    /// three members; else `None`.
    fn small_quorum_gate(&self) -> Option<Vec<Probe>> {
        if self.grows_from_two_to_three() {
            // Either all members form a quorum, or the others do, with a leader that this member
            // does not know.
            let either = Probe::AnyOf(vec![Probe::Quorum, Probe::QuorumOfOthers]);
            return Some(vec![either]);
        }
        let join_rules = self.spec.scalable_static_quorum()?;
        if self.has_enough_members_for_gates() {
            return None;
        }

        // A restart briefly interrupts the service; the other member must be up for the service to
        // resume.
        let mut probes = Vec::new();
        for probe in &join_rules.second_joined {
            probes.push(Probe::Others(Box::new(probe.clone())));
        }
        let stays_alone = self.member_count() == 1 && !self.leaving_members().is_empty();
        if stays_alone {
            probes.extend(join_rules.alone_ready.iter().cloned());
        }
        Some(probes)
    }

    fn migration_gate(&self) -> &'a [Probe] {
        match self.stage.input.transition {
            Some(transition) if transition.service == self.role.service => &transition.gate,
            _ => &[],
        }
    }
}
