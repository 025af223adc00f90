//! The commands that find and fix problems.

pub mod disconnect;
pub mod exec;
pub mod explain;
pub mod history;
pub mod replace;
pub mod support;
pub mod unlock;
