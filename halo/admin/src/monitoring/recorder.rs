//! Stores recorded metrics until Prometheus scrapes them.
//!
//! Metrics whose names end in `_duration_seconds` are histograms with the same buckets in every process, so they can be summed
//! to get cluster-wide percentiles. Other distributions are summaries, whose percentiles apply to one process only.

use std::time::Duration;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

use super::catalog;

/// How often metrics drop what is too old for their histograms.
const UPKEEP: Duration = Duration::from_secs(5);
/// What durations are counted by, in seconds: from an answer out of memory to a slow upload.
pub(crate) const LATENCY_LIMITS: [f64; 14] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0, 60.0, 600.0,
];

fn recorder() -> anyhow::Result<PrometheusBuilder> {
    let durations = Matcher::Suffix("_duration_seconds".to_owned());
    Ok(PrometheusBuilder::new().set_buckets_for_metric(durations, &LATENCY_LIMITS)?)
}

/// Begins to keep them.
pub(super) fn start() -> anyhow::Result<PrometheusHandle> {
    let handle = recorder()?.install_recorder()?;
    catalog::describe();
    let upkeep = handle.clone();
    tokio::spawn(tasks::supervise("metrics upkeep", move || {
        let upkeep = upkeep.clone();
        async move {
            loop {
                tokio::time::sleep(UPKEEP).await;
                upkeep.run_upkeep();
            }
        }
    }));
    Ok(handle)
}

#[cfg(test)]
mod tests {
    #[test]
    fn durations_can_be_added_up_over_processes() {
        let recorder = super::recorder().expect("good limits").build_recorder();
        metrics::with_local_recorder(&recorder, || {
            metrics::histogram!("a_request_duration_seconds").record(0.02);
            metrics::histogram!("a_request_seconds").record(0.02);
        });
        let told = recorder.handle().render();
        assert!(
            told.contains("a_request_duration_seconds_bucket{le=\"0.025\"} 1"),
            "{told}"
        );
        assert!(told.contains("a_request_seconds{quantile=\"0.99\"}"), "{told}");
    }
}
