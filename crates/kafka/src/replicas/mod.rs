//! Replica placement and partition leadership.
//!
//! [`assignment`] decides where replicas should be, and is pure. [`reassignment`] turns that into
//! changes of a plan, and applies them. [`outage`] finds the partitions that a restart makes
//! unavailable, and [`unclean_election`] is the last resort for leaderless partitions.

pub mod assignment;
pub(crate) mod outage;
pub(crate) mod reassignment;
pub(crate) mod unclean_election;
