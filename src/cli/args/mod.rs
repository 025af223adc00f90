//! Arguments that several commands share.

pub mod data_moves;
pub mod global;
pub mod inventory;
pub mod roll;
pub mod timings;
