//! Steps as one POSIX `sh` script. What the script does is in `steps.sh`; here are only its calls.
//!
//! A script has these parts, in order:
//!
//! 1. The host's paths, as variables.
//! 2. The functions of `folders.sh`, `as_service.sh`, `ledger.sh` and `steps.sh`.
//! 3. A function for each payload, such as `text_3`, which prints the file of step 3. Payloads may
//!    be secret, so a script is never logged.
//! 4. `main`, with one call of `step` for each step.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use sdtd_facts::FOLDER_FUNCTIONS;
use sdtd_model::digest::sha256_hex;
use sdtd_model::format::shell::quote;
use sdtd_plan_model::marked_block::{marked_block_begin_line, marked_block_end_line};
use sdtd_plan_model::{FolderClaim, Step, UnitChange};

/// The shell functions that maintain a host's ledger. They expect sdtd's folder in `$state`.
pub(super) const LEDGER: &str = include_str!("ledger.sh");

/// The shell functions that run a command as a service.
pub(super) const AS_SERVICE: &str = include_str!("as_service.sh");

/// Where sdtd keeps its own files on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostStatePaths {
    /// The folder of sdtd's files about the cluster.
    pub state: String,
    /// The folder of packages that are being uploaded.
    pub incoming: String,
    /// Whether services run with pid files instead of systemd.
    pub pidfiles: bool,
}

impl HostStatePaths {
    /// Returns the path of an uploaded package that is not unpacked yet.
    #[must_use]
    pub fn package_path(&self, sha256: &str) -> String {
        format!("{}/{sha256}.part", self.incoming)
    }
}

/// Returns the shell script that runs these steps, numbered from `first`.
#[must_use]
pub fn steps_script(state_paths: &HostStatePaths, first: usize, steps: &[Step]) -> String {
    let mut text = String::new();
    let _ = writeln!(text, "state={}", quote(&state_paths.state));
    let units = if state_paths.pidfiles {
        format!("{}/units", state_paths.state)
    } else {
        String::new()
    };
    let _ = writeln!(text, "units={}", quote(&units));
    text.push_str(FOLDER_FUNCTIONS);
    text.push_str(AS_SERVICE);
    text.push_str(LEDGER);
    text.push_str(include_str!("steps.sh"));

    let mut calls = String::new();
    for (offset, step) in steps.iter().enumerate() {
        write_step_call(state_paths, first + offset, step, &mut text, &mut calls);
    }

    // All of it is read before any of it runs: nothing that runs can eat the rest of the script.
    let _ = write!(text, "main() {{\n{calls}}}\nmain </dev/null\n");
    text
}

/// Appends the shell call of one step to `calls`, and the functions that it needs to `functions`.
fn write_step_call(
    state_paths: &HostStatePaths,
    n: usize,
    step: &Step,
    functions: &mut String,
    calls: &mut String,
) {
    let call = match step {
        Step::User { name } => format!("add_user {}", quote(name)),
        Step::Dir {
            path,
            owner,
            mode,
            claim,
        } => {
            format!(
                "make_dir {} {} {} {}",
                quote(path),
                quote_owner(owner),
                quote(mode),
                claim_argument(*claim)
            )
        }
        Step::File { .. } => write_file_call(n, step, functions),
        Step::Certificate {
            path, owner, pem, ..
        } => format!(
            "put_key {} {} {}",
            quote(path),
            quote_owner(owner),
            write_text_function(functions, n, pem)
        ),
        Step::Block {
            path, name, after, ..
        } => {
            let begin = marked_block_begin_line(name);
            let end = marked_block_end_line(name);
            let text = after
                .as_ref()
                .map(|text| format!("{begin}\n{text}\n{end}\n"));
            let function = write_text_function(functions, n, &text.unwrap_or_default());
            format!(
                "put_block {} {} {} {function}",
                quote(path),
                quote(&begin),
                quote(&end)
            )
        }
        Step::Sysctl { key, before, after } => {
            format!(
                "set_sysctl {} {} {}",
                quote(key),
                quote(before),
                quote(after)
            )
        }
        Step::SudoersRule { path, rule } => format!("put_sudoers {} {}", quote(path), quote(rule)),
        Step::Package { .. } => write_package_call(state_paths, n, step, functions),
        Step::Distribution {
            package,
            uploaded,
            quiet,
        } => {
            let sum = uploaded.as_deref().unwrap_or_default();
            let archive = uploaded.as_ref().map(|sum| state_paths.package_path(sum));
            let archive = archive.unwrap_or_default();
            let arguments: Vec<String> = [package.as_str(), &archive, sum]
                .into_iter()
                .chain(quiet.iter().map(String::as_str))
                .map(quote)
                .collect();
            format!("apt_install {}", arguments.join(" "))
        }
        Step::Link { path, before, to } => {
            let before = quote(before.as_deref().unwrap_or_default());
            format!("make_link {} {} {before}", quote(path), quote(to))
        }
        Step::Once {
            hook,
            marker,
            user,
            env,
            within,
            ..
        } => {
            let function = write_env_function(functions, n, env);
            format!(
                "once {} {} {within} {} {function}",
                quote(marker),
                quote_owner(user),
                quote(hook)
            )
        }
        Step::Unit { unit, to, within } => {
            format!(
                "unit {} {} {within}",
                unit_change_argument(*to),
                quote(unit)
            )
        }
        Step::Remove { path, .. } => format!("remove {}", quote(path)),
        Step::RequireEmpty { path, .. } => format!("require_empty {}", quote(path)),
        Step::RemoveEmpty { path } => format!("remove_empty {}", quote(path)),
        Step::GiveBack { path, mode, owner } => {
            format!("give_back {} {} {}", quote(path), quote(mode), quote(owner))
        }
        Step::RemoveUser { name } => format!("remove_user {}", quote(name)),
    };
    let _ = writeln!(calls, "step {n} {call}");
}

/// With the checksums, the host recognizes a file that has changed since the plan was made.
fn write_file_call(n: usize, step: &Step, functions: &mut String) -> String {
    let Step::File {
        path,
        before,
        after,
        owner,
        mode,
        ..
    } = step
    else {
        return String::new();
    };

    let function = write_text_function(functions, n, after);
    let sum_before = before
        .as_ref()
        .map_or_else(|| "-".to_owned(), |text| sha256_hex(text));
    format!(
        "put_file {} {} {} {sum_before} {} {function}",
        quote(path),
        quote_owner(owner),
        quote(mode),
        sha256_hex(after)
    )
}

fn write_package_call(
    state_paths: &HostStatePaths,
    n: usize,
    step: &Step,
    functions: &mut String,
) -> String {
    let Step::Package {
        sha256,
        store,
        strip,
        gzip,
        owner,
        tools,
        links,
        private,
        ..
    } = step
    else {
        return String::new();
    };

    let function = write_tools_function(functions, n, tools, links, *private);
    let gzip = if *gzip { "yes" } else { "''" };
    format!(
        "unpack {} {} {} {strip} {gzip} {} {function}",
        quote(&state_paths.package_path(sha256)),
        quote(sha256),
        quote(store),
        quote_owner(owner)
    )
}

fn quote_owner(owner: &Option<String>) -> String {
    quote(owner.as_deref().unwrap_or_default())
}

/// Returns the word that `make_dir` in `steps.sh` takes.
fn claim_argument(claim: FolderClaim) -> &'static str {
    match claim {
        FolderClaim::Folder => "folder",
        FolderClaim::Tree => "tree",
        FolderClaim::Borrowed => "borrowed",
        FolderClaim::Internal => "internal",
    }
}

fn unit_change_argument(change: UnitChange) -> &'static str {
    match change {
        UnitChange::Start => "start",
        UnitChange::Stop => "stop",
        UnitChange::Restart => "restart",
        UnitChange::Reload => "reload",
        UnitChange::Adopt => "adopt",
        UnitChange::Enable => "enable",
        UnitChange::Disable => "disable",
    }
}

/// Appends a shell function that prints a text exactly, and returns the function's name.
fn write_text_function(functions: &mut String, n: usize, text: &str) -> String {
    let _ = writeln!(functions, "text_{n}() {{\n{}}}", print_command(text));
    format!("text_{n}")
}

/// Appends a shell function that exports variables, and returns the function's name.
fn write_env_function(functions: &mut String, n: usize, env: &BTreeMap<String, String>) -> String {
    // A function can't be empty, hence the `:`.
    let _ = writeln!(functions, "env_{n}() {{\n:");
    for (key, value) in env {
        let _ = writeln!(functions, "export {key}={}", quote(value));
    }
    functions.push_str("}\n");
    format!("env_{n}")
}

/// Appends a shell function that writes tool scripts and links into a package's folder, and returns the
/// function's name. With `private` it first makes the folder owner-only.
fn write_tools_function(
    functions: &mut String,
    n: usize,
    tools: &BTreeMap<String, String>,
    links: &BTreeMap<String, String>,
    private: bool,
) -> String {
    let close = if private {
        "chmod -R go-rwx \"$1\" || return 1"
    } else {
        ":"
    };
    let _ = writeln!(functions, "tools_{n}() {{\n{close}");
    for (path, text) in tools {
        let (end, body) = here_document(text);
        let _ = writeln!(
            functions,
            "tool \"$1\"/{} <<'{end}' || return 1\n{body}{end}",
            quote(path)
        );
    }
    for (path, target) in links {
        let _ = writeln!(
            functions,
            "tool_link \"$1\"/{} {} || return 1",
            quote(path),
            quote(target)
        );
    }
    functions.push_str("}\n");
    format!("tools_{n}")
}

/// Returns a shell command that prints a text exactly, with or without a final newline.
fn print_command(text: &str) -> String {
    if text.is_empty() {
        return ":\n".to_owned();
    }
    // A here-document always ends with a newline.
    if !text.ends_with('\n') {
        return format!("printf '%s' {}\n", quote(text));
    }
    let (end, body) = here_document(text);
    format!("cat <<'{end}'\n{body}{end}\n")
}

/// Returns a delimiter that is no line of the text, and the body of a here-document.
fn here_document(text: &str) -> (String, String) {
    let mut end = "SDTD_END".to_owned();
    while text.lines().any(|line| line == end) {
        end.push('_');
    }

    let newline = if text.is_empty() || text.ends_with('\n') {
        ""
    } else {
        "\n"
    };
    (end, format!("{text}{newline}"))
}
