//! A store whose hook dumps, restores and counts its data. `docs/backup.md` has the protocol.

use std::cmp::Reverse;

use sdtd_catalog::descriptor::BackupSpec;
use sdtd_driver::ProbeAnswer;
use sdtd_host::hook_command;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_plan_model::InstanceView;
use sdtd_run::session::Session;
use sdtd_run::verify::Prober;

use crate::dump_file::StoreFiles;
use crate::manifest::{DumpFile, RecordCounts};
use crate::script_stream::{ScriptReport, ScriptStream};

/// Dumps, restores and counts a running service's data by running its backup hook script on its instances.
pub(crate) struct HookStore<'a> {
    pub session: &'a Session,
    pub prober: &'a Prober,
    pub service: &'a ServiceName,
    pub spec: &'a BackupSpec,
}

impl HookStore<'_> {
    /// Dumps the first usable instance to a file, trying the next if one fails; returns the file and its record counts.
    /// Of instances that each have their own copy of the data, the one with the most records is first.
    pub async fn dump(&self, files: &StoreFiles) -> Result<(DumpFile, RecordCounts), Problem> {
        let (mut instances, reasons) = self.find_usable_instances().await;
        if self.spec.restore_on_each && instances.len() > 1 {
            instances = self.sort_fullest_first(instances).await;
        }
        let mut failure = self.unavailable_problem(reasons);
        for (attempt, instance) in instances.into_iter().enumerate() {
            if attempt > 0 {
                let help = format!("trying {} instead", instance.id);
                self.session.events.emit_warning(failure.with_help(help));
            }
            match self.dump_instance(instance, files).await {
                Err(problem) if problem.code == Some(ErrorCode::StoreFailed) => failure = problem,
                result => return result,
            }
        }
        Err(failure)
    }

    /// Counts the records of instances, and sorts them by that, descending. One that can't count comes last.
    async fn sort_fullest_first<'i>(
        &self,
        instances: Vec<&'i InstanceView>,
    ) -> Vec<&'i InstanceView> {
        let mut totals = Vec::new();
        for instance in instances {
            let counts = self.count_instance(instance).await.unwrap_or_default();
            totals.push((counts.values().sum::<u64>(), instance));
        }
        totals.sort_by_key(|(total, _)| Reverse(*total));
        totals.into_iter().map(|(_, instance)| instance).collect()
    }

    /// Runs the hook's `count` on an instance, and returns its number of records by table or folder.
    async fn count_instance(&self, instance: &InstanceView) -> Result<RecordCounts, Problem> {
        let hook = self.start_hook(instance, "count", "</dev/null >&2").await?;
        Ok(self.finish_hook(hook).await?.counts)
    }

    /// Streams the output of the hook's `dump` on an instance into a compressed file; returns it and its record counts.
    async fn dump_instance(
        &self,
        instance: &InstanceView,
        files: &StoreFiles,
    ) -> Result<(DumpFile, RecordCounts), Problem> {
        let mut writer = files.create_writer("dump").await?;
        let mut hook = self.start_hook(instance, "dump", "</dev/null").await?;
        while let Some(chunk) = hook.read_chunk().await? {
            if !writer.write_chunk(&chunk).await {
                break;
            }
        }
        let file = writer.finish().await?;
        Ok((file, self.finish_hook(hook).await?.counts))
    }

    /// Streams a dump into the restore hook of one instance, or of each; returns each one's expired record counts.
    pub async fn restore(
        &self,
        files: &StoreFiles,
        file: &DumpFile,
    ) -> Result<Vec<RecordCounts>, Problem> {
        let mut expired = Vec::new();
        for instance in self.find_restore_targets().await? {
            let mut reader = files.open_reader(file).await?;
            let mut hook = self.start_hook(instance, "restore", ">&2").await?;
            while let Some(chunk) = reader.read_chunk().await? {
                if !hook.write_chunk(&chunk).await {
                    break;
                }
            }
            expired.push(self.finish_hook(hook).await?.expired);
        }
        Ok(expired)
    }

    /// Counts the records of each instance that [`Self::restore`] writes to, in the same order, with its name.
    pub async fn count_records(&self) -> Result<Vec<(String, RecordCounts)>, Problem> {
        let mut counts = Vec::new();
        for instance in self.find_restore_targets().await? {
            let name = match self.spec.restore_on_each {
                true => instance.id.to_string(),
                false => self.service.to_string(),
            };
            counts.push((name, self.count_instance(instance).await?));
        }
        Ok(counts)
    }

    /// Returns all instances if each needs the data, or else the first usable one; fails if none is usable.
    async fn find_restore_targets(&self) -> Result<Vec<&InstanceView>, Problem> {
        if self.spec.restore_on_each {
            // Also unhealthy ones: an instance can be so because it lacks what another one has got already.
            let instances = self.prober.view.client_facing_instances(self.service);
            return Ok(instances.collect());
        }
        let (mut instances, reasons) = self.find_usable_instances().await;
        if instances.is_empty() {
            return Err(self.unavailable_problem(reasons));
        }
        instances.truncate(1);
        Ok(instances)
    }

    /// Probes the client-facing instances; returns the reachable, healthy non-standby ones, and why each other is not.
    async fn find_usable_instances(&self) -> (Vec<&InstanceView>, Vec<String>) {
        let (mut usable, mut reasons) = (Vec::new(), Vec::new());
        for instance in self.prober.view.client_facing_instances(self.service) {
            match self.find_obstacle(instance).await {
                None => usable.push(instance),
                Some(reason) => reasons.push(format!("{}: {reason}", instance.id)),
            }
        }
        (usable, reasons)
    }

    /// Probes why an instance can't run the backup hook: it is unreachable, unhealthy or a standby; `None` if it can.
    async fn find_obstacle(&self, instance: &InstanceView) -> Option<String> {
        if !self.prober.connected_hosts.contains_key(&instance.id.host) {
            return Some("its host is unreachable".to_owned());
        }
        let status = self.prober.probe_status(instance).await;
        if !status.is_healthy {
            return Some(status.health);
        }
        let catalog = &self.session.catalog;
        let role_spec = catalog.role_spec(self.service, &instance.id.role)?;
        let primary = &role_spec.lifecycle.primary_standby.as_ref()?.primary;
        let answer = self.prober.probe_instance(primary, instance).await;
        (!matches!(answer, ProbeAnswer::Yes(_))).then(|| "it is not the primary".to_owned())
    }

    /// Returns the problem of a store whose instances can't run the hook, with their reasons.
    fn unavailable_problem(&self, reasons: Vec<String>) -> Problem {
        let cause = format!("{} is not available", self.service);
        Problem::new(ErrorCode::StoreFailed, cause)
            .with_log(reasons)
            .with_help("`sdtd status` shows what is down; `--only` chooses other stores")
    }

    /// Starts the backup hook on an instance's host with `action` and these shell redirections; returns its stream.
    async fn start_hook(
        &self,
        instance: &InstanceView,
        action: &str,
        redirections: &str,
    ) -> Result<ScriptStream, Problem> {
        let cause = format!("{} could not {action} its data", instance.id);
        let failure = Problem::new(ErrorCode::StoreFailed, cause).with_help(
            "`sdtd status` shows what is down, and `sdtd plan` whether a hook is missing",
        );
        let Some(host) = self.prober.connected_hosts.get(&instance.id.host) else {
            return Err(failure);
        };
        let command = hook_command(instance, &self.spec.hook);
        let script = format!("cd /\n{command} {action} {redirections}");
        ScriptStream::start(Some(host), &script, failure).await
    }

    /// Waits for the end of a hook, shows its warnings, and returns its report.
    async fn finish_hook(&self, hook: ScriptStream) -> Result<ScriptReport, Problem> {
        let report = hook.finish().await?;
        for warning in &report.warnings {
            let cause = format!("{}: {warning}", self.service);
            let problem = Problem::new(ErrorCode::BackupIncomplete, cause);
            self.session.events.emit_warning(problem);
        }
        Ok(report)
    }
}
