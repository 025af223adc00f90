//! `sdtd produce`: writes lines or generated sample messages to a topic.

use std::io::IsTerminal;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use serde_json::json;
use tokio::sync::mpsc;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_driver::TopicInfo;
use sdtd_driver::messaging::{BatchCompression, ProducerOptions, QueuedMessage};
use sdtd_model::StopSignal;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_model::id::LoginName;
use sdtd_monitor::{BrokerHosts, count_blocked_partitions};
use sdtd_run::Observed;
use sdtd_traffic::{
    LineFormat, LineSource, MessageFeeder, MessageFormat, MessageInput, PartitionChoice,
    SampleKind, format_size, parse_duration,
};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryOption;
use crate::cli::context::live_cluster::{MessageService, with_services};
use crate::cli::context::run::CommandRun;
use crate::cli::error::{CommandError, CommandResult, usage_error};
use crate::cli::output::print_text;
use crate::report::{StatusLine, count_noun, print_note, standard_output};

/// The samples per second without a rate or a count, so that nobody fills a disk by accident.
const DEFAULT_SAMPLE_RATE: u32 = 10;

#[derive(Debug, Args)]
pub struct ProduceArgs {
    /// The topic, which must exist.
    topic: String,
    #[command(flatten)]
    inventory: InventoryOption,
    /// Log in as this user, with only its permissions, to try what its program may do.
    #[arg(long, value_name = "LOGIN")]
    user: Option<LoginName>,
    /// Send the lines of these texts instead of those of standard input.
    #[arg(value_name = "MESSAGE", conflicts_with_all = ["file", "sample"])]
    messages: Vec<String>,
    /// Send the lines of this file instead of those of standard input (may be repeated).
    #[arg(long, value_name = "FILE")]
    file: Vec<PathBuf>,
    /// Send invented messages until Ctrl-C: 10 per second, unless --rate or --count is given.
    #[arg(long, conflicts_with_all = ["file", "format", "key_separator", "keep_partitions"])]
    sample: Option<SampleKind>,
    /// Send N messages per second.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Stop after N messages.
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<u64>,
    /// What a line is; text, or with --json a line that `sdtd consume --json` has printed.
    #[arg(long)]
    format: Option<MessageFormat>,
    /// Send the bytes of each line as they are: also empty lines, and what is not UTF-8 text.
    #[arg(long, conflicts_with_all = ["format", "sample"])]
    raw: bool,
    /// In text and hex, take what stands before this separator as the key; \t is a tab.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    key_separator: Option<String>,
    /// Write to this partition, instead of choosing one by the key.
    #[arg(short, long, value_name = "N")]
    partition: Option<i32>,
    /// Write each JSON line to the partition that it names.
    #[arg(long, conflicts_with = "partition")]
    keep_partitions: bool,
    /// Compress batches with LZ4.
    #[arg(long)]
    compress: bool,
    /// How long a partition may accept nothing before the command fails.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_duration)]
    timeout: Duration,
}

impl ProduceArgs {
    /// Opens and checks all files up front, so that a faulty one fails before anything is sent.
    fn open_sources(&self, global: &GlobalArgs) -> Result<Vec<LineSource>, CommandError> {
        let mut sources = Vec::new();
        for path in &self.file {
            let source = LineSource::open_file(path);
            sources.push(source.with_context(|| format!("can't read {}", path.display()))?);
        }
        if !self.messages.is_empty() {
            sources.push(LineSource::of_arguments(&self.messages));
        }
        if sources.is_empty() && self.sample.is_none() {
            sources.push(LineSource::open_standard_input().context("can't read standard input")?);
        }

        for source in &mut sources {
            let checked =
                source.check_ahead(&self.line_format(global), self.count.unwrap_or(u64::MAX));
            checked.map_err(|problem| problem.with_log(vec!["nothing was sent".to_owned()]))?;
        }
        Ok(sources)
    }

    fn line_format(&self, global: &GlobalArgs) -> LineFormat {
        let separator = self.key_separator.as_ref();
        LineFormat {
            format: global.message_format(self.format.or(self.raw.then_some(MessageFormat::Text))),
            key_separator: separator.map(|text| text.replace("\\t", "\t")),
            is_raw: self.raw,
        }
    }

    fn create_input(
        &self,
        global: &GlobalArgs,
        topic: &TopicInfo,
        sender: mpsc::Sender<Vec<QueuedMessage>>,
    ) -> MessageInput {
        let rate = self
            .rate
            .or(self.is_endless().then_some(DEFAULT_SAMPLE_RATE));
        MessageInput {
            feeder: MessageFeeder::new(sender, rate.map(f64::from)),
            format: self.line_format(global),
            partition: match self.partition {
                Some(partition) => PartitionChoice::Fixed(partition),
                None if self.keep_partitions => PartitionChoice::FromLine {
                    partition_count: topic.partitions.len(),
                },
                None => PartitionChoice::ByKey,
            },
            remaining: self.count.unwrap_or(u64::MAX),
        }
    }

    /// Whether a person types the messages at a terminal.
    fn is_interactive(&self) -> bool {
        self.sample.is_none()
            && self.file.is_empty()
            && self.messages.is_empty()
            && std::io::stdin().is_terminal()
    }

    /// Whether samples are sent until Ctrl-C.
    fn is_endless(&self) -> bool {
        self.sample.is_some() && self.count.is_none()
    }
}

/// Runs `sdtd produce`. It refuses internal topics, and a message argument that names a file.
///
/// # Errors
/// When the topic does not exist, a line is malformed, or messages are not acknowledged.
pub(crate) async fn run_produce_command(global: &GlobalArgs, args: &ProduceArgs) -> CommandResult {
    let inventory = args.inventory.clone().into();
    if let Some(file) = args
        .messages
        .iter()
        .find(|text| std::path::Path::new(text).is_file())
    {
        return Err(usage_error(
            format!("`{file}` is a file, not a message"),
            "send its lines with `--file`, or name an inventory with `-i`",
        )
        .into());
    }

    let sources = args.open_sources(global)?;
    with_services(global, &inventory, "produce", async |run, observed| {
        send_messages(global, args, sources, run, observed).await
    })
    .await
}

/// Fails if no selected partition is writable; otherwise prints notes on the unwritable ones.
fn check_writable(
    service: &MessageService,
    topic: &TopicInfo,
    partition: Option<i32>,
) -> Result<(), CommandFailure> {
    let mut wanted = topic.clone();
    wanted
        .partitions
        .retain(|info| partition.is_none_or(|index| info.index == index));

    let notes = BrokerHosts::of_service(&service.handle.prober.view, &service.handle.service)
        .blocked_partition_notes(&wanted);
    if count_blocked_partitions(&wanted) == wanted.partitions.len() {
        return CommandFailure::if_any(FailureKind::Failed, notes);
    }
    for note in notes {
        print_note(&note.cause);
    }
    Ok(())
}

async fn send_messages(
    global: &GlobalArgs,
    args: &ProduceArgs,
    sources: Vec<LineSource>,
    run: &CommandRun,
    observed: &Observed,
) -> CommandResult {
    let name = &args.topic;
    let mut service = MessageService::find(run, observed)?;
    let topic = service.find_topic(name, args.partition.as_slice()).await?;
    if let Some(login) = &args.user {
        service.use_login(login, name).await?;
    }
    if topic.internal {
        let help = "`sdtd topics list` shows those that you can write to";
        return Err(usage_error(format!("`{name}` is an internal topic"), help).into());
    }

    let topic = service.handle.find_topic(name).await?;
    check_writable(&service, &topic, args.partition)?;

    let is_interactive = args.is_interactive();
    if is_interactive {
        print_note("type one message per line; Ctrl-D ends");
    }
    let (sender, from_thread) = mpsc::channel(1);
    let input = args.create_input(global, &topic, sender);
    let sample = args.sample;
    let reading = tokio::task::spawn_blocking(move || match sample {
        Some(kind) => {
            input.feed_samples(kind);
            Ok(())
        }
        None => input.feed_lines(sources),
    });

    let options = ProducerOptions {
        topic: topic.name,
        compression: if args.compress {
            BatchCompression::Lz4
        } else {
            BatchCompression::None
        },
        timeout: args.timeout * global.patience,
        max_batch_bytes: topic.max_batch_bytes,
    };
    let status = (!is_interactive && !global.quiet).then(StatusLine::start);
    let queue = forward_until_stop(from_thread, run.session.stop.clone());
    let mut count: usize = 0;
    let mut bytes: usize = 0;
    let written = service
        .client
        .produce(&options, queue, &mut |messages| {
            count += messages.len();
            let sizes = messages.iter().map(|message| message.content.value_len());
            bytes += sizes.sum::<usize>();
            if let Some(status) = &status {
                let sent = count_noun(count, "message");
                status.show(format!("sent {sent}; Ctrl-C stops"));
            }
        })
        .await;
    drop(status);

    let sent = count_noun(count, "message");
    if let Err(problem) = written {
        let note = format!(
            "acknowledged before that: {sent}; \
             with several partitions, not necessarily the first ones"
        );
        return Err(problem.with_log(vec![note]).into());
    }

    // After Ctrl-C, don't join the reader thread, which may be blocked on its input.
    if !run.session.stop.is_cancelled() {
        if let Err(problem) = reading.await.context("the input failed")? {
            let note = format!("{sent} sent before it, none after it");
            return Err(problem.with_log(vec![note]).into());
        }
    } else if !args.is_endless() && !is_interactive {
        let cause = format!("interrupted after the first {sent}");
        let problem = Problem::new(ErrorCode::Interrupted, cause);
        return Err(CommandFailure::new(FailureKind::Interrupted, problem).into());
    }

    Ok(print_total(global, name, count, bytes)?)
}

fn print_total(
    global: &GlobalArgs,
    topic: &str,
    count: usize,
    bytes: usize,
) -> Result<(), CommandFailure> {
    if global.json {
        let total =
            json!({ "v": SCHEMA_VERSION, "topic": topic, "messages": count, "bytes": bytes });
        return Ok(standard_output().write_json_line(&total)?);
    }
    let sent = count_noun(count, "message");
    let size = format_size(bytes as f64);
    print_text(&format!("Sent {sent} ({size}) to {topic}."))
}

/// Returns a channel with the messages of `source`, which closes when a stop is requested.
fn forward_until_stop(
    mut source: mpsc::Receiver<Vec<QueuedMessage>>,
    stop: StopSignal,
) -> mpsc::Receiver<Vec<QueuedMessage>> {
    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let forwarding = async {
            while let Some(messages) = source.recv().await {
                if sender.send(messages).await.is_err() {
                    break;
                }
            }
        };
        tokio::select! {
            () = stop.cancelled() => {
                print_note("waiting for the last acknowledgements; Ctrl-C again stops at once");
            }
            () = forwarding => {}
        }
    });
    receiver
}
