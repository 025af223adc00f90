//! Checks whether the members of a role have one leader that all others follow in sync.

use futures_util::future::join_all;

use sdtd_catalog::descriptor::QuorumStateSpec;
use sdtd_driver::ProbeAnswer;
use sdtd_plan_model::InstanceView;

use crate::verify::Prober;

impl Prober {
    /// Returns `None` if the instance's role is no static quorum.
    fn quorum_spec(&self, member: &InstanceView) -> Option<&QuorumStateSpec> {
        self.view
            .role_view(&member.id)
            .and_then(|role| role.quorum.as_ref())
    }

    /// Checks that a majority is reachable, and that its members have one leader and are in sync.
    pub(super) async fn probe_quorum_healthy(&self, member: &InstanceView) -> ProbeAnswer {
        let Some(quorum) = self.quorum_spec(member) else {
            return ProbeAnswer::Broken(format!("{} has no quorum", member.id));
        };

        let all = self.view.peers(member);
        let (members, absent): (Vec<&InstanceView>, Vec<&InstanceView>) =
            all.partition(|m| self.view.is_host_reachable(m));
        if members.len() <= absent.len() {
            return ProbeAnswer::Broken("the reachable members are no majority".to_owned());
        }
        self.probe_agreement(quorum, &members, &[0]).await
    }

    /// Checks that the other members are a healthy majority, so that this one can be stopped.
    pub(super) async fn probe_quorum_without(&self, member: &InstanceView) -> ProbeAnswer {
        let Some(quorum) = self.quorum_spec(member) else {
            return ProbeAnswer::Broken(format!("{} has no quorum", member.id));
        };

        let all = self.view.peers(member);
        let (own_member, other_members): (Vec<&InstanceView>, Vec<&InstanceView>) =
            all.partition(|m| m.id == member.id);
        if other_members.len() <= (other_members.len() + own_member.len()) / 2 {
            return ProbeAnswer::Broken("the other members are no majority".to_owned());
        }

        // The leader also counts this member while it follows. If the member does not respond,
        // either count is accepted.
        let mode = Box::pin(self.probe_instance(&quorum.probe, member)).await;
        let extra_followers: &[usize] = match mode.value() {
            Some(mode) if mode == quorum.follower => &[1],
            Some(_) => &[0],
            None => &[0, 1],
        };
        self.probe_agreement(quorum, &other_members, extra_followers)
            .await
    }

    /// Checks that `members` are one leader and its followers, in sync. `extra_followers` lists how
    /// many others the leader may count besides them.
    async fn probe_agreement(
        &self,
        quorum: &QuorumStateSpec,
        members: &[&InstanceView],
        extra_followers: &[usize],
    ) -> ProbeAnswer {
        let modes = members
            .iter()
            .map(|member| Box::pin(self.probe_instance(&quorum.probe, member)));

        let mut leader = None;
        for (member, answer) in members.iter().zip(join_all(modes).await) {
            let mode = answer.value().unwrap_or_default();
            if members.len() == 1 && quorum.alone.as_deref() == Some(mode) {
                return ProbeAnswer::Yes(Some("one member".to_owned()));
            }
            if mode == quorum.leader {
                if let Some(other) = leader.replace(*member) {
                    return ProbeAnswer::NotYet(format!(
                        "{} and {} are both leaders",
                        other.id, member.id
                    ));
                }
            } else if mode != quorum.follower {
                let why = answer
                    .reason()
                    .map_or_else(|| format!("is `{mode}`"), str::to_owned);
                return ProbeAnswer::NotYet(format!("{}: {why}", member.id));
            }
        }

        let Some(leader) = leader else {
            return ProbeAnswer::NotYet("no member is the leader".to_owned());
        };

        let followers = members.len() - 1 + extra_followers.first().copied().unwrap_or(0);
        if let Some(probe) = &quorum.synced {
            let answer = Box::pin(self.probe_instance(probe, leader)).await;
            let synced = answer
                .value()
                .and_then(|n| n.parse::<usize>().ok())
                .unwrap_or(0);
            if !extra_followers
                .iter()
                .any(|extra| synced == members.len() - 1 + extra)
            {
                return ProbeAnswer::NotYet(format!(
                    "{synced} of {followers} followers of {} are in sync",
                    leader.id
                ));
            }
        }

        ProbeAnswer::Yes(Some(format!(
            "{} is the leader, followers in sync: {followers}",
            leader.id
        )))
    }

    pub(super) async fn probe_quorum_leader(&self, member: &InstanceView) -> ProbeAnswer {
        let Some(quorum) = self.quorum_spec(member) else {
            return ProbeAnswer::Broken(format!("{} has no quorum", member.id));
        };
        let answer = Box::pin(self.probe_instance(&quorum.probe, member)).await;
        match answer.value() {
            Some(mode) if mode == quorum.leader => answer,
            Some(mode) => ProbeAnswer::NotYet(format!("it is `{mode}`")),
            None => answer,
        }
    }
}
