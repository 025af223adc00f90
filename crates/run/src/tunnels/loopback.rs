//! Listeners on this machine's loopback addresses, and who connects to them.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// How many ports after a busy one are tried, before the system chooses one.
const MAX_PORT_ATTEMPTS: u16 = 20;
/// Only root may listen below this port.
const MIN_UNPRIVILEGED_PORT: u16 = 1024;
/// The state of a listening socket in /proc/net/tcp.
const TCP_LISTEN_STATE: &str = "0A";

/// A port of `localhost`, which clients resolve to 127.0.0.1 or to ::1.
pub(super) struct LoopbackListener {
    pub(super) port: u16,
    ipv4: TcpListener,
    ipv6: Option<TcpListener>,
}

impl LoopbackListener {
    /// Listens on a port, or on any for 0. Fails if another program has it on either address.
    pub(super) fn bind(port: u16) -> io::Result<Self> {
        let ipv4 = listen(TcpSocket::new_v4()?, (Ipv4Addr::LOCALHOST, port).into())?;
        let port = ipv4.local_addr()?.port();
        let ipv6 = TcpSocket::new_v6()
            .and_then(|socket| listen(socket, (Ipv6Addr::LOCALHOST, port).into()));
        let ipv6 = match ipv6 {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            // IPv6 may be switched off.
            result => result.ok(),
        };
        Ok(Self { port, ipv4, ipv6 })
    }

    /// Listens on a free port that resembles `port`, such as 9093 for 9092, or 8080 for 80.
    pub(super) fn bind_near(port: u16) -> io::Result<Self> {
        let first = if port < MIN_UNPRIVILEGED_PORT {
            port + 8000
        } else {
            port
        };
        let mut candidates = first..first.saturating_add(MAX_PORT_ATTEMPTS);
        match candidates.find_map(|port| Self::bind(port).ok()) {
            Some(listener) => Ok(listener),
            None => Self::bind(0),
        }
    }

    pub(super) async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let Some(ipv6) = &self.ipv6 else {
            return self.ipv4.accept().await;
        };
        tokio::select! {
            accepted = self.ipv4.accept() => accepted,
            accepted = ipv6.accept() => accepted,
        }
    }
}

fn listen(socket: TcpSocket, address: SocketAddr) -> io::Result<TcpListener> {
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(128)
}

/// Whether a connection to a local port comes from the user who listens there, or from root.
pub(super) async fn is_own_client(listener_port: u16, client_port: u16) -> bool {
    if !cfg!(target_os = "linux") {
        let sockets = list_sockets_with_lsof(listener_port).await;
        return has_same_owner_by_lsof(&sockets, listener_port, client_port);
    }

    let mut tables = String::new();
    for file in ["/proc/net/tcp", "/proc/net/tcp6"] {
        tables += &tokio::fs::read_to_string(file).await.unwrap_or_default();
    }
    has_same_owner(&tables, listener_port, client_port)
}

/// Lists the sockets to and from a port on a system without `/proc`; empty if `lsof` fails.
async fn list_sockets_with_lsof(port: u16) -> String {
    let mut lsof = tokio::process::Command::new("lsof");
    lsof.args(["-n", "-P", "-Fun", &format!("-iTCP:{port}")]);
    match lsof.output().await {
        Ok(output) => String::from_utf8_lossy(&output.stdout).into_owned(),
        Err(error) => {
            tracing::debug!(%error, "could not run lsof");
            String::new()
        }
    }
}

/// `sockets` has the fields of lsof(8): `uUID` for each process, then `nLOCAL->REMOTE` for each of
/// its connections, and `nLOCAL` for a listener.
fn has_same_owner_by_lsof(sockets: &str, listener_port: u16, client_port: u16) -> bool {
    let (listener, client) = (format!(":{listener_port}"), format!(":{client_port}"));
    let mut allowed = vec!["0"];
    let mut clients = Vec::new();
    let mut owner = "";
    for line in sockets.lines() {
        if let Some(uid) = line.strip_prefix('u') {
            owner = uid;
        } else if line == format!("n127.0.0.1{listener}") {
            allowed.push(owner);
        } else if let Some((local, remote)) = line.split_once("->")
            && local.ends_with(&client)
            && remote.ends_with(&listener)
        {
            clients.push(owner);
        }
    }
    !clients.is_empty() && clients.iter().all(|uid| allowed.contains(uid))
}

/// `tables` has the lines of proc_net(5): slot, local address, remote address, state, …, UID,
/// timeout, inode.
fn has_same_owner(tables: &str, listener_port: u16, client_port: u16) -> bool {
    let (listener, client) = (
        format!(":{listener_port:04X}"),
        format!(":{client_port:04X}"),
    );
    let mut allowed = vec!["0"];
    let mut clients = Vec::new();
    for line in tables.lines() {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, local, remote, state, _, _, _, uid, _, inode, ..] = fields[..] else {
            continue;
        };
        if state == TCP_LISTEN_STATE && local == format!("0100007F{listener}") {
            allowed.push(uid);
        // A socket that its process has closed has no inode, and is shown as root's.
        } else if local.ends_with(&client) && remote.ends_with(&listener) && inode != "0" {
            clients.push(uid);
        }
    }
    !clients.is_empty() && clients.iter().all(|uid| allowed.contains(uid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_clients_are_recognized_without_proc() {
        let listener = "p7\nu501\nf9\nn127.0.0.1:9092\nf10\nn127.0.0.1:9092->127.0.0.1:50000\n";
        for (uid, is_own) in [(501, true), (0, true), (502, false)] {
            let sockets = format!("{listener}p8\nu{uid}\nf3\nn127.0.0.1:50000->127.0.0.1:9092\n");
            assert_eq!(has_same_owner_by_lsof(&sockets, 9092, 50000), is_own);
        }
        // lsof hides the processes of other users.
        assert!(!has_same_owner_by_lsof(listener, 9092, 50000));
    }

    #[test]
    fn only_the_listeners_user_and_root_are_own_clients() {
        let listener = "0: 0100007F:2384 00000000:0000 0A 0:0 0:0 0 1000 0 11\n";
        for (uid, inode, is_own) in [
            (1000, 12, true),
            (0, 12, true),
            (1001, 12, false),
            (0, 0, false),
        ] {
            let client = format!("1: 0100007F:9C40 0100007F:2384 01 0:0 0:0 0 {uid} 0 {inode}");
            let tables = format!("{listener}{client}");
            assert_eq!(has_same_owner(&tables, 9092, 40000), is_own, "{client}");
        }
        assert!(!has_same_owner(listener, 9092, 40000));
    }
}
