//! JVMs start with a class data sharing (CDS) archive, which is dumped after their first start.

use crate::support::cli::{Cli, path_str};
use crate::support::dashboard::wait_for;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab};

const ARCHIVE_STEM: &str = "/var/lib/kafka/tmp/kafka-broker";

pub fn a_stale_or_damaged_archive_only_costs_time(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();
    let inventory = cli.write_inventory(&Inventory::new().text());
    let restart = ["restart", "--only", "kafka", "--yes", path_str(&inventory)];
    wait_for_archives(lab);

    let faults = [
        String::new(),
        format!("dd if=/dev/urandom of={ARCHIVE_STEM}.jsa bs=1M seek=8 count=4 conv=notrunc"),
        format!("truncate -s 20M {ARCHIVE_STEM}.jsa"),
        "touch /opt/kafka/libs/kafka-clients-*.jar".to_owned(),
        "touch /opt/java/lib/server/libjvm.so".to_owned(),
    ];
    for (host, fault) in HOSTS.iter().zip(&faults) {
        // The running broker may have mapped the archive, so the fault goes into a copy.
        lab.on(
            host,
            &format!("cp -p {ARCHIVE_STEM}.jsa {ARCHIVE_STEM}.copy && mv {ARCHIVE_STEM}.copy {ARCHIVE_STEM}.jsa; {fault}"),
        );
    }
    cli.run(&restart).assert_success();
    assert_eq!(hosts_that_use_an_archive(lab), HOSTS[..1]);

    wait_for_archives(lab);
    cli.run(&restart).assert_success();
    assert_eq!(hosts_that_use_an_archive(lab), HOSTS);
    cli.assert_up_to_date(&inventory);
}

pub fn a_stop_does_not_wait_for_the_archive(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();
    let host = HOSTS[0];
    lab.on(
        host,
        &format!(
            "systemctl stop kafka-broker; rm -f {ARCHIVE_STEM}.stamp; systemctl start kafka-broker"
        ),
    );

    // At 60 MB of RSS, the dumping JVM has installed its signal handlers and is loading classes.
    let is_dumping = "[ \"$(ps -o rss= -p \"$(pgrep -u kafka -f Xshare:dump)\")\" -gt 60000 ]";
    let stop = format!(
        "for _ in $(seq 200); do
           if {is_dumping}; then exec systemctl stop kafka-broker; fi; sleep 0.1
         done; exit 1"
    );
    wait_for("the making of the class archive", 300, || {
        let output = lab.try_on(host, &stop);
        (output.code == Some(0)).then_some(()).ok_or(output.stderr)
    });

    let archive = lab.try_on(host, &format!("ls {ARCHIVE_STEM}.jsa"));
    assert_eq!(archive.stdout, "", "the archive was finished first");
}

fn wait_for_archives(lab: &Lab) {
    for host in HOSTS {
        wait_for(&format!("the class archive on {host}"), 300, || {
            let output = lab.try_on(host, &format!("cat {ARCHIVE_STEM}.stamp"));
            output
                .stdout
                .contains(".jar")
                .then_some(())
                .ok_or(output.stderr)
        });
    }
}

fn hosts_that_use_an_archive(lab: &Lab) -> Vec<&'static str> {
    let script = "cat /proc/$(systemctl show --value -p MainPID kafka-broker)/maps";
    HOSTS
        .into_iter()
        .filter(|host| {
            lab.on(host, script)
                .contains(&format!("{ARCHIVE_STEM}.jsa"))
        })
        .collect()
}
