//! Samples one host, and the metrics of its instances.
//!
//! One script keeps running on the host, since a new SSH session with `sudo` costs far more than a
//! sample. The script prints the counters once for each line on its stdin.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tracing::debug;

use sdtd_catalog::hook_environment;
use sdtd_host::{HostError, HostStatePaths, InteractiveScript, RemoteHost};
use sdtd_inventory::Host;
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_plan::RoleMetrics;
use sdtd_plan_model::{ClusterView, InstanceView};
use sdtd_run::fleet::HostConnector;
use sdtd_run::verify::Prober;

use crate::board::board_function;
use crate::deadlines::deadlines_function;
use crate::host_counters::HostCounters;
use crate::host_usage::{HostUsage, ProcessState};
use crate::sample_history::{FAST_INTERVAL, SLOW_INTERVAL, SampleHistory, Silence, sampling_timer};
use crate::service_metrics::MetricsSampler;

/// The number of samples kept per host: one minute.
const HISTORY_LENGTH: usize = 60;
/// How long a sample may take before the host is reported as missing.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the first sample may take, which includes the start of `sudo` and the shell.
const FIRST_SAMPLE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the script runs before the host terminates it; it is then restarted.
const SCRIPT_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// A host with its instances, the script that samples it, and the samples so far.
pub(crate) struct HostSampler {
    pub host: HostName,
    pub paths: HostStatePaths,
    pub instances: Vec<InstanceView>,
    pub history: SampleHistory<HostUsage>,
    pub metrics: Vec<MetricsSampler>,
    script: String,
}

impl HostSampler {
    pub fn new(
        host: &HostName,
        paths: &HostStatePaths,
        view: &ClusterView,
        role_metrics: &RoleMetrics,
    ) -> Self {
        let all = view.members.iter().chain(&view.leaving);
        let instances: Vec<InstanceView> = all
            .filter(|instance| instance.id.host == *host)
            .cloned()
            .collect();

        let mut metrics = Vec::new();
        for instance in &instances {
            let specs = role_metrics.specs_of_instance(&instance.id);
            metrics.extend(specs.map(|spec| MetricsSampler::new(instance, spec)));
        }

        Self {
            script: board_function(view, host)
                + &deadlines_function(view, host)
                + &build_sampling_script(&instances, paths),
            paths: paths.clone(),
            host: host.clone(),
            instances,
            history: SampleHistory::new(HISTORY_LENGTH),
            metrics,
        }
    }

    /// Returns the state of an instance's processes; `None` while the host does not respond.
    pub fn process_state(&self, instance: &InstanceView) -> Option<ProcessState> {
        let window = self.history.current_window()?;
        Some(window.newest.units.get(&instance.unit)?.state)
    }

    /// Takes one sample, which has no rates. The prober must be connected to the host.
    pub async fn sample_once(self: Arc<Self>, prober: Prober) {
        let limit = FIRST_SAMPLE_TIMEOUT * prober.patience;
        let reading = async {
            let script = format!("is_once=yes\n{}", self.script);
            let mut counters = HostCounters::default();
            let mut add_line = |line: &str| counters.add_line(line);
            let remote = &prober.connected_hosts[&self.host];
            match remote.run_script(&script, limit, &mut add_line).await {
                Ok(Some(0)) => self.history.record_result(Ok(HostUsage::at(&counters))),
                Ok(_) => (self.history).record_silence(Silence::Late, script_ended().to_string()),
                Err(error) => self
                    .history
                    .record_silence(Silence::Late, error.to_string()),
            }
        };
        let metrics = self
            .metrics
            .iter()
            .map(|sampler| sampler.sample_once(&prober));
        tokio::join!(reading, join_all(metrics));
    }

    /// Samples the host and its instances' metrics. The prober must be connected to the host.
    pub async fn sample_forever(self: Arc<Self>, prober: Prober) {
        let remote = &prober.connected_hosts[&self.host];
        let metrics = self
            .metrics
            .iter()
            .map(|sampler| sampler.sample_forever(&prober));
        tokio::join!(
            self.sample_usage_forever(remote, prober.patience),
            join_all(metrics)
        );
    }

    async fn sample_usage_forever(&self, remote: &RemoteHost, patience: u32) {
        loop {
            let Err(error) = self.sample_until_failure(remote, patience).await;
            debug!(host = %self.host, %error, "sampling has stopped, starting again");
            self.history.record_host_error(&error);
            tokio::time::sleep(FAST_INTERVAL).await;

            // The script also exits when its lifetime ends, so test the connection before
            // reconnecting.
            let ping = remote.run_script(":", SAMPLE_TIMEOUT, &mut |_| {}).await;
            if ping.is_err_and(|error| error.is_out_of_reach())
                && let Err(error) = remote.reconnect().await
            {
                debug!(host = %self.host, %error, "could not reconnect");
            }
        }
    }

    /// Waits for `work` however long it takes, and marks the host as missing after `deadline`.
    ///
    /// There is no need to cancel: an overloaded host responds late, and SSH closes the connection
    /// to a dead host.
    async fn mark_missing_if_late<T>(
        &self,
        work: impl Future<Output = T>,
        deadline: Duration,
    ) -> T {
        let mut work = std::pin::pin!(work);
        if let Ok(result) = tokio::time::timeout(deadline, &mut work).await {
            return result;
        }

        self.history
            .record_result(Err("it is overloaded, off or cut off".to_owned()));
        work.await
    }

    async fn sample_until_failure(
        &self,
        remote: &RemoteHost,
        patience: u32,
    ) -> Result<std::convert::Infallible, HostError> {
        let script = remote
            .start_interactive_script(&self.script, SCRIPT_LIFETIME)
            .await?;
        let mut script = script.ok_or_else(script_ended)?;
        let mut previous = self
            .mark_missing_if_late(read_counters(&mut script), FIRST_SAMPLE_TIMEOUT * patience)
            .await?;

        // Usage is the difference of two samples, so skip the timer's immediate first tick.
        let mut timer = sampling_timer(FAST_INTERVAL);
        timer.reset();
        loop {
            timer.tick().await;
            let counters = self
                .mark_missing_if_late(read_counters(&mut script), SAMPLE_TIMEOUT)
                .await?;
            if let Some(usage) = HostUsage::between(&previous, &counters) {
                self.history.record_result(Ok(usage));
            }
            previous = counters;
        }
    }
}

/// Returns `prober` if it is connected to the host. Otherwise tries to connect every 5 seconds, and
/// returns a prober for this host alone.
pub(crate) async fn connect_prober_to_host(
    sampler: Arc<HostSampler>,
    mut prober: Prober,
    host: Host,
    connector: HostConnector,
) -> Prober {
    while !prober.connected_hosts.contains_key(&host.name) {
        tokio::time::sleep(SLOW_INTERVAL).await;
        let (connected, failed) = connector.connect(vec![host.clone()]).await;
        for (_, error) in &failed {
            sampler.history.record_host_error(error);
        }

        let secrets = prober.credentials.secrets.clone();
        prober = Prober::new(
            prober.view,
            connected.into_iter().collect(),
            prober.drivers,
            secrets,
        )
        .with_patience(prober.patience);
    }
    prober
}

async fn read_counters(script: &mut InteractiveScript) -> Result<HostCounters, HostError> {
    script.send_lines("\n").await?;
    let mut counters = HostCounters::default();
    loop {
        match script.read_line().await?.ok_or_else(script_ended)?.as_str() {
            "end" => return Ok(counters),
            line => counters.add_line(line),
        }
    }
}

fn script_ended() -> HostError {
    HostError::Lost("the script that samples it has ended".to_owned())
}

fn build_sampling_script(instances: &[InstanceView], paths: &HostStatePaths) -> String {
    let state_folder = &paths.state;
    let units: Vec<&str> = instances
        .iter()
        .map(|instance| instance.unit.as_str())
        .collect();

    let lists = instances
        .iter()
        .filter_map(|instance| instance.env.get(hook_environment::DATA));
    let mut folders: Vec<String> = lists
        .flat_map(|list| list.split_terminator(':'))
        .map(quote)
        .collect();
    if folders.is_empty() {
        folders.push(quote(state_folder));
    }

    let has_pid_files = if paths.pidfiles { "yes" } else { "" };
    format!(
        "units={} state={} has_pid_files={has_pid_files}\nset -- {}\n{}",
        quote(&units.join(" ")),
        quote(state_folder),
        folders.join(" "),
        include_str!("sample.sh")
    )
}
