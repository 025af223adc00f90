//! Reads `security:`, `certificate_life:` and `secrets:`, and checks that the services allow
//! security.

use std::path::PathBuf;

use sdtd_catalog::descriptor::ServiceSecuritySpec;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::security::SecretsSource;
use sdtd_model::units::DAY;

use super::config::matches_key_pattern;
use super::reader::{InventoryReader, ReadContext, describe_value, parse_switch};
use super::users::{add_service_logins, read_logins};
use crate::diagnostics::finding::Finding;
use crate::model::cluster::{Service, ServiceMap};
use crate::model::security::{ClusterSecurity, SecuritySwitch};
use crate::schema::keys;
use crate::yaml::tree::{self, YamlNode};
use crate::yaml::variables::{ReferencePolicy, substitute_variables};

/// The default of `certificate_life` in seconds: five years, since only deploys renew certificates.
const DEFAULT_CERTIFICATE_LIFE: u64 = 1825 * DAY;

/// Reads `security:`, `certificate_life:` and `users:`, and checks `secrets:`.
pub(crate) fn read_security(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    services: &ServiceMap,
) -> ClusterSecurity {
    // Called only to report errors: the secrets themselves are loaded before the inventory.
    read_secrets_source(reader, root);

    let switch = read_switch(reader, root);
    let mut has_user_service = false;
    for (name, folder) in reader.context.catalog.folders_of(services.keys()) {
        has_user_service |= folder.descriptor.topics.is_some();
        if switch == SecuritySwitch::On {
            report_conflicts(reader, root, &services[name], &folder.descriptor.security);
        }
    }

    if let Some(users) = root.entry("users") {
        if root.entry("security").is_none() {
            reader.add_finding(
                Finding::error(
                    ErrorCode::MissingKey,
                    users.key_span,
                    "`users` needs security",
                )
                .with_help("add the line `security: on`"),
            );
        } else if !has_user_service {
            reader.add_finding(
                Finding::error(
                    ErrorCode::KeyWithoutEffect,
                    users.key_span,
                    "no service of this inventory has topics for `users`",
                )
                .with_help("remove `users`; `sdtd secret` lists the passwords of other services"),
            );
        }
    }

    let life = root
        .entry("certificate_life")
        .and_then(|entry| reader.read_seconds(&entry.node, &entry.key, 60, 3650 * DAY));
    let mut logins = read_logins(reader, root);
    if switch != SecuritySwitch::Unset {
        add_service_logins(reader.context.catalog, services, &mut logins);
    }
    ClusterSecurity {
        switch,
        certificate_life: life.unwrap_or(DEFAULT_CERTIFICATE_LIFE),
        logins,
        ..ClusterSecurity::default()
    }
}

fn read_switch(reader: &mut InventoryReader<'_>, root: &YamlNode) -> SecuritySwitch {
    let Some(entry) = root.entry("security") else {
        return SecuritySwitch::Unset;
    };
    match reader
        .read_text(&entry.node, "`security`")
        .map(parse_switch)
    {
        Some(Some(true)) => SecuritySwitch::On,
        Some(Some(false)) => SecuritySwitch::Off,
        Some(None) => {
            let cause = format!("`security` cannot be {}", describe_value(&entry.node));
            reader.add_finding(
                Finding::error(ErrorCode::InvalidValue, entry.node.span, cause)
                    .with_help("write `on` or `off`"),
            );
            SecuritySwitch::Unset
        }
        None => SecuritySwitch::Unset,
    }
}

/// Reports a service's version if it is too old for `security: on`, and `config:` keys that
/// security sets itself.
fn report_conflicts(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    service: &Service,
    spec: &ServiceSecuritySpec,
) {
    let name = service.name.as_str();
    if spec.refuses_version(&service.version) {
        let cause = format!("{name} {} is too old for `security: on`", service.version);
        let finding = Finding::error(
            ErrorCode::InvalidValue,
            root.span_to_show(&["services", name, "version"]),
            cause,
        );
        reader.add_finding(finding.with_help(format!(
            "run `sdtd upgrade {name} VERSION` first, or name a newer version for a new cluster"
        )));
    }

    let host_keys = service.hosts.values().flat_map(|host| host.config.keys());
    for key in service.config.keys().chain(host_keys) {
        if spec
            .reserved_keys
            .iter()
            .any(|reserved| matches_key_pattern(reserved, key))
        {
            let span = root.span_to_show(&["services", name, "config", key]);
            reader.add_finding(
                Finding::error(
                    ErrorCode::InvalidValue,
                    span,
                    format!("`security: on` decides `{key}`"),
                )
                .with_help("remove it"),
            );
        }
    }
}

/// Returns where an inventory's secrets are kept: the file or commands of `secrets:`, or the
/// default file; `None` if that can't be determined.
///
/// The secrets give values to variables, so this runs before the inventory is checked, and reports
/// nothing.
#[must_use]
pub fn find_secrets_source(text: &str, context: &ReadContext<'_>) -> Option<SecretsSource> {
    let (mut root, mut findings) = tree::parse_yaml(text).ok()?;
    substitute_variables(
        &mut root,
        ReferencePolicy::Keep,
        context.variables,
        &mut findings,
        &mut 0,
    );

    // Never run a secrets command in which a variable could not be substituted.
    let keys = root
        .entry("secrets")
        .map(|entry| entry.node.entries())
        .unwrap_or_default();
    if keys
        .iter()
        .any(|key| findings.iter().any(|finding| finding.span == key.node.span))
    {
        return None;
    }
    read_secrets_source(&mut InventoryReader::new(*context, findings), &root)
}

/// Returns the canonical path of the cluster's secrets file; `None` if there is no such file.
/// Reports nothing.
pub(crate) fn find_secrets_file(context: &ReadContext<'_>, root: &YamlNode) -> Option<PathBuf> {
    let mut reader = InventoryReader::new(*context, Vec::new());
    match read_secrets_source(&mut reader, root)? {
        SecretsSource::File(path) => path.canonicalize().ok(),
        SecretsSource::Command { .. } => None,
    }
}

/// Reads `secrets:`, whose default is `CLUSTER.secrets.yaml` beside the inventory. Reports errors
/// and returns `None`.
fn read_secrets_source(reader: &mut InventoryReader<'_>, root: &YamlNode) -> Option<SecretsSource> {
    let folder = reader.context.folder;
    let Some(entry) = root.entry("secrets") else {
        let tree::YamlValue::Scalar(cluster) = &root.entry("cluster")?.node.value else {
            return None;
        };
        return Some(SecretsSource::File(
            folder.join(format!("{}.secrets.yaml", cluster.text)),
        ));
    };

    reader.known_entries(&entry.node, "`secrets`", keys::SECRETS);
    match ["file", "command", "save"].map(|key| entry.node.entry(key)) {
        [Some(file), None, None] => reader
            .read_path(&file.node, "`file`")
            .map(SecretsSource::File),
        [None, Some(read), save] => Some(SecretsSource::Command {
            read: reader
                .read_nonempty_text(&read.node, "`command`")?
                .to_owned(),
            save: save
                .and_then(|save| reader.read_nonempty_text(&save.node, "`save`"))
                .map(str::to_owned),
            folder: folder.to_owned(),
        }),
        _ => {
            let finding = Finding::error(
                ErrorCode::InvalidValue,
                entry.key_span,
                "`secrets` needs either `file` or `command`",
            );
            reader.add_finding(finding.with_help(
                "write `secrets: { file: PATH }` or `secrets: { command: sops -d secrets.yaml }`",
            ));
            None
        }
    }
}
