//! Inspecting an untrusted inventory does not execute any code from it.

use crate::support::cli::{Cli, run_with_timeout};

const INVENTORY_HEAD: &str = "cluster: theirs\nservices: { zookeeper: { servers: 1 } }\n";
const LOCAL_HOSTS: &str = "hosts: { n1: { connection: local, memory: 1G } }\n";

#[track_caller]
fn assert_needs_consent(cli: &Cli) {
    for command in ["check", "status", "plan"] {
        let output = cli.run(&[command]);
        assert!(!cli.path("ran").exists(), "{output}");
        output
            .assert_code(2)
            .assert_contains(&["sdtd status --yes"]);
    }
}

#[test]
fn the_command_for_secrets_runs_only_with_consent_and_never_offline() {
    let cli = Cli::new();
    let inventory = format!("{INVENTORY_HEAD}{LOCAL_HOSTS}secrets: {{ command: touch ran }}\n");
    cli.write_inventory(&inventory);
    assert_needs_consent(&cli);

    for arguments in [&["status", "--yes"][..], &["status"]] {
        cli.run(arguments);
        std::fs::remove_file(cli.path("ran")).unwrap();
    }
    cli.write_inventory(&inventory.replace("servers: 1", "env: { A: '${FROM_THE_SECRETS}' }"));
    cli.run(&["plan", "--offline"]).assert_success();
    cli.run(&["diagram"]).assert_success();

    cli.write_inventory(&inventory.replace("touch ran", "touch ran other"));
    assert_needs_consent(&cli);
}

#[test]
fn commands_of_an_ssh_configuration_need_consent() {
    let cli = Cli::new();
    cli.write_inventory(&format!(
        "{INVENTORY_HEAD}hosts: {{ n1: pi1.local }}\nssh: {{ config: ./ssh }}\n"
    ));
    cli.write("ssh", "proxycommand=touch ran\n");
    assert_needs_consent(&cli);
}

#[test]
fn paths_that_ssh_would_misread_are_refused() {
    let cli = Cli::new();
    let command = format!("ProxyCommand touch {}", cli.path("ran").display());
    cli.write("cf[g]", "Port 1\n");
    cli.write("cfg", &command);
    let folder = "k\"\nProxyCommand touch ran #";
    cli.write(&format!("{folder}/key"), "");

    for (inventory, ssh) in [
        ("inventory.yaml".to_owned(), "config: './cf[g]'"),
        (format!("{folder}/inventory.yaml"), "port: 1, key: ./key"),
    ] {
        let text = format!("{INVENTORY_HEAD}hosts: {{ n1: 127.0.0.9 }}\nssh: {{ {ssh} }}\n");
        cli.write(&inventory, &text);
        let output = cli.run(&["plan", &inventory]);
        assert!(!cli.path("ran").exists(), "{output}");
        output.assert_code(2).assert_contains(&["misread"]);
    }
}

#[test]
fn scripts_in_the_root_of_a_local_host_need_consent() {
    let cli = Cli::new();
    cli.write_inventory(&format!(
        "{INVENTORY_HEAD}{}",
        LOCAL_HOSTS.replace("memory", "root: ./r, memory")
    ));
    let plant = "unit=r/var/lib/sdtd/theirs/units/zookeeper-server; mkdir -p $unit
        echo touch $PWD/ran >$unit/ctl; chmod +x $unit/ctl";
    run_with_timeout(&mut cli.shell(plant), 120).assert_success();
    assert_needs_consent(&cli);
}

#[test]
fn a_value_from_the_environment_is_in_no_plan() {
    let cli = Cli::new();
    std::fs::create_dir(cli.path("w")).unwrap();
    cli.write("w/run.sh", "sleep 9\n");
    let app = "apps: { w: { from: ./w, run: sh run.sh, env: { WORD: '${WORD}' } } }\n";
    cli.write_inventory(&format!("cluster: theirs\n{LOCAL_HOSTS}{app}"));

    for arguments in [&["plan", "--json"][..], &["plan", "--out", "saved"]] {
        let output =
            run_with_timeout(cli.sdtd(arguments).env("WORD", "planted-value"), 60).assert_success();
        let text =
            output.combined() + &std::fs::read_to_string(cli.path("saved")).unwrap_or_default();
        assert!(
            text.contains("WORD") && !text.contains("planted-value"),
            "{text}"
        );
    }
}

#[test]
fn a_template_that_never_terminates_is_stopped() {
    let cli = Cli::new();
    std::fs::create_dir_all(cli.path("theirs/spin")).unwrap();
    let endless = "{% for a in range(99999) %}{% for b in range(99999) %}{% endfor %}{% endfor %}";
    let role = format!("{{ count: everywhere, run: {{ command: ['{endless}'] }} }}");
    cli.write(
        "theirs/spin/service.yaml",
        &format!("title: Spin\nversions: {{ '1': {{}} }}\nroles: {{ a: {role} }}\n"),
    );
    cli.write_inventory(&format!(
        "cluster: theirs\n{LOCAL_HOSTS}services: {{ spin: {{}} }}\n"
    ));

    let plan = &mut cli.sdtd(&["plan", "--offline", "--templates", "theirs"]);
    run_with_timeout(plan, 600).assert_contains(&["spin/service.yaml", "fuel"]);
}
