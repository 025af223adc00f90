//! The vote on the lists of data folders that have held data (`desired/initialized_data.rs`).

use std::collections::BTreeSet;

use sdtd_facts::Facts;
use sdtd_inventory::Cluster;
use sdtd_model::id::InstanceId;

use crate::desired::initialized_data::{InitializedData, instance_of_line};
use crate::hosts::current_instances::{current_instance, line_with_current_instance};
use crate::hosts::paths::HostPaths;

use super::files::StateFile;
use super::majority::{Electorate, Verdict};
use super::shared::{SharedState, current_placement};

impl StateFile for InitializedData {
    const NAME: &str = "held";

    fn parse(text: &str) -> Option<Self> {
        let intact = Self::salvage(text);
        let is_whole = text.split_inclusive('\n').all(|line| {
            line.strip_suffix('\n')
                .is_some_and(|line| intact.0.contains(line))
        });
        is_whole.then_some(intact)
    }

    fn to_text(&self) -> String {
        self.0.iter().map(|line| format!("{line}\n")).collect()
    }
}

/// Returns the agreed list, in which renamed and replaced hosts have their present names; and its
/// instances under the names that the lists have.
pub(super) fn agree_on_data(
    cluster: &Cluster,
    facts: &Facts,
    shared: Option<&SharedState>,
) -> (InitializedData, BTreeSet<InstanceId>) {
    let electorate = Electorate::new(cluster, facts, |host, own| {
        let paths = HostPaths::new(cluster, host);
        own.record.is_some() || InitializedData::text_on(&paths, own).is_some()
    });
    let present = agreed_lines(&electorate, shared, |line| {
        line_with_current_instance(cluster, line)
    });
    let listed = agreed_lines(&electorate, shared, str::to_owned);
    let instances = listed.iter().filter_map(|line| instance_of_line(line));
    (InitializedData(present), instances.collect())
}

/// Returns the lines that the hosts agree on, after `rewrite` has been applied to each.
///
/// A list that is missing, empty or damaged may have lost lines, so it votes against none. Without
/// a verdict, a line stays as long as its instance is recorded: it only keeps an empty instance from
/// starting.
fn agreed_lines(
    electorate: &Electorate<'_>,
    shared: Option<&SharedState>,
    rewrite: impl Fn(&str) -> String,
) -> BTreeSet<String> {
    let Electorate {
        cluster, majority, ..
    } = *electorate;
    let lines_of = |text| {
        InitializedData::salvage(text)
            .0
            .iter()
            .map(|line| rewrite(line))
            .collect()
    };
    let texts = electorate.texts_of::<InitializedData>().flatten();
    let texts: Vec<&str> = texts.filter(|text| !text.is_empty()).collect();
    if let Verdict::Agreed(text) = majority.decide(texts.iter().copied()) {
        return lines_of(text);
    }

    let lists = texts
        .iter()
        .map(|text| (lines_of(text), InitializedData::parse(text).is_none()));
    let lists: Vec<(BTreeSet<String>, bool)> = lists.collect();
    let recorded = shared.map(|shared| current_placement(cluster, &shared.placement));

    let mut lines: BTreeSet<&String> = lists.iter().flat_map(|(lines, _)| lines).collect();
    lines.retain(|line| {
        let votes = lists.iter().filter_map(|(lines, is_damaged)| {
            Some(lines.contains(*line)).filter(|has_line| *has_line || !is_damaged)
        });
        majority.decide(votes).agreed().unwrap_or_else(|| {
            let id = instance_of_line(line).map(|id| current_instance(cluster, &id));
            (recorded.as_ref().zip(id)).is_none_or(|(recorded, id)| recorded.contains_key(&id))
        })
    });
    lines.into_iter().cloned().collect()
}
