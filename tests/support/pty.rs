//! Runs sdtd on a pseudo-terminal, to test its prompts.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::cli::{Cli, CommandOutput, RunningCommand};
use super::dashboard::wait_for;

/// The timeout of a script on a pseudo-terminal, in seconds.
const SCRIPT_TIMEOUT: u64 = 600;

/// Runs sdtd on a pseudo-terminal (with util-linux's `script`), and types an answer.
pub fn in_terminal(home: &Path, arguments: &[&str], answer: &str) -> CommandOutput {
    // The prompt is usually shown by then. If not, the terminal buffers the input.
    let wait_for_prompt = || std::thread::sleep(Duration::from_millis(700));
    answer_after(home, arguments, answer, wait_for_prompt)
}

/// Like `in_terminal`, but types the answer after `before_typing` has returned.
pub fn answer_after(
    home: &Path,
    arguments: &[&str],
    answer: &str,
    before_typing: impl FnOnce(),
) -> CommandOutput {
    let quoted = arguments.iter().map(|argument| format!("'{argument}'"));
    let line = format!(
        "{} {}",
        crate::support::cli::sdtd_path(),
        quoted.collect::<Vec<_>>().join(" ")
    );
    let mut command = Command::new("script");
    command
        .args(["-qec", &line, "/dev/null"])
        .current_dir(home)
        .env("SDTD_HOME", home)
        .env("XDG_RUNTIME_DIR", home)
        .env_remove("SDTD_INVENTORY")
        .stdin(Stdio::piped());

    let mut running = RunningCommand::start(&mut command);
    let mut keyboard = running.take_stdin();
    before_typing();
    let _ = keyboard.write_all(format!("{answer}\n").as_bytes());
    let _ = keyboard.flush();

    // Keep stdin open until the end, because closing it ends the terminal.
    let output = running.wait(120);
    drop(keyboard);
    output
}

/// Runs a shell script with sdtd on a pseudo-terminal, and types these keys at its prompts for
/// sudo's password. Fails unless there are as many prompts as answers.
#[track_caller]
pub fn with_sudo_answers(cli: &Cli, script: &str, answers: &[&str]) -> CommandOutput {
    let mut command = cli.shell("exec script -qec \"$SCRIPT\" /dev/null");
    command.env("SCRIPT", script).stdin(Stdio::piped());
    let mut running = RunningCommand::start(&mut command);
    let mut keyboard = running.take_stdin();

    let mut typed = 0;
    while !running.has_exited() && running.elapsed() < Duration::from_secs(SCRIPT_TIMEOUT) {
        // sdtd switches the echo off just after it has printed the prompt.
        let screen = running.stdout_so_far();
        std::thread::sleep(Duration::from_millis(300));
        if screen.matches("sudo password for").count() > typed {
            let keys = answers.get(typed);
            let keys = keys.unwrap_or_else(|| panic!("{script}\n{screen}\none prompt too many"));
            keyboard.write_all(keys.as_bytes()).unwrap();
            typed += 1;
        }
    }

    let output = running.wait(SCRIPT_TIMEOUT);
    assert_eq!(typed, answers.len(), "{output}\ntoo few prompts");
    output
}

/// Runs a shell script on a pseudo-terminal. For each pair of `dialog` it waits until the text is
/// printed, and then types the keys.
#[track_caller]
pub fn converse(cli: &Cli, script: &str, dialog: &[(&str, &str)]) -> CommandOutput {
    let mut command = cli.shell("exec script -qec \"stty rows 40 cols 160; $SCRIPT\" /dev/null");
    command.env("SCRIPT", script).env("TERM", "xterm");
    let mut running = RunningCommand::start(command.stdin(Stdio::piped()));
    let mut keyboard = running.take_stdin();

    let mut seen = 0;
    for (text, keys) in dialog {
        seen = wait_for(text, 240, || {
            let screen = running.stdout_so_far();
            let found = screen.get(seen..).and_then(|new| new.find(text));
            found.map(|at| seen + at + text.len()).ok_or(screen)
        });
        // A program may change the terminal's mode after its prompt, and drop earlier input.
        std::thread::sleep(Duration::from_secs(1));
        keyboard.write_all(keys.as_bytes()).unwrap();
    }
    running.wait(SCRIPT_TIMEOUT)
}
