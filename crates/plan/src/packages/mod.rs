//! Determines the package from which each host runs a service. The first rule that applies decides:
//!
//! 1. A host that runs the service from its distribution's packages goes on doing so.
//! 2. A host without an intact package of its own installs the distribution's, if that is offered
//!    or the only source.
//! 3. An intact package of the wanted version in the host's store is kept, wherever it came from. A
//!    user-supplied file, wheels and a Go program must match by their hash.
//! 4. The host gets the file that the operator's machine has or will fetch.
//!
//! The files that the inventory adds to a service may be uploaded as a package (`extra_files.rs`).
//! Hosts that get the same package pass it on to each other (`relay_chains.rs`).

pub(crate) mod extra_files;
pub(crate) mod relay_chains;

use std::collections::{BTreeMap, BTreeSet};

use minijinja::value::{Serde, Value};
use serde::{Deserialize, Serialize};
use tracing::debug;

use sdtd_catalog::package_values::{ArchitectureNames, PackageTemplateValues};
use sdtd_catalog::{Catalog, RenderError, TemplateRenderer, descriptor};
use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, Service};
use sdtd_model::digest::sha256_hex;
use sdtd_model::id::{CpuArchitecture, HostName, ServiceName, is_name_suffix};
use sdtd_packages as artifact;
use sdtd_packages::{HostPlatform, PackageRequest};

use crate::hosts::paths::HostPaths;
use crate::hosts::platform::host_platform;
use crate::placement::Placement;

/// An archive on the operator's machine that can be uploaded to hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackageFile {
    /// The SHA-256 of the archive.
    pub sha256: String,
    /// The archive's size in bytes.
    pub size: u64,
    /// The number of leading path components that are dropped when the archive is unpacked.
    pub strip: usize,
    /// Whether the archive is compressed with gzip.
    pub gzip: bool,
}

/// Identifies a service's package for the hosts of one platform.
pub type PackageKey = (ServiceName, HostPlatform);

/// Returns the key of a service's package for a host. The host's Python version is part of the key
/// only for wheels.
#[must_use]
pub(crate) fn package_key(catalog: &Catalog, service: &Service, facts: &HostFacts) -> PackageKey {
    let platform = if uses_wheels(catalog, service) {
        host_platform(facts)
    } else {
        facts.arch.into()
    };
    (service.name.clone(), platform)
}

/// Where a package comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PackageOffer {
    /// A file on the operator's machine.
    File(PackageFile),
    /// Packages of the hosts' own distribution.
    Distribution(AptPackages),
}

/// The packages of a Linux distribution from which a service is installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AptPackages {
    /// The package names; the first is the main package.
    pub names: Vec<String>,
    /// The folder into which the main package is installed.
    pub home: String,
}

impl AptPackages {
    /// Returns which of these packages a host lacks. The first `known` ones count as installed.
    fn on_host(&self, facts: &HostFacts, known: usize) -> HostPackage {
        let mut missing: Vec<String> = self.names.iter().skip(known).cloned().collect();
        missing.retain(|name| {
            !dpkg_marker_files(name, facts.arch)
                .iter()
                .any(|file| facts.markers.contains(file))
        });
        HostPackage {
            home: self.home.clone(),
            missing: (!missing.is_empty()).then_some(MissingPackage::Distribution(missing)),
        }
    }
}

/// Returns the paths of two dpkg files, one of which exists as long as the package is installed.
#[must_use]
pub(crate) fn dpkg_marker_files(package: &str, arch: CpuArchitecture) -> [String; 2] {
    let base = format!("/var/lib/dpkg/info/{package}");
    [
        format!("{base}.md5sums"),
        format!("{base}:{}.md5sums", arch.debian_name()),
    ]
}

/// Where each package comes from, by service and platform.
pub type PackageOffers = BTreeMap<PackageKey, PackageOffer>;

/// The placeholder for the hash of a package that was not downloaded. A plan that contains it can
/// be shown, but not applied.
pub const UNFETCHED_HASH: &str = "unfetched";

/// Whether a package in a host's store is of this version, by its name
/// `<service>-<version>-<hash>`. A number follows if it replaces a damaged one. `1.0-rc1` is not
/// `1.0`.
#[must_use]
pub(crate) fn is_package_of_version(tree: &str, service: &ServiceName, version: &str) -> bool {
    let rest = tree.strip_prefix(&format!("{service}-{version}-"));
    rest.is_some_and(|rest| is_name_suffix(rest.trim_start_matches(|c: char| c != '-')))
}

/// A service's package on a host: its folder, and what has to be installed if the host lacks it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPackage {
    /// The package's directory on the host.
    pub home: String,
    /// What must be installed; `None` if the host has the package.
    pub missing: Option<MissingPackage>,
}

/// How a host gets a package that it lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MissingPackage {
    /// The host gets an archive that is uploaded from the operator's machine.
    File(PackageFile),
    /// The host installs the listed packages of its distribution.
    Distribution(Vec<String>),
    /// The package's archive is not downloaded yet.
    Unfetched,
}

/// Returns the services whose packages a host needs: the services of its instances; their
/// dependencies that have no roles, such as Java, or whose package they run from; and the
/// standalone packages that no service depends on.
#[must_use]
pub(crate) fn packages_needed_on(
    host: &HostName,
    cluster: &Cluster,
    catalog: &Catalog,
    placement: &Placement,
) -> BTreeSet<ServiceName> {
    let mut found: BTreeSet<ServiceName> = placement
        .instances_on(host)
        .map(|id| id.service.clone())
        .collect();
    let running: Vec<ServiceName> = found.iter().cloned().collect();
    if cluster.is_listed(host) {
        found.extend(standalone_packages(cluster, catalog).cloned());
    }

    for service in running {
        let Some(service) = cluster.services.get(&service) else {
            continue;
        };
        let packages = service.needs.iter().filter(|need| {
            cluster.services.contains_key(*need)
                && !service.stand_ins.contains_key(*need)
                && catalog
                    .service_folder(need)
                    .is_some_and(|f| f.descriptor.roles.is_empty())
        });
        found.extend(packages.cloned());

        let folder = catalog.service_folder(&service.name);
        for need in folder
            .into_iter()
            .flat_map(|folder| &folder.descriptor.needs)
        {
            if need.shares_package() && service.needs.contains(need.service()) {
                found.insert(need.service().clone());
            }
        }
    }
    found
}

/// Returns the packages in the inventory that no service needs. Every host gets them.
fn standalone_packages<'a>(
    cluster: &'a Cluster,
    catalog: &'a Catalog,
) -> impl Iterator<Item = &'a ServiceName> {
    let is_package = move |name: &ServiceName| {
        let folder = catalog.service_folder(name);
        folder.is_some_and(|folder| folder.descriptor.roles.is_empty())
    };
    let is_needed = move |name: &ServiceName| {
        let mut services = cluster.services.values();
        services.any(|other| other.needs.contains(name))
    };
    let names = cluster.services.keys();
    names.filter(move |name| is_package(name) && !is_needed(name))
}

/// Returns the path of the link to a service's package on a host; `None` if it has no package.
#[must_use]
pub(crate) fn package_link(
    catalog: &Catalog,
    service: &ServiceName,
    paths: &HostPaths,
) -> Option<String> {
    let package = catalog
        .service_folder(service)?
        .descriptor
        .package
        .as_ref()?;
    Some(paths.package_link(&package.link))
}

/// Returns the packages in a host's store that belong to this cluster's services and that no other
/// cluster uses.
pub(crate) fn cluster_packages_in_store<'a>(
    cluster: &'a Cluster,
    catalog: &'a Catalog,
    facts: &'a HostFacts,
) -> impl Iterator<Item = &'a String> {
    facts
        .store
        .difference(&facts.used)
        .filter(|tree| is_package_name(tree))
        .filter(move |tree| {
            service_of_package(catalog, facts, tree).is_some_and(|name| {
                cluster.services.contains_key(name)
                    || facts
                        .record
                        .iter()
                        .any(|record| record.services().any(|own| own == (name, true)))
            })
        })
}

/// Returns the service, of the catalog or of the host's record, to which a package in the host's
/// store belongs by its name.
pub(crate) fn service_of_package<'a>(
    catalog: &'a Catalog,
    facts: &'a HostFacts,
    tree: &str,
) -> Option<&'a str> {
    let recorded = facts.record.iter().flat_map(|record| record.services());
    let known = catalog.service_names().map(ServiceName::as_str);
    let names = known.chain(recorded.map(|(name, _)| name));
    // One service's name may be a prefix of another's, so the longest match wins.
    names
        .filter(|name| {
            tree.strip_prefix(name)
                .is_some_and(|rest| rest.starts_with('-'))
        })
        .max_by_key(|name| name.len())
}

/// Whether a name in a host's store has sdtd's suffix: twelve hex digits of a hash, followed by a
/// number if the package replaces a damaged one.
fn is_package_name(tree: &str) -> bool {
    let is_hash = |part: &str| part.len() == 12 && part.bytes().all(|b| b.is_ascii_hexdigit());
    let mut parts = tree.rsplit('-');
    let last = parts.next().unwrap_or_default();
    is_hash(last) || last.parse::<u32>().is_ok() && parts.next().is_some_and(is_hash)
}

/// Returns the packages in hosts' stores that links point to, as (host, key, folder).
/// Packages from the hosts' Linux distribution are left out.
#[must_use]
pub fn packages_on_hosts(
    cluster: &Cluster,
    catalog: &Catalog,
    placement: &Placement,
    facts: &BTreeMap<HostName, HostFacts>,
) -> Vec<(HostName, PackageKey, String)> {
    let mut trees = Vec::new();
    for (name, facts) in facts {
        let paths = HostPaths::new(cluster, &cluster.hosts[name]);
        for service in packages_needed_on(name, cluster, catalog, placement) {
            let link = package_link(catalog, &service, &paths);
            let home = link.and_then(|link| facts.links.get(&link));
            // A tree outside the store is the distribution's.
            let home = home.filter(|home| home.starts_with(&paths.package_store()));
            let key = package_key(catalog, &cluster.services[&service], facts);
            trees.extend(home.map(|home| (name.clone(), key, home.clone())));
        }
    }
    trees
}

/// The host for which a package is chosen: its paths and its facts.
#[derive(Clone, Copy)]
pub struct PackageHost<'a> {
    /// The paths that sdtd uses on the host.
    pub paths: &'a HostPaths,
    /// The host's facts.
    pub facts: &'a HostFacts,
}

/// Chooses a service's package on a host, by the rules at the top of this file; `None` if the
/// service has no package.
#[must_use]
pub(crate) fn package_for_host(
    catalog: &Catalog,
    wanted: &Service,
    host: PackageHost<'_>,
    packages: &PackageOffers,
) -> Option<HostPackage> {
    let service = &wanted.name;
    let PackageHost { paths, facts } = host;
    let package = catalog
        .service_folder(service)?
        .descriptor
        .package
        .as_ref()?;
    let link = facts.links.get(&paths.package_link(&package.link));
    let offer = packages.get(&package_key(catalog, wanted, facts));
    let apt_packages = apt_packages(catalog, wanted, facts.arch);

    if let Some(apt) = &apt_packages
        && wanted.package.is_none()
        && link == Some(&apt.home)
        && facts.has_path(&apt.home)
    {
        // The link is created once the main package is installed.
        return Some(apt.on_host(facts, 1));
    }

    // The offer is for hosts that lack the package. It must not replace the package that other
    // hosts already run from.
    let linked_tree = link.and_then(|to| to.rsplit('/').next());
    let has_own_tree = linked_tree.is_some_and(|tree| {
        is_intact(facts, tree) && is_package_of_version(tree, service, &wanted.version)
    });
    let nothing_else = allowed_sources(package, wanted).all(|source| source.is_distribution());
    let offered = match offer {
        Some(PackageOffer::Distribution(apt)) if !has_own_tree => Some(apt.clone()),
        _ => apt_packages.filter(|_| nothing_else && wanted.package.is_none()),
    };
    if let Some(apt) = offered {
        return Some(apt.on_host(facts, 0));
    }

    let file = match offer {
        Some(PackageOffer::File(file)) => Some(file),
        _ => None,
    };
    let recipe = recipe_hash_of_service(catalog, wanted, &host_platform(facts));
    let hash = match (&recipe, file) {
        (Some(hash), _) => hash.as_str(),
        (None, Some(file)) => file.sha256.as_str(),
        (None, None) => UNFETCHED_HASH,
    };
    let name = format!(
        "{service}-{}-{}",
        wanted.version,
        hash.get(..12).unwrap_or(hash)
    );

    // The linked package is tried first, so that nothing restarts for another copy of the same
    // version.
    let in_store = facts.store.iter().map(String::as_str);
    // Commands that only look, such as `status` and `shell`, do not read the user's file.
    let is_file_unread = wanted.package.is_some() && recipe.is_none() && file.is_none();
    for tree in linked_tree
        .into_iter()
        .chain([name.as_str()])
        .chain(in_store)
    {
        let fits = if is_file_unread {
            has_own_tree && linked_tree == Some(tree)
        } else if wanted.package.is_some() || recipe.is_some() {
            tree.strip_prefix(&name).is_some_and(is_name_suffix)
        } else {
            is_package_of_version(tree, service, &wanted.version)
        };
        if fits && is_intact(facts, tree) {
            return Some(HostPackage {
                home: format!("{}/{tree}", paths.package_store()),
                missing: None,
            });
        }
    }

    let missing = file
        .cloned()
        .map_or(MissingPackage::Unfetched, MissingPackage::File);
    Some(HostPackage {
        home: format!("{}/{}", paths.package_store(), undamaged_name(&name, facts)),
        missing: Some(missing),
    })
}

fn is_intact(facts: &HostFacts, tree: &str) -> bool {
    facts.store.contains(tree) && !facts.damaged.contains_key(tree)
}

/// Whether a service is installed from wheels, which fit only one version of Python.
#[must_use]
pub(crate) fn uses_wheels(catalog: &Catalog, service: &Service) -> bool {
    let folder = catalog.service_folder(&service.name);
    let package = folder.and_then(|folder| folder.descriptor.package.as_ref());
    service.package.is_none()
        && package.is_some_and(|package| {
            allowed_sources(package, service).any(|source| source.is_wheels())
        })
}

/// Whether a service's package is named after its recipe ([`recipe_hash_of_service`]).
#[must_use]
pub(crate) fn has_recipe(catalog: &Catalog, service: &Service) -> bool {
    let is_recipe = |source: &descriptor::PackageSourceSpec| {
        source.is_wheels() || matches!(source, descriptor::PackageSourceSpec::Go { .. })
    };
    let folder = catalog.service_folder(&service.name);
    let package = folder.and_then(|folder| folder.descriptor.package.as_ref());
    service.package.is_none()
        && package.is_some_and(|package| allowed_sources(package, service).any(is_recipe))
}

/// Returns the versions of Python to which a service's wheels are limited; `None` without a limit.
#[must_use]
pub(crate) fn supported_pythons<'a>(
    catalog: &'a Catalog,
    service: &'a Service,
) -> Option<&'a [String]> {
    let folder = catalog.service_folder(&service.name)?;
    let package = folder.descriptor.package.as_ref()?;
    let versions = allowed_sources(package, service).find_map(|source| match source {
        descriptor::PackageSourceSpec::Wheels { python, .. } => Some(python.as_slice()),
        _ => None,
    });
    versions.filter(|versions| !versions.is_empty() && service.package.is_none())
}

/// Returns twelve hex digits that identify the recipe of a service's package: wheels by lock file
/// and Python version, and a Go program by its build tags. `None` for other packages. The digits
/// replace the archive's hash in the package's name, since a recipe can change within a version,
/// and its result differs between machines.
#[must_use]
pub fn recipe_hash_of_service(
    catalog: &Catalog,
    service: &Service,
    platform: &HostPlatform,
) -> Option<String> {
    if !has_recipe(catalog, service) {
        return None;
    }
    let request = package_request(catalog, service, platform.clone())
        .inspect_err(|error| debug!(service = %service.name, %error, "its recipe is not known"))
        .ok()?;
    request.sources.iter().find_map(|source| match source {
        artifact::PackageSource::Go(program) => Some(short_hash(&program.tags.join(","))),
        other => wheels_hash_of_source(other),
    })
}

fn wheels_hash_of_source(source: &artifact::PackageSource) -> Option<String> {
    let artifact::PackageSource::Wheels(wheels) = source else {
        return None;
    };
    Some(short_hash(&format!(
        "{} {}",
        wheels.python_version, wheels.lock
    )))
}

fn short_hash(text: &str) -> String {
    sha256_hex(text)[..12].to_owned()
}

/// Returns a name for a package in a host's store, with a number if a damaged one has the name
/// already. The damaged one stays until nothing runs from it.
fn undamaged_name(name: &str, facts: &HostFacts) -> String {
    let numbered = (2..).map(|n| format!("{name}-{n}"));
    let mut names = std::iter::once(name.to_owned()).chain(numbered);
    let undamaged = names.find(|name| !facts.damaged.contains_key(name));
    undamaged.unwrap_or_default()
}

/// Returns the apt packages that can install a service; `None` if it has none, or the inventory
/// chose another source. A runtime's patch has none, since the distribution decides on its patch.
#[must_use]
pub(crate) fn apt_packages(
    catalog: &Catalog,
    service: &Service,
    arch: CpuArchitecture,
) -> Option<AptPackages> {
    let descriptor = &catalog.service_folder(&service.name)?.descriptor;
    let package = descriptor.package.as_ref()?;
    if descriptor.is_runtime_patch(&service.version) {
        return None;
    }

    allowed_sources(package, service).find_map(|source| match source {
        descriptor::PackageSourceSpec::Distribution { packages, home, .. } => {
            let values = package_template_values(catalog, service, arch);
            let renderer = TemplateRenderer::new();
            let render = |template: &String| {
                renderer
                    .render("package", template, &values)
                    .inspect_err(|error| {
                        debug!(service = %service.name, %error, "its apt packages are not known");
                    })
                    .ok()
            };
            Some(AptPackages {
                names: packages.iter().map(render).collect::<Option<_>>()?,
                home: render(home)?,
            })
        }
        _ => None,
    })
}

/// Returns the systemd units in a service's apt packages that must not start when the packages are
/// installed.
#[must_use]
pub(crate) fn units_to_keep_stopped(catalog: &Catalog, service: &Service) -> Vec<String> {
    let folder = catalog.service_folder(&service.name);
    let package = folder.and_then(|folder| folder.descriptor.package.as_ref());
    let mut sources = package
        .into_iter()
        .flat_map(|package| allowed_sources(package, service));
    let units = sources.find_map(|source| match source {
        descriptor::PackageSourceSpec::Distribution { units, .. } => Some(units.clone()),
        _ => None,
    });
    units.unwrap_or_default()
}

/// Returns the sources of a package that the inventory allows.
fn allowed_sources<'a>(
    package: &'a descriptor::PackageSpec,
    service: &'a Service,
) -> impl Iterator<Item = &'a descriptor::PackageSourceSpec> {
    let kind = package
        .chosen_by
        .as_ref()
        .and_then(|setting| service.settings.get(setting));
    let kind = kind.and_then(serde_json::Value::as_str);
    package
        .sources
        .iter()
        .filter(move |source| kind.is_none_or(|kind| kind == source.kind_name()))
}

fn package_template_values(catalog: &Catalog, service: &Service, arch: CpuArchitecture) -> Value {
    Value::from(Serde(PackageTemplateValues {
        version: service.version.clone(),
        release: catalog.release_values(&service.name, &service.version),
        arch: ArchitectureNames {
            name: arch.to_string(),
            debian: arch.debian_name().to_owned(),
            short: arch.java_name().to_owned(),
        },
    }))
}

/// Returns the packages that the operator's machine needs before a deploy: those that hosts lack,
/// and those for which the user supplied a file.
#[must_use]
pub fn missing_packages(
    cluster: &Cluster,
    catalog: &Catalog,
    placement: &Placement,
    facts: &BTreeMap<HostName, HostFacts>,
) -> BTreeSet<PackageKey> {
    let mut keys = BTreeSet::new();
    // Hosts that leave the cluster need no new packages.
    for (name, host) in cluster.listed_hosts() {
        let Some(facts) = facts.get(name) else {
            continue;
        };
        let paths = &HostPaths::new(cluster, host);
        let target = PackageHost { paths, facts };
        let no_offers = PackageOffers::new();

        for service in packages_needed_on(name, cluster, catalog, placement) {
            let Some(wanted) = cluster.services.get(&service) else {
                continue;
            };
            let is_missing = package_for_host(catalog, wanted, target, &no_offers)
                .is_some_and(|package| package.missing.is_some());
            // Only the hash of the user's file shows whether the host has that exact package.
            if is_missing || wanted.package.is_some() {
                keys.insert(package_key(catalog, wanted, facts));
            }
        }
    }
    keys
}

/// Returns the request to fetch or build a service's package for a platform. It has the sources
/// that the inventory allows, except apt.
///
/// # Errors
/// When a template of the descriptor can't be rendered, or a file that it names is not there.
pub fn package_request(
    catalog: &Catalog,
    service: &Service,
    platform: impl Into<HostPlatform>,
) -> Result<PackageRequest, RenderError> {
    let HostPlatform {
        arch,
        python_version,
    } = platform.into();
    let place = format!("{}/service.yaml (package)", service.name);
    let render_error = |cause: String| RenderError {
        template: place.clone(),
        line: 1,
        cause,
        source_line: None,
        descriptor_key: Some("package.sources"),
    };

    let folder = catalog
        .service_folder(&service.name)
        .ok_or_else(|| render_error("the service does not exist".into()))?;
    let package = folder.descriptor.package.as_ref();
    let package = package.ok_or_else(|| render_error("the service has no package".into()))?;

    let values = package_template_values(catalog, service, arch);
    let renderer = TemplateRenderer::new();
    let text = |t: &str| renderer.render(&place, t, &values);
    let maybe = |t: &Option<String>| t.as_deref().map(text).transpose();
    let checksums = match &package.checksums {
        Some(path) => folder
            .text_file(path)
            .ok_or_else(|| render_error(format!("there is no file `{path}`")))?,
        None => "",
    };
    let lock_text = |lock: &str| -> Result<String, RenderError> {
        let path = text(lock)?;
        let found = folder.text_file(&path).map(str::to_owned);
        found.ok_or_else(|| render_error(format!("there is no file `{path}`")))
    };

    let mut sources = Vec::new();
    for source in allowed_sources(package, service) {
        if !folder
            .descriptor
            .can_fetch_version(source, &service.version)
        {
            continue;
        }
        sources.push(match source {
            descriptor::PackageSourceSpec::Archive { url, sums } => {
                artifact::PackageSource::Archive {
                    url: text(url)?,
                    sha512: None,
                    sums: maybe(sums)?,
                    sha256: None,
                    strip: 1,
                }
                .pinned_by(checksums)
            }
            descriptor::PackageSourceSpec::Archives { parts, lacks } => {
                artifact::PackageSource::Parts {
                    parts: parts
                        .iter()
                        .map(|part| render_archive_part(part, checksums, text))
                        .collect::<Result<_, _>>()?,
                    lacks: lacks
                        .iter()
                        .map(|(service, what)| (service.to_string(), what.clone()))
                        .collect(),
                }
            }
            descriptor::PackageSourceSpec::Maven { lock, into } => {
                let path = text(lock)?;
                let lock = lock_text(lock)?;
                artifact::JarLockFile::parse(&lock).map_err(|error| RenderError {
                    template: format!("{}/{path}", folder.origin),
                    line: error.line,
                    cause: format!("{}; `sdtd lock-requirements` writes such a file", error.why),
                    source_line: None,
                    descriptor_key: None,
                })?;
                let into = text(into)?;
                artifact::PackageSource::Maven { lock, into }
            }
            descriptor::PackageSourceSpec::Wheels { lock, into, .. } => {
                artifact::PackageSource::Wheels(artifact::WheelSet {
                    lock: lock_text(lock)?,
                    python_version: python_version.clone(),
                    into: text(into)?,
                    local_folders: sdtd_inventory::wheel_folders(service.process.files.values()),
                })
            }
            descriptor::PackageSourceSpec::Go { package, tags } => {
                artifact::PackageSource::Go(artifact::GoProgram {
                    package: text(package)?,
                    tags: tags.clone(),
                })
            }
            descriptor::PackageSourceSpec::Pip {
                requirement,
                sha256,
                folder,
            } => artifact::PackageSource::Pip(artifact::PipDistribution {
                requirement: text(requirement)?,
                sha256: text(sha256)?,
                folder: text(folder)?,
            }),
            descriptor::PackageSourceSpec::Jlink { modules } => artifact::PackageSource::Jlink {
                modules: modules.clone(),
            },
            descriptor::PackageSourceSpec::OwnProgram => artifact::PackageSource::OwnProgram,
            descriptor::PackageSourceSpec::Distribution { .. } => continue,
            descriptor::PackageSourceSpec::Folder { path } => {
                let prefix = format!("{}/", text(path)?);
                let inside = |p: &str| p.strip_prefix(&prefix).map(str::to_owned);
                let texts = folder.text_files();
                let binary_files = folder.binary_files();
                artifact::PackageSource::Files {
                    texts: texts
                        .filter_map(|(p, text)| Some((inside(p)?, text.to_owned())))
                        .collect(),
                    others: binary_files
                        .filter_map(|(p, file)| Some((inside(p)?, file.to_owned())))
                        .collect(),
                    links: BTreeMap::new(),
                    locks: BTreeMap::new(),
                }
            }
        });
    }

    // Bundles list packages by version. The hash is added so that wheels for another lock file or
    // another Python are never taken from a bundle.
    let version = match sources.iter().find_map(wheels_hash_of_source) {
        Some(hash) if service.package.is_none() => format!("{}-{hash}", service.version),
        _ => service.version.clone(),
    };
    Ok(PackageRequest {
        name: service.name.to_string(),
        version,
        arch,
        sources,
        given: service.package.clone(),
        file_names: package
            .file_names
            .iter()
            .map(|n| text(n))
            .collect::<Result<_, _>>()?,
        in_use: Vec::new(),
    })
}

fn render_archive_part(
    part: &descriptor::ArchivePartSpec,
    checksums: &str,
    render: impl Fn(&str) -> Result<String, RenderError>,
) -> Result<artifact::ArchivePart, RenderError> {
    let archive = artifact::PackageSource::Archive {
        url: render(&part.url)?,
        sha512: None,
        sums: part.sums.as_deref().map(&render).transpose()?,
        sha256: None,
        strip: 1,
    };
    let take = part.take.iter().map(|pattern| render(pattern));
    Ok(artifact::ArchivePart {
        archive: archive.pinned_by(checksums),
        take: take.collect::<Result<_, _>>()?,
        into: part.into.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn package_name_matches_exact_service_and_version() {
        let service: ServiceName = "log".parse().unwrap();
        let is_of = |tree, version| is_package_of_version(tree, &service, version);
        assert!(is_of("log-1.0-0123456789ab", "1.0"));
        assert!(is_of("log-1.0-0123456789ab-2", "1.0"));
        assert!(is_of("log-1.0-rc1-0123456789ab", "1.0-rc1"));
        assert!(!is_of("log-1.0-rc1-0123456789ab", "1.0"));
        assert!(!is_of("log-2-1.0-0123456789ab", "2"));
    }
}
