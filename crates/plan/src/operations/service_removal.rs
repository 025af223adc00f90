//! The waves that remove services which have left the inventory.
//!
//! 1. Before all other changes, the services stop, dependents first, and their units and files are
//!    removed. This frees memory and ports, and works whatever else fails.
//! 2. The usual stages follow. They remove the services from the files of other services, such as
//!    the routes of a load balancer, and delete the packages that nothing uses.
//! 3. After the stages, when all stores run, the services' state in those stores is deleted, then
//!    the data that the user named, and last the services' entries in the records.
//!
//! Each step is idempotent, and only what a host's ledger lists is removed. State in a store is
//! deleted by that store's `delete_hook`.

use std::collections::{BTreeMap, BTreeSet};

use tracing::debug;

use sdtd_catalog::hook_environment;
use sdtd_facts::{Facts, HostFacts, HostRecord, PathClaim, ServiceFootprint};
use sdtd_inventory::Host;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_model::security::{CertificateSpec, TUNNEL_NAME};
use sdtd_plan_model::{
    Batch, ClusterView, InstanceView, RoleRef, Step, UnitChange, Wave, ledger_removals,
};

use crate::desired::compare::StepCollector;
use crate::desired::initialized_data::InitializedData;
use crate::desired::{init_marker_path, sdtd_file};
use crate::hosts::paths::{HostPaths, is_within};
use crate::input::{PlanError, PlanInput};
use crate::packages;
use crate::planning_context::planned_placement;
use crate::records::predicted_facts::facts_after_waves;
use crate::records::removed_services::{
    RemovedService, complete_removal, find_removed_services, is_key_of, returning_services,
};
use crate::render::certificates::installed_certificate;
use crate::state::files::StateFile;
use crate::state::previous::PreviousHostState;
use crate::transitions::secret_settings::stored_secrets_without;

use super::host_preparation::{record_text, set_state_file, with_temporary_hook};

/// The timeout, in seconds, for a store to delete the paths of one service.
const DELETE_TIMEOUT: u64 = 600;
/// The lifetime, in seconds, of the certificate with which a host deletes in another service's name.
const DELETION_CERTIFICATE_LIFE: u64 = 24 * 60 * 60;

/// The files in a unit's state directory that are no longer needed once the unit is removed.
pub(crate) const UNIT_STATE_FILES: [&str; 6] = [
    "ctl",
    "wanted",
    "running",
    "pid",
    "start-java",
    "track-boots",
];

/// Returns the services that this plan removes or whose data it deletes, in the order of their
/// stop.
///
/// # Errors
/// When a rollback finds a service that has left the inventory and that the last change did not
/// add.
pub(crate) fn services_to_remove(input: PlanInput<'_>) -> Result<Vec<RemovedService>, PlanError> {
    let mut removed = find_removed_services(input);
    removed.retain(|service| service.is_installed() || service.deletes_data);
    for service in removed.iter_mut().filter(|one| !one.concerns_cluster()) {
        service.footprints.retain(|_, own| !own.is_removed);
    }
    if !input.options.is_rollback {
        return Ok(removed);
    }
    if !input.options.instances_to_roll_back.is_empty() {
        return Ok(Vec::new());
    }

    // An addition that was interrupted early is only known to a minority.
    let added = &input.state.added_services;
    let is_undone =
        |service: &RemovedService| added.contains_key(&service.name) || !service.concerns_cluster();
    let mut others = removed.iter().filter(|service| !is_undone(service));
    if let Some(other) = others.find(|service| !service.is_package()) {
        let cause = format!("{} is no longer in the inventory", other.name);
        let help = "put it back for the rollback, or remove it with `sdtd deploy`";
        let problem = Problem::new(ErrorCode::RollbackRefused, cause).with_help(help);
        return Err(PlanError::Refused(vec![problem]));
    }
    removed.retain(is_undone);
    Ok(removed)
}

/// Refuses to re-add a service without one of the members that have kept data: only running members
/// can hand their data over.
pub(crate) fn missing_member_refusals(input: PlanInput<'_>) -> Vec<Problem> {
    let returning = returning_services(input);
    if returning.is_empty() {
        return Vec::new();
    }
    let placement = planned_placement(input);
    let mut problems = Vec::new();
    for (id, _) in &placement.leaving {
        let role = input.catalog.role_spec(&id.service, &id.role);
        if returning.contains(&&id.service) && role.is_some_and(|role| role.data.is_some()) {
            let cause = format!("{id} has kept data, but the inventory has no such instance");
            let help = "write the members as they were, and change them once the service runs";
            problems.push(
                Problem::new(ErrorCode::MembersNotChangeable, cause)
                    .about(&id.service)
                    .with_help(help),
            );
        }
    }
    problems
}

/// Returns the waves that stop these services, role by role in reverse order, to run in sequence.
pub(crate) fn stop_waves(input: PlanInput<'_>, services: &[RemovedService]) -> Vec<Wave> {
    let mut waves = Vec::new();
    for service in services {
        let roles = service.footprints.values().next();
        for role in roles
            .into_iter()
            .flat_map(|footprint| footprint.roles.iter().rev())
        {
            let role_ref = RoleRef {
                service: service.name.clone(),
                role: role.name.clone(),
            };
            let members = service.instances.iter().filter(|id| role_ref.includes(id));
            let batches = members.filter_map(|id| stop_batch(input, id, role.stop_within));
            waves.push(Wave {
                title: format!("stop {role_ref}"),
                batches: batches.collect(),
                role: Some(role_ref),
                ..Wave::default()
            });
        }
    }
    waves.retain(|wave| !wave.batches.is_empty());
    waves
}

/// Returns the batch that stops and disables an instance; `None` if its host has no such unit.
fn stop_batch(input: PlanInput<'_>, id: &InstanceId, within: u64) -> Option<Batch> {
    let facts = input.facts.get(&id.host)?;
    let paths = HostPaths::new(input.cluster, input.cluster.hosts.get(&id.host)?);
    let unit = paths.unit_name(id);
    let is_recorded = facts
        .record
        .iter()
        .any(|record| record.units().contains(&unit));
    let is_own = is_recorded || facts.owns_path(&paths.systemd_unit_file(&unit));
    let is_taken = facts
        .neighbours
        .values()
        .any(|other| other.units.contains(&unit));

    let steps = [UnitChange::Stop, UnitChange::Disable].map(|to| Step::Unit {
        unit: unit.clone(),
        to,
        within,
    });
    (is_own && !is_taken).then(|| Batch {
        host: id.host.clone(),
        instance: Some(id.clone()),
        because: vec![describe_reason(input, &id.service)],
        steps: steps.into(),
    })
}

fn describe_reason(input: PlanInput<'_>, service: &ServiceName) -> String {
    if input.options.is_rollback {
        format!("the last change added {service}")
    } else {
        format!("{service} is no longer in the inventory")
    }
}

/// Returns the sequential waves that stop these services and remove everything but their data, and
/// the predicted facts after those waves.
pub(crate) fn first_waves(input: PlanInput<'_>, services: &[RemovedService]) -> (Vec<Wave>, Facts) {
    for service in services {
        debug!(
        service = %service.name,
        has_data = service.has_data,
        deletes_data = service.deletes_data,
        "removing a service that the records have and the inventory does not"
        );
    }

    let mut waves = stop_waves(input, services);
    // Packages are removed later: remaining instances may run from a package until they restart.
    for service in services.iter().filter(|service| !service.is_package()) {
        let title = format!("remove {}", service.name);
        waves.extend(wave_on_hosts(input, title, |host| {
            host.uninstall_steps(service, services)
        }));
    }

    let mut facts = facts_after_waves(input.facts, &waves, &[]);
    // A new service may reuse the freed ports. The facts don't say which unit a listener belongs
    // to, so drop the listeners on all recorded ports.
    for batch in waves.iter().flat_map(|wave| &wave.batches) {
        if batch.instance.is_some()
            && let Some(host) = facts.get_mut(&batch.host)
            && let Some(record) = &host.record
        {
            host.listening
                .retain(|listener| !record.ports().contains(&listener.port));
        }
    }
    (waves, facts)
}

/// Returns the waves that end the removal of these services, to run in sequence.
/// `input` has the facts after all stages, and `view` is the cluster then.
///
/// # Errors
/// When a store that holds state of a removed service can't delete that state.
pub(crate) fn last_waves(
    input: PlanInput<'_>,
    view: &ClusterView,
    services: &[RemovedService],
) -> Result<Vec<Wave>, PlanError> {
    let mut waves = Vec::new();
    for service in services.iter().filter(|one| one.concerns_cluster()) {
        waves.extend(external_deletion_waves(input, view, service)?);
    }

    let placement = planned_placement(input);
    let title = "remove what is left of the removed services";
    waves.extend(wave_on_hosts(input, title, |host| {
        let needed =
            packages::packages_needed_on(&host.host.name, input.cluster, input.catalog, &placement);
        host.leftover_steps(services, &needed)
    }));

    // The records are updated last: as long as any record names a service, the next run cleans
    // these lists on all hosts again.
    let title = "forget the data and secrets of the removed services";
    waves.extend(wave_on_hosts(input, title, |host| {
        host.forgetting_steps(services)
    }));
    let title = "record the removal";
    waves.extend(wave_on_hosts(input, title, |host| {
        host.record_steps(services)
    }));
    Ok(waves)
}

/// Returns the wave that ends a rollback of added services by deleting the saved state that names
/// them. Until then, an interrupted rollback needs that state to resume.
pub(crate) fn rollback_end_wave(input: PlanInput<'_>) -> Option<Wave> {
    let is_due = input.options.is_rollback
        && input.options.instances_to_roll_back.is_empty()
        && !input.state.added_services.is_empty();
    wave_on_hosts(input, "remove the saved state", |host| {
        let path = PreviousHostState::path(&host.paths);
        let exists = host.facts.files.contains_key(&path);
        if is_due && exists {
            vec![Step::remove(path)]
        } else {
            Vec::new()
        }
    })
}

/// Returns a wave for each running store in which a service has paths that are to be deleted.
fn external_deletion_waves(
    input: PlanInput<'_>,
    view: &ClusterView,
    service: &RemovedService,
) -> Result<Vec<Wave>, PlanError> {
    let mut paths_by_store: BTreeMap<&ServiceName, Vec<&str>> = BTreeMap::new();
    for external in service.external_paths() {
        let is_due = service.deletes_data || !external.is_data;
        if is_due && input.cluster.services.contains_key(&external.store) {
            let paths = paths_by_store.entry(&external.store).or_default();
            paths.push(&external.path);
        }
    }

    let name = &service.name;
    let mut waves = Vec::new();
    for (store, paths) in paths_by_store {
        let mut members = view.instances_of_service(store);
        let member = members.find(|member| view.is_host_reachable(member));
        let Some(batch) = member.and_then(|member| deletion_batch(input, member, name, &paths))
        else {
            let cause = format!(
                "{name} has state in {store}, which has no reachable instance with a `delete_hook`"
            );
            let help =
                format!("bring the hosts of {store} back, or add the key to its service.yaml");
            let problem = Problem::new(ErrorCode::RemovedWhileRunning, cause).with_help(help);
            return Err(PlanError::Refused(vec![problem]));
        };
        waves.push(Wave {
            title: format!("delete what {name} has in {store}"),
            batches: vec![batch],
            ..Wave::default()
        });
    }
    Ok(waves)
}

/// Returns the batch in which `member` of a store deletes the paths of the service `owner`; `None`
/// if the store has no `delete_hook`. The hook is installed only temporarily.
fn deletion_batch(
    input: PlanInput<'_>,
    member: &InstanceView,
    owner: &ServiceName,
    paths: &[&str],
) -> Option<Batch> {
    let store = &member.id.service;
    let folder = input.catalog.service_folder(store)?;
    let hook = folder.descriptor.delete_hook.as_ref()?;
    let facts = input.facts.get(&member.id.host)?;
    let host_paths = HostPaths::new(input.cluster, &input.cluster.hosts[&member.id.host]);
    let state = host_paths.unit_state_folder(&member.unit);
    let marker = init_marker_path(&state, "delete");
    let hook_path = format!("{}/{hook}", member.hooks);

    let mut steps = Vec::new();
    let mut env = member.env.clone();
    env.insert(hook_environment::PATHS.to_owned(), paths.join("\n"));
    let key_path = format!("{state}/delete.key.pem");
    let security = &input.cluster.security;
    let has_tls =
        !security.state.is_plain() && installed_certificate(input.cluster, member, facts).is_some();
    if has_tls {
        // The store may allow only the owner of a path to delete it.
        steps.push(Step::Certificate {
            path: key_path.clone(),
            owner: member.user.clone(),
            spec: CertificateSpec {
                subject: owner.to_string(),
                names: [TUNNEL_NAME.to_owned(), member.address.clone()].into(),
                issuer: security.state.issuer_id().to_owned(),
                issued_at: input.now,
                life: DELETION_CERTIFICATE_LIFE,
            },
            pem: String::new(),
        });
        env.insert(hook_environment::OWNER_KEY.to_owned(), key_path.clone());
    }
    steps.push(Step::Once {
        name: format!("delete {} in {store}", paths.join(", ")),
        hook: hook_path.clone(),
        marker: marker.clone(),
        user: member.user.clone(),
        env,
        within: DELETE_TIMEOUT,
    });
    steps.extend(has_tls.then(|| Step::remove(key_path)));
    let text = folder.text_file(hook)?;
    let steps = with_temporary_hook(&host_paths, &hook_path, &marker, text, steps);

    Some(Batch {
        host: member.id.host.clone(),
        instance: None,
        because: Vec::new(),
        steps,
    })
}

/// Returns a wave with the steps of each listed, reachable host; `None` if no host has steps.
/// Unlisted hosts are cleaned as a whole elsewhere.
fn wave_on_hosts(
    input: PlanInput<'_>,
    title: impl Into<String>,
    steps_of: impl Fn(&HostCleaner<'_>) -> Vec<Step>,
) -> Option<Wave> {
    let mut batches = Vec::new();
    for (name, host) in input.cluster.listed_hosts() {
        let Some(facts) = input.facts.get(name) else {
            continue;
        };
        let steps = steps_of(&HostCleaner {
            input,
            host,
            paths: HostPaths::new(input.cluster, host),
            facts,
        });
        if !steps.is_empty() {
            batches.push(Batch {
                host: name.clone(),
                instance: None,
                because: Vec::new(),
                steps,
            });
        }
    }

    (!batches.is_empty()).then(|| Wave {
        title: title.into(),
        batches,
        ..Wave::default()
    })
}

/// Finds the steps of a removal on one host.
struct HostCleaner<'a> {
    input: PlanInput<'a>,
    host: &'a Host,
    paths: HostPaths,
    facts: &'a HostFacts,
}

impl HostCleaner<'_> {
    /// Returns the steps that remove a stopped service's units, files and hooks, but no data.
    fn uninstall_steps(&self, service: &RemovedService, all: &[RemovedService]) -> Vec<Step> {
        let footprint = service.footprints.get(&self.host.name);
        let Some(footprint) = footprint.filter(|footprint| !footprint.is_removed) else {
            return Vec::new();
        };
        let data = service.data_on(&self.host.name, self.input.facts);
        let mut places = self.own_places(&footprint.paths, all);

        let mut state_steps = Vec::new();
        for id in self.instances_here(service) {
            let unit = self.paths.unit_name(id);
            places.push(self.paths.systemd_unit_file(&unit));

            // Keep the markers with the data: repeating the initialization steps would corrupt the
            // data.
            let state = self.paths.unit_state_folder(&unit);
            let mut roles = footprint.roles.iter();
            if !data.is_empty() && roles.any(|role| role.name == id.role && role.has_data) {
                let files = UNIT_STATE_FILES.map(|name| Step::remove(format!("{state}/{name}")));
                state_steps.extend(files);
            } else {
                state_steps.push(Step::remove(state));
            }
        }

        let mut kept = self.recorded_data();
        kept.extend(data);
        // The app may have written data since its directory was found empty, so check again.
        let unused = service.unused_data_on(&self.host.name, self.input.facts);
        let guards = unused
            .into_iter()
            .filter(|_| !service.deletes_data)
            .map(|path| Step::RequireEmpty {
                path: path.clone(),
                service: service.name.clone(),
            });
        let mut steps: Vec<Step> = guards.collect();
        steps.extend(self.removal_steps(&places, &kept));
        steps.extend(state_steps);
        steps.push(Step::remove(self.paths.hooks_folder(&service.name)));
        steps
    }

    /// Returns the steps that remove the data that are not kept, and the links and users that the
    /// host no longer needs. `needed` are the services whose packages the host still needs.
    fn leftover_steps(&self, all: &[RemovedService], needed: &BTreeSet<ServiceName>) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut places = Vec::new();
        let mut data = Vec::new();
        let mut empty = Vec::new();
        let mut unused: BTreeMap<&ServiceName, &ServiceFootprint> = BTreeMap::new();
        for service in all {
            let Some(footprint) = service.footprints.get(&self.host.name) else {
                continue;
            };
            let data_here = service.data_on(&self.host.name, self.input.facts);
            empty.extend(service.unused_data_on(&self.host.name, self.input.facts));
            if !service.keeps_data() || data_here.is_empty() {
                unused.insert(&service.name, footprint);
            }
            if service.deletes_data {
                places.extend(self.own_places(&footprint.data, all));
                data.extend(data_here);
                let units = self.instances_here(service);
                let units = units.map(|id| self.paths.unit_name(id));
                steps.extend(units.map(|unit| Step::remove(self.paths.unit_state_folder(&unit))));
            }

            // A package that stays in the cluster may have been on this host only for the removed
            // service.
            for need in footprint
                .needs
                .iter()
                .filter(|need| !needed.contains(*need))
            {
                let recorded = self.recorded_footprints().find(|(name, _)| *name == need);
                if let Some((name, package)) = recorded.filter(|(_, other)| other.roles.is_empty())
                {
                    unused.insert(name, package);
                }
            }
        }

        let staying = self.recorded_footprints();
        let staying: Vec<_> = staying
            .filter(|(name, _)| !unused.contains_key(name))
            .collect();
        let mut users = BTreeSet::new();
        for (name, footprint) in &unused {
            let free = footprint.paths.iter().filter(|place| {
                !staying
                    .iter()
                    .any(|(_, other)| contains_place_of(place, other))
            });
            places.extend(free.cloned());
            // The user owns the files of the package, which a rollback or another cluster may need.
            let mut packages = self.facts.store.iter();
            if !packages.any(|tree| self.owner_of_package(tree) == Some(name.as_str())) {
                users.extend(&footprint.user);
            }
        }
        users.retain(|user| {
            self.facts
                .ledger
                .iter()
                .any(|ledger| ledger.users.contains(*user))
                && !staying
                    .iter()
                    .any(|(_, other)| other.user.as_ref() == Some(*user))
        });

        let mut kept = self.recorded_data();
        kept.retain(|folder| !data.contains(folder) && !empty.contains(folder));
        for step in self.removal_steps(&places, &kept) {
            steps.push(match step {
                // The ledger may only have a folder above the data.
                Step::Remove { path, .. } => Step::Remove {
                    data: data.iter().any(|folder| is_within(folder, &path)),
                    path,
                },
                other => other,
            });
        }
        steps.extend(
            users
                .into_iter()
                .map(|name| Step::RemoveUser { name: name.clone() }),
        );
        steps
    }

    /// Returns the steps that take the services without kept data out of the host's list of data
    /// folders and out of its secrets.
    fn forgetting_steps(&self, all: &[RemovedService]) -> Vec<Step> {
        let all = all.iter().filter(|service| self.takes_part_in(service));
        if all.clone().next().is_none() {
            return Vec::new();
        }
        let forgotten = all.filter(|service| !service.keeps_data());
        let (paths, facts) = (&self.paths, self.facts);
        let mut steps = StepCollector::default();

        if let Some(text) = InitializedData::text_on(paths, facts) {
            let mut list = InitializedData::salvage(text);
            for service in forgotten.clone() {
                list = list.without_service(&service.name);
            }
            set_state_file(&mut steps, paths, facts, Some(&list));
        }

        // An app's secrets are kept: it may have used them to encrypt data in other services.
        let secrets = stored_secrets_without(paths, facts, |key| {
            (forgotten.clone()).any(|service| !service.is_app && is_key_of(key, &service.name))
        });
        set_state_file(&mut steps, paths, facts, secrets.as_ref());
        steps.steps
    }

    /// Returns the step that writes the host's record as it is after the removal, if it differs.
    fn record_steps(&self, all: &[RemovedService]) -> Vec<Step> {
        let Some(mut record) = self.record().cloned() else {
            return Vec::new();
        };
        for service in all.iter().filter(|service| self.takes_part_in(service)) {
            complete_removal(service, &mut record);
        }
        let file = sdtd_file(self.paths.record_file(), record_text(&record));
        let mut steps = StepCollector::default();
        steps.add_file(self.facts, &file, self.paths.system_file_owner().as_ref());
        steps.steps
    }

    fn record(&self) -> Option<&HostRecord> {
        self.input.state.records.get(&self.host.name)
    }

    fn takes_part_in(&self, service: &RemovedService) -> bool {
        service.concerns_cluster() || service.footprints.contains_key(&self.host.name)
    }

    fn instances_here<'a>(
        &'a self,
        service: &'a RemovedService,
    ) -> impl Iterator<Item = &'a InstanceId> {
        let instances = service.instances.iter();
        instances.filter(|id| id.host == self.host.name)
    }

    fn recorded_footprints(&self) -> impl Iterator<Item = (&ServiceName, &ServiceFootprint)> {
        self.record()
            .into_iter()
            .flat_map(|record| &record.services)
    }

    /// Returns the data directories of all services, since one service's data may be inside
    /// another's directory.
    fn recorded_data(&self) -> Vec<&String> {
        let records = self.record().into_iter();
        records.flat_map(|record| &record.data).collect()
    }

    fn owner_of_package(&self, tree: &str) -> Option<&str> {
        packages::service_of_package(self.input.catalog, self.facts, tree)
    }

    /// Returns these paths without those that a remaining service uses too.
    fn own_places(&self, places: &BTreeSet<String>, all: &[RemovedService]) -> Vec<String> {
        let mut places: Vec<String> = places.iter().cloned().collect();
        for (name, other) in self.recorded_footprints() {
            if !all.iter().any(|service| &service.name == name) {
                places.retain(|place| !contains_place_of(place, other));
            }
        }
        places
    }

    /// Returns the steps that remove what the ledger lists in `places`, and the parent directories
    /// that sdtd created only for them. The directories in `kept` stay, with their parents.
    fn removal_steps(&self, places: &[String], kept: &[&String]) -> Vec<Step> {
        let Some(ledger) = &self.facts.ledger else {
            return Vec::new();
        };

        let is_removed = |path: &str| {
            places.iter().any(|place| is_within(path, place))
                && !kept
                    .iter()
                    .any(|data| is_within(path, data) || is_within(data, path))
                && !self
                    .facts
                    .neighbours
                    .values()
                    .any(|other| other.ledger.owns_path(path))
        };

        let is_emptied = |folder: &str| {
            let mut below = ledger
                .paths
                .iter()
                .filter(|(path, _)| is_within(path, folder));
            ledger.paths.get(folder) == Some(&PathClaim::Folder)
                && places.iter().any(|place| is_within(place, folder))
                && !is_within(&self.paths.state_folder(), folder)
                && !is_within(&self.paths.package_store(), folder)
                && below.all(|(path, claim)| *claim == PathClaim::Folder || is_removed(path))
        };

        ledger_removals(ledger, |path| is_removed(path) || is_emptied(path))
    }
}

/// Whether a path is, or lies above, a place or a data folder of a service.
fn contains_place_of(path: &str, footprint: &ServiceFootprint) -> bool {
    let mut places = footprint.paths.iter().chain(&footprint.data);
    places.any(|place| is_within(place, path))
}
