//! Services are added to a running cluster and removed again, with interruptions.
//!
//! The simulator can't respond to the probes of most services, so the plans here run without them.
//! `cases/remove-service.txt` has what users see, and `tests/lab/removal.rs` the real services.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use sdtd_catalog::Catalog;
use sdtd_facts::HostRecord;
use sdtd_model::id::ServiceName;
use sdtd_plan::{PlanDetail, facts_requests, host_platform, plan_text, recipe_hash_of_service};
use sdtd_run::prepare::{PackagePolicy, Request, RequestedAction, prepare_plan};
use sdtd_testkit::fake_host::{FakeHostState, StepFaultKind};

use crate::support::plans;
use crate::support::simulator::commands::make_folder;
use crate::support::simulator::invariants::ClusterSnapshot;
use crate::support::simulator::step_observer::FaultRule;
use crate::support::simulator::{RunResult, Simulator, with_paused_time};

use super::interruptions::{Checkpoint, Interruption, Sample, set_fault_rules};

const HOSTS: [&str; 3] = ["a", "b", "c"];
const STATE_FOLDER: &str = "/var/lib/sdtd/c";

/// Returns a service's entry under `services:`.
fn entry_of(service: &str) -> String {
    let settings = match service {
        "hdfs" => "namenodes: 2",
        "keepalived" => "address: 10.0.0.100/24, interface: eth0",
        "telegraf" => "topics: { readings: { numbers: [temperature] } }",
        _ => "",
    };
    format!("  {service}: {{ {settings} }}\n")
}

/// Returns an inventory with a test service, and with the dependencies of `service` but not
/// `service` itself.
fn inventory_without(service: &ServiceName, catalog: &Catalog) -> String {
    let mut needed = BTreeSet::new();
    let mut queue = vec![service.clone()];
    while let Some(name) = queue.pop() {
        let descriptor = &catalog.service_folder(&name).unwrap().descriptor;
        let mut settings = descriptor.default_settings();
        for (key, spec) in &descriptor.settings {
            if spec.true_if_several.is_some() {
                settings.insert(key.clone(), true.into());
            }
            if let Some(value) = spec.default_with.values().next() {
                settings.insert(key.clone(), value.clone());
            }
        }
        queue.extend(descriptor.dependencies_with(&settings));
        if &name != service && !descriptor.roles.is_empty() {
            needed.insert(name);
        }
    }

    let entries: String = needed.iter().map(|name| entry_of(name.as_str())).collect();
    let topics = match service.as_str() {
        "telegraf" => "topics: { readings: {} }\n",
        _ => "",
    };
    let hosts = "hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }";
    format!("cluster: c\n{hosts}\n{topics}services:\n  lamp: {{}}\n{entries}")
}

/// Gives the hosts much memory, and the packages of their distribution that the inventory needs.
/// Gives the operator its wheels and jars.
pub(super) fn prepare_hosts(simulator: &Simulator) {
    let platform = host_platform(&plans::bare(&"a".parse().unwrap(), 1));
    for (name, service) in &simulator.cluster().services {
        if let Some(hash) = recipe_hash_of_service(&simulator.catalog, service, &platform) {
            simulator.add_package(&format!("{name}-{}-{hash}", service.version));
        }
        for library in service.libraries.keys() {
            simulator.add_package(&format!("{library}-1"));
        }
    }

    for (host, request) in facts_requests(&simulator.cluster(), &plans::catalog()) {
        simulator.edit_host(host.as_str(), |state| {
            state.memory_mb = 32768;
            for folder in ["/etc/systemd/system", "/opt", "/var/log"] {
                make_folder(state, folder);
            }
            for home in request
                .paths
                .iter()
                .filter(|path| path.starts_with("/usr/"))
            {
                make_folder(state, home);
            }
            for marker in request
                .markers
                .iter()
                .filter(|path| path.contains("/dpkg/"))
            {
                let file = sdtd_facts::FileFact {
                    text: String::new(),
                    mode: "0644".to_owned(),
                    owner: "root".to_owned(),
                };
                state.files.insert(marker.clone(), file);
            }
        });
    }
}

/// Plans a request, and applies the plan without its probes.
async fn run_request(simulator: &mut Simulator, request: &Request) -> RunResult {
    let (session, _collected) = simulator.create_session();
    let planned = prepare_plan(&session, request, PackagePolicy::Fetch).await;
    let mut planned = planned.unwrap_or_else(|error| panic!("{error}\n{}", simulator.inventory));
    // Simulated workers report no connectors, so every plan would contain connector waves.
    planned.plan.waves.retain(|wave| wave.connectors.is_empty());
    for wave in &mut planned.plan.waves {
        // Topics and elections need brokers that are ready, so keep the probes that are simulated.
        if wave.title.contains("start kafka.") || wave.title.contains("start zookeeper.") {
            continue;
        }
        wave.before.clear();
        wave.ready.clear();
        wave.restarted_last = None;
        wave.before_next = None;
        wave.unhealthy_first = None;
    }
    planned.plan.view.verify.clear();
    for role in &mut planned.plan.view.roles {
        role.verify.clear();
        if role.role.service.as_str() != "zookeeper" {
            role.quorum = None;
        }
    }

    simulator.observer.lock().unwrap().allows_shutdown = true;
    simulator.apply(planned).await.unwrap()
}

/// Deploys, and asserts that nothing is left to do.
pub(super) async fn deploy(simulator: &mut Simulator) -> RunResult {
    let result = run_request(simulator, &simulator.request()).await;
    assert!(result.report.is_complete(), "{:?}", result.report);
    assert_up_to_date(simulator).await;
    result
}

pub(super) async fn assert_up_to_date(simulator: &mut Simulator) {
    let next = run_request(simulator, &Request::default()).await.plan;
    assert!(next.is_empty(), "{}", plan_text(&next, PlanDetail::Full));
}

fn snapshot(simulator: &Simulator) -> ClusterSnapshot {
    ClusterSnapshot::of(&simulator.world.lock().unwrap())
}

fn host_states(simulator: &Simulator) -> Vec<FakeHostState> {
    let world = simulator.world.lock().unwrap();
    world.hosts.values().cloned().collect()
}

fn read_record(state: &FakeHostState) -> HostRecord {
    serde_json::from_str(&state.files[&format!("{STATE_FOLDER}/record.json")].text).unwrap()
}

/// Interrupts a request at each sampled step, and asserts that a second run reaches the same state
/// as a run without interruption, which is returned.
async fn run_with_interruptions(
    simulator: &mut Simulator,
    request: &Request,
    (fault, sample): (Interruption, Sample),
) -> RunResult {
    let before = Checkpoint::of(simulator);
    let whole = run_request(simulator, request).await;
    assert!(whole.report.is_complete(), "{:?}", whole.report);
    let end = snapshot(simulator);

    for at in sample.steps(whole.done.len()) {
        before.restore(simulator);
        let rule = match fault {
            Interruption::StepFault(kind) => FaultRule::At(at, kind),
            Interruption::Killed => FaultRule::From(at, StepFaultKind::LostBefore),
        };
        set_fault_rules(simulator, vec![rule]);
        let cut = run_request(simulator, request).await;
        assert!(!cut.report.is_complete(), "step {at} was not interrupted");

        set_fault_rules(simulator, Vec::new());
        let again = run_request(simulator, request).await;
        let context = format!("{fault:?} at step {at}, after {:?}", cut.done.last());
        assert!(again.report.is_complete(), "{context}: {:?}", again.report);
        snapshot(simulator).assert_same(&end, &context);
    }
    whole
}

/// Asserts that a host has nothing more than `before`, except the data of `service`, the folders
/// above the data, the user who owns it, and sdtd's state for it.
fn assert_only_data_left(before: &FakeHostState, now: &FakeHostState, service: &ServiceName) {
    let footprint = read_record(now)
        .services
        .remove(service)
        .unwrap_or_default();
    let list_paths = |state: &FakeHostState| -> BTreeSet<String> {
        let paths = state.files.keys().chain(state.dirs.keys());
        paths.chain(state.links.keys()).cloned().collect()
    };
    let unit_state = format!("{STATE_FOLDER}/units/{service}-");
    let is_kept = |path: &&String| {
        let mut data = footprint.data.iter();
        let is_marker = path.contains("/once-") || now.dirs.contains_key(*path);
        data.any(|folder| path.starts_with(folder) || folder.starts_with(*path))
            || (path.starts_with(&unit_state) && is_marker && !footprint.data.is_empty())
            || (path.ends_with("/secrets.json") && footprint.is_removed)
    };
    let new_paths = &list_paths(now) - &list_paths(before);
    let left: Vec<_> = new_paths.iter().filter(|path| !is_kept(path)).collect();
    assert!(left.is_empty(), "{service} left {left:#?}");

    // An interrupted deploy may not have created the user yet.
    let mut users = before.users.clone();
    let owner = footprint
        .user
        .clone()
        .filter(|_| !footprint.data.is_empty());
    let has_data = footprint
        .data
        .iter()
        .any(|folder| now.dirs.contains_key(folder));
    users.extend(owner.filter(|owner| has_data || now.users.contains(owner)));
    assert_eq!(
        (&now.users, &now.store),
        (&users, &before.store),
        "{service}"
    );
    for (unit, fact) in &now.units {
        let is_off = !fact.active && !fact.enabled;
        assert!(before.units.contains_key(unit) || is_off, "{unit}");
    }
}

/// Returns the files of all hosts, without sdtd's history of changes.
fn list_files(simulator: &Simulator) -> Vec<BTreeMap<String, String>> {
    let files_of_host = |state: FakeHostState| {
        let files = state
            .files
            .into_iter()
            .map(|(path, file)| (path, file.text));
        let is_history = |path: &str| path.ends_with("/ledger") || path.ends_with("/previous");
        files.filter(|(path, _)| !is_history(path)).collect()
    };
    host_states(simulator)
        .into_iter()
        .map(files_of_host)
        .collect()
}

/// Adds a service to a running cluster, removes it, brings it back, and deletes it with its data.
async fn add_and_remove(service: &ServiceName, cuts: (Interruption, Sample)) {
    let without = inventory_without(service, &plans::catalog());
    let with = without.clone() + &entry_of(service.as_str());
    let mut simulator = Simulator::new();
    simulator.inventory.clone_from(&with);
    prepare_hosts(&simulator);
    simulator.inventory.clone_from(&without);
    deploy(&mut simulator).await;
    let (first, first_hosts) = (snapshot(&simulator), host_states(&simulator));

    simulator.inventory.clone_from(&with);
    run_with_interruptions(&mut simulator, &Request::default(), cuts).await;
    assert_up_to_date(&mut simulator).await;
    let deployed_files = list_files(&simulator);

    simulator.inventory.clone_from(&without);
    run_with_interruptions(&mut simulator, &Request::default(), cuts).await;
    assert_up_to_date(&mut simulator).await;
    let hosts = host_states(&simulator);
    for (before, now) in first_hosts.iter().zip(&hosts) {
        assert_only_data_left(before, now, service);
    }
    if !read_record(&hosts[0]).services.contains_key(service) {
        let mut roles = plans::catalog()
            .service_folder(service)
            .unwrap()
            .descriptor
            .roles
            .clone();
        roles.retain(|_, role| role.data.is_some());
        assert!(roles.is_empty(), "the data of {service} were not kept");
        return snapshot(&simulator).assert_same(&first, service.as_str());
    }

    // Another seed would give other IDs and passwords, if the kept ones were not found.
    let removed = Checkpoint::of(&simulator);
    "another".clone_into(&mut simulator.seed);
    simulator.inventory = with;
    let back = deploy(&mut simulator).await;
    assert!(
        list_files(&simulator) == deployed_files,
        "{service} returns with other files"
    );
    let formats = back
        .done
        .iter()
        .filter(|step| step.ends_with(": format its data folders"));
    assert_eq!(formats.count(), 0, "{service}");

    removed.restore(&simulator);
    simulator.inventory = without;
    simulator.data_to_delete.insert(service.clone());
    // Always kill before a step: after the last one, `--delete-data` would have nothing to delete.
    let request = simulator.request();
    run_with_interruptions(&mut simulator, &request, (Interruption::Killed, cuts.1)).await;
    snapshot(&simulator).assert_same(&first, service.as_str());
}

#[test]
#[ignore = "slow"]
fn every_service_is_added_and_removed_although_runs_are_killed() {
    let built_in = Catalog::load(&[]).unwrap();
    let mut failed = Vec::new();
    for (n, service) in built_in.service_names().enumerate() {
        // One cut in each run, at another step for each service.
        let cuts = (Interruption::Killed, Sample(1000, n));
        let test = || with_paused_time(add_and_remove(service, cuts));
        if catch_unwind(AssertUnwindSafe(test)).is_err() {
            failed.push(service);
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

/// Zeppelin saves the settings from its web UI in a file that sdtd writes for the first start.
#[test]
fn a_resumed_deploy_keeps_what_a_service_wrote_to_its_first_start_file() {
    let service = "zeppelin".parse().unwrap();
    let without = inventory_without(&service, &plans::catalog());
    let with = without.clone() + &entry_of("zeppelin");
    let mut simulator = Simulator::new();
    simulator.inventory.clone_from(&with);
    prepare_hosts(&simulator);

    with_paused_time(async {
        simulator.inventory = without;
        deploy(&mut simulator).await;
        simulator.inventory = with;
        let before = Checkpoint::of(&simulator);
        let steps = deploy(&mut simulator).await.done;
        let start = steps
            .iter()
            .position(|step| step.ends_with("start zeppelin-server"));

        before.restore(&simulator);
        let after_start = Sample(steps.len(), start.unwrap() + 1);
        let cuts = (Interruption::Killed, after_start);
        run_with_interruptions(&mut simulator, &Request::default(), cuts).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_removal_converges_after_faults_in_sampled_steps() {
    let service = "postgresql".parse().unwrap();
    for (kind, first) in [(StepFaultKind::Fails, 3), (StepFaultKind::LostAfter, 14)] {
        let cuts = (Interruption::StepFault(kind), Sample(29, first));
        with_paused_time(add_and_remove(&service, cuts));
    }
}

/// However far the deploy got, either way of undoing it leaves a cluster without the new services.
#[test]
#[ignore = "slow"]
fn an_interrupted_addition_is_undone_by_the_earlier_inventory_or_a_rollback() {
    let service = "postgresql".parse().unwrap();
    let without = inventory_without(&service, &plans::catalog());
    let with = format!("{without}{}{}", entry_of("postgresql"), entry_of("haproxy"));
    let mut simulator = Simulator::new();
    simulator.inventory.clone_from(&with);
    prepare_hosts(&simulator);
    with_paused_time(async {
        simulator.inventory.clone_from(&without);
        deploy(&mut simulator).await;
        let (before, first_hosts) = (Checkpoint::of(&simulator), host_states(&simulator));
        simulator.inventory.clone_from(&with);
        let steps = deploy(&mut simulator).await.done.len();

        // A rollback is interrupted too.
        let rollback = Request::from(RequestedAction::Rollback);
        let cuts = (Interruption::Killed, Sample(31, 5));
        run_with_interruptions(&mut simulator, &rollback, cuts).await;

        // From step 1 on: before it, there is nothing to roll back.
        for at in Sample(23, 4).steps(steps).filter(|at| *at > 0) {
            for (inventory, request) in [(&without, &Request::default()), (&with, &rollback)] {
                before.restore(&simulator);
                simulator.inventory.clone_from(&with);
                let rule = FaultRule::From(at, StepFaultKind::LostBefore);
                set_fault_rules(&simulator, vec![rule]);
                run_request(&mut simulator, &Request::default()).await;
                let hosts = host_states(&simulator);
                let has_service =
                    |host: &&FakeHostState| read_record(host).has_deployed("postgresql");
                let is_recorded = hosts.iter().filter(has_service).count() * 2 > hosts.len();

                set_fault_rules(&simulator, Vec::new());
                simulator.inventory.clone_from(inventory);
                let undone = run_request(&mut simulator, request).await;
                assert!(
                    undone.report.is_complete(),
                    "step {at}: {:?}",
                    undone.report
                );
                simulator.inventory.clone_from(&without);
                assert_up_to_date(&mut simulator).await;
                for (before, mut now) in first_hosts.iter().zip(host_states(&simulator)) {
                    now.files.remove(&format!("{STATE_FOLDER}/previous"));
                    // Secrets are written before a majority of the records assigns them to a service.
                    if !is_recorded {
                        now.files.remove(&format!("{STATE_FOLDER}/secrets.json"));
                    }
                    assert_only_data_left(before, &now, &service);
                }
            }
        }
    });
}

/// The hosts' records suffice: the service's folder is not needed.
#[test]
fn a_service_is_removed_without_its_descriptor() {
    let without = "cluster: c\nhosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }\n\
        services:\n  zookeeper: {}\n";
    let mut simulator = Simulator::new();
    without.clone_into(&mut simulator.inventory);
    with_paused_time(async {
        deploy(&mut simulator).await;
        let first = snapshot(&simulator);
        simulator.inventory += "  ring: { nodes: 3 }\n  vault: { shards: 3 }\n";
        deploy(&mut simulator).await;

        simulator.catalog = Catalog::load(&[]).unwrap();
        without.clone_into(&mut simulator.inventory);
        deploy(&mut simulator).await;
        for state in host_states(&simulator) {
            assert!(state.dirs.contains_key("/var/lib/vault/shard"));
            assert!(!state.dirs.contains_key("/etc/vault"));
        }

        let names = ["ring", "vault"].map(|name| name.parse().unwrap());
        simulator.data_to_delete.extend(names);
        deploy(&mut simulator).await;
        snapshot(&simulator).assert_same(&first, "without the folder");
    });
}

/// Deploys a service, and all that it needs, with `security: on`.
async fn deploy_secured(service: &str) -> Simulator {
    let mut simulator = Simulator::new();
    let others = inventory_without(&service.parse().unwrap(), &plans::catalog());
    simulator.inventory = format!("security: on\n{others}{}", entry_of(service));
    if service == "telegraf" {
        simulator.inventory += "users: { telegraf: { read: [readings] } }\n";
    }
    prepare_hosts(&simulator);
    for host in HOSTS {
        simulator.edit_host(host, |state| {
            state.time = sdtd_model::unix_time_seconds().cast_signed()
        });
    }
    run_request(&mut simulator, &Request::default()).await;
    simulator
}

async fn find_refusal(simulator: &mut Simulator) -> String {
    let (session, _collected) = simulator.create_session();
    let planned = prepare_plan(&session, &Request::default(), PackagePolicy::Fetch).await;
    planned
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default()
}

#[test]
fn security_stays_on_while_kept_data_need_a_certificate() {
    with_paused_time(async {
        let mut simulator = deploy_secured("postgresql").await;
        simulator.inventory = simulator.inventory.replace(&entry_of("postgresql"), "");
        run_request(&mut simulator, &Request::default()).await;

        simulator.inventory = simulator.inventory.replace("security: on", "security: off");
        let refusal = find_refusal(&mut simulator).await;
        assert!(refusal.contains("kept data of postgresql"), "{refusal}");
    });
}
