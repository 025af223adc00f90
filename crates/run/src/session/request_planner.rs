//! Makes the plan for a request: collects facts and packages, asks the running services what the plan depends on,
//! and lets the pure planner (`sdtd_plan`) decide.

use std::collections::BTreeMap;
use std::path::PathBuf;

use sdtd_host::HostError;
use sdtd_inventory::HostReplacement;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_plan::check::{CheckVerdict, damaged_block_checks, problems_with_verdict};
use sdtd_plan::cluster_view::cluster_view;
use sdtd_plan::fix_planner::{plan_fixes, plan_sudoers_rules};
use sdtd_plan::job_planner::plan_job_action;
use sdtd_plan::packages::PackageOffers;
use sdtd_plan::packages_in_use::different_package_warnings;
use sdtd_plan::placement::Placement;
use sdtd_plan::plan_options::SecurityAction;
use sdtd_plan::start_stop::InstanceSelection;
use sdtd_plan::{PlanError, PlanInput, PlanOptions, packages, planner, roll_options, start_stop};
use sdtd_plan_model::{ClusterView, Plan};

use crate::verify::Prober;

use super::package_search::{FoundPackage, PackagePolicy};
use super::recheck::DriftPolicy;
use super::request::{DataRemoval, Request, RequestedAction};
use super::{Facts, Session, plan_failure};

/// A plan with its request, the packages to upload, the facts it was made from, unreachable hosts and a drift policy.
pub struct PreparedPlan {
    /// The request that the plan was made for.
    pub request: Request,
    /// The plan.
    pub plan: Plan,
    /// The packages that the plan uploads, by SHA-256.
    pub files: BTreeMap<String, PathBuf>,
    /// The facts that the plan was made from.
    pub facts: Facts,
    /// What happens if the hosts change before the plan is applied.
    pub on_drift: DriftPolicy,
    /// Unreachable hosts of the inventory, which the plan leaves as they are.
    pub missing: Vec<(HostName, HostError)>,
    /// Unreachable hosts that the inventory no longer lists, if the request concerns them.
    pub lost: Vec<Problem>,
}

impl PreparedPlan {
    /// Creates a prepared plan that uploads nothing. It is refused if hosts change.
    #[must_use]
    pub fn without_packages(request: Request, plan: Plan, facts: Facts) -> Self {
        Self {
            request,
            plan,
            files: BTreeMap::new(),
            facts,
            on_drift: DriftPolicy::Refuse,
            missing: Vec::new(),
            lost: Vec::new(),
        }
    }
}

impl Session {
    /// Collects facts, finds packages, asks the running services, and makes the plan for a request.
    ///
    /// Missing packages are handled as `package_policy` says.
    ///
    /// # Errors
    /// When a host can't be asked, a package is found nowhere, or there is no safe plan.
    pub async fn prepare_plan(
        &mut self,
        request: &Request,
        package_policy: PackagePolicy,
    ) -> Result<PreparedPlan, CommandFailure> {
        let mut prepared = self.plan_action(request, package_policy).await?;
        self.measure_deleted_data(&mut prepared.plan).await?;
        Ok(prepared)
    }

    async fn plan_action(
        &mut self,
        request: &Request,
        package_policy: PackagePolicy,
    ) -> Result<PreparedPlan, CommandFailure> {
        match &request.action {
            RequestedAction::Rollback => self.prepare_rollback(request).await,
            RequestedAction::Start(selection)
            | RequestedAction::Stop(selection)
            | RequestedAction::Restart(selection) => {
                self.prepare_start_stop(request, selection).await
            }
            RequestedAction::Destroy(removal) => self.prepare_destruction(request, *removal).await,
            RequestedAction::FixHosts => self.prepare_fixes(request).await,
            RequestedAction::AddSudoersRules(users) => {
                let (facts, missing) = self.fetch_facts_within_reach().await?;
                let plan = plan_sudoers_rules(self.plan_input(&facts), users);
                Ok(PreparedPlan {
                    missing,
                    ..PreparedPlan::without_packages(request.clone(), plan, facts)
                })
            }
            RequestedAction::ChangeJob {
                engine,
                job,
                action,
            } => {
                let (facts, _) = self.fetch_facts_within_reach().await?;
                let plan = plan_job_action(self.plan_input(&facts), engine, job, action.clone());
                Ok(PreparedPlan::without_packages(request.clone(), plan, facts))
            }
            _ => self.prepare_deployment(request, package_policy).await,
        }
    }

    /// Collects facts and packages, generates secrets, and plans a deployment; skips a minority of unreachable hosts.
    async fn prepare_deployment(
        &mut self,
        request: &Request,
        package_policy: PackagePolicy,
    ) -> Result<PreparedPlan, CommandFailure> {
        if let RequestedAction::ReplaceHost { host, by, .. } = &request.action {
            let replacement = HostReplacement {
                by: by.clone(),
                gone: false,
            };
            let replaced = &mut self.cluster.replaced;
            replaced.entry(host.clone()).or_insert(replacement);
        }
        let (mut facts, missing) = self.fetch_facts_within_reach().await?;
        let refused = planner::removal_refusals(RequestPlanner::new(self, request, &facts).input());
        if !refused.is_empty() {
            return Err(plan_failure(PlanError::Refused(refused)));
        }
        let security = self.prepare_security(request.plan_options().security, &facts)?;
        self.discover_unrecorded_values(&facts).await?;
        if matches!(&request.action, RequestedAction::Deploy(options) if options.verifies_packages)
        {
            self.verify_packages(&mut facts, package_policy).await?;
        }
        self.check_may_replace(&facts).await?;
        let mut planner = RequestPlanner::new(self, request, &facts);
        planner.options.security = security;
        let (plan, files) = planner.plan(package_policy).await?;
        Ok(PreparedPlan {
            files,
            on_drift: DriftPolicy::PlanAgain,
            missing,
            ..PreparedPlan::without_packages(request.clone(), plan, facts)
        })
    }

    /// Collects facts, and plans to restore the previous state that each host has kept; fails if no host has one.
    ///
    /// The inventory is not used: it may have changed since. Services that the last change added are removed.
    async fn prepare_rollback(
        &mut self,
        request: &Request,
    ) -> Result<PreparedPlan, CommandFailure> {
        let facts = self.fetch_all_facts().await?;
        if facts.values().all(|host| host.record.is_none()) {
            return Err(no_previous_state("the cluster is not deployed"));
        }
        self.prepare_security(request.plan_options().security, &facts)?;

        // A copy, so that this session still asks for the same facts when the plan is checked again.
        let cluster = sdtd_plan::cluster_before_last_change(self.plan_input(&facts))
            .map_err(|problem| CommandFailure::new(FailureKind::Refused, problem))?;
        let session = Self {
            cluster,
            ..self.clone()
        };
        let planner = RequestPlanner::new(&session, request, &facts);
        let live = planner.find_dynamic_drift().await?;
        let plan = sdtd_plan::plan(PlanInput {
            live: &live,
            ..planner.input()
        });
        let plan = plan.map_err(plan_failure)?;
        if plan.is_empty() {
            return Err(no_previous_state(
                "nothing was changed since the first deployment",
            ));
        }
        Ok(PreparedPlan::without_packages(request.clone(), plan, facts))
    }

    /// Collects facts, and plans to start, stop or restart instances; fails on unknown names or unsafe restart options.
    async fn prepare_start_stop(
        &mut self,
        request: &Request,
        selection: &InstanceSelection,
    ) -> Result<PreparedPlan, CommandFailure> {
        let facts = self.fetch_all_facts().await?;
        let planner = RequestPlanner::new(self, request, &facts);
        let plan = match &request.action {
            RequestedAction::Start(_) => start_stop::plan_start(planner.input(), selection),
            RequestedAction::Stop(_) => start_stop::plan_stop(planner.input(), selection),
            _ => start_stop::plan_restart(planner.input(), selection),
        };
        if let Some(selector) = selection.first_unknown(&plan.view) {
            let cause = format!("`{selector}` matches no instance of this cluster");
            return Err(CommandFailure::from_cause(
                FailureKind::Usage,
                ErrorCode::UnknownInstance,
                cause,
            ));
        }
        let refused = roll_options::refusals(&plan, &self.catalog, &request.roll_options);
        if !refused.is_empty() {
            return Err(plan_failure(PlanError::Refused(refused)));
        }
        Ok(PreparedPlan::without_packages(request.clone(), plan, facts))
    }

    /// Collects facts, and plans to remove the cluster; fails on only foreign files, or a damaged block in a file.
    async fn prepare_destruction(
        &mut self,
        request: &Request,
        removal: DataRemoval,
    ) -> Result<PreparedPlan, CommandFailure> {
        let facts = self.fetch_all_facts().await?;
        self.check_may_destroy(&facts)?;
        let checks = damaged_block_checks(&self.cluster, &facts);
        let damaged = problems_with_verdict(&checks, CheckVerdict::Fail);
        if !damaged.is_empty() {
            return Err(plan_failure(PlanError::Refused(damaged)));
        }
        let plan = start_stop::plan_destroy(self.plan_input(&facts), removal);
        Ok(PreparedPlan {
            lost: self.lost_host_notes(),
            ..PreparedPlan::without_packages(request.clone(), plan, facts)
        })
    }

    /// Collects the facts of reachable hosts, runs the preflight checks, and plans the fixes that these propose.
    async fn prepare_fixes(&mut self, request: &Request) -> Result<PreparedPlan, CommandFailure> {
        let (facts, missing) = self.fetch_facts_within_reach().await?;
        let input = self.plan_input(&facts);
        let checks = planner::host_checks(input).map_err(plan_failure)?;
        let plan = plan_fixes(input, &checks);
        Ok(PreparedPlan {
            missing,
            ..PreparedPlan::without_packages(request.clone(), plan, facts)
        })
    }
}

/// Makes the plan for one request from the facts of the hosts, and asks the running services.
pub(super) struct RequestPlanner<'s> {
    pub(super) session: &'s Session,
    pub(super) request: &'s Request,
    pub(super) facts: &'s Facts,
    /// The request's options, extended by what the planner finds out.
    pub(super) options: PlanOptions,
}

impl<'s> RequestPlanner<'s> {
    /// Creates a planner for a request.
    pub(super) fn new(session: &'s Session, request: &'s Request, facts: &'s Facts) -> Self {
        Self {
            session,
            request,
            facts,
            options: request.plan_options(),
        }
    }

    /// Bundles cluster, catalog, facts and options as the planner's input, without packages and the services' answers.
    pub(super) fn input(&self) -> PlanInput<'_> {
        PlanInput {
            options: &self.options,
            ..self.session.plan_input(self.facts)
        }
    }

    /// Builds the view of the cluster's roles, instances, ports and addresses from the facts and the request's options.
    pub(super) fn cluster_view(&self) -> ClusterView {
        cluster_view(self.input())
    }

    /// Creates a prober that checks instances through the connected hosts.
    pub(super) fn create_prober(&self) -> Prober {
        self.session.create_prober(self.cluster_view())
    }

    /// Finds the packages, asks the services, and makes the plan. Also returns the files to upload, by SHA-256.
    ///
    /// # Errors
    /// When a package is found nowhere, a service does not answer, or there is no safe plan.
    async fn plan(
        &mut self,
        package_policy: PackagePolicy,
    ) -> Result<(Plan, BTreeMap<String, PathBuf>), CommandFailure> {
        let session = self.session;
        let placement = session.planned_placement(self.facts);
        let missing_tools = session.require_package_sources(self.input()).await?;
        let (packages, files) = self.offer_packages(&placement, package_policy).await?;
        session.events.emit_phase("plan");
        self.mark_instances_to_reinitialize(&packages)?;
        self.check_may_reinitialize().await?;
        // All questions to the cluster at once: on a slow network each takes its time.
        let moves = async {
            let mut moves = self.plan_moves(&placement).await?;
            self.add_vote_repairs(&placement, &mut moves).await?;
            Ok(moves)
        };
        let few_replicas = async { Ok(self.few_replicas_notes(&placement).await) };
        let jobs = async { Ok(session.observe_jobs(self.facts).await) };
        let logins = async { Ok(self.plan_logins().await) };
        let ((logins, unlisted), jobs, moves, mut resources, live, few_replicas) = tokio::try_join!(
            logins,
            jobs,
            moves,
            self.compare_resources(),
            self.find_dynamic_drift(),
            few_replicas
        )?;
        resources.extend(logins);
        let input = PlanInput {
            packages: &packages,
            resources: &resources,
            jobs: &jobs,
            moves: &moves,
            live: &live,
            ..self.input()
        };
        let mut plan = sdtd_plan::plan(input).map_err(plan_failure)?;
        plan.warnings.extend(session.removed_host_notes(&placement));
        plan.warnings.extend(few_replicas);
        plan.warnings.extend(missing_tools);
        // Without a download it is not known whether a source has the cluster's package.
        if package_policy == PackagePolicy::Fetch {
            plan.warnings
                .extend(different_package_warnings(input, &placement));
        }
        plan.left.extend(unlisted);
        if self.options.security == SecurityAction::FinalizePhase && !plan.view.security.is_plain()
        {
            plan.warnings
                .extend(session.find_plaintext_clients(&self.cluster_view()).await);
        }
        if plan.is_empty() {
            session.warn_of_replaced_hosts();
        }
        Ok((plan, files))
    }

    /// Checks the hosts, and finds or fetches the packages they lack; returns the offers, and the files by SHA-256.
    ///
    /// The checks come first, since downloads take time.
    async fn offer_packages(
        &self,
        placement: &Placement,
        package_policy: PackagePolicy,
    ) -> Result<(PackageOffers, BTreeMap<String, PathBuf>), CommandFailure> {
        let (session, facts) = (self.session, self.facts);
        let needed =
            packages::missing_packages(&session.cluster, &session.catalog, placement, facts);
        let (mut offers, mut files) = (PackageOffers::new(), BTreeMap::new());
        if !needed.is_empty() {
            super::foreign_things::refuse_foreign_things(self.input())?;
            if package_policy == PackagePolicy::Fetch {
                super::preflight::check_hosts_before_downloads(self.input())?;
            }
        }
        if package_policy == PackagePolicy::Fetch {
            session.require_connections(self.input()).await?;
        }
        if !needed.is_empty() {
            session.events.emit_phase("packages");
            for (key, found) in session.find_packages(needed, facts, package_policy).await? {
                if let FoundPackage::File(artifact) = &found {
                    files.insert(artifact.sha256.clone(), artifact.path.clone());
                }
                offers.insert(key, found.into_offer());
            }
            // Without a download, the distribution only stands in for a source that may work.
            if package_policy == PackagePolicy::Fetch {
                session
                    .require_fallback_packages(self.input(), &offers)
                    .await?;
            }
        }
        session
            .pack_extra_files(facts, placement, &mut offers, &mut files)
            .await?;
        Ok((offers, files))
    }
}

/// Returns the refusal of a rollback for which no host has an earlier state.
fn no_previous_state(reason: &str) -> CommandFailure {
    let cause = format!("no host has an earlier state: {reason}");
    let problem = Problem::new(ErrorCode::NoPreviousState, cause);
    CommandFailure::new(
        FailureKind::Refused,
        problem.with_help("`sdtd history` lists the runs from this machine"),
    )
}
