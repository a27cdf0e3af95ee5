//! A cluster to benchmark, started and queried with Halo's own commands.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use serde_json::Value;

use super::Load;
use super::profile::{Costs, Profile};
use super::site::{self, Site};
use super::table::Row;
use crate::cargo::output;

/// How long a profiled load runs before and after the sampling.
const PROFILE_MARGIN_S: u64 = 4;

/// Large objects prepared for it, so few that the preparation is over when the sampling begins.
const PROFILE_OBJECTS: &str = "4";

/// How roles are spread over processes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// A proxy process of its own.
    Separate,
    /// All roles in each.
    AllRoles,
    /// All roles in each, at the same addresses.
    SharedAddresses,
    /// What the program makes unless it is told: an earlier one may not know the others.
    Default,
}

/// A running cluster.
pub struct Cluster {
    halo: PathBuf,
    data: PathBuf,
    /// Where it serves.
    pub site: Site,
    stopped: bool,
}

impl Cluster {
    /// Starts three nodes in a new folder, and waits until they are calm.
    pub fn start(halo: &Path, data: &Path, shape: Shape, extra: &[&str]) -> anyhow::Result<Self> {
        let cluster = Self::start_unsettled(halo, data, shape, extra)?;
        site::wait_for_calm(&[&cluster.site])?;
        Ok(cluster)
    }

    /// The same without the wait, for who starts several.
    pub fn start_unsettled(halo: &Path, data: &Path, shape: Shape, extra: &[&str]) -> anyhow::Result<Self> {
        let mut command = Command::new(halo);
        command
            .args(["up", "--detach", "--json", "--port-base", "0", "--data"])
            .arg(data)
            .args(extra);
        command.args(match shape {
            Shape::Separate => Some("--proxy"),
            Shape::AllRoles => Some("--all-roles"),
            Shape::SharedAddresses => Some("--proxy=false"),
            Shape::Default => None,
        });
        let mut cluster = Self {
            halo: halo.to_owned(),
            data: data.to_owned(),
            site: Site::default(),
            stopped: false,
        };
        let started = output(&mut command).context("the cluster to measure")?;
        let started: Value = serde_json::from_str(&started)?;
        let processes = started["processes"].as_array().into_iter().flatten();
        let s3 = |field: &str| started["s3"][field].as_str().unwrap_or_default().to_owned();
        cluster.site = Site {
            endpoint: s3("endpoint"),
            access_key: s3("access_key"),
            secret_key: s3("secret_key"),
            pids: processes.map(|process| process["pid"].to_string()).collect(),
            policy: None,
            ca_file: started["s3"]["ca_file"].as_str().map(PathBuf::from),
        };
        Ok(cluster)
    }

    /// Runs `halo admin … --json`.
    pub fn admin(&self, words: &[&str]) -> anyhow::Result<Value> {
        let mut command = Command::new(&self.halo);
        command.arg("admin").args(words).args(["--json", "--data"]);
        Ok(serde_json::from_str(&output(command.arg(&self.data))?)?)
    }

    /// Measures one load, and the syncs of one that writes.
    pub fn measure(&self, target: &str, load: &Load, seconds: u64) -> anyhow::Result<Row> {
        let mut row = self.measure_once(target, load, seconds)?;
        if load.operation == "put" {
            row.syncs = self.count_syncs(load, seconds, &mut row)?;
        }
        Ok(row)
    }

    /// Measures one load.
    pub fn measure_once(&self, target: &str, load: &Load, seconds: u64) -> anyhow::Result<Row> {
        eprintln!("== {target}: {load}");
        let report = output(self.request(load).args(load.end(seconds)).args(load.warm_up()))?;
        Ok(Row::of(target, load, &serde_json::from_str::<Value>(&report)?))
    }

    /// Profiles one load, which runs for as long as the sampling and a little longer.
    pub fn profile(&self, load: &Load, seconds: u64, file: &Path) -> anyhow::Result<Option<Costs>> {
        eprintln!("== profile: {} {}", load.operation, load.size);
        let mut bench = self.request(load);
        bench.args(["--duration", &format!("{}s", seconds + PROFILE_MARGIN_S)]);
        if load.size == "64MiB" {
            bench.args(["--objects", PROFILE_OBJECTS]);
        }
        let mut bench = bench.stdout(Stdio::null()).spawn().context("halo bench")?;
        // The preparation of large objects is not what is looked at.
        std::thread::sleep(Duration::from_secs(PROFILE_MARGIN_S));
        let costs = match Profile::start(file, &self.site.pids, seconds)? {
            Some(profile) => profile.costs()?,
            None => None,
        };
        bench.wait()?;
        Ok(costs)
    }

    fn request(&self, load: &Load) -> Command {
        let mut command = Command::new(&self.halo);
        command.args(load.words()).arg("--data").arg(&self.data);
        command
    }

    /// Syncs per node while nothing but counted requests runs: no warm-up, and nothing is removed behind them. The
    /// bucket's creation and idle seconds at both ends are in it; they are few syncs among thousands.
    fn count_syncs(&self, load: &Load, seconds: u64, row: &mut Row) -> anyhow::Result<Vec<u64>> {
        let before = self.syncs()?;
        let mut bench = self.request(load);
        bench.args(load.end(seconds)).args(["--warm-up", "0s", "--keep"]);
        let report: Value = serde_json::from_str(&output(&mut bench)?)?;
        let after = self.syncs()?;
        row.synced_requests = report["requests"].as_u64().unwrap_or_default();
        let pairs = before.iter().zip(&after);
        Ok(pairs.map(|(before, after)| after.saturating_sub(*before)).collect())
    }

    /// Syncs of devices and log so far, of every node.
    fn syncs(&self) -> anyhow::Result<Vec<u64>> {
        let status = self.admin(&["status"])?;
        let nodes = status["nodes"].as_array().context("the status names no nodes")?;
        Ok(nodes.iter().filter_map(|node| node["syncs"].as_u64()).collect())
    }

    /// Stops it and gives back the disk, which the next cluster needs.
    pub fn end(self) -> anyhow::Result<()> {
        let data = self.data.clone();
        self.stop()?;
        std::fs::remove_dir_all(data).context("the data of a cluster that was measured")
    }

    /// Stops it, and fails when it does not stop cleanly.
    pub fn stop(mut self) -> anyhow::Result<()> {
        self.stopped = true;
        output(Command::new(&self.halo).args(["down", "--data"]).arg(&self.data)).map(drop)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !self.stopped {
            let _ = Command::new(&self.halo)
                .args(["down", "--data"])
                .arg(&self.data)
                .status();
        }
    }
}
