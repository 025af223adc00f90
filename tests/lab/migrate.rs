//! Kafka migrates from ZooKeeper to KRaft while clients write and read. The migration and its
//! undoing are killed midway. Then it is repeated, and finalized.

use crate::support::cli::{Cli, RunningCommand, path_str, run_with_timeout};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::load::{Load, ROLL_PAUSE_MS, assert_pause_within};
use crate::support::random::seeded_rng;

const SERVICES: &str = "services:\n  zookeeper: { servers: 3 }\n  \
                   kafka: { version: 3.9.1, brokers: [pi1, pi2, pi3] }\n";
/// The seconds that each command may take.
const TIMEOUT: u64 = 900;
/// The range of kill times, in seconds. A migration takes longer than that.
const KILL_AFTER_SECONDS: (u64, u64) = (5, 60);

/// No message is lost, and writes only pause briefly.
pub fn kafka_moves_to_kraft_and_back_under_load(lab: &mut Lab) {
    let mut rng = seeded_rng();
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().with_services(SERVICES));
    let path = path_str(&inventory);
    cli.deploy(&inventory).assert_success();

    let mut load = Load::start(&cli, &inventory, "migrate");
    cli.run(&["migrate", "kraft", "--finalize", path, "--yes"])
        .assert_code(6)
        .assert_contains(&["nothing to finalize yet"]);

    let (migrate, undo) = (
        &["migrate", "kraft"][..],
        &["migrate", "kraft", "--undo"][..],
    );
    let finalize = &["migrate", "kraft", "--finalize"][..];
    let commands = [
        (migrate, true),
        (undo, true),
        (migrate, false),
        (finalize, false),
    ];

    for (args, is_killed) in commands {
        let all = [args, &[path, "--yes", "--json"]].concat();
        load.mark_begin();
        if is_killed {
            let delay = rng.u64(KILL_AFTER_SECONDS.0..KILL_AFTER_SECONDS.1);
            let running = RunningCommand::start(&mut cli.sdtd(&all));
            std::thread::sleep(std::time::Duration::from_secs(delay));
            running.kill();
            report_progress(&format!("migrate: killed after {delay} s"));
        }

        let again = [&all[..], &["--lock-wait", "120"]].concat();
        let output = run_with_timeout(&mut cli.sdtd(&again), TIMEOUT).assert_success();
        load.mark_end();

        let (pause, verdict) = (load.longest_pause(), load.check_so_far());
        report_progress(&format!(
            "{}: {:.1} s, {} acknowledged so far, {} not, writes paused {} ms at most",
            args.join(" "),
            output.took.as_secs_f64(),
            verdict.acked,
            verdict.unsure.present + verdict.unsure.absent,
            pause.ms,
        ));
        assert_pause_within(pause.ms, ROLL_PAUSE_MS);
        assert!(verdict.good, "{verdict:?}");
        cli.assert_up_to_date(&inventory);
    }

    cli.run(&["migrate", "kraft", "--undo", path, "--yes"])
        .assert_code(6);
    load.finish();
}

/// One host loses its disk while the migration is interrupted, and another before the migration is
/// finalized. Both hosts are restored, and the migration can still be undone.
pub fn hosts_that_lose_their_disk_are_restored_during_a_migration(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().with_services(SERVICES));
    cli.deploy(&inventory).assert_success();
    let run = |line: &str| {
        let words = line.split(' ').chain(["--yes", "--lock-wait", "120"]);
        run_with_timeout(&mut cli.sdtd(&words.collect::<Vec<_>>()), TIMEOUT).assert_success()
    };
    run("topics create kept --partitions 3");
    cli.run(&["produce", "kept", "before"]).assert_success();

    let mut migration = RunningCommand::start(&mut cli.sdtd(&["migrate", "kraft", "--yes"]));
    migration.wait_until("a broker knows the controllers", || {
        let settings = lab.on("pi1", "cat /etc/kafka/server.properties");
        settings.contains("zookeeper.metadata.migration.enable")
    });
    migration.kill();

    for (host, next) in [("pi2", "migrate kraft"), ("pi3", "migrate kraft --undo")] {
        lab.run(&["kill", host]);
        super::replace::boot_with_empty_disk(lab, host);
        run(&format!("replace {host}"));
        run(next);
        let read = cli.run(&["consume", "kept", "--from", "beginning"]);
        read.assert_success().assert_contains(&["before"]);
    }
    cli.assert_up_to_date(&inventory);
}
