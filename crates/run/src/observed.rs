//! What a run has read from the hosts at one moment.

use sdtd_facts::Facts;
use sdtd_host::HostError;
use sdtd_inventory::Cluster;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_plan::{ClusterState, Placement, PlanOptions, taken_host_refusals};

use crate::error::{RunError, refuse_if_any};
use crate::fleet::HostErrors;

/// The facts of the hosts, and the cluster as the inventory and those facts describe it together.
#[derive(Clone)]
pub struct Observed {
    /// The inventory's cluster, completed from the records: the versions that it leaves open, hosts
    /// that have left it, replacements, and the state of security.
    pub cluster: Cluster,
    /// The facts of the hosts that responded.
    pub facts: Facts,
    /// What those hosts agree on.
    pub state: ClusterState,
    /// The hosts of the inventory that did not respond, sorted by name.
    pub missing: HostErrors,
    /// The hosts that did not respond, and that only the records still list.
    pub lost: HostErrors,
    /// The Unix time for which plans are made.
    pub now: u64,
}

impl Observed {
    /// Whether a host has left the inventory and does not respond.
    #[must_use]
    pub fn is_lost(&self, host: &HostName) -> bool {
        self.lost.iter().any(|(lost, _)| lost == host)
    }

    /// Whether hosts responded, and the cluster does not have the service. Without any response,
    /// the service's state is unknown, and the result is `false`.
    #[must_use]
    pub fn lacks_service(&self, service: &ServiceName) -> bool {
        !self.facts.is_empty() && !self.state.has_service(service)
    }

    /// Fails if the records have disputes that the user's options do not settle.
    pub(crate) fn refuse_disputes(&self, options: &PlanOptions) -> Result<(), RunError> {
        let open = self.state.disputes.iter().filter(|dispute| {
            let service = dispute.settled_by_finalizing.as_ref();
            service.is_none_or(|service| !options.upgrades_to_finalize.contains(service))
        });
        refuse_if_any(open.map(|dispute| dispute.problem.clone()).collect())
    }

    /// Checks that no host belongs to another cluster, whose units, paths and ports would be
    /// mistaken for this cluster's.
    ///
    /// # Errors
    /// [`RunError::Refused`], with a problem for each other cluster.
    pub fn refuse_taken_hosts(&self) -> Result<(), RunError> {
        refuse_if_any(taken_host_refusals(&self.cluster, &self.facts))
    }

    /// Returns what would be observed if no unit ran.
    pub(crate) fn with_stopped_instances(&self) -> Self {
        let mut stopped = self.clone();
        for facts in stopped.facts.values_mut() {
            facts
                .units
                .values_mut()
                .for_each(|unit| unit.active = false);
        }
        stopped
    }

    /// Returns a note for each host that the inventory no longer lists: what is left there, and
    /// what to do.
    #[must_use]
    pub fn removed_host_notes(&self, placement: &Placement) -> Vec<Problem> {
        let mut notes = Vec::new();
        for cause in placement.describe_removed_hosts() {
            let help = "`sdtd deploy` removes these instances if that is safe";
            notes.push(Problem::new(ErrorCode::HostRemoved, cause).with_help(help));
        }

        for (host, _) in self.cluster.leaving_hosts() {
            if !placement.removed.contains_key(host) {
                let cause = format!(
                    "{host} is no longer in the inventory, and has no instances of the cluster"
                );
                let help = "`sdtd deploy` removes the remaining files";
                notes.push(Problem::new(ErrorCode::HostRemoved, cause).with_help(help));
            }
        }

        notes.extend(self.lost_host_notes());
        notes
    }

    /// Returns a note for each of the [`lost`](Self::lost) hosts, with what to do about it.
    #[must_use]
    pub fn lost_host_notes(&self) -> Vec<Problem> {
        self.lost
            .iter()
            .map(|(host, error)| self.lost_host_note(host, error))
            .collect()
    }

    pub(crate) fn lost_host_note(&self, host: &HostName, error: &HostError) -> Problem {
        if let Some(replacement) = self.cluster.replaced.get(host) {
            let cause = format!("{host} (replaced by {}): {error}", replacement.by);
            return Problem::new(ErrorCode::HostRemoved, cause).with_help(format!(
                "its old instances must not start: wipe its disk before you switch it on, or start \
                 it without a network; once it is reachable, `sdtd deploy` cleans it. If its disk \
                 is gone for good, run `sdtd deploy --forget {host}`"
            ));
        }

        let cause = format!("{host} (no longer in the inventory): {error}");
        Problem::new(ErrorCode::HostRemoved, cause).with_help(format!(
            "it is not cleaned until it answers. If it is dead and had instances, run \
             `sdtd replace {host} --with OTHER`"
        ))
    }
}
