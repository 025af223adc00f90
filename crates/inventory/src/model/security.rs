//! What an inventory says about security, users and secrets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use sdtd_model::format::contains_in_any_form;
use sdtd_model::id::LoginName;
use sdtd_model::security::{AuthorityCertificate, LoginPermissions, SecurityState};

/// The value of `security:` in an inventory: on, off, or not given.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SecuritySwitch {
    /// The key is missing. This is an error on a secured cluster, so that an outdated inventory
    /// can't turn security off.
    #[default]
    Unset,
    /// The inventory says `security: on`.
    On,
    /// The inventory says `security: off`.
    Off,
}

/// A cluster's security: what the inventory says, and the states and secrets of the run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSecurity {
    /// The value of `security:`.
    pub switch: SecuritySwitch,
    /// The validity period of the instances' certificates, in seconds.
    pub certificate_life: u64,
    /// The logins of all users, each with the permissions of its user.
    pub logins: BTreeMap<LoginName, LoginPermissions>,
    /// The state for which files are rendered and ports are chosen: the recorded one, or that of a
    /// plan's phase.
    pub state: SecurityState,
    /// The state that some instances may still be in during a phase of a security change.
    pub previous: Option<SecurityState>,
    /// The certificate authority that a plan introduces if it needs a new one.
    pub new_authority: Option<AuthorityCertificate>,
    /// The values of the variables in the secrets. Files that contain one are private.
    #[serde(skip)]
    pub secret_values: Vec<String>,
}

impl ClusterSecurity {
    /// Whether the inventory has no `security:`.
    #[must_use]
    pub fn is_unset(&self) -> bool {
        self.switch == SecuritySwitch::Unset
    }

    /// Whether a text contains the value of any variable from the secrets file, as it is or
    /// escaped.
    #[must_use]
    pub fn has_secret_in(&self, text: &str) -> bool {
        self.secret_values
            .iter()
            .any(|value| !value.is_empty() && contains_in_any_form(text, value))
    }
}
