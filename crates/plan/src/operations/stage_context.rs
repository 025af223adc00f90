//! The immutable data from which the operations of a stage are planned.

use sdtd_catalog::RoleSpec;
use sdtd_facts::HostFacts;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan_model::{Batch, RoleMoves, RoleRef, Step, UnitChange, Wave};

use crate::desired::DesiredInstance;
use crate::input::{PackageTrees, PlanInput};
use crate::placement::scaling_stages::ScalingStage;
use crate::records::obsolete_files::ObsoleteFiles;
use crate::render::context::RenderContext;
use crate::transitions::disk_changes::FolderChange;

use super::{Dependency, Operation, OperationKind};

/// The context for planning the operations of a stage.
pub struct StageContext<'a> {
    /// The input of the plan.
    pub input: PlanInput<'a>,
    /// The context in which templates are rendered.
    pub context: &'a RenderContext<'a>,
    /// The stage, with the members that join and leave.
    pub stage: &'a ScalingStage,
    /// The roles of the cluster, service by service in dependency order.
    pub roles: &'a [RoleRef],
    /// The instances that exist at the end of the stage.
    pub desired: &'a [DesiredInstance],
    /// The instances that exist now and leave.
    pub leaving: &'a [DesiredInstance],
    /// The configuration files that the stage removes.
    pub obsolete_files: &'a ObsoleteFiles<'a>,
    /// The data folders that the inventory has replaced by others.
    pub(crate) folder_changes: &'a [FolderChange],
    /// The package that each host runs each service from.
    pub trees: &'a PackageTrees,
    /// Whether the cluster has moved to another network, and all its instances are stopped.
    pub is_relocated: bool,
}

impl<'a> StageContext<'a> {
    /// Returns the roles of the cluster with their descriptors, in dependency order.
    pub fn role_contexts(&'a self) -> impl Iterator<Item = RoleContext<'a>> {
        self.roles.iter().filter_map(|role| self.role_context(role))
    }

    fn role_context(&'a self, role: &'a RoleRef) -> Option<RoleContext<'a>> {
        let spec = self.context.catalog.role_spec(&role.service, &role.role)?;
        let position = self.roles.iter().position(|other| other == role);
        Some(RoleContext {
            stage: self,
            role,
            spec,
            position: position.unwrap_or_default(),
        })
    }

    /// Whether an instance must start without its lost data, as on the replacement of a dead host.
    pub fn is_reinitialized(&self, id: &InstanceId) -> bool {
        self.input.options.instances_to_reinitialize.contains(id)
    }
}

/// The context for planning the operations of one role in a stage.
#[derive(Clone, Copy)]
pub struct RoleContext<'a> {
    /// The context of the stage in which the role's operations are planned.
    pub stage: &'a StageContext<'a>,
    /// The role whose operations are planned.
    pub role: &'a RoleRef,
    /// The role's descriptor.
    pub spec: &'a RoleSpec,
    /// The role's index among all roles.
    position: usize,
}

impl<'a> RoleContext<'a> {
    /// Returns the role's instances at the end of the stage that are on reachable hosts, with their
    /// hosts' facts.
    pub fn reachable_instances(
        &self,
    ) -> impl Iterator<Item = (&'a DesiredInstance, &'a HostFacts)> + use<'a> {
        let role = self.role;
        let facts = self.stage.context.facts;
        self.stage
            .desired
            .iter()
            .filter(|instance| role.includes(&instance.member.id))
            .filter_map(|instance| Some((instance, facts.get(&instance.member.id.host)?)))
    }

    /// Returns the members of the role that leave in this stage.
    pub fn leaving_members(&self) -> Vec<&'a DesiredInstance> {
        let leaving = self.stage.leaving.iter();
        leaving
            .filter(|instance| self.role.includes(&instance.member.id))
            .collect()
    }

    /// Returns the number of the role's members at the end of the stage.
    pub fn member_count(&self) -> usize {
        let placement = self.stage.context.placement;
        placement.members_of(self.role).count()
    }

    /// Returns the moves of the role's data; `None` if there are none, or before the last stage.
    pub fn data_moves(&self) -> Option<&'a RoleMoves> {
        let moves = self.stage.input.moves.get(self.role);
        moves.filter(|_| self.stage.stage.is_final())
    }

    /// Returns the role's service, and the services that it needs directly.
    pub fn own_and_needed_services(&self) -> impl Iterator<Item = ServiceName> {
        let service = &self.role.service;
        let wanted = self.stage.context.cluster.services.get(service);
        let needs = wanted.into_iter().flat_map(|service| &service.needs);
        [service].into_iter().chain(needs).cloned()
    }

    /// Creates an operation of this role without dependencies.
    pub fn operation(
        &self,
        kind: OperationKind,
        title: impl Into<String>,
        wave: Wave,
    ) -> Operation {
        let wave = Wave {
            title: title.into(),
            role: Some(self.role.clone()),
            ..wave
        };
        Operation {
            position: [self.position, 0],
            ..Operation::new(kind, wave)
        }
    }

    /// Creates an operation of this role with the usual dependencies.
    ///
    /// The operation waits until replaced hosts are disabled, and for the earlier changes of its
    /// own service and of the services that it needs. On each host it also waits for the host's
    /// preparation and for the packages of those services.
    pub fn operation_in_order(
        &self,
        kind: OperationKind,
        title: impl Into<String>,
        wave: Wave,
    ) -> Operation {
        let mut after = vec![Dependency::ReplacedHostsOff, Dependency::Firewall];
        after.extend(self.own_and_needed_services().map(Dependency::Service));

        // The values that initialization steps use, and a security step, must first be recorded on
        // all hosts.
        let mut steps = wave.batches.iter().flat_map(|batch| &batch.steps);
        if steps.any(|step| matches!(step, Step::Once { .. }))
            || self.stage.input.cluster.security.previous.is_some()
        {
            after.push(Dependency::HostPreparation);
        }

        let mut after_on_host = vec![Dependency::HostPreparation];
        after_on_host.extend(self.own_and_needed_services().map(Dependency::Package));
        self.operation(kind, title, wave)
            .after(after)
            .after_on_host(after_on_host)
    }
}

/// Creates the batch that changes the state of an instance's unit.
pub(crate) fn unit_batch(desired: &DesiredInstance, to: UnitChange, because: &str) -> Batch {
    Batch {
        host: desired.member.id.host.clone(),
        instance: Some(desired.member.id.clone()),
        because: vec![because.to_owned()],
        steps: vec![Step::Unit {
            unit: desired.member.unit.clone(),
            to,
            within: desired.stop_within,
        }],
    }
}
