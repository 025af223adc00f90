//! Runs sdtd on a pseudo-terminal, to test its prompts.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::cli::{CommandOutput, RunningCommand};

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
        env!("CARGO_BIN_EXE_sdtd"),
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
