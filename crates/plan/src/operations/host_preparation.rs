//! Prepares all hosts concurrently: users, directories, records, hooks and the login profile.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_facts::{Facts, HostFacts, HostRecord};
use sdtd_inventory::Host;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_plan_model::{Batch, FolderClaim, Step, format_move_records, parse_move_records};

use crate::desired::compare::StepCollector;
use crate::desired::needrestart;
use crate::desired::{DesiredFile, DesiredFolder, sdtd_file};
use crate::hosts::paths::{HostPaths, is_hook_path};
use crate::input::PlanError;
use crate::parallel;
use crate::records::predicted_facts::facts_after_waves;
use crate::state::files::StateFile;
use crate::state::moves::MoveList;
use crate::state::restores::UnfinishedRestores;
use crate::state::secrets::StoredSecrets;
use crate::transitions::secret_settings::{
    SecretSetting, restore_secret_values, secret_settings, secrets_to_store, stored_secrets_without,
};

use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// The text of each host's `record.json`, in which it keeps what the cluster consists of.
pub type RecordTexts = BTreeMap<HostName, String>;

/// Adds the operation that rewrites each ledger that is damaged.
pub(crate) fn push_ledger_repair(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let mut batches = Vec::new();
    for (host, facts) in stage.context.listed_hosts_with_facts() {
        let Some(ledger) = facts.ledger.as_ref().filter(|_| facts.is_ledger_derived) else {
            continue;
        };

        // The facts hold only the entries of a damaged ledger, not its text. A garbled `before`
        // matches any content.
        let paths = HostPaths::new(stage.context.cluster, host);
        let mut steps = StepCollector::default();
        steps.steps.push(Step::File {
            path: paths.ledger_file(),
            before: Some("\0".to_owned()),
            after: ledger.to_text(),
            owner: paths.system_file_owner(),
            mode: "0644".to_owned(),
            is_internal: false,
        });
        batches.extend(found.batch_on(&host.name, steps));
    }

    let kind = OperationKind::RepairLedgers;
    found.push(Operation::on_hosts(kind, "list sdtd's own files", batches));
}

/// Adds the operation that prepares the hosts, and gives them these records.
///
/// # Errors
/// [`PlanError::Render`] if a service's profile can't be rendered.
pub(crate) fn push_host_preparation(
    stage: &StageContext<'_>,
    records: &RecordTexts,
    found: &mut FoundOperations,
) -> Result<(), PlanError> {
    let cluster = stage.context.cluster;
    let moves = format_move_records(stage.input.moves);

    let mut secrets = secret_settings(cluster, stage.context.catalog);
    if stage.input.options.is_rollback {
        restore_secret_values(&mut secrets, stage.input.state, |host| {
            let here = stage.desired.iter();
            let here = here.filter(|instance| &instance.member.id.host == host);
            let files = here.flat_map(|instance| &instance.files);
            files.map(|file| file.text.as_str()).collect()
        });
    }

    // While a host is unreachable, a new secret is stored on all reachable hosts: they may be the
    // only majority.
    let are_all_on = stage.input.unreachable_hosts().next().is_none();
    let mut keepers = SecretKeepers::new();
    for secret in &secrets {
        if are_all_on || secret.stored_value(stage.input.state).is_some() {
            keepers.insert(
                secret.storage_key(),
                secret.keepers(cluster, stage.context.placement),
            );
        }
    }

    let files = StateFiles {
        keepers: &keepers,
        records,
        secrets: &secrets,
        moves: &moves,
    };
    let hosts = stage.context.listed_hosts_with_facts();
    let prepared = parallel::parallel_map(&hosts, |(host, facts)| {
        preparation_steps(stage, files, host, facts)
    });

    let mut batches = Vec::new();
    for ((host, _), steps) in hosts.iter().zip(prepared) {
        batches.extend(found.batch_on(&host.name, steps?));
    }
    let kind = OperationKind::PrepareHosts;
    let operation = Operation {
        is_barrier: changes_agreed_state(stage, &batches),
        ..Operation::on_hosts(kind, "prepare hosts", batches)
    };
    if are_all_on && stage.stage.is_final() && !secrets.is_empty() {
        let facts = facts_after_waves(
            stage.context.facts,
            std::slice::from_ref(&operation.wave),
            &[],
        );
        push_secret_removal(stage, &keepers, &facts, found);
    }
    found.push(operation.after_on_host([Dependency::HostPreparation]));
    Ok(())
}

/// Whether these batches change what the hosts of a deployed cluster vote on. Repairing a minority
/// does not.
fn changes_agreed_state(stage: &StageContext<'_>, batches: &[Batch]) -> bool {
    let (cluster, state) = (stage.context.cluster, stage.input.state);
    let is_changed = |host: &HostName| {
        let paths = &HostPaths::new(cluster, &cluster.hosts[host]);
        let files = [
            paths.record_file(),
            StoredSecrets::path(paths),
            MoveList::path(paths),
        ];
        let own = batches.iter().filter(|batch| batch.host == *host);
        let mut steps = own.flat_map(|batch| &batch.steps);
        steps.any(|step| matches!(step, Step::File { path, .. } if files.contains(path)))
    };
    state.shared.is_some() && !state.outlasts_change_of(is_changed)
}

/// The hosts that store each secret, by its key. A secret that is not listed is stored on all
/// hosts.
type SecretKeepers<'a> = BTreeMap<String, Vec<&'a HostName>>;

fn is_kept_on(keepers: &SecretKeepers<'_>, key: &str, host: &HostName) -> bool {
    keepers.get(key).is_none_or(|hosts| hosts.contains(&host))
}

/// Adds the operation that deletes secrets from hosts that need not store them. It runs last, when
/// the secrets' keepers have them.
fn push_secret_removal(
    stage: &StageContext<'_>,
    keepers: &SecretKeepers<'_>,
    facts: &Facts,
    found: &mut FoundOperations,
) {
    let mut batches = Vec::new();
    for (name, paths, _) in stage.context.asked_hosts() {
        let facts = &facts[name];
        let mut steps = StepCollector::default();
        let kept = stored_secrets_without(&paths, facts, |key| !is_kept_on(keepers, key, name));
        set_state_file(&mut steps, &paths, facts, kept.as_ref());
        batches.extend(found.batch_on(name, steps));
    }

    let title = "remove secrets from hosts that do not need them";
    let operation = Operation::on_hosts(OperationKind::RemoveUnneededSecrets, title, batches);
    found.push(operation.after([Dependency::Everything]));
}

/// Adds the step that gives a host this content of a file, unless it has it; `None` removes the file.
pub(super) fn set_state_file<T: StateFile>(
    steps: &mut StepCollector,
    paths: &HostPaths,
    facts: &HostFacts,
    content: Option<&T>,
) {
    let path = T::path(paths);
    match content {
        Some(content) => {
            let file = DesiredFile {
                mode: T::MODE.to_owned(),
                ..sdtd_file(path, content.to_text())
            };
            steps.add_file(facts, &file, paths.system_file_owner().as_ref());
        }
        None if facts.has_path(&path) => steps.steps.push(Step::remove(path)),
        None => {}
    }
}

/// The contents of the files in which hosts keep the cluster's state.
#[derive(Clone, Copy)]
struct StateFiles<'a> {
    records: &'a RecordTexts,
    secrets: &'a [SecretSetting<'a>],
    keepers: &'a SecretKeepers<'a>,
    moves: &'a str,
}

fn preparation_steps(
    stage: &StageContext<'_>,
    files: StateFiles<'_>,
    host: &Host,
    facts: &HostFacts,
) -> Result<StepCollector, PlanError> {
    let cluster = stage.context.cluster;
    let name = &host.name;
    let paths = HostPaths::new(cluster, host);
    let root = paths.system_file_owner();
    let mut steps = StepCollector::default();

    // The relay directory is cleaned when the lock is taken; this step only shows that in the plan.
    let path = paths.relay_folder();
    if facts.dirs.contains_key(&path) {
        steps.steps.push(Step::RemoveEmpty { path });
    }

    steps.add_folder(facts, &sdtd_folder(paths.state_folder()), root.as_ref());
    push_restore_list_repair(stage, &paths, facts, &mut steps);

    // Write the secrets before the record, which says that they exist.
    let is_kept = |key: &str| is_kept_on(files.keepers, key, name);
    if let Some(secrets) = secrets_to_store(files.secrets, &paths, facts, is_kept) {
        set_state_file(&mut steps, &paths, facts, Some(&secrets));
    }
    if let Some(text) = files.records.get(name) {
        let file = sdtd_file(paths.record_file(), text.clone());
        steps.add_file(facts, &file, root.as_ref());
    }

    let services = services_on(stage, name);
    for service in &services {
        let user = stage.context.system_user(host, service);
        steps.add_user(facts, user.as_ref().filter(|user| *user != "root"));
    }
    for folder in [paths.package_store(), paths.incoming_folder()] {
        steps.add_folder(facts, &sdtd_folder(folder), root.as_ref());
    }

    if stage.stage.is_final() && !files.moves.is_empty() {
        // An earlier version may have written the same moves in another form.
        let now = MoveList::text_on(&paths, facts).unwrap_or_default();
        let is_same = parse_move_records(now) == parse_move_records(files.moves);
        let list = MoveList(if is_same { now } else { files.moves }.to_owned());
        set_state_file(&mut steps, &paths, facts, Some(&list));
    }
    push_hooks(stage, &services, &paths, facts, &mut steps);
    if let Some(file) = needrestart::desired_drop_in(&paths, facts) {
        steps.add_file(facts, &file, root.as_ref());
    }

    let mut block = Vec::new();
    for service in &services {
        block.extend(stage.context.profile_block(host, service)?);
    }

    // A login shell can hold only one cluster's variables, so a cluster with a prefix sets none.
    let has_block = !block.is_empty() && cluster.prefix.is_none();
    let block = has_block.then(|| block.join("\n"));
    steps.add_block(facts, &paths.profile_file(), &paths.block_name(), block);
    Ok(steps)
}

/// Replaces a damaged or outvoted list of unfinished restores with the entries from the other hosts.
fn push_restore_list_repair(
    stage: &StageContext<'_>,
    paths: &HostPaths,
    facts: &HostFacts,
    steps: &mut StepCollector,
) {
    let Some(text) = UnfinishedRestores::text_on(paths, facts) else {
        return;
    };
    let agreed = &stage.input.state.restores;
    let mut services = stage.context.cluster.services.keys();
    let own = UnfinishedRestores::parse(text);
    if !own.is_some_and(|own| services.all(|service| own.get(service) == agreed.get(service))) {
        set_state_file(
            steps,
            paths,
            facts,
            Some(agreed).filter(|all| !all.is_empty()),
        );
    }
}

fn push_hooks(
    stage: &StageContext<'_>,
    services: &BTreeSet<ServiceName>,
    paths: &HostPaths,
    facts: &HostFacts,
    steps: &mut StepCollector,
) {
    for service in services {
        let Some(folder) = stage.context.catalog.service_folder(service) else {
            continue;
        };

        let settings = &stage.context.cluster.services[service].settings;
        let mut unused = folder.descriptor.unused_hooks(settings);
        if stage.context.cluster.security.is_unset() {
            unused.extend(folder.descriptor.security_hooks());
        }

        let is_used = |path: &str| is_hook_path(path) && !unused.contains(path);
        for (path, text) in folder.text_files().filter(|(path, _)| is_used(path)) {
            let path = format!("{}/{path}", paths.hooks_folder(service));
            let file = DesiredFile {
                mode: "0755".to_owned(),
                is_internal: false,
                ..sdtd_file(path, text.to_owned())
            };
            steps.add_file(facts, &file, paths.system_file_owner().as_ref());
        }
    }
}

fn services_on(stage: &StageContext<'_>, host: &HostName) -> BTreeSet<ServiceName> {
    let packages = stage.trees.keys().filter(|(name, _)| name == host);
    let packages = packages.map(|(_, service)| service.clone());
    let instances = stage.context.placement.instances_on(host);
    packages
        .chain(instances.map(|id| id.service.clone()))
        .collect()
}

/// Returns each host's record as JSON text.
#[must_use]
pub(crate) fn record_texts(records: &BTreeMap<HostName, HostRecord>) -> RecordTexts {
    let all: Vec<_> = records.iter().collect();
    let texts = parallel::parallel_map(&all, |(name, record)| {
        ((*name).clone(), record_text(record))
    });
    texts.into_iter().collect()
}

/// Returns a record as JSON text.
pub(crate) fn record_text(record: &HostRecord) -> String {
    serde_json::to_string_pretty(record).unwrap_or_default() + "\n"
}

/// Describes a folder that only sdtd itself uses on a host.
pub(super) fn sdtd_folder(path: String) -> DesiredFolder {
    DesiredFolder {
        path,
        mode: "0755".to_owned(),
        claim: FolderClaim::Internal,
    }
}

/// Wraps `steps` with steps that install a hook on the host, and remove it and its marker
/// afterwards.
pub(super) fn with_temporary_hook(
    paths: &HostPaths,
    hook_path: &str,
    marker: &str,
    text: &str,
    steps: Vec<Step>,
) -> Vec<Step> {
    let removal = [hook_path, marker].map(|path| Step::remove(path.to_owned()));
    let hook = Step::File {
        path: hook_path.to_owned(),
        before: None,
        after: text.to_owned(),
        owner: paths.system_file_owner(),
        mode: "0755".to_owned(),
        is_internal: true,
    };
    // An interrupted run may have left the hook and its marker, so they are also removed first.
    [&removal[..], &[hook], &steps, &removal].concat()
}

/// Returns the step that writes one of sdtd's internal files. `before` is the file's content at
/// that point of the plan.
pub(super) fn sdtd_file_step(
    paths: &HostPaths,
    path: String,
    before: Option<String>,
    after: String,
) -> Step {
    Step::File {
        path,
        before,
        after,
        owner: paths.system_file_owner(),
        mode: "0644".to_owned(),
        is_internal: true,
    }
}
