//! The texts of `sdtd bench`: its forecast, progress, result and history.

use sdtd_driver::messaging::BatchCompression;
use sdtd_traffic::{
    BenchResult, LatencyPercentiles, LoadForecast, PayloadKind, StepMeasurement, Workload,
    format_local_time, format_percent, format_size, format_throughput,
};

use super::cluster_tables::{
    TextTable, USAGE_HEADERS, format_host_usage_cells, format_number, format_or_question_mark,
};
use super::style::{StatusMark, count_noun, strong};
use super::table::format_table;

/// The sustained write throughput of a good SD card, in bytes per second.
const SD_CARD_RATE: f64 = 20e6;

/// Describes a benchmark's workload in one line, such as `100.0 MB/s of tweets, 3 replicas`.
fn describe_workload(workload: &Workload) -> String {
    let rate = match workload.bytes_per_s {
        Some(rate) => format_throughput(rate as f64),
        None => "highest rate".to_owned(),
    };
    let payload = match workload.payload {
        PayloadKind::RandomBytes(size) => format!("{} messages", format_size(size as f64)),
        PayloadKind::Sample(kind) => format!("{kind:?}").to_lowercase(),
    };
    let replicas = count_noun(workload.replicas, "replica");

    let mut text = format!("{rate} of {payload}, {replicas}");
    if workload.compression != BatchCompression::None {
        text += ", compressed";
    }
    if !workload.is_read_back {
        text += ", write only";
    }
    text
}

/// The sentence below the forecast's table.
const LOAD_EXPLAINED: &str =
    "A host writes its load to disk. It also receives and sends as much over its link.";

/// Formats a benchmark's forecast: a table of each host's expected load, link speed and free disk,
/// then warnings.
#[must_use]
pub fn format_forecast(workload: &Workload, forecast: &LoadForecast) -> String {
    let mut rows = Vec::new();
    let mut warnings = Vec::new();
    let mut highest = 0.0_f64;
    for (name, host) in &forecast.hosts {
        let load = workload
            .bytes_per_s
            .map(|rate| rate as f64 * host.load_factor);
        highest = highest.max(load.unwrap_or(0.0));
        if load
            .zip(host.link_bytes_per_s)
            .is_some_and(|(load, link)| load > link)
        {
            warnings.push(format!("The link of {name} can't carry that uncompressed."));
        }

        let load = load.map_or(
            format!("{} of what is written", format_percent(host.load_factor)),
            format_throughput,
        );
        rows.push(vec![
            name.to_string(),
            load,
            format_or_question_mark(host.link_bytes_per_s, format_throughput),
            format_size(host.free_bytes),
        ]);
    }

    if forecast.has_local_hosts {
        warnings.push(
            "Local hosts share the CPU and the free disk of this machine, and use no link."
                .to_owned(),
        );
    }
    if highest > SD_CARD_RATE {
        warnings.push("That is more than most SD cards can write (about 20 MB/s).".to_owned());
    }
    warnings.push(
        "Other clients will be slower while it runs. It uses half of the free space at most."
            .to_owned(),
    );

    let table = format_table(&["Host", "Load", "Link speed", "Free disk"], &rows);
    format!(
        "{} {}\n\n{table}\n\n{LOAD_EXPLAINED}\n\n{}",
        strong("Benchmark:"),
        describe_workload(workload),
        format_warnings(&warnings)
    )
}

fn format_warnings(warnings: &[String]) -> String {
    warnings
        .iter()
        .map(|warning| format!("{} {warning}\n", StatusMark::Warning.colored()))
        .collect()
}

/// Formats a running benchmark step: a line with throughput and latency so far, and a table of the
/// hosts' load. The text has no colors.
#[must_use]
pub fn format_bench_progress(step: &StepMeasurement) -> String {
    let LatencyPercentiles { p50, p99, .. } = step.acknowledged.latency_ms;
    let read = step
        .read_back
        .map(|read| format!(", read {}", format_throughput(read.bytes_per_s)));
    format!(
        "{:.0} s: written {}{}, acknowledged p50 {} ms, p99 {} ms\n{}",
        step.acknowledged.seconds,
        format_throughput(step.acknowledged.bytes_per_s),
        read.unwrap_or_default(),
        format_number(p50),
        format_number(p99),
        anstream::adapter::strip_str(&format_host_load(step))
    )
}

/// Formats each host's mean CPU, disk and network load during a benchmark step as a table.
fn format_host_load(step: &StepMeasurement) -> String {
    let rows = step
        .hosts
        .iter()
        .map(|(name, usage)| [&[name.to_string()][..], &format_host_usage_cells(usage)].concat());
    format_table(
        &[&["Host"][..], &USAGE_HEADERS].concat(),
        &rows.collect::<Vec<_>>(),
    )
}

/// Formats a benchmark's result: rate, change since `previous`, latencies, host load, bottleneck,
/// advice, warnings.
#[must_use]
pub fn format_result(result: &BenchResult, previous: Option<&BenchResult>) -> String {
    let BenchResult {
        steady,
        peak,
        verdict,
        ..
    } = result;
    let reached = format_throughput(steady.throughput());
    let messages_per_s = steady.acknowledged.messages as f64 / steady.acknowledged.seconds.max(1.0);
    let headline = match steady.wanted_bytes_per_s.filter(|_| !steady.is_sustained()) {
        Some(wanted) => format!("Reached only {reached} of {}", format_throughput(wanted)),
        None => format!("Sustained {reached}"),
    };
    let mut text = format!(
        "\n{} ({messages_per_s:.0} messages/s). The load ran on {}.\n",
        strong(&headline),
        result.load_on.join(", ")
    );
    if let Some(previous) = previous {
        text += &format!(
            "That is {:+.0}% since {} ({}, p99 {} ms, {}).\n",
            (steady.throughput() / previous.steady.throughput().max(1.0) - 1.0) * 100.0,
            format_local_time(previous.time_ms),
            format_throughput(previous.steady.throughput()),
            format_number(previous.steady.acknowledged.latency_ms.p99),
            count_noun(previous.brokers, "broker")
        );
    }

    let mut latencies = vec![format_latency_row(
        "acknowledged",
        steady.acknowledged.latency_ms,
    )];
    latencies.extend(
        steady
            .read_back
            .map(|read| format_latency_row("end to end", read.latency_ms)),
    );
    text += &format!(
        "\n{}\n\n",
        format_table(
            &["Latency in ms", "p50", "p95", "p99", "p99.9", "max"],
            &latencies
        )
    );

    if let Some(peak) = peak {
        text += &format!("At the peak of {}:\n", format_throughput(peak.throughput()));
    }
    text += &format!(
        "{}\n\n{} {}\n",
        format_host_load(peak.as_ref().unwrap_or(steady)),
        strong("Limit:"),
        verdict.summary
    );
    for (index, advice) in verdict.advice.iter().enumerate() {
        text += &format!(
            "{}  {advice}\n",
            strong(if index == 0 { "Next:" } else { "     " })
        );
    }
    text + &format_warnings(&verdict.warnings)
}

fn format_latency_row(label: &str, latency: LatencyPercentiles) -> Vec<String> {
    let values = [
        latency.p50,
        latency.p95,
        latency.p99,
        latency.p999,
        latency.max,
    ];
    [&[label.to_owned()][..], &values.map(format_number)].concat()
}

/// Formats earlier results as a table.
#[must_use]
pub fn format_history(results: &[BenchResult]) -> String {
    let rows = results.iter().map(|result| {
        vec![
            format_local_time(result.time_ms),
            describe_workload(&result.workload),
            result.brokers.to_string(),
            format_throughput(result.steady.throughput()),
            format_number(result.steady.acknowledged.latency_ms.p99),
            result
                .verdict
                .bottleneck
                .map_or("-", |bottleneck| bottleneck.display_name())
                .to_owned(),
        ]
    });
    TextTable {
        headers: vec!["Time", "Workload", "Brokers", "Reached", "p99 ms", "Limit"],
        rows: rows.collect(),
        if_empty: "No results yet. Try: sdtd bench",
    }
    .to_text()
}
