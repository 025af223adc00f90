//! Decides which settings of a running broker must change, from their values and sources. Pure.

use std::collections::BTreeMap;
use std::fmt;

use sdtd_catalog::DynamicKey;
use sdtd_plan_model::DynamicConfig;

use super::cluster::AUTO_STORED_KEYS;
use crate::admin::{ConfigAlteration, ConfigSource};
use crate::topics::is_same_value;

/// A setting of a running broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerSetting {
    /// Whether the setting can be changed without a restart.
    pub is_dynamic: bool,
    /// The setting's values by source. A per-broker value overrides a cluster-wide default, and
    /// both override the broker's file.
    pub values: BTreeMap<ConfigSource, String>,
}

impl BrokerSetting {
    /// Returns the value from this source; `None` if it has none.
    #[must_use]
    pub fn value_from(&self, source: ConfigSource) -> Option<&str> {
        self.values.get(&source).map(String::as_str)
    }
}

/// A change of one setting of a running broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingAlteration {
    /// The key of the setting.
    pub key: String,
    /// The setting's current value on the running broker.
    pub from: String,
    /// The per-broker value to set; `None` deletes the per-broker value.
    pub to: Option<String>,
    /// The value in effect after the change.
    pub end: String,
    /// Whether a restart would not have the same effect as this change. Either the value set on the
    /// broker overrides its file, or the broker was started with the right value already.
    pub is_restart_useless: bool,
}

impl SettingAlteration {
    /// Converts the change to the form in which the client sends it.
    #[must_use]
    pub fn to_alteration(&self) -> ConfigAlteration {
        match &self.to {
            Some(to) => ConfigAlteration::Set(self.key.clone(), to.clone()),
            None => ConfigAlteration::Delete(self.key.clone()),
        }
    }

    /// Returns the next step from `now` to the final number, at most double or half; `None` if
    /// there is none. Negative numbers are never stepped from or to: they are special values, such
    /// as "no limit".
    #[must_use]
    pub fn next_value(&self, now: &str) -> Option<String> {
        let (now, end) = (now.parse::<u64>().ok()?, self.end.parse::<u64>().ok()?);
        let next = if end > now {
            now.saturating_mul(2).min(end)
        } else {
            now.div_ceil(2).max(end)
        };
        (next != now).then(|| next.to_string())
    }
}

impl fmt::Display for SettingAlteration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, from, end, .. } = self;
        if from == end {
            write!(f, "{key} {end} is taken from its file again")
        } else {
            write!(f, "{key} {from} -> {end}")
        }
    }
}

/// What to do about the settings of one running broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DynamicConfigDecision {
    /// The changes to make to the running broker's settings.
    pub alter: Vec<SettingAlteration>,
    /// Settings that differ and can't be changed while the broker runs.
    pub not: Vec<String>,
    /// Whether a value that is set on the broker, or on all, would override its file after a
    /// restart.
    pub left: bool,
}

/// Compares a broker's settings with the desired ones, and returns which to change live and which
/// need a restart.
#[must_use]
pub fn decide_changes(
    broker_settings: &BTreeMap<String, BrokerSetting>,
    dynamic_config: &DynamicConfig,
) -> DynamicConfigDecision {
    let mut decision = DynamicConfigDecision::default();
    let mut seen: Vec<&str> = Vec::new();
    for key in dynamic_config.keys.iter().map(DynamicKey::dynamic_name) {
        if !seen.contains(&key) {
            seen.push(key);
            SettingComparison::for_key(broker_settings, dynamic_config, key).decide(&mut decision);
        }
    }
    decision
}

/// All values of one setting, which determine whether it needs a live change or a restart.
struct SettingComparison<'a> {
    /// The key by which the setting is changed on a running broker.
    key: &'a str,
    /// Whether the setting can be changed without a restart.
    is_dynamic: bool,
    /// The value set on this broker.
    per_broker: Option<String>,
    /// The value set for all brokers.
    cluster_wide: Option<String>,
    /// The value from the file that the broker was started with, or else the default.
    started: Option<String>,
    /// The value that the new file will have, or else the default.
    wanted: Option<String>,
    /// Whether the new file has another value than the current one.
    file_changes: bool,
    /// Whether the inventory sets this setting.
    in_inventory: bool,
    /// Whether sdtd has set the value on this broker, rather than somebody else.
    is_set_by_sdtd: bool,
}

impl<'a> SettingComparison<'a> {
    fn for_key(
        broker_settings: &BTreeMap<String, BrokerSetting>,
        dynamic_config: &DynamicConfig,
        key: &'a str,
    ) -> Self {
        // The file may have the setting under several keys, each with a unit of its own.
        let spellings: Vec<&DynamicKey> = dynamic_config
            .keys
            .iter()
            .filter(|spelling| spelling.dynamic_name() == key)
            .collect();
        let wanted = value_in_file(&spellings, &dynamic_config.wanted);
        let before = value_in_file(&spellings, &dynamic_config.before);
        let default = value_at_broker(&spellings, broker_settings, ConfigSource::Default);
        let started = value_at_broker(&spellings, broker_settings, ConfigSource::File);

        let here = broker_settings.get(key);
        let own_value = here
            .and_then(|setting| setting.value_from(ConfigSource::Broker))
            .map(str::to_owned);
        let cluster_wide = here
            .and_then(|setting| setting.value_from(ConfigSource::AllBrokers))
            .map(str::to_owned);
        let is_set_by_sdtd =
            are_equivalent(&own_value, &before) || are_equivalent(&own_value, &wanted);

        Self {
            key,
            is_dynamic: here.is_some_and(|setting| setting.is_dynamic),
            cluster_wide,
            started: started.or_else(|| default.clone()),
            file_changes: wanted != before,
            wanted: wanted.or(default),
            in_inventory: spellings
                .iter()
                .any(|spelling| dynamic_config.set_by_inventory.contains(&spelling.key)),
            is_set_by_sdtd,
            per_broker: own_value,
        }
    }

    /// Adds this setting's change, or its need for a restart, to `decision`. Values that somebody
    /// else has set are kept.
    fn decide(&self, decision: &mut DynamicConfigDecision) {
        if !self.is_dynamic {
            let differs = self.file_changes && !are_equivalent(&self.wanted, &self.started);
            decision.not.extend(differs.then(|| self.key.to_owned()));
            return;
        }

        // The cluster stores this setting by itself; `compare_cluster_settings` handles it.
        let keeps_value = AUTO_STORED_KEYS.contains(&self.key)
            && self.cluster_wide.is_some()
            && self.per_broker.is_none();
        let is_foreign = !self.in_inventory && self.per_broker.is_some() && !self.is_set_by_sdtd;
        if keeps_value || is_foreign {
            return;
        }

        // Somebody else set a value for all brokers, and the inventory does not name the setting.
        let hidden = !self.in_inventory && self.cluster_wide.is_some();
        decision.left |= self.per_broker.is_some() || self.cluster_wide.is_some() && !hidden;

        // The value that applies without the per-broker value.
        let below = self.cluster_wide.clone().or_else(|| self.started.clone());
        if hidden || are_equivalent(&below, &self.wanted) {
            let own_value = self.per_broker.as_ref().zip(below);
            decision
                .alter
                .extend(own_value.map(|(per_broker, end)| self.alteration(per_broker, None, end)));
        } else if self.wanted.is_none() || !are_equivalent(&self.per_broker, &self.wanted) {
            let from = self.per_broker.clone().or(below).unwrap_or_default();
            match &self.wanted {
                Some(to) => decision
                    .alter
                    .push(self.alteration(&from, Some(to), to.clone())),
                None => decision.not.push(self.key.to_owned()),
            }
        }
    }

    /// Creates the change from `from` to `end`: sets `to` on the broker, or removes its own value
    /// if `to` is `None`.
    fn alteration(&self, from: &str, to: Option<&String>, end: String) -> SettingAlteration {
        SettingAlteration {
            key: self.key.to_owned(),
            from: from.to_owned(),
            to: to.cloned(),
            end,
            is_restart_useless: self.per_broker.is_some()
                || are_equivalent(&self.started, &self.wanted),
        }
    }
}

fn value_in_file(spellings: &[&DynamicKey], file: &BTreeMap<String, String>) -> Option<String> {
    spellings
        .iter()
        .find_map(|key| Some(effective_value(key, file.get(&key.key)?)))
}

fn value_at_broker(
    spellings: &[&DynamicKey],
    settings: &BTreeMap<String, BrokerSetting>,
    source: ConfigSource,
) -> Option<String> {
    spellings.iter().find_map(|key| {
        let value = settings.get(&key.key)?.value_from(source)?;
        Some(effective_value(key, value))
    })
}
/// Converts a value from the unit in the file to that of the running broker; -1 stands for any
/// negative number.
fn effective_value(key: &DynamicKey, value: &str) -> String {
    let Some((_, factor)) = &key.into else {
        return value.to_owned();
    };
    match value.trim().parse::<i64>() {
        Ok(number) if number < 0 => "-1".to_owned(),
        Ok(number) => number.saturating_mul(*factor).to_string(),
        Err(_) => value.to_owned(),
    }
}

/// Whether two values mean the same to the broker, or both are missing.
fn are_equivalent(a: &Option<String>, other: &Option<String>) -> bool {
    match (a, other) {
        (Some(one), Some(other)) => is_same_value(one, other),
        (None, None) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use sdtd_catalog::parse_dynamic_keys;

    const IO_THREADS: &str = "num.io.threads";

    /// A broker with these values, by key and source.
    fn broker(values: &[(&str, ConfigSource, &str)]) -> BTreeMap<String, BrokerSetting> {
        let defaults = [
            (IO_THREADS, ConfigSource::Default, "8"),
            ("log.retention.hours", ConfigSource::Default, "168"),
        ];
        let mut all = BTreeMap::new();
        for key in [
            IO_THREADS,
            "log.retention.ms",
            "log.retention.hours",
            "message.max.bytes",
        ] {
            let is_dynamic = key != "log.retention.hours";
            let values = BTreeMap::new();
            all.insert(key.to_owned(), BrokerSetting { is_dynamic, values });
        }
        for (key, source, value) in defaults.iter().chain(values) {
            let setting: &mut BrokerSetting = all.get_mut(*key).unwrap();
            setting.values.insert(*source, (*value).to_owned());
        }
        all
    }

    fn desired_config(
        before: &[(&str, &str)],
        wanted: &[(&str, &str)],
        inventory_keys: &[&str],
    ) -> DynamicConfig {
        let keys = format!(
            "{IO_THREADS}\nlog.retention.ms\nlog.retention.hours log.retention.ms 3600000\nmessage.max.bytes\n"
        );
        let own = |pairs: &[(&str, &str)]| {
            let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
            pairs.iter().map(pair).collect()
        };
        DynamicConfig {
            member: "kafka.broker@pi1".parse().unwrap(),
            keys: parse_dynamic_keys(&keys).unwrap(),
            wanted: own(wanted),
            before: own(before),
            set_by_inventory: inventory_keys
                .iter()
                .map(|key| (*key).to_owned())
                .collect::<BTreeSet<_>>(),
        }
    }

    fn describe_changes(judged: &DynamicConfigDecision) -> String {
        let set = |change: &SettingAlteration| {
            let how = if change.to.is_some() { "set" } else { "delete" };
            format!("{how} {change}")
        };
        judged.alter.iter().map(set).collect::<Vec<_>>().join("; ")
    }

    fn judged(values: &[(&str, ConfigSource, &str)], dynamic_config: &DynamicConfig) -> String {
        let judged = decide_changes(&broker(values), dynamic_config);
        assert!(judged.not.is_empty(), "{judged:?}");
        describe_changes(&judged)
    }

    #[test]
    fn file_change_is_applied_live_and_reverted() {
        let four = (IO_THREADS, ConfigSource::File, "4");
        let more = desired_config(&[(IO_THREADS, "4")], &[(IO_THREADS, "6")], &[IO_THREADS]);
        assert_eq!(judged(&[four], &more), "set num.io.threads 4 -> 6");
        let given = (IO_THREADS, ConfigSource::Broker, "6");
        let written = desired_config(&[(IO_THREADS, "6")], &[(IO_THREADS, "6")], &[IO_THREADS]);
        assert_eq!(judged(&[four, given], &written), "");
        // The key was removed from the inventory: the value from the broker's start applies again.
        let gone = desired_config(&[(IO_THREADS, "6")], &[(IO_THREADS, "4")], &[]);
        assert_eq!(
            judged(&[four, given], &gone),
            "delete num.io.threads 6 -> 4"
        );
        // The broker was started with a value that the new file no longer sets: use the default.
        let six = (IO_THREADS, ConfigSource::File, "6");
        let none = desired_config(&[(IO_THREADS, "6")], &[], &[]);
        assert_eq!(judged(&[six], &none), "set num.io.threads 6 -> 8");
    }

    #[test]
    fn override_is_deleted_once_broker_started_with_same_value() {
        let started = [
            (IO_THREADS, ConfigSource::File, "6"),
            (IO_THREADS, ConfigSource::Broker, "6"),
        ];
        let same = desired_config(&[(IO_THREADS, "6")], &[(IO_THREADS, "6")], &[IO_THREADS]);
        let again = "delete num.io.threads 6 is taken from its file again";
        assert_eq!(judged(&started, &same), again);
        assert!(decide_changes(&broker(&started), &same).left);
    }

    #[test]
    fn foreign_override_is_kept_unless_inventory_sets_key() {
        let theirs = [
            (IO_THREADS, ConfigSource::File, "4"),
            (IO_THREADS, ConfigSource::Broker, "9"),
        ];
        let unsaid = desired_config(&[(IO_THREADS, "4")], &[(IO_THREADS, "4")], &[]);
        assert_eq!(judged(&theirs, &unsaid), "");
        assert!(!decide_changes(&broker(&theirs), &unsaid).left);
        let said = desired_config(&[(IO_THREADS, "4")], &[(IO_THREADS, "4")], &[IO_THREADS]);
        let judged_said = decide_changes(&broker(&theirs), &said);
        assert_eq!(
            describe_changes(&judged_said),
            "delete num.io.threads 9 -> 4"
        );
        assert!(judged_said.alter[0].is_restart_useless);
        // The same holds for a foreign cluster-wide default, which a per-broker value overrides.
        let all = [
            (IO_THREADS, ConfigSource::File, "4"),
            (IO_THREADS, ConfigSource::AllBrokers, "9"),
        ];
        assert_eq!(judged(&all, &unsaid), "");
        assert_eq!(judged(&all, &said), "set num.io.threads 9 -> 4");
    }

    #[test]
    fn static_key_is_converted_to_its_dynamic_synonym() {
        let week = ("log.retention.hours", ConfigSource::File, "168");
        let day = desired_config(
            &[("log.retention.hours", "168")],
            &[("log.retention.hours", "24")],
            &["log.retention.hours"],
        );
        let text = "set log.retention.ms 604800000 -> 86400000";
        assert_eq!(judged(&[week], &day), text);
        let given = ("log.retention.ms", ConfigSource::Broker, "86400000");
        assert_eq!(judged(&[week, given], &day), "");
        // The key with the finer unit wins, and a negative value means forever.
        let both = [("log.retention.hours", "-1"), ("log.retention.ms", "5")];
        assert_eq!(
            judged(&[week], &desired_config(&[], &both, &["log.retention.ms"])),
            "set log.retention.ms 604800000 -> 5"
        );
        assert_eq!(
            judged(
                &[week],
                &desired_config(&[], &both[..1], &["log.retention.hours"])
            ),
            "set log.retention.ms 604800000 -> -1"
        );
    }

    #[test]
    fn change_that_cannot_be_applied_live_needs_restart() {
        let mut broker = broker(&[(IO_THREADS, ConfigSource::File, "4")]);
        broker.get_mut(IO_THREADS).unwrap().is_dynamic = false;
        let more = desired_config(&[(IO_THREADS, "4")], &[(IO_THREADS, "6")], &[IO_THREADS]);
        assert_eq!(decide_changes(&broker, &more).not, [IO_THREADS]);
        // The key has no default that could be set as an override.
        let file = ("message.max.bytes", ConfigSource::File, "9");
        let none = desired_config(&[("message.max.bytes", "9")], &[], &[]);
        let judged = decide_changes(&self::broker(&[file]), &none);
        assert_eq!(judged.not, ["message.max.bytes"]);
    }

    #[test]
    fn large_change_is_split_into_doubling_or_halving_steps() {
        let alter = |end: &str| SettingAlteration {
            key: IO_THREADS.to_owned(),
            from: String::new(),
            to: None,
            end: end.to_owned(),
            is_restart_useless: true,
        };
        let way = |from: &str, end: &str| {
            let next = |now: &String| alter(end).next_value(now);
            std::iter::successors(Some(from.to_owned()), next).collect::<Vec<_>>()
        };
        assert_eq!(way("3", "20"), ["3", "6", "12", "20"]);
        assert_eq!(way("20", "4"), ["20", "10", "5", "4"]);
        assert_eq!(alter("x").next_value("3"), None);
        assert_eq!(alter("20").next_value("-1"), None);
        assert_eq!(alter("-1").next_value("20"), None);
    }
}
