//! How sdtd connects to hosts, locks them and uploads packages to them.
//!
//! Tests with real SSH servers give each server a mount namespace, which only root can do. They are
//! marked `#[ignore]`, and `./test --lab` runs those outside a module `long`.

mod apt;
mod cluster_lock;
mod connections;
mod package_relay;
mod tunnels;
