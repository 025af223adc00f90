//! What planning knows of a single host: its paths, its platform, its names, and its fixes.
//!
//! The records may name a host that was renamed or replaced since. So code that
//! reads an instance from a record or a list resolves its current host with `current_instances.rs`.

pub(crate) mod current_instances;
pub(crate) mod firewall;
pub(crate) mod helper_unit;
pub(crate) mod names;
pub(crate) mod paths;
pub(crate) mod platform;
pub(crate) mod preflight_fixes;
