//! `status`, `verify`, `top`, `watch`, the dashboard and its metrics agree about real faults of a
//! service that only sleeps; and runs tell what they were.

use serde_json::Value;

use crate::support::browser::Browser;
use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};
use crate::support::dashboard::{
    DashboardProcess, HostedDashboard, PASSWORD, PASSWORD_HEADER, send_request, wait_for,
};

const DESCRIPTOR: &str = r#"title: A service that sleeps
versions: { "1": {} }
settings:
  option: { type: text, help: an option that it refuses, default: "" }
roles:
  server:
    count: everywhere
    files: [{ template: start.sh.j2, path: "{{ paths.config }}/start.sh" }]
    run: { command: [/bin/sh, "{{ paths.config }}/start.sh"], stop_within: 5 }
    status: { health: [{ exec: { hook: hooks/healthy.sh } }] }
"#;

/// Like a JVM, the program refuses an option before it opens its log.
const START_SCRIPT: &str = r#"{% if service.option %}
echo Unrecognized option {{ service.option | sh }}
echo 'Error: A fatal exception has occurred.'
exit 1
{% endif %}
echo 'ERROR an earlier trouble' >>{{ paths.logs | sh }}/idler-server.log
exec sleep 600
"#;

/// A cluster of local hosts, which is destroyed when dropped.
struct Cluster {
    cli: Cli,
    network: u8,
}

impl Cluster {
    fn deploy(network: u8, services: &str) -> Self {
        let cli = Cli::new();
        cli.write("my/idler/service.yaml", DESCRIPTOR);
        cli.write("my/idler/start.sh.j2", START_SCRIPT);
        cli.write("my/idler/hooks/healthy.sh", "#!/bin/sh\n");
        let cluster = Self { cli, network };
        cluster.write_inventory(&["a"], services);
        cluster.run("deploy").assert_success();
        cluster
    }

    fn write_inventory(&self, hosts: &[&str], services: &str) {
        let hosts = (1..).zip(hosts).map(|(number, name)| {
            let address = format!("127.98.{}.{number}", self.network);
            format!("  {name}: {{ connection: local, address: {address} }}\n")
        });
        let hosts: String = hosts.collect();
        (self.cli).write_inventory(&format!(
            "cluster: c\ndrills: allowed\nhosts:\n{hosts}services: {{ {services} }}\n"
        ));
    }

    fn run(&self, line: &str) -> CommandOutput {
        let words = line.split(' ').chain(["--templates", "my", "--yes"]);
        self.cli.run(&Vec::from_iter(words))
    }

    fn start_dashboard(&self) -> DashboardProcess {
        DashboardProcess::start(
            &mut self.cli.sdtd(&["dashboard", "--templates", "my"]),
            "127.0.0.1",
        )
    }

    /// Checks that each view shows a fault of this kind with this sentence, and none is green.
    fn assert_all_views_show(&self, kind: &str, sentence: &str) {
        let dashboard = self.start_dashboard();
        let page = dashboard.wait_for_text("/", sentence);
        assert!(
            page.contains("banner bad") && !page.contains("All is well"),
            "{page}"
        );
        dashboard.wait_for_text("/metrics", &format!("sdtd_finding{{kind=\"{kind}\""));

        std::thread::scope(|threads| {
            threads.spawn(|| self.run("top --once").assert_contains(&[sentence]));
            let status = self.run("status --json").assert_code(4);
            let status: Value = serde_json::from_str(&status.stdout).unwrap();
            assert_eq!(status["findings"][0]["sentence"], sentence);
            let watch = self.run("watch --once --alert-after 1s").assert_code(4);
            watch.assert_contains(&[&format!("c: {sentence}")]);
        });
        self.run("verify").assert_code(4);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.run("destroy");
    }
}

#[test]
fn what_was_never_deployed_or_is_destroyed_is_not_deployed_in_all_views() {
    let cluster = Cluster::deploy(1, "idler: {}");
    let status = cluster.run("status").assert_success().stdout;
    assert_eq!(
        status.lines().count(),
        4,
        "a sentence and a table: {status}"
    );

    cluster.write_inventory(&["a", "b"], "idler: {}");
    cluster.assert_all_views_show("NotDeployed", "idler.server@b is not deployed");

    cluster.run("destroy").assert_success();
    cluster.assert_all_views_show("NotDeployed", "c is not deployed");
}

#[test]
fn an_inventory_that_a_deploy_would_refuse_is_not_well() {
    let cluster = Cluster::deploy(7, "idler: {}");
    let with_data = DESCRIPTOR.replace("count: everywhere", "count: everywhere\n    data: {}");
    cluster.cli.write("my/idler/service.yaml", &with_data);
    cluster.run("deploy").assert_success();

    cluster.write_inventory(&["a", "b"], "idler: {}");

    let status = cluster.run("status");
    status.assert_contains(&["differs from its inventory", "can't change on a running"]);
}

#[test]
fn an_unfinished_restore_is_a_fault_in_all_views_also_on_the_hosts() {
    let services = format!("idler: {{}}, dashboard: {{ password: {PASSWORD} }}");
    let cluster = Cluster::deploy(2, &services);
    let hosted = HostedDashboard("127.98.2.1:7381".to_owned());
    let page = hosted.wait_for_text("/", "Nor is the health of idler.server");
    assert!(
        !page.contains("banner good"),
        "its probe is a script: {page}"
    );

    let restores = r#"{"idler":{"backup":"bk","saved":null}}"#;
    (cluster.cli).write("local/c/a/var/lib/sdtd/c/restoring.json", restores);
    let sentence = "A restore of idler is unfinished";
    hosted.wait_for_text("/", sentence);
    cluster.assert_all_views_show("RestoreUnfinished", sentence);
}

#[test]
fn a_failed_start_shows_the_output_of_its_own_process() {
    let cluster = Cluster::deploy(3, "idler: {}");
    cluster.write_inventory(&["a"], "idler: { option: UseZGX }");
    let reason = "Unrecognized option UseZGX";

    let deployed = cluster.run("deploy");
    assert_ne!(deployed.code, Some(0));
    let dashboard = cluster.start_dashboard();
    for shown in [
        deployed
            .combined()
            .split_once("Applying")
            .unwrap()
            .1
            .to_owned(),
        cluster.run("status").combined(),
        cluster.run("logs").combined(),
        dashboard.wait_for_text("/", reason),
        dashboard.fetch("/log-lines").text(),
    ] {
        assert!(
            shown.contains(reason) && !shown.contains("an earlier trouble"),
            "{shown}"
        );
    }
}

#[test]
fn history_tells_a_running_run_from_a_killed_and_a_cancelled_one() {
    let cluster = Cluster::deploy(4, "idler: {}");
    let last_run = || {
        let history = cluster.cli.run(&["history", "--json"]).assert_success();
        let history: Value = serde_json::from_str(&history.stdout).unwrap();
        history["runs"].as_array().unwrap().last().unwrap().clone()
    };
    let wait_for_state = |state: &str| {
        wait_for(state, 60, || {
            let run = last_run();
            let is_reached = run["state"] == state && run["command"] == "stop";
            is_reached.then(|| run.clone()).ok_or(run.to_string())
        })
    };
    let start_asking = || {
        let dashboard = cluster.start_dashboard();
        dashboard.wait_for_text("/actions", "idler.server@a");
        dashboard.post_form("/start-action", "kind=stop&target=idler");
        let page = dashboard.wait_for_text("/actions", "name=\"question\"");
        let question = page.split("id=\"question-").nth(1).unwrap();
        (dashboard, question.split('"').next().unwrap().to_owned())
    };

    let (dashboard, question) = start_asking();
    let run = wait_for_state("running");
    assert!(
        run["command_line"]
            .as_str()
            .unwrap()
            .starts_with("stop --only idler -i ")
    );
    dashboard.post_form("/answer-action", &format!("question={question}&answer=no"));
    wait_for_state("cancelled");
    dashboard.wait_for_text("/runs", "cancelled");

    let (dashboard, question) = start_asking();
    let pid = question.split('-').next().unwrap();
    run_with_timeout(&mut cluster.cli.shell(&format!("kill -KILL {pid}")), 10).assert_success();
    wait_for_state("killed");
    dashboard.wait_for_text("/runs", "killed");
}

#[test]
fn a_dashboard_with_a_password_asks_for_it_and_is_silent_about_an_unconfirmed_plan() {
    let cluster = Cluster::deploy(5, "idler: {}");
    let address = "127.98.5.1:7380";
    let mut command = cluster
        .cli
        .sdtd(&["dashboard", "--templates", "my", "--listen", address]);
    let mut process = RunningCommand::start(command.env("DASHBOARD_PASSWORD", PASSWORD));
    process.wait_until("it listens", || {
        std::net::TcpStream::connect(address).is_ok()
    });

    let refused = send_request(address, "GET /", &[], "");
    assert!(
        refused.status == 401 && refused.head.contains("Basic realm"),
        "{}",
        refused.head
    );

    let dashboard = HostedDashboard(address.to_owned());
    dashboard.wait_for_text("/actions", "idler.server@a");
    let origin = format!("Origin: http://{address}");
    let headers = [PASSWORD_HEADER, &origin, "X-Sdtd-Request: 1"];
    send_request(
        address,
        "POST /start-action",
        &headers,
        "kind=stop&target=idler",
    );
    dashboard.wait_for_text("/actions", "name=\"question\"");
    process.interrupt();
    let output = process.wait(30).combined();
    assert!(!output.contains("runs on"), "{output}");
}

#[test]
#[ignore = "slow"]
fn the_page_of_actions_works_on_a_phone_and_in_french() {
    let cluster = Cluster::deploy(6, "idler: {}");
    let dashboard = cluster.start_dashboard();
    let mut browser = Browser::open(&dashboard.link);
    browser.wait_for_text("#sentence", "All is well", 60);
    browser.set_screen(380, "light");
    browser.visit("actions");

    cluster.write_inventory(&["a", "b"], "idler: {}");
    cluster.run("deploy").assert_success();
    let list = "document.querySelector('[value=stop]').form.elements.target";
    browser.evaluate(&format!("{list}.value = 'idler.server@a'"));
    wait_for("the new instance is offered", 60, || {
        let names = browser.evaluate(&format!("{list}.innerText")).to_string();
        names.contains("idler.server@b").then_some(()).ok_or(names)
    });
    assert_eq!(browser.evaluate(&format!("{list}.value")), "idler.server@a");

    browser.evaluate("const button = document.querySelector('[value=stop]'); button.scrollIntoView(); button.click(); button.click()");
    browser.wait_for_text("#action", "Carry out this plan?", 60);
    let is_in_view = "(({ top, bottom }) => top >= 0 && bottom <= innerHeight + 1)";
    for selector in ["#action h2", "[value=yes]"] {
        let script =
            format!("{is_in_view}(document.querySelector('{selector}').getBoundingClientRect())");
        assert_eq!(browser.evaluate(&script), true, "{selector} is in view");
    }
    assert_eq!(
        browser.evaluate("document.querySelector('#refusal').hidden"),
        true
    );
    browser.click("[value=no]");
    browser.wait_for_text("#verdict", "cancelled", 30);
    browser.check_appearance("cancelled");

    browser.click("#language");
    browser.wait_for_text("main", "Un leader de partition est tué", 30);
    browser.visit("instances");
    let shown = browser.wait_for_text("#live", "io", 30);
    assert!(!shown.contains("iB"), "{shown}");
}
