//! Checks that sdtd never stops a ZooKeeper voter while another voter is unavailable.
//!
//! Every server is polled every 200 ms. The results are merged with the stops and starts in the
//! hosts' journals, and [`find_unsafe_stops`] checks that timeline.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use sdtd_model::event::{EventKind, Outcome};

use super::{HOSTS, Lab, address};
use crate::support::cli::Cli;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
/// The age, in microseconds, after which a server's last poll result is stale.
const STALE_AFTER_MICROS: u64 = 2_000_000;
const UNIT: &str = "zookeeper-server";
/// The journal's message ids for a unit that is stopping, and one that has started
/// (sd-messages(3)).
const UNIT_STOPPING_ID: &str = "de5b426a63be47a7b6ac3eaac82e2f6f";
const UNIT_STARTED_ID: &str = "39f53479d3a045ac8e11786248231fbf";

/// A server's level of availability. A test names the minimum level that all other voters must
/// have when a voter is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuorumExpectation {
    /// The server does not respond.
    Nothing,
    /// The server responds, but has no quorum and serves no clients.
    Waits,
    /// The server is a leader, a follower or standalone.
    Serves,
}

/// A change of a server's unit, or the result of a poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerEvent {
    /// The server's unit began to stop, possibly for a restart.
    Stopped,
    /// The server's unit was started.
    Started,
    /// The result of a poll that was sent at the time `asked`.
    Polled {
        asked: u64,
        state: QuorumExpectation,
    },
}

/// An event on the timeline. `at` is in microseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub at: u64,
    pub host: String,
    pub event: ServerEvent,
}

/// What is known of a server at a moment.
struct ServerState {
    state: QuorumExpectation,
    since: u64,
    /// When the server's last poll completed, and when its unit was last stopped or started.
    heard: u64,
    changed: u64,
    stopped: bool,
    is_voter: bool,
}

impl ServerState {
    fn record_poll(&mut self, at: u64, asked: u64, state: QuorumExpectation) {
        self.heard = at;
        // A poll that was sent before the last stop or start may describe the previous process.
        if self.stopped || asked < self.changed {
            return;
        }
        self.is_voter |= state == QuorumExpectation::Serves;
        self.set_state(at, state);
    }

    fn set_state(&mut self, at: u64, state: QuorumExpectation) {
        if self.state != state {
            (self.state, self.since) = (state, at);
        }
    }

    /// Returns why this voter counts as unavailable, if it does.
    fn why_unavailable(&self, at: u64, required: QuorumExpectation) -> Option<String> {
        let ms = |since: u64| (at - since) / 1000;
        if !self.is_voter {
            None
        } else if self.state < required {
            Some(format!("was {:?} for {} ms", self.state, ms(self.since)))
        } else if at - self.heard > STALE_AFTER_MICROS {
            Some(format!("was not asked for {} ms", ms(self.heard)))
        } else {
            None
        }
    }
}

/// Formats the timeline for a failure message. A poll is only shown if its result has changed.
pub fn format_timeline(entries: &[Entry]) -> String {
    let (mut entries, mut last) = (entries.to_vec(), BTreeMap::new());
    entries.sort_by_key(|entry| entry.at);
    let began = entries.first().map_or(0, |entry| entry.at);
    let ms = |at: u64| at.saturating_sub(began) / 1000;

    let mut lines = Vec::new();
    for Entry { at, host, event } in entries {
        match event {
            ServerEvent::Polled { state, .. } if last.get(&host) == Some(&state) => continue,
            ServerEvent::Polled { asked, state } => {
                lines.push(format!(
                    "{} {host} {state:?}, asked at {}",
                    ms(at),
                    ms(asked)
                ));
                last.insert(host, state);
            }
            change => lines.push(format!("{} {host} {change:?}", ms(at))),
        }
    }
    lines.join("\n")
}

/// Describes each stop of a voter while another voter was below the `required` state, or had not
/// been polled recently.
///
/// A server counts as a voter from when it first serves until it is stopped for the last time.
pub fn find_unsafe_stops(entries: &[Entry], required: QuorumExpectation) -> Vec<String> {
    let mut entries = entries.to_vec();
    entries.sort_by_key(|entry| entry.at);

    let mut servers = BTreeMap::<&str, ServerState>::new();
    let mut violations = Vec::new();
    for (n, Entry { at, host, event }) in entries.iter().enumerate() {
        let new = ServerState {
            state: QuorumExpectation::Nothing,
            since: *at,
            heard: *at,
            changed: 0,
            stopped: false,
            is_voter: false,
        };
        let mut server = servers.remove(host.as_str()).unwrap_or(new);

        match event {
            ServerEvent::Polled { asked, state } => server.record_poll(*at, *asked, *state),
            ServerEvent::Started => (server.stopped, server.changed) = (false, *at),
            ServerEvent::Stopped => {
                // Stopping a server that does not respond can't harm the quorum.
                if server.is_voter && server.state > QuorumExpectation::Nothing {
                    let others = servers.iter();
                    let unavailable = others.filter_map(|(other, state)| {
                        let why = state.why_unavailable(*at, required)?;
                        if !state.stopped
                            && is_up_at_next_poll(&entries[n..], (other, *at), required)
                        {
                            return None;
                        }
                        Some(format!("{host} was stopped while {other} {why}"))
                    });
                    violations.extend(unavailable);
                }

                (server.stopped, server.changed) = (true, *at);
                server.set_state(*at, QuorumExpectation::Nothing);
                let starts =
                    |later: &Entry| later.host == *host && later.event == ServerEvent::Started;
                server.is_voter &= entries[n..].iter().any(starts);
            }
        }
        servers.insert(host, server);
    }
    violations
}

/// Whether the next poll of a server, if it came on time, shows that it is up.
///
/// sdtd may see a server come up before we do. Our next poll may also have to wait for the previous
/// one to time out.
fn is_up_at_next_poll(
    later: &[Entry],
    (host, at): (&str, u64),
    required: QuorumExpectation,
) -> bool {
    let due = at + u64::try_from((POLL_INTERVAL + POLL_TIMEOUT).as_micros()).unwrap_or_default();
    let polls = later.iter().filter(|entry| entry.host == host);
    let mut polls = polls.filter_map(|entry| match entry.event {
        ServerEvent::Polled { asked, state } => Some((asked, state >= required)),
        _ => None,
    });
    let next = polls.find(|(asked, up)| *asked >= at || *up);
    next.is_some_and(|(asked, up)| up && asked <= due)
}

/// The threads that poll all servers.
pub struct QuorumWatch {
    began: u64,
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Vec<Entry>>>,
}

fn now_micros() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let micros = since.unwrap().as_micros();
    u64::try_from(micros).unwrap()
}

impl QuorumWatch {
    pub fn start() -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let each = |host: &'static str| {
            let stop = Arc::clone(&stop);
            std::thread::spawn(move || poll_until_stopped(host, &stop))
        };
        Self {
            began: now_micros(),
            threads: HOSTS.into_iter().map(each).collect(),
            stop,
        }
    }

    /// Stops polling, and returns the polls together with the stops and starts from the hosts'
    /// journals. Fails unless the number of stops agrees with sdtd's run logs.
    pub fn stop(self, lab: &Lab, cli: &Cli) -> Vec<Entry> {
        self.stop.store(true, Ordering::SeqCst);
        let each = self.threads.into_iter();
        let polls = each.flat_map(|t| t.join().unwrap());
        let mut all: Vec<Entry> = polls.collect();

        for host in HOSTS {
            let unit_events = read_unit_events(lab, host, self.began);
            let stops = unit_events
                .iter()
                .filter(|e| e.event == ServerEvent::Stopped)
                .count();
            let (least, most) = count_logged_stops(cli, host, self.began);
            assert!(
                (least..=most).contains(&stops),
                "{host}: {stops} stops, but the run logs account for {least} to {most}"
            );
            all.extend(unit_events);
        }
        all
    }
}

fn poll_until_stopped(host: &'static str, stop: &AtomicBool) -> Vec<Entry> {
    let mut all = Vec::new();
    while !stop.load(Ordering::SeqCst) {
        let (asked, began) = (now_micros(), Instant::now());
        let state = poll_server(host);
        all.push(Entry {
            at: now_micros(),
            host: host.to_owned(),
            event: ServerEvent::Polled { asked, state },
        });
        std::thread::sleep(POLL_INTERVAL.saturating_sub(began.elapsed()));
    }
    all
}

fn poll_server(host: &str) -> QuorumExpectation {
    let request_status = || -> std::io::Result<String> {
        let at: SocketAddr = format!("{}:2181", address(host)).parse().unwrap();
        let mut stream = TcpStream::connect_timeout(&at, POLL_TIMEOUT)?;
        stream.set_read_timeout(Some(POLL_TIMEOUT))?;
        stream.write_all(b"srvr")?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        Ok(text)
    };
    match request_status() {
        Ok(text) if text.contains("\nMode: ") => QuorumExpectation::Serves,
        Ok(text) if !text.is_empty() => QuorumExpectation::Waits,
        _ => QuorumExpectation::Nothing,
    }
}

/// Reads the stops and starts of a host's unit from its journal.
fn read_unit_events(lab: &Lab, host: &str, since: u64) -> Vec<Entry> {
    let seconds = since / 1_000_000;
    let journal = lab.on(host, &format!(
        "journalctl -q -o json --output-fields=MESSAGE_ID,UNIT --since @{seconds} MESSAGE_ID={UNIT_STOPPING_ID} + MESSAGE_ID={UNIT_STARTED_ID}"
    ));

    let entry = |line: &str| {
        let value: serde_json::Value = serde_json::from_str(line).unwrap();
        let at = value["__REALTIME_TIMESTAMP"].as_str()?.parse().ok()?;
        let ours = value["UNIT"] == format!("{UNIT}.service") && at >= since;
        let event = if value["MESSAGE_ID"] == UNIT_STOPPING_ID {
            ServerEvent::Stopped
        } else {
            ServerEvent::Started
        };
        let host = host.to_owned();
        ours.then_some(Entry { at, host, event })
    };
    journal.lines().filter_map(entry).collect()
}

/// Returns the lowest and highest number of stops on a host that sdtd's run logs account for. They
/// differ because a killed run does not log the step that it had begun.
fn count_logged_stops(cli: &Cli, host: &str, since: u64) -> (usize, usize) {
    let (mut least, mut most) = (0, 0);
    let runs = sdtd::report::list_logs(&cli.path("state").join("lab")).unwrap();
    for run in runs {
        let events = sdtd::report::read_log(&run).unwrap();
        let is_old = |kind: &EventKind| matches!(kind, EventKind::RunStarted { time, .. } if *time < since / 1_000_000);
        if events.iter().any(|event| is_old(&event.kind)) {
            continue;
        }

        let mut open = 0;
        for event in events {
            match event.kind {
                EventKind::BatchStarted {
                    host: event_host, ..
                } if event_host.as_str() == host => open = 1,
                EventKind::StepFinished {
                    host: event_host,
                    step,
                    outcome,
                    ..
                } if event_host.as_str() == host => {
                    let stops = ["stop", "restart"].map(|word| format!("{word} {UNIT}"));
                    if stops.contains(&step) {
                        least += usize::from(outcome == Outcome::Changed);
                        most += 1;
                        open = 0;
                    }
                }
                EventKind::WaveFinished { .. } => open = 0,
                _ => {}
            }
        }

        // A batch that was in progress when the run was killed.
        most += open;
    }
    (least, most)
}

#[cfg(test)]
#[allow(
    unused_imports,
    reason = "the binary `cases` leaves out `#[test]` functions"
)]
mod tests {
    use super::*;
    use QuorumExpectation::{Nothing, Serves, Waits};

    /// Builds a timeline in which three servers serve, followed by these events. Times are in ms.
    fn build_timeline(then: &[(u64, &str, ServerEvent)]) -> Vec<Entry> {
        let entry = |(ms, host, event): (u64, &str, ServerEvent)| Entry {
            at: ms * 1000,
            host: host.to_owned(),
            event,
        };
        let first = ["a", "b", "c"].map(|host| (10, host, polled(9, Serves)));
        first
            .into_iter()
            .chain(then.iter().cloned())
            .map(entry)
            .collect()
    }

    fn polled(asked: u64, state: QuorumExpectation) -> ServerEvent {
        let asked = asked * 1000;
        ServerEvent::Polled { asked, state }
    }

    #[test]
    fn stopping_one_server_at_a_time_is_safe() {
        let good = build_timeline(&[
            (100, "a", ServerEvent::Stopped),
            (150, "a", ServerEvent::Started),
            (300, "a", polled(250, Waits)),
            (500, "a", polled(450, Serves)),
            (600, "b", ServerEvent::Stopped),
        ]);
        assert_eq!(find_unsafe_stops(&good, Serves), Vec::<String>::new());
    }

    #[test]
    fn stopping_a_second_voter_is_reported() {
        let bad = build_timeline(&[
            (100, "a", ServerEvent::Stopped),
            (400, "b", ServerEvent::Stopped),
        ]);
        // A server that never starts again is no longer a voter, so this one must start again.
        let bad = [bad, build_timeline(&[(900, "a", ServerEvent::Started)])].concat();
        for required in [Waits, Serves] {
            let violations = find_unsafe_stops(&bad, required);
            assert_eq!(violations, ["b was stopped while a was Nothing for 300 ms"]);
        }
    }

    #[test]
    fn a_server_without_quorum_is_unavailable_only_if_serving_is_required() {
        let early = build_timeline(&[
            (100, "a", ServerEvent::Stopped),
            (150, "a", ServerEvent::Started),
            (300, "a", polled(250, Waits)),
            (400, "b", ServerEvent::Stopped),
        ]);
        assert_eq!(find_unsafe_stops(&early, Waits), Vec::<String>::new());
        let violations = find_unsafe_stops(&early, Serves);
        assert_eq!(violations, ["b was stopped while a was Waits for 100 ms"]);
    }

    #[test]
    fn a_crash_before_a_stop_is_reported_and_a_crash_after_it_is_not() {
        // Server `a` comes back later, but the first poll after the stop still finds it down.
        let died = build_timeline(&[
            (200, "a", polled(190, Nothing)),
            (300, "b", ServerEvent::Stopped),
            (420, "a", polled(410, Nothing)),
            (630, "a", polled(620, Serves)),
        ]);
        let violations = find_unsafe_stops(&died, Waits);
        assert_eq!(violations, ["b was stopped while a was Nothing for 100 ms"]);
        let dies = build_timeline(&[
            (300, "b", ServerEvent::Stopped),
            (400, "a", polled(390, Nothing)),
        ]);
        assert_eq!(find_unsafe_stops(&dies, Serves), Vec::<String>::new());
    }

    #[test]
    fn joining_and_removed_servers_are_not_voters() {
        let members = build_timeline(&[
            (100, "d", ServerEvent::Started),
            (200, "d", polled(150, Waits)),
            (300, "a", ServerEvent::Stopped),
            (350, "a", ServerEvent::Started),
            (500, "a", polled(450, Serves)),
            (600, "c", ServerEvent::Stopped),
            (700, "b", ServerEvent::Stopped),
        ]);
        assert_eq!(find_unsafe_stops(&members, Serves), Vec::<String>::new());
    }

    #[test]
    fn stale_or_missing_poll_counts_as_unavailable() {
        let late = build_timeline(&[
            (100, "a", ServerEvent::Stopped),
            (150, "a", ServerEvent::Started),
            (300, "a", polled(140, Serves)),
            (400, "b", ServerEvent::Stopped),
        ]);
        let violations = find_unsafe_stops(&late, Serves);
        assert_eq!(violations, ["b was stopped while a was Nothing for 300 ms"]);
        let violations =
            find_unsafe_stops(&build_timeline(&[(5000, "b", ServerEvent::Stopped)]), Waits);
        assert_eq!(
            violations,
            [
                "b was stopped while a was not asked for 4990 ms",
                "b was stopped while c was not asked for 4990 ms"
            ]
        );
    }
}
