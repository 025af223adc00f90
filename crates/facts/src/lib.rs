//! The present state of hosts: the script that collects it, and the parser of its output.
//!
//! A [`FactsRequest`] lists what to inspect, and becomes one shell script (`facts.sh`). The caller
//! runs the script, and [`parse_facts`] turns its output into [`HostFacts`]. This crate does no
//! I/O. It is the gate for all that a host says about itself: `validation.rs` has the rules.
//!
//! Besides the state of the system, the facts have what sdtd keeps on each host:
//!
//! - the [`HostRecord`]: the cluster's instances, numbers, versions and fixed values, with a
//!   [`ServiceFootprint`] for each service. The facts have it as a [`RecordClaim`];
//! - the [`Ledger`]: everything that sdtd created there, and so may remove.
//!
//! Other versions of sdtd read both, so the names of their fields must not change.

mod fixed_key;
mod footprint;
mod ledger;
mod model;
mod parse;
mod record;
mod request;
#[cfg(test)]
mod tests;
mod validation;

pub use fixed_key::{FixedKey, FixedValues};
pub use footprint::{ExternalPath, RoleFootprint, ServiceFootprint};
pub use ledger::{Ledger, NeighborCluster, PathClaim};
pub use model::{
    DirFact, DiskSpace, Facts, FileFact, HostFacts, ListeningPort, UnitFact, UnitState, is_garbled,
};
pub use parse::{FactsError, parse_facts, parse_record, read_state_files};
pub use record::{HostAccess, HostRecord, RECORD_FORMAT, RecordClaim};
pub use request::{FOLDER_FUNCTIONS, FactsRequest};
pub use validation::invalid_record_field;
