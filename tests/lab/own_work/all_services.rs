//! Every shell and the first notebook, with security and a password for sudo.

use crate::support::browser::Browser;
use crate::support::cli::{Cli, CommandOutput, RunningCommand, path_str, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::pty::converse;

/// A shell, its prompt, a statement, a part of its result that the statement does not contain, and
/// the line that exits.
const STATEMENTS: [[&str; 5]; 12] = [
    ["postgresql", "app=> ", "select 6000 + 42;", "6042", "\\q"],
    [
        "cassandra",
        "cqlsh> ",
        "select cluster_name, 6000 + count(*) from system.local;",
        "6001",
        "exit",
    ],
    [
        "zookeeper",
        "SyncConnected",
        "ls /kafka/brokers",
        "topics",
        "quit",
    ],
    ["influxdb", "> ", "show databases", "speed_bucket", "exit"],
    [
        "kafka",
        "kafka@pi2",
        "kafka-topics.sh --bootstrap-server localhost:9092 --list",
        "orders",
        "exit",
    ],
    ["hdfs", "hdfs@pi1", "hdfs dfs -ls /", "/spark", "exit"],
    [
        "airflow",
        "airflow@pi1",
        "airflow dags list -o plain",
        "weather_batch_processing",
        "exit",
    ],
    [
        "spark",
        ">>> ",
        "print(spark.range(6000).count() + 42)",
        "6042",
        "exit()",
    ],
    ["flink", "Flink SQL", "select 6000 + 42;", "6042", "quit;"],
    [
        "web",
        "web@pi3",
        "echo $(cat greeting.txt) $(id -un) ${#PASSWORD}",
        "hello from the folder app-web",
        "exit",
    ],
    [
        "sums",
        ">>> ",
        "import tables; tables.read_answer(spark).show()",
        "6042",
        "exit()",
    ],
    [
        "pi2",
        "pw@pi2",
        "echo $(id -un) $(command -v flink)",
        "pw /opt/flink/bin/flink",
        "exit",
    ],
];

#[track_caller]
fn run(cli: &Cli, script: &str) -> CommandOutput {
    let script =
        format!("export SDTD_SUDO_PASSWORD=lab SDTD_PATIENCE=3; unset LD_LIBRARY_PATH\n{script}");
    run_with_timeout(&mut cli.shell(&script), 2400).assert_success()
}

pub fn each_shell_and_the_first_notebook_work_with_security(lab: &mut Lab) {
    lab.recreate_hosts_with_packages("nftables,haproxy,python3");
    let cli = Cli::new();
    let fixture = project_path("tests/fixtures/own-work");
    run(&cli, &format!("cp -R '{}'/. .", path_str(&fixture)));
    let services = std::fs::read_to_string(fixture.join("services.yaml")).unwrap();
    cli.write_inventory(&super::inventory(3, &services));
    run(&cli, "sdtd deploy --yes").assert_contains(&["`sdtd shell NAME`"]);

    for [name, prompt, statement, result, exit] in STATEMENTS {
        report_progress(name);
        cli.write("statement", &format!("{statement}\n"));
        run(&cli, &format!("cat statement | sdtd shell {name}")).assert_contains(&[result]);

        // Flink shows a result on a screen of its own, which `q` leaves.
        let leave = if name == "flink" { "q" } else { "" };
        let (statement, exit) = (format!("{statement}\r"), format!("{leave}{exit}\r"));
        let mut dialog = vec![(prompt, statement.as_str()), (result, &exit)];
        if name != "pi2" {
            dialog.insert(0, ("sudo password for", "lab\r"));
        }
        converse(&cli, &format!("sdtd shell {name}"), &dialog).assert_success();
    }

    check_rights_and_secrets(lab, &cli);
    check_guide(&cli);
    check_app_on_this_machine(&cli);
    check_notebook(&cli);
    for host in ["pi1", "pi2", "pi3"] {
        let left = "grep -lz ^SDTD_SHELL= /proc/[0-9]*/environ; find /tmp -name 'sdtd-shell*'";
        assert_eq!(lab.on(host, left), "");
    }
}

fn check_rights_and_secrets(lab: &Lab, cli: &Cli) {
    let script = "sdtd shell kafka -- 'id -un; touch /var/lib/kafka/broker/x || sudo -n true || echo refused' 2>&1";
    run(cli, script).assert_contains(&["kafka\n", "Read-only file system", "refused"]);

    let password = run(cli, "sdtd secret postgresql database_password").stdout;
    let script = "SDTD_SUDO_PASSWORD=lab exec sdtd shell postgresql -- -c 'select pg_sleep(600)'";
    let mut shell = RunningCommand::start(&mut cli.shell(script));
    let command_lines = || lab.on("pi1", "cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\\0' ' '");
    let has_query = || command_lines().contains("pg_sleep");
    shell.wait_until("psql runs", has_query);
    assert!(!command_lines().contains(password.trim()));
    shell.kill();
    wait_for("the end of psql", 30, || {
        (!has_query()).then_some(()).ok_or(String::new())
    });
}

fn check_guide(cli: &Cli) {
    run(
        cli,
        "echo 1,2 | sdtd shell hdfs -- 'hdfs dfs -mkdir -p /user/spark/weather/raw && hdfs dfs -put - /user/spark/weather/raw/a.csv'
        sdtd shell influxdb -- -execute 'insert weather celsius=21'
        sdtd shell postgresql -- -U weather weather_db -c 'create table weather_data as select generate_series(1, 6042)'",
    );
    let guide = std::fs::read_to_string(project_path("docs/guides/shell.md")).unwrap();
    let (_, section) = guide.split_once("## Instead of `docker exec`").unwrap();
    let commands = section
        .split("```")
        .nth(1)
        .unwrap()
        .trim_start_matches("sh");
    run(cli, commands).assert_contains(&["queued", "raw/a.csv", "count_celsius", "6042"]);
    run(cli, "sdtd consume orders --from beginning").assert_contains(&["from the laptop"]);
}

fn check_app_on_this_machine(cli: &Cli) {
    cli.write(
        "client.sh",
        r#"set -e; echo "$CA" >ca.pem; echo "$BROKERS ${DATABASE_URL#*@}"
        psql "$DATABASE_URL" -Atc 'select 6000 + 42'
        printf '%s\n' security.protocol=SASL_SSL sasl.mechanism=SCRAM-SHA-512 sasl.username=shop "sasl.password=$PASSWORD" \
            ssl.ca.location=ca.pem ssl.endpoint.identification.algorithm=https >kcat.conf
        kcat -F kcat.conf -b "$BROKERS" -G shop -X auto.offset.reset=earliest -c 1 orders"#,
    );
    run(cli, "sdtd connect web -- sh client.sh").assert_contains(&[
        "localhost:9094 localhost:5000/app",
        "6042",
        "from the laptop",
    ]);

    let stranger =
        "setpriv --reuid=65534 --regid=65534 --clear-groups kcat -b localhost:9092 -L -m 3";
    run(
        cli,
        &format!("sdtd connect -- 'kcat -b localhost:9092 -L && ! {stranger}'"),
    );
}

fn check_notebook(cli: &Cli) {
    let password = run(cli, "sdtd secret jupyter password").stdout;
    let connect = RunningCommand::start(&mut cli.sdtd(&["connect"]));
    wait_for("the addresses", 60, || {
        let output = connect.stdout_so_far();
        output
            .contains("https://localhost:19888")
            .then_some(())
            .ok_or(output)
    });

    let mut browser = Browser::open("about:blank");
    browser.ignore_certificate_errors();
    browser.visit("https://127.0.0.1:19888/lab/tree/Welcome.ipynb");
    browser.evaluate(&format!("password_input.value = {:?}", password.trim()));
    browser.click("#login_submit");
    browser.wait_for_text("#jp-main-statusbar", "Idle", 300);
    browser.choose_menu_item("Run", "Run All Cells");

    // The page only has the visible cells, so the saved file says how the run went.
    let notebook = wait_for("the last cell", 900, || {
        browser.choose_menu_item("File", "Save Notebook");
        let saved = browser.evaluate(
            "var request = new XMLHttpRequest(); request.open('GET', '/api/contents/Welcome.ipynb', false); request.send(); request.responseText",
        );
        let saved = saved.as_str().unwrap_or_default().to_owned();
        assert!(!saved.contains(r#""output_type": "error""#), "{saved}");
        saved
            .contains("|Grenoble|157000|")
            .then_some(saved.clone())
            .ok_or(saved)
    });
    for result in ["image/png", "520000", "system_auth", "333334", "|readings|"] {
        assert!(notebook.contains(result), "{result}: {notebook}");
    }

    // The first notebook computes on its own host, and leaves the workers to the jobs.
    let script = "sdtd shell pi2 -- python3 -c 'import urllib.request as r; print(r.urlopen(\"http://localhost:7080/json/\").read())'";
    run(cli, script).assert_contains(&[r#""activeapps" : [ ]"#]);
    drop(browser);
    connect.interrupt();
    connect.wait(3600).assert_success();

    let file = "/var/lib/jupyter/server/files/Welcome.ipynb";
    run(
        cli,
        &format!(
            "sdtd shell cassandra -- -e \"create keyspace a with replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}};
                create table a.b (id int primary key); insert into a.b (id) values (6042)\"
            sdtd backup --to saved --only jupyter --only cassandra
            sdtd exec --only pi3 rm {file}; sdtd shell cassandra -- -e 'truncate a.b'
            sdtd restore --from saved --only jupyter --only cassandra --replace --yes
            sdtd exec --only pi3 grep -q 333334 {file}; sdtd shell cassandra -- -e 'select * from a.b' | grep 6042"
        ),
    );
}
