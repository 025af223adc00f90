//! Shared setup of commands. A command opens its [`inventory`], begins a [`run`] that connects to
//! the hosts and starts its [`reporters`], and then applies a [`change`] or uses the
//! [`live_cluster`]. Nothing here knows a particular command.

pub mod change;
pub mod environment;
pub mod host_selection;
pub mod inventory;
pub mod inventory_edit;
pub mod last_inventory;
pub mod live_cluster;
pub mod local_hosts;
pub mod operator;
pub mod questions;
pub mod reporters;
pub mod resources;
pub mod run;
pub mod scripts;
pub mod service_handle;
pub mod sockets;
pub mod sudo_prompt;
pub mod termination;
pub mod topic_lookup;
pub mod trust;
pub mod unreachable;
pub mod user_folders;
