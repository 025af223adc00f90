//! An upgrade that `sdtd status` offers.

use std::fmt;

use serde::Serialize;

use sdtd_model::id::ServiceName;

/// A version that is newer than the one that a service runs, with the commands to upgrade to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NewerVersion {
    /// The service for which a newer version exists.
    pub service: ServiceName,
    /// The newer version.
    pub version: String,
    /// The commands that upgrade to the version, in order.
    pub commands: Vec<String>,
    /// Whether the commands only have an effect once the hosts' distribution has the version.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub depends_on_distribution: bool,
}

impl fmt::Display for NewerVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commands = self.commands.join("`, then `");
        write!(
            f,
            "newer: {} {}, with `{commands}`",
            self.service, self.version
        )?;
        if self.depends_on_distribution {
            f.write_str("; if this line stays, the hosts' Linux does not have that patch yet")?;
        }
        Ok(())
    }
}
