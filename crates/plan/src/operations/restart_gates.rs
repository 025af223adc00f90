//! The probes that a role's members must pass before and after they restart or join.

use sdtd_catalog::descriptor::Probe;

use super::stage_context::RoleContext;

/// The fewest members for which gates help: with fewer, a restart always interrupts the service.
const MEMBERS_FOR_GATES: usize = 3;

impl<'a> RoleContext<'a> {
    /// Whether the role has at least three members, so that the others can go on while one restarts.
    pub(super) fn has_enough_members_for_gates(&self) -> bool {
        self.member_count() >= MEMBERS_FOR_GATES
    }

    /// Whether the role's gates apply to restarts: false for one or two members that are listed in each other's files.
    /// No gate could prevent that their restart interrupts the service.
    pub(super) fn uses_rolling_checks(&self) -> bool {
        self.spec.scalable_static_quorum().is_none() || self.has_enough_members_for_gates()
    }

    /// Returns the probes that a joining member must pass; `None` unless members are listed in each other's files.
    pub(super) fn join_probes(&self) -> Option<Vec<Probe>> {
        let join_rules = self.spec.scalable_static_quorum()?;
        Some(match self.has_enough_members_for_gates() {
            true => join_rules.joined.clone(),
            false => join_rules.second_joined.clone(),
        })
    }

    /// Whether this stage grows the role from two members to three.
    /// When one of the two restarts, it could elect the third, which the other does not know yet.
    fn grows_from_two_to_three(&self) -> bool {
        let stage = self.stage.stage;
        let joins = !stage.placement.joining.is_empty();
        let is_own_stage = stage.announced_to.is_empty() && stage.only.as_ref() == Some(self.role);
        is_own_stage && joins && self.member_count() == MEMBERS_FOR_GATES
    }

    /// Returns the probes to pass before a member restarts: the role's own, or special ones in a small static quorum.
    /// They are special for one or two members, and while the third one joins.
    pub(super) fn probes_before_restart(&self) -> Vec<Probe> {
        if self.grows_from_two_to_three() {
            // Either all members form a quorum, or the others do, with a leader that this member does not know.
            return vec![Probe::AnyOf(vec![Probe::Quorum, Probe::QuorumOfOthers])];
        }
        let join_rules = self.spec.scalable_static_quorum();
        let Some(join_rules) = join_rules.filter(|_| !self.has_enough_members_for_gates()) else {
            let roll_options = &self.stage.input.options.roll_options;
            return roll_options.probes_before_restart(self.spec).to_vec();
        };
        // A restart interrupts the service for a moment; the other member must be there to go on with.
        let peers = join_rules.second_joined.iter();
        let peers = peers.map(|probe| Probe::Others(Box::new(probe.clone())));
        let stays_alone = self.member_count() == 1 && !self.leaving_members().is_empty();
        let alone = join_rules.alone_ready.iter();
        let alone = alone.filter(|_| stays_alone).cloned();
        peers.chain(alone).collect()
    }

    /// Returns the probes that a restarted member must pass, relaxed while its role goes between two and three members.
    pub(super) fn ready_probes(&self) -> Vec<Probe> {
        if let Some(join_rules) = self.spec.scalable_static_quorum()
            && !self.leaving_members().is_empty()
            && self.member_count() + 1 == MEMBERS_FOR_GATES
        {
            // A restarted member knows only one peer, which may still be in the old quorum of three without it.
            return join_rules.second_joined.clone();
        }
        let mut ready = self.spec.ready.clone();
        if self.grows_from_two_to_three() {
            ready.retain(|probe| *probe != Probe::Quorum);
        }
        ready
    }

    /// Returns how many members may be down at once: what the user's options say in the last stage, else one.
    pub(super) fn rolling_width(&self) -> u16 {
        match self.stage.stage.is_final() {
            true => self.stage.input.options.roll_options.width_for(self.role),
            false => 1,
        }
    }

    /// Returns the probes that the present migration phase requires before an instance restarts; else none.
    pub(super) fn transition_gate(&self) -> &'a [Probe] {
        let transition = self.stage.input.transition;
        let transition = transition.filter(|change| change.service == self.role.service);
        transition.map_or(&[], |change| &change.gate)
    }

    /// Returns the probes that an empty member must pass before its data are restored; `None` if nothing is restored.
    pub(super) fn probes_before_refill(&self) -> Option<Vec<Probe>> {
        let moves = self.stage.input.moves.get(self.role);
        moves.filter(|moves| !moves.refill.is_empty())?;
        let refill = self.spec.data.as_ref()?.refill.as_ref()?;
        Some(refill.started.clone())
    }
}
