//! Numbered records that flow through a job, written and read by `kcat`.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::wait_until;
use crate::support::harness::record_command;

/// How many records are written in all.
const RECORD_COUNT: usize = 100_000;

/// A record that the job wrote, as `NUMBER,VERSION`, and when the reader got it.
struct Arrival {
    number: usize,
    version: String,
    time: Instant,
}

/// A writer of 50 records a second to the topic `numbers`, and a reader of committed records from
/// `copies`.
pub struct NumberStream {
    clients: [Child; 2],
    written: Arc<AtomicUsize>,
    is_ending: Arc<AtomicBool>,
    arrivals: Arc<Mutex<Vec<Arrival>>>,
}

impl NumberStream {
    /// Starts both clients.
    pub fn start() -> Self {
        let mut writer =
            start_kcat("-P -t numbers -X enable.idempotence=true -X message.timeout.ms=0");
        let mut reader =
            start_kcat("-C -u -q -o beginning -t copies -X isolation.level=read_committed");
        let (mut input, output) = (writer.stdin.take().unwrap(), reader.stdout.take().unwrap());
        let stream = Self {
            clients: [writer, reader],
            written: Arc::default(),
            is_ending: Arc::default(),
            arrivals: Arc::default(),
        };

        let (written, is_ending, arrivals) = (
            stream.written.clone(),
            stream.is_ending.clone(),
            stream.arrivals.clone(),
        );

        std::thread::spawn(move || {
            // The zeros fill the buffer of kcat's input sooner.
            for number in
                (0..RECORD_COUNT).take_while(|number| writeln!(input, "{number:040}").is_ok())
            {
                written.store(number, Ordering::Relaxed);
                if !is_ending.load(Ordering::Relaxed) {
                    std::thread::sleep(Duration::from_millis(20));
                }
            }
        });

        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let (number, version) = line.split_once(',').unwrap();
                arrivals.lock().unwrap().push(Arrival {
                    number: number.parse().unwrap(),
                    version: version.to_owned(),
                    time: Instant::now(),
                });
            }
        });
        stream
    }

    /// Waits for a record that is written after this call, and checks that this version of the job
    /// copied it.
    pub fn assert_flow(&self, version: &str) {
        let written = self.written.load(Ordering::Relaxed);
        wait_until("a new record arrives", || {
            self.arrivals
                .lock()
                .unwrap()
                .last()
                .is_some_and(|last| last.number > written)
        });
        assert_eq!(
            self.arrivals.lock().unwrap().last().unwrap().version,
            version
        );
    }

    /// Returns the longest time between two records, among those that arrived after `since`.
    pub fn longest_pause(&self, since: Instant) -> Duration {
        let arrivals = self.arrivals.lock().unwrap();
        let pairs = arrivals.windows(2).filter(|pair| pair[1].time > since);
        pairs
            .map(|pair| pair[1].time - pair[0].time)
            .max()
            .unwrap_or_default()
    }

    /// Writes the remaining records at full speed, waits until none is missing, and returns the
    /// number of duplicates.
    pub fn finish_and_count_duplicates(&self) -> usize {
        self.is_ending.store(true, Ordering::Relaxed);
        wait_until("no record is missing", || {
            let numbers: BTreeSet<usize> = self
                .arrivals
                .lock()
                .unwrap()
                .iter()
                .map(|arrival| arrival.number)
                .collect();
            numbers.len() == RECORD_COUNT
        });
        self.arrivals.lock().unwrap().len() - RECORD_COUNT
    }
}

impl Drop for NumberStream {
    fn drop(&mut self) {
        for client in &mut self.clients {
            let _ = client.kill();
            let _ = client.wait();
        }
    }
}

/// Starts `kcat` for the lab's brokers, so that it outlasts their failures.
fn start_kcat(options: &str) -> Child {
    let common = "-E -b 10.77.0.3,10.77.0.4,10.77.0.5 -X socket.timeout.ms=10000 -X topic.metadata.refresh.interval.ms=3000";
    let mut kcat = Command::new("kcat")
        .args(common.split(' ').chain(options.split(' ')))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("kcat is installed");

    // Tells a client that has given up from a job that has stalled.
    let errors = BufReader::new(kcat.stderr.take().unwrap());
    std::thread::spawn(move || {
        for line in errors.lines().map_while(Result::ok) {
            record_command(&format!("# kcat: {line}"), false);
        }
    });
    kcat
}
