//! The service descriptor, `service.yaml`: everything that sdtd knows of a service.
//!
//! It defines roles, ports, memory, files, command lines, probes and rolling restarts. Unknown keys
//! are errors. Logic that can't be declared goes into a hook on the host.
//!
//! The engine knows the keys and no service. A service that needs a key that is missing here gets
//! a general one, never a `match` on its name.
//!
//! The doc comments of these types are the users' reference, and tools read them too:
//!
//! - A text marked *template* is rendered with the values of [`super::template_values`].
//!   `sdtd service check` finds such keys by this mark.
//! - A key that only one built-in service uses says for which services it is. A test checks that.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::{RoleName, ServiceName};
use sdtd_model::secret::is_secret_key;

use super::release_line::{names_version, release_line, version_numbers};

pub use super::backup_spec::{BackupSpec, DataLayout, RestoreMethod};
pub use super::client_address::ClientAddressSpec;
pub use super::config_keys::{ConfigKeys, KeySubstitute, ReservedKey, parse_known_keys};
pub use super::connector_spec::{ConnectorClassSpec, ConnectorEngineSpec};
pub use super::data_folder::DataFolderSpec;
pub use super::external_state::ExternalStateSpec;
pub use super::lifecycle::{DynamicQuorumSpec, Lifecycle, QuorumStateSpec, StaticQuorumSpec};
pub use super::load_balancing::{BackendSelection, LoadBalancedEndpoint, LoadBalancerMode};
pub use super::outside_listener::OutsideListener;
pub use super::probe::{DriverAction, HttpMethod, Probe};
pub use super::role_spec::{
    CountRule, DrainHooks, FileChangeAction, InitStepScope, InitStepSpec, InstanceNumberRule,
    MemorySizeRule, MemorySpec, MetricsSpec, MonitorSpec, ProcessSpec, RestartPolicy, RestartSpec,
    RoleFileSpec, RoleSpec, StatusProbes, UnhealthyRestartSpec,
};
pub use super::scaling_spec::{MinimumMembersSpec, ScalingSpec};
pub use super::security_spec::{RoleTlsSpec, ServiceSecuritySpec};
pub use super::setting_condition::{ServiceDependency, SettingCondition};
pub use super::setting_conflict::{KeyScope, SettingConflict};
pub use super::setting_migration::{
    IntermediateValue, MigrationStop, MigrationUndoHook, SettingMigration,
};
pub use super::shell_spec::ShellSpec;
pub use super::topic_client::{OwnTopicSpec, ServiceLoginSpec};
pub use super::version_spec::{FinalizationSpec, VersionSpec};

/// The service descriptor, in the file `<service>/service.yaml`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceDescriptor {
    /// The service's full display name.
    pub title: String,
    /// The service's purpose, in up to 60 characters. `sdtd init` shows the description, or else
    /// the title.
    #[serde(default)]
    pub description: Option<String>,
    /// The system user that runs the service and owns its files; the service's name if not given.
    #[serde(default)]
    pub user: Option<String>,
    /// Whether `sdtd init` suggests this service by default.
    /// For services with which most users begin.
    #[serde(default)]
    pub suggested: bool,
    /// Alternative configurations of the service, by name, which `sdtd init` offers as
    /// `SERVICE:NAME`. For services with several modes.
    #[serde(default)]
    pub variants: IndexMap<String, ServiceVariant>,
    /// The name of the service's directories in `/etc`, `/var/lib` and `/var/log`; the service's
    /// name if not given. Needed if the package itself has directories of that name.
    #[serde(default)]
    pub folder_name: Option<String>,
    /// The service's dependencies. A dependency without roles is a package that is installed on the
    /// same hosts; a dependency with roles is started, and ready, before this service.
    #[serde(default)]
    pub needs: Vec<ServiceDependency>,
    /// The supported upstream versions; the first is the default for new clusters. Any other patch
    /// release of a listed release line, such as 3.9.0 if 3.9.2 is listed, is accepted with a
    /// warning.
    pub versions: IndexMap<String, VersionSpec>,
    /// The keys and feature levels that stay at the old version until an upgrade is finalized, for
    /// services whose members of two versions are only compatible that way. Without this key,
    /// upgrades need no finalization. The first entry whose settings match applies.
    #[serde(default)]
    pub finalize: Vec<FinalizationSpec>,
    /// The package to install on the hosts; none for a service that is part of the system.
    #[serde(default)]
    pub package: Option<PackageSpec>,
    /// The service's own settings, which the inventory may set under the service's name; templates
    /// read them as `service.<key>`.
    #[serde(default)]
    pub settings: IndexMap<String, SettingSpec>,
    /// Combinations of settings, or of upstream keys, that are refused, each with the reason.
    #[serde(default)]
    pub refuses: Vec<SettingConflict>,
    /// Combinations of settings, or of upstream keys, that give a warning, each with the reason. A
    /// rule whose `when` needs an intermediate value of a migration is shown before that migration
    /// is undone, and while it is interrupted.
    #[serde(default)]
    pub warns: Vec<SettingConflict>,
    /// The upstream keys that a user may set under `config:`. Without this key, `config:` is
    /// refused.
    #[serde(default)]
    pub config: Option<ConfigKeys>,
    /// Environment variables of upstream's start scripts that have no effect under sdtd, each with
    /// advice on what to write instead; `PREFIX_*` matches all variables with this prefix. The
    /// inventory's `env:` refuses these variables.
    #[serde(default)]
    pub ignored_env: IndexMap<String, String>,
    /// The roles, in start order; none for a package that other services depend on.
    #[serde(default)]
    pub roles: IndexMap<RoleName, RoleSpec>,
    /// The service's command-line tools. Each is a small wrapper script in the package's `bin/`,
    /// which replaces a file of that name.
    #[serde(default)]
    pub tools: Vec<CommandLineTool>,
    /// Additions to the login shells on the hosts.
    #[serde(default)]
    pub profile: Option<ShellProfile>,
    /// The client or shell that `sdtd shell` opens. Without this key, the service has no shell.
    #[serde(default)]
    pub shell: Option<ShellSpec>,
    /// The driver action that creates and changes the inventory's `topics:`, for services that
    /// store messages in topics. The same driver creates the inventory's `users:`, determines which
    /// data would be unavailable during restarts, and writes and verifies the messages of drills.
    #[serde(default)]
    pub topics: Option<DriverAction>,
    /// How the inventory's `jobs:` are run, for services that run users' programs.
    #[serde(default)]
    pub jobs: Option<JobEngineSpec>,
    /// How the inventory's `connectors:` are run, for services that transfer data with plugins.
    #[serde(default)]
    pub connectors: Option<ConnectorEngineSpec>,
    /// The service's credentials and ACLs for topics with `security: on`, for services that read or
    /// write topics.
    #[serde(default)]
    pub login: Option<ServiceLoginSpec>,
    /// The service's internal topics, by name, for services that keep their state in topics. An
    /// entry under `topics:` in the inventory changes the topic of the same name.
    #[serde(default)]
    pub own_topics: IndexMap<String, OwnTopicSpec>,
    /// The `references` of other services that this service's templates read, such as `db.url`. A
    /// reference is in the map `references` if the inventory has its service, which then starts
    /// first.
    #[serde(default)]
    pub uses: Vec<String>,
    /// Whether the service runs users' code, such as notebooks. It then takes `env`, with
    /// references, and `secrets` as an app does. Templates read both as `variables`, and must pass
    /// them on.
    #[serde(default)]
    pub runs_user_code: bool,
    /// Values for apps, connectors and other services, such as addresses, by name: an app writes
    /// `${<service>.<name>}`. These *templates* are rendered with the values of the instance that
    /// uses the reference, so they read this service as `services.<service>`.
    #[serde(default)]
    pub references: IndexMap<String, ReferenceSpec>,
    /// The setting with a virtual IP address that is always on a healthy host of the load balancer.
    /// A deployment then prints this address instead of the hosts' addresses. For services that
    /// move an address between hosts.
    #[serde(default)]
    pub floating_address: Option<String>,
    /// How `sdtd backup` saves the service's data. A service with `topics` does not need this key.
    #[serde(default)]
    pub backup: Option<BackupSpec>,
    /// The state that the service stores outside the data directories of its roles, such as in a
    /// dependency. When the service is removed, this state is deleted, or kept with its data.
    #[serde(default)]
    pub external_state: Vec<ExternalStateSpec>,
    /// The hook that deletes the paths in `$SDTD_PATHS`, for services in which other services have
    /// `external_state`. The hook runs on the first reachable instance. A missing path is not an
    /// error.
    #[serde(default)]
    pub delete_hook: Option<String>,
    /// The service-wide rules for `security: on`.
    #[serde(default)]
    pub security: ServiceSecuritySpec,
    /// Probes of the service as a whole that must hold in `sdtd verify`, after those of its roles.
    #[serde(default)]
    pub verify: Vec<Probe>,
}

/// Settings that `sdtd init` offers as a choice, and writes into the inventory.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceVariant {
    /// How the variant differs from the service's default settings, in up to 60 characters.
    pub description: String,
    /// The variant's values of the settings.
    pub settings: BTreeMap<String, serde_json::Value>,
}

impl ServiceDescriptor {
    /// Returns the version to use if the inventory names none.
    #[must_use]
    pub fn default_version(&self) -> Option<&str> {
        self.versions.keys().next().map(String::as_str)
    }

    /// Returns the newest listed version that `name` matches: exactly, or as a release line.
    #[must_use]
    pub fn newest_version_named(&self, name: &str) -> Option<&str> {
        if let Some((listed, _)) = self.versions.get_key_value(name) {
            return Some(listed);
        }
        self.versions
            .keys()
            .map(String::as_str)
            .filter(|version| names_version(name, version))
            .max_by_key(|version| version_numbers(version))
    }

    /// Returns a version's entry, or else the entry of the newest patch of its release line; `None`
    /// if neither is listed.
    #[must_use]
    pub fn version_spec(&self, version: &str) -> Option<&VersionSpec> {
        self.versions.get(version).or_else(|| {
            let newest = self.newest_version_named(release_line(version)?)?;
            self.versions.get(newest)
        })
    }

    /// Whether the package is a Java runtime, which `jlink` can build.
    #[must_use]
    pub fn is_java_runtime(&self) -> bool {
        let mut sources = self.package.iter().flat_map(|package| &package.sources);
        sources.any(|source| matches!(source, PackageSourceSpec::Jlink { .. }))
    }

    /// Whether a version demands a patch of a Java runtime, as `21.0.13` does. Any patch serves `21`.
    #[must_use]
    pub fn is_runtime_patch(&self, version: &str) -> bool {
        self.is_java_runtime() && release_line(version).is_some()
    }

    /// Whether a source can supply this version. For a patch that is not listed, there is no lock
    /// file and no checksum, so the source must get its checksums from upstream.
    #[must_use]
    pub fn can_fetch_version(&self, source: &PackageSourceSpec, version: &str) -> bool {
        let has_upstream_checksums = matches!(
            source,
            PackageSourceSpec::Archive { sums: Some(_), .. }
                | PackageSourceSpec::Archives { .. }
                | PackageSourceSpec::Go { .. }
        );
        // The URL of a runtime has a build number, which is only known for listed patches.
        self.versions.contains_key(version)
            || has_upstream_checksums && !self.is_runtime_patch(version)
    }

    /// Returns the first version that the release of Linux with this code name has, if any does.
    #[must_use]
    pub fn version_in_release(&self, release: &str) -> Option<&str> {
        self.versions
            .iter()
            .find(|(_, spec)| spec.releases.iter().any(|name| name == release))
            .map(|(version, _)| version.as_str())
    }

    /// Returns [`Self::settings_of_version`] for the default version.
    #[must_use]
    pub fn default_settings(&self) -> BTreeMap<String, serde_json::Value> {
        self.settings_of_version(self.default_version().unwrap_or_default())
    }

    /// Returns the default settings, overridden by those of a variant if one is given.
    #[must_use]
    pub fn settings_of_variant(
        &self,
        variant: Option<&ServiceVariant>,
    ) -> BTreeMap<String, serde_json::Value> {
        let mut settings = self.default_settings();
        if let Some(variant) = variant {
            settings.extend(variant.settings.clone());
        }
        settings
    }

    /// Returns the default of each setting, or the value that this version enforces.
    /// A setting without either is null.
    #[must_use]
    pub fn settings_of_version(&self, version: &str) -> BTreeMap<String, serde_json::Value> {
        let mut settings = BTreeMap::new();
        for (name, setting) in &self.settings {
            settings.insert(name.clone(), setting.default.clone().unwrap_or_default());
        }

        if let Some(spec) = self.version_spec(version) {
            settings.extend(spec.settings.clone());
        }
        settings
    }

    /// Returns the settings as they were before each migration that may have been applied, that is,
    /// each migration whose target value the settings have.
    pub fn settings_before_migration<'a>(
        &'a self,
        settings: &'a BTreeMap<String, serde_json::Value>,
    ) -> impl Iterator<Item = BTreeMap<String, serde_json::Value>> + 'a {
        let mut all_before = Vec::new();
        for (name, setting) in &self.settings {
            let value = settings.get(name).and_then(serde_json::Value::as_str);
            for migration in &setting.migrations {
                if value == Some(&migration.to) && migration.when.holds_with(settings) {
                    let mut before = settings.clone();
                    before.insert(name.clone(), migration.from.clone().into());
                    all_before.push(before);
                }
            }
        }
        all_before.into_iter()
    }

    /// Returns the first `finalize` entry that applies with these settings.
    /// `None` means that upgrades need no finalization.
    #[must_use]
    pub fn finalization_with(
        &self,
        settings: &BTreeMap<String, serde_json::Value>,
    ) -> Option<&FinalizationSpec> {
        self.finalize
            .iter()
            .find(|finalize| finalize.when.holds_with(settings))
    }

    /// Returns the roles that exist with these settings, in starting order.
    pub fn roles_with<'a>(
        &'a self,
        settings: &'a BTreeMap<String, serde_json::Value>,
    ) -> impl Iterator<Item = (&'a RoleName, &'a RoleSpec)> {
        self.roles
            .iter()
            .filter(|(_, role)| role.when.holds_with(settings))
    }

    /// Whether two roles of the service must not run on the same host (`never_with`).
    #[must_use]
    pub fn separates_roles(&self, first: &RoleName, second: &RoleName) -> bool {
        self.is_never_with(first, second) || self.is_never_with(second, first)
    }

    fn is_never_with(&self, role: &RoleName, other: &RoleName) -> bool {
        self.roles
            .get(role)
            .is_some_and(|spec| spec.never_with.contains(other))
    }

    /// Whether the memory that sdtd sizes for the service is a cache, not a Java heap.
    #[must_use]
    pub fn has_cache(&self) -> bool {
        self.roles
            .values()
            .filter_map(|role| role.memory)
            .any(|memory| memory.cache.is_some())
    }

    /// Returns the inventory key that sets the size of the service's memory: `heap` or `cache`.
    #[must_use]
    pub fn memory_key(&self) -> &'static str {
        if self.has_cache() { "cache" } else { "heap" }
    }

    /// Whether the service balances the load of other services.
    #[must_use]
    pub fn is_load_balancer(&self) -> bool {
        self.roles.values().any(|role| role.load_balancer)
    }

    /// Returns the hooks that hosts do not need with these settings: those of init steps that don't
    /// run, those of migrations that are not in progress, `delete_hook` and `readdress_hook`.
    #[must_use]
    pub fn unused_hooks(&self, settings: &BTreeMap<String, serde_json::Value>) -> BTreeSet<&str> {
        let mut used = BTreeSet::new();
        let mut unused = BTreeSet::new();
        for role in self.roles.values() {
            for step in &role.init {
                if role.when.holds_with(settings) && step.when.holds_with(settings) {
                    used.insert(step.hook.as_str());
                } else {
                    unused.insert(step.hook.as_str());
                }
            }
        }

        for (name, setting) in &self.settings {
            let value = settings.get(name).and_then(serde_json::Value::as_str);
            for migration in &setting.migrations {
                if !value.is_some_and(|value| migration.is_intermediate(value)) {
                    unused.extend(migration.hooks());
                }
            }
        }

        // Plans write these hooks when they need them.
        unused.extend(self.delete_hook.as_deref());
        unused.extend(
            self.roles
                .values()
                .flat_map(|role| role.readdress_hook.as_deref()),
        );

        // Several steps may share a hook, which is needed if any of them runs.
        &unused - &used
    }

    /// Returns the hooks that hosts need only with security.
    #[must_use]
    pub fn security_hooks(&self) -> Vec<&str> {
        let mut hooks = self
            .security
            .after_phase
            .as_deref()
            .into_iter()
            .collect::<Vec<_>>();
        for tls in self.roles.values().filter_map(|role| role.tls.as_ref()) {
            if let Some(Probe::Exec { hook, .. }) = &tls.refused_clients {
                hooks.push(hook);
            }
        }
        hooks
    }

    /// Describes a condition in the words of the inventory, such as `` `mode: other` ``.
    ///
    /// Users can't write a `true_if_several` setting, so its count is named instead.
    #[must_use]
    pub fn describe_condition(&self, when: &SettingCondition) -> String {
        let mut parts = Vec::new();
        for (name, value) in when.values_as_text() {
            let count = self
                .settings
                .get(name)
                .and_then(|setting| setting.true_if_several.as_ref());
            parts.push(match count {
                Some(count) if value == "true" => format!("more than one of `{count}`"),
                Some(count) => format!("`{count}: 1`"),
                None => format!("`{name}: {value}`"),
            });
        }
        parts.join(" and ")
    }

    /// Whether the service is a command of sdtd, and so always has the version of the sdtd that
    /// deploys.
    #[must_use]
    pub fn is_own_program(&self) -> bool {
        let mut sources = self.package.iter().flat_map(|package| &package.sources);
        sources.any(|source| matches!(source, PackageSourceSpec::OwnProgram))
    }

    /// Returns the services that this one depends on directly with these settings.
    #[must_use]
    pub fn dependencies_with(
        &self,
        settings: &BTreeMap<String, serde_json::Value>,
    ) -> Vec<ServiceName> {
        self.needs
            .iter()
            .filter(|need| need.is_required_with(settings))
            .map(|need| need.service().clone())
            .collect()
    }
}

/// How the inventory's `jobs:` are run, for services that run users' programs.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobEngineSpec {
    /// The hook that handles requests about jobs, on any host of the service. `docs/design/jobs.md`
    /// describes the protocol.
    pub agent: String,
    /// The extensions of the files that the engine can run, such as `sql`, each with the settings
    /// that the file type requires.
    pub files: IndexMap<String, SettingCondition>,
    /// Whether each job has its own processes, and so can have a directory and an environment. For
    /// services that don't run all jobs in shared processes.
    #[serde(default)]
    pub own_processes: bool,
    /// The settings that are required for a job to have `secrets`. For services that may store a
    /// job's settings where others can read them.
    #[serde(default)]
    pub secrets_need: SettingCondition,
    /// The Python packages that the service already provides, and that are omitted from a job's
    /// requirements. For services that run Python.
    #[serde(default)]
    pub own_requirements: Vec<String>,
    /// The sets of jars that a job can name under `jars`, by name.
    #[serde(default)]
    pub libraries: IndexMap<String, JobLibrarySpec>,
    /// The plugins that a job's source text can name, such as connectors. A job that names a plugin
    /// which is neither installed nor in one of the job's `libraries` is refused, unless the job
    /// has its own jars.
    #[serde(default)]
    pub plugins: Option<JobPluginsSpec>,
    /// The resources that the engine's workers offer and that a job requires. A plan with a job
    /// that does not fit is refused.
    #[serde(default)]
    pub capacity: Option<JobCapacitySpec>,
}

/// A set of jars for jobs, pinned by a lock file in the service's folder.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobLibrarySpec {
    /// The library's lock file in the service's folder.
    pub lock: String,
    /// The names of the plugins that the library provides.
    pub plugins: Vec<String>,
}

/// How the source text of a job names plugins of its engine.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobPluginsSpec {
    /// A regular expression whose first group is a plugin's name.
    pub pattern: String,
    /// A regular expression that a job's source text must match, or else the plugin names in the
    /// text are ignored. For services whose plugin names also occur in source texts with other
    /// meanings.
    #[serde(default)]
    pub only_if: Option<String>,
    /// The names of the plugins in the service's package.
    pub installed: Vec<String>,
}

/// The resources that the workers of a job engine offer, and that the processes of a job require.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobCapacitySpec {
    /// The role whose instances run jobs.
    pub role: String,
    /// The resources that each instance of the role offers.
    pub offers: JobResourcesSpec,
    /// The processes that a job needs to run, by a name such as `driver`. Each process must fit on
    /// one instance.
    pub processes: IndexMap<String, JobProcessSpec>,
    /// Advice on what the user can change if a job does not fit.
    pub help: String,
}

/// A kind of process of a job. The templates of these keys can also read `job.parallelism` and
/// `job.config`, which is the service's `config` overridden by the job's `config`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobProcessSpec {
    /// The number of such processes in a job (*template*), for processes of which a job needs more
    /// than one.
    #[serde(default)]
    pub count: Option<String>,
    /// The resources that each such process requires.
    pub takes: JobResourcesSpec,
}

/// Amounts of memory, cores and slots. An amount that is not given is 0.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobResourcesSpec {
    /// The memory in MiB, or a size such as `2g` (*template*), for services that allocate memory to
    /// jobs.
    #[serde(default)]
    pub memory: Option<String>,
    /// The number of cores (*template*), for services that allocate cores to jobs.
    #[serde(default)]
    pub cores: Option<String>,
    /// The number of slots (*template*), for services whose workers run each task in a slot.
    #[serde(default)]
    pub slots: Option<String>,
}

/// The package of a service, and the package's sources.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PackageSpec {
    /// The symbolic link on the hosts that points to the installed version, such as `/opt/thing`.
    pub link: String,
    /// Symbolic links that are added to the package, in place of its own files, for services whose
    /// tutorials expect the configuration there. The targets are *templates* with the values of
    /// tools; a link with an empty target is omitted.
    #[serde(default)]
    pub links: IndexMap<String, String>,
    /// The package's file names in a user's own directory (*templates*; `*` matches anything).
    #[serde(default)]
    pub file_names: Vec<String>,
    /// The sources of the package, tried in order. A source that supplies the package which the
    /// cluster already has is tried first.
    pub sources: Vec<PackageSourceSpec>,
    /// The file in the service's folder that pins the checksums of archives by file name, in the
    /// output format of `sha256sum` or `sha512sum`. An archive that the file does not list is
    /// verified against upstream's `sums`.
    #[serde(default)]
    pub checksums: Option<String>,
    /// The setting by which the inventory chooses one kind of source, such as `distribution`, for
    /// packages that users often obtain elsewhere. Without this key, all sources are tried.
    #[serde(default)]
    pub chosen_by: Option<String>,
}

/// A source of a package. All strings are *templates* with `version`, `release` and `arch`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PackageSourceSpec {
    /// An archive that upstream publishes.
    Archive {
        /// The archive's URL.
        url: String,
        /// Upstream's checksum file, used if the package's `checksums` do not list the archive. The
        /// length of the checksum determines whether it is SHA-512 or SHA-256.
        #[serde(default)]
        sums: Option<String>,
    },
    /// Files from several archives, for services whose own archive has a different layout than the
    /// first source, or lacks files.
    Archives {
        /// The archives, beginning with the service's own archive.
        parts: Vec<ArchivePartSpec>,
        /// The components that none of the archives contains, by the service for which each is
        /// needed, such as `queue: the connector for Queue`. A cluster with that service does not
        /// use this source.
        #[serde(default)]
        lacks: IndexMap<ServiceName, String>,
    },
    /// Jars fetched by the `mvn` client from coordinates locked by SHA-256.
    Maven {
        /// The lock file in the service's folder.
        lock: String,
        /// The directory inside the package for the jars.
        into: String,
    },
    /// A directory of a source distribution that the `pip` client fetches, for packages that are
    /// published only in that form.
    Pip {
        /// The name and exact version, such as `thing==1.0`.
        requirement: String,
        /// The SHA-256 checksum of the source distribution.
        sha256: String,
        /// The directory inside the source distribution whose files make up the package.
        folder: String,
    },
    /// Python packages that the `pip` client fetches as wheels, for the hosts' architecture and
    /// Python version. For services that are written in Python. The wheels' scripts are in `bin`
    /// below `into`.
    Wheels {
        /// The lock file in the service's folder, as `sdtd lock-requirements` writes it. A change
        /// of this file reinstalls the wheels.
        lock: String,
        /// The directory inside the package for the wheels.
        into: String,
        /// The versions of Python for which the lock file has all wheels, such as `["3.13"]`. A host
        /// with another version is refused. By default, every version is tried.
        #[serde(default)]
        python: Vec<String>,
    },
    /// A program that the `go` client builds for the hosts' architecture, as `bin/<name>`.
    /// For services that are written in Go.
    Go {
        /// The program's import path and exact version, such as
        /// `example.org/thing/cmd/thing@v1.0.0`.
        package: String,
        /// The program's build tags.
        #[serde(default)]
        tags: Vec<String>,
    },
    /// A Java runtime built by `jlink` from the operator's own JDK, for hosts of the operator's
    /// architecture. For packages of Java, which can't be downloaded in an air-gapped network.
    Jlink {
        /// The Java modules to include.
        modules: Vec<String>,
    },
    /// Packages of the hosts' distribution, installed by `apt-get`. If a host can't reach its
    /// mirrors, `apt-get` on the operator's machine downloads the packages for the host's release
    /// and architecture, and they are uploaded to the host.
    Distribution {
        /// The names of the packages, beginning with the main package. Packages that are already
        /// installed on a host are not upgraded.
        packages: Vec<String>,
        /// The directory in which the main package installs its files; the directory exists as long
        /// as that package is installed. `/usr/share/doc/NAME` works for any package. Templates
        /// read the path as `paths.home`.
        home: String,
        /// The systemd units that installing the packages would start, such as `thing.service`.
        /// These units are neither started nor enabled. Units that are already enabled are left
        /// unchanged.
        #[serde(default)]
        units: Vec<String>,
    },
    /// The running sdtd itself as `bin/sdtd`, for hosts of the operator's architecture;
    /// write `own_program`. For services that are a command of sdtd.
    OwnProgram,
    /// A directory with files of this service, packed unchanged; files in its `bin` are executable.
    Folder {
        /// The directory, next to `service.yaml`.
        path: String,
    },
}

/// An archive that upstream publishes, and which of the archive's files go into a package.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ArchivePartSpec {
    /// The archive's URL (*template*).
    pub url: String,
    /// Upstream's checksum file (*template*), used if the package's `checksums` do not list
    /// the archive.
    #[serde(default)]
    pub sums: Option<String>,
    /// The paths of the files to extract, below the archive's top-level directory (*templates*; `*`
    /// as in a shell). The files are extracted without their directories. Without this key, the
    /// whole tree is extracted unchanged.
    #[serde(default)]
    pub take: Vec<String>,
    /// The directory inside the package for the extracted files; the package's root if not given.
    #[serde(default)]
    pub into: String,
}

impl PackageSourceSpec {
    /// Whether hosts install the package from their Linux distribution.
    #[must_use]
    pub fn is_distribution(&self) -> bool {
        matches!(self, Self::Distribution { .. })
    }

    /// Whether the package consists of Python wheels.
    #[must_use]
    pub fn is_wheels(&self) -> bool {
        matches!(self, Self::Wheels { .. })
    }

    /// Returns the name by which an inventory chooses this kind of source.
    #[must_use]
    pub fn kind_name(&self) -> &'static str {
        match self {
            Self::Archive { .. } | Self::Archives { .. } => "archive",
            Self::Maven { .. } => "maven",
            Self::Pip { .. } => "pip",
            Self::Wheels { .. } => "wheels",
            Self::Go { .. } => "go",
            Self::Jlink { .. } => "jlink",
            Self::Distribution { .. } => "distribution",
            Self::OwnProgram => "own_program",
            Self::Folder { .. } => "folder",
        }
    }
}

/// A setting that the service defines, and that the inventory sets under the service's name.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingSpec {
    /// The type of the setting's values.
    #[serde(rename = "type")]
    pub kind: SettingKind,
    /// What the setting does, for the reference, such as `the number of the first member`.
    pub help: String,
    /// The default value.
    #[serde(default)]
    #[schemars(with = "Option<serde_json::Value>")]
    pub default: Option<serde_json::Value>,
    /// Whether the value is immutable after the first deployment, except through one of
    /// `migrations`.
    #[serde(default)]
    pub fixed: bool,
    /// For a secret: the database in which the service keeps values that it has encrypted with this
    /// key. A backup of that database holds the key, and its restore brings the key back.
    #[serde(default)]
    pub encrypts: Option<String>,
    /// For `libraries` and `requirements`: the service with `jobs` on which the users' code
    /// computes. The names of libraries are that engine's, and its hosts get the requirements too.
    #[serde(default)]
    pub engine: Option<ServiceName>,
    /// The migrations that change a fixed setting while the cluster runs.
    /// For services that can replace a part of themselves step by step.
    #[serde(default)]
    pub migrations: Vec<SettingMigration>,
    /// Default values by service name. If the inventory has that service, the value replaces
    /// `default`.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub default_with: BTreeMap<ServiceName, serde_json::Value>,
    /// The inventory key of a role's count, such as `servers`: this setting is true if the count is
    /// more than one. Users can't set the setting; conditions (`when`) and templates read it.
    #[serde(default)]
    pub true_if_several: Option<String>,
    /// The driver action that queries a running service for the value if no record has it, for
    /// services that generate the value themselves.
    #[serde(default)]
    pub discovered_by: Option<DriverAction>,
    /// The only values allowed, for settings of the type `text`.
    #[serde(default)]
    pub one_of: Vec<String>,
    /// The forbidden values of a `text`, or the forbidden names of the entries of a `map`. For
    /// services that use some names themselves.
    #[serde(default)]
    pub reserved: Vec<String>,
    /// The fields of each entry of a `map`, of any type but `map`, `folder`, `jars` and `uuid`. A
    /// field without a `default` is required, unless it is a secret. A secret field becomes the
    /// service's setting `<map>.<entry>.<field>`. For services that manage several objects of one
    /// kind.
    #[serde(default)]
    pub fields: IndexMap<String, SettingSpec>,
    /// The values that other settings must have for this setting to take effect. For services with
    /// several modes.
    #[serde(default)]
    pub when: SettingCondition,
}

/// Returns the name of the setting that holds a secret field of an entry of a `map`.
#[must_use]
pub fn entry_secret_name(map: &str, entry: &str, field: &str) -> String {
    format!("{map}.{entry}.{field}")
}

impl SettingSpec {
    /// Creates the definition of a secret that no descriptor lists.
    #[must_use]
    pub fn secret(help: &str) -> Self {
        Self {
            kind: SettingKind::Secret,
            help: help.to_owned(),
            default: None,
            fixed: false,
            encrypts: None,
            engine: None,
            migrations: Vec::new(),
            default_with: BTreeMap::new(),
            true_if_several: None,
            discovered_by: None,
            one_of: Vec::new(),
            reserved: Vec::new(),
            fields: IndexMap::new(),
            when: SettingCondition::default(),
        }
    }

    /// Lists the fields of a `map` that are secrets.
    pub fn secret_fields(&self) -> impl Iterator<Item = (&String, &Self)> {
        let fields = self.fields.iter();
        fields.filter(|(_, field)| field.kind == SettingKind::Secret)
    }

    /// Checks the rules for maps and for secrets. The error says what is wrong.
    pub(super) fn validate(&self, name: &str) -> Result<(), String> {
        if (self.kind == SettingKind::Map) == self.fields.is_empty() {
            return Err("a `map` needs `fields`, and no other type can have them".to_owned());
        }
        for (name, field) in &self.fields {
            use SettingKind::{Folder, Jars, Map, Uuid};
            if matches!(field.kind, Folder | Jars | Map | Uuid) {
                return Err(format!(
                    "the field `{name}` can't be a `map`, `folder`, `jars` or `uuid`"
                ));
            }
            field.validate(name)?;
        }

        if self.kind != SettingKind::Secret {
            return Ok(());
        }
        // Output masking recognizes secrets by their names.
        if !is_secret_key(name) {
            return Err(
                "the name of a secret must contain `password`, `secret` or `token`".to_owned(),
            );
        }
        if self.default.is_some() {
            return Err("a secret can't have a `default`: sdtd generates its value".to_owned());
        }
        Ok(())
    }
}

/// A value of a service that apps can refer to: its *template*, or a map with the template as
/// `value`. A template can include another: `references/<service>.<name>`.
///
/// `needs` lists further services that an app with this reference needs; their conditions are about
/// this service's settings. `for_each` names a `map` setting: an app can then write
/// `${<service>.<entry>.<name>}` too, and the template reads the entry's name as `entry`, which is
/// otherwise empty.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields)]
pub enum ReferenceSpec {
    /// The *template* of the value.
    Template(String),
    /// A key of the map form.
    Detailed {
        /// The *template* of the value. For services whose references have one of the other keys.
        value: String,
        /// Additional dependencies. For services that are reached through another service.
        #[serde(default)]
        needs: Vec<ServiceDependency>,
        /// The name of a `map` setting. For services with several databases or the like.
        #[serde(default)]
        for_each: Option<String>,
    },
}

impl ReferenceSpec {
    /// Returns the template of the reference's value.
    #[must_use]
    pub fn template(&self) -> &str {
        let (Self::Template(value) | Self::Detailed { value, .. }) = self;
        value
    }

    /// Returns the services that the reference needs besides its own service.
    #[must_use]
    pub fn needs(&self) -> &[ServiceDependency] {
        match self {
            Self::Template(_) => &[],
            Self::Detailed { needs, .. } => needs,
        }
    }

    /// Returns the `map` setting for each of whose entries the reference has a value.
    #[must_use]
    pub fn for_each(&self) -> Option<&str> {
        match self {
            Self::Template(_) => None,
            Self::Detailed { for_each, .. } => for_each.as_deref(),
        }
    }
}

/// The type of a [`SettingSpec`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SettingKind {
    /// A string.
    Text,
    /// An integer.
    Integer,
    /// `true` or `false`.
    Boolean,
    /// A unique identifier: 16 bytes as 22 characters of base64url (RFC 4648). If the inventory
    /// gives no value, the identifier is generated at the first deployment and recorded on all
    /// hosts before anything starts.
    Uuid,
    /// A password or key that only `sdtd secret` shows. If the inventory gives no value, 32
    /// hexadecimal digits are generated once and stored on the hosts. The setting's name must
    /// contain a word such as `password` or `token`.
    Secret,
    /// A list of strings.
    List,
    /// Entries by name, each with the settings under `fields`. For services that manage several
    /// objects of one kind.
    Map,
    /// A text file on the operator's machine, of up to 1 MiB. Templates read the file's content.
    File,
    /// A directory on the operator's machine, without its hidden files. Templates read the list of
    /// the files. The hosts get a copy as the read-only directory `<paths.files>/<setting>`, whose
    /// path changes with its content.
    Folder,
    /// A `folder` in which a lock file `NAME.lock` stands for a directory `NAME` with the jars that
    /// the file lists. `sdtd lock-requirements` writes such a file. For services that load plugins.
    Jars,
    /// The name of a lock file with Python requirements, inside the directory of the service's
    /// `folder` setting. Hosts get the locked packages as `paths.wheels`. For services that run
    /// users' Python code.
    Requirements,
    /// A list of jars for the setting's `engine`, like the `jars` of a job. Hosts get them below
    /// `paths.jars`.
    Libraries,
}

/// A command-line tool of a service: its file name in `bin/`, and the command that it runs.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CommandLineTool {
    /// The file's name in `bin/`.
    pub name: String,
    /// The command to run, in `sh` syntax (*template*), followed by the user's arguments. An empty
    /// string omits the tool, for versions that don't have it.
    pub command: String,
}

/// Variables and paths for the login shells on a host, in a marked block that can be removed again.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShellProfile {
    /// Environment variables (*templates*).
    #[serde(default)]
    pub env: IndexMap<String, String>,
    /// Directories to append to `PATH` (*templates*).
    #[serde(default)]
    pub path: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlisted_patch_uses_the_newest_spec_of_its_release_line() {
        let descriptor: ServiceDescriptor = serde_yaml::from_str(
            "{ title: Mill, versions: { '1.2.9': { values: { is: old } }, \
             '1.2.10': { values: { is: new } }, '1.20.0': {} } }",
        )
        .unwrap();
        let value = |version| Some(descriptor.version_spec(version)?.values["is"].as_str());

        assert_eq!(descriptor.newest_version_named("1.2"), Some("1.2.10"));
        assert_eq!(value("1.2.9"), Some("old"));
        assert_eq!(value("1.2.0"), Some("new"));
        assert_eq!(value("1.3.0"), None);
    }
}
