//! Tests when a run takes the cluster lock. The simulator also checks in every scenario that each
//! step runs under the lock.

use sdtd::failure::{CommandFailure, FailureKind};
use sdtd_host::lock::{LEASE_SECONDS, LockOwner};
use sdtd_run::apply::Answer;
use sdtd_run::prepare::Request;

use crate::support::simulator::{Simulator, with_paused_time};

const RING_INVENTORY: &str = "\
cluster: locked
hosts: { a: 10.0.0.1, b: 10.0.0.2, c: 10.0.0.3 }
services: { ring: { nodes: 3 } }
";

fn ring_simulator() -> Simulator {
    let mut simulator = Simulator::new();
    RING_INVENTORY.clone_into(&mut simulator.inventory);
    simulator
}

fn lock_for_another_run(simulator: &Simulator, age_s: u64) {
    let owner = LockOwner::current_process("other");
    for host in ["a", "b"] {
        simulator.edit_host(host, |host| host.lock = Some((owner.clone(), age_s)));
    }
}

#[test]
fn nothing_changes_until_the_lock_of_another_run_has_expired() {
    let mut simulator = ring_simulator();
    with_paused_time(async {
        lock_for_another_run(&simulator, 0);
        let refused = simulator.deploy().await.err().unwrap();
        assert_eq!(CommandFailure::from(refused).kind, FailureKind::Locked);

        lock_for_another_run(&simulator, LEASE_SECONDS + 1);
        assert!(simulator.deploy().await.unwrap().report.is_complete());
    });
}

#[test]
fn a_run_with_nothing_to_do_needs_no_lock() {
    let mut simulator = ring_simulator();
    with_paused_time(async {
        simulator.deploy().await.unwrap();
        lock_for_another_run(&simulator, 0);
        assert!(simulator.deploy().await.unwrap().plan.is_empty());
    });
}

#[test]
fn a_prompt_holds_no_lock_and_declining_changes_nothing() {
    let mut simulator = ring_simulator();
    let mut operator = simulator.create_operator();
    operator.reply = Box::new(|world| {
        assert!(world.hosts.values().all(|host| host.lock.is_none()));
        Answer::No
    });

    let result = with_paused_time(simulator.run_request(&Request::default(), &mut operator));

    assert_eq!(result.err().unwrap().to_string(), "declined");
}
