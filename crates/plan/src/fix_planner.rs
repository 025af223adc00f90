//! Plans the fixes of small host problems for `sdtd check --apply`.

use sdtd_plan_model::{Batch, Plan, Wave};

use crate::check::HostCheck;
use crate::cluster_view::cluster_view;
use crate::plan_input::PlanInput;
use crate::preflight_fixes::PreflightFix;
use crate::start_stop::plan_in_sequence;

/// Plans to fix all problems that the checks found and that sdtd can fix, on all hosts at once. Nothing restarts.
#[must_use]
pub fn plan_fixes(input: PlanInput<'_>, checks: &[HostCheck]) -> Plan {
    let mut batches = Vec::new();
    for host in input.cluster.hosts.keys() {
        let here = checks.iter().filter(|check| &check.host == host);
        let fixes: Vec<&PreflightFix> = here.filter_map(|check| check.fix.as_ref()).collect();
        if !fixes.is_empty() {
            batches.push(Batch {
                host: host.clone(),
                instance: None,
                because: fixes.iter().map(|fix| fix.reason()).collect(),
                steps: fixes.iter().flat_map(|fix| fix.steps()).collect(),
            });
        }
    }
    let wave = Wave {
        title: "fix hosts".to_owned(),
        batches,
        ..Wave::default()
    };
    let waves = Some(wave).filter(|wave| !wave.batches.is_empty());
    plan_in_sequence(input, cluster_view(input), waves.into_iter().collect())
}
