//! Runs a probe on an instance, on a role or on a service.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use regex_lite::Regex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tracing::{debug, trace};

use sdtd_catalog::Probe;
use sdtd_catalog::descriptor::HttpMethod;
use sdtd_driver::{AnswerCache, DriverRegistry, DriverRequest, ProbeAnswer};
use sdtd_host::{ConnectedHosts, HostError};
use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_model::id::{RoleName, ServiceName};
use sdtd_plan_model::{ClusterView, InstanceView};
use sdtd_security::{ClusterSecrets, Credentials};

use super::http::{HttpRequest, HttpResponse};

/// The timeout for connecting, and again for the response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long one host may try to connect to another that sdtd can't reach, and that is probably off.
const ABSENT_HOST_DIAL_TIMEOUT: Duration = Duration::from_millis(700);
/// The maximum number of bytes that are read from a response.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// The maximum size of an HTTP body that is shown as the reason of a failed probe.
const MAX_REASON_BYTES: usize = 500;

/// Checks instances and services with probes, through the connected hosts.
#[derive(Clone)]
pub struct Prober {
    /// The instances of the cluster, with their ports and addresses.
    pub view: Arc<ClusterView>,
    /// The connections to the hosts.
    pub connected_hosts: ConnectedHosts,
    /// The clients for services' own protocols.
    pub drivers: DriverRegistry,
    /// The secrets, and sdtd's certificate for the view's security state.
    pub credentials: Arc<Credentials>,
    dialer: Arc<dyn Dialer>,
    /// A cache of services' responses, which several probes share.
    shared: Option<Arc<AnswerCache>>,
    /// The factor by which the timeouts of hooks and requests are multiplied.
    pub patience: u32,
}

impl Prober {
    /// Creates a prober for a view of the cluster. With TLS, it issues itself a client certificate.
    #[must_use]
    pub fn new(
        view: Arc<ClusterView>,
        connected_hosts: ConnectedHosts,
        drivers: DriverRegistry,
        secrets: ClusterSecrets,
    ) -> Self {
        let credentials = Credentials::new(secrets, &view.security);
        Self::from_credentials(view, connected_hosts, drivers, credentials)
    }

    /// Creates a prober that connects with these credentials, instead of issuing a certificate.
    #[must_use]
    pub fn from_credentials(
        view: Arc<ClusterView>,
        connected_hosts: ConnectedHosts,
        drivers: DriverRegistry,
        credentials: Credentials,
    ) -> Self {
        let credentials = Arc::new(credentials);
        let dialer = Arc::new(ClusterDialer {
            view: Arc::clone(&view),
            credentials: Arc::clone(&credentials),
            connected_hosts: connected_hosts.clone(),
            patience: 1,
        });
        Self {
            view,
            connected_hosts,
            drivers,
            dialer,
            shared: None,
            credentials,
            patience: 1,
        }
    }

    /// Multiplies the timeouts of hooks and network requests by `patience`.
    #[must_use]
    pub fn with_patience(self, patience: u32) -> Self {
        let dialer = Arc::new(ClusterDialer {
            view: Arc::clone(&self.view),
            credentials: Arc::clone(&self.credentials),
            connected_hosts: self.connected_hosts.clone(),
            patience,
        });
        Self {
            patience,
            dialer,
            ..self
        }
    }

    /// Returns a prober with the same hosts and drivers for another view of the cluster.
    #[must_use]
    pub fn with_view(&self, view: ClusterView) -> Self {
        Self::new(
            Arc::new(view),
            self.connected_hosts.clone(),
            self.drivers.clone(),
            self.credentials.secrets.clone(),
        )
        .with_patience(self.patience)
    }

    /// Returns a prober that sends each request to a service once, and shares the response among
    /// its probes.
    ///
    /// Use it for a single snapshot of the cluster, and not for gates, which need fresh responses.
    #[must_use]
    pub fn with_shared_answers(&self) -> Self {
        Self {
            shared: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// Runs a probe once on an instance.
    pub async fn probe_instance(&self, probe: &Probe, member: &InstanceView) -> ProbeAnswer {
        let answer = self.run_probe(probe, member).await;
        trace!(instance = %member.id, %probe, ?answer, "a probe answered");
        answer
    }

    async fn run_probe(&self, probe: &Probe, member: &InstanceView) -> ProbeAnswer {
        match probe {
            Probe::Tcp(port) => self.probe_tcp(member, port).await,
            Probe::Http {
                port,
                path,
                method,
                status,
                pattern,
                otherwise,
            } => {
                let answer = self.request_http(member, port, *method, path).await;
                answer.map_or_else(ProbeAnswer::NotYet, |response| {
                    check_http_response(
                        &response,
                        *status,
                        pattern.as_deref(),
                        otherwise.as_deref(),
                    )
                })
            }
            Probe::Send {
                port,
                text: sent,
                pattern,
                otherwise,
            } => {
                let text = match self.send_and_read(member, port, sent.as_bytes()).await {
                    Ok(text) => text,
                    Err(why) => return ProbeAnswer::NotYet(why),
                };
                match_pattern(&text, pattern).unwrap_or_else(|| {
                    let first_line = text.lines().next().unwrap_or("nothing");
                    let meaning = otherwise.clone();
                    ProbeAnswer::NotYet(
                        meaning.unwrap_or(format!("`{probe}` answers `{first_line}`")),
                    )
                })
            }
            Probe::Exec { hook, within } => self.probe_hook(member, hook, *within).await,
            Probe::Quorum => self.probe_quorum_healthy(member).await,
            Probe::QuorumOfOthers => self.probe_quorum_without(member).await,
            Probe::QuorumLeader => self.probe_quorum_leader(member).await,
            Probe::Others(probe) => self.probe_peers(probe, member).await,
            Probe::AnyOf(probes) => self.probe_any_of(probes, member).await,
            Probe::AnyOfRole { role, probe } => self.probe_any_of_role(role, probe, member).await,
            Probe::Driver(_) => {
                self.probe_driver(probe, &member.id.service, Some(member))
                    .await
            }
        }
    }

    /// If no probe passes, returns the result of the first probe.
    async fn probe_any_of(&self, probes: &[Probe], member: &InstanceView) -> ProbeAnswer {
        let mut first = None;
        for probe in probes {
            let answer = Box::pin(self.probe_instance(probe, member)).await;
            if answer.is_yes() {
                return answer;
            }
            first.get_or_insert(answer);
        }
        first.unwrap_or(ProbeAnswer::Yes(None))
    }

    /// Yes if the probe holds on any member of `role`; broken only if it is broken on all.
    async fn probe_any_of_role(
        &self,
        role: &RoleName,
        probe: &Probe,
        member: &InstanceView,
    ) -> ProbeAnswer {
        let mut not_yet = None;
        let mut broken = None;
        let members = self.view.instances_of_service(&member.id.service);
        for other in members.filter(|other| &other.id.role == role) {
            match Box::pin(self.probe_instance(probe, other)).await {
                yes @ ProbeAnswer::Yes(_) => return yes,
                ProbeAnswer::NotYet(why) => not_yet.get_or_insert(format!("{}: {why}", other.id)),
                ProbeAnswer::Broken(why) => broken.get_or_insert(format!("{}: {why}", other.id)),
            };
        }

        match (not_yet, broken) {
            (Some(why), _) => ProbeAnswer::NotYet(why),
            (None, Some(why)) => ProbeAnswer::Broken(why),
            (None, None) => ProbeAnswer::NotYet(format!("{role} has no members")),
        }
    }

    /// Yes if the probe holds on all other members of the instance's role.
    async fn probe_peers(&self, probe: &Probe, member: &InstanceView) -> ProbeAnswer {
        let peers = self
            .view
            .peers(member)
            .filter(|other| other.id != member.id);
        for other in peers {
            match Box::pin(self.probe_instance(probe, other)).await {
                ProbeAnswer::Yes(_) => {}
                ProbeAnswer::NotYet(why) => {
                    return ProbeAnswer::NotYet(format!("{}: {why}", other.id));
                }
                ProbeAnswer::Broken(why) => {
                    return ProbeAnswer::Broken(format!("{}: {why}", other.id));
                }
            }
        }
        ProbeAnswer::Yes(None)
    }

    /// Runs a probe for a whole service: a driver's probe by its driver, any other on the first
    /// instance whose host is on.
    pub async fn probe_service(&self, probe: &Probe, service: &ServiceName) -> ProbeAnswer {
        let answer = match probe {
            Probe::Driver(_) => self.probe_driver(probe, service, None).await,
            other => match self
                .view
                .instances_of_service(service)
                .min_by_key(|member| !self.view.is_host_reachable(member))
            {
                Some(first) => self.probe_instance(other, first).await,
                None => ProbeAnswer::Broken(format!("{service} has no instances")),
            },
        };
        debug!(%service, %probe, ?answer, "a probe answered");
        answer
    }

    /// Runs a probe on an instance that will be stopped together with `companions`. Only a driver's
    /// probe considers them.
    pub async fn probe_with_companions(
        &self,
        probe: &Probe,
        member: &InstanceView,
        companions: &[&InstanceView],
    ) -> ProbeAnswer {
        let Probe::Driver(action) = probe else {
            return self.probe_instance(probe, member).await;
        };
        let Some(driver) = self.drivers.get(&action.driver) else {
            return self.probe_instance(probe, member).await;
        };

        let driver_request = self.driver_request(&action.action, &member.id.service, Some(member));
        let answer = driver
            .probe(DriverRequest {
                companions,
                ..driver_request
            })
            .await;
        debug!(instance = %member.id, %probe, ?answer, "a probe with companions answered");
        answer
    }

    async fn probe_driver(
        &self,
        probe: &Probe,
        service: &ServiceName,
        member: Option<&InstanceView>,
    ) -> ProbeAnswer {
        let Probe::Driver(action) = probe else {
            return ProbeAnswer::Broken("this probe needs a driver".to_owned());
        };
        let Some(driver) = self.drivers.get(&action.driver) else {
            return ProbeAnswer::Broken(format!("there is no driver `{}`", action.driver));
        };
        driver
            .probe(self.driver_request(&action.action, service, member))
            .await
    }

    /// Creates a request to a driver, about a service or one of its instances.
    #[must_use]
    pub fn driver_request<'a>(
        &'a self,
        action: &'a str,
        service: &'a ServiceName,
        member: Option<&'a InstanceView>,
    ) -> DriverRequest<'a> {
        DriverRequest {
            action,
            view: &self.view,
            service,
            member,
            companions: &[],
            dialer: &self.dialer,
            credentials: &self.credentials,
            shared: self.shared.as_deref(),
        }
    }

    /// Returns the dialer for the addresses that services advertise. It adds TLS on TLS ports.
    #[must_use]
    pub fn dialer(&self) -> &dyn Dialer {
        self.dialer.as_ref()
    }

    /// Opens a stream to a named port of an instance, through the instance's host.
    async fn open_port(&self, member: &InstanceView, port: &str) -> Result<BoxedStream, String> {
        let number = member
            .port_for_probes(port)
            .ok_or_else(|| format!("there is no port `{port}`"))?;
        let remote = self
            .connected_hosts
            .get(&member.id.host)
            .ok_or("its host is not connected")?;

        let dialled = tokio::time::timeout(
            PROBE_TIMEOUT * self.patience,
            remote.dial(&member.local_address, number),
        )
        .await;
        match dialled {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                Err(format!("nothing listens on port `{port}`"))
            }
            Ok(Err(error)) => Err(format!("port {number} does not answer: {error}")),
            Err(_) => Err(format!("port {number} does not answer")),
        }
    }

    async fn probe_tcp(&self, member: &InstanceView, port: &str) -> ProbeAnswer {
        match self.open_port(member, port).await {
            Err(why) => ProbeAnswer::NotYet(why),
            Ok(_) => ProbeAnswer::Yes(None),
        }
    }

    /// Returns up to 1 MiB of the response, as text. An empty response is an error.
    async fn send_and_read(
        &self,
        member: &InstanceView,
        port: &str,
        send: &[u8],
    ) -> Result<String, String> {
        self.talk_to_port(member, port, |mut stream| async move {
            stream.write_all(send).await?;
            stream.flush().await?;

            let mut bytes = Vec::new();
            let mut stream = stream.take(MAX_RESPONSE_BYTES as u64);
            stream.read_to_end(&mut bytes).await?;
            let text = String::from_utf8_lossy(&bytes).into_owned();
            Ok((!text.is_empty()).then_some(text))
        })
        .await
    }

    async fn request_http(
        &self,
        member: &InstanceView,
        port: &str,
        method: HttpMethod,
        path: &str,
    ) -> Result<HttpResponse, String> {
        let request = HttpRequest {
            method,
            host: &member.address,
            path,
            bearer_token: None,
            body_limit: MAX_RESPONSE_BYTES,
        };
        self.talk_to_port(member, port, |stream| async move {
            match request.send(stream).await {
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => Ok(None),
                response => response.map(Some),
            }
        })
        .await
    }

    /// Connects to an instance's port, with TLS if it has that, and gives `talk` a limited time.
    /// `talk` returns `None` if the instance closes the connection without a response.
    async fn talk_to_port<T, F: Future<Output = io::Result<Option<T>>>>(
        &self,
        member: &InstanceView,
        port: &str,
        talk: impl FnOnce(BoxedStream) -> F,
    ) -> Result<T, String> {
        let mut stream = self.open_port(member, port).await?;
        let work = async {
            if member.tls_ports.contains_key(port) {
                stream = self.credentials.start_tls(stream).await?;
            }
            talk(stream).await
        };
        match tokio::time::timeout(PROBE_TIMEOUT * self.patience, work).await {
            Ok(Ok(None)) => Err(format!("port `{port}` sends an empty answer")),
            Ok(Ok(Some(answer))) => Ok(answer),
            Ok(Err(error)) => Err(format!("port `{port}`: {error}")),
            Err(_) => Err(format!(
                "port `{port}` does not answer within {} s",
                (PROBE_TIMEOUT * self.patience).as_secs()
            )),
        }
    }

    fn hook_timeout(&self, seconds: u64) -> Duration {
        Duration::from_secs(seconds) * self.patience
    }

    /// Exit code 0 is yes, 1 is not yet, and any other is broken. The hook's last line is the value
    /// or the reason.
    async fn probe_hook(&self, member: &InstanceView, hook: &str, within: u64) -> ProbeAnswer {
        let Some(remote) = self.connected_hosts.get(&member.id.host) else {
            return ProbeAnswer::NotYet("its host is not connected".to_owned());
        };

        let within = self.hook_timeout(within);
        let answer = match remote.run_hook(member, hook, within).await {
            Ok(answer) => answer,
            Err(error @ HostError::TimedOut(_)) => {
                return ProbeAnswer::NotYet(format!("{hook}: {error}"));
            }
            Err(error) => return ProbeAnswer::NotYet(error.to_string()),
        };

        let last = answer.lines.last().cloned();
        match answer.code {
            Some(0) => ProbeAnswer::Yes(last),
            Some(1) => ProbeAnswer::NotYet(
                last.unwrap_or_else(|| format!("{hook} reports that it is not ready yet")),
            ),
            code => {
                let output = &answer.lines;
                debug!(instance = %member.id, hook, code, ?output, "a hook is broken");
                ProbeAnswer::Broken(last.unwrap_or_else(|| format!("{hook} ended with {code:?}")))
            }
        }
    }
}

/// Returns `Yes` with the first capture group, or else the whole match; `None` without a match.
pub(super) fn match_pattern(text: &str, pattern: &str) -> Option<ProbeAnswer> {
    let pattern = match Regex::new(pattern) {
        Ok(pattern) => pattern,
        Err(error) => {
            return Some(ProbeAnswer::Broken(format!(
                "the pattern of its probe is not valid: {error}"
            )));
        }
    };

    let found = pattern.captures(text)?;
    let value = found
        .get(1)
        .or_else(|| found.get(0))
        .map(|m| m.as_str().to_owned());
    Some(ProbeAnswer::Yes(value))
}

/// Returns yes if an HTTP response has this status and its body matches the pattern, else not yet.
fn check_http_response(
    response: &HttpResponse,
    status: u16,
    pattern: Option<&str>,
    otherwise: Option<&str>,
) -> ProbeAnswer {
    let HttpResponse {
        status_line, body, ..
    } = response;
    if response.status != status {
        // One line of plain text is the service's own reason, which says more than the status.
        let is_reason =
            response.is_plain_text && body.lines().count() == 1 && body.len() <= MAX_REASON_BYTES;
        let answer = if is_reason { body.trim() } else { status_line };
        return ProbeAnswer::NotYet(format!("it answers `{answer}`"));
    }
    match pattern {
        None => ProbeAnswer::Yes(None),
        Some(pattern) => match_pattern(body, pattern).unwrap_or_else(|| {
            ProbeAnswer::NotYet(match otherwise {
                Some(meaning) => meaning.to_owned(),
                None => format!(
                    "it answers, but does not say that it is ready (sdtd looks for `{pattern}`)"
                ),
            })
        }),
    }
}

/// Connects to the addresses that services advertise, which this machine may not reach itself. So
/// it goes through the hosts that they run on, with TLS on TLS ports.
struct ClusterDialer {
    credentials: Arc<Credentials>,
    view: Arc<ClusterView>,
    connected_hosts: ConnectedHosts,
    patience: u32,
}

#[async_trait]
impl Dialer for ClusterDialer {
    async fn dial(&self, host: &str, port: u16) -> io::Result<BoxedStream> {
        let mut all = self.view.members.iter().chain(&self.view.leaving);
        let member = all.find(|m| m.address == host);
        let known = member.and_then(|m| {
            Some((
                self.connected_hosts.get(&m.id.host)?,
                m.local_address.as_str(),
            ))
        });
        let stream = match known {
            Some((remote, address)) => remote.dial(address, port).await,
            None if self.is_probably_off(host) => self.dial_absent_host(host, port).await,
            None => self.dial_from_any(host, port).await,
        }?;

        // An address that no member has may be the former address of any member.
        let mut candidates = self
            .view
            .members
            .iter()
            .chain(&self.view.leaving)
            .filter(|m| member.is_none() || m.address == host);
        if candidates.any(|m| m.tls_ports.values().any(|tls_port| *tls_port == port)) {
            return self.credentials.start_tls(stream).await;
        }
        Ok(stream)
    }

    fn is_probably_off(&self, host: &str) -> bool {
        self.find_absent_member(host).is_some()
    }

    fn patience(&self) -> u32 {
        self.patience
    }
}

impl ClusterDialer {
    fn find_absent_member(&self, address: &str) -> Option<&InstanceView> {
        let mut members = self.view.members.iter().chain(&self.view.leaving);
        members.find(|member| member.address == address && !self.view.is_host_reachable(member))
    }

    /// Other hosts may still reach a host that sdtd can't, so dial through them, but only briefly.
    async fn dial_absent_host(&self, address: &str, port: u16) -> io::Result<BoxedStream> {
        let attempt = self.dial_from_any(address, port);
        match tokio::time::timeout(ABSENT_HOST_DIAL_TIMEOUT * self.patience, attempt).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => debug!(address, port, %error, "could not connect to an absent host"),
            Err(_) => debug!(
                address,
                port, "an absent host does not answer the others either"
            ),
        }

        // SSH reports every failed forward as refused, which would suggest that the host is on.
        let member = self.find_absent_member(address);
        let host = member.map_or(address, |member| member.id.host.as_str());
        let cause = format!("{host} does not answer");
        Err(io::Error::new(io::ErrorKind::HostUnreachable, cause))
    }

    /// Tries each host in turn. A refusal ends the search: that host has reached the address.
    async fn dial_from_any(&self, address: &str, port: u16) -> io::Result<BoxedStream> {
        let mut first = None;
        for (host, remote) in self.connected_hosts.iter() {
            let dialled =
                tokio::time::timeout(PROBE_TIMEOUT * self.patience, remote.dial(address, port))
                    .await;
            let error = match dialled {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    return Err(error);
                }
                Ok(Err(error)) => error,
                Err(_) => io::ErrorKind::TimedOut.into(),
            };
            debug!(%host, address, port, %error, "could not connect from this host");
            first.get_or_insert(error);
        }

        Err(first.unwrap_or_else(|| {
            let cause = format!("no host can resolve {address}");
            io::Error::new(io::ErrorKind::NotConnected, cause)
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use std::collections::BTreeMap;

    use sdtd_host::{HookResult, RemoteHost};
    use sdtd_model::id::HostName;

    use super::*;
    use sdtd_testkit::fake_host::{FakeCluster, FakeHost};

    /// Returns two connected fake hosts, `a` and `b`.
    fn connected_hosts(world: &Arc<Mutex<FakeCluster>>) -> ConnectedHosts {
        let names = ["a", "b"].map(|name| name.parse::<HostName>().unwrap());
        let host = |name: &HostName| (name.clone(), RemoteHost::from(FakeHost::new(world, name)));
        names.iter().map(host).collect()
    }

    fn cluster_view(members: Vec<InstanceView>) -> ClusterView {
        ClusterView {
            security: sdtd_model::security::SecurityState::default(),
            cluster: "c".parse().unwrap(),
            members,
            leaving: Vec::new(),
            roles: Vec::new(),
            absent: [].into(),
            accepted_losses: Default::default(),
            roots: BTreeMap::new(),
            verify: Vec::new(),
        }
    }

    #[test]
    fn a_body_that_does_not_match_is_explained_by_the_descriptor() {
        let response = HttpResponse {
            status: 200,
            status_line: "HTTP/1.1 200 OK".to_owned(),
            is_plain_text: true,
            body: "safeMode".to_owned(),
        };
        let answer = check_http_response(&response, 200, Some("Operational"), Some("safe mode"));
        assert_eq!(answer, ProbeAnswer::NotYet("safe mode".to_owned()));
    }

    #[test]
    fn one_line_plain_text_body_explains_a_wrong_status() {
        for (kind, body, shown) in [
            ("plain", "no server\n", "no server"),
            ("plain", "a\nb\n", "HTTP/1.1 503 Down"),
            ("html", "<p>no server</p>", "HTTP/1.1 503 Down"),
        ] {
            let response = HttpResponse {
                status: 503,
                status_line: "HTTP/1.1 503 Down".to_owned(),
                is_plain_text: kind == "plain",
                body: body.to_owned(),
            };
            let expected = ProbeAnswer::NotYet(format!("it answers `{shown}`"));
            assert_eq!(check_http_response(&response, 200, None, None), expected);
        }
    }

    #[test]
    fn patience_multiplies_hook_timeouts_in_derived_probers() {
        let (hosts, drivers) = (ConnectedHosts::default(), DriverRegistry::default());
        let prober = Prober::new(
            Arc::new(cluster_view(Vec::new())),
            hosts,
            drivers,
            ClusterSecrets::default(),
        )
        .with_patience(4);
        for prober in [prober.with_view(cluster_view(Vec::new())), prober] {
            assert_eq!(prober.hook_timeout(30), Duration::from_secs(120));
        }
    }

    #[tokio::test]
    async fn a_role_is_broken_if_all_its_members_are() {
        let world = Arc::new(Mutex::new(FakeCluster::default()));
        let member = |host: &str| InstanceView {
            tls_ports: BTreeMap::new(),
            id: format!("db.index@{host}").parse().unwrap(),
            number: None,
            address: String::new(),
            local_address: String::new(),
            outside: None,
            ports: Default::default(),
            version: String::new(),
            unit: String::new(),
            user: None,
            log: String::new(),
            hooks: String::new(),
            env: BTreeMap::new(),
        };
        let view = Arc::new(cluster_view(vec![member("a"), member("b")]));
        let prober = Prober::new(
            view,
            connected_hosts(&world),
            DriverRegistry::default(),
            ClusterSecrets::default(),
        );
        let probe = Probe::AnyOfRole {
            role: "index".parse().unwrap(),
            probe: Box::new(Probe::Exec {
                hook: "ask.sh".to_owned(),
                within: 1,
            }),
        };
        for (codes, expected) in [
            ([2, 2], ProbeAnswer::Broken("db.index@a: why".to_owned())),
            ([2, 1], ProbeAnswer::NotYet("db.index@b: why".to_owned())),
            ([2, 0], ProbeAnswer::Yes(Some("why".to_owned()))),
        ] {
            let hook = move |_: &FakeCluster, host: &HostName, _: &str| HookResult {
                code: Some(codes[usize::from(host.as_str() == "b")]),
                lines: vec!["why".to_owned()],
            };
            world.lock().unwrap().hooks = Some(Arc::new(hook));
            let answer = prober.probe_instance(&probe, &member("a")).await;
            assert_eq!(answer, expected);
        }
    }

    #[tokio::test]
    async fn unknown_address_is_dialed_through_any_reachable_host() {
        let world = Arc::new(Mutex::new(FakeCluster::default()));
        let (view, connected_hosts) = (Arc::new(cluster_view(Vec::new())), connected_hosts(&world));
        world.lock().unwrap().responder = Some(Arc::new(
            |_: &FakeCluster, _: &HostName, port: u16, _: &str| (port == 80).then(String::new),
        ));
        let dial = ClusterDialer {
            credentials: Arc::default(),
            view,
            connected_hosts,
            patience: 1,
        };
        let kind = async |port| dial.dial("10.0.0.9", port).await.err().map(|e| e.kind());
        assert_eq!(kind(80).await, None);
        world.lock().unwrap().hosts.get_mut("a").unwrap().dead = true;
        assert_eq!(kind(80).await, None, "the first host is down");
        assert_eq!(kind(81).await, Some(io::ErrorKind::ConnectionRefused));
        world.lock().unwrap().hosts.get_mut("b").unwrap().dead = true;
        assert!(kind(80).await.is_some());
    }
}
