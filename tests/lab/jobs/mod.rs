//! A job that copies 100,000 numbered records from topic to topic, while its cluster fails and
//! changes.

pub mod flink;
mod numbers;
pub mod spark;

use std::process::Command;
use std::time::Instant;

use serde_json::Value;

use crate::support::cli::{Cli, CommandOutput, RunningCommand, path_str, run_with_timeout};
use crate::support::harness::{self, report_progress};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab, address};
use numbers::NumberStream;

/// The services beside the engine, with few processes.
const SMALL_BASE_SERVICES: &str = "  zookeeper: { servers: [pi3] }\n  kafka: { brokers: [pi3], heap: 256M }\n  hdfs: { namenodes: [pi3], datanodes: [pi3], heap: 256M }\n";

/// A deployed cluster with the job `copy`, and the records that flow through it.
struct JobCluster {
    cli: Cli,
    numbers: NumberStream,
}

impl JobCluster {
    /// Deploys these services to fresh hosts, with a job whose keys are `job` and whose output says
    /// `v1`.
    fn deploy(lab: &mut Lab, cli: Cli, services: &str, job: &str) -> Self {
        lab.reset_hosts();
        let rest = format!(
            "services:\n{services}  haproxy: {{ on: [pi3] }}\ntopics: {{ numbers: {{ partitions: 3 }}, copies: {{}} }}\njobs:\n  copy: {{ {job} }}\n"
        );
        let inventory = cli.write_inventory(
            &Inventory::new()
                .with_services(&rest)
                .replace("memory: 1G", "memory: 6G"),
        );
        run_with_timeout(
            &mut cli.sdtd(&["deploy", path_str(&inventory), "--yes"]),
            1500,
        )
        .assert_success();
        cli.assert_up_to_date(&inventory);

        let numbers = NumberStream::start();
        numbers.assert_flow("v1");
        Self { cli, numbers }
    }

    /// Builds an sdtd command from arguments that are separated by spaces.
    fn command(&self, line: &str) -> Command {
        let mut command = self.cli.sdtd(&line.split(' ').collect::<Vec<_>>());
        command.args(["--yes", "-i", path_str(&self.cli.path("inventory.yaml"))]);
        command
    }

    /// Runs an sdtd command to completion.
    fn run(&self, line: &str) -> CommandOutput {
        run_with_timeout(&mut self.command(line), 1200)
    }

    /// Replaces a text in the inventory or in a job's file.
    fn edit(&self, file: &str, old: &str, new: &str) {
        let content = std::fs::read_to_string(self.cli.path(file)).unwrap();
        assert!(content.contains(old), "{old} in {content}");
        self.cli.write(file, &content.replace(old, new));
    }

    /// Returns the job's row of `sdtd jobs list`.
    fn job_row(&self) -> Value {
        serde_json::from_str::<Value>(&self.run("jobs list --json").stdout).unwrap()["jobs"][0]
            .take()
    }

    /// Returns the host of the instance of a role whose `field` in `sdtd status` begins with
    /// `value`.
    fn find_host(&self, role: &str, field: &str, value: &str) -> String {
        let status: Value = serde_json::from_str(&self.run("status --json").stdout).unwrap();
        let rows = status["instances"].as_array().unwrap().iter();
        let mut matching = rows.filter(|row| row[field].as_str().unwrap().starts_with(value));
        let host =
            matching.find_map(|row| row["instance"].as_str()?.strip_prefix(&format!("{role}@")));
        host.unwrap_or_else(|| panic!("no {role} with {value}: {status}"))
            .to_owned()
    }

    /// Runs `event`, waits until this version of the job copies new records, and reports the
    /// longest pause.
    fn survive<T>(&self, what: &str, version: &str, event: impl FnOnce() -> T) {
        let began = Instant::now();
        event();
        self.numbers.assert_flow(version);
        wait_until("the job runs", || self.job_row()["state"] == "running");
        // The engine may have noticed the event only after the first records.
        self.numbers.assert_flow(version);
        report_progress(&format!(
            "jobs: {what}: longest pause {:.1} s (took {} s)",
            self.numbers.longest_pause(began).as_secs_f32(),
            began.elapsed().as_secs()
        ));
    }

    /// Deploys a faulty edit, which must fail with this cause while `version` keeps running. Then
    /// reverts the edit.
    fn reject_edit(&self, file: &str, [old, new]: [&str; 2], cause: &str, version: &str) {
        self.edit(file, old, new);
        self.survive(&format!("rejected: {cause}"), version, || {
            self.run("deploy").assert_code(1).assert_contains(&[
                "SDTD-JOB-01",
                "the previous version goes on",
                cause,
            ])
        });
        self.edit(file, new, old);
    }

    /// Kills a deploy once it has stopped the job for an upgrade, and deploys again.
    fn deploy_through_kill(&self) {
        let run = self.job_row()["run"].take();
        let mut deploy = RunningCommand::start(&mut self.command("deploy"));
        deploy.wait_until("a new run is recorded", || self.job_row()["run"] != run);
        deploy.kill();
        self.run("unlock").assert_success();
        self.run("deploy").assert_success();
    }

    /// Takes the job out of the inventory and destroys the cluster: ZooKeeper and HDFS must leave
    /// nothing.
    fn remove_job_and_destroy(&self, lab: &Lab, state_path: &str) {
        self.edit("inventory.yaml", "  copy:", "  # copy:");
        self.run("deploy")
            .assert_success()
            .assert_contains(&["its state is in", state_path]);
        assert_eq!(self.job_row()["state"], "stopped");
        self.run("destroy").assert_success();
        for host in HOSTS {
            assert_eq!(
                lab.on(
                    host,
                    "ls /var/lib | grep -E 'zookeeper|hdfs|hadoop|flink|spark'; pgrep -x java; true"
                )
                .trim(),
                "",
                "{host}"
            );
        }
    }
}

/// Kills the main process of a unit; systemd starts it again.
fn kill_unit(lab: &Lab, host: &str, unit: &str) {
    lab.on(
        host,
        &format!("systemctl kill --kill-whom=main -s KILL {unit}"),
    );
}

/// Checks that the load balancer serves a page with this text at a port.
fn assert_page(cli: &Cli, engine: &str, port: u16, content: &str) {
    let url = format!("http://{}:{port}", address("pi3"));
    let script =
        format!("curl --silent --noproxy '*' -u admin:$(sdtd secret {engine} password) {url}");
    wait_until(content, || {
        run_with_timeout(&mut cli.shell(&script), 60)
            .stdout
            .contains(content)
    });
}

/// Builds `job.jar` on this machine from the source of a class `Copy`, against an engine's jars on
/// `pi1`.
fn build_jar(cli: &Cli, source: &str, jars: &str) {
    cli.write("Copy.java", source);
    let (home, ssh) = (cli.path(""), crate::support::lab::ssh_config());
    let script = format!(
        "cd {} && mkdir jars && ssh -F {} pi1 tar -C {jars} -c . | tar -C jars -x && javac -proc:none -cp 'jars/*' -d classes Copy.java && jar cfe job.jar Copy -C classes .",
        path_str(&home),
        path_str(&ssh)
    );
    run_with_timeout(&mut cli.shell(&script), 300).assert_success();
}

/// Waits up to five minutes for a condition.
fn wait_until(what: &str, holds: impl FnMut() -> bool) {
    harness::wait_until(what, 300, holds);
}
