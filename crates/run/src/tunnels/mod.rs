//! Serves the tunnels of `sdtd connect`: local ports that lead to instances, through SSH.
//!
//! 1. The instance is chosen for each connection, so a client that reconnects finds the new primary.
//!    A connection waits while no instance qualifies.
//! 2. With a proxy, each member that the service advertises gets a local port of its own.
//! 3. Lost SSH connections are opened again in the background, also to hosts that were off at first.
//! 4. A port accepts only the operator's processes and root's, since it leads past the firewall.

mod loopback;

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::debug;

use sdtd_driver::LocalAddresses;
use sdtd_model::dialer::BoxedStream;
use sdtd_model::id::InstanceId;
use sdtd_plan::Tunnel;
use sdtd_plan_model::{ClusterView, InstanceView};
use sdtd_security::TunnelIdentity;

use crate::session::Session;
use crate::verify::Prober;
use loopback::{LoopbackListener, is_own_client};

/// How long a client waits for an instance. An election of a new primary takes about half of it.
const MAX_FAILOVER_WAIT: Duration = Duration::from_secs(60);
/// How long the last chosen instance may take before the others are dialed too.
const HEAD_START: Duration = Duration::from_secs(1);
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const RECONNECT_INTERVAL: Duration = Duration::from_secs(3);
const BUFFER_BYTES: usize = 128 << 10;

/// Open tunnels. They close when this is dropped.
pub struct OpenTunnels {
    /// The tunnels, with the local ports that they have got.
    pub tunnels: Vec<Tunnel>,
    shared: Arc<Shared>,
}

/// The state that the connections of all tunnels share.
struct Shared {
    /// The prober is replaced when an absent host becomes reachable.
    prober: Mutex<Prober>,
    /// `None` once the tunnels are closed.
    tasks: Mutex<Option<JoinSet<()>>>,
}

impl OpenTunnels {
    /// Listens for all tunnels, on their preferred ports where these are free.
    ///
    /// # Errors
    /// When no port at all can be opened, or a certificate for a proxy can't be issued.
    pub fn open(session: &Session, prober: Prober, mut tunnels: Vec<Tunnel>) -> io::Result<Self> {
        let needs_identity = tunnels
            .iter()
            .any(|tunnel| tunnel.is_tls && tunnel.proxy.is_some());
        let identity = needs_identity
            .then(|| TunnelIdentity::issue(&session.secrets, &prober.view.security))
            .transpose()?;
        let shared = Arc::new(Shared {
            prober: Mutex::new(prober),
            tasks: Mutex::new(Some(JoinSet::new())),
        });

        // Bind all preferred ports first, so that no fallback takes a later tunnel's port.
        let preferred: Vec<_> = tunnels
            .iter()
            .map(|tunnel| LoopbackListener::bind(tunnel.local_port))
            .collect();
        for (tunnel, listener) in tunnels.iter_mut().zip(preferred) {
            let listener = listener.or_else(|_| LoopbackListener::bind_near(tunnel.local_port))?;
            tunnel.local_port = listener.port;
            let server = Arc::new_cyclic(|this| TunnelServer {
                this: Weak::clone(this),
                tunnel: tunnel.clone(),
                shared: Arc::clone(&shared),
                identity: identity.clone().filter(|_| tunnel.is_tls),
                last_chosen: Mutex::default(),
                member_ports: Mutex::default(),
            });
            shared.spawn(server.accept_clients(listener, None));
        }

        shared.spawn(restore_connections(
            session.without_events(),
            Arc::clone(&shared),
        ));
        Ok(Self { tunnels, shared })
    }

    /// Closes the ports and their connections, and waits until nothing uses the hosts any more.
    pub async fn close(self) {
        let tasks = lock(&self.shared.tasks).take();
        if let Some(mut tasks) = tasks {
            tasks.shutdown().await;
        }
    }
}

impl Drop for OpenTunnels {
    fn drop(&mut self) {
        lock(&self.shared.tasks).take();
    }
}

impl Shared {
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(tasks) = &mut *lock(&self.tasks) {
            while tasks.try_join_next().is_some() {}
            tasks.spawn(task);
        }
    }

    fn prober(&self) -> Prober {
        lock(&self.prober).clone()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn restore_connections(mut session: Session, shared: Arc<Shared>) {
    loop {
        sleep(RECONNECT_INTERVAL).await;
        let hosts = session.fleet.hosts();
        // Failed authentication is not retried: hosts may ban an address for repeated failures.
        let missing = session.fleet.missing().iter();
        let absent = missing
            .filter(|(_, error)| error.is_out_of_reach())
            .filter_map(|(name, _)| session.inventory.hosts.get(name).cloned());

        let restored = join_all(hosts.iter().map(|(_, host)| host.restore_connection()));
        let (_, attempt) = tokio::join!(
            restored,
            session.fleet.connector().connect(absent.collect())
        );
        let returned: Vec<_> = attempt.0.keys().cloned().collect();
        session.fleet.add_returned_hosts(attempt);
        if !returned.is_empty() {
            let mut view = ClusterView::clone(&shared.prober().view);
            view.absent.retain(|host| !returned.contains(host));
            *lock(&shared.prober) = session.create_prober(view);
        }
    }
}

/// An address that a member advertises, as `(host, port)`.
type Advertised = (String, u16);

struct TunnelServer {
    this: Weak<Self>,
    tunnel: Tunnel,
    shared: Arc<Shared>,
    identity: Option<TunnelIdentity>,
    /// The instance to prefer, since web UIs keep their sessions only on the same instance.
    last_chosen: Mutex<Option<InstanceId>>,
    member_ports: Mutex<BTreeMap<Advertised, u16>>,
}

impl TunnelServer {
    /// Forwards the clients of a listener to `member`, or else to any instance that qualifies.
    async fn accept_clients(
        self: Arc<Self>,
        listener: LoopbackListener,
        member: Option<Advertised>,
    ) {
        let port = listener.port;
        loop {
            let client = match listener.accept().await {
                Ok((client, _)) => client,
                Err(error) => {
                    debug!(port, %error, "could not accept a client");
                    sleep(RETRY_INTERVAL).await;
                    continue;
                }
            };
            let (server, member) = (Arc::clone(&self), member.clone());
            self.shared.spawn(async move {
                if !is_own_client(&client).await {
                    debug!(port, "refused a client of another user");
                } else if let Err(error) = server.serve_client(client, member).await {
                    debug!(port, %error, "a connection through a tunnel failed");
                }
            });
        }
    }

    async fn serve_client(&self, client: TcpStream, member: Option<Advertised>) -> io::Result<()> {
        client.set_nodelay(true)?;
        let prober = self.shared.prober();
        let mut server = match member {
            Some((host, port)) => {
                timeout(DIAL_TIMEOUT, prober.dialer().dial(&host, port)).await??
            }
            None => timeout(MAX_FAILOVER_WAIT, self.wait_for_instance()).await?,
        };

        let mut client: BoxedStream = Box::pin(client);
        let Some(action) = &self.tunnel.proxy else {
            let size = BUFFER_BYTES;
            tokio::io::copy_bidirectional_with_sizes(&mut client, &mut server, size, size).await?;
            return Ok(());
        };
        if let Some(identity) = &self.identity {
            client = identity.accept(client).await?;
        }
        let driver = prober.drivers.get(&action.driver);
        let proxy = driver.and_then(|driver| driver.client_proxy());
        let proxy =
            proxy.ok_or_else(|| io::Error::other(format!("there is no proxy `{action}`")))?;
        proxy.relay(client, server, self).await
    }

    async fn wait_for_instance(&self) -> BoxedStream {
        loop {
            let prober = self.shared.prober();
            let members: Vec<&InstanceView> =
                prober.view.members_of_role(&self.tunnel.role).collect();
            let last_chosen = lock(&self.last_chosen).clone();
            let favorite = last_chosen.or_else(|| Some(members.first()?.id.clone()));

            let attempts = members.iter().map(|member| {
                let (prober, is_favorite) = (&prober, favorite.as_ref() == Some(&member.id));
                Box::pin(async move {
                    if !is_favorite {
                        sleep(HEAD_START).await;
                    }
                    let stream =
                        timeout(DIAL_TIMEOUT, self.dial_if_qualified(prober, member)).await??;
                    io::Result::Ok((member.id.clone(), stream))
                })
            });
            let chosen = select_ok(attempts).await.map(|(chosen, _)| chosen);
            match chosen {
                Ok((id, stream)) => {
                    *lock(&self.last_chosen) = Some(id);
                    return stream;
                }
                Err(error) => debug!(role = %self.tunnel.role, %error, "no instance qualifies"),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn dial_if_qualified(
        &self,
        prober: &Prober,
        member: &InstanceView,
    ) -> io::Result<BoxedStream> {
        if let Some(check) = &self.tunnel.check
            && !prober.probe_instance(check, member).await.is_yes()
        {
            return Err(io::Error::other(format!(
                "`{check}` does not hold for {}",
                member.id
            )));
        }

        let port = self
            .tunnel
            .remote_port(member)
            .ok_or(io::ErrorKind::NotFound)?;
        if self.tunnel.proxy.is_some() {
            return prober.dialer().dial(&member.address, port).await;
        }
        let host = prober.connected_hosts.get(&member.id.host);
        let host = host.ok_or(io::ErrorKind::NotConnected)?;
        host.dial(&member.local_address, port).await
    }
}

impl LocalAddresses for TunnelServer {
    fn local_address(&self, number: u32, host: &str, port: u16) -> io::Result<SocketAddr> {
        let member = (host.to_owned(), port);
        let mut ports = lock(&self.member_ports);
        if let Some(known) = ports.get(&member) {
            return Ok((Ipv4Addr::LOCALHOST, *known).into());
        }

        // The same port in each run, so that clients reconnect after `connect` was started again.
        let preferred = u64::from(self.tunnel.local_port) + 20_000 + 10 * u64::from(number);
        let listener = LoopbackListener::bind(u16::try_from(preferred).unwrap_or(0))
            .or_else(|_| LoopbackListener::bind(0))?;
        let local_port = listener.port;
        ports.insert(member.clone(), local_port);
        if let Some(server) = self.this.upgrade() {
            self.shared
                .spawn(server.accept_clients(listener, Some(member)));
        }
        Ok((Ipv4Addr::LOCALHOST, local_port).into())
    }
}
