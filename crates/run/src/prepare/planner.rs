//! The context that all queries to running services share while one plan is prepared.

use sdtd_catalog::{Catalog, RoleSpec};
use sdtd_driver::DriverRegistry;
use sdtd_plan::{PlanInput, PlanOptions, cluster_view};
use sdtd_plan_model::{ClusterView, InstanceView, RoleRef};

use crate::observed::Observed;
use crate::session::Session;
use crate::verify::Prober;

use super::request::Request;

/// A request, and the state of the hosts for which its plan is made.
pub(super) struct RequestPlanner<'s> {
    pub(super) session: &'s Session,
    pub(super) request: &'s Request,
    pub(super) observed: &'s Observed,
    /// The request's options, extended by what is found out on the way.
    pub(super) options: PlanOptions,
}

impl<'s> RequestPlanner<'s> {
    pub(super) fn new(session: &'s Session, request: &'s Request, observed: &'s Observed) -> Self {
        Self {
            session,
            request,
            observed,
            options: request.plan_options(),
        }
    }

    /// Returns the planner's input, without packages and without responses of running services.
    pub(super) fn input(&self) -> PlanInput<'_> {
        PlanInput {
            options: &self.options,
            ..self.session.plan_input(self.observed)
        }
    }

    pub(super) fn catalog(&self) -> &Catalog {
        &self.session.config.catalog
    }

    pub(super) fn drivers(&self) -> &DriverRegistry {
        &self.session.config.drivers
    }

    pub(super) fn role_spec(&self, role: &RoleRef) -> Option<&RoleSpec> {
        self.catalog().role_spec(&role.service, &role.role)
    }

    pub(super) fn cluster_view(&self) -> ClusterView {
        cluster_view(self.input())
    }

    pub(super) fn create_prober(&self) -> Prober {
        self.session.create_prober(self.cluster_view())
    }

    pub(super) fn is_running(&self, instance: &InstanceView) -> bool {
        let host = self.observed.facts.get(&instance.id.host);
        host.is_some_and(|host| host.is_unit_running(&instance.unit))
    }
}
