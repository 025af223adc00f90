//! What planning knows of a single host: its paths, its platform, its names, and its fixes.
//!
//! The records may name a host that was renamed or replaced since (`renamed.rs`). So whatever reads
//! an instance from a record or a list takes its present host from `current_instances.rs`.

pub mod current_instances;
pub mod firewall;
pub mod paths;
pub mod platform;
pub mod preflight_fixes;
pub mod renamed;
pub mod role_moves;
pub mod sudoers;
