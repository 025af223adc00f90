//! Runs the command that a refusal's help suggests, in the state that caused the refusal. The
//! command must remove the cause.
//!
//! This covers the refusals of `cases/*.txt` whose commands the simulator has.

use crate::support::golden::{list_files, project_path};
use crate::support::simulator::scenario_file::{Command, parse};
use crate::support::simulator::{Simulator, commands, with_paused_time};

use super::interruptions::Checkpoint;

/// Translates the commands in a help text to simulator commands. Skips commands that have no
/// equivalent in the simulator.
fn advised_commands(help: &str) -> Vec<Command> {
    let lines = help.split('`').skip(1).step_by(2).filter_map(|quoted| {
        let words: Vec<&str> = quoted.split(' ').collect();
        match words[..] {
            ["sdtd", "deploy", "--reinitialize", ..] => {
                let ids: Vec<&str> = words[3..].iter().copied().step_by(2).collect();
                Some(format!("deploy --reinitialize {}", ids.join(",")))
            }
            ["sdtd", "deploy", "--delete-data" | "--forget", _] => Some(words[1..].join(" ")),
            ["sdtd", "upgrade", service, "--finalize"] => Some(format!("finalize {service}")),
            ["sdtd", "check", "--apply"] => Some("mend".to_owned()),
            ["sdtd", "replace", host] if host != "HOST" => Some(format!("deploy --replace {host}")),
            ["sdtd", "start"] => Some("start".to_owned()),
            ["--accept-unavailable"] => Some("deploy --accept-unavailable".to_owned()),
            _ => None,
        }
    });
    lines.flat_map(|line| parse(&format!("$ {line}"))).collect()
}

/// Returns the cause and the help of each problem of a refused command.
fn read_refusals(output: &str) -> Vec<(&str, &str)> {
    let Some((_, problems)) = output
        .strip_prefix("exit ")
        .and_then(|o| o.split_once(": "))
    else {
        return Vec::new();
    };
    let mut cause = "";
    let mut refusals = Vec::new();
    for line in problems.lines() {
        match line.strip_prefix("  help: ") {
            Some(help) => refusals.push((cause, help)),
            None if !line.starts_with(' ') => cause = line,
            None => {}
        }
    }
    refusals
}

/// Does the manual step that a help text asks for before its command, such as replacing a disk.
async fn prepare(simulator: &mut Simulator, help: &str, advised: &Command) {
    if let Some(host) = advised.line.strip_prefix("deploy --replace ")
        && help.contains("give it a new disk")
    {
        for command in parse(&format!("$ replace {host}")) {
            commands::run(simulator, &command).await;
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_command_suggested_by_a_refusal_removes_its_cause() {
    let mut followed = 0;
    let mut dead_ends = Vec::new();
    for path in list_files(&project_path("tests/scenarios/cases"), "txt") {
        let scenario = std::fs::read_to_string(&path).unwrap();
        let mut helps = scenario.lines().filter(|line| line.contains("help: "));
        if !helps.any(|help| !advised_commands(help).is_empty()) {
            continue;
        }

        with_paused_time(async {
            let mut simulator = Simulator::new();
            for command in parse(&scenario) {
                let output = commands::run(&mut simulator, &command).await;
                for (cause, help) in read_refusals(&output) {
                    for advised in advised_commands(help) {
                        let before = Checkpoint::of(&simulator);
                        prepare(&mut simulator, help, &advised).await;
                        let result = commands::run(&mut simulator, &advised).await;
                        if result.contains(cause) || result.starts_with("exit 2") {
                            let place = path.display();
                            let line = &advised.line;
                            dead_ends.push(format!(
                                "{place}: after\n{output}`{line}` ends with\n{result}"
                            ));
                        }
                        before.restore(&simulator);
                        followed += 1;
                    }
                }
            }
        });
    }
    assert!(dead_ends.is_empty(), "{}", dead_ends.join("\n"));
    assert!(followed >= 15, "only {followed} refusals were followed");
}
