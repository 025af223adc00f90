//! What planning knows of a single host: its paths, its platform, its names, and its fixes.
//!
//! The records may name a host that was renamed or replaced since (`renamed.rs`). So code that
//! reads an instance from a record or a list resolves its current host with `current_instances.rs`.
//! What a host says about more than itself needs a vote (`majority.rs`).

pub(crate) mod current_instances;
pub(crate) mod firewall;
pub(crate) mod helper_unit;
pub(crate) mod majority;
pub(crate) mod names;
pub(crate) mod paths;
pub(crate) mod platform;
pub(crate) mod preflight_fixes;
pub(crate) mod renamed;
pub(crate) mod role_moves;
