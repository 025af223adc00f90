//! Finds out why an instance does not work: from its service manager, and from its log.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tracing::debug;

use sdtd_host::HostStatePaths;
use sdtd_model::format::shell::quote;
use sdtd_model::unix_time_seconds;
use sdtd_plan_model::InstanceView;
use sdtd_run::verify::Prober;

use crate::instance_logs::fetch_script_output;

/// The maximum number and age of the log lines that are shown.
const MAX_LOG_LINES: usize = 5;
const MAX_LOG_AGE: Duration = Duration::from_secs(180);
/// The seconds for which an instance must run after an automatic restart to count as stable.
const MIN_STABLE_UPTIME_S: u64 = 60;

const STOPPED: &str = "it was stopped";
/// The results that systemd records for a unit (`Result` in org.freedesktop.systemd1(5)), each with
/// its clause.
pub const EXIT_CAUSES: [(&str, &str); 5] = [
    ("oom-kill", "it ran out of memory"),
    ("signal", "it was killed"),
    ("core-dump", "it crashed"),
    ("exit-code", "it ended with an error"),
    ("success", STOPPED),
];

/// How the processes of an instance ended, and the lines of its log that may say why.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Diagnosis {
    /// A clause of [`EXIT_CAUSES`]; `None` if the instance runs, or that is unknown.
    pub cause: Option<String>,
    /// The Unix time since which the instance is down; `None` if that is unknown.
    pub stopped_at: Option<u64>,
    /// How often systemd has restarted the instance.
    pub restarts: u32,
    /// Whether systemd keeps restarting it.
    pub is_crash_looping: bool,
    /// The lines of the present process's log that explain a failure best.
    #[serde(skip)]
    pub log: Vec<String>,
}

pub(crate) async fn diagnose(
    prober: &Prober,
    paths: &HostStatePaths,
    instance: &InstanceView,
    reads_logs: bool,
) -> Diagnosis {
    let script = if paths.pidfiles {
        // Only a stop removes the pid file.
        let file = quote(&format!("{}/units/{}/pid", paths.state, instance.unit));
        format!(
            "[ -e {file} ] || printf '%s\\n' LoadState=loaded ActiveState=inactive Result=success"
        )
    } else {
        format!(
            "systemctl show -p LoadState,ActiveState,Result,NRestarts,StateChangeTimestampMonotonic {}; \
             read -r uptime _ </proc/uptime; echo \"Uptime=${{uptime%.*}}\"",
            quote(&instance.unit)
        )
    };
    let lines = fetch_script_output(prober, instance, &script)
        .await
        .inspect_err(|error| debug!(instance = %instance.id, %error, "could not ask about a unit"))
        .unwrap_or_default();

    let (mut diagnosis, log_age) = parse_unit(&lines, unix_time_seconds());
    if let Some(age) = log_age.filter(|_| reads_logs) {
        diagnosis.log = prober
            .read_log_excerpt(paths, instance, Some(age), MAX_LOG_LINES)
            .await;
    }
    diagnosis
}

/// Also returns how far back the log matters; `None` if the instance was stopped on purpose.
fn parse_unit(lines: &[String], now: u64) -> (Diagnosis, Option<Duration>) {
    let text_of = |name: &str| {
        lines
            .iter()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
    };
    let number_of = |name: &str| text_of(name)?.parse::<u64>().ok();
    // systemd has the result `success` even for a unit that it does not know.
    if text_of("LoadState") != Some("loaded") {
        return (Diagnosis::default(), Some(MAX_LOG_AGE));
    }

    let changed_s = number_of("StateChangeTimestampMonotonic").filter(|time| *time > 0);
    let age_s = number_of("Uptime")
        .zip(changed_s)
        .map(|(uptime, changed)| uptime.saturating_sub(changed / 1_000_000));
    let restarts = number_of("NRestarts")
        .and_then(|count| u32::try_from(count).ok())
        .unwrap_or(0);
    let state = text_of("ActiveState").unwrap_or_default();
    let has_ended = matches!(state, "inactive" | "failed");
    let cause = EXIT_CAUSES
        .iter()
        .find(|(result, _)| Some(*result) == text_of("Result"));
    let cause = cause
        .map(|(_, clause)| *clause)
        .filter(|clause| has_ended || *clause != STOPPED);

    // A single restart is usual after a power cut: a broker's old session has not expired yet.
    let is_young = state == "activating" || age_s.is_some_and(|age| age < MIN_STABLE_UPTIME_S);
    let is_crash_looping = restarts > 1 && is_young && !has_ended;
    let log_age = match age_s.map(Duration::from_secs) {
        _ if cause == Some(STOPPED) => None,
        Some(age) if has_ended => Some(age + MAX_LOG_AGE),
        // Errors from before the present process began have another cause.
        Some(age) if state == "active" && !is_crash_looping => Some(age.min(MAX_LOG_AGE)),
        _ => Some(MAX_LOG_AGE),
    };
    let diagnosis = Diagnosis {
        cause: cause.map(str::to_owned),
        stopped_at: age_s
            .filter(|_| has_ended)
            .map(|age| now.saturating_sub(age)),
        restarts,
        is_crash_looping,
        log: Vec::new(),
    };
    (diagnosis, log_age)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(properties: &str) -> (Diagnosis, Option<u64>) {
        let text = format!("LoadState=loaded Uptime=1000 {properties}");
        let lines: Vec<String> = text.split(' ').map(str::to_owned).collect();
        let (diagnosis, age) = parse_unit(&lines, 5000);
        (diagnosis, age.map(|age| age.as_secs()))
    }

    #[test]
    fn a_stop_has_its_time_and_no_log() {
        let (diagnosis, log_age) = parse(
            "ActiveState=inactive Result=success NRestarts=7 StateChangeTimestampMonotonic=460000000",
        );
        assert_eq!((diagnosis.stopped_at, log_age), (Some(4460), None));
        assert!(!diagnosis.is_crash_looping);
    }

    #[test]
    fn only_repeated_recent_restarts_are_a_crash_loop() {
        let is_looping = |restarts: u32, changed_s: u64| {
            let properties = format!(
                "ActiveState=active Result=success NRestarts={restarts} StateChangeTimestampMonotonic={changed_s}000000"
            );
            parse(&properties).0.is_crash_looping
        };
        assert_eq!(
            [is_looping(2, 995), is_looping(1, 995), is_looping(2, 900)],
            [true, false, false]
        );
    }
}
