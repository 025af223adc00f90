//! One host is not believed: whatever its state files say, the steps for the other hosts stay the
//! same, or the plan is refused. A minority that is ahead or behind is brought into line.

use serde_json::{Value, json};

use sdtd_facts::FileFact;
use sdtd_plan::{InstanceSelection, secrets_to_mask};
use sdtd_plan_model::Step;
use sdtd_run::observe::observe_reachable;
use sdtd_run::prepare::{DataRemoval, PackagePolicy, Request, RequestedAction, prepare_plan};
use sdtd_testkit::fake_host::{FakeHostState, StepFaultKind};

use crate::support::simulator::commands::run_lifecycle_command;
use crate::support::simulator::invariants::ClusterSnapshot;
use crate::support::simulator::step_observer::FaultRule;
use crate::support::simulator::{Simulator, with_paused_time};

use super::interruptions::{Checkpoint, Interruption, Sample, interrupt_at_steps, set_fault_rules};

const THREE_HOSTS: &str = "cluster: c\nhosts: { h1: 10.0.0.1, h2: 10.0.0.2, h3: 10.0.0.3 }\n";
const TWO_HOSTS: &str = "cluster: c\nhosts: { h1: 10.0.0.1, h2: 10.0.0.2 }\n";
const KAFKA: &str = "services:\n  zookeeper: { servers: 3 }\n  kafka: { brokers: 3 }\n";
const DASHBOARD: &str = "services:\n  dashboard: {}\n";

async fn deploy_new(hosts: &str, services: &str) -> Simulator {
    let mut simulator = Simulator::new();
    simulator.inventory = format!("{hosts}{services}");
    deploy(&mut simulator).await;
    simulator
}

async fn deploy(simulator: &mut Simulator) {
    let report = simulator.deploy_fast().await.unwrap().report;
    assert!(report.is_complete(), "{report:?}");
}

fn state_path(name: &str) -> String {
    format!("/var/lib/sdtd/c/{name}")
}

fn read_state(simulator: &Simulator, host: &str, name: &str) -> Option<String> {
    let world = simulator.world.lock().unwrap();
    let file = world.hosts[host].files.get(&state_path(name));
    file.map(|file| file.text.clone())
}

fn write_state(simulator: &Simulator, host: &str, name: &str, text: &str) {
    let new_file = FileFact {
        text: String::new(),
        mode: "0644".to_owned(),
        owner: "root".to_owned(),
    };
    simulator.edit_host(host, |state| {
        let file = state.files.entry(state_path(name)).or_insert(new_file);
        text.clone_into(&mut file.text);
    });
}

fn remove_state(simulator: &Simulator, host: &str, name: &str) {
    simulator.edit_host(host, |state| _ = state.files.remove(&state_path(name)));
}

/// Applies a JSON merge patch (RFC 7386) to a state file of `h1`.
fn forge(simulator: &Simulator, name: &str, patch: &Value) {
    fn merge(target: &mut Value, patch: &Value) {
        let Value::Object(fields) = patch else {
            return target.clone_from(patch);
        };
        if !target.is_object() {
            *target = json!({});
        }
        for (key, value) in fields {
            if value.is_null() {
                target.as_object_mut().unwrap().remove(key);
            } else {
                merge(&mut target[key], value);
            }
        }
    }
    let text = read_state(simulator, "h1", name).unwrap_or_else(|| "{}".to_owned());
    let mut document = serde_json::from_str(&text).unwrap();
    merge(&mut document, patch);
    write_state(simulator, "h1", name, &format!("{document:#}\n"));
}

/// Returns the steps on all hosts but `h1` and the changes in services, or the refusal.
async fn effects_on_others(
    simulator: &Simulator,
    request: &Request,
) -> Result<Vec<String>, String> {
    let (session, _collected) = simulator.create_session();
    let planned = prepare_plan(&session, request, PackagePolicy::Fetch).await;
    let mut effects = Vec::new();
    for wave in planned.map_err(|error| error.to_string())?.plan.waves {
        for batch in wave.batches.iter().filter(|one| one.host.as_str() != "h1") {
            let describe = |step: &Step| format!("{}: {step:?}", batch.host);
            effects.extend(batch.steps.iter().map(describe));
        }
        // Any host may be the one that deletes in a store.
        effects.extend(wave.title.starts_with("delete ").then_some(wave.title));
        effects.extend(wave.resources.iter().map(|change| format!("{change:?}")));
    }
    Ok(effects)
}

/// Asserts for each patch of `h1`'s record that the request does the same on the other hosts.
async fn assert_outvoted(simulator: &Simulator, request: &Request, patches: &[Value]) {
    let honest = Checkpoint::of(simulator);
    let expected = effects_on_others(simulator, request).await;
    assert!(expected.is_ok(), "{expected:?}");

    let mut believed = Vec::new();
    for patch in patches {
        forge(simulator, "record.json", patch);
        if effects_on_others(simulator, request).await != expected {
            believed.push(patch.to_string());
        }
        honest.restore(simulator);
    }
    assert!(believed.is_empty(), "{believed:#?}");
}

fn ghost_service() -> Value {
    json!({
        "versions": { "ghost": "1" },
        "services": { "ghost": {
            "external": [{ "store": "zookeeper", "path": "/precious", "is_data": false }],
        } },
    })
}

#[test]
fn one_record_changes_nothing_on_other_hosts() {
    let authority = json!({ "id": "evil", "expires_at": 4_000_000_000_u64, "pem": "x" });
    let patches = [
        ghost_service(),
        json!({ "is_relocating": true }),
        json!({ "missed_relocation": ["h1"] }),
        json!({ "hosts": { "h1": { "address": "10.9.9.1" }, "h2": { "address": "10.9.9.2" } } }),
        json!({ "placement": { "kafka.broker@h2": null, "kafka.broker.2@h2": 7 } }),
        json!({ "numbers": { "kafka.broker": 900 } }),
        json!({ "versions": { "kafka": "2.7.0" } }),
        json!({ "finalized": { "kafka": "2.7.0" } }),
        json!({ "fixed": { "kafka.mode": "kraft", "kafka.mode from": "zookeeper" } }),
        json!({ "replaced": { "h2": "h1" } }),
        json!({ "renamed": { "h9": "h2" } }),
        json!({ "topics": ["gone"] }),
        json!({ "prefix": "other" }),
        json!({ "security": { "state": { "phase": "open", "authorities": [authority], "issuer": 0 } } }),
    ];
    with_paused_time(async {
        let services = format!("{KAFKA}topics: {{ orders: {{}} }}\n");
        let mut simulator = deploy_new(THREE_HOSTS, &services).await;
        assert_outvoted(&simulator, &Request::default(), &patches).await;

        let changed = "brokers: 3, config: { num.partitions: 6 }";
        simulator.inventory = simulator.inventory.replace("brokers: 3", changed);
        assert_outvoted(&simulator, &Request::default(), &patches).await;

        deploy(&mut simulator).await;
        for action in [
            RequestedAction::Rollback,
            RequestedAction::Stop(InstanceSelection::default()),
            RequestedAction::Destroy(DataRemoval::Delete),
        ] {
            assert_outvoted(&simulator, &action.into(), &patches).await;
        }
    });
}

#[test]
fn a_deploy_heals_a_forged_record_and_deletes_nothing_in_a_store() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, KAFKA).await;
        let honest = read_state(&simulator, "h1", "record.json");
        forge(&simulator, "record.json", &ghost_service());

        let done = simulator.deploy().await.unwrap().done;
        assert!(done.iter().all(|step| step.starts_with("h1:")), "{done:?}");
        assert!(!done.concat().contains("/precious"), "{done:?}");
        assert_eq!(read_state(&simulator, "h1", "record.json"), honest);
    });
}

#[test]
fn one_record_does_not_choose_the_id_of_a_new_service() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, "services:\n  lamp: {}\n").await;
        simulator.inventory += "  kafka: { mode: kraft, brokers: 3 }\n";
        let patch = json!({ "fixed": { "kafka.cluster_id": "AAAAAAAAAAAAAAAAAAAAAQ" } });
        assert_outvoted(&simulator, &Request::default(), &[patch]).await;
    });
}

/// Whether sdtd tries to log in to the host `old`, which the simulator then creates.
async fn logs_in_to_named_host(simulator: &Simulator, access: Value) -> bool {
    forge(
        simulator,
        "record.json",
        &json!({ "hosts": { "old": access } }),
    );
    let (session, _collected) = simulator.create_session();
    observe_reachable(&session).await;
    simulator.world.lock().unwrap().hosts.contains_key("old")
}

#[test]
fn one_record_names_no_host_to_log_in_to() {
    with_paused_time(async {
        let simulator = deploy_new(THREE_HOSTS, "services: { lamp: {} }").await;
        let access = json!({ "address": "10.9.9.9" });
        assert!(!logs_in_to_named_host(&simulator, access.clone()).await);

        for host in ["h2", "h3"] {
            simulator.edit_host(host, |state| state.dead = true);
        }
        assert!(!logs_in_to_named_host(&simulator, access).await);
    });
}

#[test]
fn even_the_only_remote_host_names_no_local_host() {
    with_paused_time(async {
        let hosts = "cluster: c\nhosts: { h1: 10.0.0.1 }\n";
        let simulator = deploy_new(hosts, "services: { lamp: {} }").await;
        let access = json!({ "address": "127.0.0.9", "root": "/home/operator" });
        assert!(!logs_in_to_named_host(&simulator, access).await);
    });
}

#[test]
fn one_hosts_lists_change_nothing_on_other_hosts() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, KAFKA).await;
        run_lifecycle_command(&mut simulator, &["stop"]).await;
        let honest = Checkpoint::of(&simulator);
        let expected = effects_on_others(&simulator, &Request::default()).await;

        let held = read_state(&simulator, "h1", "held").unwrap();
        let moving = json!({
            "role": { "service": "kafka", "role": "broker" },
            "changes": [],
            "reinitialized": ["kafka.broker@h2"],
        });
        for (name, text) in [
            ("held", format!("{held}ghost.node@h2 /precious\n")),
            ("held", format!("{held}kafka.broker@h2 /elsewhere\n")),
            ("moving", format!("{moving}\n")),
        ] {
            write_state(&simulator, "h1", name, &text);
            let effects = effects_on_others(&simulator, &Request::default()).await;
            assert!(effects == expected, "{text}");
            honest.restore(&simulator);
        }

        let restore = json!({ "kafka": { "backup": "/tmp/evil", "saved": "/tmp/evil" } });
        forge(&simulator, "restoring.json", &restore);
        let (session, _collected) = simulator.create_session();
        let observed = observe_reachable(&session).await;
        assert!(observed.state.restores.clone().is_empty());
    });
}

#[test]
fn one_host_does_not_make_a_rollback_remove_a_service() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, KAFKA).await;
        let changed = "brokers: 3, config: { num.partitions: 6 }";
        simulator.inventory = simulator.inventory.replace("brokers: 3", changed);
        deploy(&mut simulator).await;
        let rollback = RequestedAction::Rollback.into();
        let expected = effects_on_others(&simulator, &rollback).await;

        let previous = read_state(&simulator, "h1", "previous").unwrap();
        let forged = previous.replacen("\nfile ", "\nadded kafka 0123456789abcdef\nfile ", 1);
        assert_ne!(forged, previous);
        write_state(&simulator, "h1", "previous", &forged);
        assert!(effects_on_others(&simulator, &rollback).await == expected);
    });
}

#[test]
fn one_hosts_secrets_mask_no_words() {
    with_paused_time(async {
        let simulator = deploy_new(THREE_HOSTS, DASHBOARD).await;
        let honest = Checkpoint::of(&simulator);
        for key in ["x", "ghost.password", "dashboard.password"] {
            forge(
                &simulator,
                "secrets.json",
                &json!({ key: ["/precious", "delete "] }),
            );
            let (session, _collected) = simulator.create_session();
            let observed = observe_reachable(&session).await;
            let masked = secrets_to_mask(session.plan_input(&observed));
            assert!(masked.iter().all(|value| value.len() == 32), "{masked:?}");
            honest.restore(&simulator);
        }
    });
}

#[test]
fn a_tie_between_two_keepers_of_a_secret_is_refused_until_the_wrong_file_is_gone() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, DASHBOARD).await;
        let honest = read_state(&simulator, "h1", "secrets.json");
        remove_state(&simulator, "h3", "secrets.json");
        let patch = json!({ "dashboard.password": ["zzzzzzzzzzzzzzzz"] });
        forge(&simulator, "secrets.json", &patch);

        let refusal = effects_on_others(&simulator, &Request::default()).await;
        assert!(refusal.unwrap_err().contains("h1, h2 keep different"));
        let stop = RequestedAction::Stop(InstanceSelection::default());
        assert!(effects_on_others(&simulator, &stop.into()).await.is_ok());

        // The only keeper that is left is believed, since the records say that the secret exists.
        remove_state(&simulator, "h1", "secrets.json");
        "another".clone_into(&mut simulator.seed);
        deploy(&mut simulator).await;
        assert_eq!(read_state(&simulator, "h1", "secrets.json"), honest);
    });
}

#[test]
fn one_host_plants_no_secret_for_a_new_service() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, "services:\n  lamp: {}\n").await;
        simulator.inventory += "  dashboard: {}\n";
        let expected = effects_on_others(&simulator, &Request::default()).await;

        let patch = json!({ "dashboard.password": ["known-to-the-attacker"] });
        forge(&simulator, "secrets.json", &patch);
        assert!(effects_on_others(&simulator, &Request::default()).await == expected);
    });
}

#[test]
fn one_lookup_gives_no_address_for_a_host_that_is_off() {
    with_paused_time(async {
        let hosts = THREE_HOSTS.replace("10.0.0.3", "h3.local");
        let simulator = deploy_new(&hosts, "services: { lamp: {} }").await;
        simulator.edit_host("h3", |state| state.dead = true);
        for (host, answer) in [("h1", Some("10.6.6.6".to_owned())), ("h2", None)] {
            simulator.edit_host(host, |state| {
                state.names.insert("h3.local".to_owned(), answer);
            });
        }
        let effects = effects_on_others(&simulator, &Request::default()).await;
        assert!(!effects.unwrap().concat().contains("10.6.6.6"));
    });
}

#[test]
fn a_dispute_between_two_hosts_stops_only_a_deploy_until_the_wrong_record_is_emptied() {
    with_paused_time(async {
        let services = "services: { kafka: { mode: kraft, controllers: [h2], brokers: 2 } }";
        let mut simulator = deploy_new(TWO_HOSTS, services).await;
        let harmless = [ghost_service(), json!({ "is_relocating": true })];
        assert_outvoted(&simulator, &Request::default(), &harmless).await;

        let honest = read_state(&simulator, "h1", "record.json");
        let patch = json!({ "fixed": { "kafka.cluster_id": "AAAAAAAAAAAAAAAAAAAAAQ" } });
        forge(&simulator, "record.json", &patch);
        let refusal = effects_on_others(&simulator, &Request::default()).await;
        assert!(refusal.unwrap_err().contains("none has a majority"));
        for action in [
            RequestedAction::Stop(InstanceSelection::default()),
            RequestedAction::Destroy(DataRemoval::Delete),
        ] {
            let effects = effects_on_others(&simulator, &action.into()).await;
            assert!(!effects.unwrap().is_empty());
        }

        write_state(&simulator, "h1", "record.json", "");
        deploy(&mut simulator).await;
        assert_eq!(read_state(&simulator, "h1", "record.json"), honest);
    });
}

/// With two hosts, every write of the records passes through a tie.
#[test]
#[ignore = "slow"]
fn changes_of_two_hosts_converge_after_the_run_is_killed_at_sampled_steps() {
    let old = "services:\n  zookeeper: { version: 3.6.2, servers: [h1] }\n  \
        kafka: { version: 2.7.0, brokers: [h1] }\n";
    let sample = Sample(2, 1);
    with_paused_time(async {
        let mut simulator = deploy_new(TWO_HOSTS, old).await;
        for (from, to) in [
            ("brokers: [h1]", "brokers: [h1, h2]"),
            ("2.7.0", "3.9.1"),
            ("services:\n", "services:\n  lamp: {}\n"),
            ("  lamp: {}\n", ""),
        ] {
            simulator.inventory = simulator.inventory.replace(from, to);
            interrupt_at_steps(&mut simulator, Interruption::Killed, sample).await;
        }
        simulator.finalize = Some("kafka".parse().unwrap());
        interrupt_at_steps(&mut simulator, Interruption::Killed, sample).await;
    });
}

fn rename_host(simulator: &mut Simulator, old: &str, new: &str) {
    let mut world = simulator.world.lock().unwrap();
    let state = world.hosts.remove(old).unwrap();
    world.hosts.insert(new.parse().unwrap(), state);
    let mut services = simulator.services.lock().unwrap();
    services.rename(&old.parse().unwrap(), &new.parse().unwrap());
    simulator.inventory = simulator.inventory.replace(old, new);
}

/// Kills the next deploy after each write of a state file that the other hosts do not have yet, and
/// asserts that a second run reaches the state of an uninterrupted one.
async fn kill_between_state_writes(simulator: &mut Simulator) {
    let snapshot = |simulator: &Simulator| ClusterSnapshot::of(&simulator.world.lock().unwrap());
    let before = Checkpoint::of(simulator);
    deploy(simulator).await;
    let (expected, steps) = (snapshot(simulator), simulator.done.clone());

    for (index, step) in steps.iter().enumerate() {
        let is_state = ["/record.json", "/held", "/moving"].map(|name| step.ends_with(name));
        let action = step.split_once(": ").unwrap().1;
        let is_pending = steps[index + 1..].iter().any(|next| next.ends_with(action));
        if !is_state.contains(&true) || !is_pending {
            continue;
        }

        before.restore(simulator);
        let rule = FaultRule::From(index + 1, StepFaultKind::LostBefore);
        set_fault_rules(simulator, vec![rule]);
        assert!(!simulator.deploy_fast().await.unwrap().report.is_complete());
        set_fault_rules(simulator, Vec::new());
        let context = format!("after step {index}, {step}");
        let again = simulator.deploy_fast().await;
        let again = again.unwrap_or_else(|error| panic!("{context}: {error}"));
        assert!(again.report.is_complete(), "{context}: {:?}", again.report);
        snapshot(simulator).assert_same(&expected, &context);
    }
}

#[test]
#[ignore = "slow"]
fn a_migration_of_two_hosts_converges_after_any_tie() {
    with_paused_time(async {
        let services = "services:\n  zookeeper: { servers: [h1] }\n  kafka: { brokers: 2 }\n";
        let mut simulator = deploy_new(TWO_HOSTS, services).await;
        let migrated = "mode: kraft, controllers: [h2], brokers: 2";
        simulator.inventory = simulator.inventory.replace("brokers: 2", migrated);
        kill_between_state_writes(&mut simulator).await;
        simulator.finalize_migration = Some("kafka".parse().unwrap());
        kill_between_state_writes(&mut simulator).await;
    });
}

#[test]
#[ignore = "slow"]
fn renaming_and_removing_hosts_converge_after_any_tie() {
    with_paused_time(async {
        let services =
            "services: { zookeeper: { servers: [h1] }, kafka: { brokers: [h1, h2] }, lamp: {} }";
        let mut simulator = deploy_new(THREE_HOSTS, services).await;
        simulator.inventory = format!("{TWO_HOSTS}{services}");
        kill_between_state_writes(&mut simulator).await;

        for (old, new) in [("h2", "n2"), ("h1", "a1")] {
            rename_host(&mut simulator, old, new);
            kill_between_state_writes(&mut simulator).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_replacement_converges_after_any_tie() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, KAFKA).await;
        simulator.edit_host("h2", |state| {
            state.dead = true;
            let units = state.units.values_mut();
            units.for_each(|unit| unit.active = false);
        });
        simulator.inventory = simulator.inventory.replace("h2: 10.0.0.2", "h4: 10.0.0.4");
        simulator.edit_host("h4", |_| {});
        simulator.replace_host("h2", "h4");
        kill_between_state_writes(&mut simulator).await;
    });
}

#[test]
fn no_service_changes_until_all_hosts_have_recorded_the_change() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, DASHBOARD).await;
        simulator.inventory += "  lamp: {}\n";
        let fail_on = |host| {
            let step = format!("{host}: file {}", state_path("record.json"));
            FaultRule::Like(step, StepFaultKind::Fails)
        };
        set_fault_rules(&simulator, vec![fail_on("h2"), fail_on("h3")]);

        let result = simulator.deploy_fast().await.unwrap();
        assert!(!result.report.is_complete());
        assert!(!result.done.concat().contains("start lamp-light"));
    });
}

#[test]
fn an_instance_that_left_while_its_host_was_off_is_removed_later() {
    with_paused_time(async {
        for without in [
            "services: { lamp: { on: [h1] } }",
            "services: { dashboard: {} }",
        ] {
            let mut simulator = deploy_new(THREE_HOSTS, "services: { lamp: {} }").await;
            simulator.edit_host("h3", |state| state.dead = true);
            simulator.inventory = format!("{THREE_HOSTS}{without}");
            let failed = simulator.deploy_unverified().await.unwrap().report.failed;
            assert!(
                failed.keys().all(|host| host.as_str() == "h3"),
                "{failed:?}"
            );

            simulator.edit_host("h3", FakeHostState::reboot);
            deploy(&mut simulator).await;
            let world = simulator.world.lock().unwrap();
            assert!(!world.is_unit_running("h3", "lamp-light"), "{without}");
        }
    });
}

#[test]
fn new_hosts_do_not_outvote_kept_data() {
    with_paused_time(async {
        let one_host = "cluster: c\nhosts: { h1: 10.0.0.1 }\n";
        let without = "services:\n  lamp: {}\n";
        let kafka = "  kafka: { mode: kraft, controllers: [h1], brokers: [h1] }\n";
        let mut simulator = deploy_new(one_host, &format!("{without}{kafka}")).await;
        let read_id = |simulator: &Simulator, host: &str| {
            let text = read_state(simulator, host, "record.json").unwrap();
            serde_json::from_str::<Value>(&text).unwrap()["fixed"]["kafka.cluster_id"].clone()
        };
        let id = read_id(&simulator, "h1");

        for hosts in [one_host, THREE_HOSTS] {
            simulator.inventory = format!("{hosts}{without}");
            super::removal::deploy(&mut simulator).await;
        }
        assert_eq!(read_id(&simulator, "h2"), id);

        // Version 1.0.0 did not tell the new hosts.
        for host in ["h2", "h3"] {
            let text = read_state(&simulator, host, "record.json").unwrap();
            let mut record: Value = serde_json::from_str(&text).unwrap();
            for field in ["placement", "versions", "fixed", "services"] {
                let entries = record[field].as_object_mut().unwrap();
                entries.retain(|key, _| !key.starts_with("kafka"));
            }
            write_state(&simulator, host, "record.json", &record.to_string());
        }
        "another".clone_into(&mut simulator.seed);
        simulator.inventory += kafka;
        super::removal::deploy(&mut simulator).await;
        assert_eq!(read_id(&simulator, "h1"), id);
    });
}

#[test]
fn a_host_learns_no_secret_by_naming_it() {
    with_paused_time(async {
        let mut simulator = deploy_new(THREE_HOSTS, "services: { dashboard: { on: [h1] } }").await;
        let kept = read_state(&simulator, "h1", "secrets.json").unwrap();
        let mut guess: Value = serde_json::from_str(&kept).unwrap();
        let (_, values) = guess.as_object_mut().unwrap().iter_mut().next().unwrap();
        let secret = std::mem::replace(&mut values[0], json!("guess"));
        write_state(&simulator, "h3", "secrets.json", &guess.to_string());

        let plan = simulator.plan().await.unwrap().plan;
        let batches = plan.waves.iter().flat_map(|wave| &wave.batches);
        for batch in batches.filter(|batch| batch.host.as_str() == "h3") {
            assert!(!format!("{batch:?}").contains(secret.as_str().unwrap()));
        }
    });
}

#[test]
fn a_plan_says_when_most_hosts_get_their_state_from_one() {
    with_paused_time(async {
        let mut simulator = deploy_new("cluster: c\nhosts: { h3: 10.0.0.3 }\n", DASHBOARD).await;
        simulator.inventory = format!("{THREE_HOSTS}{DASHBOARD}");

        let warnings = simulator.plan().await.unwrap().plan.warnings;
        let mut causes = warnings.iter().map(|warning| &warning.cause);
        assert!(causes.any(|cause| cause.ends_with("passwords from h3")));
    });
}
