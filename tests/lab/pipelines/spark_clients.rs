//! The first cells of Spark's tutorials, and `SparkSubmitOperator`, with Spark's worker on another
//! host than the notebook and the DAG.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::{run, run_cells};
use crate::support::cli::{Cli, path_str};
use crate::support::dashboard::wait_for;
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::adapt_to_lab;

const HOSTS: &str = "cluster: lab\nssh: { user: pi }
hosts: { pi1: pi1.local, pi2: pi2.local, pi3: pi3.local }\n";

/// A job that takes both cores of the worker.
const JOB: &str = "from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
spark.readStream.format('rate').load().writeStream.format('noop').trigger(processingTime='5 seconds').start().awaitTermination()\n";

pub fn notebooks_and_dags_use_spark(lab: &mut Lab) {
    lab.recreate_hosts_with_packages("nftables,haproxy,python3");
    let cli = Cli::on_laptop();
    let fixture = project_path("tests/fixtures/pipelines");
    run(&cli, &format!("cp -R '{}'/dags .", path_str(&fixture))).assert_success();
    let services = std::fs::read_to_string(fixture.join("services.yaml")).unwrap();
    let inventory = cli.write_inventory(&adapt_to_lab(&(HOSTS.to_owned() + &services)));
    let deploy = run(&cli, "sdtd deploy --yes --patience 4").assert_success();
    assert!(!deploy.combined().contains("secret\\\""), "{deploy}");
    cli.assert_up_to_date(&inventory);

    let cases: [fn(&Lab, &Cli); 5] = [
        the_first_cells_of_a_tutorial_work,
        the_workers_have_the_libraries_and_refuse_local_paths,
        a_task_runs_a_spark_program_and_has_its_log,
        a_notebook_gives_way_to_a_job_and_is_told_of_it,
        a_dag_for_airflow_2_is_named_as_such,
    ];
    let mut failures = Vec::new();
    for (index, case) in cases.into_iter().enumerate() {
        let failure = catch_unwind(AssertUnwindSafe(|| case(lab, &cli))).err();
        let failure = failure.map(|panic| panic.downcast_ref::<String>().cloned());
        report_progress(&format!("case {index}: {failure:?}"));
        failures.extend(failure);
    }
    assert!(failures.is_empty(), "{} cases failed", failures.len());
}

/// Cells that use each store, after `spark` is set.
const STORE_CELLS: &str = r#"from pyspark.sql import functions as F
import cluster, os
login = {"user": os.environ["PGUSER"], "password": os.environ["PGPASSWORD"]}
spark.range(7).write.jdbc(os.environ["JDBC_URL"], "numbers", "overwrite", login | {"driver": "org.postgresql.Driver"})
print("table:", spark.read.jdbc(os.environ["JDBC_URL"], "numbers", properties=login).count())
# %%
spark.range(5).write.mode("overwrite").parquet("hdfs:///tmp/numbers")
print("hdfs:", spark.read.parquet("hdfs:///tmp/numbers").count(), len(cluster.hdfs().ls("/tmp/numbers")) > 1)
# %%
print("library:", spark.range(9, 10).select(F.udf(lambda n: __import__("roman").toRoman(n))("id")).first()[0])
# %%
"#;
const STORE_RESULTS: [&str; 3] = ["table: 7", "hdfs: 5 True", "library: IX"];

fn the_first_cells_of_a_tutorial_work(_: &Lab, _: &Cli) {
    let cells = format!(
        r#"from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
{STORE_CELLS}open("people.csv", "w").write("name,age\nAda,36\nAlan,41\n")
people = spark.read.csv("people.csv", header=True, inferSchema=True)
people.write.mode("overwrite").parquet("people.parquet")
import pandas as pd
print("pandas:", pd.read_parquet("people.parquet").age.sum())
# %%
import numpy as np
print("udf:", people.select(F.udf(lambda age: float(np.sqrt(age)), "double")("age")).first()[0])
print("pandas_udf:", people.select(F.pandas_udf(lambda ages: ages + 1, "long")("age")).first()[0])
# %%
print("variables:", os.environ["KAFKA"], os.environ["API_KEY"])
"#
    );
    let variables = "variables: pi3.local:9092 it's a \"secret\"";
    run_cells("pi1", &cells)
        .assert_contains(&STORE_RESULTS)
        .assert_contains(&["pandas: 77", "udf: 6.0", "pandas_udf: 37", variables]);
}

fn the_workers_have_the_libraries_and_refuse_local_paths(_: &Lab, _: &Cli) {
    let cells = format!(
        r#"import cluster
spark = cluster.spark(workers=True)
{STORE_CELLS}spark.read.csv("beside.csv")
# %%
spark.range(1).write.parquet("file:///tmp/part")
# %%
spark.sparkContext.textFile("beside.txt").count()
# %%
spark.stop()
print("again:", cluster.spark().read.text("Welcome.ipynb").count() > 0)
"#
    );
    run_cells("pi1", &cells)
        .assert_contains(&STORE_RESULTS)
        .assert_contains(&[
            "files/beside.csv, a path of this host. Run `spark.stop()`",
            "/tmp/part, a path of this host",
            "files/beside.txt, a path of this host",
            "again: True",
        ]);
}

fn a_task_runs_a_spark_program_and_has_its_log(lab: &Lab, cli: &Cli) {
    let airflow = |arguments: &str| run(cli, &format!("sdtd shell airflow -- airflow {arguments}"));
    airflow("dags trigger spark_tasks --run-id first").assert_success();
    let states = wait_for("the tasks have ended", 600, || {
        let table = airflow("tasks states-for-dag-run spark_tasks first --output plain").stdout;
        let ended = table.matches("success").count() + table.matches("failed").count();
        (ended == 3).then(|| table.clone()).ok_or(table)
    });

    for (task, state, line) in [
        ("workers", "success", "spark://pi2.local"),
        ("local", "success", "this file has 16 lines"),
        ("misplaced", "failed", "spark_local"),
    ] {
        let log = lab.on(
            "pi1",
            &format!("cat /var/log/airflow/tasks/*/*/task_id={task}/*"),
        );
        let has_state = |row: &str| row.contains(task) && row.contains(state);
        assert!(states.lines().any(has_state), "{states}\n{log}");
        assert!(log.contains(line), "{log}");
        assert!(log.contains("login: *** ***"), "{log}");
    }
    run(cli, "sdtd shell postgresql -- -At -c 'table from_dag'")
        .assert_contains(&["IV|it's a \"secret\""]);
}

fn a_notebook_gives_way_to_a_job_and_is_told_of_it(lab: &Lab, cli: &Cli) {
    cli.write("job.py", JOB);
    let cells = r#"import cluster, threading, time
spark = cluster.spark(workers=True)
print("started:", spark.range(3).count())
open("holds-cores", "w").close()
spark.sparkContext.range(2, numSlices=2).foreach(lambda _: time.sleep(600))
# %%
time.sleep(60)
threading.Timer(20, spark.sparkContext.cancelAllJobs).start()
spark.range(3).count()
"#;
    std::thread::scope(|scope| {
        let notebook = scope.spawn(|| run_cells("pi1", cells));
        wait_for("the notebook holds the cores", 300, || {
            let found = lab.try_on("pi1", "ls /var/lib/jupyter/server/files/holds-cores");
            (found.code == Some(0)).then_some(()).ok_or(found.stderr)
        });
        let deploy = "echo 'jobs: { ticks: { file: job.py, ready_within: 200s } }' >>inventory.yaml; sdtd deploy --yes";
        run(cli, deploy).assert_success();
        notebook.join().unwrap().assert_contains(&[
            "needs the workers' cores, and goes first",
            "held by the driver of the job `ticks`",
        ]);
    });
}

fn a_dag_for_airflow_2_is_named_as_such(_: &Lab, cli: &Cli) {
    cli.write(
        "dags/old.py",
        "from airflow import DAG\nDAG('old', schedule_interval='@daily')\n",
    );
    run(cli, "sdtd deploy --yes");
    wait_for("status names the DAG", 200, || {
        let status = run(cli, "sdtd status").combined();
        let is_named = status.contains("the DAG is for Airflow 2: write `schedule=`");
        is_named.then_some(()).ok_or(status)
    });
}
