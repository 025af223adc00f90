//! `sdtd consume`: prints the messages of a topic, alone or as a member of a consumer group.

use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_driver::messaging::{ConsumerOptions, LogPosition, PartitionSelection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::LoginName;
use sdtd_run::Observed;
use sdtd_traffic::{MessageFilter, MessageFormat, parse_duration, parse_position};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::live_cluster::{MessageService, with_services};
use crate::cli::context::run::CommandRun;
use crate::cli::error::CommandResult;
use crate::report::{
    MessagePrinter, Output, OutputError, PrinterOptions, print_note, wait_for_closed_pipe,
};

/// The maximum number of messages per second that `--follow` shows on a terminal.
const TERMINAL_MAX_RATE: u64 = 200;
/// On a terminal, message values are truncated to this many bytes.
const TERMINAL_MAX_VALUE_BYTES: usize = 2000;

#[derive(Debug, Args)]
pub struct ConsumeArgs {
    /// The topic.
    topic: String,
    #[command(flatten)]
    inventory: InventoryArg,
    /// Log in as this user, with only its permissions, to try what its program may do.
    #[arg(long, value_name = "LOGIN")]
    user: Option<LoginName>,
    /// Wait for new messages until Ctrl-C, instead of stopping at the end.
    #[arg(short, long)]
    follow: bool,
    /// Where to start in each partition: start, end, an offset, -10 for the last ten, "6 hours ago", "2026-12-24 18:00".
    /// By default the start; the end with --follow and no group. A group's own offsets take precedence.
    #[arg(long, value_name = "POSITION", value_parser = parse_position, allow_negative_numbers = true)]
    from: Option<LogPosition>,
    /// Read as a member of this consumer group, and commit what was read.
    #[arg(short, long, conflicts_with = "partition", value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,
    /// Read only this partition (may be repeated).
    #[arg(short, long, value_name = "N", value_delimiter = ',')]
    partition: Vec<i32>,
    #[command(flatten)]
    filter: MessageFilter,
    /// Stop after N messages were shown.
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<std::num::NonZeroU64>,
    /// How messages are printed; text, or json with --json. With -v, text and hex show partition, offset, time and key.
    #[arg(long)]
    format: Option<MessageFormat>,
    /// Show at most N messages per second, and count the rest as skipped; 200 with --follow on a terminal.
    #[arg(long, value_name = "N", requires = "follow", conflicts_with = "group")]
    max_rate: Option<u64>,
    /// On a terminal too, skip no message and shorten no value.
    #[arg(long)]
    full: bool,
    /// How long a partition may be unavailable before it is reported as missing.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    timeout: Duration,
}

impl ConsumeArgs {
    fn printer_options(&self, global: &GlobalArgs) -> PrinterOptions {
        let is_limited = Output::is_terminal() && !self.full;
        PrinterOptions {
            format: global.message_format(self.format),
            filter: self.filter.clone(),
            verbosity: global.verbosity(),
            count: self.count.map(u64::from),
            max_per_second: self
                .max_rate
                .or((is_limited && self.is_tailing()).then_some(TERMINAL_MAX_RATE)),
            max_value_bytes: if is_limited {
                TERMINAL_MAX_VALUE_BYTES
            } else {
                usize::MAX
            },
        }
    }

    fn selected_partitions(&self) -> PartitionSelection {
        match &self.group {
            Some(group) => PartitionSelection::Group(group.clone()),
            None if self.partition.is_empty() => PartitionSelection::All,
            None => PartitionSelection::Given(self.partition.clone()),
        }
    }

    fn start_position(&self) -> LogPosition {
        match self.from {
            Some(position) => position,
            None if self.is_tailing() => LogPosition::End,
            None => LogPosition::Start,
        }
    }

    /// Whether the user follows a topic without a group, so that nobody relies on seeing every
    /// message.
    fn is_tailing(&self) -> bool {
        self.follow && self.group.is_none()
    }
}

/// Runs `sdtd consume`. Standard output gets only messages; notes go to standard error.
///
/// # Errors
/// When the topic does not exist, partitions can't be read, or it is interrupted before the end.
pub(crate) async fn run_consume_command(global: &GlobalArgs, args: &ConsumeArgs) -> CommandResult {
    let (mut name, mut inventory) = (args.topic.clone(), args.inventory.clone());
    inventory.separate_from_subject("topic", &mut name)?;
    with_services(global, &inventory, "consume", async |run, observed| {
        print_messages(global, args, &name, run, observed).await
    })
    .await
}

async fn print_messages(
    global: &GlobalArgs,
    args: &ConsumeArgs,
    name: &str,
    run: &CommandRun,
    observed: &Observed,
) -> CommandResult {
    let mut service = MessageService::find(run, observed)?;
    let topic = service.find_topic(name, &args.partition).await?;
    if let Some(login) = &args.user {
        service.use_login(login, name).await?;
    }

    let options = ConsumerOptions {
        partitions: args.selected_partitions(),
        topic: topic.name,
        from: args.start_position(),
        is_following: args.follow,
        timeout: args.timeout * global.patience,
        stop: run.session.stop.clone(),
    };
    let mut printer = MessagePrinter::new(args.printer_options(global));
    if args.follow && !global.quiet {
        print_note(&format!("following {name}; Ctrl-C stops"));
    }
    if args.group.is_some() && args.from.is_some() {
        print_note(
            "--from applies only where the group has no offset yet; \
             `sdtd groups reset` moves its offsets",
        );
    }

    let stop_without_reader = async {
        if args.follow {
            wait_for_closed_pipe().await;
            options.stop.cancel();
        }
        std::future::pending().await
    };
    let result = tokio::select! {
        result = service.client.consume(&options, &mut printer) => result,
        never = stop_without_reader => never,
    };
    printer.finish().map_err(OutputError::from)?;
    result?;

    // Ctrl-C is the normal way to end `--follow`, so it is no error there.
    if options.stop.is_cancelled() && !args.follow {
        let cause = "interrupted before the end of the topic";
        let problem = Problem::new(ErrorCode::Interrupted, cause);
        return Err(CommandFailure::new(FailureKind::Interrupted, problem).into());
    }
    Ok(())
}
