//! The checked inventory as data: the [`cluster`] that the rest of sdtd works with.
//!
//! Nothing here knows YAML or findings.

pub(crate) mod address;
pub(crate) mod cluster;
pub(crate) mod endpoints;
pub(crate) mod firewall;
pub(crate) mod process;
pub(crate) mod security;
