//! The planner's input, and the errors that prevent a plan.
//!
//! The planner does no I/O: everything that it needs is in [`PlanInput`]. So the same input gives
//! the same plan, and a hash of the input shows when a saved plan is outdated (`plan_basis.rs`).

pub(crate) mod plan_basis;
pub(crate) mod plan_options;
pub(crate) mod roll_options;

use std::collections::BTreeMap;

use sdtd_catalog::descriptor::{MigrationStop, MigrationUndoHook, Probe};
use sdtd_catalog::{Catalog, RenderError};
use sdtd_facts::{Facts, FixedKey};
use sdtd_inventory::Cluster;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_plan_model::{
    ConnectorsByService, DriftByInstance, JobsByEngine, MovesByRole, ResourceChange,
};

use crate::input::plan_options::PlanOptions;
use crate::packages::{HostPackage, PackageOffers};
use crate::placement::heaps::{HeapInput, HeapSizes};
use crate::state::shared::SharedState;
use crate::state::{ClusterState, NOT_DEPLOYED};

/// Everything from which a plan is made: inventory, catalog, facts, state, packages and options.
///
/// Callers start from [`PlanInput::new`]. The planner sets `transition` and `heaps` itself.
#[derive(Clone, Copy)]
pub struct PlanInput<'a> {
    /// The cluster that the inventory describes.
    pub cluster: &'a Cluster,
    /// The descriptors of all services.
    pub catalog: &'a Catalog,
    /// The facts of the reachable hosts.
    pub facts: &'a Facts,
    /// What those hosts agree on.
    pub state: &'a ClusterState,
    /// The Unix time at which new certificates are issued.
    pub now: u64,
    /// Where each package comes from.
    pub packages: &'a PackageOffers,
    /// Changes that drivers found to be necessary, such as new topics.
    pub resources: &'a [ResourceChange],
    /// The deployed jobs.
    pub jobs: &'a JobsByEngine,
    /// The deployed connectors.
    pub connectors: &'a ConnectorsByService,
    /// The data that drivers have to move as members join and leave.
    pub moves: &'a MovesByRole,
    /// What the plan does besides following the inventory.
    pub options: &'a PlanOptions,
    /// A seed that is unique to this cluster: generated values are derived from it at the first
    /// deploy.
    pub seed: &'a str,
    /// The change of a migrated setting that this part of the plan makes.
    pub transition: Option<&'a SettingTransition>,
    /// The dynamic configuration drift of running instances.
    pub live: &'a DriftByInstance,
    /// The heap sizes at the end of the plan, for use in a stage in which some instances do not
    /// exist yet.
    pub heaps: Option<&'a HeapSizes>,
}

static NO_CONNECTORS: ConnectorsByService = ConnectorsByService::new();
static NO_JOBS: JobsByEngine = JobsByEngine::new();
pub(crate) static NO_MOVES: MovesByRole = MovesByRole::new();
static NO_PACKAGES: PackageOffers = PackageOffers::new();
pub(crate) static NO_DRIFT: DriftByInstance = DriftByInstance::new();

impl<'a> PlanInput<'a> {
    /// Creates the input for a plan that follows the inventory, without packages, driver responses
    /// a time or a random seed.
    #[must_use]
    pub fn new(
        cluster: &'a Cluster,
        catalog: &'a Catalog,
        facts: &'a Facts,
        state: &'a ClusterState,
    ) -> Self {
        Self {
            cluster,
            catalog,
            facts,
            state,
            now: 0,
            packages: &NO_PACKAGES,
            resources: &[],
            jobs: &NO_JOBS,
            connectors: &NO_CONNECTORS,
            moves: &NO_MOVES,
            options: PlanOptions::FOLLOW_INVENTORY,
            seed: "",
            transition: None,
            live: &NO_DRIFT,
            heaps: None,
        }
    }

    /// Creates that input for hosts on which the cluster is not deployed.
    #[must_use]
    pub fn of_new_hosts(cluster: &'a Cluster, catalog: &'a Catalog, facts: &'a Facts) -> Self {
        Self::new(cluster, catalog, facts, &NOT_DEPLOYED)
    }

    /// Returns the inventory's hosts that did not respond, in inventory order.
    pub(crate) fn unreachable_hosts(self) -> impl Iterator<Item = &'a HostName> {
        let names = self.cluster.listed_hosts().map(|(name, _)| name);
        names.filter(move |name| !self.facts.contains_key(*name))
    }

    /// Returns what the records agree on; `None` before the first deploy.
    pub(crate) fn shared(self) -> Option<&'a SharedState> {
        self.state.shared.as_ref()
    }

    /// Returns the input for the time after this migration phase, when no member has the previous
    /// value any more.
    pub(crate) fn after_transition(self) -> Self {
        Self {
            transition: None,
            ..self
        }
    }
}

/// Why a plan can't be made.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// A template of a service can't be rendered.
    #[error(transparent)]
    Render(#[from] RenderError),
    /// The plan would not be safe.
    #[error("{}", join_causes(.0))]
    Refused(Vec<Problem>),
    /// Preflight checks failed.
    #[error("{}", join_causes(.0))]
    Blocked(Vec<Problem>),
}

/// Fails with [`PlanError::Refused`] unless there are no problems.
pub(crate) fn refuse_if_any(problems: Vec<Problem>) -> Result<(), PlanError> {
    if problems.is_empty() {
        Ok(())
    } else {
        Err(PlanError::Refused(problems))
    }
}

fn join_causes(problems: &[Problem]) -> String {
    let causes: Vec<&str> = problems.iter().map(|p| p.cause.as_str()).collect();
    causes.join("\n")
}

/// The package from which each host runs each service.
pub type PackageTrees = BTreeMap<(HostName, ServiceName), HostPackage>;

impl<'a> From<PlanInput<'a>> for HeapInput<'a> {
    fn from(input: PlanInput<'a>) -> Self {
        Self {
            cluster: input.cluster,
            catalog: input.catalog,
            facts: input.facts,
        }
    }
}

/// The change of a migrated setting from one value to the next, with its gate and undo hook.
#[derive(Debug, Clone)]
pub struct SettingTransition {
    /// The service whose setting is migrated.
    pub service: ServiceName,
    /// The setting's key in records.
    pub key: FixedKey,
    /// The previous value, which some members may still have.
    pub from: String,
    /// The probes that must pass before an instance of the service restarts with the new value.
    pub gate: Vec<Probe>,
    /// The hook that runs once roles that no longer exist have stopped.
    pub undo: Option<MigrationUndoHook>,
    /// What happens while the service is stopped, if it has to be.
    pub stop: Option<MigrationStop>,
    /// The cluster with the previous value.
    pub cluster_before: Cluster,
}
