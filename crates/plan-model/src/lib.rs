//! The plan as data: waves, steps, and the changes that drivers and job engines make.
//!
//! The planner in `sdtd-plan` creates these values. Hosts and drivers only read them, so they
//! depend on this crate and not on the planner. Nothing here decides anything or does I/O.
//!
//! A [`Plan`] consists of [`Wave`]s, each of which names the waves before it. A wave has three
//! kinds of work, in this order:
//!
//! 1. [`Batch`]es of [`Step`]s, which run on hosts. `marked_block` and `ledger_removals` hold
//!    the logic that the planner and the hosts must agree on.
//! 2. [`ResourceChange`]s, which drivers make in running services (`service_change`,
//!    `dynamic_config`). Hosts persist the unfinished changes (`move_records`).
//! 3. Changes of jobs (`job_model`) and of connectors (`connector_model`).
//!
//! The plan's [`ClusterView`] tells probes and drivers where the instances are. See
//! `docs/design/planning.md`.

mod connector_model;
mod dynamic_config;
mod job_model;
mod ledger_removals;
mod marked_block;
mod move_records;
mod plan;
mod service_change;
mod timeouts;

pub use connector_model::{
    ConnectorAction, ConnectorChange, ConnectorReport, ConnectorState, ConnectorsByService,
    ObservedConnector, join_reports,
};
pub use dynamic_config::{DriftByInstance, DynamicConfig, DynamicConfigDrift};
pub use job_model::{
    EngineJobs, JobAction, JobChange, JobFlow, JobPositions, JobRecord, JobReport, JobRun,
    JobStart, JobState, JobStatus, JobsByEngine, ObservedJob, RolloutPhase,
};
pub use ledger_removals::ledger_removals;
pub use marked_block::{
    UnpairedBlockMark, marked_block_begin_line, marked_block_end_line, read_marked_block,
    replace_marked_block,
};
pub use move_records::{
    MoveRecordLine, MovesByRole, RoleMoves, format_move_records, parse_move_records,
};
pub use plan::{
    Batch, ClusterView, FolderClaim, InstanceView, MOVED_SUFFIX, MemoryBudget, MemoryDemand,
    PLAN_FORMAT_VERSION, Plan, ResourceChange, RoleRef, RoleView, Step, UnitChange, Wave,
};
pub use service_change::ServiceChange;
pub use service_change::{
    ClusterSettingChange, LeaderElection, MonitorAccess, MoveBatch, MovedPartition, ReplicaChange,
    ReplicationThrottle, ThrottledReplicas, TopicChange, TopicSpec, VoterChange,
};
