//! A job that does not fit the workers of its engine is refused by the plan.

use std::collections::BTreeMap;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::PlanError;

use crate::support::plans::{bare_plan, catalog, cluster};

/// Plans an engine with SQL jobs that have these options, on a host of 4 GiB and two of 2 GiB.
/// Returns the warnings about jobs, or all problems that stop the plan.
fn plan_jobs(engine: &str, jobs: &[&str]) -> Result<Vec<Problem>, Vec<Problem>> {
    let file = tempfile::NamedTempFile::with_suffix(".sql").unwrap();
    std::fs::write(&file, "SELECT 1").unwrap();
    let mut text = format!(
        "cluster: c\nhosts: {{ a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }}\nservices:\n  \
         zookeeper: {{ servers: [a] }}\n  hdfs: {{ datanodes: [a], heap: 160M }}\n  {engine}\njobs:\n"
    );
    for (n, options) in jobs.iter().enumerate() {
        text += &format!(
            "  job{n}: {{ file: {}, {options} }}\n",
            file.path().display()
        );
    }
    let catalog = catalog();
    let memory = ["b", "c"].map(|host| (host.parse().unwrap(), 2048));
    match bare_plan(&cluster(&text, &catalog), &catalog, &BTreeMap::from(memory)) {
        Ok(mut plan) => {
            plan.warnings
                .retain(|warning| warning.code == ErrorCode::JobDoesNotFit);
            Ok(plan.warnings)
        }
        Err(PlanError::Blocked(problems)) => Err(problems),
        Err(error) => panic!("{error}"),
    }
}

fn spark(options: &str) -> String {
    format!("spark: {{ masters: [a], history_servers: 0, {options} }}")
}

#[test]
fn a_spark_job_needs_room_for_its_driver_and_one_executor() {
    let problems = plan_jobs(&spark("workers: [b]"), &[""]).unwrap_err();
    assert_eq!(
        problems[0].cause,
        "b: job job0 needs 1 driver (512 MiB, 1 core) and 1 executor (512 MiB, 1 core), \
         but the worker offers 614 MiB, 4 cores"
    );

    let larger = "config: { spark.executor.memory: 1g }";
    for (engine, job, fits) in [
        ("workers: [b, c]", "", true),
        ("workers: [b, c]", "parallelism: 50", true),
        ("workers: [b, c]", larger, false),
        (&format!("workers: [b, c], {larger}"), "", false),
        ("workers: [a], heap: 1536M", "", true),
        ("workers: [a], heap: 1536M, cores: 1", "", false),
    ] {
        let planned = plan_jobs(&spark(engine), &[job]);
        assert_eq!(planned.is_ok(), fits, "{engine}, {job}: {planned:?}");
    }
}

const FLINK: &str = "flink: { jobmanagers: [a], taskmanagers: [b, c] }";

#[test]
fn a_flink_job_needs_a_slot_for_each_task() {
    assert_eq!(plan_jobs(FLINK, &["parallelism: 4"]), Ok(Vec::new()));
    let problems = plan_jobs(FLINK, &["parallelism: 5"]).unwrap_err();
    assert_eq!(
        problems[0].cause,
        "b, c: job job0 needs 5 tasks (1 slot each), but each of 2 taskmanagers offers 2 slots"
    );
}

#[test]
fn jobs_that_only_fit_one_after_the_other_get_a_warning() {
    let warnings = plan_jobs(FLINK, &["parallelism: 3", "parallelism: 2"]).unwrap();
    assert_eq!(warnings.len(), 1);
    assert!(warnings[0].cause.contains("take 5 slots"), "{warnings:?}");
}

#[test]
fn all_jobs_that_do_not_fit_are_reported_with_the_other_problems() {
    let engine = "flink: { jobmanagers: [a], taskmanagers: [b], heap: 3G }";
    let problems = plan_jobs(engine, &["parallelism: 3", "parallelism: 4"]).unwrap_err();
    let codes: Vec<_> = problems.iter().map(|problem| problem.code).collect();
    let job = ErrorCode::JobDoesNotFit;
    assert_eq!(codes, [ErrorCode::MemoryTooSmall, job, job]);
}
