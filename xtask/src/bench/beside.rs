//! `cargo xtask bench --beside NAME=URL`, `--before PROGRAM`: other S3 stores on this machine, and an earlier program, in turns with
//! this one, by the same clients.
//!
//! In each round one store after the other gets all loads. A cluster of ours is made for its turn: it keeps what was deleted for an
//! hour, and would fill the disk.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::Load;
use super::cluster::{Cluster, Shape};
use super::peer::Peer;
use super::site::Site;
use super::table::{failed, optional};
use super::uploaders::{self, Uploader};
use crate::cargo::output;

/// Of so many turns the median counts.
const ROUNDS: usize = 3;
/// The erasure code that is measured: 1.5 bytes stored for each.
const CODED: &str = "ec-4-2";
const LOADS: [Load; 7] = [
    Load::new("put", "4KiB", 32),
    Load::new("get", "4KiB", 32),
    Load::new("put", "1MiB", 8).counted(800),
    Load::new("get", "1MiB", 8),
    Load::new("put", "64MiB", 2).counted(16),
    Load::new("put", "64MiB", 8).counted(16),
    Load::new("get", "64MiB", 2),
];

/// What is compared, and how.
pub struct Comparison<'a> {
    /// This tree's program, which makes the load too.
    pub halo: &'a Path,
    /// An earlier program.
    pub before: Option<&'a Path>,
    /// The other stores.
    pub peers: &'a [Peer],
    /// A folder on the disk to measure.
    pub work: &'a Path,
    /// Seconds of each load that is not counted in requests.
    pub seconds: u64,
}

enum Store<'a> {
    Cluster { program: &'a Path, shape: Shape },
    Coded,
    Peer(&'a Peer),
}

/// What one load did at one store.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sample {
    /// Requests a second.
    pub requests_per_s: Option<f64>,
    /// Payload a second.
    pub mib_per_s: Option<f64>,
    /// Microseconds of the servers' CPU time per request.
    pub us_per_request: Option<f64>,
    /// Seconds of the servers' CPU time per GiB of payload.
    pub seconds_per_gib: Option<f64>,
    /// Flushes of the machine's disks per request.
    pub flushes: Option<f64>,
    /// Requests that failed.
    pub failed: u64,
}

impl Comparison<'_> {
    /// Returns a Markdown table.
    ///
    /// # Errors
    /// When a cluster does not start, or a store refuses everything.
    pub fn measure(&self) -> anyhow::Result<String> {
        let (stores, uploaders) = (self.stores(), uploaders::installed());
        let file = self.work.join("upload");
        uploaders::make_file(&file)?;
        let mut turns = vec![Vec::new(); stores.len()];
        for round in 1..=ROUNDS {
            for ((name, store), turns) in stores.iter().zip(&mut turns) {
                eprintln!("== round {round} of {ROUNDS}: {name}");
                turns.push(self.turn(store, &uploaders, &file)?);
            }
        }
        let loads = LOADS.iter().map(Load::to_string);
        let loads: Vec<_> = loads.chain(uploaders.iter().map(|one| one.name().to_owned())).collect();
        let names: Vec<_> = stores.iter().map(|(name, _)| *name).collect();
        Ok(render(&loads, &names, &turns))
    }

    /// The first is the one that all are compared with.
    fn stores(&self) -> Vec<(&str, Store<'_>)> {
        let cluster = |program, shape| Store::Cluster { program, shape };
        let mut stores = vec![
            ("Halo", cluster(self.halo, Shape::Peers)),
            ("Halo, a proxy apart", cluster(self.halo, Shape::Separate)),
            ("Halo, `ec-4-2`", Store::Coded),
        ];
        stores.extend(
            self.before
                .map(|program| ("Halo before", cluster(program, Shape::Default))),
        );
        stores.extend(self.peers.iter().map(|peer| (peer.name.as_str(), Store::Peer(peer))));
        stores
    }

    /// One sample for each load, then for each uploader. These cannot name a policy, so the erasure code has none.
    fn turn(&self, store: &Store<'_>, uploaders: &[Uploader], file: &Path) -> anyhow::Result<Vec<Sample>> {
        // What the store before has not synced would be written in this one's time.
        output(&mut Command::new("sync"))?;
        let data = self.work.join("cluster");
        let all = |site: &Site| -> anyhow::Result<Vec<Sample>> {
            let mut samples = self.loads(site, &[])?;
            for uploader in uploaders {
                samples.push(uploader.measure(site, file)?);
            }
            Ok(samples)
        };
        match store {
            Store::Peer(peer) => all(&peer.site()?),
            Store::Cluster { program, shape } => {
                let cluster = Cluster::start(program, &data, *shape, &[])?;
                let samples = all(&cluster.site)?;
                cluster.end().map(|()| samples)
            }
            Store::Coded => {
                let cluster = Cluster::start(self.halo, &data, Shape::Peers, &["--devices", "2"])?;
                cluster.admin(&["policy", "create", CODED, "--data-fragments", "4", "--parity", "2"])?;
                let samples = self.loads(&cluster.site, &["--storage-class", CODED])?;
                cluster.end().map(|()| samples)
            }
        }
    }

    fn loads(&self, site: &Site, more: &[&str]) -> anyhow::Result<Vec<Sample>> {
        let one = |load: &Load| {
            let mut bench = site.client(self.halo);
            bench
                .args(load.words())
                .args(["--pids", &site.pids.join(",")])
                .args(more);
            bench.env_remove("HALO_DATA");
            bench.args(load.end(self.seconds)).args(load.warm_up());
            Ok(Sample::of(&serde_json::from_str(&output(&mut bench)?)?))
        };
        site.wait_for_calm()?;
        LOADS.iter().map(one).collect()
    }
}

impl Sample {
    /// From what `halo bench --json` printed.
    fn of(report: &Value) -> Self {
        Self {
            requests_per_s: report["requests_per_s"].as_f64(),
            mib_per_s: report["mib_per_s"].as_f64(),
            us_per_request: report["servers"]["us_per_request"].as_f64(),
            seconds_per_gib: report["servers"]["seconds_per_gib"].as_f64(),
            flushes: report["disk_flushes_per_request"].as_f64(),
            failed: failed(report),
        }
    }

    /// The median of each figure, and all failures.
    fn median(samples: &[Self]) -> Self {
        let of = |figure: fn(&Self) -> Option<f64>| {
            let mut values: Vec<f64> = samples.iter().filter_map(figure).collect();
            values.sort_by(f64::total_cmp);
            values.get(values.len() / 2).copied()
        };
        Self {
            requests_per_s: of(|sample| sample.requests_per_s),
            mib_per_s: of(|sample| sample.mib_per_s),
            us_per_request: of(|sample| sample.us_per_request),
            seconds_per_gib: of(|sample| sample.seconds_per_gib),
            flushes: of(|sample| sample.flushes),
            failed: samples.iter().map(|sample| sample.failed).sum(),
        }
    }
}

/// `turns` has for each store its rounds, and in each a sample for each load that the store got.
fn render(loads: &[String], stores: &[&str], turns: &[Vec<Vec<Sample>>]) -> String {
    let mut text = String::from(
        "| load, connections | store | requests/s | MiB/s | Halo's rate / this | server CPU us/request | server CPU s/GiB | disk flushes/request | failed |\n\
         |---|---|--:|--:|--:|--:|--:|--:|--:|\n",
    );
    for (index, load) in loads.iter().enumerate() {
        let mut first = None;
        for (store, rounds) in stores.iter().zip(turns) {
            let samples: Vec<Sample> = rounds.iter().filter_map(|round| round.get(index).copied()).collect();
            if samples.is_empty() {
                continue;
            }
            let sample = Sample::median(&samples);
            let ours = *first.get_or_insert(sample.mib_per_s);
            let ratio = ours.zip(sample.mib_per_s).map(|(ours, this)| ours / this);
            text.push_str(&format!(
                "| {load} | {store} | {} | {} | {} | {} | {} | {} | {} |\n",
                optional(sample.requests_per_s, 0),
                optional(sample.mib_per_s, 0),
                optional(ratio, 2),
                optional(sample.us_per_request, 0),
                optional(sample.seconds_per_gib, 2),
                optional(sample.flushes, 2),
                sample.failed,
            ));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_median_of_its_rounds_and_all_their_failures() {
        let sample = |mib_per_s: f64, failed| Sample {
            mib_per_s: Some(mib_per_s),
            failed,
            ..Sample::default()
        };
        let ours = [900.0, 100.0, 300.0].map(|rate| vec![sample(rate, 0), sample(7.0, 0)]);
        let theirs = [100.0, 150.0, 600.0].map(|rate| vec![sample(rate, 1)]);
        let loads = ["a".to_owned(), "b".to_owned()];
        let table = render(&loads, &["ours", "theirs"], &[ours.to_vec(), theirs.to_vec()]);
        assert_eq!(
            table.lines().skip(2).collect::<Vec<_>>(),
            [
                "| a | ours | - | 300 | 1.00 | - | - | - | 0 |",
                "| a | theirs | - | 150 | 2.00 | - | - | - | 3 |",
                "| b | ours | - | 7 | 1.00 | - | - | - | 0 |",
            ]
        );
    }
}
