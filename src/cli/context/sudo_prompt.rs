//! Where sudo's password comes from: the secrets, the environment, or the user at a terminal.

use std::collections::BTreeSet;
use std::io;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;
use sdtd_run::fleet::{AskPassword, ConnectResult, SudoUsers, Variables, is_password_variable};
use sdtd_security::{SecretStore, sudo_password_needs_mask};

use crate::cli::args::global::GlobalArgs;
use crate::report::{self, TerminalScreen};

use super::environment::text_variables;

/// The maximum number of hosts that the password prompt lists.
const MAX_NAMED_HOSTS: usize = 5;

/// Returns the variables with sudo's passwords, and masks them in all output. The environment wins
/// over the secrets. There are none with `--ask-sudo-password`.
pub fn stored_passwords(global: &GlobalArgs, store: &SecretStore) -> Variables {
    let mut variables = store.secrets().variables.clone();
    variables.extend(text_variables().filter(|(_, value)| !value.is_empty()));
    variables.retain(|name, _| is_password_variable(name));
    report::hide_secrets(
        variables
            .values()
            .filter(|text| sudo_password_needs_mask(text))
            .cloned()
            .collect(),
    );
    if global.ask_sudo_password {
        variables.clear();
    }
    variables
}

/// Gains root privileges on the connected hosts, and asks for passwords if there is a terminal.
///
/// # Errors
/// When the user presses Ctrl-C.
pub async fn become_root(
    global: &GlobalArgs,
    hosts: &mut ConnectResult,
    stored: &Variables,
    screen: &TerminalScreen,
) -> Result<(), CommandFailure> {
    let ask = |users: &SudoUsers, reason| screen.suspend(|| ask_password(users, reason));
    let ask = report::can_ask_secret().then_some::<AskPassword<'_>>(&ask);
    tokio::select! {
        // The prompt raises SIGINT for Ctrl-C. Without a handler by then, sdtd would be killed,
        // and leave the terminal with echo disabled.
        biased;
        _ = tokio::signal::ctrl_c() => {}
        Ok(()) = global.sudo_keyring.become_root(hosts, stored, ask) => return Ok(()),
    }
    Err(CommandFailure::from_cause(
        FailureKind::Interrupted,
        ErrorCode::Interrupted,
        "interrupted; nothing was changed",
    ))
}

fn ask_password(users: &SudoUsers, reason: Option<String>) -> io::Result<String> {
    let names: BTreeSet<_> = users.values().map(String::as_str).collect();
    let names = names.into_iter().collect::<Vec<_>>().join(" or ");
    let hosts = users.keys().take(MAX_NAMED_HOSTS).map(HostName::as_str);
    let mut hosts = hosts.collect::<Vec<_>>().join(", ");
    if users.len() > MAX_NAMED_HOSTS {
        hosts += &format!(" and {} more", users.len() - MAX_NAMED_HOSTS);
    }

    let reason = reason.map(|reason| format!("{reason}.\n"));
    let reason = reason.unwrap_or_default();
    let password = report::ask_secret(&format!("{reason}sudo password for {names} on {hosts}: "))?;
    if sudo_password_needs_mask(&password) {
        report::hide_secrets(vec![password.clone()]);
    }
    Ok(password)
}
