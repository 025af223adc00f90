//! Reads the end of an instance's log.

use std::time::Duration;

use sdtd_host::{HostError, HostStatePaths, log_functions};
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_plan_model::InstanceView;
use sdtd_run::exec::compile_patterns;
use sdtd_run::verify::Prober;

/// The factor by which more log lines are read than shown, since probes may cause most lines.
pub const READ_FACTOR: usize = 20;
/// The timeout of a script on a host, before `--patience` multiplies it.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns shell code that defines `read_log` and `print_failed_start`, and sets `log` to an
/// instance's log file, or to its `.out` file if the log does not exist.
#[must_use]
pub fn log_choice_script(paths: &HostStatePaths, instance: &InstanceView) -> String {
    // A local host has no journal: the standard output is in a file beside the log.
    let path = quote(&instance.log);
    let functions = log_functions(paths, instance);
    format!("{functions}log={path}; [ -e \"$log\" ] || log=${{log%.log}}.out")
}

/// Returns a script that prints the output of an instance's failed start, or the end of its log
/// file, or else of its journal.
#[must_use]
pub fn log_tail_script(paths: &HostStatePaths, instance: &InstanceView, lines: usize) -> String {
    format!(
        "{}\nif [ -e {} ] && print_failed_start {lines}; then :; \
         elif [ -e \"$log\" ]; then read_log \"$log\" -n {lines}; \
         else journalctl --no-pager -q -o cat -n {lines} -u {}; fi </dev/null 2>&1",
        log_choice_script(paths, instance),
        quote(&instance.log),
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
    paths: &HostStatePaths,
    instance: &InstanceView,
    count: usize,
) -> Result<Vec<String>, LogError> {
    let role = prober.view.role_view(&instance.id);
    let hidden = compile_patterns(role.map_or(&[], |role| &role.hidden_log_lines));
    let factor = if hidden.is_empty() { 1 } else { READ_FACTOR };

    let script = log_tail_script(paths, instance, count * factor);
    let mut lines = fetch_script_output(prober, instance, &script).await?;

    lines.retain(|line| !hidden.iter().any(|pattern| pattern.is_match(line)));
    Ok(lines.split_off(lines.len().saturating_sub(count)))
}

pub(crate) async fn fetch_script_output(
    prober: &Prober,
    instance: &InstanceView,
    script: &str,
) -> Result<Vec<String>, LogError> {
    let host = &instance.id.host;
    let no_response = || LogError::NoResponse(host.clone());
    let remote = prober.connected_hosts.get(host).ok_or_else(no_response)?;

    let mut lines = Vec::new();
    let mut keep_line = |line: &str| lines.push(line.to_owned());
    let limit = SCRIPT_TIMEOUT * prober.patience;
    let run = remote.run_script(script, limit, &mut keep_line);
    tokio::time::timeout(limit, run)
        .await
        .map_err(|_| no_response())??;
    Ok(lines)
}
