//! The present state of hosts: the script that asks for it, and the parser of its output.

#[cfg(test)]
mod facts_script_tests;
mod footprint;
mod ledger;
mod model;
mod parse;
mod request;

pub use footprint::{ExternalPath, RoleFootprint, ServiceFootprint};
pub use ledger::{Ledger, NeighborCluster, PathClaim};
pub use model::{
    DirFact, DiskSpace, FINALIZED_FORMAT, Facts, FileFact, HostAccess, HostFacts, HostRecord,
    ListeningPort, PLAINTEXT_FORMAT, RECORD_FORMAT, UnitFact,
};
pub use parse::{FactsError, parse_facts};
pub use parse::{parse_record, split_off_ledgers};
pub use request::FactsRequest;
