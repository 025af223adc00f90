//! Tests that span several modules.

mod folder_order;
mod migrations;
mod output;
mod setup;
