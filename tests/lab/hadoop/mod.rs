//! Kafka, HDFS, HBase and Zeppelin together: deployed despite kills, rolled under load,
//! and with hosts replaced or lost. Each test reuses the cluster of the previous one.

pub mod failover;
pub mod hbase;
pub mod hdfs;
pub(super) mod pages;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use hbase::{
    as_hbase, read_session_timeout, run_client, start_writer, stop_writer,
    wait_until_table_is_served,
};
use hdfs::{
    assert_files_are_intact, wait_for_full_replication, wait_for_recovery_from_dead_host,
    write_files,
};
use pages::{all_serve_page, assert_pages_survive, is_in_safe_mode};

use crate::support::cli::{Cli, RunningCommand, path_str, run_with_timeout};
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::lab::inventory::adapt_to_lab;
use crate::support::lab::{HOSTS, Lab};

/// The name under which tests share this cluster.
const CLUSTER_NAME: &str = "the stack";
/// The seconds that a change of all HBase instances may take.
const TIMEOUT: u64 = 1200;
/// The initial handler count of a region server.
const INITIAL_HANDLERS: u32 = 10;

/// Writes the stack's inventory.
fn write_inventory(cli: &Cli, handlers: u32) -> PathBuf {
    let shipped =
        std::fs::read_to_string(project_path("tests/fixtures/pipelines/whole-stack.yaml")).unwrap();
    let text = adapt_to_lab(&shipped);
    let handlers = format!("hbase: {{ config: {{ hbase.regionserver.handler.count: {handlers} }},");
    cli.write_inventory(&text.replace("hbase: {", &handlers))
}

/// The first deploy is killed twice. Then a start is killed.
pub fn the_whole_stack_is_deployed_despite_kills(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::on_laptop();
    let path = write_inventory(&cli, INITIAL_HANDLERS);
    deploy_with_kills(lab, &cli, &path);
    cli.assert_up_to_date(&path);

    write_test_data(lab);
    assert_all_metrics_are_found(&cli, &path);
    let version = read_namenode_version(lab);
    assert!(all_serve_page(&HOSTS), "a page is missing");

    restart_with_kill(lab, &cli, &path);
    assert_eq!(
        read_namenode_version(lab),
        version,
        "HDFS was formatted again"
    );
    lab.mark_intact(CLUSTER_NAME);
}

/// HBase's settings change while a client writes and reads.
pub fn hbase_is_rolled_under_load(lab: &mut Lab) {
    with_stack(lab, roll_hbase_under_load)
}

/// Memory stays within the plan, and a host is replaced unless it has the only replica of a file.
pub fn memory_is_as_planned_and_a_last_replica_is_protected(lab: &mut Lab) {
    with_stack(lab, |lab, cli, path| {
        assert_memory_within_budget(lab, cli, path);
        replace_journal_node_host(lab, cli, path);
    })
}

/// A host with Zeppelin, a DataNode and a region server is switched off. `failover` loses a NameNode.
pub fn the_stack_survives_a_lost_host(lab: &mut Lab) {
    with_stack(lab, |lab, cli, path| {
        let host = find_host_with_unit(lab, "zeppelin-server");
        lose_host(lab, cli, path, host);
    })
}

/// Runs a test on the existing stack, or on a new one. The test must not reformat HDFS.
fn with_stack(lab: &mut Lab, part: impl FnOnce(&mut Lab, &Cli, &Path)) {
    let cli = Cli::on_laptop();
    if !lab.has_cluster(CLUSTER_NAME) {
        lab.reset_hosts();
        let path = write_inventory(&cli, INITIAL_HANDLERS);
        cli.run(&["deploy", path_str(&path), "--yes"])
            .assert_success();
        write_test_data(lab);
    }

    let path = write_inventory(&cli, read_handler_count(lab));
    let version = read_namenode_version(lab);
    lab.mark_changed();

    part(lab, &cli, &path);
    assert_eq!(
        read_namenode_version(lab),
        version,
        "HDFS was formatted again"
    );
    lab.mark_intact(CLUSTER_NAME);
}

/// Every metric that a descriptor defines is found in the real service's response.
fn assert_all_metrics_are_found(cli: &Cli, path: &Path) {
    let top = cli.run(&["top", path_str(path), "--json"]).assert_success();
    let top: serde_json::Value = serde_json::from_str(&top.stdout).unwrap();
    let catalog = sdtd_catalog::Catalog::load(&[]).unwrap();
    for instance in top["snapshot"]["instances"].as_array().unwrap() {
        let id: sdtd_model::id::InstanceId = instance["id"].as_str().unwrap().parse().unwrap();
        for spec in &catalog.role_spec(&id.service, &id.role).unwrap().metrics {
            let rates = spec.counters.keys().map(|name| format!("{name}/s"));
            for name in rates.chain(spec.gauges.keys().cloned()) {
                assert!(
                    instance["metrics"][&name].is_number(),
                    "no {name} in {instance}: {}",
                    top["snapshot"]["missing"]
                );
            }
        }
    }
}

fn write_test_data(lab: &Lab) {
    run_client(lab, "pi1", "put 0 2000");
    write_files(lab, "pi1");
}

/// Returns the NameNode's `VERSION` file, which identifies the file system.
fn read_namenode_version(lab: &Lab) -> String {
    let host = find_host_with_unit(lab, "hdfs-namenode");
    lab.on(host, "grep -v '^#' /var/lib/hdfs/namenode/current/VERSION")
}

fn read_handler_count(lab: &Lab) -> u32 {
    let find = r"sed -n 's|.*<name>hbase.regionserver.handler.count</name><value>\([0-9]*\)<.*|\1|p' /etc/hbase/regionserver/hbase-site.xml";
    let found = lab.on(find_host_with_unit(lab, "hbase-regionserver"), find);
    found.trim().parse().unwrap()
}

fn find_host_with_unit(lab: &Lab, unit: &str) -> &'static str {
    let script = format!("test -e /etc/systemd/system/{unit}.service");
    let has = |host: &&str| lab.try_on(host, &script).code == Some(0);
    HOSTS
        .into_iter()
        .find(has)
        .unwrap_or_else(|| panic!("no host has {unit}"))
}

/// Kills the first deploy while a NameNode is formatted and while HBase first starts, then
/// completes it.
fn deploy_with_kills(lab: &Lab, cli: &Cli, path: &Path) {
    let args = ["deploy", path_str(path), "--yes"];
    for (what, script) in [
        (
            "formats",
            "test -e /var/lib/sdtd/sdtd/units/hdfs-namenode/once-format.begun",
        ),
        ("starts HBase", "systemctl is-active hbase-master"),
    ] {
        let mut first = RunningCommand::start(&mut cli.sdtd(&args));
        let is_reached = || {
            HOSTS
                .iter()
                .any(|host| lab.try_on(host, script).code == Some(0))
        };
        first.wait_until(what, is_reached);
        first.kill();
        report_progress(&format!("stack: killed as it {what}"));
    }

    let output = cli.run(&args).assert_success();
    report_progress(&format!(
        "stack: deployed in {:.1} s after two kills",
        output.took.as_secs_f64()
    ));
}

/// Stops the stack, and kills the next start while the NameNodes are in safe mode.
fn restart_with_kill(lab: &Lab, cli: &Cli, path: &Path) {
    cli.run(&["stop", path_str(path), "--yes"]).assert_success();
    let mut first = RunningCommand::start(&mut cli.sdtd(&["start", path_str(path), "--yes"]));
    first.wait_until("waits in safe mode", is_in_safe_mode);
    first.kill();
    report_progress("stack: killed in the safe mode");

    cli.run(&["deploy", path_str(path), "--yes"])
        .assert_success();
    cli.assert_up_to_date(path);
    run_client(lab, "pi1", "check 0 2000");
    assert_files_are_intact(lab, "pi1");
}

fn roll_hbase_under_load(lab: &mut Lab, cli: &Cli, _: &Path) {
    let balancer = "balancer() { sh -c '. /etc/hbase/tools/run.sh; . /etc/hbase/tools/balancer.sh; balancer'; }; \
                    SDTD_INSTANCE=x balancer";
    let before = lab.on("pi2", &as_hbase(balancer));
    start_writer(lab, "pi5", 1_000_000);
    std::thread::sleep(Duration::from_secs(10));

    let path = write_inventory(cli, read_handler_count(lab) + 1);
    let args = ["deploy", path_str(&path), "--yes"];
    let output = run_with_timeout(&mut cli.sdtd(&args), TIMEOUT).assert_success();
    report_progress(&format!(
        "stack: rolled in {:.1} s",
        output.took.as_secs_f64()
    ));
    cli.assert_up_to_date(&path);

    let writer = stop_writer(lab, "pi5");
    report_progress(&format!("stack: {writer}"));
    assert!(writer.contains(" failed 0 lost 0 "), "{writer}");
    assert_eq!(
        lab.on("pi2", &as_hbase(balancer)),
        before,
        "the balancer is not as it was"
    );
    assert_eq!(before.trim(), "on");
}

/// Checks that the instances on each host use no more memory than the plan's budget.
fn assert_memory_within_budget(lab: &Lab, cli: &Cli, path: &Path) {
    let args = ["plan", path_str(path), "--json"];
    let plan = cli.run(&args).assert_success().stdout;
    // The plan follows the run's events.
    let documents = serde_json::Deserializer::from_str(&plan).into_iter();
    let plan: serde_json::Value = documents.last().and_then(Result::ok).unwrap();
    let hosts = plan["memory"].as_array().unwrap();
    assert_eq!(hosts.len(), HOSTS.len());

    for host in hosts {
        let name = host["host"].as_str().unwrap();
        let (mut planned, mut used, mut details) = (0, 0, String::new());
        for part in host["parts"].as_array().unwrap() {
            let mb = |word: &str| part[word].as_u64().unwrap();
            let budget = mb("heap_mb") + mb("overhead_mb");
            let (instance, _) = part["instance"]
                .as_str()
                .and_then(|id| id.split_once('@'))
                .unwrap();
            let resident = read_resident_mib(lab, name, &instance.replace('.', "-"));
            planned += budget;
            used += resident;
            details += &format!(", {instance} {resident} of {budget}");
        }

        report_progress(&format!(
            "stack: MiB on {name}: {used} of {planned}{details}"
        ));
        assert!(
            used > 0 && used <= planned,
            "{name}: {used} of {planned} MiB"
        );
    }
}

/// Returns the resident memory of a unit's processes, in MiB.
fn read_resident_mib(lab: &Lab, host: &str, unit: &str) -> u64 {
    let script = format!(
        "for of in $(grep -sl '/{unit}[.]service$' /proc/[0-9]*/cgroup); do cat \"${{of%cgroup}}status\"; done | \
         awk '/^VmRSS:/ {{ kib += $2 }} END {{ print int(kib / 1024) }}'"
    );
    lab.on(host, &script).trim().parse().unwrap()
}

/// Wipes and replaces a host that has a JournalNode but no NameNode.
fn replace_journal_node_host(lab: &mut Lab, cli: &Cli, path: &Path) {
    let unit = |name: &str| format!("test -e /etc/systemd/system/{name}.service");
    let script = format!(
        "{} && ! {}",
        unit("hdfs-journalnode"),
        unit("hdfs-namenode")
    );
    let host = HOSTS
        .into_iter()
        .find(|host| lab.try_on(host, &script).code == Some(0));
    let Some(host) = host else {
        report_progress("stack: each JournalNode is beside a NameNode: none is replaced");
        return;
    };

    // A writer's own DataNode gets the first replica.
    let hdfs = "HADOOP_USER_NAME=hdfs /opt/hadoop/bin/hdfs dfs";
    lab.on(
        host,
        &format!("echo once | {hdfs} -Ddfs.replication=1 -put - /once"),
    );
    cli.run(&[
        "restart",
        "--only",
        "hdfs.datanode",
        path_str(path),
        "--yes",
    ])
    .assert_code(6)
    .assert_contains(&["/once", "--accept-unavailable"]);

    lab.run(&["kill", host]);
    super::replace::boot_with_empty_disk(lab, host);
    let replace = ["replace", host, path_str(path), "--yes"];
    cli.run(&replace)
        .assert_code(6)
        .assert_contains(&["/once", "--accept-loss hdfs"]);
    let other = HOSTS.into_iter().find(|other| *other != host).unwrap();
    lab.on(other, &format!("{hdfs} -rm -skipTrash /once"));
    let output = cli.run(&replace).assert_success();
    report_progress(&format!(
        "stack: {host} replaced in {:.1} s",
        output.took.as_secs_f64()
    ));

    cli.assert_up_to_date(path);
    lab.on(host, "test -e /var/lib/hdfs/journalnode/*/current/VERSION");
    run_client(lab, host, "check 0 2000");
    wait_for_full_replication(lab, host);
}

/// Switches a host off and on again. The other hosts must serve its pages, rows and blocks
/// meanwhile.
fn lose_host(lab: &mut Lab, cli: &Cli, path: &Path, host: &str) {
    let others: Vec<&str> = HOSTS.into_iter().filter(|other| *other != host).collect();
    let other = others[0];
    let session = read_session_timeout(lab);
    let first = 2_000_000 + 1_000_000 * HOSTS.iter().position(|h| *h == host).unwrap_or(0) as u64;

    start_writer(lab, other, first);
    std::thread::sleep(Duration::from_secs(5));
    lab.run(&["kill", host]);
    let began = Instant::now();

    let page = assert_pages_survive(&others, host);
    let rows = wait_until_table_is_served(lab, other, began);
    let limit = session + Duration::from_secs(60);
    assert!(
        rows < limit,
        "HBase served its table after {rows:?} of {limit:?}"
    );

    wait_for_recovery_from_dead_host(lab, other);
    report_progress(&format!(
        "stack: {host} lost: the longest wait for a page {:.1} s, all rows of HBase after {:.1} s, all replicas after {:.1} s",
        page.as_secs_f64(),
        rows.as_secs_f64(),
        began.elapsed().as_secs_f64()
    ));

    let writer = stop_writer(lab, other);
    report_progress(&format!(
        "stack: {}",
        writer.lines().last().unwrap_or_default()
    ));
    assert!(writer.contains(" lost 0 "), "{writer}");

    lab.run(&["boot", host]);
    let until = Instant::now() + Duration::from_secs(300);
    while cli.run(&["status", path_str(path)]).code != Some(0) {
        assert!(Instant::now() < until, "{host} does not recover");
        std::thread::sleep(Duration::from_secs(5));
    }
    cli.assert_up_to_date(path);
}
