//! Health checks of brokers, and the gates that decide whether a broker may be stopped.
//!
//! [`partitions`] evaluates metadata and is pure. [`gates`] queries the cluster before and after
//! each restart. [`outside_address`] checks the listener for external clients. Nothing here changes
//! the cluster.

pub(crate) mod gates;
pub(crate) mod outside_address;
pub(crate) mod partitions;
