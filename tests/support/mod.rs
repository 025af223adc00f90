//! Shared test helpers. Both test binaries include this module.

#![allow(dead_code, reason = "each test binary uses a part of it")]

pub mod browser;
pub mod cli;
pub mod dashboard;
pub mod debug_log;
pub mod events;
pub mod file_server;
pub mod golden;
pub mod harness;
pub mod hostile;
pub mod lab;
pub mod load;
pub mod locks;
pub mod pages;
pub mod plans;
pub mod pty;
pub mod random;
pub mod rendered;
pub mod service_cases;
pub mod simulator;
pub mod ssh_servers;
pub mod team;
pub mod timeout;
