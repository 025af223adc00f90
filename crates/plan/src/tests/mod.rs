//! Tests that span several modules.

mod folder_order;
mod migrations;
mod output;
pub(crate) mod setup;
