//! `halo admin traffic`.

use std::collections::BTreeMap;

use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;

use super::Shown;
use super::responses::is_unsupported;
use crate::traffic::{Traffic, TrafficPoint};

const ROW_MS: u64 = 300_000;

pub(super) async fn run(client: &AdminClient, shown: &Shown) -> anyhow::Result<()> {
    let traffic: Traffic = match client.get("/v1/traffic?fresh=true").await {
        Err(error) if is_unsupported(&error) => {
            anyhow::bail!("the process runs an earlier release without traffic history: upgrade it first")
        }
        response => response?,
    };
    shown.show(&traffic, || {
        if traffic.points.is_empty() {
            terminal::line("no process has reported its traffic yet");
        } else {
            table(&traffic);
        }
        if !traffic.not_counted.is_empty() {
            terminal::line(format!(
                "not counted, because they do not report: {}",
                traffic.not_counted.join(", ")
            ));
        }
    })
}

fn table(
    Traffic {
        total, points, step_s, ..
    }: &Traffic,
) {
    let latency = |ms: Option<f64>| ms.map_or("-".to_owned(), |ms| format!("{ms} ms"));
    terminal::line(format!(
        "since {}: {} requests, {} server errors, {} received, {} sent; median {}, p99 {}",
        terminal::date(total.start_ms),
        total.requests,
        total.server_errors,
        terminal::bytes(total.bytes_in),
        terminal::bytes(total.bytes_out),
        latency(total.p50_ms),
        latency(total.p99_ms),
    ));
    let mut rows: BTreeMap<u64, Vec<&TrafficPoint>> = BTreeMap::new();
    for point in points {
        rows.entry(point.start_ms / ROW_MS).or_default().push(point);
    }
    let mut table = terminal::table(&["from", "requests", "4xx", "5xx", "received", "sent", "highest p99"]);
    for (row, points) in rows {
        let sum = |count: fn(&TrafficPoint) -> u64| points.iter().copied().map(count).fold(0, u64::saturating_add);
        let seconds = step_s.saturating_mul(points.len() as u64).max(1);
        table.add_row([
            terminal::date(row * ROW_MS),
            sum(|point| point.requests).to_string(),
            sum(|point| point.client_errors).to_string(),
            sum(|point| point.server_errors).to_string(),
            terminal::bytes(sum(|point| point.bytes_in) / seconds) + "/s",
            terminal::bytes(sum(|point| point.bytes_out) / seconds) + "/s",
            latency(points.iter().filter_map(|point| point.p99_ms).reduce(f64::max)),
        ]);
    }
    terminal::line(table.to_string());
}
