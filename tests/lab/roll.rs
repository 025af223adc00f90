//! A setting of a live cluster changes: brokers restart one at a time, and no partition becomes
//! unavailable.

use crate::support::cli::{Cli, path_str};
use crate::support::lab::inventory::{Inventory, TOPIC};
use crate::support::lab::observer::{Observer, Sample};
use crate::support::lab::{DEFAULT_CLUSTER, HOSTS, Lab, ZOOKEEPER_HOSTS};

/// In a roll of a healthy cluster, each member is ready before the next stops, so its gate is never
/// seen closed. Here a member on another host is down.
pub fn no_member_is_restarted_while_another_is_down(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();

    for role in ["zookeeper.server", "kafka.broker"] {
        let unit = role.replace('.', "-");
        lab.on("pi3", &format!("systemctl stop {unit}"));
        let before = lab.unit_start_times();
        let member = format!("{role}@pi1");
        cli.run(&["restart", "--only", &member, "--yes", "inventory.yaml"])
            .assert_code(1)
            .assert_contains(&["SDTD-QUORUM-02", &format!("{member} was not changed")]);
        assert_eq!(before, lab.unit_start_times(), "no unit may be restarted");
        cli.run(&["start", "--yes"]).assert_success();
    }
    cli.run(&["verify"]).assert_success();
    lab.mark_intact(DEFAULT_CLUSTER);
}

/// `queued.max.requests` needs a restart of each broker.
pub fn brokers_restart_one_at_a_time_and_the_controller_last(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();
    let changed = Inventory {
        requests: 401,
        ..Inventory::new()
    };
    let inventory = cli.write_inventory(&changed.text());
    let path = path_str(&inventory);

    let plan = cli.run(&["plan", "--check", path]).assert_code(10);
    // The plan may show an identical diff once for all brokers.
    let removed = plan.stdout.matches("- queued.max.requests=400").count();
    let added = plan.stdout.matches("+ queued.max.requests=401").count();
    assert!(
        removed >= 1 && added >= 1,
        "the line's diff:\n{}",
        plan.stdout
    );
    for host in HOSTS {
        assert!(
            plan.stdout.contains(host),
            "{host} is in the plan:\n{}",
            plan.stdout
        );
    }

    let controller = find_controller_host(&cli, path);
    let before = lab.unit_start_times();

    let observer = Observer::start(TOPIC);
    let output = cli.deploy(&inventory);
    let (ports, replicas) = observer.stop();
    let output = output.assert_success();

    for sample in &ports {
        assert!(
            sample.down.len() <= 1,
            "several brokers were down at once: {sample:?}"
        );
    }
    let was_down = |host: &str| ports.iter().any(|sample| sample.down.contains(&host));
    let restarts_seen = HOSTS.iter().filter(|host| was_down(host)).count();
    assert!(
        restarts_seen >= 3,
        "the observer saw too few restarts to prove anything: {restarts_seen}"
    );

    let answered: Vec<&Sample> = replicas
        .iter()
        .filter(|sample| sample.smallest_isr.is_some())
        .collect();
    assert!(
        answered.len() > 50,
        "the observer got only {} answers",
        answered.len()
    );
    for sample in &answered {
        assert!(
            sample.smallest_isr >= Some(2),
            "fewer than two replicas were in sync: {sample:?}"
        );
    }

    let order = output.events().host_order("restart kafka.broker");
    assert_eq!(order.len(), HOSTS.len(), "{order:?}");
    assert_eq!(
        order.last(),
        Some(&controller),
        "the controller goes last: {order:?}"
    );

    let after = lab.unit_start_times();
    for host in ZOOKEEPER_HOSTS {
        let unit = format!("zookeeper-server@{host}");
        assert_eq!(before[&unit], after[&unit], "{unit} must not be restarted");
    }
    for host in HOSTS {
        let unit = format!("kafka-broker@{host}");
        assert!(before[&unit] < after[&unit], "{unit} must be restarted");
        assert_stopped_while_healthy(lab, host, &replicas);
    }

    cli.assert_up_to_date(&inventory);
}

/// Checks that all replicas were in sync in the last sample before a broker was stopped.
fn assert_stopped_while_healthy(lab: &Lab, host: &str, replicas: &[Sample]) {
    let script = "systemctl show --value -p ActiveExitTimestampMonotonic kafka-broker";
    let stop: u64 = lab.on(host, script).trim().parse().unwrap();
    let last = replicas
        .iter()
        .rfind(|sample| sample.at + sample.took < stop && sample.smallest_isr.is_some());
    let last = last.expect("there is a sample from before the stop");
    let age = (stop - last.at) / 1000;
    assert!(
        last.is_healthy(),
        "{host} was stopped {age} ms after this was seen: {last:?}"
    );
    assert!(
        age < 2000,
        "{host}: nothing was seen in the {age} ms before its stop"
    );
}

fn find_controller_host(cli: &Cli, path: &str) -> String {
    let status = cli.run(&["status", "--json", path]).assert_success();
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    let instances = status["instances"].as_array().unwrap();
    let is_controller = |i: &&serde_json::Value| {
        i["role"]
            .as_str()
            .is_some_and(|r| r.starts_with("controller"))
    };
    let name = instances
        .iter()
        .find(is_controller)
        .and_then(|i| i["instance"].as_str())
        .expect("one broker is the controller");
    name.rsplit('@').next().unwrap_or_default().to_owned()
}
