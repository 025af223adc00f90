//! The user's options for rolling restarts.

use std::collections::BTreeMap;

use serde::Serialize;

use sdtd_catalog::descriptor::CountRule;
use sdtd_catalog::{Catalog, Probe, RoleSpec};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::{Plan, RoleRef};

/// The user's options for rolling restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct RollOptions {
    /// How many members of any role may be down at once; `None`: one.
    pub width: Option<u16>,
    /// How many members of certain roles may be down at once, by `service.role`.
    pub widths: BTreeMap<String, u16>,
    /// `--min-isr-only`: restarts go on once all writes are accepted, even if replicas lag behind.
    pub min_isr_only: bool,
}

impl RollOptions {
    /// Returns how many members of a role may be down at once; one if the user did not set it.
    #[must_use]
    pub fn width_for(&self, role: &RoleRef) -> u16 {
        let own_width = self.widths.get(&role.to_string()).copied();
        own_width.or(self.width).unwrap_or(1).max(1)
    }

    /// Returns the probes that must hold before a restart. With `--min-isr-only` they are the
    /// role's weaker ones, if it has any.
    #[must_use]
    pub fn probes_before_restart<'a>(&self, role_spec: &'a RoleSpec) -> &'a [Probe] {
        let if_writable = role_spec.lifecycle.before_if_writable();
        let if_writable = if_writable.filter(|_| self.min_isr_only);
        if_writable.unwrap_or(&role_spec.restart.before)
    }
}

/// Refuses `--max-unavailable` for unknown roles, and where a quorum would lose its majority.
#[must_use]
pub fn roll_option_refusals(
    plan: &Plan,
    catalog: &Catalog,
    roll_options: &RollOptions,
) -> Vec<Problem> {
    if roll_options.width.is_none() && roll_options.widths.is_empty() {
        return Vec::new();
    }

    let mut refused = Vec::new();
    for name in roll_options.widths.keys() {
        if !plan
            .view
            .roles
            .iter()
            .any(|view| view.role.to_string() == *name)
        {
            let cause = format!("--max-unavailable {name}: there is no such role");
            let help = "roles are named `service.role`, as `sdtd status` shows them";
            refused.push(Problem::new(ErrorCode::UnknownInstance, cause).with_help(help));
        }
    }

    for wave in &plan.waves {
        let (Some(role), Some(width)) = (&wave.role, wave.width) else {
            continue;
        };

        // A role that needs an odd number of members is a quorum.
        let is_quorum = catalog
            .role_spec(&role.service, &role.role)
            .is_some_and(|spec| matches!(spec.count, CountRule::Key { odd: true, .. }));
        let members = plan.view.members_of_role(role).count();
        let max_down = (members.saturating_sub(1) / 2).max(1);
        if is_quorum && usize::from(width) > max_down {
            let cause = format!(
                "{role} would have no majority with {width} of {members} members down; at most \
                 {max_down} may be down at once"
            );
            let help = format!(
                "use `--max-unavailable {role}={max_down}`, or leave out the option to restart one at \
                 a time"
            );
            refused.push(Problem::new(ErrorCode::MajorityAtRisk, cause).with_help(help));
        }
    }
    refused.dedup();
    refused
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_width_overrides_global_width_and_defaults_to_one() {
        let role = |name: &str| RoleRef {
            service: name.parse().unwrap(),
            role: "node".parse().unwrap(),
        };
        let (one, other) = (role("one"), role("other"));
        let roll = RollOptions {
            width: Some(2),
            widths: BTreeMap::from([("one.node".to_owned(), 3)]),
            min_isr_only: false,
        };
        assert_eq!((roll.width_for(&one), roll.width_for(&other)), (3, 2));
        assert_eq!(RollOptions::default().width_for(&one), 1);
    }
}
