//! Two operators share a cluster, each with a home and a clone of the inventory's repository.

use std::process::Command;

use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};

/// An instance is ready `delay` seconds after its start.
const DESCRIPTOR: &str = r#"title: A service that sleeps
versions: { "1": {} }
settings:
  delay: { type: text, help: how long a start takes, default: "0" }
roles:
  server:
    count: { key: { name: servers, default: 1 } }
    ports: { main: PORT }
    run:
      command:
        - /usr/bin/perl
        - -MIO::Socket::INET
        - -e
        - 'sleep shift; $s = IO::Socket::INET->new(LocalAddr => shift, Listen => 99, ReuseAddr => 1); 1 while $s->accept'
        - "{{ service.delay }}"
        - "{{ host.bind }}:{{ instance.ports.main }}"
      stop_within: 5
    ready: [{ tcp: main }]
"#;
pub const INVENTORY: &str = "team/inventory.yaml";
const OUTDATED: &str = "SDTD-PLAN-21";

/// A person with a home. Its folder `team` is their clone.
pub struct Operator {
    name: &'static str,
    pub cli: Cli,
}

impl Operator {
    fn new(name: &'static str) -> Self {
        let cli = Cli::new();
        for (service, port) in [("idler", "7611"), ("dozer", "7612")] {
            let descriptor = DESCRIPTOR.replace("PORT", port);
            cli.write(&format!("my/{service}/service.yaml"), &descriptor);
        }
        Self { name, cli }
    }

    fn git(&self, line: &str) {
        let script = format!("git -c user.name=a -c user.email=a@example.org {line}");
        run_with_timeout(&mut self.cli.shell(&script), 30).assert_success();
    }

    pub fn edit(&self, old: &str, new: &str) {
        let text = std::fs::read_to_string(self.cli.path(INVENTORY)).unwrap();
        assert!(text.contains(old), "{text}");
        self.cli.write(INVENTORY, &text.replace(old, new));
    }

    fn sdtd(&self, line: &str) -> Command {
        let line = format!("{line} -i {INVENTORY} --templates my --yes");
        let mut command = self.cli.sdtd(&Vec::from_iter(line.split(' ')));
        command.env("USER", self.name);
        command
    }

    pub fn run(&self, line: &str) -> CommandOutput {
        run_with_timeout(&mut self.sdtd(line), 180)
    }

    #[track_caller]
    pub fn assert_deploys_unasked(&self) {
        let text = self.run("deploy").assert_success().combined();
        assert!(!text.contains(OUTDATED), "{text}");
    }
}

/// Ada and Bo. The cluster is destroyed when they are dropped.
pub struct Team(pub Operator, pub Operator);

impl Team {
    /// Ada deploys `idler` on these hosts, and Bo clones her repository.
    pub fn start(hosts: &str) -> Self {
        let team = Self(Operator::new("ada"), Operator::new("bo"));
        let Self(ada, bo) = &team;
        let services = "services:\n  idler: { delay: '0' }\n";
        ada.cli.write(INVENTORY, &format!("{hosts}{services}"));
        ada.git("init -q team");
        ada.git("-C team add inventory.yaml");
        ada.git("-C team commit -qm first");
        bo.git(&format!("clone -q {} team", ada.cli.path("team").display()));
        ada.assert_deploys_unasked();
        team
    }

    /// Ada adds a service. Bo is told, can't undo it, and works on after `git pull`.
    pub fn assert_that_an_old_copy_undoes_nothing(&self) {
        let Self(ada, bo) = self;
        let status = bo.run("status").assert_success();
        status.assert_contains(&["all is well", "Last deployed", "by ada on"]);

        ada.edit("services:\n", "services:\n  dozer: { delay: '15' }\n");
        let mut running = RunningCommand::start(&mut ada.sdtd("deploy"));
        let mut status = String::new();
        running.wait_until("Bo is told of Ada's run", || {
            status = bo.run("status").combined();
            status.contains("is changing the cluster") && status.contains(OUTDATED)
        });
        assert!(status.contains("Right now, ada on"), "{status}");
        assert!(!status.contains("sdtd deploy"), "{status}");
        running.wait(180).assert_success();

        let status = bo
            .run("status")
            .assert_code(4)
            .assert_contains(&["`services.dozer`", "git pull"]);
        let status = status.combined();
        assert!(
            !status.contains("sdtd deploy") && !status.contains("Right now"),
            "{status}"
        );
        let plan = run_with_timeout(
            &mut bo
                .cli
                .shell(&format!("sdtd plan {INVENTORY} --templates my 2>&1")),
            60,
        );
        let plan = plan.assert_success().stdout;
        assert!(
            plan.find(OUTDATED).unwrap() < plan.find("Remove").unwrap(),
            "{plan}"
        );

        // An edit of his own does not hide that the rest of his copy is old.
        for line in ["deploy", "rollback", "scale --role idler.server=2"] {
            let refused = bo.run(line).assert_code(6);
            refused.assert_contains(&["by ada on", "nothing was changed"]);
        }
        ada.run("plan --check").assert_success();

        ada.git("-C team commit -qam dozer");
        bo.git("-C team pull -q");
        bo.edit("idler: { delay: '0' }", "idler: { delay: '1' }");
        bo.run("deploy").assert_success();
        let document = ada.run("status --json").stdout;
        let document: serde_json::Value = serde_json::from_str(&document).unwrap();
        assert_eq!(document["last_deploy"]["user"], "bo");

        // He takes back his own change, and Ada's, which he has seen.
        bo.edit("idler: { delay: '1' }", "idler: { delay: '0' }");
        bo.edit("  dozer: { delay: '15' }\n", "");
        bo.assert_deploys_unasked();
    }
}

impl Drop for Team {
    fn drop(&mut self) {
        self.0.run("destroy");
    }
}
