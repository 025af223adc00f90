//! The services that sdtd knows: folders of data, embedded in the binary or given by the user.

pub mod app_definition;
mod backup_spec;
mod client_address;
mod config_keys;
mod data_folder;
pub mod descriptor;
mod dynamic_keys;
mod external_state;
mod filters;
pub mod hook_environment;
mod lifecycle;
mod load_balancing;
mod loader;
mod outside_listener;
pub mod package_values;
mod probe;
mod reference;
pub mod release_line;
pub mod render;
mod role_spec;
mod scaling_spec;
mod security_spec;
mod setting_condition;
mod setting_conflict;
mod setting_migration;
pub mod template_values;
mod version_spec;

pub use descriptor::{Probe, RoleSpec, ServiceDescriptor};
pub use dynamic_keys::{DynamicKey, DynamicKeys, parse_dynamic_keys};
pub use loader::{
    Catalog, CatalogError, DESCRIPTOR_FILE, DrillFile, ServiceFolder, service_name_of_folder,
};
pub use reference::{
    catalog_reference, descriptor_schema, schema_reference, template_reference,
    template_value_schema,
};
pub use render::{RenderError, TemplateRenderer};
