//! Commands that only look, on a cluster with jobs of both engines and a connector.

use std::io::{Read, Write};
use std::net::TcpStream;

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::dashboard::DashboardProcess;

use super::super::{DestroyOnDrop, address, cluster_index};

const SERVICES: &str = "services:
  kafka: { mode: kraft, combined: true, brokers: 1, heap: 256M }
  postgresql: { servers: 1 }
  connect: { workers: 1 }
  flink: { jobmanagers: 1, taskmanagers: 1, heap: 384M }
  spark: { masters: 1, workers: 1, python: true, heap: 1536M }
topics: { readings: {} }
connectors:
  store: { class: PostgresSink, config: { topics: readings, table: readings } }
jobs:
  numbers: { engine: flink, file: numbers.sql }
  ticks: { engine: spark, file: ticks.py, args: [private-argument] }
";

const NUMBERS_SQL: &str =
    "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
INSERT INTO nowhere SELECT n FROM numbers;";

const TICKS_PY: &str = "from pyspark.sql import SparkSession
ticks = SparkSession.builder.getOrCreate().readStream.format('rate').load()
ticks.writeStream.format('noop').trigger(processingTime='5 seconds').start().awaitTermination()";

/// Puts a script that notes each start in front of the host's `java`.
const NOTE_JAVA_STARTS: &str = r#"java=$(readlink -f local/tried/n1/opt/java/bin/java) && mv "$java" "$java-itself"
printf '#!/bin/sh\necho "$*" >>"%s/java-starts"\nexec "$0-itself" "$@"\n' "$PWD" >"$java"
chmod 755 "$java"; : >java-starts"#;

pub fn looking_starts_no_java_program() {
    let cli = Cli::new();
    let run = |script: &str| run_with_timeout(&mut cli.shell(script), 300).assert_success();
    let java_starts = || std::fs::read_to_string(cli.path("java-starts")).unwrap();
    let host = address(20 + 3 * cluster_index(&cli), 0);
    cli.write("numbers.sql", NUMBERS_SQL);
    cli.write("ticks.py", TICKS_PY);
    let inventory = cli.write_inventory(&format!(
        "cluster: tried\nhosts:\n  n1: {{ connection: local, address: {host}, memory: 8G }}\n{SERVICES}"
    ));
    let _cluster = DestroyOnDrop(&cli, inventory);
    let deployed = run_with_timeout(&mut cli.sdtd(&["deploy", "--yes"]), 900).assert_success();
    // The engines start their jobs side by side.
    let output = deployed.combined();
    let (before_first_job_runs, _) = output.split_once("job numbers: running").unwrap();
    assert!(before_first_job_runs.contains("… job ticks"), "{output}");
    run(NOTE_JAVA_STARTS);

    for (command, expected) in [
        ("status", &["numbers", "ticks", "store"][..]),
        ("jobs list", &["checkpoint", "driver on"]),
        ("jobs logs ticks", &[]),
        ("top --once", &["jobs 1", "cores_used 2"]),
        ("plan", &["No changes"]),
        ("deploy --yes", &["No changes"]),
    ] {
        run(&format!("sdtd {command}")).assert_contains(expected);
        assert_eq!(java_starts(), "", "sdtd {command}");
    }
    DashboardProcess::start(&mut cli.sdtd(&["dashboard"]), &host).wait_for_text("/", "ticks");
    assert_eq!(java_starts(), "", "sdtd dashboard");

    // An edit starts the agent and the job's own processes, but no client of Spark.
    run("echo ' # edited' >>ticks.py; sdtd deploy --yes");
    assert!(java_starts().contains("DriverWrapper") && !java_starts().contains("SparkSubmit"));
    run(": >java-starts");

    // Without the token, the reporter shows states but no records.
    let mut reporter = TcpStream::connect((host.as_str(), 7079)).unwrap();
    let request = b"{\"do\":\"read\",\"job\":\"ticks\"}\n";
    reporter.write_all(request).unwrap();
    let mut response = String::new();
    reporter.read_to_string(&mut response).unwrap();
    assert!(response.contains("running") && !response.contains("private-argument"));

    // An update of sdtd removes obsolete programs after the restart, which keeps the reporter valid.
    let program = "local/tried/n1/etc/flink/tools/FlinkOperators.java";
    run(&format!(
        "mv {program} moved; sdtd jobs list; mv moved {program}"
    ));
    assert_eq!(java_starts(), "");

    // A reporter with an older version of a program is not asked.
    run(&format!(
        "echo >>{program}; sdtd jobs list; truncate -s -1 {program}"
    ));
    assert!(java_starts().contains("FlinkAgent"), "{}", java_starts());
    run(": >java-starts");

    // Without the reporter, an agent starts and shows the same.
    run("find local -name reporter-token -delete; sdtd jobs list")
        .assert_contains(&["checkpoint", "driver on"]);
    assert!(java_starts().contains("FlinkAgent"), "{}", java_starts());
}
