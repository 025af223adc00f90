//! KRaft controllers: their health, the quorum's voters, and the cluster's feature levels.

pub(crate) mod controllers;
pub(crate) mod features;
pub(crate) mod voters;
