//! The hash by which an outdated plan is recognized.

use sha2::{Digest, Sha256};

use sdtd_model::digest::to_hex;

use crate::hosts::paths::OPERATORS_SUFFIX;
use crate::hosts::preflight_fixes::PreflightFix;

use super::PlanInput;

/// Hashes the inputs of a plan, without volatile facts such as clocks and free space.
pub(crate) fn plan_basis(input: PlanInput<'_>) -> String {
    let mut hasher = Sha256::new();
    let mut add_to_hash =
        |value: serde_json::Result<Vec<u8>>| hasher.update(value.unwrap_or_default());
    add_to_hash(serde_json::to_vec(input.cluster));

    // Only `check` reads these files.
    let checked = PreflightFix::block_locations().map(|(path, _)| path);
    for (name, facts) in input.facts {
        let mut stable = facts.clone();
        stable
            .files
            .retain(|path, _| !checked.contains(path) && !path.ends_with(OPERATORS_SUFFIX));
        stable.time = 0;
        stable.clock_offset = 0;
        stable.disks.clear();
        stable.sizes.clear();
        stable.listening.clear();
        stable.addresses.clear();
        stable.mac_addresses.clear();
        for unit in stable.units.values_mut() {
            unit.uptime_s = None;
            unit.memory_mb = None;
        }
        add_to_hash(serde_json::to_vec(&(name, stable)));
    }

    add_to_hash(serde_json::to_vec(input.resources));
    let moves: Vec<_> = input.moves.iter().collect();
    add_to_hash(serde_json::to_vec(&moves));
    add_to_hash(serde_json::to_vec(&input.options.instances_to_reinitialize));
    add_to_hash(serde_json::to_vec(&input.options.upgrades_to_finalize));
    add_to_hash(serde_json::to_vec(&input.options.migrations_to_finalize));
    add_to_hash(serde_json::to_vec(&input.options.roll_options));
    for service in &input.options.data_to_delete {
        add_to_hash(serde_json::to_vec(service));
    }

    let live: Vec<_> = input.live.iter().collect();
    add_to_hash(serde_json::to_vec(&live));

    for (engine, jobs) in input.jobs {
        for (name, job) in jobs.iter().flatten() {
            // An active job alternates between starting and running by itself, so only end states
            // are hashed.
            let end_state = Some(job.status.state).filter(|state| !state.is_active());
            add_to_hash(serde_json::to_vec(&(engine, name, &job.record, end_state)));
        }
    }
    for connector in input.connectors.values().flatten().flatten() {
        add_to_hash(serde_json::to_vec(&(&connector.name, &connector.config)));
    }
    to_hex(&hasher.finalize())
}
