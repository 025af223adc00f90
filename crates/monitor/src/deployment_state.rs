//! Reads what only the operator's machine can know of a cluster: how the hosts' records, files and
//! settings compare with the inventory, and how its own last change and backup have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use sdtd_backup::{ScheduleFailure, read_backup_failure, read_command_failure};
use sdtd_driver::TopicInfo;
use sdtd_facts::UnitFact;
use sdtd_host::host_problem;
use sdtd_model::DesiredTopic;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_plan::{StatusNotes, owning_cluster, status_notes, taken_host_refusals};
use sdtd_plan_model::{ClusterView, InstanceView, RoleRef};
use sdtd_run::apply::VerificationMarker;
use sdtd_run::observe::security_notes;
use sdtd_run::prepare::list_differences_in_effect;
use sdtd_run::{Observed, Session};

/// How long healthy services may take to report their settings, before `--patience` multiplies it.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(15);

/// What a viewer knows of the [`DeploymentState`].
#[derive(Debug, Clone, Default)]
pub enum StateEvidence {
    /// The state was not read yet.
    #[default]
    Pending,
    /// The viewer runs on a host. Nor can it run all health probes of these roles.
    OutOfReach(Vec<RoleRef>),
    /// The state, as it was last read.
    Known(Arc<DeploymentState>),
}

impl StateEvidence {
    /// Returns the state, if it was read.
    #[must_use]
    pub fn known(&self) -> Option<&DeploymentState> {
        match self {
            Self::Known(state) => Some(state),
            Self::Pending | Self::OutOfReach(_) => None,
        }
    }
}

/// How the files and the settings in effect compare with the inventory.
#[derive(Debug, Clone, Default)]
pub enum Drift {
    /// They were not compared, since a host or an instance was down, or a deploy is due anyway.
    #[default]
    Skipped,
    /// The comparison has failed, with this cause.
    Unknown(String),
    /// A line for each difference.
    Compared(Vec<String>),
}

/// How a cluster compares with its inventory.
#[derive(Debug, Default)]
pub struct DeploymentState {
    /// Whether a host has a record of the cluster, or no host has responded.
    pub is_deployed: bool,
    /// Whether all hosts have responded.
    pub is_complete: bool,
    /// The instances of the inventory whose unit does not exist.
    pub absent: Vec<InstanceId>,
    /// The services of the inventory that the cluster does not have.
    pub absent_services: BTreeSet<ServiceName>,
    /// The hosts that are reachable, but whose facts could not be read.
    pub refusals: BTreeMap<HostName, Problem>,
    /// A note for each other cluster that has hosts of this one.
    pub taken: Vec<Problem>,
    /// What the facts alone show.
    pub notes: StatusNotes,
    /// Why the members that the inventory wants can't be deployed.
    pub refused_members: Vec<Problem>,
    /// The notes on hosts that the inventory no longer lists.
    pub leaving: Vec<Problem>,
    /// The notes on security.
    pub security: Vec<Problem>,
    /// Whether the last change from this machine has ended before its verification passed.
    pub is_unverified: bool,
    /// Why the inventory is outdated: it would undo a deploy that it has not seen.
    pub outdated: Option<Problem>,
    /// Whether the last deploy was made from this home.
    pub has_made_last_deploy: bool,
    /// Why this machine's last scheduled backup has failed.
    pub backup_failure: Option<ScheduleFailure>,
    /// Why the user's command after that backup has failed.
    pub backup_command_failure: Option<ScheduleFailure>,
    /// The result of the comparison.
    pub drift: Drift,
    /// After a power cut, the cluster with the topics as they are: their settings decide the loss.
    pub live_view: Option<ClusterView>,
}

impl DeploymentState {
    /// Reads the state. The settings are not compared once `outage` ends, since a dead broker would
    /// be waited for.
    pub(crate) async fn read(
        session: &Session,
        observed: &Observed,
        outage: impl Future<Output = ()>,
    ) -> Self {
        let mut state = Self::from_facts(session, observed);
        let prober = session.create_prober(session.cluster_view(observed));
        let comparing = async {
            tokio::select! {
                drift = state.compare(session, observed, &prober.view) => drift,
                () = outage => Drift::Skipped,
            }
        };
        let prober_of_notes = prober.with_shared_answers();
        let (drift, security) = tokio::join!(
            comparing,
            security_notes(session, observed, &prober_of_notes)
        );

        (state.drift, state.security) = (drift, security);
        if state.notes.pending_addresses.is_some() {
            // The refused clients are the instances themselves: their certificates have old addresses.
            (state.security).retain(|note| note.code != ErrorCode::ClientRefused);
        }
        state
    }

    fn from_facts(session: &Session, observed: &Observed) -> Self {
        let view = session.cluster_view(observed);
        let absent = view.members.iter().filter(|member| {
            observed.facts.contains_key(&member.id.host) && find_unit(observed, member).is_none()
        });
        let services = observed.cluster.services.keys();
        let refusing = observed
            .missing
            .iter()
            .filter(|(_, error)| !error.is_out_of_reach());
        let folder = &session.config.state_folder;
        let placement = session.planned_placement(observed);
        let unseen = session.find_unseen_deploy(observed);
        let last_deploy = observed.state.last_deploy.as_ref();
        Self {
            is_deployed: observed.facts.is_empty()
                || observed.facts.values().any(|host| host.record.is_some()),
            is_complete: observed.missing.is_empty(),
            absent: absent.map(|member| member.id.clone()).collect(),
            absent_services: services
                .filter(|name| observed.lacks_service(name))
                .cloned()
                .collect(),
            refusals: refusing
                .map(|(host, error)| (host.clone(), host_problem(host, error)))
                .collect(),
            taken: taken_host_refusals(&observed.cluster, &observed.facts),
            notes: status_notes(session.plan_input(observed)),
            leaving: observed.removed_host_notes(&placement),
            refused_members: placement.refused,
            is_unverified: VerificationMarker::in_folder(folder).is_set(),
            outdated: unseen
                .filter(|unseen| unseen.would_be_undone)
                .map(|unseen| unseen.note),
            has_made_last_deploy: last_deploy.is_some_and(|deploy| session.has_made(deploy)),
            backup_failure: read_backup_failure(folder),
            backup_command_failure: read_command_failure(folder),
            ..Self::default()
        }
    }

    async fn compare(&self, session: &Session, observed: &Observed, view: &ClusterView) -> Drift {
        if let Some(error) = &self.notes.render_error {
            return Drift::Unknown(error.clone());
        }
        let runs =
            |member| find_unit(observed, member).is_some_and(|unit| unit.active && !unit.is_frozen);
        let is_due =
            self.is_unverified || self.notes.pending.is_some() || !self.notes.damaged.is_empty();
        if is_due || !self.is_complete || !view.members.iter().all(runs) {
            return Drift::Skipped;
        }

        let limit = COMPARISON_TIMEOUT * session.config.patience;
        let comparing = Box::pin(list_differences_in_effect(session, observed));
        match tokio::time::timeout(limit, comparing).await {
            Ok(Ok(differences)) => {
                Drift::Compared([self.notes.edited.clone(), differences].concat())
            }
            Ok(Err(error)) => Drift::Unknown(error.to_string()),
            Err(_) => {
                Drift::Unknown("the services did not report their settings in time".to_owned())
            }
        }
    }

    /// Returns the notes on upgrades, migrations and new addresses that wait for a further step.
    #[must_use]
    pub fn list_open_changes(&self) -> Vec<Problem> {
        let notes = &self.notes;
        let all = notes
            .upgrades
            .iter()
            .chain(&notes.migrations)
            .chain(&notes.pending_addresses);
        all.cloned().collect()
    }
}

/// Returns an instance's unit; `None` if it does not exist, or its host has not responded.
#[must_use]
pub fn find_unit<'a>(observed: &'a Observed, member: &InstanceView) -> Option<&'a UnitFact> {
    let facts = observed.facts.get(&member.id.host)?;
    // Another cluster's units have the same names.
    let is_taken = owning_cluster(&observed.cluster, facts).is_some();
    facts.units.get(&member.unit).filter(|_| !is_taken)
}

/// Returns the view of a cluster that has these topics in addition to those of the inventory.
pub(crate) fn view_with_topics(
    session: &Session,
    observed: &Observed,
    topics: Vec<TopicInfo>,
) -> ClusterView {
    let mut observed = observed.clone();
    for topic in topics.into_iter().filter(|topic| !topic.internal) {
        let live = DesiredTopic {
            partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            replication: i16::try_from(topic.replication).unwrap_or(i16::MAX),
            config: topic.config,
        };
        observed.cluster.topics.insert(topic.name, live);
    }
    session.cluster_view(&observed)
}
