//! A cluster's security: its phase, authorities, certificates and permissions.
//!
//! These types are in plans and records, so they hold no keys. Times are seconds since 1970. See
//! `docs/design/security.md`.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The host name in every instance's certificate. sdtd verifies this name, since it connects
/// through a tunnel to the instance's host.
pub const TUNNEL_NAME: &str = "localhost";

/// How far a cluster has come to TLS: plaintext only, TLS accepted too, TLS between instances, or
/// plaintext refused. Instances in two neighboring phases work together.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum SecurityPhase {
    /// Everything is plaintext.
    #[default]
    Plain,
    /// Instances accept TLS as well.
    Open,
    /// Instances use TLS among themselves, and still accept plaintext.
    Moved,
    /// Instances refuse plaintext.
    Closed,
}

impl SecurityPhase {
    /// Returns the neighboring phase in the direction of `goal`; `None` if this is the goal.
    #[must_use]
    pub fn step_towards(self, goal: Self) -> Option<Self> {
        let mut all = [Self::Plain, Self::Open, Self::Moved, Self::Closed].into_iter();
        if self < goal {
            all.find(|phase| *phase > self)
        } else {
            all.rfind(|phase| (goal..self).contains(phase))
        }
    }

    /// Whether instances have certificates and accept TLS in this phase.
    #[must_use]
    pub fn accepts_tls(self) -> bool {
        self != Self::Plain
    }
}

impl fmt::Display for SecurityPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plain => "plain",
            Self::Open => "open",
            Self::Moved => "moved",
            Self::Closed => "closed",
        })
    }
}

/// The certificate of a certificate authority, without its key.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AuthorityCertificate {
    /// The random ID in the certificate's subject.
    pub id: String,
    /// The Unix time at which the certificate expires.
    pub expires_at: u64,
    /// The certificate as PEM.
    pub pem: String,
}

/// The phase with which all instances run, and the authorities that they trust.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SecurityState {
    /// The security phase with which all instances run.
    pub phase: SecurityPhase,
    /// The trusted authorities, oldest first: none in the phase `plain`, two while one replaces the
    /// other.
    pub authorities: Vec<AuthorityCertificate>,
    /// The index of the authority that issues certificates.
    pub issuer: usize,
}

impl SecurityState {
    /// Whether there is no TLS at all.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        !self.phase.accepts_tls()
    }

    /// Returns the ID of the authority that issues certificates; empty if there is none.
    #[must_use]
    pub fn issuer_id(&self) -> &str {
        self.authorities
            .get(self.issuer)
            .map_or("", |authority| &authority.id)
    }

    /// Returns the certificates of all trusted authorities as the text of one PEM file.
    #[must_use]
    pub fn trust_pem(&self) -> String {
        self.authorities
            .iter()
            .map(|authority| authority.pem.as_str())
            .collect()
    }
}

/// A cluster's security state as hosts record it, with the previous one while any instance has it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SecurityRecord {
    /// The state that instances have or are getting.
    pub state: SecurityState,
    /// The state that some instances may still have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<SecurityState>,
}

impl SecurityRecord {
    /// Whether no instance has TLS: the state is plaintext and no previous state remains.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.state.is_plain() && self.previous.is_none()
    }

    /// Returns the state that is compatible with all instances: of the current and the previous
    /// state, the one with the earlier phase, or else with fewer authorities.
    #[must_use]
    pub fn common_state(&self) -> &SecurityState {
        let both = [&self.state].into_iter().chain(&self.previous);
        both.min_by_key(|state| (state.phase, state.authorities.len()))
            .unwrap_or(&self.state)
    }
}

/// The fields of a certificate: subject, host names, issuer, time of issue and lifetime.
///
/// Plans and hosts keep this instead of the certificate, which shares a file with its private key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateSpec {
    /// The subject's common name: the name of a service, or `sdtd`.
    pub subject: String,
    /// The host names and addresses for which the certificate is valid.
    pub names: BTreeSet<String>,
    /// The ID of the certificate authority that signs the certificate.
    pub issuer: String,
    /// The Unix time at which the validity period begins.
    pub issued_at: u64,
    /// The length of the validity period, in seconds.
    pub life: u64,
}

impl CertificateSpec {
    /// Returns when the certificate expires, in seconds since 1970.
    #[must_use]
    pub fn expires_at(&self) -> u64 {
        self.issued_at.saturating_add(self.life)
    }
}

/// The permissions of a login. Each entry is a name, a prefix followed by `*`, or `*` for all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginPermissions {
    /// The topics that the login may read.
    pub read: BTreeSet<String>,
    /// The topics that the login may write.
    pub write: BTreeSet<String>,
    /// The consumer groups that the login may join.
    pub groups: BTreeSet<String>,
    /// The transactional IDs that the login may use.
    pub transactions: BTreeSet<String>,
    /// The topics that the login may create, configure, empty and delete.
    #[serde(default)]
    pub manage: BTreeSet<String>,
    /// Whether the login may describe the brokers, all topics and groups, and their settings.
    #[serde(default)]
    pub inspect: bool,
}

/// Where the operator keeps a cluster's secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretsSource {
    /// The secrets are kept in a private file at this path.
    File(PathBuf),
    /// In an external store, accessed by shell commands.
    Command {
        /// The command that prints the secrets.
        read: String,
        /// The command that stores the secrets from its stdin.
        save: Option<String>,
        /// The working directory of both commands.
        folder: PathBuf,
    },
}

impl fmt::Display for SecretsSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            // The text of a command may contain a passphrase.
            Self::Command { .. } => f.write_str("the store behind `secrets.command`"),
        }
    }
}
