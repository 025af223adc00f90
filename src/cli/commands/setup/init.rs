//! `sdtd init`: a first inventory, by a few questions on a terminal, by flags, or from an example.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use indexmap::IndexMap;

use crate::failure::{CommandFailure, FailureKind};
use crate::report::OutputResult;
use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::{CountRule, ServiceVariant};
use sdtd_inventory::nearest::quote_list;
use sdtd_inventory::{
    DraftHosts, FindingStyle, Findings, InventoryDraft, InventoryError, ReadContext, RolePlacement,
    check_inventory, parse_host_list, placement_problem, suggested_count,
};
use sdtd_model::OperatorSystem;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_model::id::{ClusterName, ServiceName};
use sdtd_model::syntax::AccountName;

use super::init_example::{example_names, write_example};
use crate::cli::args::global::GlobalArgs;
use crate::cli::context::environment::text_variables;
use crate::cli::context::inventory::{inventory_failure, load_catalog};
use crate::cli::context::inventory_edit::write_inventory;
use crate::cli::context::local_hosts::require_local_hosts;
use crate::cli::context::questions::{OptionQuestion, QuestionMode};
use crate::cli::error::usage_error;
use crate::report::{self, StatusMark, standard_output};

/// The default number of hosts on this machine: the fewest that survive the loss of one.
const DEFAULT_LOCAL_HOSTS: &str = "3";

#[derive(Debug, Args)]
pub struct InitArgs {
    /// The file to write.
    #[arg(default_value = "inventory.yaml", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// The same, as an option.
    #[arg(short = 'i', long = "inventory", value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "file")]
    inventory: Option<PathBuf>,
    /// Write an example with its instructions into the new folder NAME, instead of asking.
    #[arg(long, value_name = "NAME", value_parser = example_names(), conflicts_with_all = [
        "file", "inventory", "cluster", "hosts", "local", "user", "services", "counts", "force",
    ])]
    example: Option<String>,
    /// The cluster's name.
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Addresses of the hosts, separated by commas; `pi[1-5].local` means five, `name=address` sets the name.
    #[arg(long, value_name = "LIST", conflicts_with = "local")]
    hosts: Option<String>,
    /// Use N local hosts on this machine instead of hosts over SSH.
    #[arg(long, value_name = "N", conflicts_with = "user", hide = !cfg!(target_os = "linux"))]
    local: Option<String>,
    /// The login user; by default that of ~/.ssh/config.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// A service, or a variant of one (may be repeated); services that it needs are added.
    #[arg(long = "service", value_name = "NAME[:VARIANT]")]
    services: Vec<String>,
    /// The number of members of a role, by its inventory key, such as `--count servers=3` (may be repeated).
    #[arg(long = "count", value_name = "KEY=N")]
    counts: Vec<String>,
    /// Overwrite an existing file.
    #[arg(long)]
    force: bool,
}

impl InitArgs {
    fn inventory_file(&self) -> &Path {
        self.inventory.as_deref().unwrap_or(&self.file)
    }
}

/// Runs `sdtd init`.
///
/// # Errors
/// When an answer is missing or wrong, or there is such a file already.
pub fn run_init_command(global: &GlobalArgs, args: &InitArgs) -> Result<(), CommandFailure> {
    if let Some(name) = &args.example {
        return write_example(global, name);
    }

    let catalog = load_catalog(global)?;
    let asking = QuestionMode::new(global);
    confirm_overwrite(asking, args)?;

    let draft = ask_for_draft(asking, args, &catalog)?;
    let text = draft.to_yaml(&catalog);
    let warnings = check_draft(global, args.inventory_file(), &text, &catalog)?;

    write_inventory(args.inventory_file(), &text)?;
    Ok(print_inventory_summary(global, args, &draft, &warnings)?)
}

/// Fails if the file exists, unless `--force` is given or the user agrees to overwrite it.
/// With `--yes`, or without a terminal, nobody is asked: then only `--force` helps.
fn confirm_overwrite(asking: QuestionMode, args: &InitArgs) -> Result<(), CommandFailure> {
    let shown = args.inventory_file().display();
    if args.inventory_file().is_dir() {
        return Err(usage_error(
            format!("{shown} is a folder"),
            "name a file in this folder",
        ));
    }
    if args.force || std::fs::symlink_metadata(args.inventory_file()).is_err() {
        return Ok(());
    }

    let question = format!("{shown} exists already. Overwrite it?");
    if asking.0 && report::ask_yes(&question).unwrap_or(false) {
        return Ok(());
    }
    let problem = Problem::new(
        ErrorCode::InventoryExists,
        format!("{shown} exists already and was not changed"),
    );
    let help = "name another file, or add `--force` to overwrite it";
    Err(CommandFailure::new(
        FailureKind::Refused,
        problem.with_help(help),
    ))
}

fn ask_for_draft(
    asking: QuestionMode,
    args: &InitArgs,
    catalog: &Catalog,
) -> Result<InventoryDraft, CommandFailure> {
    let cluster = asking.answer_for(
        args.cluster.as_deref(),
        &cluster_question(),
        parse_cluster_name,
    )?;
    let hosts = ask_for_hosts(asking, args)?;
    let chosen = ask_for_services(asking, args, catalog, hosts.len())?;
    let services = ask_for_counts(asking, args, catalog, &chosen, &hosts)?;
    Ok(InventoryDraft {
        cluster,
        hosts,
        services,
        variants: chosen.variants,
    })
}

fn cluster_question() -> OptionQuestion<'static> {
    let here = std::env::current_dir().unwrap_or_default();
    let here = here
        .file_name()
        .map(|name| name.to_string_lossy().into_owned());
    let here = here.filter(|name| name.parse::<ClusterName>().is_ok());
    OptionQuestion {
        list: String::new(),
        text: "The cluster's name".to_owned(),
        flag: "`--cluster NAME`",
        default: Some(here.unwrap_or_else(|| "my-cluster".to_owned())),
    }
}

fn parse_cluster_name(text: &str) -> Result<ClusterName, CommandFailure> {
    text.parse().map_err(|_| {
        let help =
            "use 1 to 63 lower-case letters, digits and inner dashes, beginning with a letter";
        usage_error(format!("`{text}` is not a valid cluster name"), help)
    })
}

fn ask_for_hosts(asking: QuestionMode, args: &InitArgs) -> Result<DraftHosts, CommandFailure> {
    let system = OperatorSystem::current(Path::exists);
    if let Some(n) = &args.local {
        return parse_local_count(n, system);
    }

    let question = hosts_question(asking, system);
    let parse_answer = |text: &str| match text.parse::<u16>() {
        Ok(_) => parse_local_count(text, system),
        Err(_) => parse_ssh_hosts(text),
    };
    let hosts = match asking.answer_for(args.hosts.as_deref(), &question, parse_answer)? {
        DraftHosts::Ssh { hosts, .. } => hosts,
        local @ DraftHosts::Local(_) => return Ok(local),
    };

    let question = OptionQuestion {
        list: String::new(),
        text: "The login user (Enter: that of ~/.ssh/config)".to_owned(),
        flag: "`--user NAME`",
        default: Some(String::new()),
    };
    let user = asking.answer_for(args.user.as_deref(), &question, parse_login)?;
    Ok(DraftHosts::Ssh { user, hosts })
}

/// Returns the question for the hosts, which offers local hosts only where they can run.
fn hosts_question(asking: QuestionMode, system: OperatorSystem) -> OptionQuestion<'static> {
    let over_ssh = OptionQuestion {
        list: String::new(),
        text: "The hosts, such as `pi1 pi2` or `pi[1-5].local`".to_owned(),
        flag: "`--hosts LIST`",
        default: None,
    };
    if !system.is_linux() {
        return over_ssh;
    }
    OptionQuestion {
        text: format!("{}, or a number of local hosts", over_ssh.text),
        flag: "`--hosts LIST`, or `--local N` for hosts on this machine",
        default: asking.0.then(|| DEFAULT_LOCAL_HOSTS.to_owned()),
        ..over_ssh
    }
}

fn parse_local_count(text: &str, system: OperatorSystem) -> Result<DraftHosts, CommandFailure> {
    require_local_hosts(system, &format!("`{text}` is a number of local hosts"))?;
    let n = text.parse().ok().filter(|n| (1..=200).contains(n));
    n.map(DraftHosts::Local).ok_or_else(|| {
        usage_error(
            format!("`{text}` is not a valid number of local hosts"),
            "write a number from 1 to 200",
        )
    })
}

fn parse_ssh_hosts(text: &str) -> Result<DraftHosts, CommandFailure> {
    match parse_host_list(text) {
        Ok(hosts) => Ok(DraftHosts::Ssh { user: None, hosts }),
        Err(problems) => Err(CommandFailure::of_problems(FailureKind::Usage, problems)),
    }
}

/// Parses the login name. An empty one becomes `None`: the SSH configuration decides then.
fn parse_login(text: &str) -> Result<Option<String>, CommandFailure> {
    if text.is_empty() {
        return Ok(None);
    }
    if text.parse::<AccountName>().is_ok() {
        return Ok(Some(text.to_owned()));
    }
    let help = "write your login name on the hosts, such as `pi`";
    Err(usage_error(format!("`{text}` is not a login name"), help))
}

/// A service that `init` offers: with its default settings, or as one of its variants.
struct ServiceChoice<'a> {
    /// What the user types: `SERVICE` or `SERVICE:VARIANT`.
    name: String,
    description: &'a str,
    service: &'a ServiceName,
    variant: Option<&'a ServiceVariant>,
}

/// The services of a new inventory in starting order, and the variants that the user chose.
struct ChosenServices {
    names: Vec<ServiceName>,
    variants: BTreeMap<ServiceName, ServiceVariant>,
}

/// Asks which services to run. The result includes their dependencies.
fn ask_for_services(
    asking: QuestionMode,
    args: &InitArgs,
    catalog: &Catalog,
    host_count: usize,
) -> Result<ChosenServices, CommandFailure> {
    let choices = list_choices(catalog);
    let suggested: Vec<&str> = catalog
        .default_services()
        .map(ServiceName::as_str)
        .collect();
    let question = OptionQuestion {
        list: format_choices(&choices),
        text: "The services to run (services that they need are added)".to_owned(),
        flag: "`--service NAME`",
        default: (!suggested.is_empty()).then(|| suggested.join(" ")),
    };

    let given = (!args.services.is_empty()).then(|| args.services.join(" "));
    asking.answer_for(given.as_deref(), &question, |text| {
        parse_services(text, &choices, catalog, host_count)
    })
}

/// Lists the services that have something to run, each followed by its variants.
fn list_choices(catalog: &Catalog) -> Vec<ServiceChoice<'_>> {
    let mut choices = Vec::new();
    for (service, folder) in catalog.iter() {
        let descriptor = &folder.descriptor;
        if descriptor.roles.is_empty() {
            continue;
        }

        choices.push(ServiceChoice {
            name: service.to_string(),
            description: descriptor.description.as_ref().unwrap_or(&descriptor.title),
            service,
            variant: None,
        });
        for (name, variant) in &descriptor.variants {
            choices.push(ServiceChoice {
                name: format!("{service}:{name}"),
                description: &variant.description,
                service,
                variant: Some(variant),
            });
        }
    }
    choices
}

fn format_choices(choices: &[ServiceChoice<'_>]) -> String {
    let widths = choices.iter().map(|choice| choice.name.len());
    let width = widths.max().unwrap_or_default();
    choices
        .iter()
        .map(|choice| format!("  {:width$}  {}\n", choice.name, choice.description))
        .collect()
}

/// Parses the names of choices, separated by commas or blanks, and adds the services they need.
fn parse_services(
    text: &str,
    choices: &[ServiceChoice<'_>],
    catalog: &Catalog,
    host_count: usize,
) -> Result<ChosenServices, CommandFailure> {
    let mut wanted = Vec::new();
    let mut variants = BTreeMap::new();
    for entry in text.split([',', ' ']).filter(|entry| !entry.is_empty()) {
        let Some(choice) = choices.iter().find(|choice| choice.name == entry) else {
            let known = quote_list(choices.iter().map(|choice| choice.name.as_str()));
            let cause = format!("there is no service `{entry}`");
            return Err(usage_error(cause, &format!("known: {known}")));
        };
        wanted.push(choice.service.clone());
        if let Some(variant) = choice.variant {
            variants.insert(choice.service.clone(), variant.clone());
        }
    }
    if wanted.is_empty() {
        return Err(usage_error(
            "no service was named",
            "name at least one service",
        ));
    }

    Ok(ChosenServices {
        names: catalog.with_dependencies(&wanted, &variants, host_count > 1),
        variants,
    })
}

/// Returns the numbers of instances by service and inventory key.
fn ask_for_counts(
    asking: QuestionMode,
    args: &InitArgs,
    catalog: &Catalog,
    chosen: &ChosenServices,
    hosts: &DraftHosts,
) -> Result<IndexMap<ServiceName, IndexMap<String, u16>>, CommandFailure> {
    let host_count = hosts.len();
    let ssh_hosts = if matches!(hosts, DraftHosts::Ssh { .. }) {
        host_count
    } else {
        0
    };
    let given = parse_given_counts(&args.counts)?;
    let (mut all, mut known) = (IndexMap::new(), Vec::new());
    for name in &chosen.names {
        let Some(folder) = catalog.service_folder(name) else {
            continue;
        };

        let settings = folder
            .descriptor
            .settings_of_variant(chosen.variants.get(name));
        let roles = folder.descriptor.roles_with(&settings);
        let mut own_counts = IndexMap::new();
        for (key, count) in roles_with_counts(roles.map(|(_, role)| role)) {
            let with_standby = count.standby_service(ssh_hosts).map(|_| 2);
            let default = with_standby.or_else(|| suggested_count(count, host_count));
            let question = OptionQuestion {
                list: String::new(),
                text: format!("{name}: number of {key}"),
                flag: "`--count KEY=N`",
                default: default.map(|n| n.to_string()),
            };
            // Two services may have the same key.
            let full_key = format!("{name}.{key}");
            let answer = given.get(&full_key).or_else(|| given.get(key));
            let parse_answer = |text: &str| parse_count(text, key, count, host_count);
            let n = asking.answer_for(answer.map(String::as_str), &question, parse_answer)?;
            own_counts.insert(key.to_owned(), n);
            known.extend([key.to_owned(), full_key]);
        }
        all.insert(name.clone(), own_counts);
    }

    match given.keys().find(|key| !known.contains(key)) {
        Some(key) => {
            let help = format!("known: {}", quote_list(known.iter().map(String::as_str)));
            Err(usage_error(
                format!("no service has a number of `{key}`"),
                &help,
            ))
        }
        None => Ok(all),
    }
}

/// Returns the inventory key and the rule of each role whose number of instances can be set.
fn roles_with_counts<'a>(
    roles: impl Iterator<Item = &'a sdtd_catalog::RoleSpec>,
) -> impl Iterator<Item = (&'a str, &'a CountRule)> {
    roles.filter_map(|role| role.count.inventory_key().map(|key| (key, &role.count)))
}

/// Splits the `KEY=NUMBER` arguments of `--count`; the numbers are parsed later.
fn parse_given_counts(arguments: &[String]) -> Result<IndexMap<String, String>, CommandFailure> {
    let parse_pair = |text: &String| {
        let pair = text.split_once('=');
        let pair = pair.map(|(key, n)| (key.to_owned(), n.to_owned()));
        pair.ok_or_else(|| {
            usage_error(
                format!("`{text}` is not of the form KEY=N"),
                "write `--count KEY=N`",
            )
        })
    };
    arguments.iter().map(parse_pair).collect()
}

fn parse_count(
    text: &str,
    key: &str,
    rule: &CountRule,
    host_count: usize,
) -> Result<u16, CommandFailure> {
    let Ok(n) = text.parse() else {
        return Err(usage_error(
            format!("`{text}` is not a valid number of {key}"),
            "write a number",
        ));
    };
    match placement_problem(&RolePlacement::Count(n), rule, host_count, 1) {
        Some((cause, help)) => Err(usage_error(cause, &help)),
        None => Ok(n),
    }
}

/// Checks the text of a new inventory before it is written, and returns its warnings.
fn check_draft(
    global: &GlobalArgs,
    path: &Path,
    text: &str,
    catalog: &Catalog,
) -> Result<Findings, CommandFailure> {
    let env = text_variables().collect();
    let absolute_path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let context = ReadContext {
        catalog,
        variables: &env,
        folder: absolute_path.parent().unwrap_or(&absolute_path),
    };
    match check_inventory(text, &context) {
        Ok((_, warnings)) => Ok(Findings::new(path, text, warnings)),
        Err(found) => {
            let error = InventoryError::Findings(Findings::new(path, text, found));
            Err(inventory_failure(global, &error))
        }
    }
}

fn print_inventory_summary(
    global: &GlobalArgs,
    args: &InitArgs,
    draft: &InventoryDraft,
    warnings: &Findings,
) -> OutputResult {
    let mut out = standard_output();
    if global.json {
        return out.write_json(&serde_json::json!({
            "v": SCHEMA_VERSION, "inventory": args.inventory_file(), "cluster": draft.cluster, "hosts": draft.hosts.len(),
            "services": draft.services,
        }));
    }

    if !warnings.is_empty() {
        out.write_line(&warnings.render(FindingStyle::Plain))?;
    }

    let mut parts = vec![report::count_noun(draft.hosts.len(), "host")];
    for (name, counts) in &draft.services {
        let counts: Vec<String> = counts
            .iter()
            .map(|(entry, n)| format!("{n} {entry}"))
            .collect();
        parts.push(
            format!("{name} {}", counts.join(", "))
                .trim_end()
                .to_owned(),
        );
    }

    let found = format!("cluster {}: {}", draft.cluster, parts.join("; "));
    out.write_check(
        StatusMark::Done,
        &format!("wrote {}", args.inventory_file().display()),
        0,
        &found,
    )?;
    out.write_line(&format!("next: {}", next_command(global, args)))
}

/// Returns the `sdtd check` command for the new inventory, as the user must type it.
fn next_command(global: &GlobalArgs, args: &InitArgs) -> String {
    let mut arguments = vec!["sdtd check".to_owned()];
    for folder in &global.templates {
        arguments.push(format!("--templates {}", folder.display()));
    }
    // The path can be omitted only for `./inventory.yaml`, and only if `SDTD_INVENTORY` is unset.
    let is_found = args.inventory_file() == Path::new("inventory.yaml");
    if !is_found || std::env::var_os("SDTD_INVENTORY").is_some() {
        arguments.push(args.inventory_file().display().to_string());
    }
    arguments.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mac_is_offered_no_local_hosts() {
        let mac = OperatorSystem::MacOs { has_homebrew: true };
        for (system, is_offered) in [(mac, false), (OperatorSystem::Debian, true)] {
            let question = hosts_question(QuestionMode(true), system);

            assert_eq!(question.text.contains("local hosts"), is_offered);
            assert_eq!(question.default.is_some(), is_offered);
            assert_eq!(parse_local_count("3", system).is_ok(), is_offered);
        }
    }

    #[test]
    fn every_built_in_service_has_a_one_line_description() {
        let catalog = Catalog::load(&[]).unwrap();
        let choices = list_choices(&catalog);

        for (choice, line) in choices.iter().zip(format_choices(&choices).lines()) {
            let descriptor = &catalog.service_folder(choice.service).unwrap().descriptor;
            assert_ne!(choice.description, descriptor.title);
            assert!(
                line.ends_with(choice.description) && line.len() <= 80,
                "{line}"
            );
        }
    }
}
