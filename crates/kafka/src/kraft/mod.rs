//! The controllers of a cluster without ZooKeeper: whether they are in sync, which of them have a
//! vote, and the feature levels that they keep.

pub(crate) mod controllers;
pub(crate) mod features;
pub(crate) mod voters;
