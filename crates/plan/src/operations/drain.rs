//! Drains instances: their work moves to their peers before they stop, and back once they run
//! again.

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::DrainHooks;
use sdtd_facts::HostFacts;
use sdtd_inventory::Cluster;
use sdtd_plan_model::{InstanceView, Step};

use crate::desired::init_marker_path;
use crate::hosts::paths::HostPaths;

/// The name of the step that drains an instance. Its marker stays until the instance is refilled.
const DRAIN_STEP: &str = "drain";
/// The name of the step that refills an instance.
const FILL_STEP: &str = "fill";

/// The name of the step that drains an instance before its removal. It differs from the name of a
/// drain for a restart, which must not count as a hand-over.
const HAND_OVER_STEP: &str = "hand-over";

/// Returns the marker files which say that an instance was drained, or that this has begun. `state`
/// is the folder of its unit's state.
#[must_use]
pub(crate) fn drain_markers(hooks: &DrainHooks, state: &str) -> Vec<String> {
    let hand_over = hooks.before_removal.as_ref().map(|_| HAND_OVER_STEP);
    let mut markers = Vec::new();
    for step in hand_over.into_iter().chain([DRAIN_STEP]) {
        let marker = init_marker_path(state, step);
        markers.push(format!("{marker}.begun"));
        markers.push(marker);
    }
    markers
}

/// Builds the steps that move an instance's work away before it stops, and back after its start.
pub struct InstanceDrain<'a> {
    hooks: &'a DrainHooks,
    member: &'a InstanceView,
    state: String,
}

impl<'a> InstanceDrain<'a> {
    /// Returns `None` if the instance's role has no drain hooks, so that it can simply stop.
    #[must_use]
    pub fn for_instance(
        cluster: &Cluster,
        catalog: &'a Catalog,
        member: &'a InstanceView,
    ) -> Option<Self> {
        let id = &member.id;
        let role = catalog.role_spec(&id.service, &id.role)?;
        let paths = HostPaths::new(cluster, cluster.hosts.get(&id.host)?);
        Some(Self {
            hooks: role.restart.drain.as_ref()?,
            member,
            state: paths.unit_state_folder(&member.unit),
        })
    }

    fn hook_step(&self, name: &str, text: &str, hook: &str) -> Step {
        Step::Once {
            name: text.to_owned(),
            hook: format!("{}/{hook}", self.member.hooks),
            marker: init_marker_path(&self.state, name),
            user: self.member.user.clone(),
            env: self.member.env.clone(),
            within: self.hooks.within,
        }
    }

    /// Returns the step that drains the instance before a restart; `None` without such a hook.
    #[must_use]
    pub fn drain_for_restart(&self) -> Option<Step> {
        Some(self.hook_step(
            DRAIN_STEP,
            "hand its work to the others",
            self.hooks.before_stop.as_ref()?,
        ))
    }

    /// Surrounds the step that restarts the instance with the drain before and the refill after.
    #[must_use]
    pub fn around_restart(&self, restart: Step) -> Vec<Step> {
        let mut steps: Vec<_> = self.drain_for_restart().into_iter().collect();
        steps.push(restart);
        steps.extend(self.refill_steps());
        steps
    }

    /// Returns the step that drains the instance permanently; `None` without such a hook.
    #[must_use]
    pub fn drain_for_removal(&self) -> Option<Step> {
        let hook = self.hooks.before_removal.as_ref()?;
        Some(self.hook_step(HAND_OVER_STEP, "hand everything to the others", hook))
    }

    /// Returns the steps that move work back to the instance, and then remove its drain markers.
    #[must_use]
    pub fn refill_steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        if let Some(hook) = &self.hooks.after_start {
            steps.push(self.hook_step(FILL_STEP, "take its work back", hook));
        }

        // The fill marker is removed before the drain markers, so that the refill is repeated after
        // an interruption in between.
        steps.push(Step::remove(init_marker_path(&self.state, FILL_STEP)));
        steps.extend(
            drain_markers(self.hooks, &self.state)
                .into_iter()
                .map(Step::remove),
        );
        steps
    }

    /// Whether the instance was drained, maybe only in part, and has not been refilled since.
    #[must_use]
    pub fn is_drained(&self, facts: &HostFacts) -> bool {
        drain_markers(self.hooks, &self.state)
            .iter()
            .any(|marker| facts.markers.contains(marker))
    }
}
