//! The black-box tests that need no real service, in one binary so that it links once.
//!
//! `cases.rs` is the other binary: tests that are files, and tests on real clusters.
//! `CONTRIBUTING.md` says where a new test belongs.

// The layout of a whole deploy's future nests deeper than the compiler's default limit. Only a
// build from scratch notices that.
#![recursion_limit = "256"]
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "all of it is tests"
)]

mod build_scripts;
mod catalog;
mod cli;
mod hosts;
mod module_cycles;
mod scenarios;
mod support;
