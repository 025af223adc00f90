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
    /// The port on the load balancer. The service's `ports:` in the inventory can override this
    /// port, by the endpoint's name.
    pub balancer_port: u16,
    /// The path prefix of the endpoint's HTTP requests, such as `/api`. Endpoints with different
    /// paths can share a `balancer_port`, and the longest matching prefix wins. For services that
    /// are a part of one web site.
    #[serde(default)]
    pub path: Option<String>,
    /// The host names that the endpoint's HTTP requests are addressed to, used with a `path`. The
    /// endpoint then gets only requests for these names, and takes precedence over endpoints
    /// without names. The first name is the `Host` header of the endpoint's `check`, which is
    /// otherwise `localhost`.
    #[serde(default)]
    pub hosts: Vec<String>,
    /// The secret setting with a certificate and its private key, as PEM. The load balancer then
    /// requires HTTPS. For services with a public name.
    #[serde(default)]
    pub certificate: Option<String>,
    /// The name of a port on which an instance responds to each connection with `up`, or with
    /// `down` before the instance stops. The load balancer then keeps no idle connections to the
    /// instance. To a request with the header `Sdtd-Backend: SERVICE-ENDPOINT/HOST`, the load
    /// balancer responds with `sdtd: up` or `sdtd: down`. For services that finish their requests
    /// before they stop.
    #[serde(default)]
    pub agent_port: Option<String>,
    /// The endpoint's protocol.
    #[serde(default)]
    pub mode: LoadBalancerMode,
    /// How the load balancer chooses the instance for a client.
    /// For services whose instances are not interchangeable.
    #[serde(default)]
    pub balance: BackendSelection,
    /// The health check, a `tcp`, `http` or `send` probe, by which the load balancer finds the
    /// instances that get clients, such as the primary. Without this key, all instances that accept
    /// connections get clients.
    #[serde(default)]
    pub check: Option<Probe>,
    /// The secret setting with the password with which the load balancer authenticates the user
    /// `admin`. For pages that have no authentication of their own.
    #[serde(default)]
    pub password: Option<String>,
    /// Whether the load balancer refuses cross-site requests.
    #[serde(default)]
    pub same_origin: bool,
    /// The idle timeout of long-lived connections, such as web sockets, in seconds. Without this
    /// key, the load balancer's own timeout applies.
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

/// How the load balancer chooses the instance for a client.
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
