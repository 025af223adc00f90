//! `sdtd secret`: the only command that shows the value of a secret setting. It also stores sudo's
//! password.

use clap::Args;
use serde_json::json;

use crate::failure::{CommandFailure, FailureKind};
use crate::report::OutputResult;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_plan::{SecretSetting, secret_settings};
use sdtd_run::observe::observe_reachable;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryOption;
use crate::cli::context::inventory::{OpenedInventory, open_inventory_to_look};
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::{UnreachablePolicy, fail_if_unreachable};
use crate::cli::error::CommandResult;
use crate::cli::output::print_text;
use crate::report::{count_noun, standard_output};

#[derive(Debug, Args)]
pub struct SecretArgs {
    /// The service; without it, the names of all secrets are listed.
    #[arg(requires = "setting")]
    service: Option<String>,
    /// The secret setting, such as `password`.
    setting: Option<String>,
    /// Ask for the sudo password, test it on the hosts, and keep it in the cluster's secrets.
    #[arg(long, conflicts_with = "service")]
    store_sudo_password: bool,
    #[command(flatten)]
    inventory: InventoryOption,
}

/// Runs `sdtd secret`.
///
/// # Errors
/// When the cluster has no such secret, or no reachable host keeps it.
pub(crate) async fn run_secret_command(global: &GlobalArgs, args: &SecretArgs) -> CommandResult {
    let mut opened = open_inventory_to_look(global, &args.inventory.clone().into())?;
    // Suppress warnings: scripts treat the whole output as the secret.
    opened.loaded.warnings.findings.clear();
    if args.store_sudo_password {
        return store_sudo_password(global, opened).await;
    }

    let (cluster, catalog) = (opened.loaded.cluster.clone(), opened.catalog.clone());
    let secrets = secret_settings(&cluster, &catalog);
    let (Some(service), Some(name)) = (&args.service, &args.setting) else {
        return Ok(print_secret_names(global, &secrets)?);
    };
    let Some(secret) = secrets
        .iter()
        .find(|secret| secret.service.as_str() == service && secret.name == *name)
    else {
        let problem = Problem::new(
            ErrorCode::InvalidArgument,
            format!("the cluster has no secret `{service} {name}`"),
        );
        return Err(CommandFailure::new(
            FailureKind::Usage,
            problem.with_help("`sdtd secret` lists all secrets"),
        )
        .into());
    };

    let run = begin_run(
        &global.without_screen().without_stragglers(),
        opened,
        "secret",
        UnreachablePolicy::Ignore,
    )
    .await?;
    let observed = observe_reachable(&run.session).await;
    run.close().await;
    let Some(value) = secret.stored_value(&observed.state) else {
        fail_if_unreachable(&global.without_screen(), &observed.missing)?;
        let problem = Problem::new(
            ErrorCode::SecretMissing,
            format!("no host has the secret `{service} {name}`"),
        );
        return Err(CommandFailure::new(
            FailureKind::Failed,
            problem.with_help("run `sdtd deploy` first"),
        )
        .into());
    };

    let mut out = standard_output();
    let written = if global.json {
        let document =
            json!({ "v": SCHEMA_VERSION, "service": service, "setting": name, "value": value });
        out.write_unmasked_json(&document.to_string())
    } else {
        out.write_unmasked(&format!("{value}\n"))
    };
    written?;
    Ok(())
}

/// Connects to all hosts, and saves the passwords that their sudo has accepted.
async fn store_sudo_password(global: &GlobalArgs, opened: OpenedInventory) -> CommandResult {
    let quiet = global.without_screen();
    let run = begin_run(&quiet, opened, "secret", UnreachablePolicy::Ignore).await?;
    // Save nothing if a host is unreachable: it may need the currently stored password.
    let saved = fail_if_unreachable(&quiet, run.session.fleet.missing()).and_then(|()| {
        let mut secrets = run.session.secrets.clone();
        let hosts = global.sudo_keyring.store_in(&mut secrets.variables);
        run.save_secrets(&secrets)?;
        Ok(hosts)
    });
    let place = run.secret_store.source().to_string();
    run.close().await;
    let hosts = saved?;

    if global.json {
        let document = json!({ "v": SCHEMA_VERSION, "stored_for": hosts });
        return Ok(standard_output().write_json(&document)?);
    }
    if hosts.is_empty() {
        return Ok(print_text(
            "No host's sudo asks for a password, so none was stored.",
        )?);
    }
    let hosts = count_noun(hosts.len(), "host");
    print_text(&format!(
        "The sudo password of {hosts} is stored in {place}."
    ))?;
    Ok(())
}

fn print_secret_names(global: &GlobalArgs, secrets: &[SecretSetting<'_>]) -> OutputResult {
    let mut out = standard_output();
    if global.json {
        let entries = secrets.iter().map(|secret| {
            json!({ "service": secret.service, "setting": secret.name, "help": secret.spec.help })
        });
        return out
            .write_json(&json!({ "v": SCHEMA_VERSION, "secrets": entries.collect::<Vec<_>>() }));
    }
    if secrets.is_empty() {
        return out.write_line("The services of this cluster have no secrets.");
    }
    let rows = secrets.iter().map(|secret| {
        vec![
            secret.service.to_string(),
            secret.name.to_owned(),
            secret.spec.help.clone(),
        ]
    });
    out.write_table(
        &["Service", "Setting", "Meaning"],
        &rows.collect::<Vec<_>>(),
    )
}
