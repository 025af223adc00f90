//! Runs a steady load while a test changes or breaks a cluster, and then checks that no message was
//! lost.
//!
//! ```text
//! let mut load = Load::start(&cli, &inventory, "roll");
//! load.mark_begin();
//! cli.deploy(&changed).assert_success();  // the fault, or the change
//! load.mark_end();
//! let verdict = load.finish();            // every replica has every acknowledged message
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use sdtd_driver::drill::LoadVerdict;
use sdtd_driver::drill::record::{LoadRecordEntry, LoadRecordHeader};

use super::cli::{Cli, CommandOutput, RunningCommand, path_str};

/// The load's total rate, in messages per second.
const MESSAGES_PER_SECOND: &str = "200";
const PARTITIONS: &str = "6";
/// How many messages each partition must acknowledge before, during and after the fault.
const MIN_ACKS: usize = 20;
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(150);
/// The seconds that a load may take to stop, since it waits for messages in flight.
const STOP_TIMEOUT: u64 = 200;

/// A running `sdtd drill load`.
pub struct Load<'a> {
    cli: &'a Cli,
    /// The test's inventory. It may change, so it is read again for each check.
    inventory: PathBuf,
    record: PathBuf,
    /// How many bytes of the record have been read.
    read_offset: u64,
    partitions: i32,
    /// The partition and time of each acknowledgement.
    acks: Vec<(i32, u64)>,
    running: Option<RunningCommand>,
    from: Option<u64>,
    to: Option<u64>,
}

/// How long writes may pause on an idle machine while instances restart one at a time, in ms.
pub const ROLL_PAUSE_MS: u64 = 5_000;
/// How long writes may pause if an instance has died or has no peer:
/// `zookeeper.session.timeout.ms`.
pub const SESSION_TIMEOUT_MS: u64 = 18_000;

/// Returns the factor by which a pause may exceed its limit, since the machine may be busy.
/// `SDTD_LAB_SLACK=1` applies the limits exactly.
pub fn slack() -> u64 {
    let text = std::env::var("SDTD_LAB_SLACK");
    text.map_or(3, |text| text.parse().expect("SDTD_LAB_SLACK is a number"))
}

/// Fails if a pause of writes exceeds the limit times [`slack`]. Both are in milliseconds.
pub fn assert_pause_within(pause: u64, limit: u64) {
    let most = slack() * limit;
    assert!(
        pause <= most,
        "writes paused {pause} ms; the limit is {most} ms"
    );
}

/// A time without any acknowledgement on a partition.
#[derive(Debug, Clone, Copy, Default)]
pub struct Pause {
    pub ms: u64,
    pub partition: i32,
    /// The milliseconds from the start of the fault to the start of the pause.
    pub after: u64,
}

/// Returns the time as the load records it: milliseconds since 1970.
pub fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    u64::try_from(since.as_millis()).unwrap()
}

/// Writes a copy of the inventory that allows drills, and returns its path.
fn write_drill_inventory(cli: &Cli, inventory: &Path) -> PathBuf {
    let text = std::fs::read_to_string(inventory).unwrap();
    let name = inventory.file_name().unwrap().to_string_lossy();
    let key = "drills: allowed\n";
    let extra = if text.contains(key) { "" } else { key };
    cli.write(&format!("drill-{name}"), &format!("{extra}{text}"))
}

impl<'a> Load<'a> {
    /// Starts a load on this topic, and waits until each partition has acknowledged some messages.
    pub fn start(cli: &'a Cli, inventory: &Path, topic: &str) -> Self {
        let drill_inventory = write_drill_inventory(cli, inventory);
        let record = cli.path(&format!("{topic}.record"));

        let args = [
            "drill",
            "load",
            path_str(&drill_inventory),
            "--topic",
            topic,
        ];
        let rate_args = ["--rate", MESSAGES_PER_SECOND, "--partitions", PARTITIONS];
        let record_args = ["--record", path_str(&record)];
        let mut command = cli.sdtd(&[&args[..], &rate_args, &record_args].concat());
        let running = RunningCommand::start(&mut command);

        let mut load = Self {
            cli,
            inventory: inventory.to_owned(),
            record,
            read_offset: 0,
            partitions: 0,
            acks: Vec::new(),
            running: Some(running),
            from: None,
            to: None,
        };
        load.wait_for_acks(0);
        load
    }

    /// Marks the start of the fault or change.
    pub fn mark_begin(&mut self) {
        self.from = Some(now());
    }

    /// Marks the end of the fault or change. The cluster may recover from now on.
    pub fn mark_end(&mut self) {
        self.to = Some(now());
    }

    /// Waits until each partition has acknowledged enough messages since this time.
    pub fn wait_for_acks(&mut self, since: u64) {
        let began = Instant::now();
        while self.count_acks(since) < MIN_ACKS {
            let has_exited = self.running.as_mut().is_none_or(RunningCommand::has_exited);
            if has_exited || began.elapsed() > PROGRESS_TIMEOUT {
                let output = self.running.take().map(|running| {
                    let until = running.elapsed().as_secs() + STOP_TIMEOUT;
                    running.wait(until)
                });
                let printed = output.map(|output| output.combined()).unwrap_or_default();
                panic!("the load makes no progress; its output: {printed}");
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Returns the lowest number of messages that a partition has acknowledged since this time.
    pub fn count_acks(&mut self, since: u64) -> usize {
        self.read_new_acks();
        let partitions = 0..self.partitions;
        let count = |p: i32| {
            self.acks
                .iter()
                .filter(move |(partition, at)| *partition == p && *at >= since)
        };
        let counts = partitions.map(|p| count(p).count());
        counts.min().unwrap_or_default()
    }

    /// Reads only the new lines of the record, which may grow to many megabytes.
    fn read_new_acks(&mut self) {
        let Ok(mut file) = File::open(&self.record) else {
            return;
        };
        file.seek(SeekFrom::Start(self.read_offset)).unwrap();
        let mut text = String::new();
        file.read_to_string(&mut text).unwrap();

        let complete_length = text.rfind('\n').map_or(0, |at| at + 1);
        for line in text[..complete_length].lines() {
            if self.partitions == 0 {
                let header: LoadRecordHeader = serde_json::from_str(line).unwrap();
                self.partitions = header.partitions;
            } else if let Ok(LoadRecordEntry::Ack { p, at, .. }) = serde_json::from_str(line) {
                self.acks.push((p, at));
            }
        }
        self.read_offset += u64::try_from(complete_length).unwrap();
    }

    /// Returns the longest time during the fault in which a partition acknowledged nothing.
    pub fn longest_pause(&mut self) -> Pause {
        self.wait_for_acks(self.to.unwrap_or_default());
        let (from, to) = (self.from.unwrap_or_default(), self.to.unwrap_or_default());

        let (mut longest, mut last) = (Pause::default(), BTreeMap::new());
        for (partition, at) in &self.acks {
            let since = last.insert(*partition, *at).unwrap_or(*at);
            let ms = at.saturating_sub(since);
            // A pause that overlaps the fault counts with its full length.
            if *at >= from && since <= to && ms > longest.ms {
                longest = Pause {
                    ms,
                    partition: *partition,
                    after: since.saturating_sub(from),
                };
            }
        }
        longest
    }

    /// Checks the messages that were acknowledged so far, and returns the verdict. The load
    /// continues.
    pub fn check_so_far(&mut self) -> LoadVerdict {
        self.wait_for_acks(self.to.unwrap_or_default());
        parse_verdict(&self.check(&self.record, &[]).assert_success())
    }

    /// Waits until writes have resumed after the fault, stops the load, and returns its record.
    pub fn stop(&mut self) -> PathBuf {
        self.wait_for_acks(self.to.unwrap_or_default());
        let running = self.running.take().expect("the load is running");

        let pid = running.pid().to_string();
        let kill = Command::new("kill").args(["-TERM", &pid]).status();
        assert!(
            kill.is_ok_and(|s| s.success()),
            "can't send SIGTERM to the load"
        );

        let until = running.elapsed().as_secs() + STOP_TIMEOUT;
        running.wait(until).assert_success();
        self.record.clone()
    }

    /// Runs `drill check` on a record of this load.
    pub fn check(&self, record: &Path, extra: &[&str]) -> CommandOutput {
        let least = MIN_ACKS.to_string();
        let inventory = write_drill_inventory(self.cli, &self.inventory);
        let args = ["drill", "check", path_str(&inventory), "--json"];
        let record_args = ["--record", path_str(record), "--min-acked", &least];

        let (from, to) = (self.from.unwrap_or_default(), self.to.unwrap_or_default());
        let (from, to) = (from.to_string(), to.to_string());
        let mut args = [&args[..], &record_args, extra].concat();
        if self.from.is_some() && self.to.is_some() {
            args.extend(["--from", &from, "--to", &to]);
        }

        self.cli.run(&args)
    }

    /// Stops the load, checks that no message was lost, and returns the verdict.
    #[allow(dead_code, reason = "for cases of the lab")]
    pub fn finish(mut self) -> LoadVerdict {
        let record = self.stop();
        let output = self.check(&record, &[]).assert_success();
        parse_verdict(&output)
    }
}

/// Parses the output of `drill check --json`.
pub fn parse_verdict(output: &CommandOutput) -> LoadVerdict {
    serde_json::from_str(&output.stdout).unwrap()
}
