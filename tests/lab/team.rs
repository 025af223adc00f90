//! Two operators share the lab's hosts.

use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::team::Team;

/// The story of `cli/team.rs`, over SSH and with systemd.
pub fn a_teammate_is_told_of_a_deploy_and_cannot_undo_it_by_accident(lab: &mut Lab) {
    lab.reset_hosts();
    Team::start(&Inventory::new().with_services("")).assert_that_an_old_copy_undoes_nothing();
}
