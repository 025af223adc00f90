//! What a plan does besides following the inventory.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::id::{InstanceId, ServiceName};

use super::roll_options::RollOptions;

/// The options of a plan. By default it only follows the inventory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PlanOptions {
    /// Instances that lost their data and are to start empty.
    pub instances_to_reinitialize: BTreeSet<InstanceId>,
    /// Topics whose partitions may start empty if a reinitialized instance had their only replica.
    pub accepted_losses: BTreeSet<String>,
    /// Services that have left the inventory and whose data are to be deleted.
    pub data_to_delete: BTreeSet<ServiceName>,
    /// Whether hosts return to their state before the last change, whatever the inventory says now.
    pub is_rollback: bool,
    /// The only instances that a rollback changes; if empty, it changes all.
    pub instances_to_roll_back: BTreeSet<InstanceId>,
    /// Services whose new version is to be finalized.
    pub upgrades_to_finalize: BTreeSet<ServiceName>,
    /// Services whose migrated setting is to get its last value.
    pub migrations_to_finalize: BTreeSet<ServiceName>,
    /// How far a change of security goes.
    pub security: SecurityAction,
    /// The options for rolling restarts.
    pub roll_options: RollOptions,
    /// Whether the user has agreed that clients wait while a member restarts.
    pub accepts_outage: bool,
}

/// How far a plan goes with a change of security.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SecurityAction {
    /// The plan stops before any step that would lock out a client.
    #[default]
    FollowInventory,
    /// The plan continues to the last phase: `closed`, or `plain` with `security: off`.
    FinalizePhase,
    /// Instances trust a new authority as well.
    TrustNewAuthority,
    /// Instances get certificates of the new authority, and then no longer trust the old one.
    FinalizeAuthority,
    /// Stopped instances get a new authority in one step, since the key of the old one is lost.
    ResetAuthority,
}

impl PlanOptions {
    /// The options of a plan that only follows the inventory.
    pub const FOLLOW_INVENTORY: &'static Self = &Self {
        instances_to_reinitialize: BTreeSet::new(),
        accepts_outage: false,
        accepted_losses: BTreeSet::new(),
        data_to_delete: BTreeSet::new(),
        is_rollback: false,
        instances_to_roll_back: BTreeSet::new(),
        upgrades_to_finalize: BTreeSet::new(),
        migrations_to_finalize: BTreeSet::new(),
        security: SecurityAction::FollowInventory,
        roll_options: RollOptions {
            width: None,
            widths: BTreeMap::new(),
            min_isr_only: false,
        },
    };

    /// Returns the same options without any upgrades to finalize.
    #[must_use]
    pub fn without_upgrade_finalization(&self) -> Self {
        Self {
            upgrades_to_finalize: BTreeSet::new(),
            ..self.clone()
        }
    }
}
