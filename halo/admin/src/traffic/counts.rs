//! Counts of the S3 and Swift requests in a time interval, read from the Prometheus metrics.

use serde::{Deserialize, Serialize};

use crate::monitoring::LATENCY_LIMITS;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) requests: u64,
    #[serde(rename = "4xx")]
    pub(super) client_errors: u64,
    #[serde(rename = "5xx")]
    pub(super) server_errors: u64,
    #[serde(rename = "in")]
    pub(super) bytes_in: u64,
    #[serde(rename = "out")]
    pub(super) bytes_out: u64,
    /// Requests that took at most each of [`LATENCY_LIMITS`].
    pub(super) within: [u64; LATENCY_LIMITS.len()],
}

impl Counts {
    /// The totals since the process started.
    pub(super) fn parse(metrics: &str) -> Self {
        let mut counts = Self::default();
        for (series, value) in metrics.lines().filter_map(|line| line.rsplit_once(' ')) {
            let Ok(value) = value.parse::<u64>() else { continue };
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            match name.trim_end_matches("_bucket") {
                "halo_edge_in_bytes_total" => counts.bytes_in += value,
                "halo_edge_out_bytes_total" => counts.bytes_out += value,
                "halo_edge_requests_total" => {
                    counts.requests += value;
                    counts.client_errors += value * u64::from(labels.contains("status=\"4"));
                    counts.server_errors += value * u64::from(labels.contains("status=\"5"));
                }
                "halo_edge_request_duration_seconds" => {
                    let is_named = |limit: &f64| labels.contains(&format!("le=\"{limit}\""));
                    if let Some(bucket) = LATENCY_LIMITS.iter().position(is_named) {
                        counts.within[bucket] += value;
                    }
                }
                _ => {}
            }
        }
        counts
    }

    pub(super) fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }

    pub(super) fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    fn combine(self, other: Self, with: fn(u64, u64) -> u64) -> Self {
        Self {
            requests: with(self.requests, other.requests),
            client_errors: with(self.client_errors, other.client_errors),
            server_errors: with(self.server_errors, other.server_errors),
            bytes_in: with(self.bytes_in, other.bytes_in),
            bytes_out: with(self.bytes_out, other.bytes_out),
            within: std::array::from_fn(|bucket| with(self.within[bucket], other.within[bucket])),
        }
    }

    /// Interpolates within a bucket, as Prometheus does. Requests beyond the last limit are left out.
    pub(super) fn latency_ms(&self, quantile: f64) -> Option<f64> {
        let rank = quantile * *self.within.last().filter(|all| **all > 0)? as f64;
        let (mut lower, mut below) = (0.0, 0.0);
        for (limit, within) in LATENCY_LIMITS.into_iter().zip(self.within.map(|count| count as f64)) {
            if within >= rank {
                let seconds = lower + (limit - lower) * (rank - below) / (within - below);
                return Some((seconds * 1e4).round() / 10.0);
            }
            (lower, below) = (limit, within);
        }
        None
    }
}
