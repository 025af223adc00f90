//! Reads one service of the inventory, with the keys that its descriptor defines.
//!
//! The order matters, whatever the order in the file: the version decides the defaults of the
//! settings, the settings decide which roles exist, and the roles decide what the other keys mean.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use serde_json::Value as Json;

use sdtd_catalog::descriptor::{CountRule, SettingCondition, SettingConflict, SettingKind};
use sdtd_catalog::{ServiceDescriptor, ServiceFolder};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, ServiceName};

use super::config::{self, UpstreamKeys};
use super::data_folders::read_folders;
use super::folder_setting::read_folder_setting;
use super::jars_setting::read_jars_setting;
use super::process_options::{ProcessOptionReader, extra_file_names};
use super::reader::{InventoryReader, describe_value};
use super::role_placement::{self, PlacementLimits};
use super::setting_values::{read_setting, take_entry_secrets};
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{quote_for_message, quote_list};
use crate::diagnostics::version_hint::suggest_version;
use crate::model::cluster::{
    HostConnection, HostMap, HostOverride, RolePlacement, Service, VersionChoice,
};
use crate::model::process::{ProcessOptions, UserVariables};
use crate::schema::keys::OverrideKey;
use crate::schema::service_options::{
    INSTANCES_PER_HOST_KEY, MAX_INSTANCES_PER_HOST, ServiceOption, ServiceOptionType,
    allows_several_per_host, data_folder_limit, is_written_by_users, override_keys,
    service_options,
};
use crate::yaml::tree::{MapEntry, SourceSpan, YamlNode, YamlValue};

/// Creates a service with the default version, its settings and dependencies, and without
/// instances.
pub(super) fn default_service(name: &ServiceName, folder: &ServiceFolder) -> Service {
    let version = folder.descriptor.default_version().unwrap_or_default();
    let settings = folder.descriptor.settings_of_version(version);
    let needs = folder.descriptor.dependencies_with(&settings);
    Service {
        name: name.clone(),
        version: version.to_owned(),
        version_choice: VersionChoice::Unstated,
        package: None,
        roles: IndexMap::new(),
        default_standbys: BTreeMap::new(),
        per_host: 1,
        heap_mb: None,
        heap_by_role: BTreeMap::new(),
        config: BTreeMap::new(),
        ports: BTreeMap::new(),
        data: Vec::new(),
        settings,
        hosts: BTreeMap::new(),
        process: ProcessOptions::default(),
        process_by_role: BTreeMap::new(),
        left_out_files: Vec::new(),
        needs,
        stand_ins: BTreeMap::new(),
        references: BTreeSet::new(),
        connector_secrets: BTreeMap::new(),
        libraries: BTreeMap::new(),
        variables: UserVariables::default(),
    }
}

/// The context needed to read one service's keys.
pub(super) struct ServiceReadContext<'a> {
    name: &'a ServiceName,
    folder: &'a ServiceFolder,
    hosts: &'a HostMap,
    /// The entries of all services in the inventory.
    all_services: &'a [MapEntry],
    /// The names of the files that the inventory adds to the service.
    files: BTreeSet<&'a str>,
}

impl ServiceReadContext<'_> {
    fn process_option_reader(&self) -> ProcessOptionReader<'_> {
        ProcessOptionReader {
            service: self.name,
            descriptor: self.descriptor(),
            files: &self.files,
        }
    }

    fn descriptor(&self) -> &ServiceDescriptor {
        &self.folder.descriptor
    }

    /// Returns the service's known and reserved upstream keys, by which `config:` is checked.
    /// `sibling_keys` are the inventory keys allowed beside it.
    fn upstream_keys<'a>(
        &'a self,
        sibling_keys: impl IntoIterator<Item = &'a str>,
    ) -> UpstreamKeys<'a> {
        let config = self.descriptor().config.as_ref();
        UpstreamKeys {
            owner: self.name.as_str(),
            known: config.and_then(|config| self.folder.text_file(&config.known_keys)),
            reserved: config.map(|config| &config.reserved),
            sibling_keys: sibling_keys.into_iter().collect(),
        }
    }

    fn read_service_option(
        &self,
        reader: &mut InventoryReader<'_>,
        entry: &MapEntry,
        takes: ServiceOptionType<'_>,
        service: &mut Service,
    ) {
        let node = &entry.node;
        match takes {
            ServiceOptionType::Package => service.package = reader.read_path(node, "`package`"),
            ServiceOptionType::Count => read_count(reader, self, entry, service),
            ServiceOptionType::Heap => service.heap_mb = reader.read_size_mb(node, &entry.key),
            ServiceOptionType::Config => {
                let options = service_options(self.descriptor());
                let keys = self.upstream_keys(options.iter().map(|option| option.name));
                service.config = config::read_config(reader, node, &keys);
            }
            ServiceOptionType::Ports => {
                service.ports = read_ports(reader, self, node, &service.settings)
            }
            ServiceOptionType::Data(limit) => service.data = read_folders(reader, node, limit),
            ServiceOptionType::Hosts => service.hosts = read_host_overrides(reader, self, node),
            ServiceOptionType::Process(_) => {
                self.process_option_reader()
                    .read_option(reader, entry, &mut service.process);
            }
            ServiceOptionType::Roles => {
                self.process_option_reader()
                    .read_by_role(reader, node, service);
            }
            // `read_service` reads these keys itself, since other keys depend on them.
            ServiceOptionType::Version
            | ServiceOptionType::Setting(_)
            | ServiceOptionType::PerHost
            | ServiceOptionType::On => {}
            // See `user_code`.
            ServiceOptionType::UserVariables(_) => {}
        }
    }
}

pub(super) fn create_read_context<'a>(
    name: &'a ServiceName,
    folder: &'a ServiceFolder,
    hosts: &'a HostMap,
    all_services: &'a [MapEntry],
    node: &'a YamlNode,
) -> ServiceReadContext<'a> {
    ServiceReadContext {
        name,
        folder,
        hosts,
        all_services,
        files: extra_file_names(node),
    }
}

/// Reads a service, with defaults for all that is left out.
pub(super) fn read_service(
    reader: &mut InventoryReader<'_>,
    service_entry: &MapEntry,
    context: ServiceReadContext<'_>,
) -> Service {
    let node = &service_entry.node;
    let span = service_entry.key_span;
    let folder = context.folder;
    let mut service = default_service(context.name, folder);
    let options = service_options(&folder.descriptor);
    let entries = match node.value {
        YamlValue::Null => &[],
        YamlValue::Scalar(_) | YamlValue::Seq(_) => {
            report_short_form(reader, &context, node, &service);
            return service;
        }
        _ => node.entries(),
    };

    // Settings come first: the meaning of the other keys depends on them.
    read_settings(reader, &context, entries, &mut service);
    add_default_standbys(&context, node, &mut service);
    derive_several_settings(&folder.descriptor, context.hosts, entries, &mut service);
    check_setting_combinations(reader, &context, span, &service);
    if let Some(entry) = entries
        .iter()
        .find(|entry| entry.key == INSTANCES_PER_HOST_KEY)
    {
        service.per_host = read_per_host(reader, &context, entry, &service.settings);
    }
    service.needs = folder.descriptor.dependencies_with(&service.settings);

    let mut on = None;
    for entry in entries {
        let Some(option) = options.iter().find(|option| option.name == entry.key) else {
            report_unknown_option(reader, &context, entry, &options);
            continue;
        };
        match option.takes {
            ServiceOptionType::On => {
                on = role_placement::read_host_selection(reader, &entry.node, context.hosts)
            }
            takes => context.read_service_option(reader, entry, takes, &mut service),
        }
    }

    // These settings add to the service's files, so they must be read after `files:`.
    for entry in entries {
        let setting = folder.descriptor.settings.get(&entry.key);
        match setting.map(|setting| setting.kind) {
            Some(SettingKind::Folder) => read_folder_setting(reader, entry, &mut service),
            Some(SettingKind::Jars) => read_jars_setting(reader, entry, &mut service),
            _ => {}
        }
    }

    place_remaining_roles(reader, &context, service_entry, on.as_deref(), &mut service);
    // Roles are in the descriptor's order, whatever the order of the inventory's keys.
    service
        .roles
        .sort_by_cached_key(|role, _| folder.descriptor.roles.get_index_of(role));
    service
}

/// Gives two instances to each role that has a standby by default, where the inventory allows it.
fn add_default_standbys(context: &ServiceReadContext<'_>, node: &YamlNode, service: &mut Service) {
    let connections = context.hosts.values().map(|host| &host.connection);
    let ssh_hosts = connections
        .filter(|kind| matches!(kind, HostConnection::Ssh { .. }))
        .count();
    for (role, spec) in &context.descriptor().roles {
        let is_stated = spec
            .count
            .inventory_key()
            .is_some_and(|key| node.entry(key).is_some());
        let Some(needed) = spec.count.standby_service(ssh_hosts).filter(|_| !is_stated) else {
            continue;
        };
        service
            .default_standbys
            .insert(role.clone(), needed.clone());
        if context
            .all_services
            .iter()
            .any(|other| other.key == needed.as_str())
        {
            service.roles.insert(role.clone(), RolePlacement::Count(2));
        }
    }
}

/// Places the roles that have no count of their own in the inventory. `on` is the valid value
/// of `on:`, if there is one.
fn place_remaining_roles(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    service_entry: &MapEntry,
    on: Option<&[HostName]>,
    service: &mut Service,
) {
    let hosts = context.hosts;
    let span = service_entry.key_span;
    let given = |key: &str| service_entry.node.entry(key).is_some();

    let settings = service.settings.clone();
    for (role, spec) in context.descriptor().roles_with(&settings) {
        match &spec.count {
            CountRule::Everywhere if given("on") => {
                if let Some(list) = on {
                    service
                        .roles
                        .insert(role.clone(), RolePlacement::Hosts(list.to_vec()));
                }
            }
            CountRule::Everywhere => {
                service.roles.insert(
                    role.clone(),
                    RolePlacement::Hosts(hosts.keys().cloned().collect()),
                );
            }
            CountRule::Key { name, .. } if given(name) || service.roles.contains_key(role) => {}
            // These roles are co-located with another role, and are placed after it.
            CountRule::SameHostsAs(_) | CountRule::SameHostsAsService(_) => {}
            count => {
                let limits = PlacementLimits {
                    count,
                    hosts,
                    per_host: spec.max_per_host(service.per_host),
                };
                if let Some(amount) = role_placement::default_placement(reader, span, limits) {
                    service.roles.insert(role.clone(), amount);
                }
            }
        }
    }
}

/// Reports a service that is given as a single value or a list, and suggests the key that was most
/// likely meant.
fn report_short_form(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    node: &YamlNode,
    service: &Service,
) {
    let mut roles = context.descriptor().roles_with(&service.settings);
    let key = roles.find_map(|(_, role)| role.count.inventory_key());
    let on = context
        .descriptor()
        .roles
        .values()
        .any(|role| matches!(role.count, CountRule::Everywhere));
    let suggested_key = key.unwrap_or(if on { "on" } else { "version" });
    let help = format!("write `{}: {{ {suggested_key}: … }}`", context.name);
    reader.report_not_a_map(node, &format!("service `{}`", context.name), &help);
}

fn read_settings(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    entries: &[MapEntry],
    service: &mut Service,
) {
    if let Some(entry) = entries.iter().find(|entry| entry.key == "version") {
        read_version(reader, context, &entry.node, service);
        service.settings = context.descriptor().settings_of_version(&service.version);
    }

    let specs = &context.descriptor().settings;
    for (name, spec) in specs {
        let mut others = context.all_services.iter();
        if let Some(value) = others.find_map(|other| spec.default_with.get(other.key.as_str())) {
            service.settings.insert(name.clone(), value.clone());
        }
    }

    let given = |entry: &&MapEntry| is_written_by_users(context.descriptor(), &entry.key);
    for entry in entries.iter().filter(given) {
        let spec = &specs[entry.key.as_str()];
        let Some(mut value) = read_setting(reader, entry, spec) else {
            continue;
        };
        let secrets = take_entry_secrets(&entry.key, spec, &mut value);
        service.settings.extend(secrets);

        let version = context.descriptor().version_spec(&service.version);
        match version.and_then(|version| version.settings.get(&entry.key)) {
            Some(only) if *only != value => {
                let cause = format!(
                    "{} {} has no `{}: {}`",
                    context.name,
                    service.version,
                    entry.key,
                    describe_value(&entry.node).trim_matches('`')
                );
                let only = only
                    .as_str()
                    .map_or_else(|| only.to_string(), str::to_owned);
                let help = format!("write `{}: {only}`, or use another version", entry.key);
                reader.add_finding(
                    Finding::error(ErrorCode::SettingsConflict, entry.node.span, cause)
                        .with_help(help),
                );
            }
            _ => {
                service.settings.insert(entry.key.clone(), value);
            }
        }
    }

    // A setting's `when` may depend on other settings, so check it only after all are read.
    for entry in entries.iter().filter(given) {
        check_first_number(reader, context, entry, service);
        let when = &specs[entry.key.as_str()].when;
        let mut before = context
            .descriptor()
            .settings_before_migration(&service.settings);
        if !when.holds_with(&service.settings) && !before.any(|settings| when.holds_with(&settings))
        {
            report_meaningless_key(reader, context, entry, [when]);
        }
    }
}

/// Sets each `true_if_several` setting to whether its role's count, given or default, is more than
/// one.
pub(super) fn derive_several_settings(
    descriptor: &ServiceDescriptor,
    hosts: &HostMap,
    entries: &[MapEntry],
    service: &mut Service,
) {
    for (name, setting) in &descriptor.settings {
        let Some(key) = &setting.true_if_several else {
            continue;
        };
        let given = entries.iter().find(|entry| &entry.key == key);
        let number = given.and_then(|entry| match &entry.node.value {
            YamlValue::Scalar(scalar) => Some(scalar.text.parse().unwrap_or(1)),
            YamlValue::Seq(hosts) => Some(hosts.len()),
            _ => None,
        });
        let mut roles = descriptor.roles.iter();
        let role = roles.find(|(_, role)| role.count.inventory_key() == Some(key.as_str()));
        let default = || match service.roles.get(role?.0) {
            Some(RolePlacement::Count(with_standby)) => Some(*with_standby),
            _ => role_placement::suggested_count(&role?.1.count, hosts.len()),
        };
        let number = number.or_else(|| default().map(usize::from)).unwrap_or(1);
        service
            .settings
            .insert(name.clone(), Json::Bool(number > 1));
    }
}

/// Reports combinations of settings that the descriptor refuses, as errors, and those that it warns
/// about, as warnings. Rules about the placement of instances or about upstream keys are checked
/// elsewhere.
fn check_setting_combinations(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    span: SourceSpan,
    service: &Service,
) {
    let applies = |refusal: &&SettingConflict| {
        refusal.checks_only_settings() && refusal.when.holds_with(&service.settings)
    };
    let cause = |refusal: &SettingConflict| format!("`{}`: {}", context.name, refusal.because);
    for refusal in context.descriptor().refuses.iter().filter(applies) {
        reader.add_finding(
            Finding::error(ErrorCode::SettingsConflict, span, cause(refusal))
                .with_help(refusal.help.clone()),
        );
    }
    for refusal in context.descriptor().warns.iter().filter(applies) {
        reader.add_finding(
            Finding::warning(ErrorCode::SettingsConflict, span, cause(refusal))
                .with_help(refusal.help.clone()),
        );
    }
}

/// If `entry` sets the first numeric ID of a role's instances, reports a value that is negative or
/// above the role's last ID.
fn check_first_number(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    entry: &MapEntry,
    service: &mut Service,
) {
    let rules = context
        .descriptor()
        .roles
        .values()
        .filter_map(|role| role.id.as_ref());
    let mut rules = rules.filter(|rule| rule.first_setting.as_ref() == Some(&entry.key));
    let value = service.settings.get(&entry.key).and_then(Json::as_i64);
    let (Some(rule), Some(value)) = (rules.next(), value) else {
        return;
    };

    if !(0..=i64::from(rule.last)).contains(&value) {
        let cause = format!("`{}` must be 0 to {}, not {value}", entry.key, rule.last);
        let help = format!("write `{}: {}`, or another number", entry.key, rule.first);
        reader.add_finding(
            Finding::error(ErrorCode::InvalidValue, entry.node.span, cause).with_help(help),
        );
    }
}

/// Reads `per_host:`, the maximum number of a role's instances on one host. Reports a value that is
/// invalid or has no effect, and returns 1 for it.
fn read_per_host(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    entry: &MapEntry,
    settings: &BTreeMap<String, Json>,
) -> u16 {
    // For other services, the key is reported as unknown.
    if !allows_several_per_host(context.descriptor()) {
        return 1;
    }
    let node = &entry.node;
    let number = reader.read_number(
        node,
        INSTANCES_PER_HOST_KEY,
        1,
        i64::from(MAX_INSTANCES_PER_HOST),
    );
    let number = number.and_then(|n| u16::try_from(n).ok()).unwrap_or(1);

    let mut roles = context.descriptor().roles_with(settings);
    if number > 1 && !roles.any(|(_, role)| role.max_per_host(number) > 1) {
        let all = context.descriptor().roles.values();
        let several = all.filter(|role| role.max_per_host(number) > 1);
        report_meaningless_key(reader, context, entry, several.map(|role| &role.when));
        return 1;
    }
    number
}

/// Reads the count or host list of the active role that uses this key. Mutually exclusive roles may
/// share a key. Reports an error if none of them is active.
fn read_count(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    entry: &MapEntry,
    service: &mut Service,
) {
    let roles = context.descriptor().roles.iter();
    let meant: Vec<_> = roles
        .filter(|(_, role)| role.count.inventory_key() == Some(entry.key.as_str()))
        .collect();
    let settings = &service.settings;
    let Some((role, spec)) = meant
        .iter()
        .find(|(_, role)| role.when.holds_with(settings))
    else {
        report_meaningless_key(
            reader,
            context,
            entry,
            meant.iter().map(|(_, role)| &role.when),
        );
        return;
    };

    let limits = PlacementLimits {
        count: &spec.count,
        hosts: context.hosts,
        per_host: spec.max_per_host(service.per_host),
    };
    if let Some(amount) = role_placement::read_role_placement(reader, entry, limits) {
        service.roles.insert((*role).clone(), amount);
    }
}

/// Reports an error for a key that has no effect, and names the conditions (`when`) under which it
/// would have one.
fn report_meaningless_key<'a>(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    entry: &MapEntry,
    when: impl IntoIterator<Item = &'a SettingCondition>,
) {
    let when: Vec<String> = when
        .into_iter()
        .map(|when| context.descriptor().describe_condition(when))
        .collect();
    let cause = format!("`{}` has no effect here", entry.key);
    let help = format!(
        "it only applies with {}; remove it, or add the other setting",
        when.join(" or with ")
    );
    reader.add_finding(
        Finding::error(ErrorCode::KeyWithoutEffect, entry.key_span, cause).with_help(help),
    );
}

/// Sets the service's version to the node's value, or for a line such as `3.9` to its newest patch.
/// A version of an unknown line is only reported, with a suggestion.
fn read_version(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    node: &YamlNode,
    service: &mut Service,
) {
    let Some(text) = reader.read_text(node, "`version`") else {
        return;
    };

    if context.descriptor().version_spec(text).is_some() {
        text.clone_into(&mut service.version);
        service.version_choice = VersionChoice::Exact;
        return;
    }
    if let Some(newest) = context.descriptor().newest_version_named(text) {
        newest.clone_into(&mut service.version);
        service.version_choice = VersionChoice::Line;
        return;
    }

    let versions = || context.descriptor().versions.keys().map(String::as_str);
    let cause = format!("`{}` has no version {}", context.name, describe_value(node));
    let near = suggest_version(text, versions());
    let known = quote_list(versions());
    let help = near.map_or_else(
        || format!("known: {known}"),
        |near| format!("{near} Known: {known}"),
    );
    reader.add_finding(Finding::error(ErrorCode::InvalidVersion, node.span, cause).with_help(help));
}

/// Reports an unknown key of a service. For an upstream key, suggests moving it under `config:`.
fn report_unknown_option(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    entry: &MapEntry,
    options: &[ServiceOption<'_>],
) {
    let name = context.name;
    if context.upstream_keys([]).lists_by_name(&entry.key) {
        let finding = Finding::error(
            ErrorCode::UnknownKey,
            entry.key_span,
            format!(
                "{} is an upstream key, not a key of `{name}`",
                quote_for_message(&entry.key)
            ),
        )
        .with_help(format!(
            "write it under `config`: `config: {{ {}: … }}`",
            entry.key
        ));
        reader.add_finding(finding);
        return;
    }

    let names: Vec<_> = options.iter().map(|option| option.name).collect();
    reader.report_unknown_key(entry, &format!("service `{name}`"), &names);
}

fn read_ports(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    node: &YamlNode,
    settings: &BTreeMap<String, Json>,
) -> BTreeMap<String, u16> {
    let known: Vec<&str> = context
        .descriptor()
        .roles_with(settings)
        .flat_map(|(_, role)| role.ports.keys().chain(role.endpoints.keys()))
        .map(String::as_str)
        .collect();

    let mut ports = BTreeMap::new();
    for entry in reader.map_entries(node, "`ports`") {
        if !known.contains(&entry.key.as_str()) {
            reader.report_unknown_key(entry, &format!("`ports` of `{}`", context.name), &known);
        } else if let Some(port) = reader.read_port(&entry.node, &entry.key) {
            ports.insert(entry.key.clone(), port);
        }
    }
    ports
}

fn read_host_overrides(
    reader: &mut InventoryReader<'_>,
    context: &ServiceReadContext<'_>,
    node: &YamlNode,
) -> BTreeMap<HostName, HostOverride> {
    let known = override_keys(context.descriptor());
    let folder_limit = data_folder_limit(context.descriptor());
    let mut overrides = BTreeMap::new();
    for entry in reader.map_entries(node, &format!("`hosts` of `{}`", context.name)) {
        let Some(host) =
            role_placement::find_host(reader, &entry.key, entry.key_span, context.hosts)
        else {
            continue;
        };

        let mut host_override = HostOverride::default();
        for (key, field) in reader.known_fields(
            &entry.node,
            &format!("`{}` on host `{host}`", context.name),
            &known,
        ) {
            match key {
                OverrideKey::Heap | OverrideKey::Cache => {
                    host_override.heap_mb = reader.read_size_mb(&field.node, &field.key)
                }
                OverrideKey::Config => {
                    let keys = context.upstream_keys(known.iter().map(|key| key.name));
                    host_override.config = config::read_config(reader, &field.node, &keys);
                }
                OverrideKey::Data => {
                    host_override.data = read_folders(reader, &field.node, folder_limit)
                }
                OverrideKey::Jvm | OverrideKey::Env | OverrideKey::Files => context
                    .process_option_reader()
                    .read_option(reader, field, &mut host_override.process),
            }
        }
        overrides.insert(host, host_override);
    }
    overrides
}
