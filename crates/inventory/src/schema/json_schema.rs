//! The JSON Schema of an inventory, for editors, generated from the tables that the reader uses.

use std::collections::BTreeSet;

use serde_json::{Map, Value as Json, json};

use sdtd_catalog::descriptor::{CountRule, SettingKind, SettingSpec};
use sdtd_catalog::release_line::release_line;
use sdtd_catalog::{Catalog, ServiceDescriptor};

use super::keys::{self, FILE, HOST, InventoryKey, InventoryKeyType, TOP_LEVEL, TOPIC};
use super::service_options::{
    DataFolderLimit, MAX_INSTANCES_PER_HOST, ServiceOption, ServiceOptionType, override_keys,
    role_keys, service_options,
};

/// Creates the JSON Schema (draft 2020-12) of an inventory, with the services of a catalog.
#[must_use]
pub fn inventory_schema(catalog: &Catalog) -> Json {
    let mut top = object_schema(TOP_LEVEL, &["cluster", "hosts"], catalog);
    top["anyOf"] = json!([{ "required": ["services"] }, { "required": ["apps"] }]);
    top["patternProperties"] = json!({ "^x-": true });
    top["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    top["title"] = json!("An inventory of sdtd");
    top["description"] = json!("The hosts of a cluster, and the services to run on them.");

    top["$defs"] = json!({
        "variable": { "type": "string", "pattern": r"\$\{[A-Za-z_]" },
        "name": { "type": "string", "pattern": "^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$|\\$\\{" },
        "size": {
            "type": "string",
            "pattern": r"^[0-9]+(\.[0-9]+)? ?([KkMmGgTt][Ii]?[Bb]?|[Bb])$|\$\{",
            "examples": ["256M", "1G"],
        },
        "hosts": { "type": "array", "items": { "$ref": "#/$defs/name" }, "minItems": 1, "uniqueItems": true },
        "text": { "type": ["string", "number", "boolean"] },
        "config": { "type": "object", "additionalProperties": { "$ref": "#/$defs/text" } },
    });
    top
}

fn definition_reference(name: &str) -> Json {
    json!({ "$ref": format!("#/$defs/{name}") })
}

/// Returns the JSON Schema of a map that accepts only these keys, each with its type and help, and
/// needs `required`.
fn object_schema(keys: &[InventoryKey], required: &[&str], catalog: &Catalog) -> Json {
    let properties = keys.iter().map(|key| {
        (
            key.name.to_owned(),
            with_description(key_type_schema(key.takes, catalog), key.help),
        )
    });
    let mut schema = json!({ "type": "object", "additionalProperties": false });
    schema["properties"] = Json::Object(properties.collect());
    if !required.is_empty() {
        schema["required"] = json!(required);
    }
    schema
}

fn with_description(mut schema: Json, help: &str) -> Json {
    schema["description"] = json!(help);
    schema
}

/// Extends a schema so that it also accepts a variable such as `${NAME}`.
fn or_variable(schema: Json) -> Json {
    json!({ "anyOf": [schema, definition_reference("variable")] })
}

/// Returns the schema of a whole number within bounds, or a variable.
fn number_schema(from: i64, to: i64) -> Json {
    or_variable(json!({ "type": "integer", "minimum": from, "maximum": to }))
}

fn key_type_schema(takes: InventoryKeyType, catalog: &Catalog) -> Json {
    match takes {
        InventoryKeyType::Name => definition_reference("name"),
        InventoryKeyType::Text => json!({ "type": ["string", "number"] }),
        InventoryKeyType::Address | InventoryKeyType::AddressWithPort | InventoryKeyType::Path => {
            json!({ "type": "string", "minLength": 1 })
        }
        InventoryKeyType::Port => number_schema(1, 65_535),
        InventoryKeyType::Number(from, to) => number_schema(from, to),
        InventoryKeyType::Size => definition_reference("size"),
        InventoryKeyType::Time => json!({
            "type": "string",
            "pattern": r"^([0-9]+(\.[0-9]+)? ?[a-z]+ ?)+$|\$\{",
            "examples": ["90s", "10m", "2h"],
        }),
        InventoryKeyType::OneOf(values) => or_variable(json!({ "enum": values })),
        InventoryKeyType::Config => definition_reference("config"),
        InventoryKeyType::Folders => folders_schema(DataFolderLimit::Several),
        InventoryKeyType::Options => {
            let option = json!({ "type": "string", "pattern": r"^[-@]|\$\{" });
            json!({ "anyOf": [option, { "type": "array", "items": option }] })
        }
        InventoryKeyType::Variables => {
            let names = json!({ "pattern": "^[A-Za-z_][A-Za-z0-9_]*$" });
            json!({ "type": "object", "propertyNames": names, "additionalProperties": definition_reference("text") })
        }
        InventoryKeyType::Files => {
            let names = json!({ "pattern": "^[A-Za-z0-9][A-Za-z0-9._-]*$" });
            let path = json!({ "type": "string", "minLength": 1 });
            let file = json!({ "anyOf": [path, object_schema(FILE, &["text"], catalog)] });
            json!({ "type": "object", "propertyNames": names, "additionalProperties": file })
        }
        InventoryKeyType::Mapping(keys) => object_schema(keys, &[], catalog),
        InventoryKeyType::SwitchOrMapping(keys) => {
            json!({ "anyOf": [{ "enum": ["on", "off"] }, object_schema(keys, &[], catalog)] })
        }
        InventoryKeyType::Hosts => {
            let host = object_schema(HOST, &[], catalog);
            let host = json!({ "anyOf": [{ "type": "string", "minLength": 1 }, host] });
            json!({
                "type": "object",
                "minProperties": 1,
                "propertyNames": definition_reference("name"),
                "additionalProperties": host,
            })
        }
        InventoryKeyType::Services => services_schema(catalog),
        InventoryKeyType::Topics => {
            let mut topic = object_schema(TOPIC, &[], catalog);
            topic["type"] = json!(["object", "null"]);
            let names = json!({ "pattern": "^[a-zA-Z0-9._-]{1,249}$" });
            json!({ "type": ["object", "null"], "propertyNames": names, "additionalProperties": topic })
        }
        InventoryKeyType::Jobs => {
            let job = object_schema(keys::JOB, &["file"], catalog);
            json!({ "type": ["object", "null"], "propertyNames": definition_reference("name"), "additionalProperties": job })
        }
        InventoryKeyType::Connectors => {
            let connector = object_schema(keys::CONNECTOR, &["class"], catalog);
            json!({ "type": ["object", "null"], "propertyNames": definition_reference("name"), "additionalProperties": connector })
        }
        InventoryKeyType::Charts => {
            let chart = object_schema(keys::CHART, &["topic", "value"], catalog);
            json!({ "type": ["object", "null"], "additionalProperties": chart })
        }
        InventoryKeyType::Apps => {
            let app = object_schema(keys::APP, &["from"], catalog);
            json!({ "type": ["object", "null"], "propertyNames": definition_reference("name"), "additionalProperties": app })
        }
        InventoryKeyType::Placement => {
            json!({ "anyOf": [number_schema(1, 65_535), { "const": "all" }, definition_reference("hosts")] })
        }
        InventoryKeyType::Boolean => or_variable(json!({ "type": "boolean" })),
        InventoryKeyType::SecretVariables => {
            let file = object_schema(keys::SECRET_FILE, &["file"], catalog);
            let login = object_schema(keys::SECRET_LOGIN, &["login"], catalog);
            let secret =
                json!({ "anyOf": [definition_reference("text"), file, login, { "type": "null" }] });
            json!({ "type": "object", "additionalProperties": secret })
        }
        InventoryKeyType::Users => {
            let user = object_schema(keys::USER, &[], catalog);
            json!({ "type": ["object", "null"], "propertyNames": definition_reference("name"), "additionalProperties": user })
        }
        InventoryKeyType::TextOrTexts => {
            json!({ "type": ["string", "array"], "items": { "type": "string" } })
        }
        InventoryKeyType::Texts => {
            json!({ "type": "array", "items": definition_reference("text") })
        }
        InventoryKeyType::Networks => {
            let list = json!({ "type": ["array", "string"], "items": { "type": "string" } });
            json!({ "anyOf": [list, { "type": "object", "additionalProperties": list }] })
        }
        InventoryKeyType::Anything => json!({}),
    }
}

/// Returns the JSON Schema of `data:`: an absolute path, or a list of them that is as long as
/// `limit` allows.
fn folders_schema(limit: DataFolderLimit) -> Json {
    let folder = json!({ "type": "string", "pattern": r"^/|\$\{" });
    let mut list = json!({ "type": "array", "items": folder, "minItems": 1 });
    if limit == DataFolderLimit::One {
        list["maxItems"] = json!(1);
    }
    json!({ "anyOf": [folder, list] })
}

fn services_schema(catalog: &Catalog) -> Json {
    let all: Map<String, Json> = catalog
        .iter()
        .map(|(name, folder)| {
            (
                name.as_str().to_owned(),
                service_schema(&folder.descriptor, catalog),
            )
        })
        .collect();
    json!({ "type": "object", "minProperties": 1, "additionalProperties": false, "properties": all })
}

fn service_schema(descriptor: &ServiceDescriptor, catalog: &Catalog) -> Json {
    let mut properties = Map::new();
    for option in service_options(descriptor) {
        let schema = service_option_schema(&option, descriptor, catalog);
        properties.insert(
            option.name.to_owned(),
            with_description(schema, &option.help),
        );
    }

    json!({
        "type": ["object", "null"],
        "description": descriptor.title,
        "additionalProperties": false,
        "properties": properties,
    })
}

fn service_option_schema(
    option: &ServiceOption<'_>,
    descriptor: &ServiceDescriptor,
    catalog: &Catalog,
) -> Json {
    match option.takes {
        ServiceOptionType::Version => {
            let mut known: Vec<&str> = descriptor.versions.keys().map(String::as_str).collect();
            let lines: BTreeSet<&str> = known.iter().copied().filter_map(release_line).collect();
            known.extend(&lines);

            let mut values: Vec<Json> = known.iter().map(|version| json!(version)).collect();
            // A version such as 17 or 3.9 is a number to YAML.
            values.extend(
                known
                    .iter()
                    .filter_map(|version| version.parse::<i64>().ok())
                    .map(Json::from),
            );
            values.extend(
                known
                    .iter()
                    .filter(|version| version.matches('.').count() == 1)
                    .filter_map(|version| version.parse::<f64>().ok().map(Json::from)),
            );

            if lines.is_empty() {
                return or_variable(json!({ "enum": values }));
            }

            let lines = lines
                .into_iter()
                .collect::<Vec<_>>()
                .join("|")
                .replace('.', r"\.");
            let patch = json!({ "type": "string", "pattern": format!(r"^({lines})\.[0-9]+$") });
            or_variable(json!({ "anyOf": [{ "enum": values }, patch] }))
        }
        ServiceOptionType::Package => key_type_schema(InventoryKeyType::Path, catalog),
        ServiceOptionType::On => {
            json!({ "anyOf": [{ "const": "all" }, definition_reference("hosts"), definition_reference("variable")] })
        }
        ServiceOptionType::Count => count_schema(descriptor, option.name),
        ServiceOptionType::PerHost => number_schema(1, i64::from(MAX_INSTANCES_PER_HOST)),
        ServiceOptionType::Heap => definition_reference("size"),
        ServiceOptionType::Config => config_schema(descriptor),
        ServiceOptionType::Ports => {
            let ports = descriptor.roles.values().flat_map(|role| &role.ports);
            let port_schema = |(name, port): (&String, &u16)| {
                let mut schema = number_schema(1, 65_535);
                schema["default"] = json!(port);
                (name.clone(), schema)
            };
            let endpoints = descriptor.roles.values().flat_map(|role| &role.endpoints);
            let endpoints = endpoints.map(|(name, endpoint)| (name, &endpoint.balancer_port));
            let properties: Map<String, Json> = ports.chain(endpoints).map(port_schema).collect();
            json!({ "type": "object", "additionalProperties": false, "properties": properties })
        }
        ServiceOptionType::Data(limit) => folders_schema(limit),
        ServiceOptionType::Hosts => {
            let mut overrides = object_schema(&override_keys(descriptor), &[], catalog);
            if let Some(schema) = overrides["properties"].get_mut(keys::CONFIG) {
                *schema = with_description(
                    config_schema(descriptor),
                    "Upstream settings that override those of the service.",
                );
            }
            json!({ "type": "object", "propertyNames": definition_reference("name"), "additionalProperties": overrides })
        }
        ServiceOptionType::Process(what) | ServiceOptionType::UserVariables(what) => {
            key_type_schema(what, catalog)
        }
        ServiceOptionType::Roles => {
            let role_options = |role| object_schema(&role_keys(descriptor, role), &[], catalog);
            let roles = descriptor.roles.keys();
            let properties: Map<String, Json> = roles
                .map(|role| (role.to_string(), role_options(role)))
                .collect();
            json!({ "type": "object", "additionalProperties": false, "properties": properties })
        }
        ServiceOptionType::Setting(setting) => setting_schema(setting),
    }
}

/// Returns the JSON Schema of a role's count key: a number within the role's limits, a list of
/// hosts or a variable. Several roles may share a key: the values of all of them are accepted.
fn count_schema(descriptor: &ServiceDescriptor, key: &str) -> Json {
    let mut any = Vec::new();
    let mut default_of = None;
    for role in descriptor.roles.values() {
        if let CountRule::Key {
            name,
            default,
            min,
            max,
            odd,
            ..
        } = &role.count
            && name == key
        {
            let mut number = json!({ "type": "integer", "minimum": min });
            if let Some(max) = max {
                number["maximum"] = json!(max);
            }
            if *odd {
                number["not"] = json!({ "multipleOf": 2 });
            }
            if !any.contains(&number) {
                any.push(number);
            }
            default_of = default_of.or(*default);
        }
    }

    any.extend([
        definition_reference("hosts"),
        definition_reference("variable"),
    ]);
    let mut schema = json!({ "anyOf": any });
    if let Some(default) = default_of {
        schema["default"] = json!(default);
    }
    schema
}

/// Returns the schema of a service's `config:`, which rejects reserved keys except those given as
/// `prefix*` patterns.
fn config_schema(descriptor: &ServiceDescriptor) -> Json {
    let reserved = descriptor
        .config
        .iter()
        .flat_map(|config| config.reserved.keys());
    let plain = reserved.filter(|key| !key.ends_with('*'));
    let refused: Map<String, Json> = plain.map(|key| (key.clone(), Json::Bool(false))).collect();
    let mut schema =
        json!({ "type": "object", "additionalProperties": definition_reference("text") });
    if !refused.is_empty() {
        schema["properties"] = Json::Object(refused);
    }
    schema
}

/// Returns the JSON Schema of a service's setting: its type or choices, or a `${NAME}` variable,
/// and its default.
fn setting_schema(setting: &SettingSpec) -> Json {
    let mut schema = match setting.kind {
        SettingKind::Integer => or_variable(json!({ "type": "integer" })),
        SettingKind::Boolean => or_variable(json!({ "type": "boolean" })),
        SettingKind::Secret => definition_reference("text"),
        SettingKind::Libraries => {
            json!({ "type": ["string", "array"], "items": { "type": "string" } })
        }
        SettingKind::File | SettingKind::Folder | SettingKind::Jars | SettingKind::Requirements => {
            json!({ "type": "string", "minLength": 1 })
        }
        SettingKind::List => json!({ "type": "array", "items": definition_reference("text") }),
        SettingKind::Map => {
            let mut entry = json!({ "type": ["object", "null"], "additionalProperties": false });
            for (name, field) in &setting.fields {
                entry["properties"][name] = with_description(setting_schema(field), &field.help);
            }
            json!({ "type": "object", "additionalProperties": entry })
        }
        SettingKind::Uuid => {
            or_variable(json!({ "type": "string", "pattern": "^[A-Za-z0-9_][A-Za-z0-9_-]{21}$" }))
        }
        SettingKind::Text if setting.one_of.is_empty() => definition_reference("text"),
        SettingKind::Text => or_variable(json!({ "enum": setting.one_of })),
    };
    if let Some(default) = &setting.default {
        schema["default"] = default.clone();
    }
    schema
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_describes_every_key_and_service() {
        let catalog = Catalog::load(&[]).expect("a good catalog");
        let schema = inventory_schema(&catalog);
        for key in TOP_LEVEL {
            assert!(
                schema["properties"][key.name]["description"].is_string(),
                "{}",
                key.name
            );
        }
        let services = &schema["properties"]["services"]["properties"];
        for (name, folder) in catalog.iter() {
            for key in service_options(&folder.descriptor) {
                let found = &services[name.as_str()]["properties"][key.name];
                assert!(found["description"].is_string(), "{name} {}", key.name);
            }
        }
    }

    #[test]
    fn every_schema_ref_resolves() {
        let schema = inventory_schema(&Catalog::load(&[]).expect("a good catalog"));
        let text = schema.to_string();
        for part in text.split("#/$defs/").skip(1) {
            let name = part.split('"').next().unwrap_or_default();
            assert!(schema["$defs"][name].is_object(), "{name}");
        }
    }
}
