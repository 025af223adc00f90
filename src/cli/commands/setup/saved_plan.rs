//! The file that `plan --out` writes, and `deploy --plan` compares with a new plan.
//!
//! 1. Nothing in the file is ever executed or shown. A deploy makes its own plan, and applies it only
//!    if the file describes that plan. So an edit can only cause a refusal.
//! 2. A plan depends on the time and on the run's random seed, from which new secrets and IDs are
//!    derived. The file has no secrets, so its plan is made with a public seed.
//! 3. A deploy therefore plans twice. The plan with the public seed and the file's time must equal
//!    the file. The plan that is applied must have the same inputs and steps as that one.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use serde::{Deserialize, Serialize};

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::mask_plan;
use sdtd_plan_model::{PLAN_FORMAT_VERSION, Plan, Step};
use sdtd_run::Session;
use sdtd_run::prepare::{PackagePolicy, Request, prepare_plan};

use crate::output_file::{FileAccess, write_output_file};
use crate::report::SecretMask;

/// The maximum size of a saved plan. It has the text of each file of each host.
const MAX_FILE_BYTES: u64 = 256 << 20;
/// The seed of the plans in files. No such plan is applied.
const PUBLIC_SEED: &str = "saved plan";
const REMEDY: &str = "make a new plan with `sdtd plan --out`";

/// The part of a saved plan that contains its format version.
#[derive(Deserialize)]
struct SavedPlanFormat {
    plan: PlanFormat,
}

/// Only the format's number, which can be parsed whatever the other fields are.
#[derive(Deserialize)]
struct PlanFormat {
    format: u32,
}

/// The content of a file that `sdtd plan --out` writes.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SavedPlan {
    /// When the plan was made, in seconds since 1970.
    time: u64,
    plan: Plan,
}

impl SavedPlan {
    /// Returns a copy of the session that makes the same plan whenever it gets the same `time`. Its
    /// plans must not be applied, since anybody can compute their new secrets.
    pub fn reproducible_session(session: &Session, time: u64) -> Session {
        let mut session = session.clone();
        PUBLIC_SEED.clone_into(&mut Arc::make_mut(&mut session.config).seed);
        session.choices.now = Some(time);
        session
    }

    /// Creates the saved form of a plan from [`Self::reproducible_session`]. Secrets are masked, and
    /// notes that depend on the moment, such as on free space, are left out.
    pub fn new(plan: &Plan, time: u64) -> Self {
        let mut plan = mask_plan(plan);
        plan.warnings.clear();
        plan.left.clear();
        plan.deleted_bytes.clear();

        let mask = SecretMask::default();
        for batch in plan.waves.iter_mut().flat_map(|wave| &mut wave.batches) {
            for step in &mut batch.steps {
                if let Step::File { before, after, .. } = step {
                    before
                        .iter_mut()
                        .chain([after])
                        .for_each(|text| *text = mask.mask_text(text));
                }
            }
        }
        Self { time, plan }
    }

    /// Reads a saved plan. A plan with a different format version is rejected.
    pub fn load(path: &Path) -> Result<Self, CommandFailure> {
        let failure = |kind, why: &dyn std::fmt::Display| {
            let cause = format!("{}: {why}", path.display());
            let problem = Problem::new(ErrorCode::SavedPlanUnusable, cause);
            CommandFailure::new(kind, problem.with_help(REMEDY))
        };

        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
            .map_err(|error| failure(FailureKind::Usage, &error))?;
        if bytes.len() as u64 > MAX_FILE_BYTES {
            let why = format!("it is larger than {} MiB", MAX_FILE_BYTES >> 20);
            return Err(failure(FailureKind::Usage, &why));
        }

        // Parse only the format version first: the rest may not deserialize if the version differs.
        let saved: SavedPlanFormat =
            serde_json::from_slice(&bytes).map_err(|error| failure(FailureKind::Usage, &error))?;
        if saved.plan.format != PLAN_FORMAT_VERSION {
            let why = "another version of sdtd wrote this plan";
            return Err(failure(FailureKind::Refused, &why));
        }
        serde_json::from_slice(&bytes).map_err(|error| failure(FailureKind::Usage, &error))
    }

    /// Writes the plan as JSON, into a file that only its owner can read.
    pub fn save(&self, path: &Path) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(self)? + "\n";
        let written = write_output_file(path, &text, FileAccess::Private);
        written.with_context(|| format!("can't write {}", path.display()))
    }

    /// Fails unless this file describes `plan`, which `session` has just made for `request`.
    pub async fn ensure_describes(
        &self,
        plan: &Plan,
        session: &Session,
        request: &Request,
    ) -> Result<(), CommandFailure> {
        let refusal = |cause: &str| {
            let problem = Problem::new(ErrorCode::PlanOutdated, cause).with_help(REMEDY);
            Err(CommandFailure::new(FailureKind::Refused, problem))
        };
        let outdated = "the cluster or the inventory has changed since the plan was saved";
        if self.plan.basis != plan.basis {
            return refusal(outdated);
        }

        // A later time could overflow the expiry of a certificate.
        let time = self.time.min(u64::from(u32::MAX));
        let session = Self::reproducible_session(&session.without_events(), time);
        let again = prepare_plan(&session, request, PackagePolicy::Fetch).await?;
        if again.plan.basis != plan.basis || list_changes(&again.plan) != list_changes(plan) {
            return refusal(outdated);
        }

        // Compared as JSON, since some fields of a plan are never saved.
        let expected = Self::new(&again.plan, time);
        match [self, &expected].map(serde_json::to_value) {
            [Ok(saved), Ok(expected)] if saved == expected => Ok(()),
            _ => refusal(
                "the saved plan is not the one that this inventory needs: the file was edited, or \
                 templates or packages have changed",
            ),
        }
    }
}

/// Names a plan's waves, steps and other changes, without what depends on the seed or the time.
fn list_changes(plan: &Plan) -> Vec<String> {
    let mut lines = Vec::new();
    for wave in &plan.waves {
        lines.push(wave.title.clone());
        for batch in &wave.batches {
            let steps = batch.steps.iter();
            lines.extend(steps.map(|step| format!("{}: {step}", batch.host)));
        }
        lines.extend(wave.resources.iter().map(|change| change.text.clone()));
        lines.extend(wave.jobs.iter().map(|change| change.text.clone()));
        lines.extend(wave.connectors.iter().map(|change| change.text.clone()));
    }
    lines
}
