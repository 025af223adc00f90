//! The web server of `sdtd dashboard`, and of the service `dashboard` on the hosts.
//!
//! 1. Pages are rendered from the last snapshot, and wait for no host: the server responds no
//!    matter which hosts are down.
//! 2. Every request passes one check, in `access.rs`. A GET changes nothing.
//! 3. An action runs sdtd as a child process, so it has the command line's plan, questions, lock
//!    and history.
//! 4. All links are relative, and nothing is loaded from other sites.
//!
//! See `docs/design/dashboard.md`.

mod access;
mod action_form;
mod action_runner;
mod alert_sender;
mod assets;
mod banner;
mod chart_feeds;
mod chart_reader;
mod cluster_state;
mod connections;
mod hosted;
mod json_layout;
mod log_lines;
mod login_throttle;
mod message_search;
mod operator_connection;
mod page_renderer;
mod page_values;
mod pages;
mod partition_offsets;
mod peers;
mod routes;
mod sender_state;
mod shared_state;
#[cfg(test)]
mod tests;
mod topic_details;
mod translation;
mod value_charts;

pub use access::{AccessGuard, AccessOptions, DashboardPlace, MIN_PASSWORD_LENGTH};
pub(crate) use hosted::serve_on_host;
pub(crate) use operator_connection::modification_time;
pub use routes::list_routes;
pub(crate) use routes::serve_requests;
pub use shared_state::{Dashboard, OperatorFiles};
