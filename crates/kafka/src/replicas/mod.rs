//! Where the replicas of partitions are, and which of them leads.
//!
//! [`assignment`] decides where they should be, and is pure. [`reassignment`] turns that into
//! changes of a plan, and applies them. [`outage`] finds the partitions that a restart takes away,
//! and [`unclean_election`] is the last way out for those without a leader.

pub mod assignment;
pub(crate) mod outage;
pub(crate) mod reassignment;
pub(crate) mod unclean_election;
