//! Decides which step of security a plan takes, generates the secrets that it needs, and compares
//! logins with the inventory.

use sdtd_inventory::SecuritySwitch;
use sdtd_model::event::Problem;
use sdtd_model::security::{SecurityPhase, SecurityRecord};
use sdtd_plan::{
    CheckVerdict, SecurityAction, final_security_state, problems_with_verdict,
    security_change_refusal,
};
use sdtd_plan_model::{MonitorAccess, ResourceChange, ServiceChange};

use crate::error::RunError;
use crate::observe::security::{
    check_certificates, compare_logins, unlisted_login_note, user_service,
};
use crate::observed::Observed;
use crate::session::Session;

use super::planner::RequestPlanner;

/// Checks that the cluster's security allows a deploy, and returns the action to plan.
///
/// The secrets that the plan needs are added to `session`, which is the planner's own copy. So
/// are the time and the new authority, since they must be the same in all plans of a run.
pub(crate) fn prepare_security(
    session: &mut Session,
    observed: &mut Observed,
    action: SecurityAction,
) -> Result<SecurityAction, RunError> {
    let certificates = check_certificates(session, observed);
    let mut refusals = problems_with_verdict(&certificates, CheckVerdict::Fail);
    let recorded = observed.state.security().cloned().unwrap_or_default();

    match choose_security_action(session, action, &recorded, observed) {
        Ok(action) if refusals.is_empty() => {
            generate_secrets(session, observed, action, &recorded)?;
            return Ok(action);
        }
        chosen => refusals.extend(chosen.err()),
    }
    Err(RunError::Refused(refusals))
}

/// Returns the action if the records and keys allow it. A new authority becomes a reset if the
/// cluster is stopped and the key of its authority is lost.
fn choose_security_action(
    session: &Session,
    action: SecurityAction,
    recorded: &SecurityRecord,
    observed: &Observed,
) -> Result<SecurityAction, Problem> {
    if observed.cluster.security.is_unset() && !recorded.is_plain() {
        return Err(security_change_refusal(
            "the cluster has it, but the inventory has no `security:`",
            "add `security: on` to keep it, or `security: off`",
        ));
    }
    if action == SecurityAction::FinalizePhase {
        ensure_clients_can_switch(recorded, observed.cluster.security.switch)?;
    }

    let mut authorities = recorded.state.authorities.iter();
    let keys = authorities.try_for_each(|authority| session.secrets.require_authority(authority));
    let mut units = observed.facts.values().flat_map(|host| host.units.values());
    let is_stopped = units.all(|unit| !unit.active);
    match (action, keys) {
        (SecurityAction::TrustNewAuthority | SecurityAction::FinalizeAuthority, _)
            if recorded.state.is_plain() =>
        {
            Err(security_change_refusal(
                "the cluster has no certificate authority to replace",
                "`sdtd security on` creates one",
            ))
        }
        (SecurityAction::TrustNewAuthority, Err(_)) if is_stopped => {
            Ok(SecurityAction::ResetAuthority)
        }
        (_, keys) => keys.map(|()| action),
    }
}

/// Generates the passwords and the authority that a plan needs, in memory only, and masks them.
fn generate_secrets(
    session: &mut Session,
    observed: &mut Observed,
    action: SecurityAction,
    recorded: &SecurityRecord,
) -> Result<(), Problem> {
    let security = &mut observed.cluster.security;
    let Session {
        secrets,
        choices,
        config,
        ..
    } = session;
    if security.switch != SecuritySwitch::On && recorded.is_plain() {
        return Ok(());
    }

    choices.now = Some(observed.now);
    if choices.new_authority.is_none() {
        choices.new_authority = match (
            action,
            recorded.state.authorities.len(),
            secrets.newest_authority(),
        ) {
            (SecurityAction::ResetAuthority, ..)
            | (SecurityAction::TrustNewAuthority, 1, _)
            | (_, 0, None) => Some(secrets.add_authority()?),
            (_, 0, newest) => newest.cloned(),
            _ => None,
        };
    }

    // A new cluster starts in the phase `closed`, so it must trust its authority from the start.
    if security.state.phase.accepts_tls() && security.state.authorities.is_empty() {
        security
            .state
            .authorities
            .extend(choices.new_authority.clone());
    }

    for login in security.logins.keys() {
        secrets.ensure_password(login);
    }
    (config.hide_secrets)(secrets.values_to_mask());

    choices.passwords.clone_from(&secrets.passwords);
    choices.add_to(&mut observed.cluster, &config.catalog);
    Ok(())
}

/// Returns the changes that logins and monitors need, and a note on unlisted logins.
///
/// If the service can't be queried yet, each login is compared when its change is applied.
pub(super) async fn plan_logins(
    planner: &RequestPlanner<'_>,
) -> (Vec<ResourceChange>, Option<Problem>) {
    let session = planner.session;
    let Some((service, action)) = user_service(session) else {
        return (Vec::new(), None);
    };
    if final_security_state(planner.input()).is_plain() {
        return (Vec::new(), None);
    }

    let prober = planner.create_prober();
    let found = compare_logins(session, &prober).await;
    let mut changes = Vec::new();
    for (login, permissions) in &session.inventory.security.logins {
        let text = match &found {
            Some(found) => found.changes.get(login).map(String::as_str),
            None => Some("set its password and permissions"),
        };
        changes.extend(text.map(|text| ResourceChange {
            service: service.clone(),
            action: action.clone(),
            text: format!("login {login}: {text}"),
            change: ServiceChange::Login(login.clone(), permissions.clone()),
        }));
    }

    for (monitor, access) in prober.view.list_monitors() {
        let visible = match access {
            MonitorAccess::Metadata => "topics and groups, but no messages",
            MonitorAccess::Messages => "topics, groups and messages",
        };
        if found
            .as_ref()
            .is_none_or(|found| found.outdated_monitors.contains(monitor))
        {
            changes.push(ResourceChange {
                service: service.clone(),
                action: action.clone(),
                text: format!("{monitor}: let it see {visible}"),
                change: ServiceChange::Monitor(monitor.clone(), access),
            });
        }
    }
    (changes, found.as_ref().and_then(unlisted_login_note))
}

/// Refuses to finalize turning TLS on or off until all instances are in the phase in which clients
/// can switch over.
fn ensure_clients_can_switch(
    recorded: &SecurityRecord,
    switch: SecuritySwitch,
) -> Result<(), Problem> {
    let mut states = [&recorded.state].into_iter().chain(&recorded.previous);
    let is_too_early = match switch {
        SecuritySwitch::On => states.any(|state| state.phase < SecurityPhase::Moved),
        _ => states.any(|state| state.phase > SecurityPhase::Open),
    };
    if is_too_early {
        return Err(security_change_refusal(
            "`--finalize` would lock out all programs, since they could not move yet",
            "run the command without `--finalize` first, and then give the programs their new settings",
        ));
    }
    Ok(())
}
