//! `./quickstart` and the commands that it prints, which are those of the README.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};
use crate::support::dashboard::{send_request, wait_for, wait_until_page_is_healthy};
use crate::support::golden::{assert_keeps_promises, project_path};
use crate::support::pages::blocks;

use super::{DestroyOnDrop, address};

/// Returns a fake `cargo` that builds nothing, and links the binary under test into `target/`.
fn stand_in_for_cargo() -> String {
    let program = crate::support::cli::sdtd_path();
    format!("#!/bin/sh\nmkdir -p target/debug\nln -sf '{program}' target/debug/sdtd\n")
}

pub fn the_cluster_is_deployed_scaled_drilled_and_read_by_kcat() {
    sdtd_testkit::require_programs(&["cc", "git", "jlink", "kcat", "mvn", "ssh"]);
    let checkout = Checkout::new();
    let _cleanup = DestroyOnDrop(&checkout.cli, checkout.cli.path("quickstart.yaml"));

    let started = checkout.run("./quickstart");
    let started = started.assert_contains(&["deployed and verified"]);
    assert_eq!(count_brokers(), 3);
    let printed = printed_commands(&started.stdout);
    assert_readme_shows_only(&printed);
    let [set_path, commands @ .., dashboard, down] = &printed[..] else {
        panic!("too few commands: {printed:?}");
    };

    // A user confirms the prompts by hand; here `--yes` does.
    let prelude = format!("{set_path}\nsdtd() {{ command sdtd \"$@\" --yes; }}");
    let mut output = String::new();
    for command in commands {
        output += &checkout.run(&format!("{prelude}\n{command}")).stdout;
    }
    assert!(output.contains("1 passed, 0 failed"), "no drill:\n{output}");
    assert_eq!(output.contains("librdkafka"), cfg!(feature = "rdkafka"));
    assert_eq!(count_brokers(), 5);

    assert_json_is_compatible(&checkout, set_path);

    // The messages were written before the scaling and the drill. Bootstrap from the newest broker.
    let messages = kcat(5, &["-C", "-t", "clicks", "-o", "beginning", "-e", "-q"]);
    assert_eq!(messages.lines().count(), 1000);

    // The dashboard's default port may be in use, if a user of this machine runs the quick start.
    let listen = "--listen 127.0.0.1:0";
    assert_dashboard_shows_all_instances(
        &checkout,
        &format!("{set_path}\nexec {dashboard} {listen}"),
    );

    // Running `./quickstart` again must not remove the two new brokers.
    checkout.run("./quickstart").assert_contains(&["no change"]);

    // The teardown must find the cluster even after the inventory has been edited.
    checkout.run("sed -i 's/^cluster: local/cluster: renamed/' quickstart.yaml");
    checkout.run(down);
    assert!(!checkout.cli.path("local/local/n5/var").exists());
    assert!(!checkout.cli.path("quickstart.yaml").exists());
    assert_eq!(checkout.run("git status --porcelain").stdout, "");
}

/// `--json` must still have the fields of version 1.0, with their types.
fn assert_json_is_compatible(checkout: &Checkout, set_path: &str) {
    let mut fields = BTreeSet::new();
    for (command, arguments) in [
        ("check", ""),
        ("consume", "clicks --count 1 --group reader"),
        ("deploy", "--yes"),
        ("groups describe", "reader"),
        ("groups list", ""),
        ("status", ""),
        ("topics describe", "clicks"),
        ("topics list", ""),
    ] {
        let output = checkout.run(&format!("{set_path}\nsdtd {command} {arguments} --json"));
        for document in serde_json::Deserializer::from_str(&output.stdout).into_iter() {
            let document: serde_json::Value = document.unwrap();
            let event = document["event"].as_str().unwrap_or_default();
            add_fields(&mut fields, &format!("{command}: {event}"), &document);
        }
    }
    assert_keeps_promises("json.txt", &fields);
}

/// Adds a line such as `status: .instances[].healthy boolean` for each plain value.
fn add_fields(fields: &mut BTreeSet<String>, path: &str, value: &serde_json::Value) {
    use serde_json::Value;
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            let path = format!("{path}[]");
            return items
                .iter()
                .for_each(|item| add_fields(fields, &path, item));
        }
        Value::Object(entries) => {
            for (key, value) in entries {
                add_fields(fields, &format!("{path}.{key}"), value);
            }
            return;
        }
    };
    fields.insert(format!("{path} {kind}"));
}

/// The files of the repository that the quick start uses, in a repository of their own.
struct Checkout {
    cli: Cli,
}

impl Checkout {
    fn new() -> Self {
        let cli = Cli::new();
        for folder in ["bin", "examples", "examples/local", "scripts"] {
            std::fs::create_dir(cli.path(folder)).unwrap();
        }
        for file in [".gitignore", "quickstart", "scripts/need.sh"] {
            std::fs::copy(project_path(file), cli.path(file)).unwrap();
        }
        let cargo = cli.write("bin/cargo", &stand_in_for_cargo());
        std::fs::set_permissions(cargo, std::fs::Permissions::from_mode(0o755)).unwrap();

        // Other addresses than usual, since a person's own quick start may be running.
        let mut inventory = read(&project_path("examples/local/inventory.yaml"));
        for host in 1..=5 {
            let with_address = format!("{{ address: {}, connection", host_address(host));
            inventory = inventory.replacen("{ connection", &with_address, 1);
        }
        cli.write("examples/local/inventory.yaml", &inventory);

        // For a person, the folders of SDTD_HOME are not in the clone.
        let checkout = Self { cli };
        checkout.run(
            "git init --quiet --template= && mkdir .git/info
            printf '%s\\n' /cache /local /state >.git/info/exclude
            git add --all
            git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false \
              commit --quiet --message=clone",
        );
        checkout
    }

    /// Returns a script that runs in the clone, and does not find sdtd by itself.
    fn shell(&self, script: &str) -> Command {
        let path = std::env::var("PATH").unwrap();
        let mut shell = self.cli.shell(script);
        shell.env("PATH", format!("{}:{path}", self.cli.path("bin").display()));
        shell.env_remove("CARGO_TARGET_DIR");
        shell
    }

    #[track_caller]
    fn run(&self, script: &str) -> CommandOutput {
        // The first deploy on a machine downloads Kafka and ZooKeeper.
        run_with_timeout(&mut self.shell(script), 1200).assert_success()
    }
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap()
}

fn host_address(host: u32) -> String {
    address(10 + host, 0)
}

fn without_comment(line: &str) -> &str {
    line.split(" #").next().unwrap().trim()
}

/// Returns the commands that the quick start suggests at its end.
fn printed_commands(output: &str) -> Vec<&str> {
    let (_, advice) = output.rsplit_once("Try this next").unwrap();
    let commands = advice.lines().filter(|line| line.starts_with("  "));
    commands.map(without_comment).collect()
}

/// Asserts that this test runs every command that the README shows for the quick start's cluster.
fn assert_readme_shows_only(printed: &[&str]) {
    let readme = read(&project_path("README.md"));
    let block = &blocks(&readme)[2];
    for command in block.commands.lines().map(without_comment) {
        let is_printed = printed.contains(&command) || command.starts_with("export PATH=");
        assert!(is_printed, "the quick start does not print `{command}`");
    }
}

/// Runs kcat, which shares no code with sdtd's own client, with one host as its bootstrap server.
fn kcat(host: u32, arguments: &[&str]) -> String {
    let mut kcat = Command::new("kcat");
    kcat.args(["-b", &format!("{}:9092", host_address(host))]);
    run_with_timeout(kcat.args(arguments), 60)
        .assert_success()
        .stdout
}

fn count_brokers() -> usize {
    let metadata: serde_json::Value = serde_json::from_str(&kcat(1, &["-L", "-J"])).unwrap();
    metadata["brokers"].as_array().unwrap().len()
}

/// Starts the dashboard, follows the link that it prints, and ends it with Ctrl-C.
fn assert_dashboard_shows_all_instances(checkout: &Checkout, script: &str) {
    let dashboard = RunningCommand::start(&mut checkout.shell(script));
    let link = wait_for("the dashboard's link", 60, || {
        let output = dashboard.stdout_so_far();
        let link = output
            .split_whitespace()
            .find_map(|word| word.strip_prefix("http://"));
        link.map(str::to_owned).ok_or(output.clone())
    });
    let (server, token) = link.split_once("/#").unwrap();

    // In a browser, the page's script sends this request.
    let origin = format!("Origin: http://{server}");
    let response = send_request(
        server,
        "POST /login",
        &[&origin, "X-Sdtd-Request: 1"],
        token,
    );
    let mut headers = response.head.lines();
    let cookie = headers.find_map(|line| line.strip_prefix("set-cookie: "));
    let cookie = format!("Cookie: {}", cookie.unwrap().split(';').next().unwrap());
    wait_for("three ZooKeeper servers and five brokers", 180, || {
        let metrics = send_request(server, "GET /metrics", &[&cookie], "").text();
        let is_healthy =
            |line: &&str| line.starts_with("sdtd_instance_healthy{") && line.ends_with(" 1");
        let healthy = metrics.lines().filter(is_healthy).count();
        (healthy == 8).then_some(()).ok_or(metrics)
    });
    let read_page = || send_request(server, "GET /", &[&cookie], "").text();
    wait_until_page_is_healthy(read_page);
    // The banner counts the instances only while this machine causes no alert.
    let page = read_page();
    assert_eq!(page.matches("logs?only=").count(), 8, "{page}");
    if page.contains("All is well") {
        assert!(page.contains("Healthy instances: 8."), "{page}");
    }

    dashboard.interrupt();
    dashboard.wait(180);
}
