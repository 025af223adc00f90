//! Samples the metrics that a service's descriptor defines under `metrics:`.

use indexmap::IndexMap;
use regex_lite::Regex;

use sdtd_catalog::Probe;
use sdtd_catalog::descriptor::MetricsSpec;
use sdtd_driver::ProbeAnswer;
use sdtd_plan_model::InstanceView;
use sdtd_run::verify::Prober;

use crate::sample_history::{SLOW_INTERVAL, SampleHistory, sampling_timer};

/// The metrics in one response of a probe, by name.
pub(crate) struct MetricsSample {
    /// The values of the gauges and counters, by metric name.
    values: IndexMap<String, f64>,
    /// The metrics that the `export` pattern matched.
    exported: IndexMap<String, f64>,
}

/// One probe under `metrics:` on one instance, with its last two samples.
pub(crate) struct MetricsSampler {
    pub instance: InstanceView,
    pub history: SampleHistory<MetricsSample>,
    spec: MetricsSpec,
}

impl MetricsSampler {
    pub fn new(instance: &InstanceView, spec: &MetricsSpec) -> Self {
        let mut spec = spec.clone();
        // A probe returns only what its pattern captures, but the metrics need the whole body.
        if let Probe::Http { pattern, .. } = &mut spec.probe {
            pattern.get_or_insert_with(|| "(?s).*".to_owned());
        }
        Self {
            instance: instance.clone(),
            history: SampleHistory::new(2),
            spec,
        }
    }

    pub async fn sample_forever(&self, prober: &Prober) {
        let mut timer = sampling_timer(SLOW_INTERVAL);
        loop {
            timer.tick().await;
            self.sample_once(prober).await;
        }
    }

    pub async fn sample_once(&self, prober: &Prober) {
        let sample = match prober
            .probe_instance(&self.spec.probe, &self.instance)
            .await
        {
            ProbeAnswer::Yes(text) => extract_metrics(&self.spec, &text.unwrap_or_default()),
            ProbeAnswer::NotYet(cause) | ProbeAnswer::Broken(cause) => Err(cause),
        };
        self.history.record_result(sample);
    }

    /// Returns the alert thresholds of the gauges, by name.
    pub fn gauge_limits(&self) -> IndexMap<String, f64> {
        self.spec.limits.clone()
    }

    /// Returns the metrics to export under their original names; empty while the probe fails.
    pub fn exported_values(&self) -> IndexMap<String, f64> {
        let window = self.history.current_window();
        window.map_or_else(IndexMap::new, |window| window.newest.exported.clone())
    }

    /// Returns the gauges, and the rates of counters as `NAME/s`; none while the probe fails.
    pub fn current_values(&self) -> IndexMap<String, f64> {
        let Some(window) = self.history.current_window() else {
            return IndexMap::new();
        };

        let mut values = IndexMap::new();
        for name in self.spec.gauges.keys() {
            if let Some(value) = window.newest.values.get(name) {
                values.insert(name.clone(), *value);
            }
        }
        for name in self.spec.counters.keys() {
            if let Some(rate) = window.rate_of(|sample| sample.values.get(name).copied()) {
                values.insert(format!("{name}/s"), rate);
            }
        }
        values
    }
}

/// A metric is the sum of all numbers that its pattern captures. Without a match it is left out.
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
