//! `cargo xtask bench --beside NAME=URL`, `--before PROGRAM`: compares this build with other S3 stores on this computer and
//! with an earlier build, using the same clients.
//!
//! A VM's speed drifts by a fifth within minutes, so the stores take turns on each load, seconds apart. Halo clusters are
//! recreated for each load, because they keep deleted data for an hour and would fill the disk.

use std::path::Path;
use std::process::Command;

use super::Load;
use super::cluster::{Cluster, Shape};
use super::peer::Peer;
use super::samples::{self, Rounds, Sample};
use super::site::{self, Site};
use super::uploaders::{self, Uploader};
use crate::cargo::output;

/// Of so many turns the median counts.
const ROUNDS: usize = 3;
/// The erasure code that is measured: 1.5 bytes stored for each.
const CODED: &str = "ec-4-2";
const LOADS: [Load; 8] = [
    Load::new("put", "4KiB", 1),
    Load::new("get", "4KiB", 1),
    Load::new("put", "4KiB", 32),
    Load::new("get", "4KiB", 32),
    Load::new("put", "1MiB", 8).counted(256),
    Load::new("get", "1MiB", 8),
    Load::new("put", "64MiB", 4).counted(8),
    Load::new("get", "64MiB", 4),
];
/// Short, like the number of objects to read, so that a run with three other stores ends within 15 minutes.
const WARM_UP: &str = "500ms";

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
    /// Whether real clients, a separate proxy and TLS are measured too.
    pub full: bool,
}

/// What all stores get.
enum Job<'a> {
    Load(&'a Load),
    Upload(Uploader, &'a Path),
}

enum Store<'a> {
    Cluster { program: &'a Path, shape: Shape },
    Coded,
    Tls,
    Peer(&'a Peer),
}

/// A store that serves.
enum Serving {
    Ours(Cluster),
    Theirs(Site),
}

impl Comparison<'_> {
    /// Returns a Markdown table.
    ///
    /// # Errors
    /// When a cluster does not start, or a store refuses everything.
    pub fn measure(&self) -> anyhow::Result<String> {
        let work = self.work.display();
        eprintln!("Clusters run in {work}. After Ctrl-C, `halo down --data` each folder there, and remove it.");
        let file = self.work.join("upload");
        let mut uploads = Vec::new();
        if self.full {
            uploaders::make_file(&file)?;
            uploads.extend(uploaders::installed().into_iter().map(|one| Job::Upload(one, &file)));
        }
        let mut table = samples::HEAD.to_owned();
        for job in LOADS.iter().map(Job::Load).chain(uploads) {
            eprintln!("== {}", job.name());
            let rows = samples::rows(&job.name(), &self.in_turns(&job)?);
            eprint!("{rows}");
            table.push_str(&rows);
        }
        Ok(table)
    }

    /// The first is the one that all are compared with.
    fn stores(&self, job: &Job<'_>) -> Vec<(&str, Store<'_>)> {
        let cluster = |program, shape| Store::Cluster { program, shape };
        let mut stores = vec![("Halo", cluster(self.halo, Shape::SharedAddresses))];
        stores.extend(self.peers.iter().map(|peer| (peer.name.as_str(), Store::Peer(peer))));
        stores.push(("Halo, `ec-4-2`", Store::Coded));
        if self.full {
            stores.push(("Halo, separate proxy", cluster(self.halo, Shape::Separate)));
        }
        if let Some(program) = self.before {
            stores.push(("Halo before", cluster(program, Shape::Default)));
        }
        // It sends its checksums in trailers only over TLS.
        if matches!(job, Job::Upload(Uploader::Aws, _)) {
            stores.push(("Halo, TLS", Store::Tls));
        }
        stores
    }

    fn in_turns(&self, job: &Job<'_>) -> anyhow::Result<Vec<Rounds<'_>>> {
        let (mut serving, mut measured) = (Vec::new(), Vec::new());
        for (number, (name, store)) in self.stores(job).into_iter().enumerate() {
            serving.push(self.start(&store, &self.work.join(format!("cluster-{number}")))?);
            measured.push(Rounds::of(name));
        }
        let sites: Vec<&Site> = serving.iter().map(Serving::site).collect();
        for _ in 0..ROUNDS {
            for (site, rounds) in sites.iter().zip(&mut measured) {
                // What the store before has not synced, or not finished, would be done in this one's time.
                output(&mut Command::new("sync"))?;
                site::wait_for_calm(&sites)?;
                rounds.samples.push(self.sample(job, site)?);
            }
        }
        serving.into_iter().try_for_each(Serving::end)?;
        Ok(measured)
    }

    fn start(&self, store: &Store<'_>, data: &Path) -> anyhow::Result<Serving> {
        let ours = |more| Cluster::start_unsettled(self.halo, data, Shape::SharedAddresses, more);
        Ok(match store {
            Store::Peer(peer) => Serving::Theirs(peer.site()?),
            Store::Cluster { program, shape } => Serving::Ours(Cluster::start_unsettled(program, data, *shape, &[])?),
            Store::Coded => {
                let mut cluster = ours(&["--devices", "2"])?;
                cluster.admin(&["policy", "create", CODED, "--data-fragments", "4", "--parity", "2"])?;
                cluster.site.policy = Some(CODED);
                Serving::Ours(cluster)
            }
            Store::Tls => Serving::Ours(ours(&["--tls"])?),
        })
    }

    fn sample(&self, job: &Job<'_>, site: &Site) -> anyhow::Result<Sample> {
        let load = match job {
            Job::Upload(uploader, file) => return uploader.measure(site, file),
            Job::Load(load) => load,
        };
        let mut bench = site.client(self.halo);
        bench.env_remove("HALO_DATA");
        bench.args(load.words()).args(["--pids", &site.pids.join(",")]);
        bench.args(load.end(self.seconds));
        bench.args(["--warm-up", if load.count.is_some() { "0s" } else { WARM_UP }]);
        if load.operation == "get" {
            bench.args(["--objects", if load.size == "64MiB" { "4" } else { "128" }]);
        }
        if let Some(policy) = site.policy {
            bench.args(["--storage-class", policy]);
        }
        Ok(Sample::of(&serde_json::from_str(&output(&mut bench)?)?))
    }
}

impl Job<'_> {
    fn name(&self) -> String {
        match self {
            Self::Load(load) => load.to_string(),
            Self::Upload(uploader, _) => uploader.name().to_owned(),
        }
    }
}

impl Serving {
    fn site(&self) -> &Site {
        match self {
            Self::Ours(cluster) => &cluster.site,
            Self::Theirs(site) => site,
        }
    }

    fn end(self) -> anyhow::Result<()> {
        match self {
            Self::Ours(cluster) => cluster.end(),
            Self::Theirs(_) => Ok(()),
        }
    }
}
