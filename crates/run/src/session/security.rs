//! Joins the hosts' security records with the operator's secrets, and compares logins with the inventory.

use std::time::Duration;

use futures_util::future::join_all;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::{LoginComparison, ProbeAnswer};
use sdtd_inventory::SecuritySwitch;
use sdtd_model::error::CommandFailure;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::format::shell::quote;
use sdtd_model::id::ServiceName;
use sdtd_model::security::{SecurityPhase, SecurityRecord};
use sdtd_model::unix_time_seconds;
use sdtd_plan::PlanError;
use sdtd_plan::certificates::certificate_paths;
use sdtd_plan::check::certificate_validity::certificate_checks;
use sdtd_plan::check::{CheckVerdict, HostCheck, problems_with_verdict};
use sdtd_plan::plan_options::SecurityAction;
use sdtd_plan::security_notes::pending_security_notes;
use sdtd_plan::security_steps::{final_security_state, recorded_security, security_change_refusal};
use sdtd_plan_model::service_change::MonitorAccess;
use sdtd_plan_model::{InstanceView, ResourceChange, ServiceChange};

use crate::verify::Prober;

use super::request_planner::RequestPlanner;
use super::sudo::is_password_variable;
use super::{Facts, Session, plan_failure};

/// How long the questions to services for [`Session::security_notes`] may take.
const NOTES_WITHIN: Duration = Duration::from_secs(10);

impl Session {
    /// Copies into the cluster the secret variables' values, and the recorded security state that all instances accept.
    pub(super) fn adopt_recorded_security(&mut self, facts: &Facts) {
        // sudo's password is in no file. If it is a word such as `server`, storing it must not change a plan.
        let variables = self.secrets.variables.iter();
        self.cluster.security.secret_values = variables
            .filter(|(name, _)| !is_password_variable(name))
            .map(|(_, value)| value.clone())
            .collect();
        if let Some(record) = recorded_security(&self.cluster, facts) {
            self.cluster.security.state = record.common_state().clone();
        }
    }

    /// Checks that the cluster's security allows a deploy, generates missing secrets, and returns the action to plan.
    pub(super) fn prepare_security(
        &mut self,
        action: SecurityAction,
        facts: &Facts,
    ) -> Result<SecurityAction, CommandFailure> {
        let mut refused =
            problems_with_verdict(&self.check_certificates(facts), CheckVerdict::Fail);
        let recorded = recorded_security(&self.cluster, facts)
            .cloned()
            .unwrap_or_default();
        match self.choose_security_action(action, &recorded, facts) {
            Ok(action) if refused.is_empty() => {
                self.generate_secrets(action, &recorded)?;
                return Ok(action);
            }
            chosen => refused.extend(chosen.err()),
        }
        Err(plan_failure(PlanError::Refused(refused)))
    }

    /// Returns the action if records and keys allow it; a new CA for a stopped cluster with a lost key becomes a reset.
    ///
    /// That happens if the cluster is stopped and the key of its authority is lost.
    fn choose_security_action(
        &self,
        action: SecurityAction,
        recorded: &SecurityRecord,
        facts: &Facts,
    ) -> Result<SecurityAction, Problem> {
        if self.cluster.security.is_unset() && !recorded.is_plain() {
            return Err(security_change_refusal(
                "the cluster has it, but the inventory has no `security:`",
                "add `security: on` to keep it, or `security: off`",
            ));
        }
        if action == SecurityAction::FinalizePhase {
            check_programs_could_move(recorded, self.cluster.security.switch)?;
        }
        let mut authorities = recorded.state.authorities.iter();
        match (
            action,
            authorities.try_for_each(|authority| self.secrets.require_authority(&authority.id)),
        ) {
            (SecurityAction::TrustNewAuthority | SecurityAction::FinalizeAuthority, _)
                if recorded.state.is_plain() =>
            {
                Err(security_change_refusal(
                    "the cluster has no certificate authority to replace",
                    "`sdtd security on` creates one",
                ))
            }
            (SecurityAction::TrustNewAuthority, Err(_))
                if facts
                    .values()
                    .all(|host| host.units.values().all(|unit| !unit.active)) =>
            {
                Ok(SecurityAction::ResetAuthority)
            }
            (_, keys) => keys.map(|()| action),
        }
    }

    /// Generates in memory the passwords and the authority that a plan needs, and masks them; nothing without security.
    fn generate_secrets(
        &mut self,
        action: SecurityAction,
        recorded: &SecurityRecord,
    ) -> Result<(), Problem> {
        let (security, secrets) = (&mut self.cluster.security, &mut self.secrets);
        if security.switch != SecuritySwitch::On && recorded.is_plain() {
            return Ok(());
        }
        // Both stay the same for all plans of a run.
        if security.now == 0 {
            security.now = unix_time_seconds();
        }
        if security.new_authority.is_none() {
            security.new_authority = match (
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
        // A new cluster starts closed.
        if security.state.phase.accepts_tls() && security.state.authorities.is_empty() {
            security
                .state
                .authorities
                .extend(security.new_authority.clone());
        }
        security
            .logins
            .keys()
            .for_each(|login| secrets.ensure_password(login));
        (self.hide_secrets)(secrets.values_to_mask());
        Ok(())
    }

    /// Checks in the facts the hosts' clocks and certificates; returns no checks if the inventory has no `security:`.
    #[must_use]
    pub fn check_certificates(&self, facts: &Facts) -> Vec<HostCheck> {
        if self.cluster.security.is_unset() {
            return Vec::new();
        }
        certificate_checks(
            self.plan_input(facts),
            &self.cluster_view(facts),
            unix_time_seconds(),
        )
    }

    /// Asks the cluster for security issues: pending steps, certificates, logins, and plaintext or refused clients.
    pub async fn security_notes(&self, prober: &Prober, facts: &Facts) -> Vec<Problem> {
        let Some(recorded) = recorded_security(&self.cluster, facts) else {
            return Vec::new();
        };
        let mut notes = match recorded.previous {
            None => pending_security_notes(&self.cluster.security),
            Some(_) => vec![
                Problem::new(
                    ErrorCode::SecurityUnfinished,
                    format!(
                        "not all instances have the latest change of security (phase `{}`)",
                        recorded.state.phase
                    ),
                )
                .with_help("`sdtd deploy` continues it"),
            ],
        };
        let checks = self.check_certificates(facts);
        notes.extend(
            [CheckVerdict::Fail, CheckVerdict::Warn]
                .into_iter()
                .flat_map(|verdict| problems_with_verdict(&checks, verdict)),
        );
        notes.extend(prober.credentials.identity().err());
        if prober.view.security.is_plain() {
            return notes;
        }
        let members = prober.view.members.iter();
        let (foreign, plaintext, logins, refusals) = tokio::join!(
            join_all(members.map(|member| self.foreign_certificate_note(prober, member))),
            self.find_plaintext_clients(&prober.view),
            tokio::time::timeout(NOTES_WITHIN, self.compare_logins(prober)),
            self.refused_clients_note(prober)
        );
        notes.extend(foreign.into_iter().flatten().chain(plaintext));
        let logins = logins.ok().flatten().unwrap_or_default();
        notes.extend(unlisted_login_note(&logins));
        for (login, change) in logins.changes {
            let cause = format!("login {login} differs from the inventory or the secrets");
            let help = format!("`sdtd deploy` will {change}");
            notes.push(Problem::new(ErrorCode::ClientRefused, cause).with_help(help));
        }
        notes.extend(refusals);
        notes
    }

    /// Reads an instance's certificate from its host, and returns a note if the cluster's authority did not issue it.
    /// Only the certificate leaves the host, not the key in the same file.
    async fn foreign_certificate_note(
        &self,
        prober: &Prober,
        member: &InstanceView,
    ) -> Option<Problem> {
        let identity = prober.credentials.identity().ok()??;
        let path = certificate_paths(&self.cluster, member).key;
        let script = format!(
            "sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' {} 2>/dev/null",
            quote(&path)
        );
        let mut pem = String::new();
        let host = self.connected_hosts.get(&member.id.host)?;
        host.run_script(&script, NOTES_WITHIN, &mut |line| {
            pem += &format!("{line}\n")
        })
        .await
        .ok()?;
        (!pem.is_empty() && identity.is_foreign_certificate(&pem)).then(|| {
            let id = &member.id;
            let cause = format!("the certificate of {id} is not from the cluster's authority");
            let help = format!(
                "run `sdtd stop --only {id}`, delete {path} on its host, and run `sdtd deploy`"
            );
            Problem::new(ErrorCode::ForeignCertificate, cause).with_help(help)
        })
    }

    /// Probes all instances, and returns one note that lists the clients refused lately; `None` if there are none.
    async fn refused_clients_note(&self, prober: &Prober) -> Option<Problem> {
        let members = prober.view.members.iter();
        let found = join_all(members.map(|member| self.find_refused_clients(prober, member))).await;
        let lines: Vec<String> = found.into_iter().flatten().collect();
        let note = Problem::new(ErrorCode::ClientRefused, "clients were refused lately");
        let help = "compare their settings with `sdtd users show NAME`, and their permissions with `sdtd users list`";
        (!lines.is_empty()).then(|| note.with_log(lines).with_help(help))
    }

    /// Probes an instance, and describes the clients it refused lately; `None` if there are none, or it can't tell.
    async fn find_refused_clients(&self, prober: &Prober, member: &InstanceView) -> Option<String> {
        let tls = self
            .catalog
            .role_spec(&member.id.service, &member.id.role)?
            .tls
            .as_ref()?;
        let probe = tls
            .refused_clients
            .as_ref()
            .filter(|_| prober.view.is_host_reachable(member))?;
        match prober.probe_instance(probe, member).await {
            ProbeAnswer::NotYet(clients) => Some(format!("{}: {clients}", member.id)),
            _ => None,
        }
    }

    /// Returns the first service that can manage users, with the driver action for them; `None` if there is none.
    fn user_service(&self) -> Option<(&ServiceName, &DriverAction)> {
        self.cluster.services.keys().find_map(|name| {
            Some((
                name,
                self.catalog
                    .service_folder(name)?
                    .descriptor
                    .security
                    .users
                    .as_ref()?,
            ))
        })
    }

    /// Asks the service how its logins differ from the inventory; `None` without security or an answer.
    async fn compare_logins(&self, prober: &Prober) -> Option<LoginComparison> {
        let (service, action) = self
            .user_service()
            .filter(|_| !prober.view.security.is_plain())?;
        let users = self.drivers.get(&action.driver)?.users()?;
        users
            .compare_logins(
                prober.driver_request(&action.action, service, None),
                &self.cluster.security.logins,
            )
            .await
            .ok()
    }
}

impl RequestPlanner<'_> {
    /// Asks the service, and returns the changes that logins and monitors need, and a note on unlisted logins.
    /// If the service can't be asked yet, each login is compared when its change is applied.
    pub(super) async fn plan_logins(&self) -> (Vec<ResourceChange>, Option<Problem>) {
        let session = self.session;
        let Some((service, action)) = session.user_service() else {
            return (Vec::new(), None);
        };
        if final_security_state(self.input()).is_plain() {
            return (Vec::new(), None);
        }
        let prober = self.create_prober();
        let found = session.compare_logins(&prober).await;
        let mut changes = Vec::new();
        for (login, permissions) in &session.cluster.security.logins {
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
}

/// Refuses to finalize turning TLS on or off until all instances are in the phase in which clients can switch over.
fn check_programs_could_move(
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

/// Describes the logins that the inventory does not list; `None` if there are none.
fn unlisted_login_note(logins: &LoginComparison) -> Option<Problem> {
    let first = logins.unlisted.first()?;
    let names = Vec::from_iter(logins.unlisted.iter().map(String::as_str)).join(", ");
    Some(
        Problem::new(
            ErrorCode::UnknownLogin,
            format!("these logins still work, but are not in the inventory: {names}"),
        )
        .with_help(format!("`sdtd users delete {first}` deletes one")),
    )
}
