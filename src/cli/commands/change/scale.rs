//! `sdtd scale`: changes the number of a role's members in the inventory and in the cluster.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, FromArgMatches, value_parser};

use crate::failure::{CommandFailure, FailureKind};
use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::CountRule;
use sdtd_inventory::edit::{EditError, list_names, set_list, set_scalar};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_run::prepare::{Request, RequestedAction};

use crate::cli::args::data_moves::{ReplicasArg, ThrottleArg, data_move_options};
use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::roll::RollArgs;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::{RequestedChange, apply_request};
use crate::cli::context::host_selection::{hosts_after_scaling, parse_hosts};
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::inventory_edit::open_with_edit;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;

/// Prefix of the argument IDs of `--brokers` and other flags that service descriptors define.
const COUNT_FLAG_PREFIX: &str = "scale ";

#[derive(Debug, Args)]
pub struct ScaleArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    #[command(flatten)]
    counts: RoleCounts,
    /// Number of members of a role (may be repeated).
    #[arg(long, value_name = "SERVICE.ROLE=N")]
    role: Vec<String>,
    /// Hosts for the new members, one each; only with a single role.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    on: Vec<String>,
    #[command(flatten)]
    moving: ThrottleArg,
    #[command(flatten)]
    replicas: ReplicasArg,
    #[command(flatten)]
    roll: RollArgs,
    #[command(flatten)]
    timings: TimingsArg,
}

/// The numbers of members given with flags that service descriptors define, such as `--brokers 5`.
#[derive(Debug, Default)]
struct RoleCounts(Vec<(String, u16)>);

impl Args for RoleCounts {
    /// Adds a flag such as `--brokers N` for each scalable role, unless that name is taken.
    fn augment_args(cmd: clap::Command) -> clap::Command {
        // Deferred, so that other commands don't load the descriptors for these flags.
        cmd.defer(|cmd| {
            let catalog =
                Catalog::load(&template_folders_of_command_line()).or_else(|_| Catalog::load(&[]));
            let mut flags: Vec<_> = catalog.iter().flat_map(count_flags).collect();
            let taken = common_scale_options();
            flags.retain(|(flag, _)| !taken.contains(flag));

            let to_count_option = |(flag, role): (String, String)| {
                Arg::new(format!("{COUNT_FLAG_PREFIX}{flag}"))
                    .long(flag)
                    .value_name("N")
                    .value_parser(value_parser!(u16))
                    .help(format!("Number of members of {role}"))
            };
            let args: Vec<Arg> = flags.into_iter().map(to_count_option).collect();
            cmd.args(args)
        })
    }

    fn augment_args_for_update(cmd: clap::Command) -> clap::Command {
        Self::augment_args(cmd)
    }
}

impl FromArgMatches for RoleCounts {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let read_count = |id: &clap::Id| {
            let flag = id.as_str().strip_prefix(COUNT_FLAG_PREFIX)?;
            Some((flag.to_owned(), *matches.get_one::<u16>(id.as_str())?))
        };
        Ok(Self(matches.ids().filter_map(read_count).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Lists the long options of `sdtd scale` that do not come from a service, such as `throttle`.
pub fn common_scale_options() -> Vec<String> {
    let command = ScaleArgs::augment_args(GlobalArgs::augment_args(clap::Command::new("scale")));
    let options = command
        .get_arguments()
        .filter_map(Arg::get_long)
        .chain(["help"]);
    options.map(str::to_owned).collect()
}

/// Reads `--templates`, or else `$SDTD_TEMPLATES`, before the command line is parsed.
fn template_folders_of_command_line() -> Vec<PathBuf> {
    let mut folders = Vec::new();
    let mut arguments = std::env::args_os();
    while let Some(argument) = arguments.next() {
        if argument == "--templates" {
            folders.extend(arguments.next().map(PathBuf::from));
        } else if let Some(folder) = argument.to_string_lossy().strip_prefix("--templates=") {
            folders.push(folder.into());
        }
    }
    if folders.is_empty() {
        folders.extend(std::env::var_os("SDTD_TEMPLATES").map(PathBuf::from));
    }
    folders
}

/// Lists the member count flags, each with the first `service.role` that defines it.
fn count_flags(catalog: &Catalog) -> Vec<(String, String)> {
    let mut flags: Vec<(String, String)> = Vec::new();
    for (service, folder) in catalog.iter() {
        for (role, spec) in &folder.descriptor.roles {
            let flag = spec.scale.as_ref().map(|scale| scale.option.clone());
            let new = flag.filter(|flag| !flags.iter().any(|(other, _)| other == flag));
            flags.extend(new.map(|flag| (flag, format!("{service}.{role}"))));
        }
    }
    flags
}

/// Runs `sdtd scale`. The inventory is edited only once the user agrees.
pub(crate) async fn run_scale_command(global: &GlobalArgs, args: &ScaleArgs) -> CommandResult {
    let counts = requested_counts(args)?;
    if !args.on.is_empty() {
        let [(role, count)] = &counts[..] else {
            return Err(invalid_count_error(
                "--on works with one role only: give the number for one role".to_owned(),
            )
            .into());
        };
        return scale_onto_hosts(global, args, role, *count).await;
    }

    let edit_inventory = |catalog: &Catalog, text: &str| set_counts(catalog, text, &counts);
    let (opened, edit) = open_with_edit(global, &args.inventory, edit_inventory)?;
    let run = begin_run(global, opened, "scale", UnreachablePolicy::Fatal).await?;
    let request = scale_request(args);
    let change = RequestedChange { request, edit };
    apply_request(global, run, change, &args.timings).await
}

/// Runs `sdtd scale --on`. The edit lists the role's present hosts too, so it can be made only
/// after the hosts were queried.
async fn scale_onto_hosts(
    global: &GlobalArgs,
    args: &ScaleArgs,
    role: &str,
    count: u16,
) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let Some((service, key)) = find_count_key(&opened.catalog, role) else {
        return Err(unknown_role_error(role).into());
    };
    let named = parse_hosts(&opened.loaded.cluster, &args.on)?;

    let mut run = begin_run(global, opened, "scale", UnreachablePolicy::Fatal).await?;
    let found = match hosts_after_scaling(&run.session, &service, &key, count, &named).await {
        Ok(list) => open_with_edit(global, &args.inventory, |_, text| {
            let list: Vec<&str> = list.iter().map(HostName::as_str).collect();
            set_list(text, &["services", &service, &key], &list).map_err(edit_by_hand_error)
        }),
        Err(failure) => Err(failure),
    };
    let (opened, edit) = match found {
        Ok(found) => found,
        Err(failure) => {
            return Err(run.fail(failure, "nothing was changed").await);
        }
    };

    run.session.inventory = opened.loaded.cluster;
    let request = scale_request(args);
    let change = RequestedChange { request, edit };
    apply_request(global, run, change, &args.timings).await
}

fn scale_request(args: &ScaleArgs) -> Request {
    let moves = data_move_options(&args.moving, &args.replicas);
    args.roll.request(RequestedAction::Scale(moves))
}

/// Returns the number of members for each flag or `SERVICE.ROLE` that was given.
fn requested_counts(args: &ScaleArgs) -> Result<Vec<(String, u16)>, CommandFailure> {
    let mut counts = args.counts.0.clone();
    for text in &args.role {
        let parsed = text
            .split_once('=')
            .and_then(|(role, n)| Some((role, n.parse().ok()?)));
        let Some((role, n)) = parsed else {
            return Err(invalid_count_error(format!(
                "--role {text}: write SERVICE.ROLE=N"
            )));
        };
        counts.push((role.to_owned(), n));
    }
    if counts.is_empty() {
        return Err(invalid_count_error(
            "no role to scale was given: `sdtd scale --help` lists the options, and `--role SERVICE.ROLE=N` takes any role"
                .to_owned(),
        ));
    }
    Ok(counts)
}

fn invalid_count_error(cause: String) -> CommandFailure {
    CommandFailure::from_cause(FailureKind::Usage, ErrorCode::InvalidArgument, cause)
}

/// `counts` names each role by its flag or as `SERVICE.ROLE`.
fn set_counts(
    catalog: &Catalog,
    text: &str,
    counts: &[(String, u16)],
) -> Result<String, CommandFailure> {
    let mut text = text.to_owned();
    for (role, count) in counts {
        let Some((service, key)) = find_count_key(catalog, role) else {
            return Err(unknown_role_error(role));
        };
        text = set_count(&text, &service, &key, *count)?;
    }
    Ok(text)
}

/// Returns the inventory's text with one role's new number of members.
///
/// Where the role lists its hosts, the user has chosen them, so sdtd does not choose the new ones.
/// The list grows without `--on` only if there is no choice: the role is to be on all hosts. It
/// shrinks from its end.
fn set_count(text: &str, service: &str, key: &str, count: u16) -> Result<String, CommandFailure> {
    let path = ["services", service, key];
    let Some(mut members) = list_names(text, &path) else {
        return set_scalar(text, &path, &count.to_string()).map_err(edit_by_hand_error);
    };
    let count = usize::from(count);
    let mut unused = list_names(text, &["hosts"]).unwrap_or_default();
    unused.retain(|host| !members.contains(host));

    let help = match count.checked_sub(members.len()) {
        Some(0) => return Ok(text.to_owned()),
        Some(new) if new == unused.len() => {
            members.extend(unused);
            let members: Vec<&str> = members.iter().map(String::as_str).collect();
            return set_list(text, &path, &members).map_err(edit_by_hand_error);
        }
        Some(new) if new < unused.len() => {
            let example = unused[..new].join(",");
            format!("say where the new members go, for example with `--on {example}`")
        }
        Some(new) => {
            let hosts = members.len() + unused.len();
            let cause = format!("{count} members need {count} hosts, but there are {hosts}");
            let help = format!(
                "add {} more under `hosts:`, then run the same command again",
                new - unused.len()
            );
            let problem = Problem::new(ErrorCode::InvalidArgument, cause).with_help(help);
            return Err(CommandFailure::new(FailureKind::Usage, problem));
        }
        None if count > 0 => {
            let staying: Vec<&str> = members[..count].iter().map(String::as_str).collect();
            return set_list(text, &path, &staying).map_err(edit_by_hand_error);
        }
        None => "write a number in place of that list".to_owned(),
    };
    let cause = format!(
        "`{}` lists its hosts, and sdtd does not choose them for you",
        path.join(".")
    );
    let problem = Problem::new(ErrorCode::InventoryNotEditable, cause).with_help(help);
    Err(CommandFailure::new(FailureKind::Usage, problem))
}

fn unknown_role_error(flag_or_role: &str) -> CommandFailure {
    let cause = format!("there is no role `{flag_or_role}` with a number of members");
    CommandFailure::from_cause(FailureKind::Usage, ErrorCode::UnknownInstance, cause)
}

fn edit_by_hand_error(error: EditError) -> CommandFailure {
    let problem = Problem::new(ErrorCode::InventoryNotEditable, error.to_string())
        .with_help("edit the inventory yourself, then run `sdtd deploy`");
    CommandFailure::new(FailureKind::Usage, problem)
}

/// Returns the service and the inventory key of the role that a flag or `SERVICE.ROLE` means.
fn find_count_key(catalog: &Catalog, flag_or_role: &str) -> Option<(String, String)> {
    for (service, folder) in catalog.iter() {
        for (role, spec) in &folder.descriptor.roles {
            let flag = spec.scale.as_ref().map(|scale| scale.option.as_str());
            let named = flag_or_role == format!("{service}.{role}");
            if (named || flag == Some(flag_or_role))
                && let CountRule::Key { name, .. } = &spec.count
            {
                return Some((service.to_string(), name.clone()));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_host_list_grows_only_to_all_hosts() {
        let text = "hosts: { a: x, b: x, c: x }\nservices: { s: { members: [b] } }\n";
        let scale_to = |count| set_count(text, "s", "members", count);
        assert_eq!(scale_to(1).unwrap(), text);
        assert_eq!(scale_to(3).unwrap(), text.replace("[b]", "[b, a, c]"));

        for (count, advice) in [(0, "write a number"), (2, "`--on a`"), (5, "add 2 more")] {
            let help = scale_to(count).unwrap_err().problems.remove(0).help;
            assert!(help.as_ref().unwrap().contains(advice), "{help:?}");
        }
    }

    #[test]
    fn explicit_host_list_shrinks_from_its_end() {
        for (before, after) in [
            (" [b, a, c] # ours\n", " [b] # ours\n"),
            (
                "\r\n  - b # old\r\n  - a # new\r\n  - c\r\n",
                "\r\n  - b # old\r\n",
            ),
            ("\n  - b\n  - a", "\n  - b"),
        ] {
            let text = |list| format!("services:\n s:\n  members:{list}");
            assert_eq!(
                set_count(&text(before), "s", "members", 1).unwrap(),
                text(after)
            );
        }
    }

    #[test]
    fn scalable_roles_resolve_by_flag_and_by_name() {
        let catalog = Catalog::load(&[]).unwrap();
        for (flag, role) in count_flags(&catalog) {
            assert_eq!(
                find_count_key(&catalog, &flag),
                find_count_key(&catalog, &role),
                "{flag}"
            );
            let (service, key) = find_count_key(&catalog, &flag).unwrap();
            let text = format!("services: {{ {service}: {{ {key}: 1 }} }}\n");
            let edited = set_counts(&catalog, &text, &[(flag, 5)]).unwrap();
            assert_eq!(edited, text.replace('1', "5"));
        }
    }
}
