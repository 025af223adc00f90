//! Checks hooks and other shell scripts without running them: by the shell's parser, and by
//! ShellCheck if it is installed.

use std::io::{Seek, Write};
use std::process::{Command, Output};

use tracing::debug;

use sdtd_catalog::hook_environment::{HOOK_VARIABLES, members_variable, port_variable};
use sdtd_inventory::Finding;
use sdtd_model::error_code::ErrorCode;
use sdtd_plan::is_hook_path;

use super::descriptor_shape::suggest_name;
use super::folder_check::{FolderCheck, span_in_line, span_of_text};

/// Reports hook scripts that lack a `#!` line, have shell errors, or use `SDTD_*` variables that
/// hooks don't get.
pub(super) fn check_hooks(check: &mut FolderCheck<'_>) {
    let mut variables: Vec<String> = HOOK_VARIABLES
        .iter()
        .map(|variable| variable.name.to_owned())
        .collect();
    variables.retain(|name| !name.contains('<'));
    for (name, role) in &check.folder.descriptor.roles {
        variables.push(members_variable(name.as_str()));
        variables.extend(role.ports.keys().map(|port| port_variable(port)));
    }
    let variables: Vec<&str> = variables.iter().map(String::as_str).collect();

    for (path, text) in check
        .folder
        .text_files()
        .filter(|(path, _)| is_hook_path(path))
    {
        let mut findings = find_shell_mistakes(text);
        if !text.starts_with("#!") && check.entries.iter().any(|entry| entry.text() == Some(path)) {
            let finding = Finding::error(
                ErrorCode::ScriptInvalid,
                span_in_line(text, 1, ""),
                "the hook does not say which program runs it",
            );
            findings.push(finding.with_help("begin it with the line `#!/bin/sh`"));
        }

        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        for name in words.filter(|word| word.starts_with("SDTD_") && !variables.contains(word)) {
            let finding = Finding::error(
                ErrorCode::ScriptInvalid,
                span_of_text(text, name),
                format!("hooks get no variable `{name}`"),
            );
            findings.push(finding.with_help(suggest_name(name, &variables)));
        }
        for finding in findings {
            check.report(path, finding);
        }
    }
}

/// Returns a script's syntax error, or else ShellCheck's warnings. Only scripts for `sh` and `bash`
/// are checked, and a checker that is not installed is skipped.
pub(super) fn find_shell_mistakes(script: &str) -> Vec<Finding> {
    let interpreter = script
        .lines()
        .next()
        .and_then(|line| line.strip_prefix("#!"));
    let Some(shell) = interpreter
        .unwrap_or_default()
        .split(['/', ' '])
        .find(|word| ["sh", "bash"].contains(word))
    else {
        return Vec::new();
    };

    if script.contains("\r\n") {
        let finding = Finding::error(
            ErrorCode::ScriptInvalid,
            span_in_line(script, 1, ""),
            "the script has Windows line endings",
        );
        return vec![finding.with_help("save it with Unix line endings")];
    }

    if let Ok(output) = run_with_input(shell, &["-n"], script)
        && !output.status.success()
    {
        // `sh: 3: Syntax error: …` or `bash: line 3: syntax error …`
        let message = String::from_utf8_lossy(&output.stderr);
        let mut parts = message
            .lines()
            .next()
            .unwrap_or_default()
            .splitn(3, ": ")
            .skip(1);
        let line = parts
            .next()
            .and_then(|part| part.trim_start_matches("line ").parse().ok());
        let finding = Finding::error(
            ErrorCode::ScriptInvalid,
            span_in_line(script, line.unwrap_or(1), ""),
            parts.next().unwrap_or(&message),
        );
        return vec![
            finding.with_help(format!("`{shell}` can't parse the script up to this line")),
        ];
    }
    run_shellcheck(script)
}

fn run_shellcheck(script: &str) -> Vec<Finding> {
    // SC2154 warns of unassigned variables, which hooks often get from a sourced file.
    let options = [
        "--format=gcc",
        "--severity=warning",
        "--exclude=SC1090,SC2154",
        "-",
    ];
    let Ok(output) = run_with_input("shellcheck", &options, script) else {
        return Vec::new();
    };

    let mut findings = Vec::new();
    for message in String::from_utf8_lossy(&output.stdout).lines() {
        if let [_, line, _, _, cause] = message.splitn(5, ':').collect::<Vec<_>>()[..] {
            let finding = Finding::warning(
                ErrorCode::ScriptInvalid,
                span_in_line(script, line.parse().unwrap_or(1), ""),
                cause.trim(),
            );
            findings.push(
                finding.with_help(
                    "correct it, or write `# shellcheck disable=CODE` on the line before",
                ),
            );
        }
    }
    findings
}

fn run_with_input(program: &str, arguments: &[&str], input: &str) -> std::io::Result<Output> {
    let mut file = tempfile::tempfile()?;
    file.write_all(input.as_bytes())?;
    file.rewind()?;
    Command::new(program)
        .args(arguments)
        .stdin(file)
        .output()
        .inspect_err(|error| debug!(program, %error, "could not run a checker of scripts"))
}
