//! The format of scenario files: comments, commands, and each command's output.
//!
//! ```text
//! # A comment stays as it is.
//! $ inventory <<EOF
//! cluster: c
//! EOF
//! $ deploy
//! done: 40 steps
//! ```

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;

use super::{Simulator, commands, with_paused_time};

/// Runs the commands of a scenario, and returns its text with their actual output.
pub fn play(scenario: &str) -> String {
    let mut outputs = Vec::new();
    with_paused_time(async {
        let mut simulator = Simulator::new();
        for command in parse(scenario) {
            let run = AssertUnwindSafe(commands::run(&mut simulator, &command));
            let Ok(output) = run.catch_unwind().await else {
                let before = render(&outputs);
                panic!("{before}\n`{}` panicked after that", command.line);
            };
            outputs.push((command, output));
        }
    });
    render(&outputs)
}

/// A command of a scenario file.
#[derive(Debug, Clone)]
pub struct Command {
    /// The comment lines above it.
    pub comments: String,
    /// Its line, without the `$ `.
    pub line: String,
    /// The text between `<<EOF` and `EOF`.
    pub heredoc: Option<String>,
}

impl Command {
    /// Splits the line into arguments; `'several words'` in quotes are one argument.
    pub fn words(&self) -> Vec<String> {
        let line = self.line.trim_end_matches("<<EOF");
        let mut words = Vec::new();
        for (n, part) in line.split('\'').enumerate() {
            if n % 2 == 1 {
                words.push(part.to_owned());
            } else {
                words.extend(part.split_whitespace().map(str::to_owned));
            }
        }
        words
    }

    /// Formats the command as it appears in the file.
    fn text(&self) -> String {
        let heredoc = self
            .heredoc
            .as_ref()
            .map(|text| format!("{text}EOF\n"))
            .unwrap_or_default();
        format!("{}$ {}\n{heredoc}", self.comments, self.line)
    }
}

/// Parses the commands of a scenario, and skips their recorded output.
pub fn parse(text: &str) -> Vec<Command> {
    let (mut commands, mut comments) = (Vec::new(), String::new());
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if let Some(command) = line.strip_prefix("$ ") {
            let heredoc = command.ends_with("<<EOF").then(|| {
                let taken = lines.by_ref().take_while(|line| *line != "EOF");
                taken.map(|line| format!("{line}\n")).collect()
            });
            let comments = std::mem::take(&mut comments);
            commands.push(Command {
                comments,
                line: command.to_owned(),
                heredoc,
            });
        } else if line.starts_with('#') {
            comments.push_str(line);
            comments.push('\n');
        }
    }
    commands
}

/// Formats a scenario from its commands and their output.
pub fn render(outputs: &[(Command, String)]) -> String {
    let mut out = String::new();
    let mut needs_blank_line = false;
    for (command, output) in outputs {
        if needs_blank_line || !(command.comments.is_empty() || out.is_empty()) {
            out.push('\n');
        }
        needs_blank_line = !output.trim().is_empty() || command.heredoc.is_some();
        out.push_str(&command.text());
        let output = output.trim_end();
        for line in output.lines() {
            out.push_str(line.trim_end());
            out.push('\n');
        }
    }
    out
}
