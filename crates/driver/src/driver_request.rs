//! The context that every request to a driver carries.

use std::sync::Arc;

use sdtd_model::dialer::Dialer;
use sdtd_model::id::ServiceName;
use sdtd_plan_model::{ClusterView, InstanceView};
use sdtd_security::Credentials;

use crate::answer_cache::AnswerCache;

/// What a request to a driver is for, and how to reach the cluster.
#[derive(Clone, Copy)]
pub struct DriverRequest<'a> {
    /// The action that the descriptor names, without the driver's name. For probes it selects the
    /// probe.
    pub action: &'a str,
    /// The cluster's members and hosts.
    pub view: &'a ClusterView,
    /// The service that the request is for.
    pub service: &'a ServiceName,
    /// The instance that the request is for; `None` for the service as a whole.
    pub member: Option<&'a InstanceView>,
    /// Other instances that are stopped together with `member`.
    pub companions: &'a [&'a InstanceView],
    /// Opens connections to the cluster's ports, with TLS where they need it.
    pub dialer: &'a Arc<dyn Dialer>,
    /// The passwords of logins, and sdtd's certificate for clients that connect by themselves.
    pub credentials: &'a Credentials,
    /// Responses cached during the same check; `None` if every response must be fresh, as for
    /// gates.
    pub shared: Option<&'a AnswerCache>,
}
