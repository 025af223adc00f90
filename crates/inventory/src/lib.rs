//! The inventory: what the user wants, read with positions so that every finding points at its line.
//!
//! A file goes through [`yaml_tree`] (YAML with positions), variables, the readers of its parts and the rules between
//! them, and comes out as a [`Cluster`] or as *all* findings at once. Nothing here touches a host.

mod address;
mod apps;
mod config;
mod draft;
mod duplicates;
pub mod edit;
mod endpoint_ports;
pub mod finding;
mod folder_setting;
mod folders;
mod host_hints;
mod host_list;
pub mod host_replacement;
mod hosts;
mod inventory_keys;
mod jobs;
mod key_rules;
mod load_balancing;
mod loader;
mod memory;
mod missing_space;
pub mod model;
pub mod nearest;
mod outside_addresses;
mod placed_role;
mod process_model;
mod process_options;
mod reader;
mod reference;
mod role_placement;
mod rules;
mod schema;
mod secrets;
mod security;
mod security_model;
mod service;
mod service_options;
mod services;
mod setting_values;
mod source_span;
mod ssh;
mod stand_ins;
mod topics;
mod tree_builder;
mod unit_names;
mod users;
mod variables;
mod version_hint;
mod yaml_node;
pub mod yaml_tree;

#[cfg(test)]
mod tests;

pub use draft::{DraftHosts, InventoryDraft};
pub use finding::{Finding, FindingSeverity, FindingStyle, Findings};
pub use host_list::parse_host_list;
pub use load_balancing::PlacedEndpoint;
pub use loader::{InventoryError, LoadedInventory, check_inventory, load_inventory};
pub use model::{
    Cluster, Host, HostConnection, HostOverride, HostReplacement, RolePlacement, Service,
    VersionChoice,
};
pub use process_model::{ExtraFile, FileSource, ProcessOptions};
pub use reader::ReadContext;
pub use reference::inventory_reference;
pub use role_placement::{placement_problem, suggested_count};
pub use schema::inventory_schema;
pub use secrets::{RedactedInventory, redact_inventory};
pub use security::find_secrets_source;
pub use security_model::{ClusterSecurity, SecuritySwitch};
pub use service_options::COMMON_SERVICE_KEYS;
pub use services::sort_by_dependency;
pub use ssh::is_login_name;
pub use stand_ins::assign_stand_ins;
pub use topics::TOPIC_KEYS_FILE;
pub use variables::InventoryVariables;
