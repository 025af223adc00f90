//! The README's inventory, which has no word of a firewall, admits the operator and nobody else.

use crate::lab::main_job::copy_from_readme;
use crate::lab::trials::{PYTHON, install_libraries};
use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::lab::{HOSTS, Lab, address};

use super::{STRANGER, assert_reachable, run, try_run};

const FIRST_ADDRESS: &str = "10.77.0.254";
const SECOND_ADDRESS: &str = "10.77.0.253";
const OPERATORS_FILE: &str = "/var/lib/sdtd/velib/operators";

/// Gives this machine a second address in the lab, as a new lease would, until it is dropped.
struct NewLease<'a>(&'a Cli);

impl<'a> NewLease<'a> {
    fn take(cli: &'a Cli) -> Self {
        let lease = Self(cli);
        lease
            .change_address("replace", SECOND_ADDRESS)
            .assert_success();
        lease
    }

    fn change_address(&self, action: &str, source: &str) -> CommandOutput {
        let script = format!(
            "ip address replace {SECOND_ADDRESS}/24 dev sdtdlab0
            ip route change 10.77.0.0/24 dev sdtdlab0 proto kernel scope link src {source} congctl cubic
            ip address {action} {SECOND_ADDRESS}/24 dev sdtdlab0"
        );
        run_with_timeout(&mut self.0.shell(&script), 30)
    }
}

impl Drop for NewLease<'_> {
    fn drop(&mut self) {
        self.change_address("delete", FIRST_ADDRESS);
    }
}

fn run_kafka_python(cli: &Cli, message: &str) -> CommandOutput {
    let mut python = cli.command(&PYTHON);
    python.args(["-c", include_str!("round_trip.py"), message]);
    run_with_timeout(python.env("PYTHONPATH", install_libraries()), 120)
}

fn can_reach_kafka(host: &str) -> bool {
    std::net::TcpStream::connect((address(host), 9092)).is_ok()
}

pub fn the_readmes_cluster_admits_only_the_machine_that_runs_sdtd(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::on_laptop();
    copy_from_readme(&cli);
    // The lab has five hosts, and one of them is the stranger.
    let readme = std::fs::read_to_string(cli.path("inventory.yaml")).unwrap();
    cli.write_inventory(&readme.replace(&format!(", {STRANGER}: {STRANGER}.local"), ""));

    run(&cli, "deploy");
    for host in &HOSTS[..4] {
        assert_reachable(lab, host, &[22]);
    }
    run_kafka_python(&cli, "first").assert_success();

    lab.run(&["unplug", "pi2"]);
    lab.run(&["boot", "pi2"]);
    wait_for("the laptop reaches pi2 without a command", 120, || {
        can_reach_kafka("pi2").then_some(()).ok_or_else(String::new)
    });
    assert_reachable(lab, "pi2", &[22]);

    let lease = NewLease::take(&cli);
    assert!(!can_reach_kafka("pi1"));
    try_run(&cli, "status");
    run_kafka_python(&cli, "second")
        .assert_success()
        .assert_contains(&["first", "second"]);
    drop(lease);

    assert_next_holder_of_an_address_is_refused(lab);
    assert_an_entry_ends(lab, &cli);
}

fn assert_next_holder_of_an_address_is_refused(lab: &Lab) {
    let script = format!(
        "ip address add {SECOND_ADDRESS}/24 dev host0
        ip route add 10.77.0.1 dev host0 src {SECOND_ADDRESS}"
    );
    lab.on(STRANGER, &script);
    lab.on(
        "pi1",
        &format!("grep '^{SECOND_ADDRESS} ' {OPERATORS_FILE}"),
    );
    // As a DHCP client does, it makes itself known by ARP.
    let connect = "ip neigh flush 10.77.0.1; timeout 2 bash -c 'exec 3<>/dev/tcp/10.77.0.1/22'";
    wait_for("pi1 answers the address's next holder", 20, || {
        let output = lab.try_on(STRANGER, connect);
        (output.code == Some(0))
            .then_some(())
            .ok_or(output.to_string())
    });
    assert_reachable(lab, "pi1", &[22]);
}

fn assert_an_entry_ends(lab: &Lab, cli: &Cli) {
    assert!(can_reach_kafka("pi1"));
    lab.on("pi1", &format!("sed -i 's/ [0-9]*$/ 1/' {OPERATORS_FILE}"));
    wait_for("the entry has ended", 30, || {
        (!can_reach_kafka("pi1"))
            .then_some(())
            .ok_or_else(String::new)
    });
    try_run(cli, "status");
    assert!(can_reach_kafka("pi1"));
}
