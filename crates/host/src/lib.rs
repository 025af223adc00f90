//! Everything that sdtd does on a host: it collects facts, runs steps and hooks, uploads packages,
//! opens streams to ports, and takes the cluster's lock. This crate makes no decisions, and needs
//! no agent on a host, only `sh` and the usual small tools.
//!
//! ```text
//! RemoteHost ─▶ ShellHost ─▶ sudo ─▶ SshConnection   the user's own ssh, multiplexed
//!                                    LocalMachine    a folder of this machine
//!                                    DirectNetwork   only ports, for an sdtd that runs on a host
//! ```
//!
//! - [`RemoteHost`] is the interface for the rest of the program. It hides the transport, so tests
//!   can substitute an in-memory host.
//! - [`ShellHost`] turns each request into one script, and parses its output. The scripts come from
//!   `step_script` (with `steps.sh`, `ledger.sh` and `sync.sh`), `lock_request` (with `lock.sh`),
//!   `log_tail` and `package_upload`. `script_log` describes them in the debug log.
//! - [`SshConnection`] starts commands and opens tunnels (`port_tunnel`). With
//!   [`PersistentConnections`] it outlives the run.
//! - `user_shell` (with `user_shell.sh`) connects a command to the operator's terminal.
//! - [`lock`] combines the locks of single hosts into a majority lock of the whole cluster.
//! - [`HostError`] says why a request to a host failed, and what the user can do.

mod connected_hosts;
mod direct_network;
mod host_error;
mod in_memory_host;
mod interactive_script;
mod local_machine;
pub mod lock;
mod lock_request;
mod log_tail;
mod package_upload;
mod persistent_connections;
mod port_tunnel;
mod remote_host;
mod running_command;
mod script_log;
mod shell_host;
mod ssh_config;
mod ssh_connection;
mod step_result;
mod step_script;
mod sudo;
#[cfg(test)]
mod tests;
mod user_shell;

pub use connected_hosts::ConnectedHosts;
pub use direct_network::DirectNetwork;
pub use host_error::{
    DISK_FULL_MESSAGE, HostError, host_problem, host_problems, remedy_for_message,
};
pub use in_memory_host::InMemoryHost;
pub use interactive_script::InteractiveScript;
pub use local_machine::LocalMachine;
pub use lock_request::PEER_KEY_FUNCTIONS;
pub use log_tail::log_functions;
pub use package_upload::PackageUpload;
pub use persistent_connections::PersistentConnections;
pub use remote_host::RemoteHost;
pub use running_command::{BoxedExit, BoxedReader, BoxedWriter, RunningCommand};
pub use script_log::host_span;
pub use shell_host::{CommandChannel, EXIT_TIMED_OUT, PrivilegeMethod, ShellHost, hook_command};
pub use ssh_config::{SshConfigError, SshConfigFile, SshOptions};
pub use ssh_connection::{SocketPaths, SshConnection};
pub use step_result::{HookResult, StepResult};
pub use step_script::{HostStatePaths, steps_script, sync_groups};
pub use sudo::SudoPassword;
pub use user_shell::{ShellControl, ShellRequest, WindowSize};
