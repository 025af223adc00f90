//! The text of `--help`: commands in groups, and examples below each command.
//!
//! A command's summary is the first paragraph of its doc comment. Its group is in
//! [`COMMAND_GROUPS`], and its examples are in `docs/include/command-examples.txt`. Tests fail if
//! one of them is missing.

use std::fmt::Write as _;

use clap::builder::{StyledStr, Styles};
use clap::{Arg, Command};

use crate::exit_code::{EXIT_CODES, FAILURE_KINDS, exit_code, meaning};

/// The headings of `sdtd --help` with their commands, in the order in which a new user needs them.
const COMMAND_GROUPS: [(&str, &[&str]); 8] = [
    (
        "Set up a cluster",
        &["init", "check", "plan", "deploy", "destroy"],
    ),
    (
        "Look at it",
        &[
            "status",
            "top",
            "dashboard",
            "watch",
            "logs",
            "diagram",
            "report",
        ],
    ),
    (
        "Use it",
        &[
            "topics", "produce", "consume", "groups", "jobs", "shell", "connect",
        ],
    ),
    (
        "Change it",
        &[
            "scale",
            "rebalance",
            "upgrade",
            "migrate",
            "rollback",
            "start",
            "stop",
            "restart",
            "maintain",
        ],
    ),
    (
        "Protect it",
        &["security", "users", "secret", "backup", "restore"],
    ),
    ("Test it", &["verify", "drill", "bench"]),
    (
        "Find and fix problems",
        &[
            "explain",
            "history",
            "exec",
            "replace",
            "unlock",
            "disconnect",
            "support",
        ],
    ),
    (
        "Tools",
        &[
            "bundle",
            "lock-requirements",
            "service",
            "completions",
            "schema",
        ],
    ),
];

/// The examples name services, which no file in `src/` may do.
const EXAMPLES: &str = include_str!("../../docs/include/command-examples.txt");

const MORE_OPTIONS: &str = "`sdtd --help` lists more options, and the exit codes.";
const NEXT_STEPS: &str = "\
`sdtd COMMAND --help` explains a command, with examples.
`sdtd --version` prints the version. New here? Begin with `sdtd init`.";

/// The width beyond which help is wrapped even on a wide terminal.
const MAX_WIDTH: usize = 100;

/// Returns the command line of `sdtd` with groups and examples in its help.
pub(crate) fn add_help(root: Command) -> Command {
    // clap has no groups of subcommands, so we list them ourselves.
    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{}{{after-help}}",
        format_groups(&root).trim_end()
    );

    // In its long help, clap spends up to five lines on an option. The global ones would push all
    // else off the screen, so they are hidden there, and appended in the form of the short help.
    let options = || root.get_arguments().cloned();
    let common_options = format_options(options());
    let all_options = format_options(options().map(|option| option.hide_short_help(false)));

    root.max_term_width(MAX_WIDTH)
        .help_template(template)
        .after_help(format!("{common_options}\n{MORE_OPTIONS}\n{NEXT_STEPS}"))
        .after_long_help(format!("{all_options}\n{EXIT_CODES}\n\n{NEXT_STEPS}"))
        .mut_args(|option| option.hide_long_help(true))
        .mut_subcommands(|command| add_command_help(command, "", &all_options))
}

fn format_groups(root: &Command) -> String {
    let styles = Styles::default();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let names = COMMAND_GROUPS.iter().flat_map(|(_, names)| *names);
    let width = names.map(|name| name.len()).max().unwrap_or_default();

    let mut text = String::new();
    for (heading, names) in COMMAND_GROUPS {
        let _ = writeln!(text, "{header}{heading}:{header:#}");
        for name in names {
            let summary = summary_of(root, name);
            let _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {summary}");
        }
        text.push('\n');
    }
    text
}

fn summary_of(parent: &Command, name: &str) -> String {
    parent
        .find_subcommand(name)
        .and_then(Command::get_about)
        .map(StyledStr::to_string)
        .unwrap_or_default()
}

fn format_options(options: impl Iterator<Item = Arg>) -> String {
    let rendered = Command::new("sdtd")
        .args(options)
        .disable_help_flag(true)
        .max_term_width(MAX_WIDTH)
        .help_template("{all-args}")
        .render_help();
    rendered.ansi().to_string()
}

/// Adds the examples and the global options to the help of a command and its subcommands.
/// `parent` is empty for top-level commands.
pub(crate) fn add_command_help(command: Command, parent: &str, global_options: &str) -> Command {
    let path = format!("{parent}{}", command.get_name());
    let command = command
        .mut_subcommands(|inner| add_command_help(inner, &format!("{path} "), global_options));

    let lines = example_lines(&path);
    if lines.is_empty() {
        return command.after_long_help(global_options.to_owned());
    }
    let examples = format_examples(&lines);
    command
        .after_long_help(format!("{global_options}\n{examples}"))
        .after_help(examples)
}

fn format_examples(lines: &[&str]) -> String {
    let styles = Styles::default();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let mut text = format!("{header}Examples:{header:#}");
    for line in lines {
        let _ = if line.starts_with('#') {
            write!(text, "\n  {line}")
        } else {
            write!(text, "\n  {literal}{line}{literal:#}")
        };
    }
    text
}

/// Returns the comments and command lines of the examples for a command such as `topics create`.
fn example_lines(path: &str) -> Vec<&'static str> {
    let heading = format!("[{path}]");
    EXAMPLES
        .lines()
        .skip_while(|line| *line != heading)
        .skip(1)
        .take_while(|line| !line.is_empty())
        .collect()
}

const REFERENCE_HEAD: &str = "\
# Commands

<!-- Generated by `sdtd reference commands`; a test checks that it is up to date. -->

Name the inventory with `-i FILE`. Otherwise sdtd uses `$SDTD_INVENTORY`, `./inventory.yaml`, or the
one that was deployed last. `sdtd COMMAND --help` explains every option.
[The guides](../README.md#guides) show how to do each task.
Scripts can rely on the [exit codes](exit-codes.md).
";

/// Returns the reference of all commands as Markdown: their groups, summaries and examples.
pub(crate) fn command_reference(root: &Command) -> String {
    let mut text = REFERENCE_HEAD.to_owned();
    for (heading, names) in COMMAND_GROUPS {
        let _ = writeln!(
            text,
            "\n## {heading}\n\n| command | what it does |\n|---|---|"
        );
        for name in names {
            let summary = summary_of(root, name);
            let _ = writeln!(text, "| [`sdtd {name}`](#sdtd-{name}) | {summary}. |");
        }
    }

    text.push_str("\n## Subcommands and examples\n");
    for name in COMMAND_GROUPS.iter().flat_map(|(_, names)| *names) {
        let _ = writeln!(text, "\n### `sdtd {name}`\n");
        if let Some(command) = root.find_subcommand(name).filter(|c| c.has_subcommands()) {
            for inner in command.get_subcommands().map(Command::get_name) {
                let _ = writeln!(text, "- `{inner}`: {}.", summary_of(command, inner));
            }
            text.push('\n');
        }
        let _ = writeln!(text, "```sh\n{}\n```", example_lines(name).join("\n"));
    }
    text
}

/// Returns the reference of all exit codes as Markdown.
pub(crate) fn exit_code_reference() -> String {
    let mut text = "\
# Exit codes

<!-- Generated by `sdtd reference exit-codes`; a test checks that it is up to date. -->

All commands use the same exit codes. The message of a failure also has an [error code](errors.md),
which names its cause.

| exit code | meaning |
|---|---|
| 0 | done |
"
    .to_owned();
    for kind in FAILURE_KINDS {
        let _ = writeln!(text, "| {} | {} |", exit_code(kind), meaning(kind));
    }
    text
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    fn sdtd() -> Command {
        add_help(Cli::command())
    }

    fn visible_commands() -> Vec<String> {
        sdtd()
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
            .map(|command| command.get_name().to_owned())
            .collect()
    }

    /// Returns what a command line such as `sdtd plan -h` prints.
    fn help_of(line: &str) -> String {
        let shown = sdtd().try_get_matches_from(line.split(' ')).unwrap_err();
        assert_eq!(shown.kind(), clap::error::ErrorKind::DisplayHelp);
        shown.to_string()
    }

    /// Splits a command line as a shell does, as far as the examples need it.
    fn split_arguments(line: &str) -> Vec<&str> {
        let mut arguments = Vec::new();
        for (index, part) in line.split('\'').enumerate() {
            if index % 2 == 1 {
                arguments.push(part);
            } else {
                arguments.extend(part.split_whitespace());
            }
        }
        arguments
            .into_iter()
            .take_while(|word| *word != ">")
            .collect()
    }

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let mut grouped: Vec<&str> = COMMAND_GROUPS
            .iter()
            .flat_map(|group| group.1)
            .copied()
            .collect();
        let mut commands = visible_commands();
        grouped.sort_unstable();
        commands.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn every_command_has_two_or_three_examples_in_its_help() {
        for name in visible_commands() {
            for option in ["-h", "--help"] {
                let help = help_of(&format!("sdtd {name} {option}"));
                let (_, examples) = help.split_once("Examples:").unwrap_or_default();
                let count = examples.matches("\n  sdtd ").count();
                assert!(
                    (2..=3).contains(&count),
                    "`sdtd {name}` has {count} examples"
                );
            }
        }
    }

    #[test]
    fn every_example_parses_and_is_shown_by_its_command() {
        let mut path = "";
        for line in EXAMPLES.lines().skip_while(|line| !line.starts_with('[')) {
            if line.starts_with('[') {
                path = line.trim_matches(['[', ']']);
            } else if !line.is_empty() && !line.starts_with('#') {
                assert!(line.starts_with(&format!("sdtd {path}")), "[{path}] {line}");
                if let Err(error) = sdtd().try_get_matches_from(split_arguments(line)) {
                    panic!("{line}\n{error}");
                }
                assert!(help_of(&format!("sdtd {path} -h")).contains(line), "{line}");
            }
        }
    }

    #[test]
    fn every_command_summary_fits_in_80_columns() {
        let root = sdtd();
        let help = help_of("sdtd --help");
        for name in visible_commands() {
            let start = format!("  {name} ");
            let line = help.lines().find(|line| line.starts_with(&start)).unwrap();
            assert!(line.ends_with(&summary_of(&root, &name)), "{line}");
            assert!(line.chars().count() <= 80, "{line}");
        }
    }

    #[test]
    fn the_long_help_lists_every_exit_code() {
        let help = help_of("sdtd --help");
        for kind in FAILURE_KINDS {
            assert!(help.contains(&format!(" {} ", exit_code(kind))), "{kind:?}");
        }
    }

    #[test]
    fn rare_global_options_are_only_in_the_long_help() {
        for command in ["sdtd", "sdtd deploy", "sdtd topics create"] {
            let short = help_of(&format!("{command} -h"));
            assert!(
                short.contains("--yes") && !short.contains("--forks"),
                "{short}"
            );
            let long = help_of(&format!("{command} --help"));
            assert!(long.contains("--forks"), "{long}");
            assert_eq!(long.matches("--quiet").count(), 1, "{long}");
        }
    }
}
