//! A Flink SQL job writes each record exactly once.

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;

use super::{JobCluster, SMALL_BASE_SERVICES, assert_page, build_jar, kill_unit, wait_until};

/// A cluster that can lose any host.
const SERVICES: &str = "  zookeeper: { servers: [pi1, pi2, pi3] }
  kafka: { brokers: [pi3, pi4, pi5], heap: 256M }
  hdfs: { namenodes: [pi4, pi5], datanodes: [pi3, pi4, pi5], heap: 256M }
  flink: { jobmanagers: [pi1, pi2], taskmanagers: [pi4, pi5], heap: 256M }
";

/// A bounded job with a class that only its jar has.
const BOUNDED_JAVA: &str = "public class Copy {
    public static void main(String[] args) throws Exception {
        var job = org.apache.flink.streaming.api.environment.StreamExecutionEnvironment.getExecutionEnvironment();
        job.fromSequence(1, Long.parseLong(args[0])).map(n -> n * 2).print();
        job.execute();
    }
}";

/// Each kind of process and a host are killed, and good and bad versions of the job are deployed.
pub fn a_job_writes_exactly_once_through_faults(lab: &mut Lab) {
    let cluster = deploy_flink(lab, SERVICES);
    assert_page(&cluster.cli, "flink", 19081, "Flink");
    for (role, field, value) in [
        ("flink.jobmanager", "role", "leader"),
        ("flink.taskmanager", "health", "1 of 2"),
        ("zookeeper.server", "role", "leader"),
        ("kafka.broker", "state", ""),
    ] {
        let host = cluster.find_host(role, field, value);
        measure_fault(lab, &cluster, &format!("{role} is killed"), |lab| {
            kill_unit(lab, &host, &role.replace('.', "-"))
        });
    }

    wait_until("the cluster is healthy", || {
        cluster.run("status").code == Some(0)
    });
    let host = cluster.find_host("flink.taskmanager", "health", "1 of 2");
    measure_fault(lab, &cluster, "the job's host is killed", |lab| {
        lab.run(&["kill", &host])
    });
    lab.run(&["boot", &host]);
    wait_until("the cluster is healthy", || {
        cluster.run("status").code == Some(0)
    });

    cluster.edit("copy.sql", "v1", "v2");
    cluster.survive("an upgrade", "v2", || {
        cluster
            .run("deploy")
            .assert_success()
            .assert_contains(&["/savepoint-"])
    });
    cluster.reject_edit(
        "copy.sql",
        ["SELECT n", "SELECT missing"],
        "line 13, column 33: Column 'missing' not found",
        "v2",
    );
    cluster.reject_edit(
        "copy.sql",
        ["SELECT n", "SELECT CAST(CAST('x' || n AS INT) AS STRING)"],
        "NumberFormatException",
        "v2",
    );

    build_jar(&cluster.cli, BOUNDED_JAVA, "/opt/flink/lib");
    cluster.reject_edit(
        "inventory.yaml",
        ["copy.sql", "job.jar, class: Missing"],
        "ClassNotFoundException",
        "v2",
    );

    cluster.edit("copy.sql", "v2", "v3");
    cluster.survive("an upgrade is killed and repeated", "v3", || {
        cluster.deploy_through_kill()
    });
    assert_eq!(cluster.numbers.finish_and_count_duplicates(), 0);
    cluster.remove_job_and_destroy(lab, "/savepoint-");
}

/// The JDBC connector and its driver come as a folder of jars.
pub fn a_job_writes_to_postgresql_with_its_own_jars(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let lock = include_str!("../../../templates/flink/libraries/postgresql.lock");
    cli.write("wanted.lock", lock);
    let fetch = "for jar in $(awk '!/^#/ { print $1 }' wanted.lock); do
        mvn -q dependency:copy -Dartifact=$jar -DoutputDirectory=jars
    done";
    run_with_timeout(&mut cli.shell(fetch), 600).assert_success();

    cli.write("table.sql", "create table numbers (n int primary key);");
    cli.write(
        "fill.sql",
        "CREATE TABLE source (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
           'fields.n.start' = '1', 'fields.n.end' = '100');
         CREATE TABLE numbers (n INT) WITH ('connector' = 'jdbc',
           'url' = 'jdbc:postgresql://10.77.0.2:5432/shop', 'table-name' = 'numbers',
           'username' = 'shop', 'password' = 'a-password-of-the-test');
         INSERT INTO numbers SELECT n FROM source;",
    );
    let services = "services:
  zookeeper: { servers: [pi3] }
  hdfs: { namenodes: [pi3], datanodes: [pi3], heap: 256M }
  flink: { jobmanagers: [pi1], taskmanagers: [pi4], heap: 256M }
  postgresql: { servers: [pi2], databases: { shop: { password: a-password-of-the-test, init: table.sql } } }
jobs:
  fill: { file: fill.sql, jars: jars }
";
    let text = Inventory::new().with_services(services);
    let inventory = cli.write_inventory(&text.replace("memory: 1G", "memory: 6G"));
    run_with_timeout(&mut cli.sdtd(&["deploy", "--yes"]), 1500).assert_success();
    cli.assert_up_to_date(&inventory);

    let sum = "PGPASSWORD=a-password-of-the-test psql -h 127.0.0.1 -U shop -Atc 'select sum(n) from numbers'";
    wait_until("the table is full", || lab.on("pi2", sum).trim() == "5050");
}

/// Flink is upgraded, and a failed job is started again.
pub fn a_job_survives_an_upgrade_and_a_failure(lab: &mut Lab) {
    let flink =
        "  flink: { version: 2.2.1, jobmanagers: [pi1, pi2], taskmanagers: 1, heap: 256M }\n";
    let cluster = deploy_flink(lab, &format!("{SMALL_BASE_SERVICES}{flink}"));

    build_jar(&cluster.cli, BOUNDED_JAVA, "/opt/flink/lib");
    cluster.edit(
        "inventory.yaml",
        "jobs:\n",
        "jobs:\n  once: { file: job.jar, args: [3] }\n",
    );
    cluster
        .run("jobs start once")
        .assert_success()
        .assert_contains(&["finished"]);

    cluster.survive("Flink is upgraded", "v1", || {
        let output = cluster.run("upgrade flink 2.3.0").assert_success();
        assert!(!output.combined().contains("job once"));
    });

    cluster
        .run("jobs stop copy")
        .assert_success()
        .assert_contains(&["/savepoint-"]);
    cluster.edit(
        "inventory.yaml",
        "copy.sql",
        "copy.sql, config: { restart-strategy.type: none }",
    );
    cluster.run("jobs start copy").assert_success();
    cluster
        .run("jobs savepoint copy")
        .assert_success()
        .assert_contains(&["/savepoints/savepoint-"]);

    kill_unit(
        lab,
        &cluster.find_host("flink.taskmanager", "state", ""),
        "flink-taskmanager",
    );
    wait_until("the job has failed", || {
        cluster.job_row()["state"] == "failed"
    });

    // After the JobManagers restart, the job's state is known only from HDFS.
    cluster
        .run("restart --only flink.jobmanager")
        .assert_success();
    cluster
        .run("status")
        .assert_code(4)
        .assert_contains(&["copy", "failed", "/chk-"]);
    cluster
        .run("jobs logs copy")
        .assert_success()
        .assert_contains(&["NoRestartBackoffTimeStrategy"]);

    cluster.survive("the failed job starts again", "v1", || {
        cluster
            .run("deploy")
            .assert_success()
            .assert_contains(&["/chk-"])
    });
    assert_eq!(cluster.numbers.finish_and_count_duplicates(), 0);
}

/// Deploys these services, and the SQL job.
fn deploy_flink(lab: &mut Lab, services: &str) -> JobCluster {
    let cli = Cli::new();
    cli.write("copy.sql", include_str!("copy.sql"));
    JobCluster::deploy(lab, cli, services, "file: copy.sql")
}

/// Injects a fault, and reports from the JobManagers' logs when each stage of the recovery ended.
fn measure_fault(lab: &mut Lab, cluster: &JobCluster, what: &str, fault: impl FnOnce(&mut Lab)) {
    let began: f64 = lab.on("pi1", "date +%s.%N").trim().parse().unwrap();
    cluster.survive(what, "v1", || fault(lab));

    let mut parts = Vec::new();
    for (part, pattern) in [
        ("noticed", "was granted leadership|from RUNNING to FAILED"),
        ("new leader has the job", "Starting execution of job"),
        ("job running", "from INITIALIZING to RUNNING"),
    ] {
        let script = format!(
            "grep -E '{pattern}' /var/log/flink/flink-jobmanager.log | cut -c 2-24 | date -f - +%s.%N"
        );
        let times = lab.on("pi1", &script) + &lab.on("pi2", &script);
        let delays = times
            .lines()
            .map(|time| time.parse::<f64>().unwrap() - began);
        parts.extend(
            delays
                .filter(|delay| *delay > 0.0)
                .reduce(f64::min)
                .map(|delay| format!("{part} after {delay:.1} s")),
        );
    }
    if !parts.is_empty() {
        report_progress(&format!("jobs: {what}: {}", parts.join(", ")));
    }
}
