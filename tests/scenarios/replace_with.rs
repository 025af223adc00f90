//! The replacement of a dead host converges when it is interrupted at any step and repeated.

use sdtd_testkit::fake_host::StepFaultKind;

use super::interruptions::{Interruption, Sample, interrupt_at_steps};
use crate::support::simulator::Simulator;
use crate::support::simulator::with_paused_time;

/// Interrupts the replacement of the dead host `b` by `d`.
fn interrupt_replacement(services: &str, fault: Interruption, sample: Sample) {
    let text = |hosts: &str, listed: &str| {
        let services = services.replace("LIST", listed);
        format!(
            "cluster: taken\nhosts: {{ a: 10.0.0.1, c: 10.0.0.3, d: 10.0.0.4{hosts} }}\nservices:\n{services}"
        )
    };

    let mut simulator = Simulator::new();
    simulator.inventory = text(", b: 10.0.0.2", "[a, b, c]");
    with_paused_time(async {
        let first = simulator.deploy_fast().await.unwrap();
        assert!(first.report.is_complete());

        simulator.edit_host("b", |state| {
            state.dead = true;
            let units = state.units.values_mut();
            units.for_each(|unit| unit.active = false);
        });
        simulator.inventory = text("", "[a, d, c]");
        simulator.replace_host("b", "d");
        assert!(interrupt_at_steps(&mut simulator, fault, sample).await > 40);
    });
}

const ZOOKEEPER_SERVICES: &str = "  zookeeper: { servers: LIST }\n  kafka: { brokers: LIST }\n";
const KRAFT_SERVICES: &str = "  kafka: { mode: kraft, controllers: LIST, brokers: LIST }\n";

#[test]
#[ignore = "slow"]
fn a_replacement_converges_after_the_run_is_killed_at_sampled_steps() {
    interrupt_replacement(ZOOKEEPER_SERVICES, Interruption::Killed, Sample(6, 0));
    interrupt_replacement(KRAFT_SERVICES, Interruption::Killed, Sample(6, 1));
}

#[test]
#[ignore = "slow"]
fn a_replacement_converges_after_failures_of_sampled_steps() {
    interrupt_replacement(
        ZOOKEEPER_SERVICES,
        Interruption::StepFault(StepFaultKind::Fails),
        Sample(10, 2),
    );
    interrupt_replacement(
        KRAFT_SERVICES,
        Interruption::StepFault(StepFaultKind::LostAfter),
        Sample(10, 3),
    );
}
