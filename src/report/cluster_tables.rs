//! Tables of the collector's snapshots, for `sdtd groups`, `top` and `bench`. An unknown value is
//! shown as `?`.

use sdtd_monitor::{
    ClusterSnapshot, GroupSnapshot, HostSnapshot, HostUsage, InstanceSnapshot, ProcessState,
    TopicSnapshot,
};
use sdtd_traffic::{OffsetChange, format_percent, format_size, format_throughput};

use super::style::{count_noun, format_bytes, format_duration, remove_control_characters, strong};
use super::table::format_table;

/// The headers of the cells of [`format_host_usage_cells`].
pub(super) const USAGE_HEADERS: [&str; 6] = ["CPU", "Disk", "Written", "Link", "In", "Out"];
/// The number of samples in a host's chart of CPU load.
const CHART_WIDTH: usize = 15;

/// The headers and rows of a table, and the sentence that is shown instead if it has no rows.
#[derive(Debug, Default)]
pub struct TextTable {
    pub(super) headers: Vec<&'static str>,
    pub(super) rows: Vec<Vec<String>>,
    pub(super) if_empty: &'static str,
}

impl TextTable {
    /// Formats the table with aligned columns, or returns its sentence for no rows.
    #[must_use]
    pub fn to_text(&self) -> String {
        if self.rows.is_empty() {
            self.if_empty.to_owned()
        } else {
            format_table(&self.headers, &self.rows)
        }
    }
}

/// Formats a value with `format`, or returns `?` if it is unknown.
pub(super) fn format_or_question_mark<T>(value: Option<T>, format: impl Fn(T) -> String) -> String {
    value.map_or_else(|| "?".to_owned(), format)
}

fn format_count(count: Option<i64>) -> String {
    format_or_question_mark(count, |count| count.to_string())
}

/// Formats a number with one decimal if it is below 10 and has a fraction, else rounded.
pub(super) fn format_number(number: f64) -> String {
    // Adding 0 turns the -0 of an empty sum into 0.
    format!(
        "{:.*}",
        usize::from(number < 10.0 && number.fract() != 0.0),
        number + 0.0
    )
}

/// Returns the cells of a host's load, under [`USAGE_HEADERS`].
pub(super) fn format_host_usage_cells(usage: &HostUsage) -> [String; 6] {
    [
        format_percent(usage.cpu),
        format_percent(usage.disk_busy),
        format_throughput(usage.disk_write_bytes_per_s),
        format_or_question_mark(usage.link_busy(), format_percent),
        format_throughput(usage.received_bytes_per_s),
        format_throughput(usage.sent_bytes_per_s),
    ]
}

/// Returns the table of hosts with their load, memory, free space, temperature and CPU chart.
pub(super) fn build_hosts_table(hosts: &[HostSnapshot]) -> TextTable {
    let headers = [
        &["Host"][..],
        &USAGE_HEADERS,
        &["RAM", "Free", "°C", "CPU history"],
    ]
    .concat();

    let mut rows = Vec::new();
    for host in hosts {
        let mut row = vec![host.name.to_string()];
        if let Some(usage) = &host.usage {
            let recent = &host.cpu_history[host.cpu_history.len().saturating_sub(CHART_WIDTH)..];
            row.extend(format_host_usage_cells(usage));
            row.extend([
                format_percent(
                    usage.memory_used_bytes as f64 / usage.memory_total_bytes.max(1) as f64,
                ),
                format_or_question_mark(usage.disk_free_bytes, |bytes| format_size(bytes as f64)),
                usage.temperature_c.map_or("-".to_owned(), format_number),
                recent
                    .iter()
                    .filter_map(|cpu| "▁▂▃▄▅▆▇".chars().nth((cpu * 6.0).round() as usize))
                    .collect(),
            ]);
        }
        row.resize(headers.len(), "?".to_owned());
        rows.push(row);
    }

    TextTable {
        headers,
        rows,
        if_empty: "No hosts.",
    }
}

/// Returns the table of instances, sorted by name, with their state, CPU, memory and metrics.
pub(super) fn build_instances_table<'a>(
    instances: impl Iterator<Item = &'a InstanceSnapshot>,
) -> TextTable {
    let mut rows = Vec::new();
    for InstanceSnapshot {
        id,
        process,
        metrics,
        ..
    } in instances
    {
        let metrics: Vec<String> = metrics
            .iter()
            .map(|(name, value)| format!("{name} {}", format_number(*value)))
            .collect();
        let state = match process.map(|process| process.state) {
            Some(ProcessState::Running) => "running",
            Some(ProcessState::Frozen) => "FROZEN",
            Some(ProcessState::Down) => "DOWN",
            None => "?",
        };
        rows.push(vec![
            id.to_string(),
            state.to_owned(),
            format_or_question_mark(*process, |process| format_percent(process.cpu_cores)),
            format_or_question_mark(*process, |process| format_bytes(process.memory_bytes)),
            metrics.join(", "),
        ]);
    }

    rows.sort();
    TextTable {
        headers: vec!["Instance", "State", "CPU", "Memory", "Metrics"],
        rows,
        if_empty: "No instances.",
    }
}

/// Returns a table with the name and value of each metric of an instance.
pub(super) fn build_metrics_table(instance: &InstanceSnapshot) -> TextTable {
    let rows = instance
        .metrics
        .iter()
        .map(|(name, value)| vec![describe_metric(name), format_number(*value)]);
    TextTable {
        headers: vec!["Metric", "Value"],
        rows: rows.collect(),
        if_empty: "No metrics: it does not answer, or its service.yaml has no `metrics:`.",
    }
}

/// Turns the name of a metric into words: `latency_ms` becomes `latency (ms)`.
#[must_use]
pub fn describe_metric(name: &str) -> String {
    let words = name.replace('_', " ");
    match words.rsplit_once(' ') {
        Some((what, "ms")) => format!("{what} (ms)"),
        Some((what, "mb")) => format!("{what} (MB)"),
        _ => words,
    }
}

/// Returns the table of non-internal topics with their health, size, rate, and the lag of the
/// groups that read them.
pub(super) fn build_topics_table(snapshot: &ClusterSnapshot) -> TextTable {
    let mut rows = Vec::new();
    for topic in snapshot.topics.iter().filter(|topic| !topic.is_internal) {
        let in_sync = topic
            .partitions
            .iter()
            .filter(|partition| partition.is_healthy)
            .count();
        let mut groups = Vec::new();
        for group in &snapshot.groups {
            let mut partitions = group
                .partitions
                .iter()
                .filter(|partition| partition.id.topic == topic.name)
                .peekable();
            if partitions.peek().is_some() {
                groups.push(format!(
                    "{} ({})",
                    group.name,
                    format_count(partitions.map(|partition| partition.lag).sum())
                ));
            }
        }

        rows.push(vec![
            topic.name.clone(),
            format!("{in_sync}/{}", topic.partitions.len()),
            format_count(topic.messages),
            format_or_question_mark(topic.messages_per_s, format_number),
            format_or_question_mark(topic.disk_bytes, |bytes| format_size(bytes as f64)),
            groups.join(", "),
        ]);
    }

    let if_empty = if snapshot.missing.is_empty() {
        "No topics. Try: sdtd topics create clicks"
    } else {
        "No topics are known."
    };
    TextTable {
        headers: vec![
            "Topic",
            "In sync",
            "Messages",
            "New/s",
            "On disk",
            "Groups (lag)",
        ],
        rows,
        if_empty,
    }
}

/// Returns the table of a topic's partitions with their replicas, offsets and rates.
pub(super) fn build_partitions_table(topic: &TopicSnapshot) -> TextTable {
    let rows = topic.partitions.iter().map(|partition| {
        vec![
            partition.info.index.to_string(),
            partition
                .info
                .leader
                .map_or("NONE".to_owned(), |leader| leader.to_string()),
            format!("{:?}", partition.info.replicas),
            format!("{:?}", partition.info.in_sync),
            format_count(partition.offsets.as_ref().map(|range| range.start)),
            format_count(partition.offsets.as_ref().map(|range| range.end)),
            format_or_question_mark(partition.messages_per_s, format_number),
        ]
    });
    TextTable {
        headers: vec![
            "Partition",
            "Leader",
            "Replicas",
            "In sync",
            "Start",
            "End",
            "New/s",
        ],
        rows: rows.collect(),
        if_empty: "No partitions.",
    }
}

/// Returns the table of consumer groups with their state, number of members, lag and topics.
#[must_use]
pub fn build_groups_table(groups: &[GroupSnapshot]) -> TextTable {
    let rows = groups.iter().map(|group| {
        vec![
            group.name.clone(),
            group.state.clone(),
            group.members.len().to_string(),
            format_count(group.lag),
            group.topic_names().join(", "),
        ]
    });
    TextTable {
        headers: vec!["Group", "State", "Members", "Lag", "Topics"],
        rows: rows.collect(),
        if_empty: "No consumer groups. Try: sdtd consume TOPIC --group demo",
    }
}

/// Returns the table of consumer groups with two more columns: their rate, and when they will have
/// caught up.
pub(super) fn build_groups_table_with_rates(groups: &[GroupSnapshot]) -> TextTable {
    let mut table = build_groups_table(groups);
    let last = table.headers.len() - 1;
    table.headers.splice(last..last, ["Read/s", "Caught up"]);
    for (row, group) in table.rows.iter_mut().zip(groups) {
        row.splice(
            last..last,
            [
                format_or_question_mark(group.read_per_s, format_number),
                format_catch_up(group),
            ],
        );
    }
    table
}

/// Says when a group will have caught up: `yes`, `in 2m 05s`, why it will not, or `?`.
fn format_catch_up(group: &GroupSnapshot) -> String {
    match group.catch_up_s {
        Some(0.0) => "yes".to_owned(),
        Some(seconds) => format!("in {}", format_duration((seconds * 1000.0) as u64)),
        None if group
            .partitions
            .iter()
            .any(|partition| partition.is_beyond_end) =>
        {
            "no, beyond the end".to_owned()
        }
        None if group.lag.is_some() && group.members.is_empty() => "no, stopped".to_owned(),
        None if group.lag.is_some() && group.read_per_s.and(group.written_per_s).is_some() => {
            "not at this rate".to_owned()
        }
        None => "?".to_owned(),
    }
}

/// Returns the table of a group's partitions with offset and lag, and with rate and member if it
/// has members.
pub(super) fn build_group_partitions_table(group: &GroupSnapshot) -> TextTable {
    let mut table = TextTable {
        headers: vec!["Topic", "Partition", "Offset", "End", "Lag"],
        rows: Vec::new(),
        if_empty: "The group has no offsets.",
    };
    if !group.members.is_empty() {
        table.headers.extend(["Read/s", "Member"]);
    }

    for partition in &group.partitions {
        let member = (1..)
            .zip(&group.members)
            .find(|(_, member)| member.partitions.contains(&partition.id));
        let mut row = vec![
            partition.id.topic.clone(),
            partition.id.partition.to_string(),
            format_offset(partition.committed),
            format_count(partition.end),
            format_count(partition.lag),
            format_or_question_mark(partition.read_per_s, format_number),
            member.map_or("-".to_owned(), |(number, member)| {
                format!("{number} ({})", member.client)
            }),
        ];
        row.truncate(table.headers.len());
        table.rows.push(row);
    }
    table
}

fn format_offset(offset: Option<i64>) -> String {
    offset.map_or("none".to_owned(), |offset| offset.to_string())
}

/// Formats a group for `sdtd groups describe`: a summary, its rates and members if it has any, and
/// its partitions.
#[must_use]
pub fn format_group_details(group: &GroupSnapshot) -> String {
    let name = strong(&remove_control_characters(&group.name));
    let mut text = format!(
        "Group {name}: {}, {}, lag {}\n",
        group.state,
        count_noun(group.members.len(), "member"),
        format_count(group.lag)
    );

    if !group.members.is_empty() {
        let [read, written] = [group.read_per_s, group.written_per_s]
            .map(|rate| format_or_question_mark(rate, format_number));
        let members = (1..).zip(&group.members).map(|(number, member)| {
            vec![
                format!("{number}"),
                member.client.clone(),
                member.address.clone(),
                member.partitions.len().to_string(),
            ]
        });
        let members = format_table(
            &["Member", "Client", "Address", "Partitions"],
            &members.collect::<Vec<_>>(),
        );
        text += &format!(
            "It reads {read} messages/s while {written} arrive. Caught up: {}\n\n{members}\n",
            format_catch_up(group)
        );
    }
    format!("{text}\n{}", build_group_partitions_table(group).to_text())
}

/// Formats the old and new offsets of a reset as a table, with the sums of messages read again and
/// skipped.
#[must_use]
pub fn format_offset_changes(changes: &[OffsetChange]) -> String {
    let rows = changes.iter().map(|change| {
        vec![
            change.id.topic.clone(),
            change.id.partition.to_string(),
            format!("{} → {}", format_offset(change.old), change.new),
            change.read_again.to_string(),
            change.skipped.to_string(),
        ]
    });
    let table = format_table(
        &["Topic", "Partition", "Old → new", "Read again", "Skipped"],
        &rows.collect::<Vec<_>>(),
    );

    let read_again = changes
        .iter()
        .map(|change| change.read_again as usize)
        .sum();
    let skipped: i64 = changes.iter().map(|change| change.skipped).sum();
    format!(
        "{table}\n\nThe group will read {} again, and skip {skipped}.",
        count_noun(read_again, "message")
    )
}
