//! Each service on the virtual board: an emulated machine with 16 KiB pages, without cgroup's memory
//! controller, and with a clock in the past (`lab/README.md`). One test has the older processor of
//! a Raspberry Pi 4 instead.
//!
//! The board is some fifty times slower than this machine. So the tests share it, and each deploys
//! the least that its services need to pass their verification.

use crate::support::cli::{Cli, CommandOutput, path_str, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::lab::{Lab, address, ssh_config};

use super::connect::psql_command;

/// The name of the board without a cluster, for [`Lab::mark_intact`].
const EMPTY_BOARD: &str = "board";
/// The seconds that a command may take. The deploy of Airflow took 3300.
const TIMEOUT: u64 = 7200;
/// Emulation translates each method that the JIT compiles, so the optimizing compiler is a loss.
const QUICK_JVM: &str = "x: &quick [-XX:TieredStopAtLevel=1, -XX:+UseSerialGC]";
const KAFKA: &str = "kafka: { mode: kraft, combined: true, brokers: 1, jvm: *quick }";

pub fn kafka_and_postgresql_survive_a_reboot_and_a_power_cut(lab: &mut Lab) {
    let cli = Cli::new();
    let services = format!(
        "services:\n  {KAFKA}\n  postgresql: {{ servers: 1 }}\ntopics: {{ kept: {{ partitions: 1 }} }}"
    );
    deploy(lab, &cli, &services);

    let mut messages = produce_with_each_codec(&cli);
    lab.on("pi1", &psql_command("create table notes as select 1"));

    let boot_id = "cat /proc/sys/kernel/random/boot_id";
    let first_boot = lab.on("pi1", boot_id);
    lab.try_on("pi1", "systemctl reboot");
    wait_for("the reboot", 900, || {
        let output = lab.try_on("pi1", boot_id);
        let has_rebooted = output.code == Some(0) && output.stdout != first_boot;
        has_rebooted.then_some(()).ok_or(output.combined())
    });
    wait_until_healthy(&cli);

    run(&cli, "sdtd produce kept last");
    messages += "last\n";
    lab.on("pi1", &psql_command("insert into notes values (2)"));
    lab.on("pi1", "echo unsynced >/var/tmp/unsynced");
    lab.run(&["unplug", "pi1"]);
    lab.run(&["boot", "pi1"]);
    assert_eq!(lab.try_on("pi1", "cat /var/tmp/unsynced").stdout, "");

    wait_until_healthy(&cli).assert_contains(&["power"]);
    assert_eq!(consume_all(&cli), messages);
    assert_eq!(lab.on("pi1", &psql_command("table notes")), "1\n2\n");
    run(&cli, "sdtd plan --check");
    destroy(lab, &cli);
}

const PANDAS_JOB: &str = r#"import pandas
from pyspark.sql import SparkSession, functions as F
spark = SparkSession.builder.getOrCreate()

@F.pandas_udf("long")
def double(numbers: pandas.Series) -> pandas.Series:
    return numbers * 2

spark.range(1000, numPartitions=1).write.mode("overwrite").parquet("/tmp/numbers")
total = spark.read.parquet("/tmp/numbers").select(double("id").alias("n")).groupBy().sum("n")
print("the sum is", total.toPandas().iloc[0, 0])
"#;

const SPARK_WITH_JOB: &str = "spark:
    masters: 1
    workers: 1
    python: true
    heap: 1536M
    jvm: *quick
    config:
      spark.driver.extraJavaOptions: &options -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
      spark.executor.extraJavaOptions: *options
jobs:
  sum: { from: ./sum, file: main.py, python: requirements.lock }";

pub fn pyspark_runs_a_job_with_pandas(lab: &mut Lab) {
    let cli = Cli::new();
    write_pandas_job(&cli);
    deploy(lab, &cli, &format!("services:\n  {SPARK_WITH_JOB}"));
    wait_for_pandas_job(&cli);
    destroy(lab, &cli);
}

/// Runs all cells with the kernel of JupyterLab, and prints the notebook with their outputs.
const RUN_NOTEBOOK: &str = r"cd /var/lib/jupyter/server/files
exec runuser -u jupyter -- env PYTHONPATH=/opt/jupyter/lib JUPYTER_PATH=/etc/jupyter/share \
    PYTHONPYCACHEPREFIX=/var/lib/jupyter/tmp/pycache HOME=/var/lib/jupyter/server/home \
    python3 -m nbconvert --execute --allow-errors --ExecutePreprocessor.startup_timeout=600 \
    --to notebook --stdout Welcome.ipynb";

/// Native code that was built for a later processor ends with "Illegal instruction" there.
pub fn kafka_pyspark_and_the_first_notebook_run_on_a_pi_4(lab: &mut Lab) {
    lab.mark_changed();
    lab.recreate_hosts(&["--nodes", "1", "--arch", "board4"]);
    let features = lab.on("pi1", "grep Features /proc/cpuinfo");
    assert!(!features.contains("atomics"), "not ARMv8.0: {features}");

    let cli = Cli::new();
    write_pandas_job(&cli);
    let services = format!(
        "services:
  {KAFKA}
  jupyter: {{}}
  {SPARK_WITH_JOB}
topics: {{ kept: {{ partitions: 1 }} }}"
    );
    write_inventory(&cli, &services);
    run(&cli, "sdtd deploy --yes").assert_contains(&["deployed and verified"]);

    let messages = produce_with_each_codec(&cli);
    assert_eq!(consume_all(&cli), messages);
    wait_for_pandas_job(&cli);

    cli.write("notebook.sh", RUN_NOTEBOOK);
    let script = format!(r#"sdtd exec --within {TIMEOUT} "$(cat notebook.sh)""#);
    let notebook = run(&cli, &script)
        .assert_contains(&["image/png", "333334", "|readings|"])
        .stdout;
    let has_error = notebook.contains(r#""output_type": "error""#);
    assert!(!has_error, "{notebook}");
}

/// Kaleido 0.2.1 exports Plotly's charts, and is linked for pages of 4 KiB.
pub fn native_code_that_crashes_there_is_refused(lab: &mut Lab) {
    let cli = Cli::new();
    let app = "apps:\n  charts: { from: ./charts, run: ./draw, python: requirements.lock }";
    prepare_board(lab, &cli, app);
    cli.write("charts/requirements.txt", "kaleido==0.2.1\n");
    run(&cli, "sdtd lock-requirements charts/requirements.txt");
    // The operator's machine is a PC.
    run(&cli, "cp /bin/true charts/draw");
    for command in ["plan", "deploy --yes"] {
        try_run(&cli, &format!("sdtd {command}"))
            .assert_code(1)
            .assert_contains(&[
                "`draw`, which is built for x86_64; this host is aarch64",
                "kaleido/executable/bin/kaleido`, which is built for memory pages of 4 KiB",
            ]);
    }
    lab.on("pi1", "! ls /opt/sdtd/store/charts*");

    let unpack = "tar -xOf cache/packages/charts-current-*.tar lib/kaleido/executable/bin/kaleido";
    let start = "cat >kaleido; chmod +x kaleido; ./kaleido; echo exit code $?; rm kaleido";
    let ssh = format!("ssh -F {} pi1", ssh_config().display());
    run(&cli, &format!("{unpack} | {ssh} '{start}'")).assert_contains(&["exit code 139"]);
    lab.mark_intact(EMPTY_BOARD);
}

pub fn connect_influxdb_and_telegraf_are_verified(lab: &mut Lab) {
    let services = format!(
        "services:
  {KAFKA}
  connect: {{ workers: 1, jvm: *quick }}
  influxdb: {{ servers: 1 }}
  telegraf: {{ topics: {{ readings: {{ numbers: [temperature] }} }} }}
topics: {{ readings: {{ partitions: 1 }} }}"
    );
    deploy_and_destroy(lab, &Cli::new(), &services);
}

pub fn apps_haproxy_keepalived_and_jupyter_are_verified(lab: &mut Lab) {
    let cli = Cli::new();
    cli.write("site/index.html", "hello");
    let services = format!(
        "services:
  haproxy: {{}}
  keepalived: {{ address: {}/24 }}
  jupyter: {{}}
apps:
  site: {{ from: ./site, static: true, port: 8090, route: {{ port: 80, path: / }} }}
  files: {{ from: ./site, run: python3 -m http.server $PORT, needs: [python], port: 8000, health: / }}",
        address("pi200")
    );
    deploy_and_destroy(lab, &cli, &services);
}

pub fn cassandra_is_verified(lab: &mut Lab) {
    let cli = Cli::new();
    let script = project_path("tests/fixtures/java17-for-arm64.sh");
    run(&cli, &format!("sh '{}'", path_str(&script)));
    let services = "services:
  java17: { package: ./jre-17.tar.gz }
  cassandra: { servers: 1, jvm: [-XX:TieredStopAtLevel=1] }";
    deploy_and_destroy(lab, &cli, services);
}

pub fn zookeeper_hdfs_and_hbase_are_verified(lab: &mut Lab) {
    let services = "services:
  zookeeper: { servers: 1, jvm: *quick }
  hdfs: { namenodes: 1, datanodes: 1, jvm: *quick }
  hbase: { masters: 1, regionservers: 1, jvm: *quick }
  hbase-gateway: { thrift: [pi1], rest: [pi1], jvm: *quick }";
    deploy_and_destroy(lab, &Cli::new(), services);
}

pub fn flink_and_zeppelin_are_verified(lab: &mut Lab) {
    let services = "services:
  flink: { jobmanagers: 1, taskmanagers: 1, jvm: *quick }
  zeppelin: { servers: 1, jvm: *quick }";
    deploy_and_destroy(lab, &Cli::new(), services);
}

pub fn airflow_is_verified(lab: &mut Lab) {
    let dags = project_path("tests/fixtures/own-work/dags");
    let services = format!(
        "services:
  postgresql: {{ servers: 1 }}
  haproxy: {{}}
  airflow: {{ apis: 1, schedulers: 1, dags: {} }}",
        path_str(&dags)
    );
    deploy_and_destroy(lab, &Cli::new(), &services);
}

/// Provides the board without a cluster, and writes an inventory with these sections for it.
fn prepare_board(lab: &mut Lab, cli: &Cli, sections: &str) {
    if !lab.has_cluster(EMPTY_BOARD) {
        lab.recreate_hosts(&["--nodes", "1", "--arch", "board"]);
        report_progress(&format!("kernel {}", lab.on("pi1", "uname -rm").trim()));
        assert_eq!(lab.on("pi1", "getconf PAGESIZE"), "16384\n");
        let controllers = lab.on("pi1", "cat /sys/fs/cgroup/cgroup.controllers");
        assert!(!controllers.contains("memory"), "{controllers}");
        let time: i64 = lab.on("pi1", "date +%s").trim().parse().unwrap();
        assert!(time < jiff::Timestamp::now().as_second() - 86_400);
    }
    lab.mark_changed();
    write_inventory(cli, sections);
}

fn write_inventory(cli: &Cli, sections: &str) {
    cli.write_inventory(&format!(
        "cluster: board\nssh: {{ config: {} }}\nhosts: {{ pi1: {} }}\n{QUICK_JVM}\n{sections}\n",
        ssh_config().display(),
        address("pi1")
    ));
}

fn deploy(lab: &mut Lab, cli: &Cli, sections: &str) {
    prepare_board(lab, cli, sections);
    let deploy = run(cli, "sdtd deploy --yes")
        .assert_contains(&["days behind this machine's", "deployed and verified"]);
    report_progress(&format!("deployed in {} s", deploy.took.as_secs()));
    wait_until_healthy(cli);
}

fn destroy(lab: &mut Lab, cli: &Cli) {
    run(cli, "sdtd destroy --yes");
    lab.mark_intact(EMPTY_BOARD);
}

fn deploy_and_destroy(lab: &mut Lab, cli: &Cli, sections: &str) {
    deploy(lab, cli, sections);
    destroy(lab, cli);
}

/// Writes a message to the topic `kept` with each codec, and returns the messages as lines.
///
/// The broker decompresses each batch to validate it, with a native library for most codecs.
fn produce_with_each_codec(cli: &Cli) -> String {
    let codecs = ["gzip", "snappy", "lz4", "zstd"];
    for codec in codecs {
        let message = format!("(yes {codec} | head -n 50 | tr -d '\\n'; echo)");
        run(cli, &format!("{message} | {} -P -z {codec}", kcat()));
    }
    codecs.map(|codec| codec.repeat(50) + "\n").concat()
}

fn consume_all(cli: &Cli) -> String {
    run(cli, &format!("{} -C -e", kcat())).stdout
}

fn kcat() -> String {
    format!("kcat -b {}:9092 -t kept -m 60", address("pi1"))
}

fn write_pandas_job(cli: &Cli) {
    cli.write("sum/main.py", PANDAS_JOB);
    cli.write("sum/requirements.txt", "pandas\npyarrow\n");
    run(cli, "sdtd lock-requirements sum/requirements.txt");
}

fn wait_for_pandas_job(cli: &Cli) {
    wait_for("the job's result", TIMEOUT, || {
        // Each request starts a JVM on the board, which competes with the job.
        std::thread::sleep(std::time::Duration::from_secs(60));
        let log = run(cli, "sdtd jobs logs sum").stdout;
        log.contains("the sum is 999000").then_some(()).ok_or(log)
    });
}

/// Returns the output of the first `sdtd status` that finds all well.
fn wait_until_healthy(cli: &Cli) -> CommandOutput {
    wait_for("all is well", 900, || {
        let status = try_run(cli, "sdtd status");
        if status.code == Some(0) {
            return Ok(status);
        }
        std::thread::sleep(std::time::Duration::from_secs(20));
        Err(status.combined())
    })
}

#[track_caller]
fn run(cli: &Cli, script: &str) -> CommandOutput {
    try_run(cli, script).assert_success()
}

/// Runs a script in which sdtd has the long timeouts that the board needs.
fn try_run(cli: &Cli, script: &str) -> CommandOutput {
    run_with_timeout(cli.shell(script).env("SDTD_PATIENCE", "20"), TIMEOUT)
}
