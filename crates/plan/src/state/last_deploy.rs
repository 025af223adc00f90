//! Who deployed last, and what that inventory said.
//!
//! Two copies of an inventory can't be merged by their texts: an old copy and a new edit both just
//! differ from the cluster. So the hosts keep a digest of each setting, with the values that it had
//! before. A copy that has such an earlier value, and has never had the present one, is outdated.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use sdtd_model::units::DAY;

use super::files::StateFile;
use super::majority::Electorate;

const FORMAT: u32 = 1;
/// How many earlier values of a setting are kept.
const MAX_EARLIER_VALUES: usize = 4;
/// How long a removed setting is remembered, in seconds.
const REMOVAL_MEMORY_S: u64 = 365 * DAY;

/// The digest of each value of an inventory, by its path of keys, such as `services.db.nodes`.
pub type SettingDigests = BTreeMap<String, String>;

/// The person or script behind a deploy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployer {
    /// The login name on the operator's machine.
    pub user: String,
    /// That machine's name.
    pub machine: String,
    /// The absolute path of the inventory there.
    pub inventory: String,
}

/// The last run that has begun to apply an inventory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastDeploy {
    format: u32,
    /// Grows with each deploy. It follows the clock, so that it also does after `sdtd destroy`.
    pub serial: u64,
    /// The run's id, by which `sdtd history` knows it on the deployer's machine.
    pub run: String,
    /// The Unix time at which it began.
    pub time: u64,
    /// Who ran it.
    pub by: Deployer,
    settings: BTreeMap<String, DeployedSetting>,
}

/// A setting's digests. An empty one stands for a setting that is not written.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct DeployedSetting {
    now: String,
    /// The serial of the deploy that has brought this value.
    since: u64,
    /// The newest value comes first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier: Vec<String>,
}

/// The settings in which an inventory differs from deploys that it has not seen.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnseenChanges {
    /// It still has the value that such a deploy has replaced.
    pub undone: Vec<String>,
    /// It has a value that was never deployed: an edit of its own, with or without that knowledge.
    pub edited: Vec<String>,
}

impl LastDeploy {
    /// Returns the state after a deploy of these settings.
    #[must_use]
    pub fn after(
        previous: Option<&Self>,
        digests: &SettingDigests,
        by: Deployer,
        run: &str,
        time: u64,
    ) -> Self {
        let serial = previous.map_or(time, |last| time.max(last.serial.saturating_add(1)));
        let mut settings = previous.map_or_default(|last| last.settings.clone());
        for path in digests.keys() {
            settings.entry(path.clone()).or_default();
        }

        for (path, setting) in &mut settings {
            let now = digests.get(path).cloned().unwrap_or_default();
            if now == setting.now {
                continue;
            }
            setting.earlier.retain(|earlier| *earlier != now);
            let replaced = std::mem::replace(&mut setting.now, now);
            (setting.earlier).splice(..0, previous.map(|_| replaced));
            setting.earlier.truncate(MAX_EARLIER_VALUES);
            setting.since = serial;
        }
        settings.retain(|_, setting| {
            !setting.now.is_empty() || serial.saturating_sub(setting.since) < REMOVAL_MEMORY_S
        });
        Self {
            format: FORMAT,
            serial,
            run: run.to_owned(),
            time,
            by,
            settings,
        }
    }

    /// Compares an inventory with the settings that were deployed after the serial `seen`.
    #[must_use]
    pub fn compare(&self, digests: &SettingDigests, seen: u64) -> UnseenChanges {
        let mut changes = UnseenChanges::default();
        for (path, setting) in self.settings.iter().filter(|(_, s)| s.since > seen) {
            let own = digests.get(path).cloned().unwrap_or_default();
            if setting.earlier.contains(&own) {
                changes.undone.push(path.clone());
            } else if own != setting.now {
                changes.edited.push(path.clone());
            }
        }
        changes
    }

    /// Whether it has deployed exactly these settings.
    #[must_use]
    pub fn has_settings(&self, digests: &SettingDigests) -> bool {
        let written = self.settings.iter().filter(|(_, s)| !s.now.is_empty());
        written.map(|(path, s)| (path, &s.now)).eq(digests)
    }
}

impl StateFile for LastDeploy {
    const NAME: &str = "last-deploy.json";
    // The digest of a short password can be guessed.
    const MODE: &str = "0600";

    fn parse(text: &str) -> Option<Self> {
        let deploy: Self = serde_json::from_str(text).ok()?;
        let by = &deploy.by;
        let texts = [&deploy.run, &by.user, &by.machine, &by.inventory];
        let is_plain = |text: &String| text.len() <= 4096 && !text.contains(char::is_control);
        (deploy.format == FORMAT && texts.into_iter().all(is_plain)).then_some(deploy)
    }

    fn to_text(&self) -> String {
        serde_json::json!(self).to_string() + "\n"
    }
}

/// Without a majority, as when hosts are off in turn, the newest claim counts: a false one costs a
/// question, and ignoring a true one may cost a teammate's work.
pub(super) fn agree_on_last_deploy(members: &Electorate<'_>) -> Option<LastDeploy> {
    let claims = members.read_files::<LastDeploy>();
    let verdict = members.majority.decide(claims.iter().map(Option::as_ref));
    let newest = || claims.iter().flatten().max_by_key(|claim| claim.serial);
    verdict.agreed().unwrap_or_else(newest).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `a=1 b=2`.
    fn digests(text: &str) -> SettingDigests {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
    }

    /// Deploys the inventories one after another. The clock stands still at 100.
    fn deploy(inventories: &[&str]) -> LastDeploy {
        let by = Deployer {
            user: "ada".to_owned(),
            machine: "desk".to_owned(),
            inventory: "/home/ada/inventory.yaml".to_owned(),
        };
        let step = |last: Option<LastDeploy>, text: &&str| {
            let next = LastDeploy::after(last.as_ref(), &digests(text), by.clone(), "r", 100);
            LastDeploy::parse(&next.to_text())
        };
        inventories.iter().fold(None, step).unwrap()
    }

    #[test]
    fn an_old_copy_undoes_what_was_changed_added_or_removed() {
        let last = deploy(&["kept=1 changed=1 removed=1", "kept=1 changed=2 added=1"]);
        let changes = last.compare(&digests("kept=1 changed=1 removed=1 own=1"), 0);
        assert_eq!(changes.undone, ["added", "changed", "removed"]);
        assert!(changes.edited.is_empty());
    }

    #[test]
    fn a_copy_that_has_seen_a_change_may_take_it_back() {
        let last = deploy(&["a=1 b=1", "a=2 b=1", "a=2 b=2"]);
        assert_eq!(last.compare(&digests("a=1 b=1"), 101).undone, ["b"]);
        let changes = last.compare(&digests("a=1 b=1"), last.serial);
        assert_eq!(changes, UnseenChanges::default());
    }

    #[test]
    fn a_new_value_or_a_first_removal_undoes_nothing() {
        let changes = deploy(&["a=1 b=1", "a=2 b=1"]).compare(&digests("a=3"), 0);
        assert!(changes.undone.is_empty());
        assert_eq!(changes.edited, ["a", "b"]);
    }

    #[test]
    fn a_value_that_has_come_back_is_current() {
        let last = deploy(&["a=1", "a=2 b=1", "a=1"]);
        assert!(last.has_settings(&digests("a=1")) && !last.has_settings(&digests("a=1 b=1")));
        assert_eq!(last.compare(&digests("a=1"), 0), UnseenChanges::default());
    }

    #[test]
    fn a_stored_file_opens_and_a_damaged_one_does_not() {
        let stored = r#"{"format":1,"serial":7,"run":"r","time":5,"settings":{"a":{"now":"1","since":7}},
            "by":{"user":"ada","machine":"desk","inventory":"/i.yaml"}}"#;
        assert!(
            LastDeploy::parse(stored)
                .unwrap()
                .has_settings(&digests("a=1"))
        );
        for (good, bad) in [
            (r#""format":1"#, r#""format":2"#),
            ("ada", r"\u001b[2J"),
            ("}}", ""),
        ] {
            assert_eq!(LastDeploy::parse(&stored.replace(good, bad)), None, "{bad}");
        }
    }
}
