//! A host that is a folder of this machine: commands run here, as the user who runs sdtd.

use std::io;
use std::process::Stdio;

use tokio::net::TcpStream;
use tokio::process::Command;

use sdtd_model::dialer::{BoxedStream, Dialer};

use super::host_error::{HostError, connection_lost};
use super::running_command::RunningCommand;

/// The operator's variables that a local host gets. Others, such as `PGPASSWORD` or a token, would
/// reach every service there, which they never do over SSH.
const INHERITED_VARIABLES: [&str; 9] = [
    "PATH",
    "HOME",
    "USER",
    "LANG",
    "TZ",
    "TMPDIR",
    "http_proxy",
    "https_proxy",
    "no_proxy",
];

/// The machine that runs sdtd, used as a host: runs commands and opens local ports.
#[derive(Debug, Clone, Copy, Default)]
pub struct LocalMachine;

impl LocalMachine {
    /// Starts a command in `sh -c`, without the operator's environment.
    ///
    /// # Errors
    /// [`HostError::Lost`] if `/bin/sh` can't be started.
    pub fn spawn_command(self, command: &str) -> Result<RunningCommand, HostError> {
        let inherited = INHERITED_VARIABLES
            .iter()
            .filter_map(|name| Some((name, std::env::var_os(name)?)));
        let mut child = Command::new("/bin/sh")
            .args(["-c", command])
            .env_clear()
            .envs(inherited)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // Ctrl-C must only reach sdtd, so that a running step can finish first.
            .process_group(0)
            .spawn()
            .map_err(|error| HostError::Lost(format!("/bin/sh: {error}")))?;

        let (Some(stdin), Some(stdout), Some(stderr)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(HostError::Lost(
                "the command has no input or output streams".to_owned(),
            ));
        };
        Ok(RunningCommand {
            stdin: Box::pin(stdin),
            stdout: Box::pin(stdout),
            stderr: Box::pin(stderr),
            end: Box::pin(async move {
                let status = child.wait().await.map_err(connection_lost)?;
                Ok(status.code())
            }),
        })
    }
}

#[async_trait::async_trait]
impl Dialer for LocalMachine {
    async fn dial(&self, address: &str, port: u16) -> io::Result<BoxedStream> {
        let stream = TcpStream::connect((address, port)).await?;
        stream.set_nodelay(true)?;
        Ok(Box::pin(stream))
    }
}
