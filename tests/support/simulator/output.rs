//! Formats the output of scenario commands.

use std::fmt::Write as _;

use sdtd_model::event::Problem;

use super::invariants::is_unit_step;
use super::{RunResult, Simulator};

/// Summarizes a run: its unit steps in order, its failures, and the number of other steps.
pub fn summary(result: &RunResult) -> String {
    let mut out = String::new();
    let mut other = 0;
    let mut order: Vec<(String, Vec<String>)> = Vec::new();
    for line in &result.done {
        if !is_unit_step(&result.plan, line) {
            other += 1;
            continue;
        }
        let (host, step) = line.split_once(": ").unwrap_or_default();
        match order.last_mut() {
            Some((last, hosts)) if last == step => hosts.push(host.to_owned()),
            _ => order.push((step.to_owned(), vec![host.to_owned()])),
        }
    }

    for (step, mut hosts) in order {
        // The order matters for a rolling restart, but not for parallel steps.
        if !step.starts_with("restart") {
            hosts.sort();
        }
        let _ = writeln!(out, "{step}: {}", hosts.join(", "));
    }

    for (host, problems) in &result.report.failed {
        problems
            .iter()
            .for_each(|problem| write_problem(&mut out, &format!("failed on {host}"), problem));
    }
    result
        .report
        .general
        .iter()
        .for_each(|problem| write_problem(&mut out, "failed", problem));

    let outcome = match (
        result.plan.is_empty(),
        result.report.interrupted,
        result.report.is_complete(),
    ) {
        (true, ..) => "no change".to_owned(),
        (_, true, _) => format!("interrupted: {} steps done", result.done.len()),
        (_, _, true) => format!("done: {} other steps", other),
        _ => format!("not done: {other} other steps"),
    };
    let _ = writeln!(out, "{outcome}");
    out
}

fn write_problem(out: &mut String, who: &str, problem: &Problem) {
    let _ = writeln!(out, "{who}: {}", problem.cause);
    problem
        .log
        .iter()
        .for_each(|line| _ = writeln!(out, "  | {line}"));
    problem
        .help
        .iter()
        .for_each(|help| _ = writeln!(out, "  help: {help}"));
}

/// Lists the steps that the last run did on a host.
pub fn steps(simulator: &Simulator, host: &str) -> String {
    let start = format!("{host}: ");
    let here = simulator
        .done
        .iter()
        .filter_map(|line| line.strip_prefix(&start));
    here.map(|line| format!("{line}\n")).collect()
}

/// Lists how many bytes of packages each host has received.
pub fn received(simulator: &Simulator) -> String {
    let world = simulator.world.lock().unwrap();
    let line = |(host, state): (
        &sdtd_model::id::HostName,
        &sdtd_testkit::fake_host::FakeHostState,
    )| { format!("{host}: {} bytes\n", state.bytes_received) };
    world.hosts.iter().map(line).collect()
}

/// Lists the instances' ids, and asserts that the records of all live hosts agree on them.
pub fn numbers(simulator: &Simulator) -> String {
    let world = simulator.world.lock().unwrap();
    let mut texts = Vec::new();
    for state in world.hosts.values().filter(|state| !state.dead) {
        let record = state
            .files
            .iter()
            .find(|(path, _)| path.ends_with("/record.json"));
        let record: sdtd_facts::HostRecord = serde_json::from_str(&record.unwrap().1.text).unwrap();
        let mut out = String::new();
        for (id, number) in record.placement.iter() {
            let number = number.map_or("-".to_owned(), |n| n.to_string());
            let _ = writeln!(out, "{id}: {number}");
        }
        texts.push(out);
    }

    assert!(
        texts.windows(2).all(|two| two[0] == two[1]),
        "the records differ"
    );
    texts.pop().unwrap_or_default()
}

/// Lists the topics that were created.
pub fn topics(simulator: &Simulator) -> String {
    let services = simulator.services.lock().unwrap();
    let topics = services.topics.iter();
    topics
        .map(|(name, topic)| format!("{name}: {} partitions\n", topic.partitions))
        .collect()
}

/// Reports whether the event log contains a text.
pub fn search_event_log(simulator: &Simulator, text: &str) -> String {
    match simulator.event_log.matches(text).count() {
        0 => format!("`{text}` was never told"),
        _ => format!("`{text}` was told"),
    }
}
