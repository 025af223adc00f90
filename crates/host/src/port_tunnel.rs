//! A stream to a port behind an SSH connection, as `ssh -W` opens it. Unlike a port forward, it
//! fails if nothing listens on the port.
//!
//! The stream is requested from the ssh master process, following OpenSSH's PROTOCOL.mux:
//!
//! 1. Connect to the master's control socket, and exchange `MUX_MSG_HELLO`.
//! 2. Send `MUX_C_NEW_STDIO_FWD` with the address and the port.
//! 3. Pass the master two sockets, as the standard input and output of the stream.
//! 4. Keep the control connection open for as long as the stream is used.

use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream as Pair;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use sendfd::SendWithFd as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::UnixStream;

// The message types and the version of PROTOCOL.mux.
const MUX_HELLO: u32 = 0x0000_0001;
const MUX_VERSION: u32 = 4;
const MUX_STDIO_FORWARD: u32 = 0x1000_0008;
const MUX_SESSION_OPENED: u32 = 0x8000_0006;
const MUX_FAILURE: u32 = 0x8000_0003;
/// The ID of the only request on each control connection.
const REQUEST_ID: u32 = 0;
/// The maximum size of a message from the ssh master.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// A client of an ssh master process that requests nothing, which keeps the process running.
pub(super) struct IdleMasterClient(Pair);

impl IdleMasterClient {
    pub(super) async fn connect(master: &Path) -> io::Result<Self> {
        Ok(Self(open_control_socket(master).await?.into_std()?))
    }

    /// Whether the ssh master still runs.
    ///
    /// This reads the socket directly, since the async runtime may not have noticed the EOF yet.
    pub(super) fn is_open(&self) -> bool {
        match (&self.0).read(&mut [0; 64]) {
            Ok(length) => length > 0,
            Err(error) => error.kind() == io::ErrorKind::WouldBlock,
        }
    }
}

async fn open_control_socket(master: &Path) -> io::Result<UnixStream> {
    let mut control = UnixStream::connect(master).await?;
    let hello = [MUX_HELLO, MUX_VERSION].map(u32::to_be_bytes).concat();
    send_message(&mut control, &hello).await?;

    if message_type(&receive_message(&mut control).await?) != Some(MUX_HELLO) {
        return Err(io::Error::other(
            "the ssh master process does not answer as expected",
        ));
    }
    Ok(control)
}

/// A byte stream to a port behind an SSH connection.
pub(super) struct PortTunnel {
    reads: UnixStream,
    writes: UnixStream,
    _control: UnixStream,
}

impl PortTunnel {
    /// Opens a stream to a port as seen from the host that the ssh master is connected to.
    ///
    /// # Errors
    /// [`io::ErrorKind::ConnectionRefused`] if nothing listens there, or the host does not let it
    /// be reached; others if the connection is lost.
    pub(super) async fn open(master: &Path, host: &str, port: u16) -> io::Result<Self> {
        let mut control = open_control_socket(master).await?;
        let request = [
            &MUX_STDIO_FORWARD.to_be_bytes()[..],
            &REQUEST_ID.to_be_bytes(),
            &encode_text("")?,
            &encode_text(host)?,
            &u32::from(port).to_be_bytes(),
        ];
        send_message(&mut control, &request.concat()).await?;

        // One socket for each direction: closing a socket ends its direction, and must not end the
        // other.
        let writes = pass_socket_end(&control).await?;
        let reads = pass_socket_end(&control).await?;

        let response = receive_message(&mut control).await?;
        match message_type(&response) {
            Some(MUX_SESSION_OPENED) => Ok(Self {
                reads,
                writes,
                _control: control,
            }),
            Some(MUX_FAILURE) => Err(io::ErrorKind::ConnectionRefused.into()),
            other => Err(io::Error::other(format!(
                "the ssh master process answers {other:x?}"
            ))),
        }
    }
}

/// Whether an attempt to open a port shows that its host is up. `ECONNREFUSED` proves that too.
pub(super) fn has_host_answered<T>(attempt: &io::Result<T>) -> bool {
    match attempt {
        Ok(_) => true,
        Err(error) => error.kind() == io::ErrorKind::ConnectionRefused,
    }
}

/// Passes one end of a new socket pair to the ssh master and returns the other end.
async fn pass_socket_end(control: &UnixStream) -> io::Result<UnixStream> {
    let (own_end, passed_end) = Pair::pair()?;
    own_end.set_nonblocking(true)?;

    loop {
        control.writable().await?;
        match control.send_with_fd(&[0], &[passed_end.as_raw_fd()]) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            sent => {
                sent?;
                return UnixStream::from_std(own_end);
            }
        }
    }
}

fn encode_text(text: &str) -> io::Result<Vec<u8>> {
    let length = u32::try_from(text.len()).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes()[..], text.as_bytes()].concat())
}

async fn send_message(control: &mut UnixStream, message: &[u8]) -> io::Result<()> {
    let length = u32::try_from(message.len()).map_err(io::Error::other)?;
    control
        .write_all(&[&length.to_be_bytes(), message].concat())
        .await
}

async fn receive_message(control: &mut UnixStream) -> io::Result<Vec<u8>> {
    let length = control.read_u32().await? as usize;
    if length > MAX_MESSAGE_BYTES {
        return Err(io::Error::other(
            "the ssh master process sent an invalid answer",
        ));
    }

    let mut message = vec![0; length];
    control.read_exact(&mut message).await?;
    Ok(message)
}

fn message_type(message: &[u8]) -> Option<u32> {
    message.first_chunk().copied().map(u32::from_be_bytes)
}

impl AsyncRead for PortTunnel {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reads).poll_read(context, into)
    }
}

impl AsyncWrite for PortTunnel {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.writes).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writes).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writes).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn idle_client_detects_that_the_ssh_master_exited() {
        let folder = tempfile::tempdir().expect("a folder");
        let socket = folder.path().join("master");
        let listener = UnixListener::bind(&socket).expect("a socket");
        let master = async {
            let (mut control, _) = listener.accept().await.expect("a client");
            let greeting = receive_message(&mut control).await.expect("a greeting");
            send_message(&mut control, &greeting)
                .await
                .expect("an answer");
            control
        };
        let (client, mut control) = tokio::join!(IdleMasterClient::connect(&socket), master);
        let client = client.expect("a greeting");
        assert!(client.is_open());
        // A drop sends no EOF while a parallel test's child, between fork and exec, has the socket.
        control.shutdown().await.expect("an EOF");
        assert!(!client.is_open());
    }
}
