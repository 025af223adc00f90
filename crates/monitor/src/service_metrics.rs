//! Samples the metrics that a service's descriptor defines under `metrics:`.

use indexmap::IndexMap;
use regex_lite::Regex;

use sdtd_catalog::Probe;
use sdtd_catalog::descriptor::MetricsSpec;
use sdtd_driver::ProbeAnswer;
use sdtd_plan_model::InstanceView;
use sdtd_run::verify::Prober;

use crate::sample_history::{SLOW_INTERVAL, SampleHistory, sampling_timer};

/// The numbers in one answer of a probe, by name: the gauges and counters, and those to export to Prometheus.
pub(crate) struct MetricsSample {
    /// The gauges and counters.
    values: IndexMap<String, f64>,
    /// The numbers that the pattern `export` found.
    exported: IndexMap<String, f64>,
}

/// Samples one instance's metrics with a probe that its role defines under `metrics:`, and keeps the last two samples.
pub(crate) struct MetricsSampler {
    pub instance: InstanceView,
    pub history: SampleHistory<MetricsSample>,
    spec: MetricsSpec,
}

impl MetricsSampler {
    /// Creates a sampler without samples. An HTTP probe without a pattern is made to capture the entire body.
    pub fn new(instance: &InstanceView, spec: &MetricsSpec) -> Self {
        let mut spec = spec.clone();
        if let Probe::Http { pattern, .. } = &mut spec.probe {
            pattern.get_or_insert_with(|| "(?s).*".to_owned());
        }
        Self {
            instance: instance.clone(),
            history: SampleHistory::new(2),
            spec,
        }
    }

    /// Runs the probe every 5 seconds for ever, and records the numbers in its answer or its failure.
    pub async fn sample_forever(&self, prober: &Prober) {
        let mut timer = sampling_timer(SLOW_INTERVAL);
        loop {
            timer.tick().await;
            self.history.record_result(
                match prober
                    .probe_instance(&self.spec.probe, &self.instance)
                    .await
                {
                    ProbeAnswer::Yes(text) => {
                        extract_metrics(&self.spec, &text.unwrap_or_default())
                    }
                    ProbeAnswer::NotYet(cause) | ProbeAnswer::Broken(cause) => Err(cause),
                },
            );
        }
    }

    /// Returns the highest normal values of its gauges, by name.
    pub fn gauge_limits(&self) -> IndexMap<String, f64> {
        self.spec.limits.clone()
    }

    /// Returns the newest numbers that Prometheus gets under the service's own names; nothing while the probe fails.
    pub fn exported_values(&self) -> IndexMap<String, f64> {
        let window = self.history.current_window();
        window.map_or_else(IndexMap::new, |window| window.newest.exported.clone())
    }

    /// Returns the newest gauges, and the rates of counters as `NAME/s`; nothing while the probe fails.
    pub fn current_values(&self) -> IndexMap<String, f64> {
        let Some(window) = self.history.current_window() else {
            return IndexMap::new();
        };
        let gauges = self
            .spec
            .gauges
            .keys()
            .filter_map(|name| Some((name.clone(), *window.newest.values.get(name)?)));
        let rates = self.spec.counters.keys().filter_map(|name| {
            Some((
                format!("{name}/s"),
                window.rate_of(|sample| sample.values.get(name).copied())?,
            ))
        });
        gauges.chain(rates).collect()
    }
}

/// Sums the numbers that each metric's pattern captures, and collects those of `export`; fails for an invalid pattern.
/// Metrics without a match are left out.
fn extract_metrics(spec: &MetricsSpec, text: &str) -> Result<MetricsSample, String> {
    let mut values = IndexMap::new();
    for (name, pattern) in spec.gauges.iter().chain(&spec.counters) {
        let pattern = Regex::new(pattern)
            .map_err(|error| format!("the pattern of metric `{name}` is not valid: {error}"))?;
        for number in pattern
            .captures_iter(text)
            .filter_map(|found| found.get(1)?.as_str().parse::<f64>().ok())
        {
            *values.entry(name.clone()).or_default() += number;
        }
    }
    let mut exported = IndexMap::new();
    if let Some(pattern) = &spec.export {
        let pattern = Regex::new(pattern)
            .map_err(|error| format!("the pattern `export` is not valid: {error}"))?;
        exported.extend(pattern.captures_iter(text).filter_map(|found| {
            let number = found.get(2)?.as_str().parse::<f64>().ok()?;
            number
                .is_finite()
                .then_some((found.get(1)?.as_str().to_owned(), number))
        }));
    }
    Ok(MetricsSample { values, exported })
}
