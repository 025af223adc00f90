//! The commands that test a cluster.

pub mod bench;
pub mod drill;
pub mod verify;
