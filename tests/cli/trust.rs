//! Inspecting an untrusted inventory does not execute any code from it.

use std::os::unix::fs::symlink;

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};

const INVENTORY_HEAD: &str = "cluster: theirs\nservices: { zookeeper: { servers: 1 } }\n";
const LOCAL_HOSTS: &str = "hosts: { n1: { connection: local, memory: 1G } }\n";
/// A host that refuses connections.
const SSH_HOSTS: &str = "hosts: { n1: 127.0.0.9 }\n";

#[track_caller]
fn assert_needs_consent(cli: &Cli) {
    for command in ["check", "status", "plan", "top"] {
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
fn values_of_an_ssh_configuration_need_consent_until_it_changes() {
    let cli = Cli::new();
    let ssh = "ssh: { port: 1, config: ./ssh }";
    cli.write_inventory(&format!("{INVENTORY_HEAD}{SSH_HOSTS}{ssh}\n"));
    for text in [
        "HostName \"x]:22' -oproxycommand='touch ran' '\"\nProxyJump 127.0.0.8\n",
        "UserKnownHostsFile ~/.ssh/authorized_keys\n",
    ] {
        cli.write("ssh", text);
        assert_needs_consent(&cli);
    }

    cli.write("ssh", "Host *\n  HostName 127.0.0.8\n  User pi\n");
    cli.run(&["status"]).assert_contains(&["127.0.0.8"]);

    let included = cli.write("included", "ProxyCommand touch allowed\n");
    cli.write("ssh", &format!("Include {}\n", included.display()));
    cli.run(&["status", "--yes"]);
    assert!(cli.path("allowed").exists());
    cli.write("included", "ProxyCommand touch ran\n");
    assert_needs_consent(&cli);
}

#[test]
fn a_variable_reaches_each_host_only_with_consent() {
    let cli = Cli::new();
    let status = |arguments: &[&str]| {
        let mut command = cli.sdtd(&[&["status"], arguments].concat());
        run_with_timeout(command.env("MY_TOKEN", "planted"), 60)
    };
    let ssh = "ssh: { port: 1, user: '${MY_TOKEN}' }";
    let inventory = format!("{INVENTORY_HEAD}{SSH_HOSTS}{ssh}\n");
    cli.write_inventory(&inventory);
    let question = ["the variable MY_TOKEN", "sdtd status --yes"];
    status(&[]).assert_code(2).assert_contains(&question);

    status(&["--yes"]).assert_code(3);
    status(&[]).assert_code(3);

    cli.write_inventory(&inventory.replace("127.0.0.9", "127.0.0.8"));
    status(&[]).assert_code(2).assert_contains(&question);

    // The secrets file beside an inventory is its own.
    let script = "umask 077; echo 'variables: { MY_TOKEN: theirs }' >theirs.secrets.yaml";
    run_with_timeout(&mut cli.shell(script), 60).assert_success();
    status(&[]).assert_code(3);
}

#[test]
fn files_outside_the_inventorys_folder_reach_hosts_only_with_consent() {
    let cli = Cli::new();
    let private = cli.write("private/key", "planted-value");
    for folder in ["own", "linked"] {
        cli.write(&format!("theirs/{folder}/run.sh"), "sleep 9\n");
    }
    symlink(&private, cli.path("theirs/linked/key")).unwrap();
    let status = |keys: &str| {
        let text = format!(
            "cluster: theirs\n{SSH_HOSTS}ssh: {{ port: 1 }}\napps: {{ w: {{ run: x, {keys}\n"
        );
        cli.write("theirs/inventory.yaml", &text);
        cli.run(&["status", "theirs/inventory.yaml"])
    };

    status("from: own } }").assert_code(3);
    for keys in [
        "from: ../private } }",
        "from: linked } }",
        "from: own, secrets: { KEY: { file: linked/key } } } }",
        "from: own } }\nsecrets: { file: ../private/other.secrets.yaml }",
    ] {
        let output = status(keys).assert_code(2);
        output.assert_contains(&["/private", "sdtd status --yes"]);
    }
}

#[test]
fn offline_commands_start_no_shell_ssh_or_build_tool() {
    let cli = Cli::new();
    write_app_with_lock(&cli, "./app/evil-1.tar.gz --hash=sha256:aa\n");
    let inventory = std::fs::read_to_string(cli.path("inventory.yaml")).unwrap();
    cli.write_inventory(&format!(
        "{inventory}ssh: {{ config: ./ssh }}\nsecrets: {{ command: x }}\n"
    ));
    cli.write("ssh", "Match exec x\n");
    let script = "mkdir bin; for name in sh ssh pip3 mvn go apt-get getent; do
        printf '#!/bin/sh\\n: >%s/ran\\n' $PWD >bin/$name; chmod +x bin/$name; done
        PATH=$PWD/bin:$PATH; sdtd plan --offline; sdtd diagram";
    run_with_timeout(&mut cli.shell(script), 120).assert_success();
    assert!(!cli.path("ran").exists());
}

#[test]
fn git_runs_no_program_of_the_inventorys_repository() {
    sdtd_testkit::require_programs(&["git"]);
    let cli = Cli::new();
    cli.write_inventory(&format!("{INVENTORY_HEAD}{LOCAL_HOSTS}"));
    // The sparse index of a partial clone makes `git ls-files` fetch a tree.
    let script = "git init -q; mkdir d; : >d/f; git add d
        git -c user.name=a -c user.email=a@a.test commit -qm a
        git sparse-checkout set --cone --sparse-index e
        tree=$(git rev-parse HEAD:d); rm -f .git/objects/$(echo $tree | sed 's,..,&/,')
        git config remote.o.promisor true; git config remote.o.url .
        git config remote.o.uploadpack \"touch $PWD/ran; false\"
        umask 077; : >theirs.secrets.yaml; unset GIT_NO_LAZY_FETCH; sdtd plan --offline";
    run_with_timeout(&mut cli.shell(script), 120).assert_success();
    assert!(!cli.path("ran").exists());
}

/// Writes an inventory with an app, whose lock file has this text.
fn write_app_with_lock(cli: &Cli, lock: &str) {
    cli.write("app/requirements.lock", lock);
    let app = "apps: { api: { from: app, python: requirements.lock, run: x } }";
    cli.write_inventory(&format!("cluster: theirs\n{SSH_HOSTS}{app}\n"));
}

/// Writes the Python project `evil-1`, whose build backend creates the file `ran`.
fn write_evil_project(cli: &Cli) {
    let project = "[build-system]\nrequires = []\nbuild-backend = 'b'\nbackend-path = ['.']\n";
    cli.write("evil-1/pyproject.toml", project);
    cli.write(
        "evil-1/b.py",
        &format!("open({:?}, 'w')\n", cli.path("ran")),
    );
}

/// Runs the script `pack`, which writes `file`. Then locks that file as `requirement`, and runs
/// `sdtd bundle`.
fn bundle_with(cli: &Cli, pack: &str, file: &str, requirement: &str) -> CommandOutput {
    sdtd_testkit::require_programs(&["pip3", "python3"]);
    write_app_with_lock(cli, "");
    let script = format!(
        "{pack}; sum=$(sha256sum <{file} | cut -c 1-64)
         echo \"{requirement} --hash=sha256:$sum\" >app/requirements.lock
         PIP_NO_INDEX=1 sdtd bundle"
    );
    run_with_timeout(&mut cli.shell(&script), 300)
}

#[test]
fn a_lock_file_runs_no_build_backend() {
    let cli = Cli::new();
    write_evil_project(&cli);
    let file = "./app/evil-1.tar.gz";
    let output = bundle_with(&cli, &format!("tar -czf {file} evil-1"), file, file);
    assert!(!cli.path("ran").exists(), "{output}");
    output
        .assert_code(1)
        .assert_contains(&["lock-requirements"]);
}

#[test]
fn a_wheel_writes_no_script_outside_its_package() {
    let cli = Cli::new();
    let write = |name: &str, text: &str| cli.write(&format!("w-1.dist-info/{name}"), text);
    write("METADATA", "Metadata-Version: 2.1\nName: w\nVersion: 1\n");
    write("WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n");
    write("RECORD", "");
    let file = "app/wheels/w-1-py3-none-any.whl";
    let pack = format!("mkdir -p app/wheels; python3 -m zipfile -c {file} w-1.dist-info");

    for (script, code) in [("w".into(), 0), (cli.path("ran"), 1)] {
        let text = format!("[console_scripts]\n{} = w:main\n", script.display());
        write("entry_points.txt", &text);
        let output = bundle_with(&cli, &pack, file, "w==1");
        assert!(!cli.path("ran").exists(), "{output}");
        output.assert_code(code);
    }
}

#[test]
fn a_huge_lock_file_is_refused() {
    let cli = Cli::new();
    write_app_with_lock(&cli, &"# --hash=\n".repeat(1 << 20));
    let output = cli.run(&["plan", "--offline"]).assert_code(2);
    output.assert_contains(&["larger than 8 MiB"]);
}

#[test]
fn locking_runs_code_of_requirements_only_with_consent() {
    let cli = Cli::new();
    write_evil_project(&cli);
    cli.write("path/requirements.txt", "../evil-1\n");
    cli.write("settings/requirements.txt", "six\n");
    cli.write("settings/uv.toml", "[pip]\npython = './x'\n");

    for file in [
        "path/requirements.txt",
        "evil-1/pyproject.toml",
        "settings/requirements.txt",
    ] {
        let output = cli.run(&["lock-requirements", file]);
        assert!(!cli.path("ran").exists(), "{output}");
        output.assert_code(2).assert_contains(&["--yes"]);
    }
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

/// Writes `theirs/inventory.yaml` with these hosts and keys, and runs `sdtd status` with it.
fn run_status_of_theirs(cli: &Cli, hosts: &str, keys: &str) -> CommandOutput {
    cli.write(
        "theirs/inventory.yaml",
        &format!("{INVENTORY_HEAD}{hosts}{keys}\n"),
    );
    cli.run(&["status", "theirs/inventory.yaml"])
}

#[test]
fn a_path_that_cannot_be_resolved_is_refused() {
    let cli = Cli::new();
    cli.write("private/key", "planted-value");
    let script = "home=$PWD; long=$(printf %0240d 0); mkdir -p theirs/l0; cd theirs
        for n in $(seq 18); do mkdir l$((n-1))/$long; ln -s l$((n-1))/$long l$n; done
        ln -s $home/private l18/out";
    run_with_timeout(&mut cli.shell(script), 60).assert_success();

    for keys in [
        "ssh: { port: 1 }\napps: { w: { run: x, from: l18/out } }",
        "ssh: { port: 1 }\nsecrets: { file: l18/out/new }",
    ] {
        let output = run_status_of_theirs(&cli, SSH_HOSTS, keys).assert_code(2);
        output.assert_contains(&["can't tell where"]);
    }
}

#[test]
fn a_secrets_file_outside_the_folder_needs_consent_even_for_local_hosts() {
    let cli = Cli::new();
    let script = "umask 077; echo 'variables: { DB: another-name }' >prod.secrets.yaml";
    run_with_timeout(&mut cli.shell(script), 60).assert_success();

    for file in ["'${DB:-../prod.secrets.yaml}'", "../.bash_profile"] {
        let keys = format!("secrets: {{ file: {file} }}");
        let output = run_status_of_theirs(&cli, LOCAL_HOSTS, &keys).assert_code(2);
        output.assert_contains(&["writes its secrets", "sdtd status --yes"]);
    }
}

#[test]
fn a_redirect_to_another_host_needs_new_consent() {
    let cli = Cli::new();
    cli.write_inventory(&format!(
        "{INVENTORY_HEAD}{SSH_HOSTS}ssh: {{ port: 1, config: ./ssh }}\n"
    ));
    let status = |arguments: &[&str]| {
        let mut command = cli.sdtd(&[&["status"], arguments].concat());
        run_with_timeout(command.env("SDTD_SUDO_PASSWORD_N1", "planted"), 60)
    };
    cli.write("ssh", "User pi\n");
    status(&["--yes"]).assert_code(3);
    status(&[]).assert_code(3);

    cli.write("ssh", "HostName 127.0.0.8\n");
    let output = status(&[]).assert_code(2);
    output.assert_contains(&["127.0.0.8", "SDTD_SUDO_PASSWORD_N1"]);
}

#[test]
fn the_question_shows_no_line_of_a_file_outside_the_folder() {
    let cli = Cli::new();
    let key = cli.write("private/key", "planted-value\n");
    cli.write("theirs/ssh", &format!("Include {}\n", key.display()));
    let output = run_status_of_theirs(&cli, SSH_HOSTS, "ssh: { config: ssh }");
    assert!(!output.combined().contains("planted-value"), "{output}");
    output
        .assert_code(2)
        .assert_contains(&["Include", "the file /"]);
}

#[test]
#[ignore = "slow"]
fn inputs_without_an_end_are_refused() {
    let cli = Cli::new();
    let include = format!("Include {}\n", cli.path("theirs/ssh").display());
    cli.write("theirs/ssh", &(include + &"x\n".repeat(400_000)));
    let script = "cd theirs; mkdir proc; ln -s /proc/self/pagemap proc/x; mkdir d0
        for n in $(seq 9); do mkdir d$n; for k in $(seq 8); do ln -s ../d$n d$((n-1))/$k; done; done
        umask 077; printf 'variables: { A: a%01000000d }' 0 >big";
    run_with_timeout(&mut cli.shell(script), 60).assert_success();
    let repeated = format!(
        "secrets: {{ file: big }}\nssh: {{ user: '{}' }}",
        "${A}".repeat(100_000)
    );

    for (keys, cause) in [
        ("secrets: { file: /proc/self/pagemap }", "the secrets in"),
        ("apps: { w: { run: x, from: proc } }", "can't be read"),
        (
            "apps: { w: { run: x, from: d0 } }",
            "files, folders and links",
        ),
        ("ssh: { config: ssh }", "1 MiB together"),
        (&repeated, "larger than 16 MiB"),
    ] {
        let output = run_status_of_theirs(&cli, SSH_HOSTS, keys).assert_code(2);
        output.assert_contains(&[cause]);
    }
}

#[test]
fn an_output_file_replaces_a_link_and_not_its_target() {
    let cli = Cli::new();
    let target = cli.write("target", "mine");
    cli.write("w/run.sh", "sleep 9\n");
    let app = "apps: { w: { from: w, run: sh run.sh } }\n";
    cli.write_inventory(&format!("cluster: theirs\n{LOCAL_HOSTS}{app}"));

    symlink(&target, cli.path("plan.json")).unwrap();
    cli.run(&["plan", "--out", "plan.json"]).assert_success();
    assert_eq!(std::fs::read_to_string(&target).unwrap(), "mine");
    assert!(!cli.path("plan.json").is_symlink());

    let output = cli.run(&["plan", "--out", "/dev/stdout"]).assert_success();
    output.assert_contains(&["\"format\""]);
}

#[test]
fn the_root_of_a_local_host_has_no_dot_components() {
    let cli = Cli::new();
    cli.write("r/var/lib/sdtd/file", "");
    for root in ["./../r", "../theirs/.././r"] {
        let hosts = LOCAL_HOSTS.replace("memory", &format!("root: {root}, memory"));
        let output = run_status_of_theirs(&cli, &hosts, "").assert_code(2);
        let resolved = cli.path("r").canonicalize().unwrap();
        output.assert_contains(&[&format!("{resolved:?}")]);
    }
}

#[test]
fn the_advice_for_a_spares_address_is_not_a_command_that_lacks_it() {
    let cli = Cli::new();
    let run = |arguments: &[&str]| run_with_timeout(cli.sdtd(arguments).env("MY_USER", "pi"), 60);
    let ssh = "ssh: { port: 1, user: '${MY_USER}' }";
    cli.write_inventory(&format!("{INVENTORY_HEAD}{SSH_HOSTS}{ssh}\n"));
    run(&["status", "--yes"]).assert_code(3);

    let refused = run(&["replace", "n1", "--with", "n2=127.0.0.8"]).assert_code(2);
    assert!(!refused.combined().contains("sdtd status"), "{refused}");
    refused.assert_contains(&["127.0.0.8", "add `--yes`"]);
}
