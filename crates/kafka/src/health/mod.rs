//! Whether a broker is well, and whether it may be stopped.
//!
//! [`partitions`] judges metadata and is pure. [`gates`] asks the cluster before and after each
//! restart. [`outside_address`] checks the way of clients from outside. Nothing here changes
//! anything.

pub(crate) mod gates;
pub(crate) mod outside_address;
pub(crate) mod partitions;
