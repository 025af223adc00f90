//! `sdtd shell` and `sdtd connect` on a local host: streams, signals, cleanup and mistakes.

use std::path::Path;

use super::{DestroyOnDrop, address, cluster_index};
use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::pty::converse;

const SERVICES: &str = r#"services: { kafka: { mode: kraft, combined: true, brokers: 1, heap: 256M } }
topics: { notes: { partitions: 1 } }
apps:
  web:
    from: ./web
    run: sleep infinity
    env: { BROKERS: "${kafka.bootstrap}", GREETING: "it's ${APP_NAME}" }
    secrets: { TOKEN: null }
"#;

#[track_caller]
fn run(cli: &Cli, script: &str) -> CommandOutput {
    run_with_timeout(
        &mut cli.shell(&format!("unset LD_LIBRARY_PATH\n{script}")),
        300,
    )
}

pub fn a_shell_and_tunnels_behave_like_local_commands() {
    let cli = Cli::new();
    let host = address(21 + 3 * cluster_index(&cli), 0);
    cli.write("web/greeting.txt", "hello\n");
    let inventory = format!(
        "cluster: tried\nhosts: {{ n1: {{ connection: local, address: {host} }} }}\n{SERVICES}"
    );
    let _cluster = DestroyOnDrop(&cli, cli.write_inventory(&inventory));
    for script in ["sdtd shell kafka -- true", "sdtd connect"] {
        run(&cli, script)
            .assert_code(2)
            .assert_contains(&["run `sdtd deploy` first"]);
    }
    run(&cli, "sdtd deploy --yes").assert_success();

    check_mistakes(&cli);
    check_streams(&cli);
    check_terminal(&cli);
    check_signals(&cli);
    check_tunnels(&cli);
}

fn check_mistakes(cli: &Cli) {
    for (script, code, text) in [
        (
            "sdtd shell kafak -- true",
            2,
            "these have a shell: kafka, web, n1",
        ),
        ("sdtd shell java -- true", 2, "java has no client"),
        ("sdtd shell kafka@n9 -- true", 2, "its hosts are n1"),
        ("sdtd shell kafka </dev/null", 2, "there is no terminal"),
        (
            "sdtd shell kafka -- no such command",
            127,
            "there is no command `no`",
        ),
        (
            "sdtd shell kafka -- --list",
            2,
            "no client that takes `--list`",
        ),
        ("sdtd shell n1@n1 -- true", 2, "`n1` is a host"),
        (
            "SDTD_SUDO_PASSWORD=x sdtd connect -- 'exit ${#SDTD_SUDO_PASSWORD}'",
            0,
            "",
        ),
        ("sdtd connect kafka", 2, "it has web"),
        ("sdtd connect -- 'exit 7'", 7, ""),
    ] {
        let output = run(cli, script).assert_code(code).assert_contains(&[text]);
        assert_eq!(output.stdout, "", "{script}");
    }
}

fn check_streams(cli: &Cli) {
    run(
        cli,
        "head -c 5000000 /dev/urandom >bytes; cat bytes | sdtd shell kafka -- cat | cmp - bytes",
    )
    .assert_success();
    let output = run(
        cli,
        r#"sdtd shell web -- 'echo $(cat greeting.txt) "$GREETING" ${TOKEN:+secret}; echo oh >&2; exit 9'"#,
    );
    let output = output.assert_code(9);
    assert_eq!(
        (&*output.stdout, &*output.stderr),
        ("hello it's web secret\n", "oh\n")
    );
    assert_eq!(
        run(cli, "sdtd shell web -- yes y | head -1")
            .combined()
            .trim(),
        "y"
    );
    run(cli, "echo first | sdtd shell kafka -- kafka-console-producer.sh --bootstrap-server localhost:9092 --topic notes").assert_success();
    run(cli, "sdtd shell n1 -- command -v kafka-topics.sh").assert_success();
}

fn check_terminal(cli: &Cli) {
    let dialog = [
        ("web@n1", "stty size; sleep 600\r"),
        ("31 97", "\x03"),
        ("web@n1", "exit 5\r"),
    ];
    let script = "stty rows 31 cols 97; sdtd shell web; echo code $?; stty -a";
    converse(cli, script, &dialog).assert_contains(&["code 5", " icanon"]);
}

fn check_signals(cli: &Cli) {
    for (signal, code) in [("INT", Some(8)), ("TERM", Some(8)), ("KILL", None)] {
        let script = "exec sdtd shell kafka -- 'trap \"exit 8\" INT TERM; setsid sleep 600 & echo $HOME /proc/$!/cwd; wait'";
        let shell = RunningCommand::start(&mut cli.shell(script));
        let traces = wait_for("the command", 60, || {
            let output = shell.stdout_so_far();
            output
                .ends_with('\n')
                .then_some(output)
                .ok_or(String::new())
        });
        let is_left = || {
            traces
                .split_whitespace()
                .any(|path| Path::new(path).exists())
        };
        assert!(is_left());

        run(cli, &format!("kill -{signal} {}", shell.pid())).assert_success();
        let ended = shell.wait(60);
        if let Some(code) = code {
            ended.assert_code(code);
        }
        wait_for("the cleanup", 30, || {
            (!is_left()).then_some(()).ok_or(traces.clone())
        });
    }
}

fn check_tunnels(cli: &Cli) {
    // If this fails, another program has the port, which serves as well.
    let _occupant = std::net::TcpListener::bind("127.0.0.1:9092");
    let script = r#"sdtd connect web -- 'echo "$GREETING $BROKERS"; kcat -b $BROKERS -L; kcat -b $BROKERS -G readers -o beginning -c 1 notes'"#;
    run(cli, script).assert_success().assert_contains(&[
        "port 9092 is in use",
        "it's web localhost:909",
        "broker 1 at 127.0.0.1:",
        "first",
    ]);
    let tokens = run(
        cli,
        "sdtd connect web -- 'echo $TOKEN'; sdtd shell web -- 'echo $TOKEN'",
    )
    .stdout;
    assert_eq!(tokens.lines().next(), tokens.lines().nth(1));

    // The command's own children end too if sdtd is killed.
    let script = "sdtd connect -- 'sleep 600 & echo $! >child; wait' &
        until [ -s child ]; do sleep 0.1; done; sleep 1; kill -9 $!
        while grep -qs '^State:.[RS]' /proc/$(cat child)/status; do sleep 0.1; done";
    run(cli, script).assert_success();
}
