//! Reads `apps:`, and turns each app into a service. `docs/design/apps.md` explains how.
//!
//! 1. The keys that describe how an app runs form its [`AppDefinition`], from which the catalog
//!    generates a service folder.
//! 2. `from` and `on` become an entry under `services:`, so that all rules for services apply to
//!    apps too.
//! 3. The values of the app's secrets become secret settings of that service.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::TimeZone;

use sdtd_catalog::Catalog;
use sdtd_catalog::app_definition::{
    AppDefinition, AppRoute, AppRunMode, CERTIFICATE_SETTING, secret_setting_name,
};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::ServiceName;

use super::app_route::{has_only, read_route, read_url_path};
use super::folder_setting::read_exclusions;
use super::program_variables::{
    ProgramVariables, entries_mut, escape_variables, scalar_text, variable_names,
};
use super::reader::{InventoryReader, describe_value};
use super::references::ReferenceUse;
use super::requirements::read_lock_file;
use super::schedule::parse_schedule;
use super::setting_values::read_texts;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{did_you_mean, quote_for_message, quote_list};
use crate::model::cluster::Cluster;
use crate::schema::keys::{APP, APP_RUN_MODES, AppKey};
use crate::yaml::tree::{MapEntry, SourceSpan, YamlNode, YamlValue};

/// The maximum length of an app's name. The app's system user name, which includes `app-` and the
/// cluster's prefix, is limited to 32 characters.
const MAX_NAME_LENGTH: usize = 28;
/// The upper limit of an app's `stop_within`, in seconds.
const MAX_STOP_SECONDS: u64 = 3600;
/// The environment variables that the launcher sets for each app.
const LAUNCHER_VARIABLES: [&str; 6] =
    ["APP_DATA", "APP_HOST", "APP_NAME", "BIND", "PORT", "TMPDIR"];

/// The apps of an inventory after parsing, before they are stored in the cluster.
#[derive(Default)]
pub(crate) struct InventoryApps {
    definitions: BTreeMap<ServiceName, AppDefinition>,
    /// The secret values that the inventory gives, by app and setting.
    secrets: BTreeMap<ServiceName, BTreeMap<String, String>>,
    /// The entry under `services:` of each app.
    service_entries: Vec<MapEntry>,
}

impl InventoryApps {
    /// Adds the apps under `services:` in the tree, and returns the reader's catalog with a service
    /// for each.
    pub(crate) fn add_as_services<'a>(
        &self,
        reader: &mut InventoryReader<'a>,
        root: &mut YamlNode,
    ) -> Cow<'a, Catalog> {
        let mut catalog = Cow::Borrowed(reader.context.catalog);
        let (Some(first), YamlValue::Map(top)) = (self.service_entries.first(), &mut root.value)
        else {
            return catalog;
        };

        if let Err(error) = catalog.to_mut().add_apps(&self.definitions) {
            let cause = error.to_string();
            let finding = Finding::error(ErrorCode::CatalogInvalid, first.key_span, cause);
            reader.add_finding(finding.with_help("correct `_app` in the folder of `--templates`"));
        }

        if !top.iter().any(|entry| entry.key == "services") {
            top.push(map_entry("services", first.key_span, Vec::new()));
        }
        for services in top.iter_mut().filter(|entry| entry.key == "services") {
            match &mut services.node.value {
                YamlValue::Map(entries) => entries.extend(self.service_entries.clone()),
                value @ YamlValue::Null => *value = YamlValue::Map(self.service_entries.clone()),
                _ => {}
            }
        }
        catalog
    }

    /// Lists the references that the apps use.
    pub(crate) fn references(&self) -> impl Iterator<Item = ReferenceUse> {
        self.definitions.iter().flat_map(|(name, app)| {
            app.references.iter().map(|reference| ReferenceUse {
                service: name.clone(),
                reference: reference.clone(),
                user: None,
            })
        })
    }

    /// Stores the apps' definitions and secrets in a cluster.
    pub(crate) fn store_in_cluster(self, reader: &InventoryReader<'_>, cluster: &mut Cluster) {
        // A secret's source file may be inside an app's folder, where a static site would publish
        // it.
        if !reader.secret_sources.is_empty() {
            for app in cluster.services.values_mut().filter(|app| app.is_app()) {
                let files = &mut app.process.files;
                let secrets = files.extract_if(.., |_, file| reader.is_secret_source(file));
                let names = secrets.map(|(name, _)| name.replacen("code/", "", 1));
                app.left_out_files.extend(names);
            }
        }

        for (name, secrets) in self.secrets {
            let Some(service) = cluster.services.get_mut(&name) else {
                continue;
            };
            for (setting, value) in secrets {
                service.settings.insert(setting, value.into());
            }
        }
        cluster.apps = self.definitions;
    }

    /// Whether an app is part of a dependency cycle through `needs`.
    fn needs_itself(&self, name: &str) -> bool {
        let mut reached = BTreeSet::new();
        let mut queue = vec![name];
        while let Some(app) = queue.pop() {
            let Some(app) = self.definitions.get(app) else {
                continue;
            };
            for need in &app.needs {
                if reached.insert(need.as_str()) {
                    queue.push(need);
                }
            }
        }
        reached.contains(name)
    }
}

/// Reads `apps:`, and reports its errors. An app without a valid name or without `from` is left
/// out.
pub(crate) fn read_apps(reader: &mut InventoryReader<'_>, root: &YamlNode) -> InventoryApps {
    let mut apps = InventoryApps::default();
    let all = root.find_path(&["apps"]);
    let Some(all) = all.filter(|node| node.value != YamlValue::Null) else {
        return apps;
    };

    for entry in reader.map_entries(all, "`apps`") {
        let Some(name) = read_app_name(reader, root, entry) else {
            continue;
        };
        let mut app_reader = AppReader {
            reader,
            root,
            entry,
            app: AppDefinition {
                memory_mb: 128,
                ready_within: 120,
                stop_within: 30,
                ..AppDefinition::default()
            },
            secrets: BTreeMap::new(),
            variables: ProgramVariables::default(),
        };
        if let Some(service_entry) = app_reader.read_app() {
            apps.service_entries.push(service_entry);
            apps.secrets.insert(name.clone(), app_reader.secrets);
            apps.definitions.insert(name, app_reader.app);
        }
    }

    if let Some(app) = all.entries().iter().find(|app| apps.needs_itself(&app.key)) {
        let cause = format!("app `{}` needs itself, through other apps", app.key);
        let finding = Finding::error(ErrorCode::SettingsConflict, app.key_span, cause);
        reader.add_finding(finding.with_help("remove a name under `needs`: one must start first"));
    }
    apps
}

fn read_app_name(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    entry: &MapEntry,
) -> Option<ServiceName> {
    let prefix = root.find_path(&["prefix"]).and_then(scalar_text);
    let max_length = MAX_NAME_LENGTH.saturating_sub(prefix.map_or(0, |prefix| prefix.len() + 1));
    let cause = match entry.key.parse::<ServiceName>() {
        Err(error) => error.to_string(),
        Ok(name) if reader.context.catalog.service_folder(&name).is_some() => {
            format!("`{name}` is the name of a service")
        }
        Ok(name) if entry.key.len() > max_length => {
            format!("`{name}` has more than {max_length} characters")
        }
        Ok(name) => return Some(name),
    };
    let finding = Finding::error(ErrorCode::InvalidValue, entry.key_span, cause);
    reader.add_finding(finding.with_help("give the app a name such as `shop-api`"));
    None
}

/// Reads the keys of one app into its definition and the values of its secrets.
struct AppReader<'r, 'a> {
    reader: &'r mut InventoryReader<'a>,
    root: &'r YamlNode,
    entry: &'r MapEntry,
    app: AppDefinition,
    secrets: BTreeMap<String, String>,
    variables: ProgramVariables,
}

impl AppReader<'_, '_> {
    /// Reads all keys into `self.app`, and returns the app's entry for `services:`; `None` without
    /// `from`.
    fn read_app(&mut self) -> Option<MapEntry> {
        let entry = self.entry;
        let what = format!("app `{}`", entry.key);
        for (key, option) in self.reader.known_fields(&entry.node, &what, APP) {
            self.read_option(key, option);
        }
        self.store_variables();

        let Some(from) = entry.node.entry("from") else {
            self.report_missing_key("from", "name the folder with its files: `from: ./api`");
            return None;
        };
        let mut entries = vec![MapEntry {
            key: "code".to_owned(),
            ..from.clone()
        }];

        let mut instances = 1;
        if let Some(mut on) = entry.node.entry("on").cloned() {
            let hosts = self.root.find_path(&["hosts"]);
            if let YamlValue::Scalar(scalar) = &mut on.node.value
                && scalar.text == "all"
            {
                scalar.text = hosts.map_or(1, |hosts| hosts.entries().len()).to_string();
            }
            instances = match &on.node.value {
                YamlValue::Seq(hosts) => hosts.len(),
                _ => scalar_text(&on.node).map_or(1, |text| text.parse().unwrap_or(1)),
            };
            entries.push(on);
        }

        self.report_missing_or_conflicting_keys(instances);
        if self.app.schedule.is_some() && instances > 1 {
            self.app.runs = AppRunMode::One;
        }
        if self.is_static() && entry.node.entry("memory").is_none() {
            self.app.memory_mb = 32;
        }
        Some(map_entry(&entry.key, entry.key_span, entries))
    }

    /// Moves the variables into the definition. Each referenced service becomes a dependency.
    fn store_variables(&mut self) {
        let variables = std::mem::take(&mut self.variables);
        for reference in &variables.references {
            let service = self.reader.context.catalog.reference_spec(reference);
            let needs = &mut self.app.needs;
            needs.extend(service.map(|(service, _)| service.to_string()));
        }
        for (name, value) in variables.secret_values {
            self.secrets.insert(secret_setting_name(&name), value);
        }
        self.app.env = variables.env;
        self.app.secrets = variables.secrets;
        self.app.logins = variables.logins;
        self.app.references = variables.references;
    }

    /// Reads one key of the app. Returns `None` after reporting an invalid value.
    fn read_option(&mut self, key: AppKey, option: &MapEntry) -> Option<()> {
        let name = option.key.as_str();
        let node = &option.node;
        match key {
            AppKey::Run => {
                // An invalid command is reported only once, and not as a missing one too.
                self.app.command = Some(String::new());
                self.reader.read_nonempty_text(node, "`run`")?;
                let command = self.variables.read_text(self.reader, self.root, option)?;
                self.app.command = Some(command);
            }
            AppKey::Static => _ = self.reader.read_boolean(node, "`static`")?,
            AppKey::Exclude => {
                let patterns = read_exclusions(self.reader, node)?;
                let app = self.entry.key.clone();
                self.reader.excluded_files.insert(app, patterns);
            }
            AppKey::Fallback => self.app.fallback = Some(self.read_fallback(node)?),
            AppKey::Timezone => self.app.timezone = Some(self.read_timezone(node)?),
            AppKey::Python => {
                let from = self.entry.node.find_path(&["from"])?;
                self.app.requirements = Some(read_lock_file(self.reader, node, Some(from))?);
            }
            AppKey::Runs => self.app.runs = self.read_run_mode(node)?,
            AppKey::Schedule => self.app.schedule = Some(self.read_schedule(node)?),
            AppKey::Port => self.app.port = Some(self.reader.read_port(node, name)?),
            AppKey::Health => self.app.health = Some(read_url_path(self.reader, option)?),
            AppKey::Route => self.app.route = Some(self.read_route(node)?),
            AppKey::Env | AppKey::Secrets => {
                self.variables.read_map(self.reader, self.root, option)
            }
            AppKey::Needs => self.read_needs(node)?,
            AppKey::Memory => self.app.memory_mb = self.reader.read_size_mb(node, name)?,
            AppKey::ReadyWithin => {
                self.app.ready_within = self.reader.read_seconds(node, name, 10, 6 * 3600)?;
            }
            AppKey::StopWithin => {
                self.app.stop_within = self.reader.read_seconds(node, name, 1, MAX_STOP_SECONDS)?
            }
            // `from` and `on` become keys of the app's service, and are validated there.
            AppKey::From | AppKey::On => {}
        }
        Some(())
    }

    fn is_static(&self) -> bool {
        self.entry
            .node
            .find_path(&["static"])
            .and_then(scalar_text)
            .and_then(super::reader::parse_switch)
            == Some(true)
    }

    fn report_missing_or_conflicting_keys(&mut self, instances: usize) {
        let node = &self.entry.node;
        if !self.is_static() {
            self.refuse_keys(&["fallback"], "only a site with `static: true` has one");
        }
        if node.entry("schedule").is_none() {
            let reason = "it is that of a `schedule`; `TZ` under `env` sets the command's own";
            self.refuse_keys(&["timezone"], reason);
        }

        if self.is_static() {
            let keys = ["run", "python", "runs", "schedule", "env", "secrets"];
            self.refuse_keys(&keys, "a static site runs no command");
        } else if self.app.command.is_none() {
            let help = "write its command, such as `run: python3 main.py`, or `static: true`";
            self.report_missing_key("run", help);
        } else if node.entry("schedule").is_some() {
            let keys = ["runs", "port", "health", "route"];
            self.refuse_keys(
                &keys,
                "a scheduled job runs only now and then, on one instance",
            );
        } else if self.app.runs != AppRunMode::All {
            let keys = ["port", "health", "route"];
            self.refuse_keys(
                &keys,
                "the app does not run all the time on all its instances",
            );
            if self.app.runs == AppRunMode::Once && instances > 1 {
                self.refuse_keys(&["on"], "a one-time job has a single instance");
            }
            return;
        }

        let needs_port =
            self.is_static() || node.entry("health").is_some() || node.entry("route").is_some();
        if needs_port && node.entry("port").is_none() && node.entry("schedule").is_none() {
            self.report_missing_key("port", "write the port on which it listens: `port: 8000`");
        }
    }

    fn refuse_keys(&mut self, keys: &[&str], reason: &str) {
        for entry in keys.iter().filter_map(|key| self.entry.node.entry(key)) {
            let cause = format!("`{}` can't be used here: {reason}", entry.key);
            let finding = Finding::error(ErrorCode::KeyWithoutEffect, entry.key_span, cause);
            self.reader.add_finding(finding.with_help("remove it"));
        }
    }

    fn report_missing_key(&mut self, key: &str, help: &str) {
        let cause = format!("app `{}` has no `{key}`", self.entry.key);
        let finding = Finding::error(ErrorCode::MissingKey, self.entry.key_span, cause);
        self.reader.add_finding(finding.with_help(help));
    }

    fn read_run_mode(&mut self, node: &YamlNode) -> Option<AppRunMode> {
        match self.reader.read_text(node, "`runs`")? {
            "all" => Some(AppRunMode::All),
            "one" => Some(AppRunMode::One),
            "once" => Some(AppRunMode::Once),
            _ => {
                let cause = format!("`runs` cannot be {}", describe_value(node));
                let help = format!("write one of {}", quote_list(APP_RUN_MODES.iter().copied()));
                self.reader.refuse_value(node, cause, &help)
            }
        }
    }

    fn read_schedule(&mut self, node: &YamlNode) -> Option<String> {
        let reason = match parse_schedule(self.reader.read_text(node, "`schedule`")?) {
            Ok(fields) => return Some(fields),
            Err(reason) => reason,
        };
        let cause = format!("{} is not a schedule: {reason}", describe_value(node));
        let help = "write minute, hour, day, month and weekday: `\"30 2 * * MON-FRI\"` is at 02:30 on weekdays, `\"*/10 * * * *\"` every ten minutes; or `\"@daily\"`";
        self.reader.refuse_value(node, cause, help)
    }

    fn read_timezone(&mut self, node: &YamlNode) -> Option<String> {
        let name = self.reader.read_nonempty_text(node, "`timezone`")?;
        let zones = jiff::tz::db();
        // Without a local time zone database, validation is left to the host.
        if zones.is_definitively_empty() {
            return Some(name.to_owned());
        }
        if let Some(spelled) = zones.get(name).ok().as_ref().and_then(TimeZone::iana_name) {
            return Some(spelled.to_owned());
        }

        let known = zones
            .available()
            .map(|zone| zone.to_string())
            .collect::<Vec<_>>();
        let help = did_you_mean(name, known.iter().map(String::as_str))
            .unwrap_or_else(|| "write a name such as `Europe/Paris`".to_owned());
        let cause = format!("there is no time zone {}", describe_value(node));
        self.reader.refuse_value(node, cause, &help)
    }

    fn read_route(&mut self, node: &YamlNode) -> Option<AppRoute> {
        let (route, certificate) = read_route(self.reader, node)?;
        if let Some(certificate) = certificate {
            self.reader.secret_sources.extend(certificate.files);
            self.secrets
                .insert(CERTIFICATE_SETTING.to_owned(), certificate.pem);
        }
        Some(route)
    }

    fn read_fallback(&mut self, node: &YamlNode) -> Option<String> {
        let name = self.reader.read_nonempty_text(node, "`fallback`")?;
        let name = name.trim_start_matches("./").trim_start_matches('/');
        let from = self.entry.node.find_path(&["from"])?;
        let path = self.reader.read_path(from, "the folder")?.join(name);
        if path.is_file() && has_only(name, "/-._") && !name.contains("..") {
            return Some(name.to_owned());
        }
        let cause = format!("the site has no file {}", describe_value(node));
        self.reader.refuse_value(
            node,
            cause,
            "name a file inside `from`: `fallback: index.html`",
        )
    }

    fn read_needs(&mut self, node: &YamlNode) -> Option<()> {
        let catalog = self.reader.context.catalog;
        let apps = self.root.find_path(&["apps"])?.entries().iter();
        let mut known: Vec<&str> = apps.map(|app| app.key.as_str()).collect();
        known.extend(catalog.service_names().map(ServiceName::as_str));
        known.retain(|name| *name != self.entry.key && name.parse::<ServiceName>().is_ok());

        for name in read_texts(self.reader, node, "`needs`")? {
            if !known.contains(&name.as_str()) {
                let cause = format!(
                    "there is no other app or service {}",
                    quote_for_message(&name)
                );
                self.report_unknown_name(node.span, cause, &name, &known);
                return None;
            }
            self.app.needs.insert(name);
        }
        Some(())
    }

    fn report_unknown_name(&mut self, span: SourceSpan, cause: String, name: &str, known: &[&str]) {
        let help = did_you_mean(name, known.iter().copied())
            .unwrap_or_else(|| format!("there are {}", quote_list(known.iter().copied())));
        let finding = Finding::error(ErrorCode::UnknownReference, span, cause);
        self.reader.add_finding(finding.with_help(help));
    }
}

/// Escapes the variables in the apps' `run` and `env` that are set on the hosts, such as `${PORT}`,
/// so that they are not expanded from the operator's environment.
pub(crate) fn escape_host_variables(apps: &mut YamlNode) {
    for app in entries_mut(apps) {
        let launchers = LAUNCHER_VARIABLES.map(str::to_owned);
        let mut in_command = variable_names(&app.node);
        in_command.extend(launchers.clone());

        for option in entries_mut(&mut app.node) {
            match option.key.as_str() {
                "run" => escape_variables(&mut option.node, &in_command),
                "env" => {
                    for variable in entries_mut(&mut option.node) {
                        escape_variables(&mut variable.node, &launchers);
                    }
                }
                _ => {}
            }
        }
    }
}

/// Creates an entry whose value is a map. Findings about it point at `span`.
fn map_entry(key: &str, span: SourceSpan, entries: Vec<MapEntry>) -> MapEntry {
    MapEntry {
        key: key.to_owned(),
        key_span: span,
        node: YamlNode {
            value: YamlValue::Map(entries),
            span,
            borrowed: false,
        },
    }
}
