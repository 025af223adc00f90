//! The command that a refusal's help names is run in that very state, and must get the user further.
//!
//! This covers the refusals of `cases/*.txt` whose commands the simulator has.

use crate::support::golden::{list_files, project_path};
use crate::support::simulator::scenario_file::{Command, parse};
use crate::support::simulator::{Simulator, commands, with_paused_time};

use super::interruptions::Checkpoint;

/// Returns the simulator's command for the first one in a help text that it has.
fn advised_command(help: &str) -> Option<Command> {
    let line = help.split('`').skip(1).step_by(2).find_map(|quoted| {
        let words: Vec<&str> = quoted.split(' ').collect();
        match words[..] {
            ["sdtd", "deploy", "--reinitialize" | "--delete-data", _] => Some(words[1..].join(" ")),
            ["sdtd", "replace", host] => Some(format!("deploy --replace {host}")),
            ["sdtd", "start"] => Some("start".to_owned()),
            ["--accept-unavailable"] => Some("deploy --accept-unavailable".to_owned()),
            _ => None,
        }
    })?;
    parse(&format!("$ {line}")).pop()
}

/// Returns the cause of a refused deploy, and the command that its help names.
fn read_refusal(command: &Command, output: &str) -> Option<(String, Command)> {
    let (before, after) = output.strip_prefix("exit 6: ")?.split_once("\n  help: ")?;
    let cause = before
        .lines()
        .rfind(|line| !line.starts_with(' '))?
        .to_owned();
    let help = after.lines().next()?;
    let is_deploy = matches!(command.line.as_str(), "deploy" | "plan");
    Some((cause, advised_command(help).filter(|_| is_deploy)?))
}

#[test]
fn the_command_that_a_refusal_names_removes_its_cause() {
    let mut followed = 0;
    for path in list_files(&project_path("tests/scenarios/cases"), "txt") {
        let scenario = std::fs::read_to_string(&path).unwrap();
        let mut helps = scenario.lines().filter(|line| line.contains("help: "));
        if !helps.any(|help| advised_command(help).is_some()) {
            continue;
        }

        with_paused_time(async {
            let mut simulator = Simulator::new();
            for command in parse(&scenario) {
                let output = commands::run(&mut simulator, &command).await;
                let Some((cause, advised)) = read_refusal(&command, &output) else {
                    continue;
                };

                let before = Checkpoint::of(&simulator);
                let result = commands::run(&mut simulator, &advised).await;
                assert!(
                    !result.contains(&cause) && !result.starts_with("exit 2"),
                    "{}: after\n{output}\n`{}` ends with\n{result}",
                    path.display(),
                    advised.line
                );
                before.restore(&simulator);
                followed += 1;
            }
        });
    }
    assert!(followed >= 5, "only {followed} refusals were followed");
}
