//! Probes: checks of an instance or its service, as a descriptor writes them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::RoleName;
use sdtd_model::units::Seconds;

/// A check of an instance or service, such as `tcp: client`. The result is yes (the probe holds),
/// not yet, or broken, and can include a captured value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Probe {
    /// The port of this name accepts connections.
    Tcp(String),
    /// An HTTP request gets the expected response.
    Http {
        /// The port's name.
        port: String,
        /// The path, such as `/status`.
        path: String,
        /// The request's method, for services that handle a check better with another method than
        /// GET.
        #[serde(default)]
        method: HttpMethod,
        /// The expected status code, for services that respond to a check without content.
        #[serde(default = "default_http_status")]
        status: u16,
        /// A regular expression that the response body must match; its first group is the captured
        /// value.
        #[serde(default)]
        pattern: Option<String>,
        /// A human-readable explanation of a body that does not match. Without this key, the
        /// pattern is shown.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        otherwise: Option<String>,
    },
    /// A text that is sent to a port gets the expected response, for services with a plain-text
    /// protocol for checks. The service must close the connection after its response, so end the
    /// text with the service's command for closing a connection.
    Send {
        /// The port's name.
        port: String,
        /// The text to send, such as `ruok`.
        text: String,
        /// A regular expression that the response must match; its first group is the captured
        /// value.
        pattern: String,
        /// A human-readable explanation of a response that does not match. Without this key, the
        /// response is shown verbatim. For services that respond with codes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        otherwise: Option<String>,
    },
    /// A hook that runs on the host as the service's user: exit code 0 means yes, 1 not yet, 2
    /// broken. The last line of the hook's standard output is the captured value.
    Exec {
        /// The hook in the service's folder, such as `hooks/ready.sh`.
        hook: String,
        /// The timeout, in seconds.
        #[serde(default = "default_hook_timeout", with = "Seconds")]
        within: u64,
    },
    /// The role's static quorum is healthy: there is one leader, and all other members are in-sync
    /// followers.
    Quorum,
    /// The role's static quorum would be healthy without this instance:
    /// the other members are a majority.
    QuorumOfOthers,
    /// The instance is the leader of its static quorum.
    QuorumLeader,
    /// The nested probe holds for all other members of the role.
    Others(Box<Probe>),
    /// At least one of the nested probes holds.
    AnyOf(Vec<Probe>),
    /// A probe holds for at least one member of a role of the service.
    AnyOfRole {
        /// The role whose members are checked.
        role: RoleName,
        /// The probe that must hold for at least one member.
        probe: Box<Probe>,
    },
    /// A check that a driver implements, for services that only have a binary protocol.
    Driver(DriverAction),
}

impl Probe {
    /// Returns the name of the port to which a `tcp`, `http` or `send` probe connects.
    #[must_use]
    pub fn port_name(&self) -> Option<&str> {
        match self {
            Self::Tcp(port) | Self::Http { port, .. } | Self::Send { port, .. } => Some(port),
            _ => None,
        }
    }

    /// Says what it means if the probe holds, without the words of the service's protocol.
    #[must_use]
    pub fn describe_success(&self) -> String {
        match self {
            Self::Tcp(port) => format!("its {port} port is open"),
            Self::Http { port, .. } | Self::Send { port, .. } => {
                format!("it answers well on its {port} port")
            }
            Self::Exec { hook, .. } => {
                let name = hook.trim_start_matches("hooks/");
                format!("test `{}`", name.trim_end_matches(".sh"))
            }
            Self::AnyOfRole { role, .. } => format!("a {role} is ready for it"),
            _ => self.to_string(),
        }
    }

    /// Whether the probe is or contains a hook. Running a hook requires root on the host.
    #[must_use]
    pub fn runs_hook(&self) -> bool {
        match self {
            Self::Exec { .. } => true,
            Self::Others(probe) | Self::AnyOfRole { probe, .. } => probe.runs_hook(),
            Self::AnyOf(probes) => probes.iter().any(Self::runs_hook),
            _ => false,
        }
    }
}

/// The method of an HTTP probe: `GET`, `HEAD` or `OPTIONS`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum HttpMethod {
    /// Requests the status and the body.
    #[default]
    Get,
    /// Requests the status only.
    Head,
    /// Requests the methods that the path allows.
    Options,
}

impl std::fmt::Display for HttpMethod {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Get => "GET",
            Self::Head => "HEAD",
            Self::Options => "OPTIONS",
        })
    }
}

fn default_http_status() -> u16 {
    200
}

fn default_hook_timeout() -> u64 {
    30
}

/// An action of a driver, which is sdtd's client for a service's own protocol: `<driver>/<action>`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct DriverAction {
    /// The driver's name.
    pub driver: String,
    /// The action's name.
    pub action: String,
}

impl TryFrom<String> for DriverAction {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        match text.split_once('/') {
            Some((driver, action)) if !driver.is_empty() && !action.is_empty() => Ok(Self {
                driver: driver.to_owned(),
                action: action.to_owned(),
            }),
            _ => Err(format!(
                "`{text}` is not a driver action: write `<driver>/<action>`"
            )),
        }
    }
}

impl From<DriverAction> for String {
    fn from(action: DriverAction) -> Self {
        action.to_string()
    }
}

impl std::fmt::Display for DriverAction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.driver, self.action)
    }
}

impl std::fmt::Display for Probe {
    /// Writes the probe in a few words for people, such as `port client`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Tcp(port) => write!(f, "port {port}"),
            Self::Http {
                port, path, method, ..
            } => write!(f, "{method} {path} on {port}"),
            Self::Send { text, .. } => f.write_str(text.lines().next().unwrap_or_default()),
            Self::Exec { hook, .. } => write!(f, "{}", hook.trim_start_matches("hooks/")),
            Self::Quorum => f.write_str("quorum"),
            Self::QuorumOfOthers => f.write_str("quorum of the other members"),
            Self::QuorumLeader => f.write_str("is the leader"),
            Self::Others(probe) => write!(f, "{probe} of the other members"),
            Self::AnyOf(probes) => {
                let all: Vec<String> = probes.iter().map(ToString::to_string).collect();
                f.write_str(&all.join(" or "))
            }
            Self::AnyOfRole { role, probe } => write!(f, "{probe} of one {role}"),
            Self::Driver(action) => write!(f, "{}", action.action),
        }
    }
}
