//! The commands that change a running cluster.

pub mod maintain;
pub mod migrate;
pub mod rebalance;
pub mod rollback;
pub mod scale;
pub mod start_stop;
pub mod upgrade;
