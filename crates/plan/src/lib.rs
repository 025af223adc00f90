//! The planner: from the inventory and the facts of the hosts to a plan.
//!
//! It is pure. It does no I/O and reads no clock, so the same [`PlanInput`] gives the same plan.
//! `sdtd-run` collects the input and executes the plan, and `sdtd-plan-model` has the plan's types.
//!
//! [`plan`] places the instances, and splits the transition into phases and stages. For each stage
//! it renders the desired state, runs the checks, compares the desired state with the facts, and
//! schedules the operations that the difference needs. `docs/design/planning.md` has an example.
//!
//! A run enters in this order: an [`Observation`] yields the cluster, its facts and its state; the functions
//! of `preparation` say what to check and fetch; [`plan`] makes the plan.
//!
//! Each part uses only those above it:
//!
//! | part | answers |
//! |---|---|
//! | `parallel` | how is independent work spread over all processors? |
//! | `hosts` | where are things on a host, and what is it called now? |
//! | `desired` | what should an instance have, and does that differ from what it has? |
//! | `state` | what do the hosts agree on? |
//! | `placement` | which instance runs where, with which heap, and in which stage does it join? |
//! | `packages` | from which package does a host run a service? |
//! | `input` | what is a plan made from? |
//! | `render` | what do the templates give for an instance? |
//! | `transitions` | may a version, a setting, security or a host change now, and in which steps? |
//! | `records` | what do hosts remember, and what will they report after some steps? |
//! | `planning_context` | what does all planning start from? |
//! | `host_releases` | which versions follow from the hosts' release of Linux? |
//! | `check` | can the hosts run what is placed on them? |
//! | `view` | how do probes, monitors and people see the cluster and the plan? |
//! | `operations` | what is done on hosts, in which order, and behind which gates? |
//! | `stage_planner` | what does one stage of a deploy do? |
//! | `planner` | what does a whole deploy do? |
//! | `observation` | what are the hosts asked, and what do their records add to the inventory? |
//! | `preparation` | what must a run check, test and fetch before it asks for a plan? |
//! | `status_notes` | what do the facts alone say about the cluster's condition? |
//!
//! The plans of `start`, `stop`, `restart`, `maintain` and `destroy` begin in `operations`.

mod check;
mod desired;
mod host_releases;
mod hosts;
mod input;
mod observation;
mod operations;
mod packages;
mod parallel;
mod placement;
mod planner;
mod planning_context;
mod preparation;
mod records;
mod render;
mod stage_planner;
mod state;
mod status_notes;
#[cfg(test)]
mod tests;
mod transitions;
mod view;

pub use check::certificate_validity::certificate_checks;
pub use check::exposure::{Audience, Exposure, current_exposures, exposure_help};
pub use check::floating_address::{NetworkReport, floating_address_check, new_floating_address};
pub use check::free_space::free_bytes;
pub use check::memory_budget::planned_memory_budgets;
pub use check::security_notes::pending_security_notes;
pub use check::{
    AdmissionTarget, CheckKind, CheckVerdict, ConnectionFailure, HostCheck, PackageContent,
    RequiredConnection, apt_package_check, connection_checks, foreign_thing_problems,
    group_equal_checks, list_admission_targets, missing_apt_packages, missing_perl_check,
    native_code_checks, problems_with_verdict, sudo_password_check,
};
pub use desired::DesiredFile;
pub use host_releases::{choose_versions, release_change_warnings};
pub use hosts::firewall::{has_firewall, list_host_addresses};
pub use hosts::paths::{HostPaths, is_hook_path};
pub use hosts::platform::{host_platform, release_with_python};
pub use hosts::preflight_fixes::PreflightFix;
pub use input::plan_options::{PlanOptions, SecurityAction};
pub use input::roll_options::{RollOptions, roll_option_refusals};
pub use input::{PlanError, PlanInput};
pub use observation::{HostQuery, Observation};
pub use operations::destroy::{DataRemoval, plan_destroy};
pub use operations::dynamic_config_questions::dynamic_config_questions;
pub use operations::facts_requests::facts_requests;
pub use operations::host_fixes::plan_fixes;
pub use operations::jobs::plan_job_action;
pub use operations::lost_quorums::{begins_anew, clients_of_store};
pub use operations::maintenance::{plan_start_host, plan_stop_host, plan_stops};
pub use operations::start_stop::{InstanceSelection, plan_restart, plan_start, plan_stop};
pub use packages::extra_files::{AddedPackageRequests, added_package_requests};
pub use packages::relay_chains::{RelayChain, plan_relay_chains};
pub use packages::{
    AptPackages, PackageFile, PackageKey, PackageOffer, PackageOffers, missing_packages,
    package_request, packages_on_hosts, recipe_hash_of_service,
};
pub use placement::Placement;
pub use planner::{
    assumed_board_facts, assumed_facts, host_checks, missing_marker_warnings, plan, plan_of_facts,
    removal_refusals, rendered_files,
};
pub use planning_context::planned_placement;
pub use preparation::{
    PackageSearch, check_before_downloads, check_may_destroy, connections_to_test,
    instances_to_start_empty, package_search,
};
pub use records::drift::describe_drift;
pub use records::host_records::changed_addresses;
pub use records::outdated_instances::PendingDeploy;
pub use records::ownership::{owning_cluster, taken_host_refusals};
pub use records::previous_state::cluster_before_last_change;
pub use render::certificates::certificate_paths;
pub use state::backups::{BackupRecord, LastBackup, RecordedSchedule, is_past};
pub use state::files::StateFile;
pub use state::last_deploy::{Deployer, LastDeploy, SettingDigests, UnseenChanges};
pub use state::moves::InterruptedMoves;
pub use state::restores::{UnfinishedRestore, UnfinishedRestores};
pub use state::{ClusterState, agree};
pub use status_notes::{StatusNotes, status_notes};
pub use transitions::addresses::lost_voters_problem;
pub use transitions::host_replacement::{hosts_being_replaced, unknown_host_refusal};
pub use transitions::migrations::{postponed_migration_note, values_to_discover};
pub use transitions::newer_version::NewerVersion;
pub use transitions::packages_in_use::{different_package_warnings, hosts_lacking};
pub use transitions::relocation::{is_relocated, is_relocation_plan, relocation_refusal};
pub use transitions::secret_settings::{
    SecretSetting, all_stored_secrets, replace_stored_secrets, secret_settings, secrets_to_mask,
};
pub use transitions::security_steps::{final_security_state, security_change_refusal};
pub use transitions::versions::feature_raise_after_finalization;
pub use view::client_addresses::client_addresses;
pub use view::cluster_description::{
    ClusterDescription, HostDescription, RoleMetrics, find_topic_service,
};
pub use view::cluster_view::cluster_view;
pub use view::diagram::{Diagram, DiagramHost, DiagramInstance, DiagramLink, DiagramService};
pub use view::plan_text::{
    PlanDetail, changes_text, mask_plan, memory_text, plan_text, warning_text,
};
pub use view::program_variables::Variables;
pub use view::shell_script::{ShellCommand, host_shell_script, service_shell_script};
pub use view::subscriptions::{Consumer, Subscription, Workloads};
pub use view::tunnels::{LocalProgram, Tunnel, local_environment, plan_tunnels};
