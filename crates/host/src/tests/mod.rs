//! Tests of the shell functions, run in every shell that a host may have.

mod file_steps;
mod keys;
mod ledger;
mod lock_race;
mod lock_requests;
mod package_steps;
mod removal_steps;
mod steps;
mod sync;
