//! The security states through which a plan leads a cluster. See `docs/design/security.md`.
//!
//! 1. Each step advances exactly one of these: the phase, the trusted authorities, or the issuer.
//! 2. All hosts record a step before any instance gets it, and all instances have it before the
//!    next one.
//! 3. An interrupted step is completed first. A step between two phases can also be reverted.
//! 4. A step that locks out clients needs a [`SecurityAction`]; once it has begun, any deploy
//!    completes it.

use std::borrow::Cow;

use sdtd_inventory::{Cluster, ClusterSecurity, SecuritySwitch};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::security::{SecurityPhase, SecurityRecord, SecurityState};

use crate::input::PlanInput;
use crate::input::plan_options::SecurityAction;

use super::migrations::MigrationPhase;

/// Returns the security steps of a plan in order, each as the record that hosts have during the
/// step. A cluster that is not deployed needs no steps.
fn security_steps(input: PlanInput<'_>) -> Vec<SecurityRecord> {
    let PlanInput {
        cluster, options, ..
    } = input;
    let Some(recorded) = input.state.security() else {
        return Vec::new();
    };

    // A repair must be possible at any time, and must not wait for further steps.
    if options.is_rollback || !options.instances_to_reinitialize.is_empty() {
        let interrupted = recorded.previous.is_some().then(|| recorded.clone());
        return interrupted.into_iter().collect();
    }
    steps_from(recorded, &cluster.security, options.security)
}

/// Returns the steps from a recorded state to the one that the inventory and the action want.
fn steps_from(
    recorded: &SecurityRecord,
    wanted: &ClusterSecurity,
    action: SecurityAction,
) -> Vec<SecurityRecord> {
    let goal = goal_phase(recorded, wanted.switch, action);
    let mut first = recorded.clone();
    if action == SecurityAction::ResetAuthority {
        let previous = first.previous.get_or_insert_with(|| recorded.state.clone());
        for state in [previous, &mut first.state]
            .into_iter()
            .filter(|state| !state.is_plain())
        {
            state.authorities = wanted.new_authority.iter().cloned().collect();
            state.issuer = 0;
        }
    }

    // An interrupted step that leads away from the goal is reverted.
    if let Some(previous) = &mut first.previous
        && first.state.phase.step_towards(goal) == Some(previous.phase)
    {
        std::mem::swap(previous, &mut first.state);
    }

    let mut state = first.state.clone();
    let interrupted = first.previous.is_some().then_some(first);
    let mut steps: Vec<_> = interrupted.into_iter().collect();
    while let Some(next) = state_after_authority_step(&state, wanted, action)
        .or_else(|| state_after_phase_step(&state, wanted, goal))
    {
        let previous = Some(std::mem::replace(&mut state, next.clone()));
        steps.push(SecurityRecord {
            state: next,
            previous,
        });
    }
    steps
}

/// Returns the security phase at which a plan ends. The plan stops before it locks out clients,
/// unless `action` finalizes.
fn goal_phase(
    recorded: &SecurityRecord,
    switch: SecuritySwitch,
    action: SecurityAction,
) -> SecurityPhase {
    let is_final = action == SecurityAction::FinalizePhase;
    let was_closed = recorded
        .previous
        .as_ref()
        .is_some_and(|state| state.phase == SecurityPhase::Closed);
    match switch {
        SecuritySwitch::Unset => recorded.state.phase,
        SecuritySwitch::On if is_final || was_closed => SecurityPhase::Closed,
        SecuritySwitch::On => recorded.state.phase.max(SecurityPhase::Moved),
        SecuritySwitch::Off if is_final || recorded.common_state().is_plain() => {
            SecurityPhase::Plain
        }
        SecuritySwitch::Off => SecurityPhase::Open,
    }
}

/// Returns the state in the next phase towards `goal`; `None` at the goal.
fn state_after_phase_step(
    state: &SecurityState,
    wanted: &ClusterSecurity,
    goal: SecurityPhase,
) -> Option<SecurityState> {
    Some(match state.phase.step_towards(goal)? {
        SecurityPhase::Plain => SecurityState::default(),
        phase if state.is_plain() => SecurityState {
            phase,
            authorities: wanted.new_authority.iter().cloned().collect(),
            issuer: 0,
        },
        phase => SecurityState {
            phase,
            ..state.clone()
        },
    })
}

/// Returns the state after the next step of a CA rotation, if one is due: trust the new authority,
/// issue certificates with it, drop the old authority.
fn state_after_authority_step(
    state: &SecurityState,
    wanted: &ClusterSecurity,
    action: SecurityAction,
) -> Option<SecurityState> {
    let (authorities, issuer) = match (state.authorities.as_slice(), action) {
        ([_, new], _) if state.issuer == 1 => (vec![new.clone()], 0),
        ([_, _], SecurityAction::FinalizeAuthority) => (state.authorities.clone(), 1),
        ([old], SecurityAction::TrustNewAuthority) => (
            vec![
                old.clone(),
                wanted.new_authority.clone().filter(|new| new != old)?,
            ],
            0,
        ),
        _ => return None,
    };
    Some(SecurityState {
        phase: state.phase,
        authorities,
        issuer,
    })
}

/// Returns the security state in which a plan leaves the cluster.
#[must_use]
pub fn final_security_state(input: PlanInput<'_>) -> SecurityState {
    security_steps(input)
        .pop()
        .map_or_else(|| input.cluster.security.state.clone(), |step| step.state)
}

/// Replaces the phases with one for each security step, if there are any.
///
/// # Errors
/// When there are steps, but a host is unreachable, a setting is being migrated, or the plan is a
/// rollback.
pub(crate) fn with_security_steps<'a>(
    input: PlanInput<'a>,
    phases: Vec<MigrationPhase<'a>>,
) -> Result<Vec<MigrationPhase<'a>>, Problem> {
    let steps = security_steps(input);
    if steps.is_empty() {
        return Ok(phases);
    }

    let [
        MigrationPhase {
            cluster,
            transition: None,
        },
    ] = phases.as_slice()
    else {
        return Err(security_change_refusal(
            "a setting is being migrated",
            "write `security:` as it was, finish the other change with `sdtd deploy`, and change security afterwards",
        ));
    };
    if let Some((host, _)) = cluster
        .listed_hosts()
        .find(|(host, _)| !input.facts.contains_key(*host))
    {
        return Err(security_change_refusal(
            &format!("{host} is unreachable"),
            "bring the host back, or run `sdtd replace`: every member must take part",
        ));
    }
    if input.options.is_rollback {
        return Err(security_change_refusal(
            "its last change is not complete",
            "`sdtd deploy` completes it; `sdtd security on` and `off` choose the direction",
        ));
    }

    let mut phases_of_steps = Vec::new();
    for step in steps {
        let mut cluster = Cluster::clone(cluster);
        cluster.security.state = step.state;
        cluster.security.previous = step.previous;
        phases_of_steps.push(MigrationPhase {
            cluster: Cow::Owned(cluster),
            transition: None,
        });
    }
    Ok(phases_of_steps)
}

/// Returns the problem that security can't change for this reason.
#[must_use]
pub fn security_change_refusal(reason: &str, help: &str) -> Problem {
    Problem::new(
        ErrorCode::SecurityChangeRefused,
        format!("security can't change: {reason}"),
    )
    .with_help(help)
}

/// Returns the security record that hosts have during a phase of a plan.
pub(crate) fn security_record_during(security: &ClusterSecurity) -> SecurityRecord {
    SecurityRecord {
        state: security.state.clone(),
        previous: security.previous.clone(),
    }
}

/// Names the security step of a phase of a plan in a few words, such as `security moved`; `None` if
/// it has none.
pub(crate) fn step_title(security: &ClusterSecurity) -> Option<String> {
    let previous = security.previous.as_ref()?;
    let state = &security.state;
    Some(
        match (
            previous.authorities.as_slice(),
            state.authorities.as_slice(),
        ) {
            _ if previous.phase != state.phase => format!("security {}", state.phase),
            ([_], [_, new]) => format!("trust {}", new.id),
            ([old, _], [_]) => format!("drop {}", old.id),
            _ => format!("use {}", state.issuer_id()),
        },
    )
}

#[cfg(test)]
mod tests {
    use sdtd_model::security::AuthorityCertificate;

    use super::*;

    fn authority(id: char) -> AuthorityCertificate {
        AuthorityCertificate {
            id: id.to_lowercase().collect(),
            ..AuthorityCertificate::default()
        }
    }

    /// Parses states such as `closed:aB`: a phase and its authorities, with the issuer in upper case.
    fn states(text: &str) -> Vec<SecurityState> {
        text.split_whitespace()
            .map(|word| {
                let (phase, ids) = word.split_once(':').unwrap_or((word, ""));
                SecurityState {
                    phase: serde_json::from_value(phase.into()).unwrap(),
                    authorities: ids.chars().map(authority).collect(),
                    issuer: ids.find(char::is_uppercase).unwrap_or(0),
                }
            })
            .collect()
    }

    #[test]
    fn steps_are_incremental_and_stop_before_locking_out_clients() {
        use SecurityAction::*;
        use SecuritySwitch::*;
        for (recorded, switch, action, expected) in [
            ("plain", Off, FollowInventory, ""),
            ("plain", On, FollowInventory, "plain open:N moved:N"),
            ("moved:A", On, FollowInventory, ""),
            ("moved:A", On, FinalizePhase, "moved:A closed:A"),
            ("closed:A", On, FollowInventory, ""),
            ("closed:A", Off, FollowInventory, "closed:A moved:A open:A"),
            ("open:A", Off, FinalizePhase, "open:A plain"),
            // Interrupted between two states.
            ("plain open:A", On, FollowInventory, "plain open:A moved:A"),
            ("plain open:A", Off, FollowInventory, "open:A plain"),
            ("moved:A closed:A", On, FollowInventory, "moved:A closed:A"),
            (
                "moved:A closed:A",
                Off,
                FollowInventory,
                "closed:A moved:A open:A",
            ),
            ("closed:A moved:A", On, FollowInventory, "moved:A closed:A"),
            ("open:A plain", Off, FollowInventory, "open:A plain"),
            ("open:A plain", On, FollowInventory, "plain open:A moved:A"),
            // Rotation of the certificate authority.
            ("closed:A", On, TrustNewAuthority, "closed:A closed:An"),
            ("closed:Ab", On, TrustNewAuthority, ""),
            ("closed:Ab", On, FollowInventory, ""),
            (
                "closed:Ab",
                On,
                FinalizeAuthority,
                "closed:Ab closed:aB closed:B",
            ),
            (
                "closed:Ab closed:aB",
                On,
                FollowInventory,
                "closed:Ab closed:aB closed:B",
            ),
            ("closed:aB", On, ResetAuthority, "closed:N closed:N"),
        ] {
            let mut both = states(recorded);
            let record = SecurityRecord {
                state: both.pop().unwrap(),
                previous: both.pop(),
            };
            let wanted = ClusterSecurity {
                switch,
                new_authority: Some(authority('n')),
                ..ClusterSecurity::default()
            };
            let expected: Vec<_> = states(expected)
                .windows(2)
                .map(|pair| SecurityRecord {
                    previous: Some(pair[0].clone()),
                    state: pair[1].clone(),
                })
                .collect();
            assert_eq!(
                steps_from(&record, &wanted, action),
                expected,
                "{recorded} {switch:?} {action:?}"
            );
        }
    }
}
