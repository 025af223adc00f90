//! TLS, authentication and secrets on real services, tested with independent clients.

pub mod closed;
mod cluster;
pub mod dashboard;
mod leaks;
pub mod operations;
pub mod other_services;
pub mod phases;
mod programs;
pub mod renewal;
pub mod stack;
