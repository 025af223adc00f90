//! Parses a `service.yaml`, and checks the rules between its keys that its types can't express.
//!
//! Loading stops at the first error. `sdtd service check` checks more, and reports all errors.

use std::collections::BTreeMap;

use sdtd_model::id::RoleName;

use crate::catalog_error::CatalogError;
use crate::descriptor::{RoleSpec, ServiceDescriptor, SettingConflict};
use crate::folder_files::DESCRIPTOR_FILE;

struct Mistake {
    /// The dotted path of the invalid key, such as `roles.server`; empty if unknown.
    key_path: String,
    message: String,
}

/// Parses and checks the descriptor among the text files of the folder `origin`.
pub(crate) fn parse_descriptor(
    texts: &BTreeMap<String, String>,
    origin: &str,
) -> Result<ServiceDescriptor, CatalogError> {
    parse_and_check(texts).map_err(|mistake| CatalogError::Descriptor {
        place: format!("{origin}/{DESCRIPTOR_FILE}"),
        message: mistake.message,
        key_path: mistake.key_path,
    })
}

fn parse_and_check(texts: &BTreeMap<String, String>) -> Result<ServiceDescriptor, Mistake> {
    let text = texts.get(DESCRIPTOR_FILE).ok_or_else(|| Mistake {
        key_path: String::new(),
        message: "the file does not exist".to_owned(),
    })?;
    let descriptor: ServiceDescriptor = serde_yaml::from_str(text).map_err(|error| Mistake {
        key_path: String::new(),
        message: error.to_string(),
    })?;

    check_conflict_rules("refuses", &descriptor.refuses)?;
    check_conflict_rules("warns", &descriptor.warns)?;
    check_settings(&descriptor)?;
    check_variants(&descriptor)?;
    for (name, role) in &descriptor.roles {
        check_memory(&descriptor, name, role)?;
        check_endpoints(name, role)?;
        role.validate().map_err(|message| Mistake {
            key_path: format!("roles.{name}"),
            message: format!("the role `{name}` is not valid: {message}"),
        })?;
    }

    Ok(descriptor)
}

fn check_conflict_rules(key: &str, rules: &[SettingConflict]) -> Result<(), Mistake> {
    for (index, rule) in rules.iter().enumerate() {
        rule.validate().map_err(|message| Mistake {
            key_path: format!("{key}.{index}"),
            message: format!("a rule in `refuses` or `warns` is not valid: {message}"),
        })?;
    }
    Ok(())
}

fn check_settings(descriptor: &ServiceDescriptor) -> Result<(), Mistake> {
    for (name, setting) in &descriptor.settings {
        setting.validate(name).map_err(|message| Mistake {
            key_path: format!("settings.{name}"),
            message: format!("the setting `{name}` is not valid: {message}"),
        })?;
    }
    Ok(())
}

fn check_variants(descriptor: &ServiceDescriptor) -> Result<(), Mistake> {
    for (name, variant) in &descriptor.variants {
        for key in variant.settings.keys() {
            if !descriptor.settings.contains_key(key) {
                return Err(Mistake {
                    key_path: format!("variants.{name}.settings"),
                    message: format!(
                        "the variant `{name}` sets `{key}`, which is not in `settings`"
                    ),
                });
            }
        }
    }
    Ok(())
}

fn check_memory(
    descriptor: &ServiceDescriptor,
    name: &RoleName,
    role: &RoleSpec,
) -> Result<(), Mistake> {
    let Some(memory) = role.memory else {
        return Ok(());
    };
    let key_path = format!("roles.{name}.memory");

    // The inventory has one key for the size of a service's memory, whatever its roles are.
    if descriptor.has_cache() && memory.heap.is_some() {
        return Err(Mistake {
            key_path,
            message: "a service can't have both a `heap` and a `cache`".to_owned(),
        });
    }
    if memory.size_rule().is_some_and(|rule| rule.min > rule.max) {
        return Err(Mistake {
            key_path,
            message: format!("`min` is larger than `max` in the memory of the role `{name}`"),
        });
    }
    Ok(())
}

fn check_endpoints(name: &RoleName, role: &RoleSpec) -> Result<(), Mistake> {
    for (endpoint, spec) in &role.endpoints {
        // The load balancer runs this probe itself, and can only connect to a port.
        if let Some(check) = &spec.check
            && check.port_name().is_none()
        {
            return Err(Mistake {
                key_path: format!("roles.{name}.endpoints.{endpoint}.check"),
                message: format!(
                    "the `check` of the endpoint `{endpoint}` must be a `tcp`, `http` or `send` probe"
                ),
            });
        }
    }
    Ok(())
}
