//! Reads the state of security from the records, and checks the running cluster for problems.

use std::time::Duration;

use futures_util::future::join_all;
use tracing::debug;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::{LoginComparison, ProbeAnswer};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::format::shell::quote;
use sdtd_model::id::ServiceName;
use sdtd_model::unix_time_seconds;
use sdtd_plan::{
    CheckVerdict, HostCheck, certificate_checks, certificate_paths, pending_security_notes,
    problems_with_verdict,
};
use sdtd_plan_model::InstanceView;

use crate::fleet::sudo::is_password_variable;
use crate::observed::Observed;
use crate::session::Session;
use crate::verify::Prober;

use super::plaintext_clients::find_plaintext_clients;

/// How long the queries to services for [`security_notes`] may take.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the values of the secret variables that may be rendered into files.
pub(super) fn secret_values(session: &Session) -> Vec<String> {
    // The sudo password is never rendered into a file. It may be a common word such as `server`, so
    // leave it out: storing it must not change a plan.
    let variables = session.secrets.variables.iter();
    variables
        .filter(|(name, _)| !is_password_variable(name))
        .map(|(_, value)| value.clone())
        .collect()
}

/// Checks the hosts' clocks and certificates by their facts, if the inventory has `security:`.
#[must_use]
pub fn check_certificates(session: &Session, observed: &Observed) -> Vec<HostCheck> {
    if observed.cluster.security.is_unset() {
        return Vec::new();
    }
    certificate_checks(
        session.plan_input(observed),
        &session.cluster_view(observed),
        unix_time_seconds(),
    )
}

/// Returns the problems of the cluster's security: pending steps, certificates, logins, and
/// clients that use plaintext or were refused.
pub async fn security_notes(
    session: &Session,
    observed: &Observed,
    prober: &Prober,
) -> Vec<Problem> {
    let Some(recorded) = observed.state.security() else {
        return Vec::new();
    };

    let mut notes = match recorded.previous {
        None => pending_security_notes(&observed.cluster.security),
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

    let checks = check_certificates(session, observed);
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
        join_all(members.map(|member| foreign_certificate_note(observed, prober, member))),
        find_plaintext_clients(session, &prober.view),
        tokio::time::timeout(QUERY_TIMEOUT, compare_logins(session, prober)),
        refused_clients_note(session, prober)
    );
    notes.extend(foreign.into_iter().flatten().chain(plaintext));

    if logins.is_err() {
        debug!("the logins were not compared in time");
    }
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

/// Returns a note if the cluster's authority did not issue an instance's certificate.
async fn foreign_certificate_note(
    observed: &Observed,
    prober: &Prober,
    member: &InstanceView,
) -> Option<Problem> {
    let identity = prober.credentials.identity().ok()??;
    let path = certificate_paths(&observed.cluster, member).key;

    // Only the certificate leaves the host, not the key in the same file.
    let script = format!(
        "sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' {} 2>/dev/null",
        quote(&path)
    );
    let mut pem = String::new();
    let host = prober.connected_hosts.get(&member.id.host)?;
    host.run_script(&script, QUERY_TIMEOUT, &mut |line| {
        pem += &format!("{line}\n")
    })
    .await
    .inspect_err(|error| debug!(instance = %member.id, %error, "could not read a certificate"))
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

async fn refused_clients_note(session: &Session, prober: &Prober) -> Option<Problem> {
    let members = prober.view.members.iter();
    let found = join_all(members.map(|member| find_refused_clients(session, prober, member))).await;
    let lines: Vec<String> = found.into_iter().flatten().collect();
    let note = Problem::new(ErrorCode::ClientRefused, "clients were refused lately");
    let help = "compare their settings with `sdtd users show NAME`, and their permissions with `sdtd users list`";
    (!lines.is_empty()).then(|| note.with_log(lines).with_help(help))
}

/// Describes the clients that an instance has refused lately; `None` also if it can't tell.
async fn find_refused_clients(
    session: &Session,
    prober: &Prober,
    member: &InstanceView,
) -> Option<String> {
    let catalog = &session.config.catalog;
    let role = catalog.role_spec(&member.id.service, &member.id.role)?;
    let tls = role.tls.as_ref()?;
    let probe = tls
        .refused_clients
        .as_ref()
        .filter(|_| prober.view.is_host_reachable(member))?;
    match prober.probe_instance(probe, member).await {
        ProbeAnswer::NotYet(clients) => Some(format!("{}: {clients}", member.id)),
        _ => None,
    }
}

/// Returns the first service that can manage users, with the driver action for them.
pub(crate) fn user_service(session: &Session) -> Option<(&ServiceName, &DriverAction)> {
    session.inventory.services.keys().find_map(|name| {
        let folder = session.config.catalog.service_folder(name)?;
        Some((name, folder.descriptor.topics.as_ref()?))
    })
}

/// Compares the service's logins with the inventory; `None` without security or a response.
pub(crate) async fn compare_logins(session: &Session, prober: &Prober) -> Option<LoginComparison> {
    let (service, action) = user_service(session).filter(|_| !prober.view.security.is_plain())?;
    let users = session.config.drivers.get(&action.driver)?.users()?;
    users
        .compare_logins(
            prober.driver_request(&action.action, service, None),
            &session.inventory.security.logins,
        )
        .await
        .inspect_err(
            |problem| debug!(%service, cause = problem.cause, "could not compare the logins"),
        )
        .ok()
}

/// Describes the logins that the inventory does not list; `None` if there are none.
pub(crate) fn unlisted_login_note(logins: &LoginComparison) -> Option<Problem> {
    let first = logins.unlisted.first()?;
    let names: Vec<&str> = logins.unlisted.iter().map(String::as_str).collect();
    let names = names.join(", ");
    let cause = format!("these logins still work, but are not in the inventory: {names}");
    let help = format!("`sdtd users delete {first}` deletes one");
    Some(Problem::new(ErrorCode::UnknownLogin, cause).with_help(help))
}
