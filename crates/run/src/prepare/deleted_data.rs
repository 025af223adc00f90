//! Measures the data that a plan deletes, and refuses it if the user has not asked for that.
//!
//! The planner can't know what is in a folder. Where it needs one to be empty it says so in a step,
//! which the host checks again once the instance has stopped.

use std::collections::BTreeMap;

use sdtd_facts::FactsRequest;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_model::units::format_rough_bytes;
use sdtd_plan_model::{Plan, Step};

use crate::error::{RunError, refuse_if_any};
use crate::fleet::host_state_paths;
use crate::observe::facts::collect_facts;
use crate::observed::Observed;
use crate::session::Session;

/// Stores in a plan the sizes of the data that it deletes. Only hosts with such data are queried.
///
/// # Errors
/// When a folder that the plan needs to be empty has data.
pub(super) async fn measure_deleted_data(
    session: &Session,
    observed: &Observed,
    plan: &mut Plan,
) -> Result<(), RunError> {
    let mut requests: BTreeMap<HostName, FactsRequest> = BTreeMap::new();
    let mut guarded = Vec::new();
    for batch in plan.waves.iter().flat_map(|wave| &wave.batches) {
        for step in &batch.steps {
            let path = match step {
                Step::Remove { path, data: true } | Step::GiveBack { path, .. } => path,
                Step::RequireEmpty { path, service } => {
                    guarded.push((&batch.host, path, service));
                    path
                }
                _ => continue,
            };
            let request = requests.entry(batch.host.clone()).or_default();
            request.paths.insert(path.clone());
            request.sizes.insert(path.clone());
        }
    }
    for (host, paths) in host_state_paths(&observed.cluster) {
        if let Some(request) = requests.get_mut(&host) {
            request.state = paths.state;
            request.pidfiles = paths.pidfiles;
            "/nonexistent".clone_into(&mut request.store);
        }
    }

    // A host that fails here fails in the run too, before any of its data are deleted.
    let (facts, _) = collect_facts(&session.without_events(), requests).await;
    let mut problems = Vec::new();
    for (host, path, service) in guarded {
        if let Some(facts) = facts.get(host)
            && facts.has_path(path)
            && !facts.empty.contains(path)
        {
            let bytes = facts.sizes.get(path);
            problems.push(unwanted_deletion(session, service, host, path, bytes));
        }
    }
    refuse_if_any(problems)?;

    let sizes = facts.into_iter().map(|(host, facts)| (host, facts.sizes));
    plan.deleted_bytes = sizes.filter(|(_, sizes)| !sizes.is_empty()).collect();
    Ok(())
}

fn unwanted_deletion(
    session: &Session,
    service: &ServiceName,
    host: &HostName,
    path: &str,
    bytes: Option<&u64>,
) -> Problem {
    let size = bytes.map_or(String::new(), |bytes| {
        format!(" ({})", format_rough_bytes(*bytes))
    });
    let cause = format!(
        "{service} leaves {host}, which would delete its data in {path}{size}; they are not copied to another host"
    );

    let folder = session.config.catalog.service_folder(service);
    let keeping = if folder.is_some_and(|folder| folder.descriptor.backup.is_some()) {
        format!(
            "To take them along, run `sdtd backup --only {service} --to DIR` before it, \
                 and `sdtd restore --only {service} --from DIR` after it"
        )
    } else {
        "Copy what you need of them first".to_owned()
    };
    Problem::new(ErrorCode::DataWouldBeDeleted, cause).with_help(format!(
            "with this change in the inventory, `sdtd deploy --delete-data {service}` deletes them. {keeping}"
        ))
}
