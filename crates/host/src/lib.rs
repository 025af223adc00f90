//! How hosts are reached: over SSH, on this machine, or not at all (a fake, for tests).
//!
//! The rest of the program asks a [`RemoteHost`] for facts, hands it steps and packages, and opens streams to
//! its ports. It does not know which of the three it is.

mod direct_network;
#[cfg(test)]
mod file_steps_tests;
mod host_error;
mod in_memory_host;
mod interactive_script;
#[cfg(test)]
mod keys_tests;
#[cfg(test)]
mod ledger_tests;
mod local_machine;
pub mod lock;
#[cfg(test)]
mod lock_race_tests;
mod lock_request;
#[cfg(test)]
mod lock_requests_tests;
#[cfg(test)]
mod package_steps_tests;
mod package_upload;
mod peer_keys;
mod persistent_connections;
mod port_tunnel;
mod remote_host;
#[cfg(test)]
mod removal_steps_tests;
mod running_command;
mod shell_host;
mod ssh_connection;
mod step_result;
pub mod step_script;
#[cfg(test)]
mod steps_tests;
mod sudo;

pub use direct_network::DirectNetwork;
pub use host_error::{DISK_FULL, HostError, host_problem, host_problems, remedy_for_message};
pub use in_memory_host::InMemoryHost;
pub use interactive_script::InteractiveScript;
pub use local_machine::LocalMachine;
pub use lock_request::LEASE;
pub use package_upload::PackageUpload;
pub use peer_keys::PEER_KEYS;
pub use persistent_connections::PersistentConnections;
pub use remote_host::{ConnectedHosts, RemoteHost};
pub use running_command::{BoxedExit, BoxedReader, BoxedWriter, RunningCommand};
pub use shell_host::{CommandChannel, PrivilegeMethod, ShellHost, hook_command};
pub use ssh_connection::{SocketPaths, SshConnection, SshOptions};
pub use step_result::{HookResult, StepResult};
pub use sudo::SudoPassword;
