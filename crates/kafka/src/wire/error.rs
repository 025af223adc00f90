//! The errors of requests to brokers and of changes to a cluster, with their messages.

use std::fmt;
use std::io;
use std::time::Duration;

use kafka_protocol::ResponseError;

use sdtd_model::error_code::ErrorCode;

/// The result of an operation on a cluster, which fails with a [`BrokerError`].
pub type Result<T, E = BrokerError> = std::result::Result<T, E>;

/// Why a request to a broker, or a change of the cluster, failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BrokerError {
    /// No connection to the broker could be opened.
    #[error("{addr}: no connection: {source}")]
    Dial {
        /// The broker, as `host:port`.
        addr: String,
        /// The I/O error with which connecting to the broker failed.
        source: io::Error,
    },
    /// The connection broke during a request.
    #[error("{addr}: connection lost during {api}: {source}")]
    Io {
        /// The broker, as `host:port`.
        addr: String,
        /// The name of the request's Kafka API.
        api: &'static str,
        /// The I/O error that broke the connection.
        source: io::Error,
    },
    /// The broker did not respond in time.
    #[error("{addr}: no answer to {api} within {} s", after.as_secs_f32())]
    Timeout {
        /// The broker, as `host:port`.
        addr: String,
        /// The name of the request's Kafka API.
        api: &'static str,
        /// How long the client waited.
        after: Duration,
    },
    /// The response can't be decoded.
    #[error("{addr}: the answer to {api} is not valid: {detail}")]
    Malformed {
        /// The broker, as `host:port`.
        addr: String,
        /// The name of the request's Kafka API.
        api: &'static str,
        /// Why the response can't be decoded.
        detail: String,
    },
    /// The request can't be encoded.
    #[error("{addr}: {api} can't be sent in version {version}: {detail}")]
    Encode {
        /// The broker, as `host:port`.
        addr: String,
        /// The name of the request's Kafka API.
        api: &'static str,
        /// The API version in which the request was to be encoded.
        version: i16,
        /// Why the request can't be encoded.
        detail: String,
    },
    /// The broker and this client have no version of the request in common.
    #[error("{addr}: the broker supports no version of {api} that sdtd knows")]
    Unsupported {
        /// The broker, as `host:port`.
        addr: String,
        /// The name of the request's Kafka API.
        api: &'static str,
    },
    /// The broker refused the request or parts of it, all of which are listed.
    #[error("{}", join_items(.0))]
    Refused(Vec<BrokerRefusal>),
    /// No broker could be reached; contains the error of each.
    #[error("no broker answers: {}", join_items(.0))]
    NoBroker(Vec<BrokerError>),
    /// The brokers' replica lists keep changing, although the controller lists no reassignment for
    /// them.
    #[error(
        "the brokers report replicas that are being moved, but the controller does not move them"
    )]
    Unsettled,
    /// The broker that responded has no metadata yet.
    #[error(
        "the broker that answered is still starting, and knows no topics yet; try again in a moment"
    )]
    Starting,
    /// The cluster does not list this broker.
    #[error("broker {0} is not registered in the cluster")]
    UnknownBroker(i32),
    /// The cluster had no controller for this long.
    #[error("the cluster has had no controller for {} s", .0.as_secs())]
    NoController(Duration),
    /// No KRaft controller reports itself as the leader.
    #[error("no controller is the leader")]
    NoLeader,
    /// A polled condition was not met before the timeout.
    #[error("{what} after {} s", after.as_secs_f32())]
    NotYet {
        /// A description of the unmet condition.
        what: String,
        /// How long the client waited.
        after: Duration,
    },
    /// A message was not returned, or not as it was written.
    #[error("{0}")]
    Exchange(String),
    /// A change that must not be made in this way, and why.
    #[error("not done: {0}")]
    Unsafe(String),
    /// A cached error that several probes share.
    #[error("{0}")]
    Shared(std::sync::Arc<BrokerError>),
}

/// The error codes for a request that the login's permissions do not allow.
const AUTHORIZATION_ERRORS: &[ResponseError] = &[
    ResponseError::TopicAuthorizationFailed,
    ResponseError::GroupAuthorizationFailed,
    ResponseError::ClusterAuthorizationFailed,
];

impl BrokerError {
    /// Returns the error code that users and scripts see.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Dial { .. }
            | Self::Io { .. }
            | Self::Timeout { .. }
            | Self::NoBroker(_)
            | Self::Starting
            | Self::UnknownBroker(_) => ErrorCode::ServiceUnreachable,
            Self::NotYet { .. } => ErrorCode::ServiceTooSlow,
            Self::Malformed { .. } | Self::Encode { .. } | Self::Unsupported { .. } => {
                ErrorCode::ServiceProtocolMismatch
            }
            Self::Refused(_) if self.is_refused_only_with(AUTHORIZATION_ERRORS) => {
                ErrorCode::ClientRefused
            }
            Self::Refused(_) | Self::Unsafe(_) => ErrorCode::ServiceRefused,
            Self::NoController(_) | Self::NoLeader => ErrorCode::ServiceWithoutLeader,
            Self::Unsettled => ErrorCode::ForeignMoves,
            Self::Exchange(_) => ErrorCode::VerificationFailed,
            Self::Shared(error) => error.code(),
        }
    }

    /// Whether a broker was unreachable, timed out, or sent a malformed response, so that another
    /// broker may be tried.
    pub fn is_transport_error(&self) -> bool {
        matches!(
            self,
            Self::Dial { .. }
                | Self::Io { .. }
                | Self::Timeout { .. }
                | Self::Malformed { .. }
                | Self::NoBroker(_)
        )
    }

    /// Whether a retry may succeed: after a transport error, a missing broker or controller, or
    /// temporary refusals.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Starting | Self::UnknownBroker(_) | Self::NoController(_) | Self::NoLeader => {
                true
            }
            Self::Refused(all) => all.iter().all(|r| r.code.is_retriable()),
            other => other.is_transport_error(),
        }
    }

    /// Whether the broker refused the request, with no other error codes than these.
    pub fn is_refused_only_with(&self, codes: &[ResponseError]) -> bool {
        matches!(self, Self::Refused(all) if all.iter().all(|r| codes.contains(&r.code)))
    }
}

/// A broker's error for one part of a request, such as a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerRefusal {
    /// The resource that the error is about, such as a topic or a partition.
    pub what: String,
    /// The Kafka error code that the broker returned.
    pub code: ResponseError,
    /// The broker's own message, if it sent one.
    pub message: Option<String>,
}

impl BrokerRefusal {
    /// Returns the refusal for an error code of the protocol; `None` if the code means success.
    pub fn from_code(what: impl Into<String>, code: i16, message: Option<&str>) -> Option<Self> {
        let code = ResponseError::try_from_code(code)?;
        let message = message
            .map(str::trim)
            .filter(|m| !m.is_empty())
            .map(str::to_owned);
        Some(Self {
            what: what.into(),
            code,
            message,
        })
    }
}

impl fmt::Display for BrokerRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.what, upstream_name(self.code))?;
        match (&self.message, explain_code(self.code)) {
            (Some(message), _) => write!(f, " ({message})"),
            (None, Some(text)) => write!(f, " ({text})"),
            (None, None) => Ok(()),
        }
    }
}

/// Returns an error with all refusals, or `Ok` if there are none.
pub(crate) fn check_refusals(
    refusals: impl IntoIterator<Item = Option<BrokerRefusal>>,
) -> Result<()> {
    let all: Vec<BrokerRefusal> = refusals.into_iter().flatten().collect();
    if all.is_empty() {
        Ok(())
    } else {
        Err(BrokerError::Refused(all))
    }
}

/// Fails with a refusal of `what`, unless the protocol's error code means success.
pub(crate) fn check_error_code(
    what: impl Into<String>,
    code: i16,
    message: Option<&str>,
) -> Result<()> {
    check_refusals([BrokerRefusal::from_code(what, code, message)])
}

/// Returns the name of an error code in Kafka's documentation, such as `NOT_CONTROLLER`.
pub fn upstream_name(code: ResponseError) -> String {
    if let ResponseError::Unknown(number) = code {
        return format!("error {number}");
    }
    let camel = code.to_string();
    let mut out = String::with_capacity(camel.len() + 6);
    for (i, c) in camel.char_indices() {
        if c.is_ascii_uppercase() && i > 0 {
            out.push('_');
        }
        out.push(c.to_ascii_uppercase());
    }
    out
}

/// Explains a common error code in plain words; `None` for the others.
pub fn explain_code(code: ResponseError) -> Option<&'static str> {
    use ResponseError as E;
    Some(match code {
        E::UnknownServerError => "the broker's own log has the cause",
        E::UnknownTopicOrPartition => "no such topic or partition on this broker",
        E::LeaderNotAvailable => "the partition has no leader yet",
        E::NotLeaderOrFollower => "another broker leads the partition now",
        E::RequestTimedOut => "the cluster did not finish it in time; it may still happen",
        E::BrokerNotAvailable => "a broker that it needs is down",
        E::NotEnoughReplicas | E::NotEnoughReplicasAfterAppend => {
            "fewer replicas are in sync than min.insync.replicas requires"
        }
        E::TopicAuthorizationFailed => {
            "this user may not do that: add the topic to its `read` or `write` under `users:`, and deploy"
        }
        E::GroupAuthorizationFailed => {
            "this user may not do that: add the group to its `groups` under `users:`, and deploy"
        }
        E::ClusterAuthorizationFailed => {
            "this user may not do that: check its `write` under `users:`"
        }
        E::InvalidTimestamp => {
            "the message's time is too far from the broker's clock; `sdtd check` compares the clocks"
        }
        E::UnsupportedVersion => "the broker is too old or too new for this request",
        E::TopicAlreadyExists => "a topic of this name exists already",
        E::InvalidPartitions => "the number of partitions can only grow",
        E::InvalidReplicationFactor => "there are fewer live brokers than requested replicas",
        E::InvalidReplicaAssignment => "the list of replicas is not possible with the live brokers",
        E::InvalidConfig => "the broker does not know this setting or this value",
        E::CoordinatorNotAvailable => {
            "topic __consumer_offsets, which keeps the offsets of all groups, can't be created or written"
        }
        E::NotController => "another broker is the controller now",
        E::PolicyViolation => "the cluster's policy forbids it",
        E::KafkaStorageError => "the broker cannot use the log directory",
        E::ReassignmentInProgress => "replicas of it are being moved",
        E::TopicDeletionDisabled => "delete.topic.enable is false on the brokers",
        E::PreferredLeaderNotAvailable => "the preferred leader is down or not in sync",
        E::EligibleLeadersNotAvailable => "no replica that could become the leader is alive",
        _ => return None,
    })
}

fn join_items<T: fmt::Display>(items: &[T]) -> String {
    items
        .iter()
        .map(T::to_string)
        .collect::<Vec<_>>()
        .join("; ")
}
