//! The commands that contact no host: tools for packages, services and editors.

pub mod bundle;
pub mod completions;
pub mod lock_requirements;
pub mod manual;
pub mod reference;
pub mod schema;
pub mod service;
