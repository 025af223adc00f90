//! Keeps an outdated copy of the inventory from undoing a teammate's deploy.
//!
//! The hosts know what was deployed ([`LastDeploy`]). This machine remembers how far each of its
//! copies has followed, since only that tells an old value from one that was written again on
//! purpose. A copy has seen a deploy if:
//!
//! 1. it has agreed with that deploy during any command, as after `git pull`,
//! 2. or that deploy, or a later one, was made from this home,
//! 3. or the same user has made it from the same path, and this home remembers nothing. That is a
//!    script which gets a new machine for each run.

use std::path::{Path, PathBuf};

use futures_util::future::join_all;
use tracing::debug;

use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::join_first;
use sdtd_model::units::format_rough_duration;
use sdtd_model::unix_time_seconds;
use sdtd_plan::{Deployer, LastDeploy};

use crate::observed::Observed;
use crate::session::Session;

/// How many settings a message names.
const MAX_NAMED: usize = 5;
/// The name under which this home's own last deploy is remembered.
const OWN_DEPLOY: &str = "own";

/// The serials of the deploys that this home has seen, each in a file of its own.
struct SeenDeploys(PathBuf);

impl SeenDeploys {
    fn in_folder(state_folder: &Path) -> Self {
        Self(state_folder.join("seen"))
    }

    fn read(&self, name: &str) -> Option<u64> {
        std::fs::read_to_string(self.0.join(name))
            .ok()?
            .parse()
            .ok()
    }

    fn write(&self, name: &str, serial: u64) {
        if self.read(name) == Some(serial) {
            return;
        }
        let written = std::fs::create_dir_all(&self.0)
            .and_then(|()| std::fs::write(self.0.join(name), serial.to_string()));
        if let Err(error) = written {
            debug!(%error, "could not remember which deploy this inventory has seen");
        }
    }
}

/// A deploy that the operator's copy of the inventory has not seen.
#[derive(Debug, Clone)]
pub struct UnseenDeploy {
    /// Says who has deployed, and what differs.
    pub note: Problem,
    /// Whether the copy has values that were replaced since.
    pub would_be_undone: bool,
}

/// Says when and from where a deploy was made, such as `5 min ago by ada on desk, from /i.yaml`.
#[must_use]
pub fn describe_deploy(deploy: &LastDeploy) -> String {
    let Deployer {
        user,
        machine,
        inventory,
    } = &deploy.by;
    let user = if user.is_empty() { "somebody" } else { user };
    let age = format_rough_duration(unix_time_seconds().saturating_sub(deploy.time));
    format!("{age} ago by {user} on {machine}, from {inventory}")
}

/// Names settings, without those that are part of another one.
fn name_settings(paths: &[String]) -> String {
    let is_part = |path: &str| {
        let parent = path.rsplit_once('.').map(|(parent, _)| parent.to_owned());
        parent.is_some_and(|parent| paths.binary_search(&parent).is_ok())
    };
    let outermost = paths.iter().filter(|path| !is_part(path));
    join_first(outermost.map(|path| format!("`{path}`")), MAX_NAMED, ", ")
}

impl Session {
    fn seen_deploys(&self) -> SeenDeploys {
        SeenDeploys::in_folder(&self.config.state_folder)
    }

    /// Whether a deploy was made from this home.
    #[must_use]
    pub fn has_made(&self, deploy: &LastDeploy) -> bool {
        self.seen_deploys().read(OWN_DEPLOY) == Some(deploy.serial)
    }

    /// Compares the inventory with the last deploy. If they agree, that is remembered.
    #[must_use]
    pub fn find_unseen_deploy(&self, observed: &Observed) -> Option<UnseenDeploy> {
        let copy = self.config.inventory_copy.as_ref()?;
        let last = observed.state.last_deploy.as_ref()?;
        let (memory, name) = (self.seen_deploys(), sha256_hex(&copy.owner.inventory));
        let is_same_script =
            (&last.by.user, &last.by.inventory) == (&copy.owner.user, &copy.owner.inventory);
        let seen = memory.read(&name).max(memory.read(OWN_DEPLOY));
        let seen = seen.unwrap_or(if is_same_script { last.serial } else { 0 });

        let changes = last.compare(&copy.saved, seen);
        let (difference, help) = match (&changes.undone[..], &changes.edited[..]) {
            ([], []) => {
                memory.write(&name, last.serial);
                return None;
            }
            ([], edited) => (
                format!("This copy has other values in {}", name_settings(edited)),
                "if these are not your own edits, get the newer inventory first, as with `git pull`",
            ),
            (undone, _) => (
                format!("This copy would undo {}", name_settings(undone)),
                "get the newer inventory first, as with `git pull`",
            ),
        };
        let deploy = describe_deploy(last);
        let cause = format!("the last deploy was made {deploy}. {difference}");
        Some(UnseenDeploy {
            note: Problem::new(ErrorCode::InventoryOutdated, cause).with_help(help),
            would_be_undone: !changes.undone.is_empty(),
        })
    }

    pub(crate) fn warn_of_unseen_deploy(&self, observed: &Observed) {
        if let Some(unseen) = self.find_unseen_deploy(observed) {
            self.events.emit_warning(unseen.note);
        }
    }

    /// Tells the hosts that this run deploys. It comes before the first step, so that a teammate
    /// is also told of a deploy that is still running, or was interrupted.
    pub(crate) async fn record_deploy(&self, observed: &Observed) {
        let Some(copy) = &self.config.inventory_copy else {
            return;
        };
        let deploy = LastDeploy::after(
            observed.state.last_deploy.as_ref(),
            &copy.wanted,
            copy.owner.clone(),
            &self.config.run_id,
            unix_time_seconds(),
        );
        self.seen_deploys().write(OWN_DEPLOY, deploy.serial);

        let hosts = self.inventory.hosts.keys();
        let present = hosts.filter(|host| observed.facts.contains_key(*host));
        let writes = present.map(async |host| {
            // The plan's own steps report a host that can't be written to.
            if let Err(error) = self.write_state(host, Some(&deploy)).await {
                debug!(%host, error, "could not record the deploy");
            }
        });
        join_all(writes).await;
    }

    /// Corrects the record of this home's last deploy if the cluster is as the inventory says
    /// without a step, as when a change was rolled back and then taken out of the inventory.
    pub(crate) async fn correct_own_deploy(&self, observed: &Observed) {
        if let Some(copy) = &self.config.inventory_copy
            && let Some(last) = &observed.state.last_deploy
            && self.has_made(last)
            && !last.has_settings(&copy.wanted)
        {
            self.record_deploy(observed).await;
        }
    }
}
