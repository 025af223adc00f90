//! The inventory keys that a service accepts, derived from its descriptor.

use std::collections::BTreeSet;

use indexmap::IndexSet;

use sdtd_catalog::descriptor::{CountRule, SettingCondition, SettingSpec};
use sdtd_catalog::{RoleSpec, ServiceDescriptor};
use sdtd_model::id::RoleName;

use super::keys::{ENV, FILES, InventoryKey, InventoryKeyType, JVM, OVERRIDE, PROCESS, ROLE};

/// What a key of a service means, and so how it is read.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ServiceOptionType<'a> {
    /// The service's version, which must be a known one.
    Version,
    /// The path of a user-supplied package file for the service.
    Package,
    /// `all`, or a list of hosts.
    On,
    /// A number of instances, or a list of hosts.
    Count,
    /// The number of instances on each host.
    PerHost,
    /// The service's heap size, with its unit.
    Heap,
    /// A map of the upstream software's config keys to their values.
    Config,
    /// The service's port numbers, by port name.
    Ports,
    /// A folder, or a list of folders if the limit allows several.
    Data(DataFolderLimit),
    /// Overrides of the service's values, by host.
    Hosts,
    /// JVM options, environment variables or files for the service's processes.
    Process(InventoryKeyType),
    /// Environment variables, plain or secret, for the users' code.
    UserVariables(InventoryKeyType),
    /// Process options by role.
    Roles,
    /// A setting that the descriptor defines.
    Setting(&'a SettingSpec),
}

/// How many folders a service accepts under `data:`: one, or several.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DataFolderLimit {
    One,
    Several,
}

/// The inventory key for the number of a role's instances on each host, and its maximum.
pub(crate) const INSTANCES_PER_HOST_KEY: &str = "per_host";
pub(crate) const MAX_INSTANCES_PER_HOST: u16 = 16;

/// The keys under a service in an inventory that mean the same for all services.
pub const COMMON_SERVICE_KEYS: &[&str] = &[
    "version",
    "package",
    "on",
    INSTANCES_PER_HOST_KEY,
    "heap",
    "cache",
    "config",
    "ports",
    "data",
    JVM.name,
    ENV.name,
    FILES.name,
    "secrets",
    "roles",
    "hosts",
];

/// An inventory key of a service, with the type of its value and its help text.
#[derive(Debug, Clone)]
pub(crate) struct ServiceOption<'a> {
    pub(crate) name: &'a str,
    pub(crate) takes: ServiceOptionType<'a>,
    pub(crate) help: String,
}

/// Returns all inventory keys that a service accepts, in the order of the reference.
pub(crate) fn service_options(descriptor: &ServiceDescriptor) -> Vec<ServiceOption<'_>> {
    let mut options = version_and_placement_options(descriptor);
    let mut add = |name, takes, help: &str| {
        options.push(ServiceOption {
            name,
            takes,
            help: help.to_owned(),
        })
    };

    if allows_several_per_host(descriptor) {
        add(
            INSTANCES_PER_HOST_KEY,
            ServiceOptionType::PerHost,
            "How many instances a host may have, each with its own ports and folders; 1 if not given.",
        );
    }
    if accepts_heap(descriptor) {
        let key = descriptor.memory_key();
        let help = format!(
            "The {key}, such as `256M`; if not given, a share of the host's memory, reduced if the host's services would not fit.{}",
            describe_limited_roles(descriptor)
        );
        add(key, ServiceOptionType::Heap, &help);
    }
    if descriptor.config.is_some() {
        add(
            "config",
            ServiceOptionType::Config,
            "Upstream keys and their values, which override sdtd's own.",
        );
    }
    if descriptor
        .roles
        .values()
        .any(|role| !role.ports.is_empty() || !role.endpoints.is_empty())
    {
        add(
            "ports",
            ServiceOptionType::Ports,
            &format!("Ports by name: {}.", ports_help(descriptor)),
        );
    }
    if has_data(descriptor) {
        let limit = data_folder_limit(descriptor);
        let more = match limit {
            DataFolderLimit::One => "",
            DataFolderLimit::Several => ", or a list of them",
        };
        add(
            "data",
            ServiceOptionType::Data(limit),
            &format!("The data folder on the hosts{more}."),
        );
    }

    for key in process_keys(descriptor, PROCESS) {
        if key.name != ENV.name || !descriptor.runs_user_code {
            add(key.name, ServiceOptionType::Process(key.takes), key.help);
        }
    }
    if descriptor.runs_user_code {
        add(
            ENV.name,
            ServiceOptionType::UserVariables(ENV.takes),
            "Environment variables of your code, with references, like those of an app.",
        );
        add(
            "secrets",
            ServiceOptionType::UserVariables(InventoryKeyType::SecretVariables),
            "Secret environment variables of your code, written like those of an app.",
        );
    }
    if descriptor.roles.len() > 1 {
        add(
            "roles",
            ServiceOptionType::Roles,
            &roles_key_help(descriptor),
        );
    }
    if !descriptor.roles.is_empty() {
        add(
            "hosts",
            ServiceOptionType::Hosts,
            "Settings that differ on some hosts, by host.",
        );
    }

    let settings = descriptor.settings.iter();
    for (name, setting) in settings.filter(|(name, _)| is_written_by_users(descriptor, name)) {
        add(
            name,
            ServiceOptionType::Setting(setting),
            &setting_help(descriptor, setting),
        );
    }
    options
}

/// Whether `name` is a setting that users may write, as opposed to one that sdtd derives.
pub(crate) fn is_written_by_users(descriptor: &ServiceDescriptor, name: &str) -> bool {
    let mut logins = descriptor.login.iter();
    let setting = descriptor.settings.get(name);
    setting.is_some_and(|setting| setting.true_if_several.is_none())
        && logins.all(|login| login.password != name)
}

/// Returns a sentence on the roles for which the service's `heap:` is only a limit, if it has any.
fn describe_limited_roles(descriptor: &ServiceDescriptor) -> String {
    let limited = descriptor.roles.iter().filter(|(_, spec)| {
        let rule = spec.memory.and_then(|memory| memory.size_rule());
        rule.is_some_and(|rule| rule.fixed_rule)
    });
    let limited = limited.map(|(role, _)| format!("`{role}`"));
    match Vec::from_iter(limited).join(", ").as_str() {
        "" => String::new(),
        roles => format!(" For {roles} it only limits that share; set theirs under `roles`."),
    }
}

fn roles_key_help(descriptor: &ServiceDescriptor) -> String {
    let names = descriptor.roles.keys().map(|role| format!("`{role}`"));
    let names: Vec<String> = names.collect();
    let keys = descriptor
        .roles
        .keys()
        .flat_map(|role| role_keys(descriptor, role));
    let keys: IndexSet<String> = keys.map(|key| format!("`{}`", key.name)).collect();
    format!(
        "{} for single roles, by role: {}.",
        Vec::from_iter(keys).join(", "),
        names.join(", ")
    )
}

/// Returns the keys that set a service's version, its package, and the number of instances or their
/// hosts.
fn version_and_placement_options(descriptor: &ServiceDescriptor) -> Vec<ServiceOption<'_>> {
    let mut options = Vec::new();
    let mut add = |name, takes, help: &str| {
        options.push(ServiceOption {
            name,
            takes,
            help: help.to_owned(),
        })
    };

    let version = descriptor.default_version().unwrap_or_default();
    add(
        "version",
        ServiceOptionType::Version,
        &format!(
            "The upstream version, or its line. If not given, a new cluster gets {version}, and a running one keeps its own."
        ),
    );
    if descriptor.package.is_some() {
        add(
            "package",
            ServiceOptionType::Package,
            "A package file of your own, instead of upstream's.",
        );
    }

    for (role, spec) in &descriptor.roles {
        if let CountRule::Key { name, .. } = &spec.count {
            let help = count_help(descriptor, role, spec);
            add(name, ServiceOptionType::Count, &help);
        }
    }
    if descriptor
        .roles
        .values()
        .any(|role| matches!(role.count, CountRule::Everywhere))
    {
        add(
            "on",
            ServiceOptionType::On,
            "`all`, or a list of hosts; all if not given.",
        );
    }

    // Mutually exclusive roles may share a key; keep the help of the first role.
    let mut seen = BTreeSet::new();
    options.retain(|option| seen.insert(option.name));
    options
}

/// Returns the keys that a service accepts for a host under its `hosts:`.
pub(crate) fn override_keys(descriptor: &ServiceDescriptor) -> Vec<InventoryKey> {
    let data = has_data(descriptor);
    let given = |key: &&InventoryKey| match key.takes {
        InventoryKeyType::Size => accepts_heap(descriptor) && key.name == descriptor.memory_key(),
        InventoryKeyType::Config => descriptor.config.is_some(),
        InventoryKeyType::Folders => data,
        _ => has_process_key(descriptor, key),
    };
    OVERRIDE.iter().filter(given).copied().collect()
}

/// Returns those of the process option `keys` (`jvm`, `env`, `files`) that the service accepts.
fn process_keys(descriptor: &ServiceDescriptor, keys: &[InventoryKey]) -> Vec<InventoryKey> {
    keys.iter()
        .copied()
        .filter(|key| has_process_key(descriptor, key))
        .collect()
}

/// Whether a service accepts a process option key: `jvm` if a role runs Java, any other if it has a
/// role.
fn has_process_key(descriptor: &ServiceDescriptor, key: &InventoryKey) -> bool {
    match key.takes {
        InventoryKeyType::Options => takes_jvm_options(descriptor),
        _ => !descriptor.roles.is_empty(),
    }
}

/// Returns the keys that a service accepts for a role under its `roles:`.
pub(crate) fn role_keys(descriptor: &ServiceDescriptor, role: &RoleName) -> Vec<InventoryKey> {
    let has_size = descriptor.roles[role]
        .memory
        .is_some_and(|memory| memory.size_rule().is_some());
    let mut keys = process_keys(descriptor, ROLE);
    keys.retain(|key| {
        key.takes != InventoryKeyType::Size || has_size && key.name == descriptor.memory_key()
    });
    keys
}

/// Whether any role of the service runs Java, and so accepts options under `jvm:`.
pub(crate) fn takes_jvm_options(descriptor: &ServiceDescriptor) -> bool {
    let mut roles = descriptor.roles.values();
    roles.any(|role| role.run.jvm_options_before.is_some())
}

/// Whether any role has a heap or cache that the inventory can set.
pub(crate) fn accepts_heap(descriptor: &ServiceDescriptor) -> bool {
    descriptor.roles.values().any(|role| {
        role.memory
            .is_some_and(|m| m.size_rule().is_some_and(|heap| !heap.fixed_rule))
    })
}

/// Whether any role can have several instances on a host.
pub(crate) fn allows_several_per_host(descriptor: &ServiceDescriptor) -> bool {
    descriptor
        .roles
        .values()
        .any(|role| role.max_per_host(2) > 1)
}

fn has_data(descriptor: &ServiceDescriptor) -> bool {
    descriptor.roles.values().any(|role| role.data.is_some())
}

/// Returns how many folders `data:` may list: several if each role with data accepts that or only
/// suffixes the first.
pub(crate) fn data_folder_limit(descriptor: &ServiceDescriptor) -> DataFolderLimit {
    let allows_several = descriptor
        .roles
        .values()
        .filter_map(|role| role.data.as_ref())
        .all(|data| data.several_folders || !data.suffix.is_empty());
    if allows_several {
        DataFolderLimit::Several
    } else {
        DataFolderLimit::One
    }
}

fn count_help(descriptor: &ServiceDescriptor, role: &RoleName, spec: &RoleSpec) -> String {
    let CountRule::Key {
        name,
        default,
        min,
        max,
        odd,
        standby_with,
        ..
    } = &spec.count
    else {
        return String::new();
    };

    let odd = if *odd { ", an odd number" } else { "" };
    let at_least = if *min > 1 {
        format!(", at least {min}")
    } else {
        String::new()
    };
    let at_most = max.map_or_else(String::new, |max| format!(", at most {max}"));
    let default = default.map_or_else(
        || " Required.".to_owned(),
        |default| match standby_with {
            Some(service) => format!(
                " If not given, 2 on three or more hosts over SSH, which needs `{service}`; else {default}."
            ),
            None => format!(" {default} if not given, or as many as the hosts allow."),
        },
    );

    // With other settings, the same key may count another role.
    let counted_roles = descriptor
        .roles
        .values()
        .filter(|other| matches!(&other.count, CountRule::Key { name: key, .. } if key == name));
    let with = match counted_roles.count() {
        1 => describe_condition(descriptor, &spec.when),
        _ => String::new(),
    };
    format!(
        "The number of members of role {role}{odd}{at_least}{at_most}; or a list of hosts.{default}{with}"
    )
}

/// Returns the sentence that says with which settings a key has an effect; empty if it always has
/// one.
fn describe_condition(descriptor: &ServiceDescriptor, when: &SettingCondition) -> String {
    if when.is_always() {
        return String::new();
    }
    format!(" Only with {}.", descriptor.describe_condition(when))
}

/// Lists a service's port names with their defaults, including the load balancer's, as one text for
/// the help.
fn ports_help(descriptor: &ServiceDescriptor) -> String {
    let ports = descriptor.roles.values().flat_map(|role| &role.ports);
    let ports: IndexSet<String> = ports
        .map(|(name, port)| format!("`{name}` ({port})"))
        .collect();
    let endpoints = descriptor.roles.values().flat_map(|role| &role.endpoints);
    let balancer_ports = endpoints.map(|(name, endpoint)| {
        let port = endpoint.balancer_port;
        format!("`{name}` ({port}) of the load balancer")
    });
    let ports: IndexSet<String> = ports.into_iter().chain(balancer_ports).collect();
    ports.into_iter().collect::<Vec<_>>().join(", ")
}

/// Returns a setting's description for the inventory reference: its meaning, default and condition.
pub(crate) fn setting_help(descriptor: &ServiceDescriptor, setting: &SettingSpec) -> String {
    let mut help = setting.help.trim().trim_end_matches('.').to_owned();
    if let Some(first) = help.get(..1) {
        help = format!("{}{}", first.to_uppercase(), &help[1..]);
    }

    let mut default = match &setting.default {
        Some(serde_json::Value::String(text)) if text.is_empty() => String::new(),
        Some(serde_json::Value::String(text)) => format!(" `{text}` if not given."),
        Some(value) => format!(" `{value}` if not given."),
        None => String::new(),
    };
    for (service, value) in &setting.default_with {
        let value = value.to_string().replace('"', "");
        default.pop();
        default += &format!(", but `{value}` if the inventory has `{service}`.");
    }
    format!(
        "{help}.{default}{}",
        describe_condition(descriptor, &setting.when)
    )
}
