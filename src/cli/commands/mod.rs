//! The commands, with a folder for each group of `sdtd --help`, and a file for each command.

pub mod change;
pub mod data;
pub mod fix;
pub mod look;
pub mod protect;
pub mod setup;
pub mod testing;
pub mod tools;
