//! A drill is skipped only if the cluster has no target for it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_drill::{DrillContext, DrillOutcome, DrillSpec, SelfInvocation, run_drill};
use sdtd_run::fleet::host_state_paths;
use sdtd_run::observe::observe_all;

use crate::support::simulator::Simulator;
use crate::support::simulator::with_paused_time;

const INVENTORY: &str = "\
cluster: small
hosts: { pi1: 10.0.0.1, pi2: 10.0.0.2, pi3: 10.0.0.3 }
services: { zookeeper: { servers: 3 }, kafka: { brokers: 3 } }
";
const DISK_FULL_DRILL: &str =
    "title: t\ntarget: { roles: [kafka.broker] }\ndo: disk-full\nseconds: 10\n";

/// Creates the context for drills on the simulator's hosts. It can't start a load.
async fn create_drill_context(simulator: &Simulator) -> DrillContext {
    let (session, _collected) = simulator.create_session();
    let observed = observe_all(&session).await.unwrap();
    let hosts = observed.cluster.hosts.keys();
    let fault_folders = hosts.map(|host| (host.clone(), "/run/drill".to_owned()));
    DrillContext {
        prober: session.create_prober(session.cluster_view(&observed)),
        service: "kafka".parse().unwrap(),
        action: DriverAction {
            driver: "kafka".to_owned(),
            action: "drill".to_owned(),
        },
        driver: Arc::clone(session.config.drivers.get("kafka").unwrap()),
        state_paths: host_state_paths(&observed.cluster),
        fault_folders: fault_folders.collect(),
        ssh_ports: BTreeMap::new(),
        self_invocation: SelfInvocation {
            program: PathBuf::new(),
            inventory: PathBuf::new(),
            options: Vec::new(),
            sudo_keyring: sdtd_run::fleet::SudoKeyring::default(),
        },
        folder: PathBuf::new(),
        run_id: "test".to_owned(),
        lock_wait: Duration::ZERO,
        slack: 1,
        stop: session.stop.clone(),
        events: session.events.clone(),
    }
}

#[test]
fn a_disk_drill_fails_if_a_host_is_unreachable() {
    let mut simulator = Simulator::new();
    INVENTORY.clone_into(&mut simulator.inventory);
    let drill = DrillSpec::parse("disk", "disk.yaml", DISK_FULL_DRILL).unwrap();
    with_paused_time(async {
        assert!(simulator.deploy().await.unwrap().report.is_complete());

        let context = create_drill_context(&simulator).await;
        let skipped = run_drill(&context, &drill).await;
        assert_eq!(skipped.ended, DrillOutcome::NotHere);

        simulator.edit_host("pi2", |state| state.cut_off = true);
        let failed = run_drill(&context, &drill).await;
        assert_eq!(failed.ended, DrillOutcome::Bad);
        let cause = "pi2: the connection was lost: the link was cut";
        assert_eq!(failed.wrong, [cause]);
    });
}
