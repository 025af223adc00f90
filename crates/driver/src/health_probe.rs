//! Probes: health checks of an instance or a service, whose result is yes, not yet, or broken.

use async_trait::async_trait;

use crate::driver_request::DriverRequest;

/// Answers the probes that service descriptors name, such as whether an instance is in sync.
#[async_trait]
pub trait HealthProbe: Send + Sync {
    /// Runs the probe that the request's action names, and returns its answer.
    async fn probe(&self, request: DriverRequest<'_>) -> ProbeAnswer;
}

/// The answer to a probe: yes, not yet, or broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeAnswer {
    /// The condition holds; maybe with a value to show.
    Yes(Option<String>),
    /// The condition does not hold yet, and why.
    NotYet(String),
    /// The condition is not expected to hold later either, and why.
    Broken(String),
}

impl ProbeAnswer {
    /// Whether the probed condition holds.
    #[must_use]
    pub fn is_yes(&self) -> bool {
        matches!(self, Self::Yes(_))
    }

    /// Returns the value that came with a yes; `None` if there is none or the condition does not
    /// hold.
    #[must_use]
    pub fn value(&self) -> Option<&str> {
        match self {
            Self::Yes(value) => value.as_deref(),
            _ => None,
        }
    }

    /// Returns why the probed condition does not hold; `None` if it does.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Yes(_) => None,
            Self::NotYet(why) | Self::Broken(why) => Some(why),
        }
    }
}
