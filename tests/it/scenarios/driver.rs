//! A driver whose answers follow from the fake world.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::{
    ChangeExecutor, ChangeProgress, DriverRequest, DynamicConfiguration, HealthProbe, OutageImpact,
    PlannedStops, ProbeAnswer, RefillChanges, RefillGoal, ReplicaPlacement, ReplicaPlacementGoal,
    RestartImpact, ServiceDriver, TopicInfo, Topics, ValueDiscovery, VoterStatus, Voters,
};
use sdtd_host::fake::FakeCluster;
use sdtd_model::DesiredTopic;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::dynamic_config::{DynamicConfig, DynamicConfigDrift};
use sdtd_plan_model::service_change::{
    LeaderElection, MoveBatch, MovedPartition, ReplicaChange, ReplicationThrottle, TopicChange,
    TopicSpec, VoterChange,
};
use sdtd_plan_model::{InstanceView, ResourceChange, ServiceChange};

use super::live;
use super::sim::{Health, Sim};

/// The driver.
pub struct FakeDriver {
    /// The hosts.
    pub world: Arc<Mutex<FakeCluster>>,
    /// What runs on them.
    pub sim: Arc<Mutex<Sim>>,
}

impl FakeDriver {
    fn health(&self, member: &InstanceView) -> Health {
        let world = self.world.lock().expect("whole");
        let mut sim = self.sim.lock().expect("whole");
        sim.health(&world, &member.id.host, &member.unit, true)
    }

    fn up(&self, member: &InstanceView) -> ProbeAnswer {
        match self.health(member) {
            Health::Up => ProbeAnswer::Yes(None),
            other => ProbeAnswer::NotYet(format!("{} is {other:?}", member.id)),
        }
    }

    /// All members with a port of this name are up.
    fn whole(&self, call: DriverRequest<'_>, port: &str) -> ProbeAnswer {
        let missing: Vec<String> = call
            .view
            .instances_of_service(call.service)
            .filter(|member| member.port_for_probes(port).is_some())
            .filter(|member| self.health(member) != Health::Up)
            .map(|member| member.id.to_string())
            .collect();
        if missing.is_empty() {
            ProbeAnswer::Yes(None)
        } else {
            ProbeAnswer::NotYet(format!("{} not in sync", missing.join(", ")))
        }
    }

    fn empty(&self, member: &InstanceView) -> ProbeAnswer {
        let holders = &self.sim.lock().expect("whole").holders;
        match holders.contains(&member.id) {
            true => ProbeAnswer::NotYet(format!("{} still holds something", member.id)),
            false => ProbeAnswer::Yes(None),
        }
    }

    /// A voter is up, and one that never got its vote is none.
    fn votes(&self, member: &InstanceView) -> ProbeAnswer {
        let sim = self.sim.lock().expect("whole");
        let is_one = sim.voters.is_empty()
            || sim.voters.contains(&member.id)
            || sim.first_voters.contains(&member.id)
            || !member.ports.contains_key("controller");
        drop(sim);
        if is_one {
            self.up(member)
        } else {
            ProbeAnswer::NotYet(format!("{} has no vote", member.id))
        }
    }

    /// One voter more or less, as long as all others are up; the last one stays.
    fn vote(&self, call: DriverRequest<'_>, id: InstanceId, gets: bool) -> Result<(), Problem> {
        let voters = self.sim.lock().expect("whole").voters.clone();
        let others = voters.iter().filter(|other| **other != id);
        let members: Vec<&InstanceView> = others
            .clone()
            .filter_map(|id| call.view.find_instance(id))
            .collect();
        assert_eq!(members.len(), others.count(), "a voter is gone that votes");
        if let Some(down) = members.iter().find(|m| self.health(m) != Health::Up) {
            return Err(Problem::new(
                ErrorCode::GateClosed,
                format!("{} is down", down.id),
            ));
        }
        let member = call.view.find_instance(&id).expect("a member");
        // It is waited for.
        let follows = || self.health(member) == Health::Up;
        if gets && !(0..8).any(|_| follows()) {
            return Err(Problem::new(
                ErrorCode::GateClosed,
                format!("{id} does not follow"),
            ));
        }
        assert!(gets || !members.is_empty(), "the last vote is taken");
        let mut sim = self.sim.lock().expect("whole");
        if gets {
            sim.voters.insert(id);
        } else {
            sim.voters.remove(&id);
            sim.first_voters.remove(&id);
        }
        Ok(())
    }

    fn resource(call: DriverRequest<'_>, text: String, change: ServiceChange) -> ResourceChange {
        let action = DriverAction {
            driver: "kafka".to_owned(),
            action: call.action.to_owned(),
        };
        let service = call.service.clone();
        ResourceChange {
            service,
            action,
            text,
            change,
        }
    }

    fn topic(
        call: DriverRequest<'_>,
        text: String,
        name: &str,
        wanted: &DesiredTopic,
    ) -> ResourceChange {
        let spec = TopicSpec {
            name: name.to_owned(),
            partitions: wanted.partitions,
            replication: wanted.replication,
            config: wanted.config.clone(),
        };
        Self::resource(call, text, ServiceChange::Topic(TopicChange::Create(spec)))
    }

    /// Makes a change for which all brokers have to be up.
    fn change_whole_cluster(&self, change: &ServiceChange) {
        let mut sim = self.sim.lock().expect("whole");
        match change {
            ServiceChange::LeaderElection(LeaderElection::Preferred) => {}
            ServiceChange::Replicas(ReplicaChange::Move(batch)) => {
                for moved in &batch.moves {
                    let id: InstanceId = moved.topic.parse().expect("an instance");
                    match moved.to.is_empty() {
                        true => sim.holders.remove(&id),
                        false => sim.holders.insert(id),
                    };
                }
            }
            ServiceChange::Topic(TopicChange::Create(spec)) => {
                let topic = DesiredTopic {
                    partitions: spec.partitions,
                    replication: spec.replication,
                    config: spec.config.clone(),
                };
                sim.topics.insert(spec.name.clone(), topic);
            }
            other => panic!("nobody plans this here: {other:?}"),
        }
    }

    /// At least two stay up without a member and those beside it.
    fn enough(&self, call: DriverRequest<'_>, one: &InstanceView) -> ProbeAnswer {
        let goes =
            |m: &&InstanceView| m.id == one.id || call.companions.iter().any(|b| b.id == m.id);
        let stay = call.view.peers(one).filter(|m| !goes(m));
        match stay.filter(|m| self.health(m) == Health::Up).count() {
            0 | 1 => ProbeAnswer::NotYet("too few are left".to_owned()),
            _ => ProbeAnswer::Yes(None),
        }
    }

    fn whole_without(&self, call: DriverRequest<'_>, one: &InstanceView) -> ProbeAnswer {
        let mut others = call.view.peers(one).filter(|m| m.id != one.id);
        match others.find(|member| self.health(member) != Health::Up) {
            None => ProbeAnswer::Yes(None),
            Some(other) => ProbeAnswer::Broken(format!("{} may have the only copy", other.id)),
        }
    }

    fn controller(&self, call: DriverRequest<'_>) -> Option<sdtd_model::id::HostName> {
        let world = self.world.lock().expect("whole");
        let mut sim = self.sim.lock().expect("whole");
        let role = sim
            .roles
            .iter()
            .find(|role| role.service == call.service.as_str())?
            .clone();
        sim.leader(&world, &role)
    }
}

/// The share of an instance is a partition of its own, which has a replica or none.
fn share(id: &InstanceId, gets: bool) -> ReplicaChange {
    let replicas = |held: bool| if held { vec![0] } else { Vec::new() };
    let moved = MovedPartition {
        topic: id.to_string(),
        index: 0,
        from: replicas(!gets),
        to: replicas(gets),
        bytes: 0,
    };
    ReplicaChange::Move(MoveBatch {
        moves: vec![moved],
        throttle: None,
    })
}

impl ServiceDriver for FakeDriver {
    fn topics(&self) -> Option<&dyn Topics> {
        Some(self)
    }

    fn replica_placement(&self) -> Option<&dyn ReplicaPlacement> {
        Some(self)
    }

    fn voters(&self) -> Option<&dyn Voters> {
        Some(self)
    }

    fn dynamic_configuration(&self) -> Option<&dyn DynamicConfiguration> {
        Some(self)
    }

    fn value_discovery(&self) -> Option<&dyn ValueDiscovery> {
        Some(self)
    }

    fn restart_impact(&self) -> Option<&dyn RestartImpact> {
        Some(self)
    }
}

#[async_trait]
impl HealthProbe for FakeDriver {
    async fn probe(&self, call: DriverRequest<'_>) -> ProbeAnswer {
        let yes = |held: bool, why: &str| match held {
            true => ProbeAnswer::Yes(Some(why.to_owned())),
            false => ProbeAnswer::NotYet(format!("no {why}")),
        };
        match (call.action, call.member) {
            ("empty", Some(member)) => self.empty(member),
            ("replication" | "round-trip", _) => self.whole(call, "client"),
            ("quorum", _) => self.whole(call, "controller"),
            ("others" | "quorum-others", Some(member)) => match self.whole_without(call, member) {
                ProbeAnswer::Broken(_) => ProbeAnswer::NotYet("others are not whole".to_owned()),
                whole => whole,
            },
            ("replaceable", Some(member)) => self.whole_without(call, member),
            ("min-isr" | "together", Some(member)) => self.enough(call, member),
            ("in-sync" | "healthy", Some(member)) => self.votes(member),
            ("registered" | "serves" | "follows", Some(member)) => self.up(member),
            ("controller-elected", _) => yes(self.controller(call).is_some(), "controller"),
            ("controller", Some(member)) => yes(
                self.controller(call).as_ref() == Some(&member.id.host),
                "controller",
            ),
            ("role", Some(member)) => {
                let leads = self.controller(call).as_ref() == Some(&member.id.host);
                ProbeAnswer::Yes(Some(if leads { "controller" } else { "broker" }.to_owned()))
            }
            (other, _) => ProbeAnswer::Broken(format!("the driver has no action `{other}`")),
        }
    }
}

#[async_trait]
impl Topics for FakeDriver {
    async fn compare_topics(
        &self,
        call: DriverRequest<'_>,
        topics: &BTreeMap<String, DesiredTopic>,
    ) -> Result<Vec<ResourceChange>, Problem> {
        let there = self.sim.lock().expect("whole").topics.clone();
        let mut changes = Vec::new();
        for (name, wanted) in topics {
            let text = match there.get(name) {
                Some(now) if now == wanted => continue,
                Some(now) if now.partitions > wanted.partitions => {
                    let cause = format!("topic {name}: partitions only grow");
                    return Err(Problem::new(ErrorCode::ServiceRefused, cause));
                }
                Some(now) => format!(
                    "~ topic {name}: {} -> {}",
                    now.partitions, wanted.partitions
                ),
                None => format!("+ topic {name}: {} partitions", wanted.partitions),
            };
            changes.push(Self::topic(call, text, name, wanted));
        }
        Ok(changes)
    }

    fn plan_new_topics(
        &self,
        call: DriverRequest<'_>,
        topics: &BTreeMap<String, DesiredTopic>,
    ) -> Vec<ResourceChange> {
        let create = |(name, wanted): (&String, &DesiredTopic)| {
            let text = format!("+ topic {name}: {} partitions", wanted.partitions);
            Self::topic(call, text, name, wanted)
        };
        topics.iter().map(create).collect()
    }

    async fn list_topics(&self, _: DriverRequest<'_>) -> Result<Vec<TopicInfo>, Problem> {
        Ok(Vec::new())
    }

    async fn delete_topics(&self, _: DriverRequest<'_>, _: &[String]) -> Result<(), Problem> {
        Ok(())
    }
}

#[async_trait]
impl ReplicaPlacement for FakeDriver {
    /// All members hold something in the end, but those that leave; one after another gets it or gives it away.
    async fn plan_replica_moves(
        &self,
        call: DriverRequest<'_>,
        wanted: &ReplicaPlacementGoal,
    ) -> Result<Vec<ResourceChange>, Problem> {
        let all = call
            .view
            .instances_of_service(call.service)
            .map(|m| m.id.clone());
        let stay: BTreeSet<InstanceId> = all.filter(|id| !wanted.leaving.contains(id)).collect();
        let mut sim = self.sim.lock().expect("whole");
        if sim.holders.is_empty() {
            sim.holders = stay.difference(&wanted.joining).cloned().collect();
            sim.holders.extend(wanted.leaving.iter().cloned());
        }
        let gets = stay.difference(&sim.holders).map(|id| (id, true));
        let gives = sim.holders.difference(&stay).map(|id| (id, false));
        let change = |(id, gets): (&InstanceId, bool)| {
            let text = format!(
                "{id} {}",
                if gets {
                    "gets its share"
                } else {
                    "gives all away"
                }
            );
            Self::resource(call, text, ServiceChange::Replicas(share(id, gets)))
        };
        Ok(gets.chain(gives).map(change).collect())
    }

    async fn plan_refill(
        &self,
        call: DriverRequest<'_>,
        goal: RefillGoal<'_>,
    ) -> Result<RefillChanges, Problem> {
        let ids: Vec<String> = goal.members.iter().map(|m| m.id.to_string()).collect();
        let limit = |rate| {
            let limit = ReplicaChange::SetThrottle(ReplicationThrottle::default());
            let text = format!("limit to {rate}/s");
            Self::resource(call, text, ServiceChange::Replicas(limit))
        };
        let text = format!("refill {}", ids.join(", "));
        let wait = ReplicaChange::RestoreLeaders {
            partitions: BTreeMap::new(),
        };
        Ok(RefillChanges {
            before_start: goal.throttle.map(limit).into_iter().collect(),
            after_start: vec![Self::resource(call, text, ServiceChange::Replicas(wait))],
        })
    }

    fn plan_throttle_removal(
        &self,
        call: DriverRequest<'_>,
        interrupted: &[ResourceChange],
    ) -> Option<ResourceChange> {
        let limits = |change: &ResourceChange| {
            let change = &change.change;
            matches!(
                change,
                ServiceChange::Replicas(
                    ReplicaChange::SetThrottle(_) | ReplicaChange::RemoveThrottle(_)
                )
            )
        };
        let text = "sweep the limits".to_owned();
        let change = ReplicaChange::RemoveThrottle(ReplicationThrottle::default());
        let change = ServiceChange::Replicas(change);
        (interrupted.iter().any(limits)).then(|| Self::resource(call, text, change))
    }

    fn plan_cancellation(
        &self,
        _: DriverRequest<'_>,
        _: &[ResourceChange],
    ) -> Option<ResourceChange> {
        None
    }

    fn plan_unregistration(
        &self,
        _: DriverRequest<'_>,
        _: &InstanceView,
    ) -> Option<ResourceChange> {
        None
    }
}

#[async_trait]
impl ValueDiscovery for FakeDriver {
    async fn discover_value(&self, _: DriverRequest<'_>) -> Result<String, Problem> {
        Ok("NvWME7sUTGu-CDzp5P6iNQ".to_owned())
    }
}

#[async_trait]
impl RestartImpact for FakeDriver {
    async fn assess_outage(
        &self,
        _: DriverRequest<'_>,
        stops: PlannedStops<'_>,
    ) -> Result<OutageImpact, Problem> {
        let sim = self.sim.lock().expect("whole");
        let there = |id: &InstanceId| stops.members.iter().any(|m| m.id == *id);
        let alone = sim.alone.iter().filter(|(id, _)| there(id));
        let forbidden = sim.forbidden.iter().map(|why| {
            Problem::new(ErrorCode::ForeignMoves, why).with_help("wait until it is over")
        });
        Ok(OutageImpact {
            forbidden: forbidden.collect(),
            unavailable: alone
                .map(|(id, what)| format!("{what}: only on {id}"))
                .collect(),
            warnings: Vec::new(),
        })
    }
}

#[async_trait]
impl Voters for FakeDriver {
    /// Those that run when it is asked first are the voters, and all that were made with them.
    async fn voter_status(
        &self,
        _: DriverRequest<'_>,
        of: &[&InstanceView],
    ) -> Result<VoterStatus, Problem> {
        let mut sim = self.sim.lock().expect("whole");
        let ids = of.iter().map(|member| member.id.clone());
        let (none, first) = (sim.voters.is_empty(), sim.first_voters.clone());
        let voters = ids.filter(|id| none || first.contains(id));
        sim.voters.extend(voters);
        let lack = of.iter().filter(|member| !sim.voters.contains(&member.id));
        Ok(VoterStatus::Dynamic {
            lacking: lack.map(|member| member.id.clone()).collect(),
            moved: Vec::new(),
        })
    }
}

#[async_trait]
impl DynamicConfiguration for FakeDriver {
    async fn compare_cluster_settings(
        &self,
        _: DriverRequest<'_>,
        _: &BTreeMap<String, String>,
    ) -> Result<Vec<ResourceChange>, Problem> {
        Ok(Vec::new())
    }

    async fn compare_dynamic_config(
        &self,
        call: DriverRequest<'_>,
        wanted: &DynamicConfig,
    ) -> Option<DynamicConfigDrift> {
        let member = call.member?;
        let up = self.up(member).is_yes();
        up.then(|| live::compare(&self.sim.lock().expect("whole"), member, wanted))
    }
}

#[async_trait]
impl ChangeExecutor for FakeDriver {
    async fn apply_change(
        &self,
        call: DriverRequest<'_>,
        change: &ResourceChange,
    ) -> Result<(), Problem> {
        match &change.change {
            ServiceChange::Replicas(ReplicaChange::SetThrottle(_)) => {
                self.sim.lock().expect("whole").limited = true;
            }
            ServiceChange::Replicas(ReplicaChange::RemoveThrottle(_)) => {
                self.sim.lock().expect("whole").limited = false;
            }
            ServiceChange::Replicas(ReplicaChange::RestoreLeaders { .. }) => {
                while !self.whole(call, "client").is_yes() {
                    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
                }
                self.sim.lock().expect("whole").limited = false;
            }
            ServiceChange::Voter(VoterChange::Add(id)) => self.vote(call, id.clone(), true)?,
            ServiceChange::Voter(VoterChange::Remove(id)) => self.vote(call, id.clone(), false)?,
            ServiceChange::BrokerSettings(wanted) => {
                let member = call.view.find_instance(&wanted.member).expect("a member");
                if let ProbeAnswer::NotYet(why) = self.up(member) {
                    return Err(Problem::new(ErrorCode::ServiceRefused, why));
                }
                live::apply(&mut self.sim.lock().expect("whole"), member, wanted);
            }
            other => {
                if let ProbeAnswer::NotYet(why) = self.whole(call, "client") {
                    return Err(Problem::new(ErrorCode::ServiceRefused, why));
                }
                self.change_whole_cluster(other);
            }
        }
        Ok(())
    }

    async fn change_progress(
        &self,
        _: DriverRequest<'_>,
        _: &ResourceChange,
    ) -> Option<ChangeProgress> {
        None
    }
}
