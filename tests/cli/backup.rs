//! `sdtd backup`, `restore` and the schedule of `watch`, with the services in
//! `tests/fixtures/backup` on local hosts.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use rustix::process::{Pid, Signal, kill_process};

use crate::support::cli::{Cli, CommandOutput, RunningCommand, path_str, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::golden::project_path;
use crate::support::locks::{has_logged, lock_host};

/// A deployed cluster with a ledger on the hosts `a` and `b`, and a clerk on `a`. It is destroyed
/// when dropped.
struct LedgerCluster(Cli);

impl LedgerCluster {
    fn deploy() -> Self {
        let cluster = Self(Cli::new());
        cluster.0.write_inventory(
            "cluster: c\nhosts:\n  a: { connection: local, address: 127.0.9.3 }\n  \
             b: { connection: local, address: 127.0.9.4 }\nservices:\n  ledger: {}\n  clerk: { workers: [a] }\n",
        );
        cluster.run("deploy").assert_success();
        cluster
    }

    fn run(&self, command: &str) -> CommandOutput {
        self.start(command).wait(600)
    }

    fn start(&self, command: &str) -> RunningCommand {
        let templates = project_path("tests/fixtures/backup");
        let options = ["--templates", path_str(&templates), "--yes"];
        let arguments: Vec<&str> = command.split(' ').chain(options).collect();
        RunningCommand::start(&mut self.0.sdtd(&arguments))
    }

    fn data_file(&self, host: &str, name: &str) -> PathBuf {
        self.0
            .path(&format!("local/c/{host}/var/lib/ledger/server/{name}"))
    }

    fn write_file(&self, host: &str, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.data_file(host, name), content).unwrap();
    }

    fn read_lines(&self, host: &str) -> Vec<u8> {
        fs::read(self.data_file(host, "lines")).unwrap()
    }

    /// Returns the clerk's pid, or `None` if it is stopped.
    fn clerk_process(&self) -> Option<String> {
        let file = "local/c/a/var/lib/sdtd/c/units/clerk-worker/pid";
        fs::read_to_string(self.0.path(file)).ok()
    }

    /// Returns the path of one of sdtd's files about the cluster on a host.
    fn state_file(&self, host: &str, name: &str) -> PathBuf {
        self.0
            .path(&format!("local/c/{host}/var/lib/sdtd/c/{name}"))
    }

    /// Returns what `status --json` says of backups.
    fn backup_status(&self) -> serde_json::Value {
        let status = self.run("status --json").stdout;
        serde_json::from_str::<serde_json::Value>(&status).unwrap()["backup"].take()
    }

    /// Returns everything in the folder `saved`, also hidden folders, oldest first.
    fn list_saved(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.path("saved")).unwrap();
        let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        paths.sort();
        paths
    }
}

impl Drop for LedgerCluster {
    fn drop(&mut self) {
        self.run("destroy");
    }
}

/// Returns 100,000 lines of binary data that compress poorly.
fn binary_lines() -> Vec<u8> {
    let lines = (0..100_000_u64).flat_map(|number| {
        let bytes = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        bytes.into_iter().filter(|b| *b != b'\n').chain(*b"\n")
    });
    lines.collect()
}

#[test]
fn restore_validates_first_needs_replace_to_overwrite_and_compares_content() {
    let (cluster, lines) = (LedgerCluster::deploy(), binary_lines());
    cluster.write_file("a", "lines", &lines);
    let on_host = format!("b:{}", path_str(&cluster.0.path("saved")));

    let backup = cluster
        .run(&format!("backup --to {on_host}"))
        .assert_success();
    backup.assert_contains(&["all lines: 100,000"]);
    let folder = cluster.list_saved().remove(0);
    let dump = folder.join("ledger.dump.gz");
    for (path, mode) in [(&folder, 0o700), (&dump, 0o600)] {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, mode);
    }

    cluster.write_file("a", "lines", "");
    cluster.write_file("b", "lines", "new\n");
    let clerk = cluster.clerk_process();
    let refused = cluster.run("restore --from saved").assert_code(6);
    refused.assert_contains(&["SDTD-BACKUP-05", "ledger.server@b has all lines: 1"]);
    let missing = cluster.run("restore --from elsewhere").assert_code(2);
    missing.assert_contains(&["SDTD-BACKUP-03"]);

    let intact = fs::read(&dump).unwrap();
    let mut flipped = intact.clone();
    flipped[1000] ^= 1;
    for damaged in [&flipped[..], &intact[..1000]] {
        fs::write(&dump, damaged).unwrap();
        let failed = cluster.run("restore --from saved --replace").assert_code(1);
        failed.assert_contains(&["SDTD-BACKUP-04", "nothing was changed"]);
    }
    fs::write(&dump, intact).unwrap();
    assert_eq!(cluster.read_lines("b"), b"new\n");
    assert!(clerk.is_some() && cluster.clerk_process() == clerk);

    cluster.write_file("b", "lossy", "");
    let refused = cluster.run("restore --from saved --replace").assert_code(1);
    refused.assert_contains(&[
        "ledger.server@b",
        "all lines: 99999 instead of 100000",
        "nothing was changed",
    ]);
    assert_eq!(
        (cluster.read_lines("b"), cluster.clerk_process()),
        (b"new\n".into(), clerk)
    );
    assert!(!cluster.data_file("b", "staged").exists());

    fs::rename(
        cluster.data_file("b", "lossy"),
        cluster.data_file("b", "garbling"),
    )
    .unwrap();
    let differing = cluster.run("restore --from saved --replace").assert_code(4);
    differing.assert_contains(&[
        "ledger.server@b",
        "all lines: as many records, but with another content",
    ]);
    assert_eq!(cluster.clerk_process(), None);

    fs::remove_file(cluster.data_file("b", "garbling")).unwrap();
    let command = format!("restore --from b:{} --replace", path_str(&folder));
    cluster
        .run(&command)
        .assert_success()
        .assert_contains(&["the data agree with the backup"]);
    assert!(cluster.read_lines("a") == lines && cluster.read_lines("b") == lines);
    assert!(cluster.clerk_process().is_some());
}

#[test]
fn a_backup_that_lacks_a_service_fails_and_so_does_its_restore() {
    let cluster = LedgerCluster::deploy();
    let inventory = std::fs::read_to_string(cluster.0.path("inventory.yaml")).unwrap();
    cluster
        .0
        .write_inventory(&format!("{inventory}  hoard: {{}}\n"));
    cluster.write_file("a", "lines", b"saved\n");

    for command in ["backup --to saved", "restore --from saved --replace"] {
        let output = cluster.run(command).assert_code(1);
        output.assert_contains(&["leaves out the data of hoard"]);
    }
    assert_eq!(cluster.read_lines("b"), b"saved\n");
    cluster
        .run("backup --to saved --only ledger")
        .assert_success();
}

#[test]
fn only_regular_files_of_limited_size_are_read() {
    let cluster = LedgerCluster::deploy();
    cluster.run("backup --to saved").assert_success();
    let folder = cluster.list_saved().remove(0);

    for (damage, reason) in [
        ("ln -sf /dev/zero manifest.json", "not a regular file"),
        (
            "rm manifest.json && mkfifo manifest.json",
            "not a regular file",
        ),
        ("truncate -s 8G manifest.json", "too large"),
        (
            "sed -i s,ledger.dump.gz,.., manifest.json",
            "not the name of a file",
        ),
        ("ln -sf /dev/zero ledger.dump.gz", "not a regular file"),
        ("truncate -s 1T ledger.dump.gz", "it has more than"),
    ] {
        // The limit on memory ends a restore that would read for ever.
        let script = format!(
            "rm -rf copy && cp -r '{}' copy && (cd copy && {damage}) && ulimit -d 1000000 && \
             exec sdtd restore --from copy --yes --templates '{}'",
            path_str(&folder),
            path_str(&project_path("tests/fixtures/backup")),
        );
        run_with_timeout(&mut cluster.0.shell(&script), 120)
            .assert_code(1)
            .assert_contains(&[reason]);
    }
}

#[test]
fn a_restore_keeps_data_written_while_it_waits_for_the_lock() {
    let cluster = LedgerCluster::deploy();
    cluster.write_file("a", "lines", "old\n");
    cluster.run("backup --to saved").assert_success();
    cluster.write_file("a", "lines", "");

    let home = cluster.0.path("");
    let owner = lock_host(&home, "a", "other");
    let mut restore = cluster.start("restore --from saved --lock-wait 600");
    restore.wait_until("the plan is shown", || has_logged(&home, "restore ledger"));
    cluster.write_file("b", "lines", "new\n");

    fs::remove_file(&owner).unwrap();
    let refused = restore.wait(600).assert_code(6);
    refused.assert_contains(&["SDTD-BACKUP-05", "nothing was changed"]);
    assert_eq!(cluster.read_lines("b"), b"new\n");
    assert!(!owner.exists(), "the restore releases its lock");
    assert!(cluster.clerk_process().is_some());
}

/// Backs up the line `backup`, writes the line `live`, and starts a restore that hangs on `b`.
fn start_hanging_restore(cluster: &LedgerCluster) -> RunningCommand {
    cluster.write_file("a", "lines", "backup\n");
    cluster.run("backup --to saved").assert_success();
    for host in ["a", "b"] {
        cluster.write_file(host, "lines", "live\n");
    }
    cluster.write_file("b", "slow", "");

    let mut restore = cluster.start("restore --from saved --replace");
    restore.wait_until("the data are deleted", || {
        cluster.read_lines("b").is_empty()
    });
    restore
}

#[test]
fn status_reports_a_killed_restore_and_the_earlier_data_can_be_recovered() {
    let cluster = LedgerCluster::deploy();
    start_hanging_restore(&cluster).kill();
    fs::remove_file(cluster.data_file("b", "slow")).unwrap();

    let note = "a restore of ledger has not ended";
    let status = cluster
        .run("status")
        .assert_code(4)
        .assert_contains(&[note]);
    let backup = cluster.run("backup --to saved --keep 1").assert_code(1);
    backup.assert_contains(&[note, "incomplete: ledger"]);
    assert_eq!(cluster.list_saved().len(), 2);

    let (_, rest) = status
        .stdout
        .split_once("earlier data with `sdtd ")
        .unwrap();
    cluster
        .run(rest.split('`').next().unwrap())
        .assert_success();
    assert_eq!(cluster.read_lines("b"), b"live\n");
    cluster.run("status").assert_success();

    let again = cluster
        .run("restore --from saved --replace")
        .assert_success();
    again.assert_contains(&["is newer, but incomplete"]);
    assert_eq!(cluster.read_lines("b"), b"backup\n");
}

#[test]
fn sigterm_and_sighup_let_a_restore_finish_its_store_and_release_the_lock() {
    for signal in [Signal::TERM, Signal::HUP] {
        let cluster = LedgerCluster::deploy();
        let restore = start_hanging_restore(&cluster);

        kill_process(Pid::from_raw(restore.pid().cast_signed()).unwrap(), signal).unwrap();
        fs::remove_file(cluster.data_file("b", "slow")).unwrap();

        restore
            .wait(600)
            .assert_contains(&["the data agree with the backup"]);
        assert_eq!(cluster.read_lines("b"), b"backup\n");
        assert!(!cluster.0.path("local/c/a/var/lib/sdtd/c/lock").exists());
    }
}

#[test]
fn verify_changes_no_data_and_a_failed_verify_rotates_out_no_backup() {
    let cluster = LedgerCluster::deploy();
    cluster.write_file("a", "lines", "one\n");
    let rehearsed = cluster.run("backup --to saved --verify").assert_success();
    rehearsed.assert_contains(&["backed up and rehearsed"]);

    cluster.write_file("a", "lines", "two\n");
    let clerk = cluster.clerk_process();
    cluster
        .run("backup --verify saved")
        .assert_success()
        .assert_contains(&["can be restored"]);

    cluster.write_file("b", "lossy", "");
    cluster
        .run("backup --verify saved")
        .assert_code(1)
        .assert_contains(&["0 instead of 1"]);
    let failed = cluster
        .run("backup --to saved --verify --keep 1")
        .assert_code(1);
    failed.assert_contains(&["ledger can't be restored"]);

    assert_eq!(cluster.list_saved().len(), 2);
    assert_eq!(
        (cluster.read_lines("a"), cluster.clerk_process()),
        (b"two\n".into(), clerk)
    );
    assert!(!cluster.data_file("a", "staged").exists());
}

#[test]
#[ignore = "slow"]
fn a_single_failed_health_probe_does_not_fail_a_backup() {
    let cluster = LedgerCluster::deploy();
    cluster.write_file("a", "flaky", "");
    cluster.write_file("b", "unhealthy", "");
    cluster.run("backup --to saved").assert_success();
    assert!(!cluster.data_file("a", "flaky").exists());

    cluster.write_file("a", "unhealthy", "");
    let failed = cluster.run("backup --to saved").assert_code(1);
    failed.assert_contains(&["ledger is not available", "ledger.server@a: no metrics"]);
}

#[test]
fn a_backup_to_an_unmounted_mount_point_is_refused() {
    let cluster = LedgerCluster::deploy();
    let usb = cluster.0.path("mnt/usb");
    let command = format!("backup --to a:{}/backups", path_str(&usb));
    cluster
        .run(&command)
        .assert_code(1)
        .assert_contains(&["mnt/usb does not exist"]);

    fs::create_dir_all(&usb).unwrap();
    cluster
        .run(&command)
        .assert_code(1)
        .assert_contains(&["no disk is mounted there"]);

    assert_eq!(fs::read_dir(&usb).unwrap().count(), 0);
}

#[test]
fn exit_code_124_is_not_mistaken_for_a_timeout() {
    let cluster = LedgerCluster::deploy();
    let templates = project_path("tests/fixtures/backup");
    let output = cluster.0.run(&[
        "exec",
        "--templates",
        path_str(&templates),
        "--",
        "exit 124",
    ]);
    output
        .assert_code(1)
        .assert_contains(&["ended with exit code 124"]);
}

#[test]
fn only_complete_backups_are_kept_and_rotate_older_ones_of_their_kind() {
    let cluster = LedgerCluster::deploy();
    cluster.write_file("a", "lines", "one\n");
    cluster.write_file("b", "lines", "one\ntwo\n");
    cluster.run("backup --to saved --only clerk").assert_code(2);
    let fullest_server = cluster.run("backup --to saved").assert_success();
    fullest_server.assert_contains(&["all lines: 2"]);
    cluster.run("backup --to saved").assert_success();
    let limited = "backup --to saved --only ledger --keep 1";
    cluster.run(limited).assert_success();
    let earlier = cluster.list_saved();
    assert_eq!(earlier.len(), 3);

    cluster.write_file("a", "lines", "one\ntwo\nthree\n");
    cluster.write_file("a", "broken", "");
    let second_server = cluster.run("backup --to saved --keep 2").assert_success();
    second_server.assert_contains(&["trying ledger.server@b instead", "all lines: 2"]);
    let kept = cluster.list_saved();
    assert_eq!((kept.len(), &kept[..2]), (3, &earlier[1..]));

    cluster.write_file("b", "broken", "");
    let failed = cluster.run("backup --to saved --keep 1").assert_code(1);
    failed.assert_contains(&["SDTD-BACKUP-01", "the disk is on fire"]);
    assert_eq!(cluster.list_saved(), kept);

    fs::write(kept[0].join("manifest.json"), "{").unwrap();
    let listed = cluster.run("backup --list saved --json").assert_success();
    let listed: serde_json::Value = serde_json::from_str(&listed.stdout).unwrap();
    assert_eq!(listed["problems"][0]["code"], "SDTD-BACKUP-04");
    assert_eq!(listed["backups"][1]["stores"][0]["counts"]["all lines"], 2);

    fs::write(kept[0].join("manifest.json"), r#"{"format":1}"#).unwrap();
    let listed = cluster.run("backup --list saved").assert_success();
    listed.assert_contains(&["a build of sdtd from before 1.0.0 wrote it"]);
}

#[test]
#[ignore = "slow"]
fn watch_backs_up_when_it_is_due_and_alerts_until_a_backup_succeeds() {
    let cluster = LedgerCluster::deploy();
    let watch = "watch --once --backup-to saved";
    for host in ["a", "b"] {
        cluster.write_file(host, "broken", "");
    }
    let failed = cluster.run(watch).assert_code(4);
    failed.assert_contains(&["The last backup has failed", "the disk is on fire"]);

    // After a failure, `watch` backs off, unless the backup interval is shorter.
    fs::remove_file(cluster.data_file("a", "broken")).unwrap();
    let waiting = cluster.run(watch).assert_code(4);
    waiting.assert_contains(&["The last backup has failed"]);
    assert!(cluster.list_saved().is_empty());

    // The exit code is not checked from here on: this machine's disk may raise an alert too.
    let soon = cluster.run(&format!("{watch} --backup-every 1s"));
    soon.assert_contains(&["backed up", "over: The last backup has failed"]);
    let later = cluster.run(watch).stdout;
    assert!(later.contains("no alerts") || later.contains("open: "));
    assert!(!later.contains("backup"), "{later}");
    assert_eq!(cluster.list_saved().len(), 1);
}

#[test]
fn status_shows_the_last_complete_backup_and_one_host_cannot_hide_an_overdue_one() {
    let cluster = LedgerCluster::deploy();
    cluster
        .run("backup --to saved --only ledger")
        .assert_success();
    fs::write(
        cluster.state_file("a", "restoring.json"),
        r#"{"ledger":{"backup":"/b"}}"#,
    )
    .unwrap();
    let incomplete = cluster.run("backup --to saved").assert_code(1);
    incomplete.assert_contains(&["incomplete: ledger"]);
    fs::remove_file(cluster.state_file("a", "restoring.json")).unwrap();
    assert!(cluster.backup_status().is_null());

    cluster.run("backup --to saved").assert_success();
    let status = cluster.run("status").assert_success();
    status.assert_contains(&["The last complete backup was made"]);

    for host in ["a", "b"] {
        let schedule = cluster.state_file(host, "backup-schedule");
        fs::write(schedule, "every 86400 since 5\n").unwrap();
    }
    assert_eq!(cluster.backup_status()["overdue"], false);
    fs::write(cluster.state_file("b", "last-backup"), "1000\n").unwrap();
    let status = cluster.run("status").assert_code(4);
    status.assert_contains(&["c: the backup is overdue.", "SDTD-BACKUP-10"]);

    cluster.run("backup --to saved").assert_success();
    assert_eq!(cluster.backup_status()["overdue"], false);
}

#[test]
fn a_schedule_is_noted_before_any_backup_succeeds_and_sigterm_ends_watch() {
    let cluster = LedgerCluster::deploy();
    for host in ["a", "b"] {
        cluster.write_file(host, "broken", "");
    }
    let read_schedule = |host| fs::read_to_string(cluster.state_file(host, "backup-schedule"));

    for (every, line) in [("2h", "every 7200 since"), ("never", "never")] {
        let mut watch = cluster.start(&format!("watch --backup-to saved --backup-every {every}"));
        watch.wait_until("the hosts know the schedule", || {
            let is_noted = |host| read_schedule(host).is_ok_and(|text| text.starts_with(line));
            is_noted("a") && is_noted("b")
        });
        terminate(watch).assert_success();

        let expected = serde_json::json!({
            "last": null, "age_s": null, "interval_s": 7200, "overdue": false,
        });
        assert_eq!(cluster.backup_status() == expected, every != "never");
    }

    cluster.run("watch --backup-every 1h").assert_code(2);
    let on_host = cluster.run("watch --backup-to a:/saved --backup-command true");
    on_host
        .assert_code(2)
        .assert_contains(&["runs on this machine"]);
}

fn terminate(command: RunningCommand) -> CommandOutput {
    let pid = Pid::from_raw(command.pid().cast_signed()).unwrap();
    kill_process(pid, Signal::TERM).unwrap();
    command.wait(60)
}

#[test]
#[ignore = "slow"]
fn watch_reports_an_overdue_backup_and_updates_a_host_that_was_off() {
    let cluster = LedgerCluster(Cli::new());
    let hosts = [("a", 3), ("b", 4), ("c", 5)]
        .map(|(name, n)| format!("  {name}: {{ connection: local, address: 127.0.9.{n} }}\n"));
    cluster.0.write_inventory(&format!(
        "cluster: c\nhosts:\n{}services:\n  ledger: {{ servers: 3 }}\n",
        hosts.concat()
    ));
    cluster.run("deploy").assert_success();
    let files = [
        ("last-backup", "1000\n"),
        ("backup-schedule", "every 86400 since 5\n"),
    ];
    for host in ["a", "b"] {
        for (name, line) in files {
            fs::write(cluster.state_file(host, name), line).unwrap();
        }
    }

    let watched = cluster.run("watch --once").assert_code(4);
    watched.assert_contains(&["c: The backup is overdue (the last complete backup was made"]);
    for (name, line) in files {
        let copy = fs::read_to_string(cluster.state_file("c", name));
        assert_eq!(copy.unwrap(), line);
    }

    let watched = cluster.run("watch --once --backup-to saved");
    watched.assert_contains(&["over: The backup is overdue"]);
}

#[test]
#[ignore = "slow"]
fn the_command_after_a_backup_is_retried_until_it_succeeds_once() {
    let cluster = LedgerCluster::deploy();
    let write_script = |text: &str| cluster.0.write("copy", &format!("#!/bin/sh\n{text}\n"));
    let script = write_script("echo $$ >started; exec sleep 600");
    fs::set_permissions(script, fs::Permissions::from_mode(0o755)).unwrap();
    let watch = "watch --once --backup-to saved --backup-command ./copy";

    let mut hanging = cluster.start(watch);
    let read_pid = || fs::read_to_string(cluster.0.path("started")).unwrap_or_default();
    hanging.wait_until("the command runs", || read_pid().ends_with('\n'));
    cluster
        .run(watch)
        .assert_contains(&["another `sdtd watch`"]);
    terminate(hanging);
    wait_for("the command ends with watch", 60, || {
        let line = fs::read_to_string(format!("/proc/{}/cmdline", read_pid().trim()));
        line.ok()
            .filter(|line| !line.is_empty())
            .map_or(Ok(()), Err)
    });

    write_script("echo the repository is full >&2; exit 3");
    let alert = "The command after the last backup has failed";
    let failed = cluster.run(watch).assert_code(4);
    failed.assert_contains(&[alert, "exit status: 3: the repository is full"]);
    let again = cluster.run(watch).assert_code(4).assert_contains(&[alert]);
    assert!(!again.stdout.contains("the repository is full"));
    // A watch that makes no backups must not report the alert as over.
    cluster.run("watch --once").assert_code(4);

    write_script(r#"echo "$SDTD_BACKUP_FOLDER $SDTD_BACKUP" >>copied"#);
    cluster
        .run(watch)
        .assert_contains(&[&format!("over: {alert}")]);
    cluster.run(watch);
    let [backup] = &cluster.list_saved()[..] else {
        panic!("a retry of the command has made a backup");
    };
    assert_eq!(
        fs::read_to_string(cluster.0.path("copied")).unwrap(),
        format!(
            "{} {}\n",
            cluster.0.path("saved").display(),
            backup.display()
        )
    );
}
