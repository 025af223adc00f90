//! Observes every step before it runs: injects faults, and records violations of the invariants.

use std::collections::BTreeMap;

use sdtd_model::StopSignal;
use sdtd_model::id::HostName;
use sdtd_plan_model::{Step, UnitChange};
use sdtd_testkit::fake_host::{FakeCluster, StepFaultKind};

use super::ensemble;
use super::services::{Health, SimulatedServices};

/// When a step fails, and how.
#[derive(Debug, Clone)]
pub enum FaultRule {
    /// Only the step with this number, counted from 0 across all hosts.
    At(usize, StepFaultKind),
    /// Every step from this number on, as if sdtd had been killed.
    From(usize, StepFaultKind),
    /// Every step whose line, `<host>: <step>`, contains this text.
    Like(String, StepFaultKind),
    /// Requests a stop, as Ctrl-C does, when a step's line contains this text.
    Interrupt(String),
}

/// The faults to inject into a run, and what was observed during it.
#[derive(Default)]
pub struct StepObserver {
    pub rules: Vec<FaultRule>,
    /// The run's stop signal.
    pub stop: StopSignal,
    /// Whether members go down on purpose, as in `stop` and `destroy`.
    pub allows_shutdown: bool,
    /// How many members of a role may be down at the same time.
    pub max_unavailable: usize,
    /// The highest number of a role's members that were down at the same time.
    pub peak_unavailable: usize,
    /// The invariants that were violated.
    pub violations: Vec<String>,
    /// How many steps have started.
    pub steps_started: usize,
    up_before: BTreeMap<String, usize>,
}

impl StepObserver {
    /// Checks an ensemble when a member stops: there is no split brain, and an ensemble of three or
    /// more can still elect a leader.
    fn check_ensemble(
        &mut self,
        world: &FakeCluster,
        services: &mut SimulatedServices,
        (host, unit): (&HostName, &str),
    ) {
        let Some(mut lists) = services.ensemble(world, unit) else {
            return;
        };
        if let Some((first, other)) = ensemble::find_split_brain(&lists) {
            self.violations
                .push(format!("{first} and {other} lead apart from each other"));
        }

        let known = lists.values().map(|known| known.list.len()).min();
        let served = ensemble::leader(&lists, None).is_some();
        lists.remove(host);
        let serves = ensemble::leader(&lists, None).is_some();
        let leads = services.leaders.get(unit).cloned();
        // The remaining members elect a leader immediately if they have a quorum. Otherwise the
        // previous leader is forgotten.
        match ensemble::leader(&lists, leads.as_ref()) {
            Some(next) => _ = services.leaders.insert(unit.to_owned(), next),
            None => _ = services.leaders.remove(unit),
        }
        if served && !serves && known.unwrap_or(0) > 2 {
            self.violations
                .push(format!("{unit} of {host} goes down, and no leader is left"));
        }
    }

    /// Starts a run, and records how many members of each role are up.
    pub fn begin(&mut self, world: &FakeCluster, services: &mut SimulatedServices) {
        self.steps_started = 0;
        self.violations.clear();
        self.up_before.clear();
        for role in services.roles.clone() {
            let up = services.hosts(world, &role.unit, Health::Up).len();
            self.up_before.insert(role.unit, up);
        }
    }

    /// Checks a step, and returns the fault to inject, if any.
    pub fn step(
        &mut self,
        world: &FakeCluster,
        services: &mut SimulatedServices,
        host: &HostName,
        step: &Step,
    ) -> Option<StepFaultKind> {
        let number = self.steps_started;
        self.steps_started += 1;

        let line = format!("{host}: {step}");
        if world.hosts[host].lock.is_none() {
            self.violations.push(format!("{line}: without the lock"));
        }

        let mut kind = None;
        for rule in &self.rules {
            match rule {
                FaultRule::At(at, fault) if *at == number => kind = Some(*fault),
                FaultRule::From(at, fault) if *at <= number => kind = Some(*fault),
                FaultRule::Like(text, fault) if line.contains(text) => kind = Some(*fault),
                FaultRule::Interrupt(text) if line.contains(text) => self.stop.cancel(),
                _ => {}
            }
        }

        let is_prevented = matches!(kind, Some(StepFaultKind::Fails | StepFaultKind::LostBefore));
        if let Step::Unit { unit, to, .. } = step {
            let stops_unit = matches!(
                to,
                UnitChange::Restart | UnitChange::Stop | UnitChange::Disable
            );
            if stops_unit && !is_prevented && !self.allows_shutdown {
                self.check_unit_stop(world, services, host, unit);
            }
        }
        if !is_prevented && !self.allows_shutdown {
            self.check_voters(services, host, step);
        }
        kind
    }

    /// Checks that a voter never loses its data, and that a controller is formatted as joining
    /// exactly if the quorum already exists.
    fn check_voters(&mut self, services: &SimulatedServices, host: &HostName, step: &Step) {
        let mut here = services.voters.iter().filter(|id| &id.host == host);
        match step {
            Step::Remove { path, data: true } if path.contains("controller") => {
                if let Some(voter) = here.next() {
                    self.violations
                        .push(format!("{voter} votes and loses its data"));
                }
            }
            Step::Once { env, marker, .. } if marker.contains("controller") => {
                let joins = env.contains_key("SDTD_JOINS");
                let first = services.first_voters.iter().any(|id| &id.host == host);
                if joins == (services.voters.is_empty() || first) {
                    self.violations.push(format!(
                        "{host}: joins = {joins}, with {:?}",
                        services.voters
                    ));
                }
                if let Some(voter) = here.next() {
                    self.violations
                        .push(format!("{voter} votes and is reinitialized"));
                }
            }
            _ => {}
        }
    }

    fn check_unit_stop(
        &mut self,
        world: &FakeCluster,
        services: &mut SimulatedServices,
        host: &HostName,
        unit: &str,
    ) {
        if services.removed.contains(unit) || unit.starts_with("sdtd-") {
            return;
        }
        if services.retired.contains(unit) {
            services.voters.retain(|id| &id.host != host);
            services.first_voters.retain(|id| &id.host != host);
            return;
        }
        let Some(role) = services
            .roles
            .iter()
            .find(|role| role.unit == unit)
            .cloned()
        else {
            self.violations
                .push(format!("{unit} is no unit of this cluster"));
            return;
        };

        if !world.is_unit_running(host.as_str(), unit) {
            return;
        }
        if let Some(next) = services
            .moves
            .get(&(unit.to_owned(), host.clone()))
            .cloned()
        {
            services.leaders.insert(unit.to_owned(), next);
        }
        if services.is_broken(world, host, unit) {
            // The unit was not serving, so stopping it reduces no availability.
            return;
        }

        let mut down = services.hosts(world, unit, Health::Down);
        down.extend(services.hosts(world, unit, Health::Starting));
        down.retain(|other| other != host);
        self.peak_unavailable = self.peak_unavailable.max(down.len() + 1);
        if down.len() >= self.max_unavailable.max(1) {
            self.violations.push(format!(
                "{unit} of {host} goes down while it is down on {down:?}"
            ));
        }
        self.check_ensemble(world, services, (host, unit));

        let left = services
            .hosts(world, unit, Health::Up)
            .iter()
            .filter(|h| *h != host)
            .count();
        let had_quorum = self
            .up_before
            .get(unit)
            .is_some_and(|up| *up > role.members / 2);
        let listed = services.ensemble(world, unit).is_some();
        if role.quorum && !listed && role.members > 1 && had_quorum && left <= role.members / 2 {
            self.violations
                .push(format!("{unit}: {left} of {} are left", role.members));
        }

        let before = &self.up_before;
        let was_fully_up =
            |role: &super::services::Role| before.get(&role.unit) == Some(&role.members);
        let others = services
            .roles
            .clone()
            .into_iter()
            .filter(|other| other.unit != unit);
        for other in others.filter(was_fully_up) {
            let starting = services.hosts(world, &other.unit, Health::Starting);
            if !starting.is_empty() {
                self.violations.push(format!(
                    "{unit} of {host} goes down while {} starts",
                    other.unit
                ));
            }
        }
    }
}
