//! Test support that several crates share. It is only ever a dev-dependency, so none of it is in
//! the binary.
//!
//! - [`ShellTest`] runs a script in every shell that a host may have, with stubs for programs.
//! - [`fake_host`] has hosts in memory, on which scenarios run plans and inject faults.
//! - [`CollectedEvents`] keeps the events of a run.
//! - [`aarch64_library`] is native code for a given page size.
//! - [`require_programs`] names the package of a program that is missing.
//! - [`property_config`] and [`random_seed`] make random tests repeatable.
//!
//! This crate depends on `host` and its dependencies. Their unit tests can use [`ShellTest`],
//! but no item that exposes one of their types: Cargo builds a second copy of the crate under test,
//! whose types are distinct. Tests of `host` on fake hosts are in `tests/hosts/`.

mod collected_events;
mod elf;
pub mod fake_host;
mod programs;
mod random;
mod shell;

pub use collected_events::CollectedEvents;
pub use elf::aarch64_library;
pub use programs::{installation_advice, require_default_programs, require_programs};
pub use random::{property_config, random_seed};
pub use shell::{ScriptOutput, ShellTest, installed_shells, shell_command};
