//! Orders operations into waves. This is the only place that decides which wave follows which.
//!
//! 1. Operations are sorted by their section, the position of their service, role and member, and
//!    their kind.
//! 2. A dependency matches only operations that are sorted earlier, so there are no cycles.
//! 3. Files of instances whose start must wait are written meanwhile, in a wave of their own.
//! 4. Services change only after all hosts have recorded the change. So an interrupted run has not
//!    acted on what only a minority has, and the next run may ignore that (`state/majority.rs`).

use std::collections::{BTreeMap, BTreeSet};

use tracing::trace;

use sdtd_facts::HostFacts;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_plan_model::{Batch, Step, UnitChange, Wave};

use super::{Dependency, EarlyConfiguration, Operation, OperationKind, PlanSection};

/// Orders operations into waves. The order in which they are given does not matter.
#[must_use]
pub fn schedule(
    mut operations: Vec<Operation>,
    facts: &BTreeMap<HostName, HostFacts>,
) -> Vec<Wave> {
    operations.sort_by_key(sort_key);

    let mut scheduler = Scheduler {
        facts,
        scheduled: Vec::new(),
    };
    for operation in operations {
        scheduler.add(operation);
    }

    let waves = scheduler.scheduled.into_iter();
    waves.map(|operation| operation.wave).collect()
}

/// Appends waves that were scheduled separately, such as those of a stage. The appended waves wait
/// for all existing waves.
pub(crate) fn append_waves(all: &mut Vec<Wave>, waves: Vec<Wave>) {
    let before = all.len();
    for mut wave in waves {
        for index in wave.after.iter_mut().chain(&mut wave.after_on_host) {
            *index += before;
        }
        wave.after.splice(0..0, 0..before);

        // Titles identify waves, so a duplicate title gets a number.
        let title = wave.title.clone();
        let mut number = 1;
        while all.iter().any(|other| other.title == wave.title) {
            number += 1;
            wave.title = format!("{title} ({number})");
        }
        all.push(wave);
    }
}

fn sort_key(operation: &Operation) -> (PlanSection, [usize; 2], OperationKind) {
    (operation.section, operation.position, operation.kind)
}

struct Scheduler<'a> {
    facts: &'a BTreeMap<HostName, HostFacts>,
    /// The scheduled operations. An operation's index here is the index of its wave.
    scheduled: Vec<Operation>,
}

impl Scheduler<'_> {
    fn add(&mut self, mut operation: Operation) {
        let mut after = self.waves_of(&operation.after);
        let splits = match operation.early_configuration {
            EarlyConfiguration::Never => false,
            EarlyConfiguration::WhileWaiting => !after.is_empty(),
            EarlyConfiguration::Always => true,
        };

        let mut after_on_host = self.waves_of(&operation.after_on_host);
        if splits {
            let configuration = self.split_off_configuration(&mut operation);
            if !configuration.wave.batches.is_empty() {
                after_on_host.insert(self.scheduled.len());
                self.scheduled.push(configuration);
            }
        }

        if operation.section > PlanSection::Packages {
            after.extend(self.scheduled.iter().position(|other| other.is_barrier));
        }
        operation.wave.after = after.into_iter().collect();
        operation.wave.after_on_host = after_on_host.into_iter().collect();
        trace!(
            index = self.scheduled.len(),
            title = %operation.wave.title,
            after = ?operation.wave.after,
            after_on_host = ?operation.wave.after_on_host,
            "scheduled a wave"
        );
        self.scheduled.push(operation);
    }

    /// Returns the indices of the scheduled waves that these dependencies name.
    fn waves_of(&self, dependencies: &[Dependency]) -> BTreeSet<usize> {
        let mut waves = BTreeSet::new();
        for (index, other) in self.scheduled.iter().enumerate() {
            if dependencies
                .iter()
                .any(|dependency| dependency.includes(other))
            {
                waves.insert(index);
            }
        }
        if dependencies.contains(&Dependency::Previous) {
            waves.extend(self.scheduled.len().checked_sub(1));
        }
        waves
    }

    /// Moves the steps for files and folders out of `start`, into an operation that need not wait
    /// for other services.
    fn split_off_configuration(&self, start: &mut Operation) -> Operation {
        let service = start.service.clone();
        let mut batches: Vec<Batch> = Vec::new();
        for batch in &mut start.wave.batches {
            let first_to_wait = batch
                .steps
                .iter()
                .position(|step| matches!(step, Step::Once { .. } | Step::Unit { .. }))
                .unwrap_or(0);
            let mut steps: Vec<Step> = batch.steps.drain(..first_to_wait).collect();
            steps.retain(|step| !self.is_step_done_before(service.as_ref(), &batch.host, step));
            if steps.is_empty() {
                continue;
            }

            // Enabling a unit makes systemd reload all units. Do that early too, while the start is
            // waiting.
            let facts = self.facts.get(&batch.host);
            if facts.is_some_and(|facts| facts.systemd)
                && let Some(Step::Unit { unit, to, within }) = batch.steps.first()
                && *to == UnitChange::Start
            {
                steps.push(Step::Unit {
                    unit: unit.clone(),
                    to: UnitChange::Enable,
                    within: *within,
                });
            }

            // Use one batch per host, and write each file once: instances may share files.
            match batches.iter_mut().find(|other| other.host == batch.host) {
                Some(other) => {
                    steps.retain(|step| !other.steps.contains(step));
                    other.steps.extend(steps);
                }
                None => batches.push(super::host_batch(&batch.host, steps)),
            }
        }

        let role = start.wave.role.clone();
        let title = role.as_ref().map(|role| format!("configure {role}"));
        let mut after_on_host = self.waves_of(&start.after_on_host_without_records());
        after_on_host.extend(
            self.waves_with_files(service.as_ref())
                .map(|(index, _)| index),
        );
        let wave = Wave {
            title: title.unwrap_or_default(),
            role,
            after_on_host: after_on_host.into_iter().collect(),
            batches,
            ..Wave::default()
        };
        Operation {
            position: start.position,
            ..Operation::new(OperationKind::ConfigureInstances, wave)
        }
    }

    /// Returns the scheduled operations that may write files of a service's instances, by index. If
    /// the files of a start were split off, the split-off operation is returned instead of the
    /// start.
    fn waves_with_files(
        &self,
        service: Option<&ServiceName>,
    ) -> impl Iterator<Item = (usize, &Operation)> {
        let has_files = move |(index, operation): &(usize, &Operation)| {
            let before = index.checked_sub(1).map(|index| &self.scheduled[index]);
            let is_split = operation.kind == OperationKind::StartInstances
                && before.is_some_and(|other| other.kind == OperationKind::ConfigureInstances);
            let kind = operation.kind;
            let writes = kind.changes_role() || kind == OperationKind::ConfigureInstances;
            writes && !is_split && operation.service.as_ref() == service
        };
        self.scheduled.iter().enumerate().filter(has_files)
    }

    /// Whether a scheduled wave of the same service does the same step on a host already.
    fn is_step_done_before(
        &self,
        service: Option<&ServiceName>,
        host: &HostName,
        step: &Step,
    ) -> bool {
        let waves = self.waves_with_files(service);
        let mut batches = waves.flat_map(|(_, operation)| &operation.wave.batches);
        batches.any(|batch| &batch.host == host && batch.steps.contains(step))
    }
}

impl Operation {
    /// The records of data folders only matter for a start, not for writing its files.
    fn after_on_host_without_records(&self) -> Vec<Dependency> {
        let mut dependencies = self.after_on_host.clone();
        dependencies.retain(|dependency| !matches!(dependency, Dependency::DataRecords(_)));
        dependencies
    }
}

#[cfg(test)]
mod tests {
    //! Schedules a hand-built cluster: a store on two hosts, and an app with two roles that depends
    //! on the store.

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
        let host_batch =
            |host: &str| super::super::host_batch(&host.parse().unwrap(), steps.to_vec());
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

    /// Describes each wave: its title, its dependencies on all hosts and on the same host, and its
    /// number of steps on one host.
    fn describe(waves: &[Wave]) -> Vec<String> {
        let describe = |wave: &Wave| {
            let (after, on_host) = (&wave.after, &wave.after_on_host);
            let steps = wave.batches.first().map_or(0, |batch| batch.steps.len());
            format!("{}: {after:?} {on_host:?}, {steps}", wave.title)
        };
        waves.iter().map(describe).collect()
    }

    #[test]
    fn operations_wait_for_their_dependencies() {
        let waves = schedule(operations(), &facts());
        let expected = [
            "install store: [] [], 1",
            "install app: [] [], 1",
            // No dependencies, so the files are written in the same wave as the start.
            "start store.node: [] [0], 2",
            // Two steps: the role's file, and enabling its unit.
            "configure app.head: [] [1], 2",
            "start app.head: [2] [1, 3], 1",
            // The role's only file is shared, and has been written already.
            "start app.hand: [2, 4] [1], 1",
        ];
        assert_eq!(describe(&waves), expected);
    }

    #[test]
    fn previous_dependency_follows_sort_order() {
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
    fn schedule_is_independent_of_input_order() {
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
}
