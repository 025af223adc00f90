//! `sdtd watch`: checks the cluster every few minutes, and sends each alert once, and one message
//! when it is over.
//!
//! 1. Sent alerts are recorded in a file, so separate checks from a timer behave like one process.
//!    The next check retries failed deliveries.
//! 2. Checks go on during a backup. With `--once` the backup comes first, so that the check reports
//!    its failure.
//! 3. The heartbeat follows a check that has reached a host, and has told the user of all alerts.

use std::path::Path;
use std::time::Duration;

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_backup::{read_json_or_default, update_lagging_hosts, write_json_atomically};
use sdtd_model::unix_time_seconds;
use sdtd_monitor::{AlertChange, Finding, FindingKind, Severity, WatchMemory};
use sdtd_run::observe::observe_reachable;
use sdtd_traffic::{format_local_time, now_ms, parse_duration};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::{OpenedInventory, open_inventory_to_look};
use crate::cli::context::live_cluster::begin_silent_run;
use crate::cli::context::termination::TerminationSignals;
use crate::cli::error::{CommandError, CommandResult};
use crate::cli::output::print_text;
use crate::report::notification::{
    AlertNotification, AlertSender, call_heartbeat, parse_secret_url,
};
use crate::report::{print_failure, print_note, standard_output, wait_for_closed_pipe};

use super::watch_backups::BackupArgs;

/// The file in the cluster's state folder that has the [`WatchMemory`].
const MEMORY_FILE: &str = "watch.json";

#[derive(Debug, Args)]
pub struct WatchArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Check once and end, for a timer; the exit code is 4 while an alert is open, or `sdtd status` has it.
    #[arg(long)]
    once: bool,
    /// The pause between two checks.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration, conflicts_with = "once")]
    every: Duration,
    /// Post each alert to this address as JSON; Slack, Mattermost and Discord understand it.
    #[arg(long, value_name = "URL", env = "SDTD_WEBHOOK", hide_env_values = true)]
    webhook: Option<String>,
    /// Run this shell command for each alert, with the text on its input and the fields in SDTD_ALERT_*.
    #[arg(long, value_name = "COMMAND")]
    command: Option<String>,
    /// Call this address after each check, so that a service such as healthchecks.io notices silence.
    #[arg(
        long,
        value_name = "URL",
        env = "SDTD_HEARTBEAT",
        hide_env_values = true
    )]
    heartbeat: Option<String>,
    /// Send every alert after this time, instead of its own.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    alert_after: Option<Duration>,
    /// Send a made-up alert, call the heartbeat, and end; contacts no host.
    #[arg(long)]
    test: bool,
    #[command(flatten)]
    backups: BackupArgs,
}

/// Where the results of checks go.
struct Recipients {
    alerts: AlertSender,
    heartbeat: Option<reqwest::Url>,
}

impl Recipients {
    /// The addresses are parsed here, since clap's error would quote them.
    fn from_args(args: &WatchArgs) -> Result<Self, CommandFailure> {
        let parse = |name, text: &Option<String>| {
            parse_secret_url(name, text.as_deref().unwrap_or_default())
                .map_err(|problem| CommandFailure::new(FailureKind::Usage, problem))
        };
        Ok(Self {
            alerts: AlertSender {
                webhook: parse("webhook", &args.webhook)?,
                command: args.command.clone(),
                alert_after: args.alert_after,
            },
            heartbeat: parse("heartbeat", &args.heartbeat)?,
        })
    }

    /// Calls the heartbeat, if there is one, unless there is a reason to withhold it.
    async fn send_heartbeat(&self, objection: Option<&str>) -> Result<(), CommandFailure> {
        match (&self.heartbeat, objection) {
            (Some(url), None) => call_heartbeat(url).await?,
            (Some(_), Some(reason)) => print_note(&format!("no heartbeat, since {reason}")),
            (None, _) => {}
        }
        Ok(())
    }
}

/// Runs `sdtd watch`.
///
/// # Errors
/// When the inventory is wrong at the start; with `--once` also when an alert is open or can't be
/// sent.
pub(crate) async fn run_watch_command(global: &GlobalArgs, args: &WatchArgs) -> CommandResult {
    let recipients = &Recipients::from_args(args)?;
    args.backups.validate()?;
    let opened = open_inventory_to_look(global, &args.inventory)?;
    let cluster = opened.loaded.cluster.name;
    if args.test {
        let notification = AlertNotification::for_test(cluster.as_str());
        let delivery = recipients.alerts.send(notification).await;
        print_notification(global, &delivery.notification)?;
        delivery.result.map_err(CommandFailure::from)?;
        recipients.send_heartbeat(None).await?;
        if recipients.heartbeat.is_some() && !global.json {
            print_text("The heartbeat was accepted.")?;
        }
        return Ok(());
    }

    let global = global.without_questions();
    let back_up = async || Box::pin(args.backups.run_round(&global, &args.inventory)).await;
    let memory_file = opened
        .dirs
        .cluster_state_folder(cluster.as_str())
        .join(MEMORY_FILE);
    let check = async || match open_inventory_to_look(&global, &args.inventory) {
        Ok(opened) => Box::pin(check_cluster(&global, args, recipients, opened)).await,
        Err(failure) => {
            let sender = &recipients.alerts;
            send_inventory_alert(&global, sender, cluster.as_str(), &memory_file, &failure).await?;
            Err(failure.into())
        }
    };
    let watching = async {
        if args.once {
            let backed_up = back_up().await;
            return check().await.and(backed_up);
        }
        tokio::join!(
            repeat_forever(&global, args.backups.pause(args.every), back_up),
            repeat_forever(&global, args.every, check)
        );
        Ok(())
    };

    let mut signals = TerminationSignals::listen();
    tokio::select! {
        // systemd also signals the children, whose end must not count as a failed backup.
        biased;
        _ = tokio::signal::ctrl_c() => Ok(()),
        // Once a backup has taken the lock, these signals no longer end the process by themselves.
        () = signals.receive() => Ok(()),
        () = wait_for_closed_pipe() => Ok(()),
        result = watching => result,
    }
}

/// Runs a task again and again with a pause in between, and prints its errors.
async fn repeat_forever(
    global: &GlobalArgs,
    pause: Duration,
    task: impl AsyncFn() -> CommandResult,
) {
    loop {
        if let Err(CommandError::Failed(failure)) = task().await {
            print_failure(&failure, global.json);
        }
        tokio::time::sleep(pause).await;
    }
}

/// Sends an alert, once, that the inventory can't be opened any more. Other alerts stay open, since
/// nothing was checked.
async fn send_inventory_alert(
    global: &GlobalArgs,
    sender: &AlertSender,
    cluster: &str,
    path: &Path,
    failure: &CommandFailure,
) -> Result<(), CommandFailure> {
    let mut memory: WatchMemory = read_json_or_default(path);
    let cause = standard_output().format_text(&failure.to_string());
    let alert = Finding::new(FindingKind::DriftUnknown, "").with_cause(cause);
    if memory.open.0.iter().any(|open| open.kind == alert.kind) {
        return Ok(());
    }

    let change = AlertChange {
        alert,
        is_over: false,
    };
    let delivery = sender.send(AlertNotification::new(cluster, &change)).await;
    if delivery.is_sent {
        memory.open.record_sent_change(change);
    }
    write_json_atomically(path, &memory)?;
    print_notification(global, &delivery.notification)?;
    Ok(delivery.result?)
}

/// Checks health and drift, and sends the alerts that began or ended. Fails if one is open or can't
/// be sent.
async fn check_cluster(
    global: &GlobalArgs,
    args: &WatchArgs,
    recipients: &Recipients,
    opened: OpenedInventory,
) -> CommandResult {
    let run = begin_silent_run(global, opened, "watch").await?;
    let cluster = run.session.inventory.name.to_string();
    let path = run.state_folder().join(MEMORY_FILE);
    let mut memory: WatchMemory = read_json_or_default(&path);

    let observed = observe_reachable(&run.session).await;
    for problem in update_lagging_hosts(&run.session, &observed).await {
        print_note(&problem.cause);
    }
    let checking = memory.check_cluster(&run.session, &observed, args.alert_after);
    let snapshot = Box::pin(checking).await;
    run.close().await;

    let sender = &recipients.alerts;
    let mut result = Ok(());
    let mut objection = None;
    let (current, now) = (memory.tracker.current_findings(), unix_time_seconds());
    for change in (memory.open).list_changes(current, &snapshot, args.alert_after, now) {
        let delivery = sender.send(AlertNotification::new(&cluster, &change)).await;
        if delivery.is_sent {
            memory.open.record_sent_change(change);
        } else {
            objection = Some("an alert could not be delivered");
        }
        result = result
            .and(delivery.result.map_err(CommandFailure::from))
            .and(print_notification(global, &delivery.notification));
    }

    write_json_atomically(&path, &memory)?;
    let mut shown = memory.tracker.list_shown_findings(now);
    shown.retain(|finding| {
        finding.severity != Severity::Notice
            && (memory.open.0.iter()).all(|open| open.key() != finding.key())
    });
    print_check(global, snapshot.has_active_run(), &memory.open.0, &shown)?;

    if snapshot.hosts.iter().all(|host| host.usage.is_none()) {
        objection = Some("no host answers");
    } else if !sender.has_channel() && !memory.open.0.is_empty() {
        objection = Some("an alert is open, and there is no `--webhook` or `--command` to send it");
    }
    result.and(recipients.send_heartbeat(objection).await)?;
    if memory.open.0.is_empty() && sdtd_monitor::is_healthy(&shown) {
        Ok(())
    } else {
        Err(CommandError::Reported(FailureKind::Unverified))
    }
}

fn print_notification(
    global: &GlobalArgs,
    notification: &AlertNotification,
) -> Result<(), CommandFailure> {
    let mut output = standard_output();
    let printed = if global.json {
        output.write_json_line(notification)
    } else {
        output.write_line(&notification.text)
    };
    Ok(printed?)
}

fn print_check(
    global: &GlobalArgs,
    has_active_run: bool,
    open: &[Finding],
    waiting: &[Finding],
) -> Result<(), CommandFailure> {
    if global.quiet || global.json {
        return Ok(());
    }
    let list =
        |findings: &[Finding]| Vec::from_iter(findings.iter().map(Finding::sentence)).join("; ");
    let result = match (open, waiting) {
        _ if has_active_run => "a run of sdtd is under way".to_owned(),
        ([], []) => "no alerts".to_owned(),
        (_, []) => format!("open: {}", list(open)),
        ([], _) => format!("no alerts yet for: {}", list(waiting)),
        _ => format!("open: {}; no alerts yet for: {}", list(open), list(waiting)),
    };
    print_text(&format!("{}  {result}", format_local_time(now_ms())))
}
