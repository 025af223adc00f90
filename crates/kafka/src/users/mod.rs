//! Client logins: a SCRAM credential (KIP-554) and ACLs for each.
//!
//! Brokers do not reveal a password, so it is compared by authenticating with it. A change reaches
//! each broker separately, so every broker is polled until it has the change.

mod acls;
mod client_settings;
mod scram;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
};

use sdtd_driver::messaging::{MessageClient, Messaging};
use sdtd_driver::{ClientAccess, DriverRequest, LoginComparison, Users};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{LoginName, ServiceName};
use sdtd_model::security::LoginPermissions;
use sdtd_plan_model::{InstanceView, MonitorAccess};

use crate::admin::KafkaClient;
use crate::driver::KafkaDriver;
use crate::members::{REGISTRATION_TIMEOUT, brokers_of, client_of_brokers, client_of_service};
use crate::wire::{
    BrokerError, BrokerRefusal, Result, check_error_code, check_refusals, to_str_bytes,
};

use scram::{ITERATIONS, LoginDialer, salt_password};

/// The name of the brokers' port with SASL authentication.
const SECURE_PORT_NAME: &str = "secure";
/// The protocol's number of SCRAM-SHA-512.
const SCRAM_SHA_512: i8 = 2;

#[async_trait]
impl Users for KafkaDriver {
    async fn compare_logins(
        &self,
        request: DriverRequest<'_>,
        wanted: &BTreeMap<LoginName, LoginPermissions>,
    ) -> Result<LoginComparison, Problem> {
        Ok(compare_at_brokers(request, &reachable_brokers(request), wanted).await?)
    }

    /// Removes the ACLs first: without them, the login's open connections can do nothing.
    async fn delete_login(&self, request: DriverRequest<'_>, login: &str) -> Result<(), Problem> {
        let client = client_of_service(request);
        acls::set_entries(&client, login, &BTreeSet::new()).await?;

        if fetch_logins(&client).await?.contains(login) {
            let deletion = ScramCredentialDeletion::default()
                .with_name(to_str_bytes(login))
                .with_mechanism(SCRAM_SHA_512);
            let request =
                AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]);
            send_password_changes(&client, &request).await?;
        }

        wait_for_each_broker(request, &BTreeMap::new(), |found| {
            !found.unlisted.contains(login)
        })
        .await?;
        Ok(())
    }

    async fn log_in(
        &self,
        request: DriverRequest<'_>,
        login: &LoginName,
    ) -> Result<Arc<dyn MessageClient>, Problem> {
        let dialer = login_dialer(request, login)?;
        if !is_password_accepted(&dialer, &reachable_brokers(request)).await? {
            let cause =
                format!("the brokers refuse the password that the secrets have for `{login}`");
            return Err(Problem::new(ErrorCode::ClientRefused, cause).with_help(
                "correct it in the secrets, or run `sdtd deploy` to give it to the brokers",
            ));
        }

        let mut brokers = self.list_brokers(request);
        for broker in &mut brokers {
            broker.port = request
                .view
                .find_instance(&broker.instance)
                .and_then(|instance| instance.port_for_probes(SECURE_PORT_NAME))
                .unwrap_or_default();
        }
        Ok(self.create_client(Arc::new(dialer), &brokers))
    }

    fn login_endpoint(&self, instance: &InstanceView) -> Option<String> {
        Some(format!(
            "{}:{}",
            instance.address,
            instance.ports.get(SECURE_PORT_NAME)?
        ))
    }

    fn client_settings(&self, access: &ClientAccess) -> BTreeMap<&'static str, String> {
        client_settings::settings_by_client(access)
    }
}

/// Gives a login its permissions and its password from the secrets, and waits until each broker has
/// both.
pub(super) async fn apply_login(
    request: DriverRequest<'_>,
    login: &LoginName,
    permissions: &LoginPermissions,
) -> Result<()> {
    let client = client_of_service(request);
    let dialer =
        login_dialer(request, login).map_err(|problem| BrokerError::Unsafe(problem.cause))?;

    acls::set_entries(&client, login.as_str(), &acls::wanted_entries(permissions)).await?;

    if !is_password_accepted(&dialer, &reachable_brokers(request)).await? {
        let salt = uuid::Uuid::new_v4().into_bytes().to_vec();
        let salted_password = salt_password(&dialer.password, &salt, ITERATIONS).to_vec();
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(to_str_bytes(login.as_str()))
            .with_mechanism(SCRAM_SHA_512)
            .with_iterations(ITERATIONS.get().cast_signed())
            .with_salted_password(salted_password.into())
            .with_salt(salt.into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
        send_password_changes(&client, &request).await?;
    }

    let wanted = BTreeMap::from([(login.clone(), permissions.clone())]);
    wait_for_each_broker(request, &wanted, |found| found.changes.is_empty()).await
}

/// Sets the ACLs of a monitoring service's certificate user according to `access`, and waits until
/// brokers have them.
pub(super) async fn apply_monitor_access(
    request: DriverRequest<'_>,
    service: &ServiceName,
    access: MonitorAccess,
) -> Result<()> {
    let client = client_of_service(request);
    let entries = acls::monitor_entries(access);
    acls::set_entries(&client, &certificate_user(service), &entries).await?;

    wait_for_each_broker(request, &BTreeMap::new(), |found| {
        !found.outdated_monitors.contains(service)
    })
    .await
}

/// Returns `CN=SERVICE`, the user name under which brokers know a service's instances by their
/// certificates.
fn certificate_user(service: &ServiceName) -> String {
    format!("CN={service}")
}

/// Waits until `is_done` holds at each reachable broker, for up to a minute each.
async fn wait_for_each_broker(
    request: DriverRequest<'_>,
    wanted: &BTreeMap<LoginName, LoginPermissions>,
    is_done: impl Fn(&LoginComparison) -> bool,
) -> Result<()> {
    let client = client_of_service(request);
    for broker in reachable_brokers(request) {
        let describe_timeout = || format!("{} does not have the change", broker.id);
        client
            .poll_until_found(REGISTRATION_TIMEOUT, describe_timeout, || async {
                let found = compare_at_brokers(request, &[broker], wanted).await?;
                Ok(is_done(&found).then_some(()))
            })
            .await?;
    }
    Ok(())
}

fn reachable_brokers(request: DriverRequest<'_>) -> Vec<&InstanceView> {
    brokers_of(request)
        .filter(|broker| request.view.is_host_reachable(broker))
        .collect()
}

/// Compares the wanted logins with those at the first of these brokers that responds.
async fn compare_at_brokers(
    request: DriverRequest<'_>,
    brokers: &[&InstanceView],
    wanted: &BTreeMap<LoginName, LoginPermissions>,
) -> Result<LoginComparison> {
    let client = client_of_brokers(request, brokers.iter().copied());
    // The wanted logins are removed from both collections, so that the unlisted logins remain.
    let mut unlisted = fetch_logins(&client).await?;
    let mut entries = acls::fetch_entries(&client).await?;

    let mut changes = BTreeMap::new();
    for (login, permissions) in wanted {
        let mut parts = Vec::new();
        match login_dialer(request, login) {
            _ if !unlisted.remove(login.as_str()) => parts.push("create it".to_owned()),
            Ok(dialer) if is_password_accepted(&dialer, brokers).await? => {}
            _ => parts.push("change its password to that in the secrets".to_owned()),
        }

        let present = entries.remove(login.as_str()).unwrap_or_default();
        let wanted = acls::wanted_entries(permissions);
        for entry in wanted.difference(&present) {
            parts.push(format!("allow {entry}"));
        }
        for entry in present.difference(&wanted) {
            parts.push(format!("forbid {entry}"));
        }

        if !parts.is_empty() {
            changes.insert(login.clone(), parts.join(", "));
        }
    }

    let mut outdated_monitors = BTreeSet::new();
    for (service, access) in request.view.list_monitors() {
        if entries.remove(&certificate_user(service)) != Some(acls::monitor_entries(access)) {
            outdated_monitors.insert(service.clone());
        }
    }

    unlisted.extend(entries.into_keys());
    Ok(LoginComparison {
        changes,
        unlisted,
        outdated_monitors,
    })
}

fn login_dialer(request: DriverRequest<'_>, login: &LoginName) -> Result<LoginDialer, Problem> {
    Ok(LoginDialer {
        inner: Arc::clone(request.dialer),
        login: login.clone(),
        password: request.credentials.secrets.password_of(login)?.to_owned(),
    })
}

/// Authenticates at the first broker that responds, and returns whether it accepts the password;
/// fails if no broker responds.
async fn is_password_accepted(dialer: &LoginDialer, brokers: &[&InstanceView]) -> Result<bool> {
    let mut failures = Vec::new();
    for broker in brokers {
        let port = broker.port_for_probes(SECURE_PORT_NAME).unwrap_or_default();
        match dialer.authenticate(&broker.address, port).await {
            Ok(_) => return Ok(true),
            Err(error)
                if error.is_refused_only_with(&[ResponseError::SaslAuthenticationFailed]) =>
            {
                return Ok(false);
            }
            Err(error) => failures.push(error),
        }
    }
    Err(BrokerError::NoBroker(failures))
}

async fn fetch_logins(client: &KafkaClient) -> Result<BTreeSet<String>> {
    let response = client
        .send_to_any(&DescribeUserScramCredentialsRequest::default().with_users(None))
        .await?;
    check_error_code(
        "logins",
        response.error_code,
        response.error_message.as_deref(),
    )?;

    let usable = response.results.iter().filter(|user| {
        user.credential_infos
            .iter()
            .any(|info| info.mechanism == SCRAM_SHA_512)
    });
    Ok(usable.map(|user| user.user.to_string()).collect())
}

async fn send_password_changes(
    client: &KafkaClient,
    request: &AlterUserScramCredentialsRequest,
) -> Result<()> {
    client
        .send_to_controller(request, i16::MAX, |response| {
            check_refusals(response.results.iter().map(|result| {
                BrokerRefusal::from_code(
                    result.user.to_string(),
                    result.error_code,
                    result.error_message.as_deref(),
                )
            }))
        })
        .await
}
