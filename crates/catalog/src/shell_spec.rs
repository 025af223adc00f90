//! What `sdtd shell` opens for a service.

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::RoleName;

/// What `sdtd shell` opens: a client on the host of a healthy instance, as the service's user, with
/// the service's `profile`. `$HOME` is an empty folder that is deleted afterwards. sdtd renders the
/// templates at each call, so a change needs no deploy.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShellSpec {
    /// The client and its arguments, as words of `sh` (*template*); a shell if not given. Other users
    /// of the host can read them, so a password belongs into `env`.
    #[serde(default)]
    pub command: Option<String>,
    /// Environment variables (*templates*); empty ones are left out.
    #[serde(default)]
    pub env: IndexMap<String, String>,
    /// The role on whose hosts it runs; the last role if not given. Its primary is preferred.
    /// For services whose last role lacks the client.
    #[serde(default)]
    pub role: Option<RoleName>,
    /// A template in the service's folder with commands of `sh` that run first. `"$@"` is the
    /// command to come. `write_file PATH TEXT` writes a file in `$HOME`, and `add_tool NAME WORD…`
    /// adds a command to `PATH`. In the shell of a job, `job` has its `name`, its `definition`, and
    /// the folders of its `jars` and `wheels`; otherwise it is null.
    #[serde(default)]
    pub setup: Option<String>,
}
