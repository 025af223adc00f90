//! The commands of scenario files.

use std::fmt::Write as _;

use sdtd_facts::{DirFact, FileFact, ListeningPort, UnitState};
use sdtd_model::event::Problem;
use sdtd_plan::{
    CheckVerdict, InstanceSelection, PendingDeploy, PlanDetail, StatusNotes, host_checks,
    mask_plan, plan_text, status_notes,
};
use sdtd_plan_model::{Plan, Step, UnitChange};
use sdtd_run::RunError;
use sdtd_run::observe::observe_reachable;
use sdtd_run::prepare::{DataRemoval, PackagePolicy, RequestedAction, prepare_plan};
use sdtd_testkit::fake_host::{FakeHostState, StepFaultKind};

use super::Simulator;
use super::dynamic_config;
use super::output::{numbers, received, search_event_log, steps, summary, topics};
use super::records;
use super::scenario_file::Command;
use super::services::Health;
use super::step_observer::FaultRule;

/// Runs a command, and returns its output.
pub async fn run(simulator: &mut Simulator, command: &Command) -> String {
    let words = command.words();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let given = || command.heredoc.clone().unwrap_or_default();
    match words[..] {
        ["inventory"] => simulator.inventory = given(),
        ["recorded", name] => records::load(simulator, name),
        ["change", old, "to", new] => edit_inventory(simulator, old, new),
        ["plan"] => return plan(simulator, PlanDetail::Steps).await,
        ["plan", "usual"] => return plan(simulator, PlanDetail::Usual).await,
        ["plan", "full"] => return plan(simulator, PlanDetail::Full).await,
        ["plan", "unseen"] => _ = plan(simulator, PlanDetail::Full).await,
        ["check"] => return check(simulator).await,
        ["mend"] => return apply_fixes(simulator).await,
        ["deploy"] => return deploy(simulator).await,
        ["deploy", "--accept-unavailable"] => {
            simulator.accepts_outage = true;
            let output = deploy(simulator).await;
            simulator.accepts_outage = false;
            return output;
        }
        ["deploy", "--min-isr-only"] => {
            simulator.roll.min_isr_only = true;
            let output = deploy(simulator).await;
            simulator.roll.min_isr_only = false;
            return output;
        }
        ["deploy", "--max-unavailable", width] => {
            return deploy_with_max_unavailable(simulator, width).await;
        }
        ["deploy", "--reinitialize", ids, ref more @ ..] => {
            return reinitialize(simulator, ids, more).await;
        }
        [command @ ("deploy" | "plan"), "--delete-data", service] => {
            return delete_data(simulator, command, service).await;
        }
        ["deploy", "with", "outage"] => return deploy_with_outage(simulator).await,
        ["deploy", "--forget", host] => {
            simulator.hosts_to_forget.insert(host.parse().unwrap());
            let output = deploy(simulator).await;
            simulator.hosts_to_forget.clear();
            return output;
        }
        ["deploy", "--replace", host] => {
            simulator.replace = Some(host.parse().unwrap());
            let output = deploy(simulator).await;
            simulator.replace = None;
            return output;
        }
        ["deploy", "--replace", host, "--with", by] => {
            return replace_dead_host(simulator, host, by).await;
        }
        ["finalize", service] => {
            simulator.finalize = Some(service.parse().unwrap());
            let output = deploy(simulator).await;
            simulator.finalize = None;
            return output;
        }
        ["migrate", "--finalize", service] => {
            simulator.finalize_migration = Some(service.parse().unwrap());
            let output = deploy(simulator).await;
            simulator.finalize_migration = None;
            return output;
        }
        ["restart", selection, "--accept-unavailable"] => {
            simulator.accepts_outage = true;
            let output = run_lifecycle_command(simulator, &["restart", selection]).await;
            simulator.accepts_outage = false;
            return output;
        }
        ["stop" | "start" | "restart" | "rollback" | "destroy", ..] => {
            return run_lifecycle_command(simulator, &words).await;
        }
        ["maintain", ref hosts @ .., "--", command] => {
            return maintain(simulator, hosts, command).await;
        }
        ["text", host, path] => {
            let world = simulator.world.lock().unwrap();
            let host: sdtd_model::id::HostName = host.parse().unwrap();
            let file = world.hosts[&host].files.get(path);
            let text = file.map_or("(no such file)", |file| &file.text);
            return text.lines().map(|line| format!("  | {line}\n")).collect();
        }
        ["steps", host] => return steps(simulator, host),
        ["received"] => return received(simulator),
        ["leaving"] => return describe_leaving(simulator).await,
        ["newer"] => return describe_newer_versions(simulator).await,
        ["removed"] => return describe_status_notes(simulator, |all| all.removed).await,
        ["migrations"] => return describe_status_notes(simulator, |all| all.migrations).await,
        ["pending"] => {
            let notes = |all: StatusNotes| all.pending.iter().map(PendingDeploy::to_note).collect();
            return describe_status_notes(simulator, notes).await;
        }
        ["numbers"] => return numbers(simulator),
        ["topics"] => return topics(simulator),
        ["given"] => return dynamic_config::given(simulator),
        ["given", host, key, value] => dynamic_config::give(simulator, host, key, value),
        ["laptop"] => simulator.switch_operator_machine(),
        ["told", text] => return search_event_log(simulator, text),
        _ => return run_host_property_command(simulator, &words, &given()),
    }
    String::new()
}

/// `more` is empty, or `--accept-loss NAME`.
async fn reinitialize(simulator: &mut Simulator, ids: &str, more: &[&str]) -> String {
    simulator
        .reinitialize
        .extend(ids.split(',').map(|id| id.parse().unwrap()));
    simulator
        .accepted_losses
        .extend(more.get(1).map(ToString::to_string));
    simulator.observer.lock().unwrap().allows_shutdown = !more.is_empty();
    let output = deploy(simulator).await;
    simulator.observer.lock().unwrap().allows_shutdown = false;
    simulator.reinitialize.clear();
    simulator.accepted_losses.clear();
    output
}

/// Runs the commands that change a host's properties.
fn run_host_property_command(simulator: &mut Simulator, words: &[&str], given: &str) -> String {
    match *words {
        ["memory", host, mb] => {
            simulator.edit_host(host, |state| state.memory_mb = mb.parse().unwrap());
        }
        ["clock", host, "now"] => simulator.edit_host(host, |state| {
            state.time = sdtd_model::unix_time_seconds().try_into().unwrap();
        }),
        ["clock", host, seconds] => simulator.edit_host(host, |state| {
            state.time += seconds.parse::<i64>().unwrap();
        }),
        ["arch", host, name] => {
            let arch = sdtd_model::id::CpuArchitecture::from_debian(name).unwrap();
            simulator.edit_host(host, |state| state.arch = Some(arch));
        }
        ["swappiness", host, n] => {
            simulator.edit_host(host, |state| state.swappiness = n.parse().ok());
        }
        ["rename", old, new] => {
            let mut world = simulator.world.lock().unwrap();
            let state = world.hosts.remove(old);
            let new = new.parse().unwrap();
            world.hosts.insert(new, state.unwrap());
        }
        ["old", host] => downgrade_record(simulator, host),
        ["knows", host, name, at] => simulator.edit_host(host, |state| {
            let at = (at != "not").then(|| at.to_owned());
            state.names.insert(name.to_owned(), at);
        }),
        ["cut", host, yes] => simulator.edit_host(host, |state| state.cut_off = yes == "yes"),
        ["nameless", host] => simulator.edit_host(host, |state| state.nameless = true),
        ["no-getent", host] => simulator.edit_host(host, |state| state.lacks_getent = true),
        ["quiet", host] => simulator.edit_host(host, |state| state.listening.clear()),
        _ => return run_host_state_command(simulator, words, given),
    }
    String::new()
}

/// Runs the commands that change a host's files and processes, or inject faults.
fn run_host_state_command(simulator: &mut Simulator, words: &[&str], given: &str) -> String {
    match *words {
        ["kill", host] => simulator.edit_host(host, |state| {
            state.dead = true;
            state
                .units
                .values_mut()
                .for_each(|unit| unit.active = false);
        }),
        ["boot", host] => boot(simulator, host),
        ["ready"] => finish_start_up(simulator),
        ["crash", unit, host] => simulator.edit_host(host, |state| {
            state.units.get_mut(unit).unwrap().active = false;
        }),
        ["stopping", unit, host] => simulator.edit_host(host, |state| {
            let unit = state.units.get_mut(unit).unwrap();
            (unit.active, unit.state) = (false, UnitState::Deactivating);
        }),
        ["edit", host, path] => write_file(simulator, host, path, given),
        ["folder", host, path] => simulator.edit_host(host, |state| make_folder(state, path)),
        ["disk", host, path, free_mb] => simulator.edit_host(host, |state| {
            make_folder(state, path);
            state
                .data_disks
                .insert(path.to_owned(), free_mb.parse().unwrap());
        }),
        ["wipe", host, folder] => simulator.edit_host(host, |state| {
            let below = format!("{folder}/");
            state.files.retain(|path, _| !path.starts_with(&below));
        }),
        ["replace", host] => simulator.edit_host(host, |state| {
            *state = FakeHostState {
                memory_mb: state.memory_mb,
                time: state.time,
                ..FakeHostState::default()
            };
        }),
        ["remove", host, path] => simulator.edit_host(host, |state| _ = state.files.remove(path)),
        ["listen", host, address, port, process] => simulator.edit_host(host, |state| {
            let (pid, process) = (Some(4711), Some(process.to_owned()));
            let port = port.parse().unwrap();
            state.listening.push(ListeningPort {
                address: address.to_owned(),
                port,
                pid,
                process,
            });
        }),
        ["format", host, format] => set_record_format(simulator, host, format),
        ["half", host] => simulator.edit_host(host, |state| {
            state.incoming.values_mut().for_each(|have| *have /= 2);
        }),
        ["damage", host, package] => simulator.edit_host(host, |state| {
            let is_of = |tree: &&String| tree.starts_with(package);
            let tree = state.store.iter().find(is_of).unwrap().clone();
            state.damaged.insert(tree);
        }),
        ["deep", yes] => simulator.verifies_packages = yes == "yes",
        ["seed", text] => text.clone_into(&mut simulator.seed),
        ["fault", "none"] => simulator.observer.lock().unwrap().rules.clear(),
        ["fault", kind, text] => add_fault_rule(
            simulator,
            FaultRule::Like(text.to_owned(), fault_kind(kind)),
        ),
        ["interrupt", text] => add_fault_rule(simulator, FaultRule::Interrupt(text.to_owned())),
        ["uninterrupt"] => {
            let mut observer = simulator.observer.lock().unwrap();
            observer.stop = sdtd_model::StopSignal::default();
            observer.rules.clear();
        }
        _ => run_service_command(simulator, words),
    }
    String::new()
}

/// Runs the commands that change the behaviour of the simulated services.
fn run_service_command(simulator: &Simulator, words: &[&str]) {
    let mut services = simulator.services.lock().unwrap();
    match *words {
        ["mute", unit, host] => {
            let key = (host.parse().unwrap(), unit.to_owned());
            services.mute.insert(key);
        }
        ["break", unit, host] => {
            let key = (host.parse().unwrap(), unit.to_owned());
            let pid = simulator.world.lock().unwrap().hosts[host].units[unit].pid;
            services.broken.insert(key, pid);
        }
        ["alone", id, selection] => {
            let id = id.parse().unwrap();
            services.alone.insert(id, selection.to_owned());
        }
        ["single", "none"] => services.alone.clear(),
        ["forbid", why] => services.forbidden = Some(why.to_owned()),
        ["allow"] => services.forbidden = None,
        ["unmute"] => services.mute.clear(),
        ["leader", unit, host] => {
            let host = host.parse().unwrap();
            services.leaders.insert(unit.to_owned(), host);
        }
        ["when", unit, host, "leader", next] => {
            let (host, next) = (host.parse().unwrap(), next.parse().unwrap());
            services.moves.insert((unit.to_owned(), host), next);
        }
        _ => panic!("no such command: {words:?}"),
    }
}

fn add_fault_rule(simulator: &Simulator, rule: FaultRule) {
    simulator.observer.lock().unwrap().rules.push(rule);
}

fn fault_kind(word: &str) -> StepFaultKind {
    match word {
        "fails" => StepFaultKind::Fails,
        "lost-before" => StepFaultKind::LostBefore,
        "lost-after" => StepFaultKind::LostAfter,
        other => panic!("no such fault: {other}"),
    }
}

fn edit_inventory(simulator: &mut Simulator, old: &str, new: &str) {
    assert!(
        simulator.inventory.contains(old),
        "the inventory has no `{old}`"
    );
    simulator.inventory = simulator.inventory.replace(old, new);
}

/// Runs `maintain`, and lists its steps in order.
async fn maintain(simulator: &mut Simulator, words: &[&str], command: &str) -> String {
    let accepts = words.first() == Some(&"--accept-unavailable");
    simulator.accepts_outage = accepts;
    let result = simulator
        .maintain(&words[usize::from(accepts)..], command)
        .await;
    simulator.accepts_outage = false;
    match result {
        Ok(()) => simulator
            .done
            .iter()
            .map(|line| format!("{line}\n"))
            .collect(),
        Err(failure) => format_failure(failure),
    }
}

/// Powers a host on again.
fn boot(simulator: &Simulator, host: &str) {
    simulator.edit_host(host, FakeHostState::reboot);
}

/// Lets all running units finish their start-up.
fn finish_start_up(simulator: &Simulator) {
    let world = simulator.world.lock().unwrap();
    let mut services = simulator.services.lock().unwrap();
    for (host, state) in &world.hosts {
        for unit in state.units.keys() {
            while services.health(&world, host, unit, true) == Health::Starting
                && !services.is_broken(&world, host, unit)
            {}
        }
    }
}

/// Creates a folder and its parents, as a user would.
pub fn make_folder(state: &mut FakeHostState, path: &str) {
    let above = path.match_indices('/').filter(|(at, _)| *at > 0);
    for folder in above.map(|(at, _)| &path[..at]).chain([path]) {
        if state.links.contains_key(folder) {
            continue;
        }
        let fresh = || DirFact {
            mode: "0755".to_owned(),
            owner: "root".to_owned(),
        };
        state.dirs.entry(folder.to_owned()).or_insert_with(fresh);
    }
}

fn write_file(simulator: &Simulator, host: &str, path: &str, text: &str) {
    simulator.edit_host(host, |state| {
        make_folder(state, path.rsplit_once('/').map_or("", |(above, _)| above));
        let fresh = FileFact {
            text: String::new(),
            mode: "0644".to_owned(),
            owner: "root".to_owned(),
        };
        text.clone_into(&mut state.files.entry(path.to_owned()).or_insert(fresh).text);
    });
}

fn set_record_format(simulator: &Simulator, host: &str, format: &str) {
    simulator.edit_host(host, |state| {
        let record = |path: &&String| path.ends_with("/record.json");
        let path = state.files.keys().find(record).unwrap().clone();
        let file = state.files.get_mut(&path).unwrap();
        let field = regex_lite::Regex::new(r#""format": \d+"#).unwrap();
        let text = field.replace(&file.text, format!(r#""format": {format}"#));
        file.text = text.into_owned();
    });
}

/// Turns a host's record into one of a build from before 1.0.0, which has no footprints.
fn downgrade_record(simulator: &Simulator, host: &str) {
    simulator.edit_host(host, |state| {
        let record = |path: &&String| path.ends_with("/record.json");
        let path = state.files.keys().find(record).unwrap().clone();
        let file = state.files.get_mut(&path).unwrap();
        let mut json: serde_json::Value = serde_json::from_str(&file.text).unwrap();
        json.as_object_mut().unwrap().remove("services");
        file.text = serde_json::to_string_pretty(&json).unwrap() + "\n";
    });
}

async fn plan(simulator: &mut Simulator, detail: PlanDetail) -> String {
    match simulator.plan().await {
        Ok(planned) => {
            let text = plan_text(&planned.plan, detail);
            let json = serde_json::to_string(&mask_plan(&planned.plan)).unwrap();
            simulator.event_log.extend([text.as_str(), json.as_str()]);

            // The text leaves out waves that only write records. Their order is what makes an
            // interrupted run safe, so scenarios check the order too.
            let titles = planned.plan.waves.iter().map(|wave| wave.title.as_str());
            if detail == PlanDetail::Steps && titles.clone().any(|title| !text.contains(title)) {
                return format!(
                    "{text}(all waves: {})\n",
                    titles.collect::<Vec<_>>().join("; ")
                );
            }
            text
        }
        Err(failure) => format_failure(failure),
    }
}

/// Lists the host checks that do not pass, and counts those that do.
async fn check(simulator: &mut Simulator) -> String {
    let (session, _collected) = simulator.create_session();
    let observed = observe_reachable(&session).await;
    let checks = host_checks(session.plan_input(&observed)).unwrap();
    let passed = checks
        .iter()
        .filter(|c| c.verdict == CheckVerdict::Pass)
        .count();
    let remaining = checks.iter().filter(|c| c.verdict != CheckVerdict::Pass);

    let mut out = String::new();
    for check in remaining {
        let help = check.help.as_deref().unwrap_or_default();
        let _ = writeln!(
            out,
            "{:?} {}: {}: {}\n  help: {help}",
            check.verdict, check.kind, check.host, check.found
        );
    }
    format!("{out}{passed} passed")
}

/// Runs `check --apply`; returns its plan and its summary.
async fn apply_fixes(simulator: &mut Simulator) -> String {
    let (session, _collected) = simulator.create_session();
    let request = RequestedAction::FixHosts.into();
    let planned = prepare_plan(&session, &request, PackagePolicy::OnlyName).await;
    let planned = planned.unwrap();
    let output = plan_text(&planned.plan, PlanDetail::Usual);
    let result = simulator.apply(planned).await.unwrap();
    format!("{output}{}", summary(&result))
}

async fn deploy(simulator: &mut Simulator) -> String {
    match simulator.deploy().await {
        Ok(result) => summary(&result),
        Err(failure) => format_failure(failure),
    }
}

/// Runs a deploy that may stop all members together, and need not end with a verified cluster.
async fn deploy_with_outage(simulator: &mut Simulator) -> String {
    let planned = simulator.plan().await.unwrap();
    simulator.observer.lock().unwrap().allows_shutdown = true;
    let result = simulator.apply(planned).await.unwrap();
    simulator.observer.lock().unwrap().allows_shutdown = false;
    summary(&result)
}

/// Runs `deploy` or `plan` with `--delete-data`.
async fn delete_data(simulator: &mut Simulator, command: &str, service: &str) -> String {
    simulator.data_to_delete.insert(service.parse().unwrap());
    let output = match command {
        "plan" => plan(simulator, PlanDetail::Usual).await,
        _ => deploy(simulator).await,
    };
    simulator.data_to_delete.clear();
    output
}

/// Returns one kind of the notes that `status` prints below its table.
async fn describe_status_notes(
    simulator: &Simulator,
    notes_of: fn(StatusNotes) -> Vec<Problem>,
) -> String {
    let (session, _collected) = simulator.create_session();
    let observed = observe_reachable(&session).await;
    let notes = notes_of(status_notes(session.plan_input(&observed)));
    if notes.is_empty() {
        "none".to_owned()
    } else {
        notes.iter().map(problem_text).collect()
    }
}

/// Replaces a dead host. If that is refused, the simulated services are restored.
async fn replace_dead_host(simulator: &mut Simulator, host: &str, by: &str) -> String {
    let before = simulator.services.lock().unwrap().clone();
    simulator.replace_host(host, by);
    let output = deploy(simulator).await;
    simulator.replacement = None;
    if output.starts_with("exit ") {
        *simulator.services.lock().unwrap() = before;
    }
    output
}

fn allow_unavailable(simulator: &Simulator, number: usize) {
    let mut observer = simulator.observer.lock().unwrap();
    (observer.peak_unavailable, observer.max_unavailable) = (0, number);
}

/// Deploys with `--max-unavailable`, given as `N` or `ROLE=N`.
async fn deploy_with_max_unavailable(simulator: &mut Simulator, text: &str) -> String {
    let (role, number) = text.split_once('=').unwrap_or(("", text));
    let number: u16 = number.parse().unwrap();
    match role {
        "" => simulator.roll.width = Some(number),
        role => _ = simulator.roll.widths.insert(role.to_owned(), number),
    }

    allow_unavailable(simulator, usize::from(number));
    let output = deploy(simulator).await;
    simulator.observer.lock().unwrap().max_unavailable = 1;
    simulator.roll = sdtd_plan::RollOptions::default();

    let peak_unavailable = simulator.observer.lock().unwrap().peak_unavailable;
    assert!(
        peak_unavailable <= usize::from(number),
        "{peak_unavailable} were down at once"
    );
    format!("{output}down at once: {peak_unavailable}\n")
}

fn format_failure(error: RunError) -> String {
    let failure = sdtd::failure::CommandFailure::from(error);
    format!(
        "exit {}: {failure}",
        sdtd::exit_code::exit_code(failure.kind)
    )
}

pub async fn run_lifecycle_command(simulator: &mut Simulator, words: &[&str]) -> String {
    let (session, _collected) = simulator.create_session();
    let selection = InstanceSelection(words[1..].iter().map(|word| (*word).to_owned()).collect());
    let keeps_data = words.contains(&"--keep-data");
    let action = match words[0] {
        "stop" => RequestedAction::Stop(selection),
        "start" => RequestedAction::Start(selection),
        "restart" => RequestedAction::Restart(selection),
        "rollback" => RequestedAction::Rollback,
        _ if keeps_data => RequestedAction::Destroy(DataRemoval::Keep),
        _ => RequestedAction::Destroy(DataRemoval::Delete),
    };

    let request = simulator.request_for(action);
    let planned = match prepare_plan(&session, &request, PackagePolicy::OnlyName).await {
        Ok(planned) => planned,
        Err(failure) => return format_failure(failure),
    };

    let warnings = planned.plan.warnings.iter().filter(|_| words[0] == "stop");
    let lost = planned.observed.lost_host_notes();
    let lost: String = lost.iter().chain(warnings).map(problem_text).collect();
    if words[0] == "destroy" && !keeps_data {
        assert!(
            stop_timeouts(&planned.plan).all(|within| within <= 30),
            "`destroy` does not wait long for units to stop"
        );
    }
    if planned.plan.is_empty() {
        return format!("nothing to do\n{lost}");
    }

    simulator.observer.lock().unwrap().allows_shutdown =
        simulator.accepts_outage || !matches!(words[0], "restart" | "rollback");
    // Beside hosts that are off, one more member may go down. The observer still checks the quorum.
    let dead_hosts = {
        let world = simulator.world.lock().unwrap();
        world.hosts.values().filter(|host| host.dead).count()
    };
    simulator.observer.lock().unwrap().max_unavailable = 1 + dead_hosts;
    let result = simulator.apply(planned).await;
    simulator.observer.lock().unwrap().max_unavailable = 1;
    simulator.observer.lock().unwrap().allows_shutdown = false;
    match result {
        Ok(result) => summary(&result) + &lost,
        Err(failure) => format_failure(failure),
    }
}

/// Returns the timeout of each stop step, in seconds.
fn stop_timeouts(plan: &Plan) -> impl Iterator<Item = u64> {
    let batches = plan.waves.iter().flat_map(|wave| &wave.batches);
    let steps = batches.flat_map(|batch| &batch.steps);
    steps.filter_map(|step| match step {
        Step::Unit {
            to: UnitChange::Stop,
            within,
            ..
        } => Some(*within),
        _ => None,
    })
}

/// Describes the hosts that were removed from the inventory.
async fn describe_leaving(simulator: &mut Simulator) -> String {
    let (session, _collected) = simulator.create_session();
    let observed = observe_reachable(&session).await;
    let mut out: String = observed
        .removed_host_notes(&session.planned_placement(&observed))
        .iter()
        .map(problem_text)
        .collect();

    let view = session.cluster_view(&observed);
    for member in &view.leaving {
        let runs = observed.facts[&member.id.host].is_unit_running(&member.unit);
        let state = if runs { "runs" } else { "does not run" };
        let _ = writeln!(out, "{}: {state}", member.id);
    }
    let remaining = view.members.iter().map(|member| member.id.to_string());
    let _ = writeln!(
        out,
        "expected: {}",
        remaining.collect::<Vec<_>>().join(", ")
    );
    out
}

fn problem_text(problem: &Problem) -> String {
    let help = problem.help.iter().map(|help| format!("  help: {help}\n"));
    format!("{}\n{}", problem.cause, help.collect::<String>())
}

/// Lists the newer versions, as `sdtd status` does.
async fn describe_newer_versions(simulator: &mut Simulator) -> String {
    let (session, _collected) = simulator.create_session();
    let observed = observe_reachable(&session).await;
    let mut out = String::new();
    for newer in status_notes(session.plan_input(&observed)).newer {
        let _ = writeln!(out, "{newer}");
    }
    out
}
