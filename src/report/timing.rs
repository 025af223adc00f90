//! Where a run's time went: its phases and the plan's waves, as bars on one scale.

use std::collections::BTreeMap;

use serde::Serialize;

use sdtd_model::event::{Event, EventKind};

use super::style::{faint, format_duration, pad_right, remove_control_characters};

/// The width of the timing bars, in characters.
const BAR_WIDTH: u64 = 40;

/// The time that a phase or a wave of a run took.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PhaseTiming {
    /// The phase, or the wave's title.
    pub what: String,
    /// Whether this row is a wave of the preceding phase.
    pub wave: bool,
    /// The start time, in milliseconds since the run began.
    pub from_ms: u64,
    /// The end time; if the run was interrupted, the time of the last event.
    pub to_ms: u64,
    /// Whether the phase or wave is on the run's critical path; always true for phases.
    pub critical: bool,
    /// The host whose steps took longest, with their duration.
    pub slowest: Option<(String, u64)>,
}

/// Computes the timings of a run from its events. The first phase is `connect`, and each phase is
/// followed by its waves.
#[must_use]
pub fn phase_timings(events: &[Event]) -> Vec<PhaseTiming> {
    let end = events.last().map_or(0, |event| event.at_ms);
    let mut rows: Vec<PhaseTiming> = vec![phase_timing("connect", 0, end)];
    let mut hosts: BTreeMap<(String, String), u64> = BTreeMap::new();
    let mut needs: BTreeMap<&str, &[String]> = BTreeMap::new();

    for event in events {
        let at = event.at_ms;
        match &event.kind {
            EventKind::Phase { name } => {
                if let Some(phase) = rows.iter_mut().rev().find(|row| !row.wave) {
                    phase.to_ms = at;
                }
                rows.push(phase_timing(name.as_str(), at, end));
            }
            EventKind::WaveStarted {
                wave, needs: of, ..
            } => {
                needs.insert(wave, of);
                rows.push(wave_timing(wave, at, end));
            }
            EventKind::WaveFinished { wave, .. } => {
                if let Some(wave_row) = rows.iter_mut().find(|row| row.wave && &row.what == wave) {
                    wave_row.to_ms = at;
                }
            }
            EventKind::StepFinished {
                wave,
                host,
                took_ms,
                ..
            } => *hosts.entry((wave.clone(), host.to_string())).or_default() += took_ms,
            _ => {}
        }
    }

    for ((wave, host), ms) in hosts {
        let of_wave = |row: &&mut PhaseTiming| row.wave && row.what == wave;
        if let Some(wave_row) = rows.iter_mut().find(of_wave)
            && wave_row
                .slowest
                .as_ref()
                .is_none_or(|(_, longest_ms)| ms > *longest_ms)
        {
            wave_row.slowest = Some((host, ms));
        }
    }

    mark_critical_path(&mut rows, &needs);
    rows
}

/// Marks as critical the wave that ended last, then repeatedly the last to end of its dependencies
/// in `needs`.
fn mark_critical_path(rows: &mut [PhaseTiming], needs: &BTreeMap<&str, &[String]>) {
    let find_last_wave = |rows: &[PhaseTiming], of: &dyn Fn(&PhaseTiming) -> bool| {
        let waves = rows
            .iter()
            .enumerate()
            .filter(|(_, row)| row.wave && of(row));
        waves.max_by_key(|(_, row)| row.to_ms).map(|(at, _)| at)
    };

    let mut next = find_last_wave(rows, &|_| true);
    while let Some(at) = next {
        rows[at].critical = true;
        let waited = needs
            .get(rows[at].what.as_str())
            .copied()
            .unwrap_or_default();
        next = find_last_wave(rows, &|row| !row.critical && waited.contains(&row.what));
    }
}

fn phase_timing(name: &str, from_ms: u64, to_ms: u64) -> PhaseTiming {
    PhaseTiming {
        what: name.to_owned(),
        wave: false,
        from_ms,
        to_ms,
        critical: true,
        slowest: None,
    }
}

fn wave_timing(title: &str, from_ms: u64, to_ms: u64) -> PhaseTiming {
    PhaseTiming {
        wave: true,
        critical: false,
        ..phase_timing(title, from_ms, to_ms)
    }
}

/// Formats a timeline with a line for each phase and wave: its duration, its bar, and its slowest
/// host.
#[must_use]
pub fn timing_lines(rows: &[PhaseTiming]) -> Vec<String> {
    let end = rows.iter().map(|row| row.to_ms).max().unwrap_or(0).max(1);
    let indented_name = |row: &PhaseTiming| {
        let indent = if row.wave { "  " } else { "" };
        format!("{indent}{}", remove_control_characters(&row.what))
    };
    let width = rows
        .iter()
        .map(|row| indented_name(row).chars().count())
        .max()
        .unwrap_or(0);

    let column_at = |ms: u64| usize::try_from(ms * BAR_WIDTH / end).unwrap_or(0);
    let mut lines = Vec::new();
    for row in rows {
        let from = column_at(row.from_ms);
        let to = column_at(row.to_ms);
        let fill = if row.critical { "█" } else { "░" };
        let bar = format!("{}{}", " ".repeat(from), fill.repeat((to - from).max(1)));
        let slowest = row
            .slowest
            .as_ref()
            .map(|(host, ms)| format!("{host} {}", format_duration(*ms)));
        let line = format!(
            "{}  {:>7}  {}  {}",
            pad_right(&indented_name(row), width),
            format_duration(row.to_ms.saturating_sub(row.from_ms)),
            pad_right(&bar, column_at(end) + 1),
            faint(&slowest.unwrap_or_default()),
        );
        lines.push(line.trim_end().to_owned());
    }

    if rows.iter().any(|row| !row.critical) {
        lines.push(faint("█ critical path   ░ done in parallel"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use sdtd_model::event::RunPhase;
    use sdtd_model::event::{Outcome, SCHEMA_VERSION};

    #[test]
    fn timeline_nests_waves_under_phases_and_marks_critical_path() {
        let phase = |name| EventKind::Phase { name };
        let step = |host: &str, took_ms| EventKind::StepFinished {
            next: None,
            wave: "start".to_owned(),
            host: host.parse().unwrap(),
            step: "s".to_owned(),
            outcome: Outcome::Changed,
            took_ms,
        };
        let began = EventKind::WaveStarted {
            wave: "start".to_owned(),
            batches: 2,
            needs: vec!["send".to_owned(), "aside".to_owned()],
        };
        let ended = EventKind::WaveFinished {
            wave: "start".to_owned(),
            outcome: Outcome::Changed,
        };
        let [sent, aside] = ["send", "aside"].map(|wave| {
            let (wave, batches, needs) = (wave.to_owned(), 1, Vec::new());
            EventKind::WaveStarted {
                wave,
                batches,
                needs,
            }
        });
        let over = |wave: &str| EventKind::WaveFinished {
            wave: wave.to_owned(),
            outcome: Outcome::Changed,
        };
        let at = [
            (50, phase(RunPhase::Facts)),
            (100, phase(RunPhase::Apply)),
            (100, sent),
            (100, aside),
            (200, over("aside")),
            (300, over("send")),
            (310, began),
            (400, step("a", 40)),
            (450, step("b", 90)),
            (500, ended),
            (600, phase(RunPhase::Verify)),
            (
                1000,
                EventKind::Note {
                    text: "last".to_owned(),
                },
            ),
        ];
        let events: Vec<Event> = at
            .into_iter()
            .map(|(at_ms, kind)| Event {
                v: SCHEMA_VERSION,
                at_ms,
                kind,
            })
            .collect();
        let shown = timing_lines(&phase_timings(&events)).join("\n");
        let shown = anstream::adapter::strip_str(&shown).to_string();
        let wanted = [
            "connect     50ms  ██",
            "facts       50ms    ██",
            "apply      500ms      ████████████████████",
            "  send     200ms      ████████",
            "  aside    100ms      ░░░░",
            "  start    190ms              ████████                       b 90ms",
            "verify     400ms                          ████████████████",
            "█ critical path   ░ done in parallel",
        ];
        assert_eq!(shown, wanted.join("\n"));
    }
}
