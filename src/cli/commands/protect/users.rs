//! `sdtd users`: lists logins, prints the settings of clients, and deletes logins that the
//! inventory no longer has.

use clap::{Args, Subcommand};
use serde_json::json;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_driver::ClientAccess;
use sdtd_inventory::nearest::suggest_names;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_model::id::LoginName;
use sdtd_model::security::SecurityPhase;
use sdtd_run::Observed;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::{InventoryArg, InventoryOption};
use crate::cli::context::live_cluster::with_services;
use crate::cli::context::operator::ask_to_continue;
use crate::cli::context::run::CommandRun;
use crate::cli::context::service_handle::ServiceHandle;
use crate::cli::error::{CommandResult, usage_error};
use crate::report::{print_note, standard_output};

use super::security::write_ca_file;

/// The subcommands of `sdtd users`.
#[derive(Debug, Subcommand)]
pub enum UsersCommand {
    /// List all logins with their permissions, and how they differ from the inventory.
    List(InventoryArg),
    /// Print the settings of a client, with the password.
    ///
    /// It also writes the file of the certificate authority that they name.
    Show(ShowUserArgs),
    /// Delete a login that the inventory no longer lists.
    Delete {
        /// The login.
        login: String,
        #[command(flatten)]
        inventory: InventoryOption,
    },
}

#[derive(Debug, Args)]
pub struct ShowUserArgs {
    /// The login: the name of a user, or one of its `logins`.
    login: String,
    /// The kind of client: kcat, java or python.
    #[arg(long, default_value = "kcat")]
    client: String,
    /// Use the hosts' `outside` addresses.
    #[arg(long)]
    outside: bool,
    #[command(flatten)]
    inventory: InventoryOption,
}

/// Runs `sdtd users`.
///
/// # Errors
/// When the cluster has no security or no such login, or does not respond.
pub(crate) async fn run_users_command(
    global: &GlobalArgs,
    command: &UsersCommand,
) -> CommandResult {
    let inventory = match command {
        UsersCommand::List(inventory) => inventory.clone(),
        UsersCommand::Show(ShowUserArgs { inventory, .. })
        | UsersCommand::Delete { inventory, .. } => inventory.clone().into(),
    };
    with_services(global, &inventory, "users", async |run, observed| {
        let service = ServiceHandle::find(
            run,
            observed,
            |descriptor| descriptor.topics.as_ref(),
            "has users",
        )?;
        let users = UsersContext {
            global,
            run,
            observed,
            service,
        };
        match command {
            UsersCommand::List(_) => Ok(users.list_logins().await?),
            UsersCommand::Show(args) => Ok(users.show_settings(args)?),
            UsersCommand::Delete { login, .. } => users.delete_login(login).await,
        }
    })
    .await
}

/// The global options, the run and the service with which the subcommands of `sdtd users` work.
struct UsersContext<'a> {
    global: &'a GlobalArgs,
    run: &'a CommandRun,
    observed: &'a Observed,
    service: ServiceHandle,
}

impl UsersContext<'_> {
    async fn list_logins(&self) -> Result<(), CommandFailure> {
        let wanted = &self.run.session.inventory.security.logins;
        let found = self
            .service
            .require_users()?
            .compare_logins(self.service.driver_request(), wanted)
            .await?;

        let mut out = standard_output();
        if self.global.json {
            let document = json!({
                "v": SCHEMA_VERSION, "logins": wanted, "changes": found.changes, "unlisted": found.unlisted,
            });
            return Ok(out.write_json(&document)?);
        }

        let mut rows = Vec::new();
        for (login, allowed) in wanted {
            let mut row = vec![login.to_string()];
            row.extend(
                [
                    &allowed.read,
                    &allowed.write,
                    &allowed.groups,
                    &allowed.transactions,
                    &allowed.manage,
                ]
                .map(|names| names.iter().cloned().collect::<Vec<_>>().join(" ")),
            );
            row.push(if allowed.inspect { "yes" } else { "" }.to_owned());
            row.push(
                found
                    .changes
                    .get(login)
                    .map_or("ok".to_owned(), |change| format!("a deploy will {change}")),
            );
            rows.push(row);
        }
        rows.extend(found.unlisted.iter().map(|login| {
            [login, "?", "?", "?", "?", "?", "?", "not in the inventory"]
                .map(str::to_owned)
                .into()
        }));

        if rows.is_empty() {
            return Ok(out.write_line(
                "There are no logins. Add `users:` to the inventory, and run `sdtd deploy`.",
            )?);
        }
        Ok(out.write_table(
            &[
                "Login",
                "Read",
                "Write",
                "Groups",
                "Transactions",
                "Manage",
                "Inspect",
                "State",
            ],
            &rows,
        )?)
    }

    /// Prints a client's settings with the password unmasked, and writes the CA file they refer to.
    fn show_settings(&self, args: &ShowUserArgs) -> Result<(), CommandFailure> {
        let (session, users) = (&self.run.session, self.service.require_users()?);
        let logins = &session.inventory.security.logins;
        let Some((login, _)) = logins.get_key_value(args.login.as_str()) else {
            let help = suggest_names(&args.login, logins.keys().map(LoginName::as_str).collect())
                .unwrap_or_else(|| "add it to `users:`, and run `sdtd deploy`".to_owned());
            return Err(unknown_login_error(
                format!("the inventory has no login `{}`", args.login),
                &help,
            ));
        };

        let view = &self.service.prober.view;
        let instances = view.instances_of_service(&self.service.service);
        let servers: Vec<String> = instances
            .filter_map(|instance| {
                if args.outside {
                    instance.outside.clone()
                } else {
                    users.login_endpoint(instance)
                }
            })
            .collect();
        if servers.is_empty() {
            return Err(usage_error(
                "no host has an `outside` address",
                "leave out `--outside`",
            ));
        }
        if args.outside && view.security.phase != SecurityPhase::Closed {
            print_note(
                "the outside port accepts these settings only after `sdtd security on --finalize`",
            );
        }

        let access = ClientAccess {
            servers: servers.join(","),
            login: login.clone(),
            password: session.secrets.password_of(login)?.to_owned(),
            ca_file: write_ca_file(self.run, self.observed)?
                .display()
                .to_string(),
        };
        let settings = users.client_settings(&access);
        let Some(text) = settings.get(args.client.as_str()) else {
            let known = settings.into_keys().collect::<Vec<_>>().join(", ");
            return Err(usage_error(
                format!("there are no settings for `{}`", args.client),
                &format!("choose one of {known}"),
            ));
        };

        let mut out = standard_output();
        let written = if self.global.json {
            let document = json!({ "v": SCHEMA_VERSION, "access": access, "settings": text });
            out.write_unmasked_json(&document.to_string())
        } else {
            out.write_unmasked(text)
        };
        Ok(written?)
    }

    async fn delete_login_and_password(&self, login: &str) -> Result<(), CommandFailure> {
        let (users, request) = (self.service.require_users()?, self.service.driver_request());
        users.delete_login(request, login).await?;

        // A later login of the same name must not get the old password.
        let mut secrets = self.run.session.secrets.clone();
        secrets.passwords.remove(login);
        let help = format!(
            "the login is deleted; remove the password of `{login}` from the secrets by hand"
        );
        let saved = self.run.secret_store.clone().save(&secrets);
        saved.map_err(|problem| problem.with_help(help))?;
        Ok(())
    }

    async fn delete_login(&self, login: &str) -> CommandResult {
        let (users, request) = (self.service.require_users()?, self.service.driver_request());
        let wanted = &self.run.session.inventory.security.logins;
        if wanted.contains_key(login) {
            return Err(usage_error(
                format!("the inventory lists `{login}`, so the next deploy would create it again"),
                "remove it from `users:` first",
            )
            .into());
        }
        if !users
            .compare_logins(request, wanted)
            .await?
            .unlisted
            .contains(login)
        {
            return Err(unknown_login_error(
                format!("the cluster has no login `{login}`"),
                "`sdtd users list` shows all",
            )
            .into());
        }

        print_note(&format!(
            "programs that log in as `{login}` will be refused"
        ));
        ask_to_continue(self.global, self.run).await?;
        self.run
            .change_service(self.observed, async || {
                self.delete_login_and_password(login).await
            })
            .await?;

        let mut out = standard_output();
        if self.global.json {
            out.write_json(&json!({ "v": SCHEMA_VERSION, "deleted": login }))
        } else {
            out.write_line(&format!("deleted {login}"))
        }?;
        Ok(())
    }
}

fn unknown_login_error(cause: String, help: &str) -> CommandFailure {
    CommandFailure::new(
        FailureKind::Usage,
        Problem::new(ErrorCode::UnknownLogin, cause).with_help(help),
    )
}
