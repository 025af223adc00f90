//! Renders steps as one POSIX `sh` script. `steps.sh` has the logic; this module writes the calls.
//!
//! A script has these parts, in order:
//!
//! 1. The host's paths, as variables.
//! 2. The functions of `folders.sh`, `as_service.sh`, `sync.sh`, `ledger.sh` and `steps.sh`.
//! 3. A function for each payload, such as `text_3`, which prints the file of step 3. Payloads may
//!    be secret, so a script is never logged. They are encoded, so the shell never parses them.
//! 4. `main`, with one call of `step` for each step. Steps that share their syncs form a group
//!    ([`sync_groups`]), whose claims and file contents are written ahead of its steps.
//!
//! Paths and names may come from a host's own files. A step fails without running if one of them
//! could be taken for an option, or for two entries of the ledger ([`find_invalid_operand`]).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use sdtd_facts::{FOLDER_FUNCTIONS, is_garbled};
use sdtd_model::digest::sha256_hex;
use sdtd_model::format::shell::{export_command, print_command, quote};
use sdtd_plan_model::{
    FolderClaim, Step, UnitChange, marked_block_begin_line, marked_block_end_line,
};

/// The shell functions that maintain a host's ledger. They expect sdtd's folder in `$state`.
pub(super) const LEDGER_FUNCTIONS: &str =
    concat!(include_str!("sync.sh"), include_str!("ledger.sh"));

/// The shell functions that run a command as a service.
pub(super) const AS_SERVICE_FUNCTIONS: &str = include_str!("as_service.sh");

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
    text.push_str(AS_SERVICE_FUNCTIONS);
    text.push_str(LEDGER_FUNCTIONS);
    text.push_str(include_str!("steps.sh"));
    if steps
        .iter()
        .any(|step| matches!(step, Step::MoveData { .. }))
    {
        text.push_str(include_str!("move_data.sh"));
    }

    let valid_count = steps
        .iter()
        .take_while(|step| find_invalid_operand(step).is_none())
        .count();
    let (steps, refused) = steps.split_at(valid_count);

    let mut calls = String::new();
    let mut n = first;
    for group in sync_groups(steps) {
        write_claims_ahead(group, &mut calls);
        for (index, step) in group.iter().enumerate() {
            let follows_file = index > 0 && file_to_stage(&group[index - 1]).is_some();
            if !follows_file {
                write_staging_ahead(n, &group[index..], &mut calls);
            }

            let call = step_call(state_paths, n, step, &mut text);
            let is_last = index + 1 == group.len();
            let wrapper = if is_last { "committing " } else { "" };
            let _ = writeln!(calls, "step {n} {wrapper}{call}");
            n += 1;
        }
    }
    if let Some(operand) = refused.first().and_then(find_invalid_operand) {
        let shown = quote(&format!("{operand:?}"));
        let _ = writeln!(calls, "step {n} refuse_operand {shown}");
    }

    // The script arrives on stdin. With `main`, the shell reads all of it before any step runs, so
    // no command can consume the rest of the script.
    let _ = write!(text, "main() {{\n{calls}}}\nmain </dev/null\n");
    text
}

/// Returns a path, name or mode of a step that begins with a dash, or has a line break or a NUL.
///
/// The functions of `steps.sh` pass these to commands without `--`, and keep them in lists of lines.
/// What the plan saw on the host is only compared, and may be anything.
fn find_invalid_operand(step: &Step) -> Option<&String> {
    let operands: Vec<&String> = match step {
        Step::User { name } | Step::RemoveUser { name } => vec![name],
        Step::Dir {
            path, owner, mode, ..
        }
        | Step::File {
            path, owner, mode, ..
        } => [path, mode].into_iter().chain(owner).collect(),
        Step::Certificate { path, owner, .. } => [path].into_iter().chain(owner).collect(),
        Step::Block { path, name, .. } => vec![path, name],
        Step::Sysctl { key, .. } => vec![key],
        Step::Package {
            sha256,
            store,
            owner,
            links,
            ..
        } => {
            let names = [sha256, store].into_iter().chain(owner);
            names.chain(links.values()).collect()
        }
        Step::Distribution {
            package,
            uploaded,
            quiet,
        } => [package].into_iter().chain(uploaded).chain(quiet).collect(),
        Step::Link { path, to, .. } => vec![path, to],
        Step::Once {
            hook, marker, user, ..
        } => [hook, marker].into_iter().chain(user).collect(),
        Step::Unit { unit, .. } => vec![unit],
        Step::MoveData {
            from,
            to,
            marker,
            user,
            ..
        } => [from, to, marker].into_iter().chain(user).collect(),
        Step::GiveBack { path, mode, owner } => vec![path, mode, owner],
        Step::Remove { path, .. }
        | Step::RequireEmpty { path, .. }
        | Step::SetAside { path }
        | Step::RemoveEmpty { path } => vec![path],
    };

    // A removal claims nothing, so it can delete a file with a line break in its name.
    let is_removal = matches!(step, Step::Remove { .. });
    let is_invalid = |text: &&String| {
        text.starts_with('-') || text.contains('\0') || (text.contains('\n') && !is_removal)
    };
    operands.into_iter().find(is_invalid)
}

/// Splits steps into the groups that become durable together: consecutive steps that create
/// different things, or that remove things. Every other step is a group by itself.
///
/// After a power cut, all groups before the interrupted one are complete.
#[must_use]
pub fn sync_groups(steps: &[Step]) -> Vec<&[Step]> {
    let is_removal = |step: &Step| {
        matches!(
            step,
            Step::Remove { .. }
                | Step::RemoveEmpty { .. }
                | Step::GiveBack { .. }
                | Step::RemoveUser { .. }
        )
    };

    let mut groups = Vec::new();
    let mut rest = steps;
    while let Some(first) = rest.first() {
        let mut names = BTreeSet::new();
        let members = rest.iter().take_while(|step| {
            if is_removal(first) {
                is_removal(step)
            } else {
                created_name(step).is_some_and(|name| names.insert(name))
            }
        });
        let (group, after) = rest.split_at(members.count().max(1));
        groups.push(group);
        rest = after;
    }
    groups
}

/// Returns the user or the path that a step creates or replaces.
fn created_name(step: &Step) -> Option<&str> {
    match step {
        // Writing a new ledger would discard the claims that were written ahead for the group.
        Step::File { path, .. } if path.ends_with("/ledger") => None,
        Step::User { name } => Some(name),
        Step::Dir { path, .. }
        | Step::File { path, .. }
        | Step::Certificate { path, .. }
        | Step::Link { path, .. } => Some(path),
        _ => None,
    }
}

/// Appends the calls that claim all that a group creates, with a single sync.
fn write_claims_ahead(group: &[Step], calls: &mut String) {
    if group.len() < 2 || created_name(&group[0]).is_none() {
        return;
    }
    for step in group {
        let function = match step {
            Step::User { .. } => "add_user_claim".to_owned(),
            Step::Dir { claim, .. } => match claim {
                // The step writes this claim itself, with the owner and mode that it finds.
                FolderClaim::Borrowed => continue,
                _ => format!("add_path_claims {}", claim_argument(*claim)),
            },
            _ => "add_path_claims file".to_owned(),
        };
        let name = quote(created_name(step).unwrap_or_default());
        let _ = writeln!(calls, "ahead {function} {name}");
    }
    calls.push_str("ahead write_claims\n");
}

/// Appends the calls that stage the files at the beginning of `steps`, with a single sync. `first`
/// is the number of the first step.
fn write_staging_ahead(first: usize, steps: &[Step], calls: &mut String) {
    let files: Vec<String> = steps.iter().map_while(file_to_stage).collect();
    if files.len() < 2 {
        return;
    }
    for (n, arguments) in (first..).zip(files) {
        let _ = writeln!(calls, "ahead stage_file {arguments} text_{n}");
    }
    calls.push_str("ahead sync_staged_files\n");
}

/// Returns the path, owner and mode of the file that a step writes, as words for the shell.
fn file_to_stage(step: &Step) -> Option<String> {
    let (path, owner, mode) = match step {
        Step::File {
            path, owner, mode, ..
        } => (path, owner, mode.as_str()),
        Step::Certificate { path, owner, .. } => (path, owner, "0600"),
        _ => return None,
    };
    Some([quote(path), quote_owner(owner), quote(mode)].join(" "))
}

/// Returns the shell call of one step, and appends the functions that it needs to `functions`.
fn step_call(
    state_paths: &HostStatePaths,
    n: usize,
    step: &Step,
    functions: &mut String,
) -> String {
    match step {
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
                "change_unit {} {} {within}",
                unit_change_argument(*to),
                quote(unit)
            )
        }
        Step::Remove { path, .. } => format!("remove {}", quote(path)),
        Step::RequireEmpty { path, .. } => format!("require_empty {}", quote(path)),
        Step::SetAside { path } => format!("set_aside {}", quote(path)),
        Step::MoveData {
            from,
            to,
            marker,
            user,
            ..
        } => {
            let [from, to, marker] = [from, to, marker].map(|path| quote(path));
            format!("move_data {from} {to} {marker} {}", quote_owner(user))
        }
        Step::RemoveEmpty { path } => format!("remove_empty {}", quote(path)),
        Step::GiveBack { path, mode, owner } => {
            format!("give_back {} {} {}", quote(path), quote(mode), quote(owner))
        }
        Step::RemoveUser { name } => format!("remove_user {}", quote(name)),
    }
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
    let sum_before = match before {
        None => "-".to_owned(),
        // The exact bytes of a garbled file are unknown, so it has no checksum.
        Some(text) if is_garbled(text) => "any".to_owned(),
        Some(text) => sha256_hex(text),
    };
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

/// Returns the `kind` argument of `make_dir` in `steps.sh`.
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
    let _ = writeln!(functions, "text_{n}() {}", print_command(text));
    format!("text_{n}")
}

/// Appends a shell function that exports variables, and returns the function's name.
fn write_env_function(functions: &mut String, n: usize, env: &BTreeMap<String, String>) -> String {
    // A function can't be empty, hence the `:`.
    let _ = writeln!(functions, "env_{n}() {{\n:");
    for (key, value) in env {
        let _ = writeln!(functions, "{}", export_command(key, value));
    }
    functions.push_str("}\n");
    format!("env_{n}")
}

/// Appends a shell function that writes tool scripts and links into a package's folder, and returns
/// the function's name. With `private` it first makes the folder owner-only.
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
        let _ = writeln!(
            functions,
            "{} | add_tool \"$1\"/{} || return 1",
            print_command(text),
            quote(path)
        );
    }
    for (path, target) in links {
        let _ = writeln!(
            functions,
            "add_tool_link \"$1\"/{} {} || return 1",
            quote(path),
            quote(target)
        );
    }
    functions.push_str("}\n");
    format!("tools_{n}")
}
