//! The figures of a comparison between stores, and their table.

use serde_json::Value;

use super::table::{failed, optional};

/// What stands above the [`rows`].
pub const HEAD: &str = "\
    | load, connections | store | requests/s | MiB/s | its rounds | Halo's rate / this | server CPU us/request | server CPU s/GiB \
    | disk flushes/request | disk busy, % | failed |\n\
    |---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n";

/// What one load did at one store.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sample {
    /// Requests a second.
    pub requests_per_s: Option<f64>,
    /// Payload a second.
    pub mib_per_s: f64,
    /// Microseconds of the servers' CPU time per request.
    pub us_per_request: Option<f64>,
    /// Seconds of the servers' CPU time per GiB of payload.
    pub seconds_per_gib: Option<f64>,
    /// Flushes of the machine's disks per request.
    pub flushes: Option<f64>,
    /// The share of the time in which the disk had work.
    pub disk_busy: Option<f64>,
    /// Requests that failed.
    pub failed: u64,
}

/// A store's turns at one load.
pub struct Rounds<'a> {
    store: &'a str,
    /// One for each turn.
    pub samples: Vec<Sample>,
}

impl Sample {
    /// From what `halo bench --json` printed.
    pub fn of(report: &Value) -> Self {
        Self {
            requests_per_s: report["requests_per_s"].as_f64(),
            mib_per_s: report["mib_per_s"].as_f64().unwrap_or_default(),
            us_per_request: report["servers"]["us_per_request"].as_f64(),
            seconds_per_gib: report["servers"]["seconds_per_gib"].as_f64(),
            flushes: report["disk_flushes_per_request"].as_f64(),
            disk_busy: report["disk_busy_share"].as_f64(),
            failed: failed(report),
        }
    }
}

impl<'a> Rounds<'a> {
    /// None yet.
    pub fn of(store: &'a str) -> Self {
        let samples = Vec::new();
        Self { store, samples }
    }

    fn median(&self, figure: fn(&Sample) -> Option<f64>) -> Option<f64> {
        let mut values: Vec<f64> = self.samples.iter().filter_map(figure).collect();
        values.sort_by(f64::total_cmp);
        values.get(values.len() / 2).copied()
    }

    fn rate(&self) -> Option<f64> {
        self.median(|sample| Some(sample.mib_per_s))
    }

    /// The median of each figure, and all failures. `ours` is the rate that this one is compared with.
    fn row(&self, load: &str, ours: Option<f64>) -> String {
        let rates = self.samples.iter().map(|sample| format!("{:.0}", sample.mib_per_s));
        let cells = [
            optional(self.median(|sample| sample.requests_per_s), 0),
            optional(self.rate(), 0),
            rates.collect::<Vec<_>>().join(" "),
            optional(ours.zip(self.rate()).map(|(ours, this)| ours / this), 2),
            optional(self.median(|sample| sample.us_per_request), 0),
            optional(self.median(|sample| sample.seconds_per_gib), 2),
            optional(self.median(|sample| sample.flushes), 2),
            optional(self.median(|sample| sample.disk_busy).map(|share| share * 100.0), 0),
            self.samples.iter().map(|sample| sample.failed).sum::<u64>().to_string(),
        ];
        format!("| {load} | {} | {} |\n", self.store, cells.join(" | "))
    }
}

/// One for each store; all are compared with the first.
pub fn rows(load: &str, stores: &[Rounds<'_>]) -> String {
    let ours = stores.first().and_then(Rounds::rate);
    stores.iter().map(|rounds| rounds.row(load, ours)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_row_has_the_median_of_its_rounds_and_all_their_failures() {
        let rounds = |store, rates: [f64; 3], failed: u64| {
            let report =
                |rate| json!({"mib_per_s": rate, "disk_busy_share": rate / 1000.0, "errors": {"SlowDown": failed}});
            let samples = rates.iter().map(|rate| Sample::of(&report(*rate))).collect();
            Rounds { store, samples }
        };
        let stores = [
            rounds("ours", [900.0, 100.0, 300.0], 0),
            rounds("theirs", [100.0, 150.0, 600.0], 1),
        ];
        let table = HEAD.to_owned() + &rows("a", &stores);
        assert_eq!(
            table.lines().skip(2).collect::<Vec<_>>(),
            [
                "| a | ours | - | 300 | 900 100 300 | 1.00 | - | - | - | 30 | 0 |",
                "| a | theirs | - | 150 | 100 150 600 | 2.00 | - | - | - | 15 | 3 |",
            ]
        );
        assert!(table.lines().all(|line| line.matches('|').count() == 12), "{table}");
    }
}
