//! Jobs on a single local host, where no systemd sandbox keeps them from writing configuration.

pub mod flink;
pub mod looking;
pub mod spark;
mod workbench;

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::dashboard::wait_for;

use super::{DestroyOnDrop, address, assert_no_stray_configuration, cluster_index};

/// A PySpark job whose task needs a module, a file and a secret of the job.
const SUM_PY: &str = "import os
from pyspark.sql import SparkSession
from lib.scale import scale
numbers = SparkSession.builder.getOrCreate().sparkContext.range(1000)
print(os.environ['GREETING'], os.environ['KEY'], numbers.map(scale).sum())
";

const SCALE_PY: &str = "import os
def scale(number):
    return number * int(open('factor.txt').read()) if os.environ['KEY'] == \"it's secret\" else 0
";

const SUM_JAVA: &str = r#"public class Sum {
    public static void main(String[] arguments) {
        var session = org.apache.spark.sql.SparkSession.builder().getOrCreate();
        System.out.println("the sum is " + session.sql("select sum(id) from range(100)").first().get(0));
    }
}"#;

fn write_inventory(cli: &Cli, settings: &str, jobs: &str) -> std::path::PathBuf {
    let address = address(20 + 3 * cluster_index(cli), 0);
    cli.write_inventory(&format!(
        "cluster: tried\nhosts:\n  n1: {{ connection: local, address: {address}, memory: 4G }}\n\
         services:\n  spark: {{ masters: 1, workers: 1, heap: 1536M, {settings} }}\njobs: {{ {jobs} }}\n"
    ))
}

fn deploy(cli: &Cli) {
    run_with_timeout(&mut cli.sdtd(&["deploy", "--yes"]), 900).assert_success();
}

fn assert_job_prints(cli: &Cli, job: &str, text: &str) {
    wait_for(&format!("{job} has printed its result"), 120, || {
        let log = cli.run(&["jobs", "logs", job]).combined();
        log.contains(text).then_some(()).ok_or(log)
    });
}

pub fn spark_runs_a_job_in_python() {
    let cli = Cli::new();
    cli.write("sum/main.py", SUM_PY);
    cli.write("sum/lib/scale.py", SCALE_PY);
    cli.write("sum/factor.txt", "2");
    let job = r#"sum: { from: sum, file: main.py, env: { GREETING: "hello ${cluster.name}" }, secrets: { KEY: "it's secret" } }"#;
    let inventory = write_inventory(&cli, "python: true", job);
    let _cluster = DestroyOnDrop(&cli, inventory);

    deploy(&cli);
    assert_job_prints(&cli, "sum", "hello tried ******** 999000");
    assert_no_stray_configuration(&cli);
    assert_master_asks_for_a_password(&cli);
}

/// Asks the master as another user of this machine would, who can't read the configuration.
fn assert_master_asks_for_a_password(cli: &Cli) {
    let master = format!("spark://{}:7077", address(20 + 3 * cluster_index(cli), 0));
    let script = format!(
        "stat -c %a $(grep -rl spark.authenticate.secret local/tried/n1/etc/spark --include '*.conf') | sort -u
        SPARK_LOCAL_IP=127.0.0.1 java -cp 'local/tried/n1/opt/spark/jars/*' org.apache.spark.deploy.Client kill {master} none 2>&1"
    );
    let output = run_with_timeout(&mut cli.shell(&script), 120);
    assert_eq!(output.stdout.lines().next(), Some("600"), "{output}");
    output.assert_contains(&["Expected SaslMessage"]);
}

pub fn spark_runs_jobs_in_sql_and_from_a_jar() {
    let cli = Cli::new();
    cli.write("sum.sql", "SELECT sum(id) FROM range(1000);");
    let _cluster = DestroyOnDrop(&cli, write_inventory(&cli, "", "sum: { file: sum.sql }"));
    deploy(&cli);
    assert_job_prints(&cli, "sum", "499500");

    cli.write("Sum.java", SUM_JAVA);
    let build = "javac -proc:none -cp 'local/tried/n1/opt/spark/jars/*' -d classes Sum.java
        jar cfe sum.jar Sum -C classes .";
    run_with_timeout(&mut cli.shell(build), 120).assert_success();
    write_inventory(&cli, "", "sum: { file: sum.sql }, other: { file: sum.jar }");
    deploy(&cli);
    assert_job_prints(&cli, "other", "the sum is 4950");
    assert_no_stray_configuration(&cli);
}
