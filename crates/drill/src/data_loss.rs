//! Loses messages on purpose, to test that the check reports it. Otherwise a passing verdict would
//! prove nothing.
//!
//! On a separate topic that allows loss, the followers are paused until only the leader is in sync.
//! The leader acknowledges messages, is killed and kept down. The followers resume, and one of them
//! leads without these messages.

use std::time::Duration;

use sdtd_driver::PartitionInfo;
use sdtd_driver::drill::{LoadVerdict, ReadPass};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::unix_time_ms;
use sdtd_plan_model::{InstanceView, RoleRef};
use sdtd_run::verify::Prober;

use super::drill_context::DrillContext;
use super::drill_context::has_time_after;
use super::drill_host::HostFault;
use super::drill_spec::{DrillSpec, FaultSpec};
use super::load_process::LoadProcess;
use super::target::{broker_id, prober_without};
use super::topic_replicas::fetch_partitions;

/// How many messages the leader acknowledges alone.
const UNREPLICATED_MESSAGES: u64 = 1000;
/// How long each step may take: followers fall out of sync after 30 s, a new controller takes a
/// session timeout.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);
/// After how many seconds, plus a grace period, hosts end this drill's faults by themselves.
const MAX_FAULT_SECONDS: u64 = 400;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Makes the cluster lose acknowledged messages, and returns the evidence in sentences. The load is
/// stopped, and all faults are ended.
///
/// Source: "Unclean leader election" in upstream's documentation of replication.
pub async fn lose_acknowledged_messages(
    context: &DrillContext,
    drill: &DrillSpec,
    target: &InstanceView,
    topic: &str,
    load: &mut LoadProcess,
) -> Result<Vec<String>, Problem> {
    let loss = DataLossDrill {
        context,
        drill,
        target,
        topic,
        id: uuid::Uuid::new_v4().simple().to_string(),
    };
    let followers = loss.find_followers().await?;
    let result = loss.run(&followers, load).await;

    // Revert the faults even if the drill has failed, so that all members run again.
    let mut all = followers;
    all.push(target);
    let lifted = loss.end_faults(&all).await;
    result.and_then(|seen| lifted.map(|()| seen))
}

/// Describes the deliberate loss that the verdict reports.
///
/// # Errors
/// A message that the check missed the loss: a read pass found all messages, or the verdict is
/// good despite the loss.
pub fn judge_lost_messages(verdict: &LoadVerdict) -> Result<String, String> {
    let min_lost = verdict
        .rounds
        .iter()
        .map(|round: &ReadPass| round.lost.len() + round.other.len())
        .min()
        .unwrap_or_default();
    let acked = verdict.acked;
    let readings = verdict.rounds.len();

    if min_lost == 0 || verdict.good {
        let cause = "messages were lost on purpose, but the check did not notice it";
        return Err(format!(
            "{cause}: in {readings} readings, the smallest number of missing messages is {min_lost}"
        ));
    }
    Ok(format!(
        "noticed: {min_lost} of {acked} acknowledged messages are lost, in each of {readings} \
         readings"
    ))
}

/// A drill that makes the cluster lose acknowledged messages on purpose.
struct DataLossDrill<'a> {
    context: &'a DrillContext,
    drill: &'a DrillSpec,
    target: &'a InstanceView,
    topic: &'a str,
    id: String,
}

impl<'a> DataLossDrill<'a> {
    /// Returns the other members that have a replica of the topic.
    async fn find_followers(&self) -> Result<Vec<&'a InstanceView>, Problem> {
        let found = fetch_partitions(self.context, &self.context.prober, self.topic).await;
        let partition = found.and_then(|all| all.into_iter().next());
        let partition = partition.ok_or_else(|| {
            Problem::new(
                ErrorCode::ServiceUnreachable,
                "the brokers of the topic are unknown",
            )
        })?;

        let peers = self.context.prober.view.peers(self.target);
        let peers = peers.filter(|m| m.id != self.target.id);
        let peers: Vec<&InstanceView> = peers
            .filter(|m| broker_id(m).is_some_and(|n| partition.replicas.contains(&n)))
            .collect();

        // A fault is begun and ended for a whole host, so no follower may share the target's.
        let has_host_alone = peers.iter().all(|m| m.id.host != self.target.id.host);
        if peers.is_empty() || !has_host_alone {
            return Err(Problem::new(
                ErrorCode::NoDrillTarget,
                "the topic has no replicas on other hosts, so no other broker could become its leader",
            ));
        }
        Ok(peers)
    }

    async fn run(
        &self,
        followers: &[&InstanceView],
        load: &mut LoadProcess,
    ) -> Result<Vec<String>, Problem> {
        for follower in followers {
            self.begin_fault(follower, FaultSpec::Pause).await?;
        }

        // Paused followers don't respond, so only the target is queried.
        let target_id = broker_id(self.target);
        let view = &self.context.prober.view;
        let only_target = [self.target.id.clone()].into();
        let target_prober = self.context.prober.with_view(
            view.with_role_members(&RoleRef::of_instance(&self.target.id), &only_target),
        );
        let is_only_in_sync_on_target =
            |p: &PartitionInfo| p.leader == target_id && p.in_sync.len() == 1;
        self.wait_for_partition(
            &target_prober,
            "only the leader is in sync",
            is_only_in_sync_on_target,
        )
        .await?;

        let since = unix_time_ms();
        load.wait_for_acknowledgements(since, UNREPLICATED_MESSAGES, &self.context.stop)
            .await?;

        // Stop the load first, so that it writes nothing to the new leader.
        load.stop().await?;
        self.begin_fault(self.target, FaultSpec::PowerOff).await?;
        self.end_faults(followers).await?;

        let prober = prober_without(self.context, self.target);
        let has_other_leader = |p: &PartitionInfo| p.leader.is_some() && p.leader != target_id;
        self.wait_for_partition(&prober, "another broker is the leader", has_other_leader)
            .await?;

        let names: Vec<String> = followers.iter().map(|m| m.id.to_string()).collect();
        Ok(vec![
            format!(
                "{} were paused until only {} was in sync",
                names.join(" and "),
                self.target.id
            ),
            format!(
                "it acknowledged {UNREPLICATED_MESSAGES} messages and was killed; a broker \
                 without them became the leader"
            ),
        ])
    }

    /// Waits until `holds` is true of the topic's partition, then reports `what` as progress. Fails
    /// after two minutes.
    async fn wait_for_partition(
        &self,
        by: &Prober,
        what: &str,
        holds: impl Fn(&PartitionInfo) -> bool,
    ) -> Result<(), Problem> {
        let deadline = self.context.deadline(STEP_TIMEOUT);
        loop {
            let found = fetch_partitions(self.context, by, self.topic).await;
            if found.is_some_and(|all| !all.is_empty() && all.iter().all(&holds)) {
                self.context.report_progress(self.drill, "fault", what);
                return Ok(());
            }
            if !has_time_after(&deadline, POLL_INTERVAL).await? {
                let cause = format!(
                    "this did not happen within {} s: {what}",
                    deadline.limit_s()
                );
                return Err(Problem::new(ErrorCode::FaultFailed, cause));
            }
        }
    }

    /// Causes a fault, such as a pause or a kill, of a single member. The host ends it by itself
    /// after some minutes.
    async fn begin_fault(&self, member: &InstanceView, fault: FaultSpec) -> Result<(), Problem> {
        let order = HostFault {
            fault,
            target: member.id.to_string(),
            units: vec![member.unit.clone()],
            own_ports: Vec::new(),
            other_ports: Vec::new(),
            seconds: MAX_FAULT_SECONDS,
            patience: Duration::ZERO,
        };
        self.context
            .require_drill_host(&member.id.host)?
            .begin_fault(&self.id, &order)
            .await
    }

    /// Ends the faults on the hosts of all these members, even if one fails, and returns the first
    /// error.
    async fn end_faults(&self, members: &[&InstanceView]) -> Result<(), Problem> {
        let mut lifted = Ok(());
        for member in members {
            let ended = match self.context.require_drill_host(&member.id.host) {
                Ok(host) => host.end_fault().await.map(|_| ()),
                Err(problem) => Err(problem),
            };
            lifted = lifted.and(ended);
        }
        lifted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sdtd_driver::drill::TopicPosition;

    #[test]
    fn loss_missed_by_any_read_pass_fails_the_self_test() {
        let lost = vec![
            TopicPosition {
                partition: 0,
                offset: 7
            };
            3
        ];
        let round = |lost: Vec<TopicPosition>| ReadPass {
            lost,
            ..ReadPass::default()
        };
        let verdict = |rounds, good| LoadVerdict {
            acked: 10,
            good,
            rounds,
            ..LoadVerdict::default()
        };
        let both = vec![round(lost.clone()), round(lost.clone())];
        let evidence = judge_lost_messages(&verdict(both.clone(), false)).unwrap();
        assert_eq!(
            evidence,
            "noticed: 3 of 10 acknowledged messages are lost, in each of 2 readings"
        );
        for blind in [
            verdict(both, true),
            verdict(vec![round(lost), round(Vec::new())], false),
            verdict(Vec::new(), false),
        ] {
            assert!(
                judge_lost_messages(&blind)
                    .unwrap_err()
                    .contains("did not notice it"),
                "{blind:?}"
            );
        }
    }
}
