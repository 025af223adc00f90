//! Spark's structured streaming loses no record. Its sink for Kafka may write some twice.

use crate::support::cli::Cli;
use crate::support::harness::report_progress;
use crate::support::lab::Lab;

use super::{JobCluster, SMALL_BASE_SERVICES, assert_page, build_jar, kill_unit, wait_until};

/// The same query as `copy.py`, in Java.
const COPY_JAVA: &str = r#"import org.apache.spark.sql.*;
public class Copy {
    public static void main(String[] args) throws Exception {
        SparkSession.builder().getOrCreate().readStream().format("kafka").option("kafka.bootstrap.servers", args[0])
            .option("subscribe", "numbers").load().selectExpr("string(value)").as(Encoders.STRING())
            .map((org.apache.spark.api.java.function.MapFunction<String, String>) n -> n + ",v2", Encoders.STRING())
            .writeStream().queryName("copy").trigger(org.apache.spark.sql.streaming.Trigger.ProcessingTime(3000))
            .format("kafka").option("kafka.bootstrap.servers", args[0]).option("topic", "copies").start().awaitTermination();
    }
}"#;

/// The driver, the leading master and the driver's host are killed; good and bad versions of the
/// job are deployed.
pub fn a_job_loses_no_record_through_faults(lab: &mut Lab) {
    let cluster = deploy_spark(lab, "masters: [pi1, pi2], workers: [pi4, pi5]");
    assert_page(&cluster.cli, "spark", 19080, "Spark Master");
    assert_page(&cluster.cli, "spark", 19088, "History Server");
    assert!(
        std::net::TcpStream::connect("10.77.0.1:6066").is_err(),
        "the submission port is open"
    );

    cluster.survive("the driver is killed", "v1", || {
        lab.on(
            &find_driver_host(&cluster),
            "kill -9 $(pgrep -u spark -f DriverWrapper)",
        )
    });
    let leader = cluster.find_host("spark.master", "role", "leader");
    cluster.survive("the leading master is killed", "v1", || {
        kill_unit(lab, &leader, "spark-master")
    });
    let host = find_driver_host(&cluster);
    cluster.survive("the driver's host is killed", "v1", || {
        lab.run(&["kill", &host])
    });
    lab.run(&["boot", &host]);

    cluster.reject_edit(
        "copy.py",
        ["import sys", "import sys sys"],
        "SyntaxError",
        "v1",
    );
    cluster.reject_edit("copy.py", ["argv[1]", "argv[7]"], "IndexError", "v1");
    cluster.reject_edit(
        "copy.py",
        ["subscribe=\"numbers", "subscribe=\"copies"],
        "it has a position in the topic `numbers`",
        "v1",
    );

    build_jar(&cluster.cli, COPY_JAVA, "/opt/spark/jars");
    cluster.reject_edit(
        "inventory.yaml",
        ["copy.py", "job.jar, class: Missing"],
        "no class Missing",
        "v1",
    );

    cluster.edit("inventory.yaml", "copy.py", "job.jar");
    cluster.survive("an upgrade to a jar is killed and repeated", "v2", || {
        cluster.deploy_through_kill()
    });
    cluster
        .run("jobs savepoint copy")
        .assert_code(1)
        .assert_contains(&["no savepoints"]);
    report_duplicates(&cluster);
    cluster.remove_job_and_destroy(lab, "/spark/jobs/copy/state/");
}

/// Spark 3.5 becomes Spark 4, and a SQL file runs once.
pub fn a_job_survives_an_upgrade(lab: &mut Lab) {
    let cluster = deploy_spark(lab, "version: 3.5.10, masters: [pi1, pi2], workers: 2");
    cluster.survive("Spark is upgraded", "v1", || {
        cluster.run("upgrade spark 4.3.0").assert_success()
    });

    cluster.cli.write(
        "sum.sql",
        "CREATE TEMPORARY VIEW n AS SELECT * FROM range(1000); SELECT sum(id), 'a\\';' FROM n;",
    );
    cluster.edit(
        "inventory.yaml",
        "jobs:\n",
        "jobs:\n  sum: { file: sum.sql }\n",
    );
    cluster.run("jobs start sum").assert_success();
    wait_until("the sum is in the log", || {
        cluster.run("jobs logs sum").stdout.contains("499500")
    });
    // Only a deploy tells the hosts which jobs the inventory has.
    let deployed = cluster.run("deploy").assert_success();
    assert!(
        !deployed.combined().contains("submit job sum"),
        "{deployed}"
    );
    cluster.run("plan --check").assert_success();
    report_duplicates(&cluster);
}

/// A job that reads a file of its project through Spark. Its UDF checks on which host it runs.
const PROJECT_PY: &str = r#"import os, socket
from pyspark.sql import SparkSession, functions as F
from lib.marks import mark
spark = SparkSession.builder.getOrCreate()
version = spark.read.text("data/version.txt").first().value
driver = socket.gethostname()
kafka = {"kafka.bootstrap.servers": os.environ["KAFKA"]}
spark.range(3).write.mode("overwrite").csv("/tmp/output")
numbers = spark.readStream.load(format="kafka", subscribe="numbers", startingOffsets="earliest", **kafka)
copies = numbers.select(F.udf(lambda number: mark(number, version, driver))("value").alias("value")).writeStream
copies.trigger(processingTime="3 seconds").start(format="kafka", topic="copies", checkpointLocation="checkpoint", **kafka).awaitTermination()
"#;

const MARKS_PY: &str = r#"import os, socket
import pandas
def mark(number, version, driver):
    assert socket.gethostname() != driver and os.environ["KEY"].endswith("of-the-job")
    return pandas.Series([number.decode(), version]).str.cat(sep=",")
"#;

/// Each worker has room for one process, so the executor is on another host than the driver. This
/// test uses Spark 3.5, since the local tests and the weather example cover Spark 4.
pub fn a_project_with_pandas_runs_on_several_hosts(lab: &mut Lab) {
    let cli = Cli::new();
    cli.write("project/main.py", PROJECT_PY);
    cli.write("project/lib/marks.py", MARKS_PY);
    cli.write("project/data/version.txt", "v1");
    cli.write("project/requirements.txt", "pandas\n");
    cli.run(&["lock-requirements", "project/requirements.txt"])
        .assert_success();
    let services = format!(
        "{SMALL_BASE_SERVICES}  spark: {{ version: 3.5.10, masters: [pi4], workers: [pi4, pi5], history_servers: 0, python: true, heap: 768M, \
         config: {{ spark.eventLog.enabled: true, spark.eventLog.compress: false }} }}\n"
    );
    let job = "from: project, file: main.py, python: requirements.lock, env: { KAFKA: '${kafka.bootstrap}' }, \
               secrets: { KEY: the-key-of-the-job }, config: { spark.hadoop.example: '${KEY}' }";
    let cluster = JobCluster::deploy(lab, cli, &services, job);

    cluster.edit("project/data/version.txt", "v1", "v2");
    cluster.survive("a data file is edited", "v2", || {
        cluster.run("deploy").assert_success()
    });
    let local_output = ["\"/tmp/output", "\"file:///tmp/output"];
    cluster.reject_edit("project/main.py", local_output, "its own disk", "v2");
    report_duplicates(&cluster);

    // The event log has the job's settings, and ZooKeeper has the master's state.
    let search = |text: &str| {
        lab.on(
            "pi3",
            &format!("grep -rla {text} /var/lib/hdfs /var/lib/zookeeper || true"),
        )
    };
    assert_ne!(search("'spark.hadoop.example[^,]*redacted'"), "");
    assert_eq!(search("the-key-of-the-job"), "");
}

/// Deploys Spark with these keys, and the Python job.
fn deploy_spark(lab: &mut Lab, keys: &str) -> JobCluster {
    let cli = Cli::new();
    cli.write("copy.py", include_str!("copy.py"));
    let services = format!(
        "{SMALL_BASE_SERVICES}  spark: {{ {keys}, history_servers: [pi2], python: true, heap: 1536M }}\n"
    );
    JobCluster::deploy(
        lab,
        cli,
        &services,
        "file: copy.py, args: ['${kafka.bootstrap}']",
    )
}

/// Returns the name of the host on which the job's driver runs.
fn find_driver_host(cluster: &JobCluster) -> String {
    cluster.job_row()["detail"]
        .as_str()
        .unwrap()
        .replace("driver on 10.77.0.", "pi")
}

/// Checks that no record is lost and that no run began again at the start, and reports the
/// duplicates.
fn report_duplicates(cluster: &JobCluster) {
    let duplicates = cluster.numbers.finish_and_count_duplicates();
    report_progress(&format!("jobs: none lost, {duplicates} twice"));
    assert!(duplicates < 10_000);
}
