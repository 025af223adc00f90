//! Points a collector at a whole cluster from the operator's machine, to look once or to keep
//! watching.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_plan::{Workloads, find_topic_service};
use sdtd_plan_model::{JobReport, JobState, JobsByEngine, RolloutPhase};
use sdtd_run::observe::{observe_jobs, observe_reachable};
use sdtd_run::verify::Prober;
use sdtd_run::{Observed, Session};

use crate::cluster_snapshot::{ClusterSnapshot, ReportsByEngine};
use crate::collector::Collector;
use crate::deployment_state::{DeploymentState, Drift, StateEvidence, find_unit, view_with_topics};
use crate::health::{Finding, FindingKind, Severity, assess_once};
use crate::host_usage::ProcessState;

/// How often a viewer that keeps running compares the cluster with its inventory.
const STATE_INTERVAL: Duration = Duration::from_secs(60);
/// The same while the last comparison was skipped, although nothing is down any more.
const STATE_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long the brokers may take to list their topics, before `--patience` multiplies it.
const LIST_TOPICS_TIMEOUT: Duration = Duration::from_secs(3);
/// How long engines may take to report their jobs while an instance is frozen, which may be their
/// storage; before `--patience` multiplies it.
const FROZEN_JOBS_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a prober that leaves out new members, which are not deployed yet.
#[must_use]
pub fn create_deployed_prober(session: &Session, observed: &Observed) -> Prober {
    let joining = session.planned_placement(observed).joining;
    let mut view = session.cluster_view(observed);
    view.members.retain(|member| !joining.contains(&member.id));
    session.create_prober(view)
}

/// Looks once at everything that the judge considers. Also returns the jobs, in more detail.
pub async fn examine_cluster(
    session: &Session,
    observed: &Observed,
) -> (ClusterSnapshot, JobsByEngine) {
    let prober = create_deployed_prober(session, observed).with_shared_answers();
    let processes = list_processes(&prober, observed);
    let has_frozen = processes
        .values()
        .any(|state| *state == ProcessState::Frozen);

    let mut collector = Collector::for_one_look(processes);
    collector.watch_cluster(session, observed, &prober);
    let (_, (), engines) = tokio::join!(
        collector.conclusive_snapshot(),
        collector.read_state(session, observed),
        fetch_jobs(session, observed, has_frozen)
    );

    let mut snapshot = collector.snapshot();
    snapshot.engine_jobs = Some(summarize_jobs(&engines));
    (snapshot, engines)
}

/// Looks once at the hosts alone, and returns the findings about their boards.
pub async fn examine_boards(session: &Session, observed: &Observed) -> Vec<Finding> {
    let prober = session.create_prober(session.cluster_view(observed));
    let mut collector = Collector::for_one_look(BTreeMap::new());
    collector.watch_hosts(session, observed, &prober);

    let mut snapshot = collector.first_snapshot().await;
    snapshot.instances.clear();
    let mut findings = assess_once(&snapshot);
    findings.retain(|finding| {
        finding.kind == FindingKind::NotChecked
            || finding.kind.definition().code == ErrorCode::BoardUnhealthy
    });
    findings
}

/// Returns the state of each instance's process, as the facts show it.
fn list_processes(prober: &Prober, observed: &Observed) -> BTreeMap<InstanceId, ProcessState> {
    let instances = prober.view.members.iter().chain(&prober.view.leaving);
    let seen = instances.filter(|member| observed.facts.contains_key(&member.id.host));
    let states = seen.map(|member| {
        let state = match find_unit(observed, member) {
            Some(unit) if unit.is_frozen => ProcessState::Frozen,
            Some(unit) if unit.active => ProcessState::Running,
            _ => ProcessState::Down,
        };
        (member.id.clone(), state)
    });
    states.collect()
}

async fn fetch_jobs(session: &Session, observed: &Observed, has_frozen: bool) -> JobsByEngine {
    if !has_frozen {
        return observe_jobs(session, observed).await;
    }
    let limit = FROZEN_JOBS_TIMEOUT * session.config.patience;
    let jobs = timeout(limit, observe_jobs(session, observed)).await;
    jobs.unwrap_or_else(|_| {
        let problem = Problem::new(
            ErrorCode::JobAgentLost,
            "no answer while an instance is frozen",
        );
        let engines = observed.cluster.jobs.values();
        engines
            .map(|job| (job.engine.clone(), Err(problem.clone())))
            .collect()
    })
}

fn summarize_jobs(engines: &JobsByEngine) -> ReportsByEngine {
    let mut reports = BTreeMap::new();
    for (engine, jobs) in engines {
        let jobs = jobs.as_ref().map_err(|problem| problem.cause.clone());
        let jobs = jobs.map(|jobs| {
            let reports = jobs.iter().map(|(name, job)| {
                let mut status = job.status.clone();
                if job.record.phase == RolloutPhase::Rejected {
                    status.state = JobState::Failed;
                }
                let name = name.to_string();
                JobReport { name, status }
            });
            reports.collect()
        });
        reports.insert(engine.clone(), jobs);
    }
    reports
}

impl Collector {
    /// Starts to sample all hosts, instances and brokers of the prober's view, even unreachable ones.
    pub fn watch_cluster(&mut self, session: &Session, observed: &Observed, prober: &Prober) {
        let (cluster, catalog) = (&observed.cluster, &session.config.catalog);
        self.expect_workloads(Workloads::new(cluster, catalog, &prober.view));
        self.watch_hosts(session, observed, prober);
        self.watch_statuses(prober);

        // Whatever listens on the ports of a service that is not deployed is not this cluster's.
        let service = find_topic_service(cluster, catalog);
        if let Some((service, action)) = service.filter(|(name, _)| !observed.lacks_service(name)) {
            self.watch_topic_service(prober, &service, &action);
        }
    }

    /// Compares the cluster with its inventory once. Later snapshots have the result.
    pub async fn read_state(&self, session: &Session, observed: &Observed) {
        let state = self.fetch_state(session, observed).await;
        self.replace_state(StateEvidence::Known(Arc::new(state)));
    }

    pub(crate) async fn fetch_state(
        &self,
        session: &Session,
        observed: &Observed,
    ) -> DeploymentState {
        let session = &session.without_events();
        let outage = async {
            let findings = assess_once(&self.first_snapshot().await);
            if !findings.iter().any(Finding::is_outage) {
                std::future::pending::<()>().await;
            }
        };
        let mut state = Box::pin(DeploymentState::read(session, observed, outage)).await;

        if let Some(client) = self.message_client()
            && self.has_power_outage().await
        {
            let limit = LIST_TOPICS_TIMEOUT * session.config.patience;
            match timeout(limit, client.describe_topics()).await {
                Ok(Ok(topics)) => {
                    state.live_view = Some(view_with_topics(session, observed, topics))
                }
                _ => debug!("the topics are not known"),
            }
        }
        state
    }

    /// Compares the cluster with its inventory each minute, and after each run of sdtd.
    pub async fn refresh_state_forever(&self, session: &Session) -> ! {
        let (mut last_read, mut has_seen_run) = (Instant::now(), false);
        loop {
            sleep(Duration::from_secs(1)).await;
            let snapshot = self.snapshot();
            if snapshot.has_active_run() {
                has_seen_run = true;
                continue;
            }

            let is_skipped = snapshot.state.known().is_none_or(|state| {
                matches!(state.drift, Drift::Skipped) && state.notes.pending.is_none()
            });
            let can_compare = || {
                assess_once(&snapshot)
                    .iter()
                    .all(|finding| finding.severity != Severity::Fault)
            };
            let age = last_read.elapsed();
            if has_seen_run
                || age >= STATE_INTERVAL
                || age >= STATE_RETRY_INTERVAL && is_skipped && can_compare()
            {
                let observed = observe_reachable(&session.without_events()).await;
                self.read_state(session, &observed).await;
                (last_read, has_seen_run) = (Instant::now(), false);
            }
        }
    }
}
