//! Rules between the parts of an inventory, such as ports that clash or heaps that don't fit.
//!
//! The rules run on the finished model, and use the YAML tree only for positions. [`cluster`] calls
//! them all. No host has been contacted yet, so they know only what the inventory says.

pub(crate) mod cluster;
mod endpoint_ports;
mod memory;
mod outside_addresses;
mod placed_role;
pub(crate) mod size_limits;
mod unit_names;
mod upstream_keys;
