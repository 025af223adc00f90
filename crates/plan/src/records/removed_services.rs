//! The services that the hosts' records name and the inventory does not.
//!
//! 1. Everything about these services comes from the records, so neither their settings nor their
//!    directories in the catalog are needed.
//! 2. Records keep such a service until its removal is complete. So the next run notices an
//!    interrupted removal, or a host that was unreachable.
//! 3. A service with data stays in the records after that too, marked as removed: with its hosts,
//!    numbers, version and fixed values. If it is re-added, it is planned like a stopped service.
//! 4. A service that only a minority of the hosts has is removed from those hosts, and nothing
//!    changes elsewhere.
//!
//! `operations/service_removal.rs` has the steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sdtd_facts::{ExternalPath, Facts, FactsRequest, HostRecord, ServiceFootprint};
use sdtd_inventory::{Cluster, SecuritySwitch};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_model::security::SecurityPhase;

use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;
use crate::placement::place_instances;
use crate::state::reconciliation::{copy_service_entries, shared_footprint, unlisted_names};
use crate::state::shared::current_placement;

use super::footprints::is_recorded_app;

/// A service that has left the inventory, and what remains of it on the hosts.
#[derive(Debug, Clone)]
pub(crate) struct RemovedService {
    pub(crate) name: ServiceName,
    /// The service's footprint on each reachable host whose record names it.
    pub(crate) footprints: BTreeMap<HostName, ServiceFootprint>,
    /// The service's recorded instances, including those on unreachable hosts.
    pub(crate) instances: BTreeSet<InstanceId>,
    /// Whether the service has data, on hosts or in other services.
    pub(crate) has_data: bool,
    /// Whether the user asked for the deletion of the service's data.
    pub(crate) deletes_data: bool,
    /// Whether the service is an app.
    pub(crate) is_app: bool,
    /// Whether the hosts agree that the cluster has the service or its kept data.
    is_agreed: bool,
    /// Whether the hosts agree that the service is still installed.
    pub(crate) is_widely_installed: bool,
}

impl RemovedService {
    /// Whether the removal concerns all hosts, and the service's state in other services.
    pub(crate) fn concerns_cluster(&self) -> bool {
        self.is_widely_installed || self.deletes_data
    }

    /// Whether the service is still installed on any host, as opposed to having only kept data.
    pub(crate) fn is_installed(&self) -> bool {
        self.footprints
            .values()
            .any(|footprint| !footprint.is_removed)
    }

    /// Whether the service has no processes, and is only installed as a dependency.
    pub(crate) fn is_package(&self) -> bool {
        self.footprints
            .values()
            .all(|footprint| footprint.roles.is_empty())
    }

    /// Whether the service still has data after the plan.
    pub(crate) fn keeps_data(&self) -> bool {
        self.has_data && !self.deletes_data
    }

    /// Whether the service is defined to keep data directories on hosts.
    pub(crate) fn has_data_folders(&self) -> bool {
        self.footprints.values().any(|footprint| {
            !footprint.data.is_empty() || footprint.roles.iter().any(|role| role.has_data)
        })
    }

    /// Returns the paths that the service has in other services.
    pub(crate) fn external_paths(&self) -> BTreeSet<&ExternalPath> {
        let footprints = self.footprints.values();
        footprints
            .flat_map(|footprint| &footprint.external)
            .collect()
    }

    /// Returns the service's direct dependencies.
    pub(crate) fn needs(&self) -> BTreeSet<&ServiceName> {
        let footprints = self.footprints.values();
        footprints.flat_map(|footprint| &footprint.needs).collect()
    }

    /// Returns the service's data directories that sdtd created on a host, without those of
    /// [`Self::unused_data_on`].
    pub(crate) fn data_on<'a>(&'a self, host: &HostName, facts: &Facts) -> Vec<&'a String> {
        let unused = self.unused_data_on(host, facts);
        let mut folders = self.own_data_folders(host, facts);
        folders.retain(|folder| !unused.contains(folder));
        folders
    }

    /// Returns an app's data directory if the facts show that it is empty, as it is for most apps.
    pub(crate) fn unused_data_on<'a>(&'a self, host: &HostName, facts: &Facts) -> Vec<&'a String> {
        let mut folders = self.own_data_folders(host, facts);
        folders.retain(|folder| {
            // The parent is in the facts only if both directories were requested, so it proves that
            // the data directory was checked.
            let facts = &facts[host];
            self.is_app
                && facts.dirs.contains_key(parent_of(folder))
                && (facts.empty.contains(*folder) || !facts.has_path(folder))
        });
        folders
    }

    fn own_data_folders<'a>(&'a self, host: &HostName, facts: &Facts) -> Vec<&'a String> {
        let Some((footprint, facts)) = self.footprints.get(host).zip(facts.get(host)) else {
            return Vec::new();
        };
        let folders = footprint.data.iter();
        folders.filter(|folder| facts.owns_path(folder)).collect()
    }

    /// Returns a note that says where the service's data are, and how to use or delete them.
    pub(crate) fn kept_data_note(&self, facts: &Facts) -> Problem {
        let name = &self.name;
        let hosts = self.footprints.keys();
        let hosts = hosts.filter(|host| !self.data_on(host, facts).is_empty());
        let hosts: Vec<&str> = hosts.map(HostName::as_str).collect();
        let external = self
            .external_paths()
            .into_iter()
            .filter(|path| path.is_data);
        let stores: BTreeSet<&str> = external.map(|path| path.store.as_str()).collect();

        let mut places = Vec::new();
        if !hosts.is_empty() {
            places.push(format!(" on {}", hosts.join(", ")));
        }
        places.extend(stores.into_iter().map(|store| format!(" in {store}")));
        let cause = format!("the data of {name} are kept{}", places.join(" and"));
        Problem::new(ErrorCode::ServiceRemoved, cause).with_help(format!(
            "it finds them if it returns to the inventory; `sdtd deploy --delete-data {name}` deletes them"
        ))
    }
}

/// Returns the services that have left the inventory, dependents before their dependencies.
pub(crate) fn find_removed_services(input: PlanInput<'_>) -> Vec<RemovedService> {
    let PlanInput {
        cluster,
        facts,
        state,
        ..
    } = input;
    let mut found: BTreeMap<ServiceName, RemovedService> = BTreeMap::new();
    for host in cluster.hosts.values() {
        let record = state.records.get(&host.name);
        let Some(record) = record.filter(|_| !cluster.replaced.contains_key(&host.name)) else {
            continue;
        };
        for name in unlisted_names(cluster, record) {
            let footprint = record.services.get(&name).cloned().unwrap_or_default();
            let service = found.entry(name.clone()).or_insert_with(|| RemovedService {
                deletes_data: input.options.data_to_delete.contains(&name),
                name: name.clone(),
                footprints: BTreeMap::new(),
                instances: BTreeSet::new(),
                has_data: false,
                is_app: false,
                is_agreed: state.removed_services.contains_key(&name),
                is_widely_installed: state.removed_services.get(&name) == Some(&true),
            });
            service.is_app |= is_recorded_app(record, &name);
            service.footprints.insert(host.name.clone(), footprint);
            let instances = current_placement(cluster, &record.placement).into_keys();
            service
                .instances
                .extend(instances.filter(|id| id.service == name));
        }
    }

    let initialized_data = &state.data_folders;
    // Stores come first here, since data in a store exist only as long as the store has any.
    let mut sorted: Vec<RemovedService> = Vec::new();
    while let Some(name) = first_without_needs(&found) {
        let Some(mut service) = found.remove(&name) else {
            break;
        };
        let store_exists = |store: &ServiceName| {
            cluster.services.contains_key(store)
                || sorted
                    .iter()
                    .any(|other| &other.name == store && other.has_data)
        };
        // Metadata in a store is worthless without the data directories that it describes.
        service.has_data = if service.has_data_folders() {
            let mut hosts = service.footprints.keys();
            hosts.any(|host| !service.data_on(host, facts).is_empty())
                || service
                    .instances
                    .iter()
                    .any(|id| initialized_data.has_instance(id))
        } else {
            let mut external = service.external_paths().into_iter();
            external.any(|path| path.is_data && store_exists(&path.store))
        };
        sorted.push(service);
    }
    sorted.reverse();
    sorted
}

/// Returns a service that depends on none of the others; any service if the dependencies form a
/// cycle.
fn first_without_needs(services: &BTreeMap<ServiceName, RemovedService>) -> Option<ServiceName> {
    let mut all = services.values();
    let free = all.find(|service| {
        !service
            .needs()
            .iter()
            .any(|need| services.contains_key(*need))
    });
    free.or(services.values().next())
        .map(|service| service.name.clone())
}

/// Whether the key of a secret or of a role, such as `db.node`, belongs to a service.
pub(crate) fn is_key_of(key: &str, service: &ServiceName) -> bool {
    key.split_once('.')
        .is_some_and(|(name, _)| name == service.as_str())
}

/// Copies the entries of a removed service into a host's `new` record. A new host gets them too,
/// since it votes from then on.
pub(crate) fn carry_over(input: PlanInput<'_>, service: &RemovedService, new: &mut HostRecord) {
    let (cluster, name) = (input.cluster, &service.name);
    let own = input.state.records.get(&new.host).cloned();
    let Some(old) = &own.or_else(|| Some(input.shared()?.to_record(cluster, &new.host))) else {
        return;
    };
    let shared = || old.services.get(name).filter(|_| service.is_agreed);
    let own = service.footprints.get(&new.host).cloned();
    let Some(footprint) = own.or_else(|| shared().map(shared_footprint)) else {
        return;
    };
    new.data.extend(footprint.data.iter().cloned());
    new.services.insert(name.clone(), footprint);

    // Instances on hosts that have left the cluster are dropped.
    let mut instances = current_placement(cluster, &old.placement);
    instances.retain(|id, _| &id.service == name && cluster.is_listed(&id.host));
    Arc::make_mut(&mut new.placement).extend(instances);
    copy_service_entries(name, old, new);
}

/// Updates a record for the end of a service's removal: only the entries that kept data need
/// remain.
pub(crate) fn complete_removal(service: &RemovedService, record: &mut HostRecord) {
    let name = &service.name;
    // Only data folders tie instances to their hosts.
    if !service.keeps_data() || !service.has_data_folders() {
        Arc::make_mut(&mut record.placement).retain(|id, _| &id.service != name);
    }
    if service.keeps_data() {
        if let Some(footprint) = record.services.get_mut(name) {
            footprint.is_removed = true;
        }
        return;
    }

    if let Some(footprint) = record.services.remove(name) {
        record
            .data
            .retain(|folder| !footprint.data.contains(folder));
        let others = record.services.values().flat_map(|other| &other.data);
        record.data.extend(others.cloned());
    }
    record.versions.remove(name.as_str());
    record.finalized.remove(name.as_str());
    record.numbers.retain(|key, _| !is_key_of(key, name));
    Arc::make_mut(&mut record.fixed).retain(|key, _| key.service() != name);
}

fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(parent, _)| parent)
}

/// Returns the facts to request from each host about services that have left the inventory.
///
/// The request covers their units, since the packages of any unit that is not requested count as
/// another cluster's, and the data directories of apps.
#[must_use]
pub(crate) fn removal_facts_requests(input: PlanInput<'_>) -> BTreeMap<HostName, FactsRequest> {
    let mut requests: BTreeMap<HostName, FactsRequest> = BTreeMap::new();
    let services = find_removed_services(input);
    for service in services.iter().filter(|service| service.is_installed()) {
        for id in &service.instances {
            let Some(host) = input.cluster.hosts.get(&id.host) else {
                continue;
            };
            let request = requests.entry(id.host.clone()).or_default();
            request
                .units
                .insert(HostPaths::new(input.cluster, host).unit_name(id));
            if service.is_app {
                for folder in service.own_data_folders(&id.host, input.facts) {
                    request
                        .paths
                        .extend([folder.clone(), parent_of(folder).to_owned()]);
                }
            }
        }
    }
    requests
}

/// Returns a note for each service that hosts have although the inventory does not, or whose data
/// they keep.
#[must_use]
pub(crate) fn removed_service_notes(input: PlanInput<'_>) -> Vec<Problem> {
    let mut notes = Vec::new();
    for service in find_removed_services(input) {
        if !service.is_installed() {
            notes.push(service.kept_data_note(input.facts));
        } else if !service.is_package() {
            let cause = format!(
                "{} is no longer in the inventory, but hosts still have it",
                service.name
            );
            let note = Problem::new(ErrorCode::ServiceRemoved, cause);
            notes.push(note.with_help("`sdtd deploy` removes it"));
        }
    }
    notes
}

/// Refuses a plan that would lose data that `--delete-data` did not name, or that could not delete
/// all the data that it named.
pub(crate) fn removal_refusals(input: PlanInput<'_>, removed: &[RemovedService]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for name in &input.options.data_to_delete {
        if !removed.iter().any(|service| &service.name == name) && !leaves_a_host(input, name) {
            problems.push(nothing_to_delete(input.cluster, name, removed));
        }
    }
    for service in removed {
        problems.extend(host_refusals(input, service));
        problems.extend(store_refusals(service, removed));
        problems.extend(locked_state_refusal(input, service));
    }
    problems
}

/// Refuses to switch security off while a removed service has kept state in another service. Only
/// the removed service's `after_phase` hook would lift the ACLs on that state, and without
/// certificates nobody could access it again.
fn locked_state_refusal(input: PlanInput<'_>, service: &RemovedService) -> Option<Problem> {
    let name = &service.name;
    let security = &input.cluster.security;
    let opens =
        security.switch == SecuritySwitch::Off && security.state.phase == SecurityPhase::Closed;
    let has_hook = input
        .catalog
        .service_folder(name)?
        .descriptor
        .security
        .after_phase
        .is_some();

    let cause = format!("the kept data of {name} can only be used with its certificate");
    let help = format!(
        "keep `security: on` for one more deploy: put {name} back into the inventory, or delete its \
         data with `sdtd deploy --delete-data {name}`"
    );
    (opens && has_hook && !service.external_paths().is_empty())
        .then(|| Problem::new(ErrorCode::SecurityChangeRefused, cause).with_help(help))
}

/// Whether a service of the inventory loses an instance, or may have had one on a host that leaves.
fn leaves_a_host(input: PlanInput<'_>, name: &ServiceName) -> bool {
    let placement = place_instances(input.cluster, input.catalog, input.state);
    input.cluster.services.contains_key(name)
        && (placement.leaving.iter().any(|(id, _)| &id.service == name)
            || input.cluster.leaving_hosts().next().is_some())
}

fn nothing_to_delete(cluster: &Cluster, name: &ServiceName, removed: &[RemovedService]) -> Problem {
    let with_data = removed.iter().filter(|service| service.has_data);
    let with_data: Vec<&str> = with_data.map(|service| service.name.as_str()).collect();
    let (cause, help) = if cluster.services.contains_key(name) {
        let help = "take it out of the inventory, or leave out `--delete-data`";
        ("this service is in the inventory", help.to_owned())
    } else if with_data.is_empty() {
        let help = "leave out `--delete-data`";
        ("the hosts have no data of it", help.to_owned())
    } else {
        let help = format!("they keep data of {}", with_data.join(", "));
        ("the hosts have no data of it", help)
    };
    let cause = format!("--delete-data {name}: {cause}");
    Problem::new(ErrorCode::InvalidArgument, cause).with_help(help)
}

/// Refuses a removal while a host with the service's data is unreachable, and refuses to clean a
/// leaving host that has kept data.
fn host_refusals(input: PlanInput<'_>, service: &RemovedService) -> Vec<Problem> {
    let name = &service.name;
    let initialized_data = &input.state.data_folders;
    let mut problems = Vec::new();
    for (host, spec) in &input.cluster.hosts {
        if spec.leaving && service.keeps_data() && !service.data_on(host, input.facts).is_empty() {
            let cause = format!("{host} is no longer in the inventory, but has data of {name}");
            let help = format!("put the host back, or delete the data with `--delete-data {name}`");
            problems.push(Problem::new(ErrorCode::RemovedWhileRunning, cause).with_help(help));
        }

        // The instance would start alone when its host boots, and could resume from stale data.
        let mut here = service.instances.iter().filter(|id| &id.host == host);
        let may_start = service.is_installed() && here.any(|id| initialized_data.has_instance(id));
        if !input.facts.contains_key(host) && (may_start || service.deletes_data) {
            let what = if service.is_installed() {
                format!("{name} can't be removed")
            } else {
                format!("the data of {name} can't be deleted")
            };
            let cause = format!("{host} is unreachable, and {what} without it");
            let help = format!(
                "bring {host} back first. If it is dead, give it a new disk and run `sdtd replace {host}`, or run `sdtd replace {host} --with OTHER`"
            );
            problems.push(Problem::new(ErrorCode::AllHostsNeeded, cause).with_help(help));
        }
    }
    problems
}

/// Refuses to delete a service's data without those of the removed store that holds them, and vice
/// versa.
fn store_refusals(service: &RemovedService, removed: &[RemovedService]) -> Vec<Problem> {
    let name = &service.name;
    let external = service.external_paths();
    let mut problems = Vec::new();
    for store in removed.iter().filter(|store| store.has_data) {
        let mut paths = external.iter();
        let has_data_there = paths.any(|path| path.is_data && path.store == store.name);
        if !service.has_data || !has_data_there || service.deletes_data == store.deletes_data {
            continue;
        }
        let store = &store.name;
        let (cause, help) = if service.deletes_data {
            (
                format!("data of {name} are in {store}, which must run to delete them"),
                format!("put {store} back into the inventory, or add `--delete-data {store}`"),
            )
        } else {
            (
                format!("the data of {store} include data of {name}"),
                format!("add `--delete-data {name}` to delete these too, or keep both"),
            )
        };
        problems.push(Problem::new(ErrorCode::RemovedWhileRunning, cause).with_help(help));
    }
    problems
}

/// Refuses to remove a service that another one needs in `phase`, a cluster during a migration.
pub(crate) fn needed_service_refusal(
    phase: &Cluster,
    removed: &[RemovedService],
) -> Option<Problem> {
    phase.services.values().find_map(|service| {
        let mut running = removed.iter().filter(|other| !other.is_package());
        let needed = &running
            .find(|other| service.needs.contains(&other.name))?
            .name;
        let name = &service.name;
        let cause =
            format!("{needed} can't be removed: {name} needs it until its migration is finalized");
        let help =
            format!("put {needed} back, and remove it after `sdtd migrate` with `--finalize`");
        Some(Problem::new(ErrorCode::RemovedWhileRunning, cause).with_help(help))
    })
}

/// Returns the services of the inventory of which hosts have only the kept data.
pub(crate) fn returning_services<'a>(input: PlanInput<'a>) -> Vec<&'a ServiceName> {
    let mut names: Vec<&ServiceName> = input.cluster.services.keys().collect();
    names.retain(|name| input.state.version_of(name).is_some() && !input.state.has_service(name));
    names
}

/// Returns a problem with advice for a re-added service whose inventory conflicts with its kept
/// data.
pub(crate) fn kept_data_conflict(name: &ServiceName) -> Problem {
    let cause =
        format!("{name} returns to its kept data, and must begin as it was when it was removed");
    Problem::new(ErrorCode::ServiceRemoved, cause).with_help(format!(
        "to begin without the data, take {name} out of the inventory, run `sdtd deploy --delete-data {name}`, and put it back"
    ))
}
