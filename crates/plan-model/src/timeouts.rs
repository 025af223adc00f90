//! `--patience N`: multiplies every timeout of a plan by N, for slow hosts.

use std::sync::Arc;

use crate::plan::{ClusterView, Plan, Step};

impl Plan {
    /// Multiplies the timeouts of all waves, steps and roles. The timeouts of probe hooks,
    /// and of steps without a `within`, are extended when they run.
    pub fn multiply_timeouts(&mut self, times: u32) {
        if times <= 1 {
            return;
        }
        let times = u64::from(times);
        for wave in &mut self.waves {
            wave.within *= times;
            if let Some(view) = &mut wave.view {
                multiply_role_timeouts(Arc::make_mut(view), times);
            }
            for step in wave.batches.iter_mut().flat_map(|batch| &mut batch.steps) {
                if let Step::Unit { within, .. } | Step::Once { within, .. } = step {
                    *within *= times;
                }
            }
        }
        multiply_role_timeouts(&mut self.view, times);
    }
}

/// Multiplies the time that each role of a view has to start and to stop.
fn multiply_role_timeouts(view: &mut ClusterView, times: u64) {
    for role in &mut view.roles {
        role.ready_within *= times;
        role.stop_within *= times;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::plan::Wave;

    #[test]
    fn timeouts_of_shared_view_are_multiplied_only_once() {
        let role = json!({ "role": { "service": "log", "role": "broker" }, "status": {},
            "verify": [], "ready": [], "ready_within": 20, "stop_within": 10 });
        let view =
            json!({ "cluster": "c", "members": [], "roles": [role], "roots": {}, "verify": [] });
        let plan = json!({ "format": 0, "basis": "", "view": view, "waves": [], "unchanged": 0 });
        let mut plan: Plan = serde_json::from_value(plan).unwrap();
        let wave = Wave {
            view: Some(Arc::new(plan.view.clone())),
            ..Wave::default()
        };
        plan.waves = vec![wave.clone(), wave];

        plan.multiply_timeouts(3);
        let role = &plan.view.roles[0];
        assert_eq!((role.ready_within, role.stop_within), (60, 30));
        for wave in &plan.waves {
            assert_eq!(wave.view.as_deref(), Some(&plan.view));
        }
    }
}
