//! Users whose sudo asks for a password (`pw`, with `lab`), and users without sudo.

use crate::support::cli::{Cli, CommandOutput, RunningCommand, path_str, run_with_timeout};
use crate::support::dashboard::DashboardProcess;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab, address, ssh_config};
use crate::support::load::slack;
use crate::support::pty::with_sudo_answers;

use super::custom_service::{pulse_inventory, services_folder};

/// The password that tests give one host. Unlike `lab`, it can be searched for.
const OTHER_PASSWORD: &str = "it's $other; too";

/// Puts Debian's builds of sudo-rs and of the Rust coreutils in the place of the usual programs.
const USE_RUST_TOOLS: &str = "for program in /usr/lib/cargo/bin/coreutils/*; do \
      [ ! -e \"/usr/bin/${program##*/}\" ] || ln -sf \"$program\" /usr/bin/ || exit; \
    done && ln -sf /usr/lib/cargo/bin/sudo /usr/bin/ && ln -sf /usr/lib/cargo/bin/visudo /usr/sbin/";

fn write_pulse_inventory(cli: &Cli, user: &str) {
    let ssh = format!("{{ config: {}, user: {user} }}", ssh_config().display());
    cli.write_inventory(&pulse_inventory("tick").replace(&Inventory::new().ssh, &ssh));
}

/// Runs a script on a terminal, with the service `pulse` in the catalog.
#[track_caller]
fn run_in_terminal(cli: &Cli, script: &str, answers: &[&str]) -> CommandOutput {
    let folder = services_folder();
    let script = format!("export SDTD_TEMPLATES={}; {script}", folder.display());
    with_sudo_answers(cli, &script, answers)
}

/// Runs sdtd as a timer does: without a terminal.
#[track_caller]
fn run_unattended(cli: &Cli, arguments: &[&str], password: &str) -> CommandOutput {
    let mut command = cli.sdtd(arguments);
    command
        .env("SDTD_TEMPLATES", services_folder())
        .env("SDTD_SUDO_PASSWORD", password);
    run_with_timeout(&mut command, 300)
}

/// Returns the number of authentication failures in each host's journal.
fn count_wrong_passwords(lab: &Lab) -> [usize; 5] {
    HOSTS.map(|host| {
        let journal = lab.on(host, "journalctl --sync; journalctl -q -o cat");
        journal.matches("auth): authentication failure").count()
    })
}

fn give_other_password(lab: &Lab, host: &str) {
    // Send the password reversed, since sudo logs this command and the log is searched for leaks.
    let line: String = format!("pw:{OTHER_PASSWORD}").chars().rev().collect();
    lab.on(host, &format!("rev <<'END' | chpasswd\n{line}\nEND"));
}

pub fn sudo_may_be_denied_or_ask_for_a_password(lab: &mut Lab) {
    lab.reset_hosts();
    check_prompts_and_errors(lab);
}

fn check_prompts_and_errors(lab: &Lab) {
    let cli = Cli::new();
    // pi1 asks for no password, and pi4 for another one.
    lab.on(
        "pi1",
        "echo 'pw ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/020_pw",
    );
    give_other_password(lab, "pi4");
    let other = format!("{OTHER_PASSWORD}\n");

    write_pulse_inventory(&cli, "pw");
    let output = run_unattended(&cli, &["status"], "")
        .assert_code(3)
        .assert_contains(&[
            "no sudo",
            "pi2, pi3, pi4, pi5: sudo needs the password of pw",
            "--store-sudo-password",
        ]);
    assert!(!output.combined().contains("unreachable"), "{output}");
    let watch = ["watch", "--once", "--alert-after", "1s"];
    let output = run_unattended(&cli, &watch, "")
        .assert_code(4)
        .assert_contains(&["Host pi2 refuses the login or sudo"]);
    assert!(!output.combined().contains("not answer"), "{output}");

    run_unattended(&cli, &["deploy", "--yes"], "wrong")
        .assert_code(3)
        .assert_contains(&["pi2: sudo did not accept the password of pw"]);
    assert_eq!(count_wrong_passwords(lab), [0, 1, 0, 0, 0]);

    run_in_terminal(&cli, "sdtd plan; echo code $?; stty -a", &["la\x03"])
        .assert_contains(&["code 130", " echo "]);

    // The prompt needs neither the standard input nor the output.
    let script = "echo | sdtd deploy --yes 2>&1 | cat";
    let output = run_in_terminal(&cli, script, &["not-it\n", "lab\n", &other]).assert_contains(&[
        "sudo password for pw on pi2, pi3, pi4, pi5: ",
        "pi2 did not accept that password",
        "sudo password for pw on pi4: ",
        "deployed and verified",
    ]);
    assert!(!output.combined().contains("not-it"), "{output}");
    assert_eq!(count_wrong_passwords(lab), [0, 2, 0, 1, 0]);

    run_in_terminal(
        &cli,
        "sdtd secret --store-sudo-password",
        &["lab\n", &other],
    )
    .assert_success()
    .assert_contains(&["password of 4 hosts is stored"]);
    let script = "sdtd status && sdtd plan --check && sdtd check --apply";
    run_in_terminal(&cli, script, &[]).assert_success();
    // The exit code of `watch` depends on how busy and full the lab's machine is.
    run_unattended(&cli, &watch, "").assert_contains(&["over: Host pi2 refuses"]);
    run_in_terminal(&cli, "sdtd status --ask-sudo-password", &["lab\n", &other])
        .assert_success()
        .assert_contains(&["tick"]);

    std::fs::remove_file(cli.path("lab.secrets.yaml")).unwrap();
    for script in ["sdtd check --apply --yes", "sdtd destroy --yes"] {
        run_in_terminal(&cli, script, &["lab\n", &other]).assert_success();
    }
    lab.on("pi2", "! grep -r '^pw .*NOPASSWD' /etc/sudoers.d");

    write_pulse_inventory(&cli, "nosudo");
    lab.on("pi1", "echo nosudo:lab | chpasswd");
    lab.on("pi2", "echo nosudo:lab | chpasswd");
    run_unattended(&cli, &["deploy", "--yes"], "lab")
        .assert_code(3)
        .assert_contains(&["pi1: sudo was denied", "pi2: sudo was denied"]);
}

pub fn commands_prompt_once_until_the_password_is_stored(lab: &mut Lab) {
    lab.reset_hosts();
    operate_kafka_with_a_password(lab);
}

/// Ubuntu ships sudo-rs and the Rust coreutils since 25.10.
pub fn prompts_and_errors_are_the_same_with_sudo_rs(lab: &mut Lab) {
    use_rust_tools(lab);
    check_prompts_and_errors(lab);
}

pub fn kafka_is_operated_with_sudo_rs_and_rust_coreutils(lab: &mut Lab) {
    use_rust_tools(lab);
    operate_kafka_with_a_password(lab);
}

fn use_rust_tools(lab: &mut Lab) {
    lab.recreate_hosts_with_packages("sudo-rs,rust-coreutils");
    for host in HOSTS {
        lab.on(host, USE_RUST_TOOLS);
        let versions = lab.on(host, "sudo --version 2>&1; stat --version");
        assert!(
            versions.contains("sudo-rs") && !versions.contains("GNU"),
            "{versions}"
        );
    }
}

fn operate_kafka_with_a_password(lab: &Lab) {
    let cli = Cli::new();
    for host in HOSTS {
        give_other_password(lab, host);
    }
    let password = format!("{OTHER_PASSWORD}\n");
    let ask_once = |script: &str| run_in_terminal(&cli, script, &[&password]).assert_success();
    let ask_never = |script: &str| run_in_terminal(&cli, script, &[]).assert_success();

    let hosts = HOSTS
        .map(|host| format!("{host}={}", address(host)))
        .join(",");
    ask_never(&format!(
        "sdtd init --yes --cluster lab --hosts {hosts} --user pw --count brokers=3"
    ));
    let inventory = std::fs::read_to_string(cli.path("inventory.yaml")).unwrap();
    let ssh = format!(
        "drills: allowed\nssh: {{ config: {}, ",
        ssh_config().display()
    );
    cli.write_inventory(&inventory.replace("ssh: { ", &ssh));

    ask_once("sdtd check").assert_contains(&["sdtd secret --store-sudo-password"]);
    ask_once("sdtd deploy --yes");
    ask_once("sdtd status");
    ask_never(
        "sdtd topics create t --yes && echo hello | sdtd produce t && sdtd consume t && \
         sdtd topics list && sdtd groups list",
    )
    .assert_contains(&["hello"]);
    // This drill starts `sdtd restart` twice.
    ask_once(&format!("sdtd drill run kill-sdtd --slack {}", slack()));
    ask_once("sdtd scale --brokers 5 --yes");
    // The lab's machine may be so busy or full that an alert is open.
    let watch = "sdtd watch --once --alert-after 1s; case $? in 0 | 4) ;; *) false ;; esac";
    let output = ask_once(watch);
    assert!(!output.combined().contains("refuses"), "{output}");
    ask_once("sdtd support --out support.tar.gz && tar -xzf support.tar.gz");
    assert_password_is_nowhere(lab, &cli);

    ask_once("sdtd secret --store-sudo-password");
    ask_never(&format!(
        "sdtd status && sdtd plan --check && {{ {watch}; }}"
    ));
    start_dashboard_action(&cli);
    assert_topic_change_respects_the_lock(lab, &cli);
    assert_eq!(count_wrong_passwords(lab), [0; 5]);
}

/// sudo logs each command line, so the journals also show that no argument had the password.
fn assert_password_is_nowhere(lab: &Lab, cli: &Cli) {
    let part = "$other; too";
    let script = format!("! grep -rF '{part}' {}", path_str(&cli.path("")));
    run_with_timeout(&mut cli.shell(&script), 60).assert_success();
    for host in HOSTS {
        // The search is logged too, so it must not find itself.
        let script = "! { journalctl -o cat; cat /proc/[0-9]*/environ; } 2>/dev/null | \
            grep -a '[$]othe[r]; too' && ! grep -rsa '[$]othe[r]; too' /etc /home /tmp /var/lib/sdtd /var/log";
        lab.on(host, script);
    }
}

/// Checks that a dashboard action reaches its confirmation prompt, since planning needs root.
fn start_dashboard_action(cli: &Cli) {
    let dashboard = DashboardProcess::start(&mut cli.sdtd(&["dashboard"]), "127.0.0.1");
    dashboard.wait_for_text("/actions", "kafka.broker@pi1");
    let form = "kind=restart&target=kafka";
    assert_eq!(dashboard.post_form("/start-action", form).status, 204);
    dashboard.wait_for_text("/actions", "name=\"question\"");
}

/// A command that runs without root can't take the cluster lock, but still fails while it is held.
fn assert_topic_change_respects_the_lock(lab: &Lab, cli: &Cli) {
    let command = ["restart", "--only", "kafka", "--yes"];
    let mut holder = RunningCommand::start(&mut cli.sdtd(&command));
    holder.wait_until("the cluster is locked", || {
        lab.try_on("pi1", "test -e /var/lib/sdtd/lab/lock/owner")
            .code
            == Some(0)
    });
    cli.run(&["topics", "delete", "t", "--yes"])
        .assert_code(5)
        .assert_contains(&["the cluster is locked"]);
}
