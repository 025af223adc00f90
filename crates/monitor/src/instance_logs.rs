//! Reads the end of an instance's log, and finds out why an instance is down.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tracing::debug;

use sdtd_host::{HostError, read_log_function};
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_plan_model::InstanceView;
use sdtd_run::exec::{compile_patterns, select_log_lines};
use sdtd_run::verify::Prober;

/// The factor by which more log lines are read than shown, since probes may cause most lines.
pub const READ_FACTOR: usize = 20;
/// The timeout of a script on a host.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(3);

/// The results that systemd records for a unit (`Result` in org.freedesktop.systemd1(5)), each with
/// its sentence.
pub const EXIT_CAUSES: [(&str, &str); 5] = [
    ("oom-kill", "It ran out of memory."),
    ("signal", "It was killed."),
    ("core-dump", "It crashed."),
    ("exit-code", "It ended with an error."),
    ("success", "It was stopped."),
];

/// How the processes of an instance ended, and the lines of its log that may say why.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ExitDiagnosis {
    /// A sentence of [`EXIT_CAUSES`]; `None` if unknown, as on hosts without systemd.
    pub cause: Option<String>,
    /// The last errors and warnings of the instance's log, or else its last lines.
    pub log: Vec<String>,
}

/// Returns shell code that defines `read_log`, and sets `log` to an instance's log file, or to its
/// `.out` file if the log does not exist.
#[must_use]
pub fn log_choice_script(instance: &InstanceView) -> String {
    // A local host has no journal: the standard output is in a file beside the log.
    let path = quote(&instance.log);
    let function = read_log_function(instance);
    format!("{function}log={path}; [ -e \"$log\" ] || log=${{log%.log}}.out")
}

/// Returns a script that prints the end of an instance's log file, or else of its journal.
#[must_use]
pub fn log_tail_script(instance: &InstanceView, lines: usize) -> String {
    format!(
        "{}\nif [ -e \"$log\" ]; then read_log \"$log\" -n {lines}; \
         else journalctl --no-pager -q -o cat -n {lines} -u {}; fi </dev/null 2>&1",
        log_choice_script(instance),
        quote(&instance.unit)
    )
}

/// Why the log of an instance could not be fetched.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The host is not connected, or timed out.
    #[error("{0} does not answer")]
    NoResponse(HostName),
    /// The script could not be run.
    #[error(transparent)]
    Host(#[from] HostError),
}

/// Fetches the last `count` lines of an instance's log, without those that sdtd's probes cause.
///
/// # Errors
/// A user-facing reason, if the host did not respond within 3 seconds.
pub async fn fetch_log_lines(
    prober: &Prober,
    instance: &InstanceView,
    count: usize,
) -> Result<Vec<String>, LogError> {
    let role = prober.view.role_view(&instance.id);
    let hidden = compile_patterns(role.map_or(&[], |role| &role.hidden_log_lines));
    let factor = if hidden.is_empty() { 1 } else { READ_FACTOR };

    let script = log_tail_script(instance, count * factor);
    let mut lines = fetch_script_output(prober, instance, &script).await?;

    lines.retain(|line| !hidden.iter().any(|pattern| pattern.is_match(line)));
    Ok(lines.split_off(lines.len().saturating_sub(count)))
}

/// Queries systemd for how an instance exited, and selects a few relevant lines of its log.
///
/// A part is omitted if the host does not respond to its query.
pub async fn diagnose_exit(prober: &Prober, instance: &InstanceView) -> ExitDiagnosis {
    let cause = fetch_exit_cause(prober, instance).await;
    let log = fetch_log_lines(prober, instance, 50)
        .await
        .inspect_err(|error| debug!(instance = %instance.id, %error, "could not read the log"))
        .unwrap_or_default();
    ExitDiagnosis {
        cause,
        log: select_log_lines(&log, &[], 5),
    }
}

async fn fetch_exit_cause(prober: &Prober, instance: &InstanceView) -> Option<String> {
    let is_local_host = prober.view.roots.contains_key(&instance.id.host);
    if is_local_host {
        return None;
    }

    let unit = quote(&instance.unit);
    let script = format!("systemctl show -p LoadState -p Result {unit}");
    let lines = fetch_script_output(prober, instance, &script)
        .await
        .inspect_err(|error| debug!(instance = %instance.id, %error, "could not ask systemd"))
        .ok()?;

    // systemd has the result `success` even for a unit that it does not know.
    if !lines.iter().any(|line| line == "LoadState=loaded") {
        return None;
    }
    let result = lines.iter().find_map(|line| line.strip_prefix("Result="))?;
    let (_, sentence) = EXIT_CAUSES.iter().find(|(name, _)| *name == result)?;
    Some((*sentence).to_owned())
}

async fn fetch_script_output(
    prober: &Prober,
    instance: &InstanceView,
    script: &str,
) -> Result<Vec<String>, LogError> {
    let host = &instance.id.host;
    let no_response = || LogError::NoResponse(host.clone());
    let remote = prober.connected_hosts.get(host).ok_or_else(no_response)?;

    let mut lines = Vec::new();
    let mut keep_line = |line: &str| lines.push(line.to_owned());
    let run = remote.run_script(script, SCRIPT_TIMEOUT, &mut keep_line);
    tokio::time::timeout(SCRIPT_TIMEOUT, run)
        .await
        .map_err(|_| no_response())??;
    Ok(lines)
}
