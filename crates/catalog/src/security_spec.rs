//! How a service and its roles take part in the inventory's `security: on`.

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::security::SecurityPhase;

use super::probe::Probe;
use super::release_line::names_version;

/// A service's exposure to unauthenticated clients, and the service's rules for `security: on`. The
/// rules of each role are in the role's `tls`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceSecuritySpec {
    /// What a client without a password or a certificate can do, by port, as the words after
    /// "anyone can" (*template*, which has only `security` and the settings in `service`). The key
    /// `*` stands for all other ports, and `random` for the ports that the service chooses itself.
    /// An empty string means that such a client can do nothing. A port without an entry counts as
    /// open, unless its role has `tls` and the phase is `closed`.
    #[serde(default)]
    pub exposure: IndexMap<String, String>,
    /// The ports that listen only on the loopback address.
    #[serde(default)]
    pub local_ports: Vec<String>,
    /// Whether the firewall also lets the service's clients reach random ports, for services whose
    /// clients connect to the processes of a job. Otherwise only the cluster's hosts can reach
    /// these ports.
    #[serde(default)]
    pub clients_use_random_ports: bool,
    /// The versions or release lines with which security is refused.
    #[serde(default)]
    pub unsupported_versions: Vec<String>,
    /// Upstream keys that `config:` can't have with security; `prefix.*` matches all keys with this
    /// prefix.
    #[serde(default)]
    pub reserved_keys: Vec<String>,
    /// A hook that runs on one instance after all instances have entered another security phase,
    /// for services that keep permissions outside of their files. The hook may run more than once,
    /// and has a timeout of five minutes.
    #[serde(default)]
    pub after_phase: Option<String>,
}

/// How a role uses TLS. Each of the role's instances gets a certificate, and the role's templates
/// follow the values in `security`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleTlsSpec {
    /// The ports that exist only with security and accept only TLS, for roles that can't accept
    /// both TLS and plaintext on one port.
    #[serde(default)]
    pub ports: Vec<String>,
    /// The plaintext ports that no longer exist in the phase `closed`, for roles that can't accept
    /// both TLS and plaintext on one port. Each entry names the TLS port to which probes and
    /// drivers connect instead.
    #[serde(default)]
    pub replaced_ports: IndexMap<String, String>,
    /// Additional names or addresses for the certificate (subject alternative names), separated by
    /// spaces (*template*). The certificate always has the names and addresses of the instance's
    /// host, and also those of the load balancer's hosts if the role has `endpoints`.
    #[serde(default)]
    pub names: String,
    /// Whether a reload is enough for a new certificate; otherwise the instance restarts.
    #[serde(default)]
    pub reloads: bool,
    /// A probe whose result "not yet" describes recently refused clients, for roles that log such
    /// clients. `status` shows the result.
    #[serde(default)]
    pub refused_clients: Option<Probe>,
}

impl RoleTlsSpec {
    /// Whether a port exists in a phase. Between `Plain` and `Closed`, all of them do.
    #[must_use]
    pub fn has_port_in(&self, port: &str, phase: SecurityPhase) -> bool {
        match phase {
            SecurityPhase::Plain => !self.ports.iter().any(|name| name == port),
            SecurityPhase::Open | SecurityPhase::Moved => true,
            SecurityPhase::Closed => !self.replaced_ports.contains_key(port),
        }
    }
}

impl ServiceSecuritySpec {
    /// Whether security is refused with this version of the service.
    #[must_use]
    pub fn refuses_version(&self, version: &str) -> bool {
        self.unsupported_versions
            .iter()
            .any(|name| names_version(name, version))
    }
}
