//! Listeners on this machine's loopback addresses, and who connects to them.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// How many ports after a busy one are tried, before the system chooses one.
const MAX_PORT_ATTEMPTS: u16 = 20;
/// Only root may listen below this port.
const MIN_UNPRIVILEGED_PORT: u16 = 1024;
/// The state of a listening socket in /proc/net/tcp.
const TCP_LISTEN_STATE: &str = "0A";
/// The state of a connected socket in /proc/net/tcp.
const TCP_ESTABLISHED_STATE: &str = "01";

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

/// Whether an accepted connection comes from the user who listens, or from root.
///
/// Only both addresses with their ports identify a connection: any user can bind another loopback
/// address with the port of someone else's connection.
pub(super) async fn is_own_client(connection: &TcpStream) -> bool {
    let (Ok(server), Ok(client)) = (connection.local_addr(), connection.peer_addr()) else {
        return false;
    };

    let is_own = if cfg!(target_os = "linux") {
        let mut tables = String::new();
        for file in ["/proc/net/tcp", "/proc/net/tcp6"] {
            tables += &tokio::fs::read_to_string(file).await.unwrap_or_default();
        }
        has_same_owner(&tables, server, client) || is_from_windows(&tables, server, client)
    } else {
        let sockets = list_sockets_with_lsof(server.port()).await;
        has_same_owner_by_lsof(&sockets, server, client)
    };
    // After a reset, the connection has no peer, and its addresses may belong to a new one.
    is_own && connection.peer_addr().is_ok()
}

/// Whether sdtd runs in WSL, and Linux has no socket of the client. Windows does not say whose it is.
fn is_from_windows(tables: &str, server: SocketAddr, client: SocketAddr) -> bool {
    let is_of_client = |line: &str| {
        let addresses = line.split_whitespace().skip(1).take(2);
        addresses
            .map(parse_proc_address)
            .eq([Some(client), Some(server)])
    };
    std::env::var_os("WSL_DISTRO_NAME").is_some() && !tables.lines().any(is_of_client)
}

/// Lists the sockets to and from a port on a system without `/proc`; empty if `lsof` fails.
async fn list_sockets_with_lsof(port: u16) -> String {
    let mut lsof = tokio::process::Command::new("lsof");
    lsof.args(["-n", "-P", "-FunT", "-Ts", &format!("-iTCP:{port}")]);
    match lsof.output().await {
        Ok(output) => String::from_utf8_lossy(&output.stdout).into_owned(),
        Err(error) => {
            tracing::debug!(%error, "could not run lsof");
            String::new()
        }
    }
}

/// `sockets` has the fields of lsof(8): `uUID` for each process, then `nLOCAL->REMOTE` for each of
/// its connections, and `nLOCAL` for a listener, each followed by `TST=STATE`.
fn has_same_owner_by_lsof(sockets: &str, server: SocketAddr, client: SocketAddr) -> bool {
    let listener = format!("127.0.0.1:{}", server.port());
    let connection = format!("{client}->{server}");
    let mut allowed = vec!["0"];
    let mut clients = Vec::new();
    let (mut owner, mut name) = ("", "");
    for line in sockets.lines() {
        match line.split_at_checked(1) {
            Some(("u", uid)) => owner = uid,
            Some(("n", addresses)) => name = addresses,
            Some(("T", "ST=LISTEN")) if name == listener => allowed.push(owner),
            Some(("T", "ST=ESTABLISHED")) if name == connection => clients.push(owner),
            _ => {}
        }
    }
    !clients.is_empty() && clients.iter().all(|uid| allowed.contains(uid))
}

/// `tables` has the lines of proc_net(5): slot, local address, remote address, state, …, UID,
/// timeout, inode.
fn has_same_owner(tables: &str, server: SocketAddr, client: SocketAddr) -> bool {
    let listener = SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()));
    let mut allowed = vec!["0"];
    let mut clients = Vec::new();
    for line in tables.lines() {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, local, remote, state, _, _, _, uid, _, inode, ..] = fields[..] else {
            continue;
        };
        let addresses = (parse_proc_address(local), parse_proc_address(remote));
        if state == TCP_LISTEN_STATE && addresses.0 == Some(listener) {
            allowed.push(uid);
        // A socket that its process has closed has no inode, and is shown as root's.
        } else if state == TCP_ESTABLISHED_STATE
            && addresses == (Some(client), Some(server))
            && inode != "0"
        {
            clients.push(uid);
        }
    }
    !clients.is_empty() && clients.iter().all(|uid| allowed.contains(uid))
}

/// Parses `ADDRESS:PORT` in hexadecimal. Each 32 bits of the address are in native byte order.
fn parse_proc_address(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..address.len()).step_by(8) {
        let word = u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }

    let address = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(bytes) => IpAddr::from(bytes),
        // Java connects to 127.0.0.1 through an IPv6 socket, with an IPv4-mapped address.
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some((address, u16::from_str_radix(port, 16).ok()?).into())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    fn loopback(port: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, port).into()
    }

    #[test]
    fn own_clients_are_recognized_without_proc() {
        let is_own =
            |sockets: &str| has_same_owner_by_lsof(sockets, loopback(9092), loopback(50000));
        let listener = "p7\nu501\nf9\nn127.0.0.1:9092\nTST=LISTEN\n\
                        f10\nn127.0.0.1:9092->127.0.0.1:50000\nTST=ESTABLISHED\n";
        for (uid, address, state, expected) in [
            (501, "127.0.0.1", "ESTABLISHED", true),
            (0, "127.0.0.1", "ESTABLISHED", true),
            (502, "127.0.0.1", "ESTABLISHED", false),
            (501, "127.0.0.3", "ESTABLISHED", false),
            (501, "127.0.0.1", "CLOSED", false),
        ] {
            let client = format!("p8\nu{uid}\nf3\nn{address}:50000->127.0.0.1:9092\nTST={state}\n");
            assert_eq!(is_own(&format!("{listener}{client}")), expected, "{client}");
        }
        // lsof hides the processes of other users.
        assert!(!is_own(listener));
    }

    #[test]
    fn only_the_listeners_user_and_root_are_own_clients() {
        let is_own = |tables: &str| has_same_owner(tables, loopback(9092), loopback(40000));
        let listener = "0: 0100007F:2384 00000000:0000 0A 0:0 0:0 0 1000 0 11\n";
        for (uid, inode, expected) in [
            (1000, 12, true),
            (0, 12, true),
            (1001, 12, false),
            (0, 0, false),
        ] {
            for address in ["0100007F", "0000000000000000FFFF00000100007F"] {
                let client =
                    format!("1: {address}:9C40 {address}:2384 01 0:0 0:0 0 {uid} 0 {inode}");
                assert_eq!(is_own(&format!("{listener}{client}")), expected, "{client}");
            }
        }
        assert!(!is_own(listener));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_client_can_not_borrow_the_port_of_another_connection() {
        let listener = LoopbackListener::bind(0).unwrap();
        let own = TcpStream::connect(loopback(listener.port)).await.unwrap();
        let (accepted, own_address) = listener.accept().await.unwrap();
        assert!(is_own_client(&accepted).await);

        // Once this socket is closed, only the other connection shows an owner for the two ports.
        let socket = TcpSocket::new_v4().unwrap();
        let address = SocketAddr::from(([127, 0, 0, 3], own_address.port()));
        socket.bind(address).unwrap();
        let mut stranger = socket.connect(loopback(listener.port)).await.unwrap();
        stranger.write_all(b"request").await.unwrap();
        drop(stranger);

        let (accepted, _) = listener.accept().await.unwrap();
        assert!(!is_own_client(&accepted).await);
        drop(own);
    }
}
