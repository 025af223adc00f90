//! TCP tunnels through a host, over a real SSH connection. Needs root and sshd.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::thread::JoinHandle;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use sdtd_host::{SocketPaths, SshConnection, SshOptions};

use crate::support::ssh_servers::{Servers, address};

/// The payload is larger than any buffer between client and server.
const PAYLOAD_SIZE: usize = 4 << 20;

async fn connect(servers: &Servers, sockets: &Path) -> SshConnection {
    let options = SshOptions {
        destination: address(1),
        config: Some(servers.config()),
        ..SshOptions::default()
    };
    let sockets = SocketPaths {
        run: sockets,
        kept: sockets,
    };
    SshConnection::connect(&options, sockets).await.unwrap()
}

/// Serves this many clients concurrently. Returns the port, and a handle to what each client sent.
fn serve(clients: usize, handler: fn(TcpStream) -> Vec<u8>) -> (u16, JoinHandle<Vec<Vec<u8>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = std::thread::spawn(move || {
        let accepted = (0..clients).map(|_| listener.accept().unwrap().0);
        let all: Vec<_> = accepted
            .map(|client| std::thread::spawn(move || handler(client)))
            .collect();
        let received = all.into_iter().map(|thread| thread.join().unwrap());
        received.collect()
    });
    (port, server)
}

/// Reads until the client's end of file, and sends it all back.
fn echo(mut client: TcpStream) -> Vec<u8> {
    let mut received = Vec::new();
    client.read_to_end(&mut received).unwrap();
    client.write_all(&received).unwrap();
    received
}

/// Closes the server's side of the connection immediately, and waits for the client to close.
fn close_immediately(client: TcpStream) -> Vec<u8> {
    client.shutdown(std::net::Shutdown::Write).unwrap();
    let mut received = Vec::new();
    let _ = (&client).read_to_end(&mut received);
    received
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, to start SSH servers"]
async fn a_tunnel_carries_data_and_reports_a_closed_port() {
    let servers = Servers::start(1).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let ssh = connect(&servers, folder.path()).await;

    // More concurrent streams than sshd allows sessions, each with more data than a buffer holds.
    let (port, server) = serve(20, echo);
    let bytes: Vec<u8> = (0..PAYLOAD_SIZE).map(|n| (n * n / 11) as u8).collect();
    let exchanges = (0..20).map(async |_| {
        let stream = ssh.dial("127.0.0.1", port).await.unwrap();
        let (mut reader, mut writer) = tokio::io::split(stream);
        writer.write_all(&bytes).await.unwrap();
        writer.shutdown().await.unwrap();
        let mut echoed = Vec::new();
        reader.read_to_end(&mut echoed).await.unwrap();
        assert!(echoed == bytes, "{} bytes came back", echoed.len());
    });
    join_all(exchanges).await;
    assert!(
        server
            .join()
            .unwrap()
            .iter()
            .all(|received| *received == bytes)
    );

    let (port, server) = serve(1, close_immediately);
    let mut stream = ssh.dial("127.0.0.1", port).await.unwrap();
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    drop(stream);
    let received = tokio::task::spawn_blocking(|| server.join().unwrap());
    let received = received.await.unwrap();
    assert!(received.iter().all(Vec::is_empty), "{received:?}");

    // The port is closed now, which must be reported immediately.
    let refused = ssh.dial("127.0.0.1", port).await.err().unwrap();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused, "{refused}");

    let left = std::fs::read_dir(folder.path()).unwrap().count();
    tokio::time::timeout(Duration::from_secs(20), ssh.close())
        .await
        .expect("nothing holds the connection");
    assert!(
        left <= 2,
        "a configuration and the master's folder, not {left}"
    );
}
