//! A drill is skipped only if the cluster has no target for it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_drill::drill_context::DrillContext;
use sdtd_drill::drill_run::{DrillOutcome, SelfInvocation, run_drill};
use sdtd_drill::drill_spec::DrillSpec;

use super::bench::Bench;
use super::in_no_time;

const INVENTORY: &str = "\
cluster: small
hosts: { pi1: 10.0.0.1, pi2: 10.0.0.2, pi3: 10.0.0.3 }
services: { zookeeper: { servers: 3 }, kafka: { brokers: 3 } }
";
const DISK_FULL: &str = "title: t\ntarget: { roles: [kafka.broker] }\ndo: disk-full\nseconds: 10\n";

/// Creates the context for drills on the bench's hosts. It can't start a load.
async fn create_drill_context(bench: &Bench) -> DrillContext {
    let (mut session, _collected) = bench.flow();
    let facts = session.fetch_all_facts().await.expect("facts");
    let hosts = session.cluster.hosts.keys();
    let fault_folders = hosts.map(|host| (host.clone(), "/run/drill".to_owned()));
    DrillContext {
        prober: session.create_prober(session.cluster_view(&facts)),
        service: "kafka".parse().expect("a service"),
        action: DriverAction {
            driver: "kafka".to_owned(),
            action: "drill".to_owned(),
        },
        driver: Arc::clone(session.drivers.get("kafka").expect("a driver")),
        places: session.host_state_paths(),
        fault_folders: fault_folders.collect(),
        ssh_ports: BTreeMap::new(),
        self_invocation: SelfInvocation {
            program: PathBuf::new(),
            inventory: PathBuf::new(),
            options: Vec::new(),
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
fn a_disk_drill_fails_if_a_host_cannot_be_asked_about_its_disks() {
    let mut bench = Bench::new();
    INVENTORY.clone_into(&mut bench.inventory);
    let drill = DrillSpec::parse("disk", "disk.yaml", DISK_FULL).expect("a drill");
    in_no_time(async {
        assert!(bench.deploy().await.expect("a plan").report.is_complete());
        let context = create_drill_context(&bench).await;
        let skipped = run_drill(&context, &drill).await;
        assert_eq!(skipped.ended, DrillOutcome::NotHere);

        bench.on("pi2", |state| state.cut_off = true);
        let failed = run_drill(&context, &drill).await;
        assert_eq!(failed.ended, DrillOutcome::Bad);
        let cause = "pi2: the connection was lost: the link was cut";
        assert_eq!(failed.wrong, [cause]);
    });
}
