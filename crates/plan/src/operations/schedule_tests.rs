//! Schedules a small cluster by hand: a store on two hosts, and an app with two roles that needs it.

use std::collections::BTreeMap;

use sdtd_facts::HostFacts;
use sdtd_model::id::{CpuArchitecture, HostName, ServiceName};
use sdtd_plan_model::{Batch, RoleRef, Step, UnitChange, Wave};

use crate::operations::{Dependency, EarlyConfiguration, Operation, OperationKind};

use super::schedule;

const HOSTS: [&str; 2] = ["h1", "h2"];

fn service(name: &str) -> ServiceName {
    name.parse().unwrap()
}

/// Creates a batch on each host.
fn batches(steps: &[Step]) -> Vec<Batch> {
    let host_batch = |host: &str| super::super::host_batch(&host.parse().unwrap(), steps.to_vec());
    HOSTS.map(host_batch).into()
}

/// Creates the start of a role that needs other services.
fn start(role: (&str, &str), needs: &[&str], position: usize) -> Operation {
    let (service_name, role_name) = role;
    let needed = needs.iter().map(|name| Dependency::Service(service(name)));
    let packages = [Dependency::Package(service(service_name))];
    let steps = [
        Step::Remove {
            path: format!("/{service_name}/shared"),
            data: false,
        },
        Step::Unit {
            unit: format!("{service_name}-{role_name}"),
            to: UnitChange::Start,
            within: 10,
        },
    ];
    let wave = Wave {
        title: format!("start {service_name}.{role_name}"),
        role: Some(RoleRef {
            service: service(service_name),
            role: role_name.parse().unwrap(),
        }),
        batches: batches(&steps),
        ..Wave::default()
    };
    let operation = Operation {
        position: [position, 0],
        early_configuration: EarlyConfiguration::WhileWaiting,
        ..Operation::new(OperationKind::StartInstances, wave)
    };
    let needed: Vec<Dependency> = needed.collect();
    operation.after(needed).after_on_host(packages)
}

/// Creates the installation of a service's package.
fn install(name: &str, position: usize) -> Operation {
    let step = Step::Remove {
        path: format!("/{name}.part"),
        data: false,
    };
    let title = format!("install {name}");
    let operation = Operation::on_hosts(OperationKind::InstallPackage, title, batches(&[step]));
    Operation {
        service: Some(service(name)),
        position: [position, 0],
        ..operation
    }
}

fn operations() -> Vec<Operation> {
    vec![
        install("store", 0),
        install("app", 1),
        start(("store", "node"), &[], 0),
        start(("app", "head"), &["store"], 1),
        start(("app", "hand"), &["store", "app"], 2),
    ]
}

fn facts() -> BTreeMap<HostName, HostFacts> {
    let host = |name: &str| {
        let facts = HostFacts::bare(name, CpuArchitecture::X86_64, 1024);
        (name.parse().unwrap(), facts)
    };
    HOSTS.map(host).into()
}

/// Describes waves: title, waves before on all hosts, waves before on the same host, and steps on one host.
fn describe(waves: &[Wave]) -> Vec<String> {
    let describe = |wave: &Wave| {
        let (after, on_host) = (&wave.after, &wave.after_on_host);
        let steps = wave.batches.first().map_or(0, |batch| batch.steps.len());
        format!("{}: {after:?} {on_host:?}, {steps}", wave.title)
    };
    waves.iter().map(describe).collect()
}

#[test]
fn operations_wait_for_those_that_they_name() {
    let waves = schedule(operations(), &facts());
    let expected = [
        "install store: [] [], 1",
        "install app: [] [], 1",
        // Nothing to wait for: its files are written with its start.
        "start store.node: [] [0], 2",
        // Its file, and the enabling of its unit.
        "configure app.head: [] [1], 2",
        "start app.head: [2] [1, 3], 1",
        // Its only file is shared, and written by then.
        "start app.hand: [2, 4] [1], 1",
    ];
    assert_eq!(describe(&waves), expected);
}

#[test]
fn an_operation_can_wait_for_whatever_is_sorted_before_it() {
    let in_turn = [("c", 2), ("a", 0), ("b", 1)]
        .map(|(name, position)| install(name, position).after([Dependency::Previous]));
    let expected = [
        "install a: [] [], 1",
        "install b: [0] [], 1",
        "install c: [1] [], 1",
    ];
    assert_eq!(describe(&schedule(in_turn.into(), &facts())), expected);
}

#[test]
fn the_order_in_which_operations_are_found_does_not_matter() {
    let expected = schedule(operations(), &facts());
    for first in 0..operations().len() {
        for second in 0..operations().len() {
            let mut shuffled = operations();
            shuffled.rotate_left(first);
            shuffled.swap(0, second);
            assert_eq!(schedule(shuffled, &facts()), expected, "{first} {second}");
        }
    }
}
