//! The endpoints of a role that clients reach through a load balancer.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::units::OptionalSeconds;

use super::probe::Probe;

/// A role's port behind the load balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LoadBalancedEndpoint {
    /// The name of the role's port.
    pub port: String,
    /// The port on the load balancer; `ports:` of the service in the inventory can change it,
    /// by the endpoint's name.
    pub balancer_port: u16,
    /// The beginning of the paths of its HTTP requests, such as `/api`. Endpoints with
    /// different paths can share a `balancer_port`, and the longest path that fits counts.
    /// For services that are a part of one web site.
    #[serde(default)]
    pub path: Option<String>,
    /// The host names that its HTTP requests ask for, with a `path`. It then gets only these, and
    /// before endpoints without names. The first is the `Host` of its `check`, which is otherwise
    /// `localhost`.
    #[serde(default)]
    pub hosts: Vec<String>,
    /// The secret setting with a certificate and its key, as PEM. The load balancer then asks for
    /// HTTPS. For services with a public name.
    #[serde(default)]
    pub certificate: Option<String>,
    /// The name of a port at which an instance answers each connection with `up`, or with `down`
    /// before it stops. The load balancer then keeps no idle connections to it, and answers a
    /// request with the header `Sdtd-Backend: SERVICE-ENDPOINT/HOST` with `sdtd: up` or
    /// `sdtd: down`. For services that finish their requests before they stop.
    #[serde(default)]
    pub agent_port: Option<String>,
    /// The protocol.
    #[serde(default)]
    pub mode: LoadBalancerMode,
    /// How the load balancer chooses the instance for a client.
    /// For services whose instances are not interchangeable.
    #[serde(default)]
    pub balance: BackendSelection,
    /// The `tcp`, `http` or `send` probe by which the load balancer finds the instances that get
    /// clients, such as the primary. Without it, these are all that accept connections.
    #[serde(default)]
    pub check: Option<Probe>,
    /// The secret setting with the password that the load balancer asks of the user `admin`. For
    /// pages that have no login of their own.
    #[serde(default)]
    pub password: Option<String>,
    /// Whether the load balancer refuses requests that pages of other sites make.
    #[serde(default)]
    pub same_origin: bool,
    /// Seconds that a long-lived connection, such as a web socket, may be idle. Without it,
    /// the load balancer's own limit applies.
    #[serde(default, with = "OptionalSeconds")]
    pub idle_timeout: Option<u64>,
}

/// The protocol that the load balancer understands on a [`LoadBalancedEndpoint`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LoadBalancerMode {
    /// HTTP.
    #[default]
    Http,
    /// Any protocol over TCP.
    Tcp,
}

/// Which instance the load balancer gives a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum BackendSelection {
    /// The instance with the fewest connections.
    #[default]
    Any,
    /// The same instance each time, as long as it is healthy: for instances that keep a
    /// client's session.
    Sticky,
    /// One instance for all clients, with the others as standby: for instances that would
    /// overwrite each other's data.
    Single,
}
