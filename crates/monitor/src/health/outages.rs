//! Finds the hosts and instances that do not work, and the roles that clients lose with them.

use std::time::Duration;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_model::text_for_people::count_noun;
use sdtd_plan_model::{RoleRef, RoleView};
use sdtd_run::exec::is_error_line;
use sdtd_run::verify::{data_repair_advice, package_repair_advice};

use crate::cluster_snapshot::{ClusterSnapshot, HostSnapshot, InstanceSnapshot};
use crate::host_usage::ProcessState;
use crate::sample_history::Silence;

use super::finding::Finding;
use super::kinds::FindingKind;

/// The age of its last sample beyond which a host counts as down. Samples arrive every second.
const MAX_SAMPLE_AGE: Duration = Duration::from_millis(2200);

pub(super) fn find_outages(snapshot: &ClusterSnapshot) -> Vec<Finding> {
    let hosts = snapshot.hosts.iter();
    let mut findings: Vec<Finding> = hosts
        .filter_map(|host| judge_host(snapshot, host))
        .collect();

    // `replace` needs most hosts, and a deployed cluster.
    let dead_count = findings
        .iter()
        .filter(|f| f.kind == FindingKind::HostDown)
        .count();
    let is_deployed = snapshot.state.known().is_none_or(|state| state.is_deployed);
    let can_replace = is_deployed && dead_count * 2 < snapshot.hosts.len();
    for finding in findings
        .iter_mut()
        .filter(|f| f.kind == FindingKind::HostDown)
    {
        *finding = finding.clone().with_other_help_if(!can_replace);
    }

    let judge = InstanceJudge {
        snapshot,
        silent_hosts: (findings.iter())
            .filter(|finding| finding.is_outage() || finding.subject == HOSTS)
            .filter_map(|finding| Some((finding.host.clone()?, finding.kind)))
            .collect(),
        // If no host answers, the fault more likely lies with the viewer's own network.
        trusts_silence: dead_count < snapshot.hosts.len(),
    };
    findings.dedup_by(|a, b| a.subject == HOSTS && b.subject == HOSTS);
    findings.extend(
        judge
            .members()
            .filter_map(|instance| judge.judge_instance(instance)),
    );
    let roles = snapshot.view.iter().flat_map(|view| &view.roles);
    findings.extend(roles.filter_map(|role| judge.judge_role(role)));

    let checks = snapshot.failed_checks.iter();
    findings.extend(
        checks.map(|check| {
            Finding::new(FindingKind::CheckFailed, &check.who).with_cause(&check.cause)
        }),
    );
    findings
}

/// The subject of the finding that this machine can't connect to any host.
const HOSTS: &str = "the hosts";

fn judge_host(snapshot: &ClusterSnapshot, host: &HostSnapshot) -> Option<Finding> {
    let name = &host.name;
    let refusal = snapshot
        .state
        .known()
        .and_then(|state| state.refusals.get(name));
    if let Some(problem) = refusal {
        let finding = match problem.code {
            ErrorCode::SshMissing => Finding::new(FindingKind::NotChecked, HOSTS).on_host(name),
            _ => Finding::of_host(FindingKind::HostRefuses, name),
        };
        return Some(finding.with_notes(vec![problem.clone()]));
    }

    let missing = snapshot.find_missing(name.as_str());
    let finding = match missing.map(|missing| missing.silence) {
        Some(Silence::Refusal) => Finding::of_host(FindingKind::HostRefuses, name),
        Some(Silence::Outage) => Finding::of_host(FindingKind::HostDown, name),
        None if host.usage_age > MAX_SAMPLE_AGE => Finding::of_host(FindingKind::HostDown, name),
        None if host.usage.is_some() => return None,
        Some(Silence::Late) | None => {
            let subject = format!("the power, disks and certificates of {name}");
            Finding::new(FindingKind::NotChecked, subject).on_host(name)
        }
    };
    Some(finding.with_cause(missing.map_or("", |missing| &missing.cause)))
}

struct InstanceJudge<'a> {
    snapshot: &'a ClusterSnapshot,
    /// The hosts whose instances can't be seen, each with the kind of its finding.
    silent_hosts: Vec<(HostName, FindingKind)>,
    trusts_silence: bool,
}

impl<'a> InstanceJudge<'a> {
    /// Returns the instances that the cluster counts on, which leaving ones are not.
    fn members(&self) -> impl Iterator<Item = &'a InstanceSnapshot> + use<'a> {
        let snapshot = self.snapshot;
        let leaving = snapshot.view.iter().flat_map(|view| &view.leaving);
        let instances = snapshot.instances.iter();
        instances.filter(move |instance| leaving.clone().all(|other| other.id != instance.id))
    }

    fn peers_of(&self, id: &'a InstanceId) -> impl Iterator<Item = &'a InstanceSnapshot> + use<'a> {
        let role = RoleRef::of_instance(id);
        self.members()
            .filter(move |peer| peer.id != *id && role.includes(&peer.id))
    }

    fn silence_of(&self, id: &InstanceId) -> Option<FindingKind> {
        let mut hosts = self.silent_hosts.iter();
        hosts
            .find(|(host, _)| *host == id.host)
            .map(|(_, kind)| *kind)
    }

    fn is_absent(&self, id: &InstanceId) -> bool {
        let state = self.snapshot.state.known();
        state.is_some_and(|state| state.absent.contains(id))
    }

    /// Whether an instance is known to serve nobody.
    fn is_out(&self, instance: &InstanceSnapshot) -> bool {
        match self.silence_of(&instance.id) {
            Some(kind) => kind == FindingKind::HostDown && self.trusts_silence,
            None => instance.is_crashing() || instance.process.is_some() && !instance.is_running(),
        }
    }

    fn judge_instance(&self, instance: &'a InstanceSnapshot) -> Option<Finding> {
        let id = &instance.id;
        if self.silence_of(id).is_some() || self.is_absent(id) {
            return None;
        }

        let finding = match instance.process?.state {
            ProcessState::Frozen => {
                return Some(Finding::of_instance(FindingKind::InstanceFrozen, id));
            }
            _ if instance.is_crashing() => {
                let restarts = instance
                    .diagnosis
                    .as_ref()
                    .map_or(0, |found| found.restarts);
                let cause = format!("started again {}", count_noun(restarts as usize, "time"));
                Finding::of_instance(FindingKind::InstanceCrashing, id).with_cause(cause)
            }
            ProcessState::Down => {
                // An instance can't start while a service that it needs is down.
                let is_alone = self
                    .members()
                    .all(|other| other.id == *id || !self.is_out(other));
                let diagnosis = instance.diagnosis.clone().unwrap_or_default();
                let mut finding = Finding::of_instance(FindingKind::InstanceDown, id);
                finding.began = diagnosis.stopped_at;
                finding
                    .with_cause(diagnosis.cause.unwrap_or_default())
                    .with_other_help_if(!is_alone)
            }
            ProcessState::Running => self.judge_running_instance(instance)?,
        };
        Some(self.add_log(finding, instance))
    }

    fn judge_running_instance(&self, instance: &'a InstanceSnapshot) -> Option<Finding> {
        let id = &instance.id;
        let silence = self.snapshot.find_silence_cause(&id.to_string());
        // Health probes often check the whole role, so they fail while a peer is down.
        let has_silent_peer = self
            .peers_of(id)
            .any(|peer| self.is_out(peer) || self.silence_of(&peer.id).is_some());
        let not_checked = |what: &str| {
            Finding::new(FindingKind::NotChecked, format!("the {what} of {id}")).on_host(&id.host)
        };

        let unhealthy = Finding::of_instance(FindingKind::InstanceUnhealthy, id);
        match (&instance.status, silence) {
            (None, None) => Some(not_checked("health")),
            (None, Some(cause)) => Some(unhealthy.with_cause(cause)),
            (Some(status), _) if status.is_serving && !status.is_healthy => {
                let finding = Finding::of_instance(FindingKind::DataUnavailable, id);
                Some(finding.with_cause(&status.health))
            }
            _ if has_silent_peer => None,
            (Some(status), _) if !status.is_healthy => Some(unhealthy.with_cause(&status.health)),
            (Some(_), cause) => Some(not_checked("metrics").with_cause(cause?)),
        }
    }

    /// Adds the lines of the log that explain a failure, and the repair that they call for.
    fn add_log(&self, mut finding: Finding, instance: &'a InstanceSnapshot) -> Finding {
        let log = instance
            .diagnosis
            .as_ref()
            .map_or(&[][..], |found| &found.log);
        // A supervisor stays up while its server crashes, which only the log shows.
        let explains_failure = match finding.kind {
            FindingKind::InstanceCrashing | FindingKind::InstanceDown => !log.is_empty(),
            FindingKind::InstanceUnhealthy => log.iter().any(|line| is_error_line(line)),
            _ => false,
        };
        if !explains_failure {
            return finding;
        }

        finding.log = log.to_vec();
        let advice = package_repair_advice(log).or_else(|| self.advise_on_data(instance, log));
        match advice {
            Some(advice) => {
                let usual = finding.help();
                finding.with_help(&format!("{}; {advice}", usual.trim_end_matches('.')))
            }
            None => finding,
        }
    }

    /// Offers to copy an instance's data anew, unless they may be intact or the last copy.
    fn advise_on_data(&self, instance: &'a InstanceSnapshot, log: &[String]) -> Option<String> {
        let (snapshot, id) = (self.snapshot, &instance.id);
        let do_peers_run = self
            .peers_of(id)
            .all(|peer| peer.is_running() && !self.is_out(peer));
        // A broker that runs is out of sync whenever it gets a replica.
        let is_broker = snapshot.brokers.iter().any(|broker| broker.instance == *id);
        let is_catching_up = is_broker && instance.is_running() && !instance.is_crashing();
        if !do_peers_run || is_catching_up {
            return None;
        }
        let view = snapshot.view.as_ref()?;
        data_repair_advice(view, view.find_instance(id)?, log)
    }

    fn judge_role(&self, role: &RoleView) -> Option<Finding> {
        let total = self
            .snapshot
            .view
            .as_ref()?
            .members_of_role(&role.role)
            .count();
        let members = || {
            self.members()
                .filter(|member| role.role.includes(&member.id))
        };
        if members().all(|member| self.is_absent(&member.id)) {
            return None;
        }

        let out = members().filter(|member| self.is_out(member)).count();
        if out == total {
            Some(Finding::new(FindingKind::RoleUnavailable, &role.role))
        } else if role.needs_majority && out * 2 >= total {
            let cause = format!("{} of {total} members run", total - out);
            Some(Finding::new(FindingKind::QuorumLost, &role.role).with_cause(cause))
        } else {
            None
        }
    }
}

/// Whether the findings say that an instance, or its host, serves nobody.
pub(super) fn is_named_as_down(findings: &[Finding], id: &InstanceId) -> bool {
    findings.iter().any(|finding| match finding.kind {
        FindingKind::HostDown => finding.subject == id.host.as_str(),
        FindingKind::InstanceCrashing | FindingKind::InstanceDown | FindingKind::InstanceFrozen => {
            finding.subject == id.to_string()
        }
        _ => false,
    })
}
