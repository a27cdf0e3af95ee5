//! `halo kubernetes sidecar`: does what an operator does by hand on other clusters. Every step can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::time::Duration;

use anyhow::{Context, ensure};
use clock::{SystemClock, WallClock};
use halo_cli::admin_client::AdminClient;
use halo_cli::admin_documents::{KnownNode, Nodes};
use halo_cli::{sentence, terminal};
use serde_json::{Value, json};

use super::api::StatefulSet;
use super::node_files::{self, CERTIFICATE, CONFIG, NOTE};
use super::state::{CREDENTIALS, State};
use super::{Log, Pod, is_running, stopping};
use crate::cluster::files::endpoints;
use crate::founding::Credentials;
use crate::up::signals::EndSignals;
use crate::up::start::wait_for_declarations;

/// The server's container waits for this lock before it stops.
const LOCK: &str = "sidecar.lock";
/// The pod is not ready without this file.
const STARTED: &str = "sidecar.started";
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// Certificates are valid for two years.
const RENEW_AFTER: Duration = Duration::from_secs(30 * 86_400);
const COMMAND_MAX: Duration = Duration::from_secs(1800);

pub(super) async fn run(pod: &Pod, signals: &mut EndSignals) -> anyhow::Result<()> {
    let lock = File::create(node_files::path(LOCK))?;
    lock.lock()?;
    let admin = crate::reach::of_node(&node_files::path(CONFIG))?;
    let sidecar = Sidecar { pod, admin: &admin };
    // In two loops, because a change of the ring can take a long time.
    tokio::select! {
        () = sidecar.repeat(async || sidecar.keep_node().await) => {}
        () = sidecar.repeat(async || sidecar.keep_cluster().await) => {}
        () = signals.any() => {}
    }
    if let Err(error) = sidecar.before_stop().await {
        terminal::note(sentence(&error));
    }
    stopping::wait(pod, &admin).await
}

struct Sidecar<'a> {
    pod: &'a Pod,
    admin: &'a AdminClient,
}

impl Sidecar<'_> {
    async fn repeat(&self, step: impl AsyncFn() -> anyhow::Result<()>) {
        let (mut log, mut pause) = (Log::default(), FIRST_PAUSE);
        loop {
            log.say(step().await.err().map(|error| sentence(&error)).unwrap_or_default());
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause + pause / 8);
        }
    }

    async fn keep_node(&self) -> anyhow::Result<()> {
        let state = self.save_note(self.pod.kubernetes.load().await?.state).await?;
        let age = node_files::path(CERTIFICATE).metadata()?.modified()?.elapsed();
        if age.is_ok_and(|age| age > RENEW_AFTER) {
            node_files::write_certificate(&state, &self.pod.name, SystemClock.now_ms())?;
            terminal::note("renewed the node's certificate");
        }
        if !node_files::path(STARTED).exists() {
            self.set_up(&state).await?;
            // The server logs a failure, and its status reports it.
            let _ = wait_for_declarations(self.admin).await;
            File::create(node_files::path(STARTED))?;
        }
        let (known, mut learned) = (self.known_nodes().await?, state.clone());
        learned.learn(&known, &self.pod.spec);
        if learned != state {
            self.record(|state| state.learn(&known, &self.pod.spec)).await?;
        }
        Ok(())
    }

    async fn known_nodes(&self) -> anyhow::Result<Vec<KnownNode>> {
        Ok(self.admin.get::<Nodes>("/v1/nodes").await?.nodes)
    }

    async fn save_note(&self, mut state: State) -> anyhow::Result<State> {
        let (name, note) = (&self.pod.name, std::fs::read_to_string(node_files::path(NOTE)).ok());
        if note.is_none() || note == state.pod(name)?.note {
            return Ok(state);
        }
        let save = |state: &mut State| state.pod(name).map(|own| own.note.clone_from(&note));
        self.pod.kubernetes.change(save).await
    }

    /// A founder without a saved note could found a second cluster after losing its claims, so no data is accepted before all have one.
    async fn set_up(&self, state: &State) -> anyhow::Result<()> {
        ensure!(is_running(self.admin).await, "waiting for this pod's node to start");
        if state.is_set_up {
            return Ok(());
        }
        let plan = state.planned()?;
        let founders = plan.nodes().filter(|(node, _)| plan.first_nodes.contains(node));
        let has_note = |name: &String| state.pods.get(name).is_some_and(|pod| pod.note.is_some());
        let missing: Vec<_> = founders
            .map(|(_, machine)| &machine.name)
            .filter(|name| !has_note(name))
            .collect();
        ensure!(
            missing.is_empty(),
            "waiting for the first start of the nodes in {missing:?}"
        );
        let credentials = Credentials::parse(state.file(CREDENTIALS)?).map_err(anyhow::Error::msg)?;
        let seed = endpoints(plan).seed(&plan.hosts.region, &credentials);
        let created = self.admin.post::<Value>("/v1/identity/bootstrap", &seed).await;
        created.context("cannot create the administrator yet")?;
        self.record(|state| state.is_set_up = true).await
    }

    async fn keep_cluster(&self) -> anyhow::Result<()> {
        if !node_files::path(STARTED).exists() {
            return Ok(());
        }
        let mut state = self.pod.kubernetes.load().await?.state;
        self.add_disks(&mut state).await?;
        if self.pod.name != self.pod.spec.pod_name(0) {
            return Ok(());
        }
        let set = self.pod.kubernetes.stateful_set().await?;
        let resized = self.resize(&state, &set).await;
        self.remove_departed(&state, &set).await.and(resized)
    }

    async fn add_disks(&self, state: &mut State) -> anyhow::Result<()> {
        let name = &self.pod.name;
        let all: BTreeSet<u32> = state.member(name)?.disks.values().copied().collect();
        let new: Vec<_> = all
            .difference(&state.pod(name)?.disks_in_ring)
            .map(u32::to_string)
            .collect();
        if new.is_empty() {
            return Ok(());
        }
        let plan = state.planned()?;
        let zone = plan.zone_of(plan.hosts.machine(name).context("the pod is not in the plan")?);
        let added = admin(&format!(
            "device add {} --zone {zone} --min-part-hours 0",
            new.join(" ")
        ))
        .await;
        terminal::note(added.context("cannot add this pod's disks to the ring yet")?);
        let record = |state: &mut State| state.pod(name).map(|own| own.disks_in_ring.clone_from(&all));
        self.pod.kubernetes.change(record).await.map(drop)
    }

    /// Only a changed value is passed on, so that what an operator has set with `halo admin` stays.
    async fn resize(&self, state: &State, set: &StatefulSet) -> anyhow::Result<()> {
        let (shards, copies) = (self.pod.spec.hosts.key_shards, self.pod.spec.hosts.metadata_copies);
        if set.is_rolled_out && shards > state.key_shards {
            let count: Value = self.admin.get("/v1/shards/count").await?;
            if count["key_shards"].as_u64() < Some(shards) {
                let added = self
                    .admin
                    .post::<Value>("/v1/shards/count", &json!({ "key_shards": shards }))
                    .await;
                added.context("cannot add shards yet")?;
            }
            self.record(|state| state.key_shards = shards).await?;
        }
        if set.is_rolled_out && copies != state.metadata_copies {
            let changed = self
                .admin
                .post::<Value>("/v1/metadata/copies", &json!({ "copies": copies }))
                .await;
            changed.context("cannot change the copies of the metadata yet")?;
            self.record(|state| state.metadata_copies = copies).await?;
        }
        Ok(())
    }

    /// Removes the nodes of the pods that the StatefulSet no longer has, if they were drained.
    async fn remove_departed(&self, state: &State, set: &StatefulSet) -> anyhow::Result<()> {
        let present = self.present(set);
        let is_leaving = |name: &String| state.pods.get(name).is_some_and(|pod| pod.is_leaving);
        let nodes = state.planned()?.nodes().map(|(node, machine)| (&machine.name, node));
        let departed: BTreeMap<_, _> = nodes
            .filter(|(name, _)| !present.contains(*name) || is_leaving(name))
            .collect();
        let mut ended = Ok(());
        for (name, node) in departed.into_iter().filter(|_| set.replicas > 0) {
            ended = ended.and(self.remove(name, node).await);
        }
        ended
    }

    async fn remove(&self, name: &str, node: u64) -> anyhow::Result<()> {
        // Its pod never got as far as starting it, so it keeps its id for the next attempt.
        if self.known_nodes().await?.iter().all(|known| known.node != node) {
            return Ok(());
        }
        let is_wanted = async || anyhow::Ok(self.present(&self.pod.kubernetes.stateful_set().await?).contains(name));
        let set_leaving = async |is_leaving: bool| {
            let set = |state: &mut State| state.pod(name).map(|pod| pod.is_leaving = is_leaving);
            self.pod.kubernetes.change(set).await
        };
        let removal = async {
            ensure!(
                self.holds_nothing(node).await?,
                "it is not drained, so its claims stay. Raise the replicas again, and drain it"
            );
            if !is_wanted().await? {
                set_leaving(true).await?;
            }
            admin(&format!("node remove {node} --wait")).await
        };
        match removal.await {
            Ok(done) => terminal::note(done),
            Err(error) => {
                let is_removed = |known: &KnownNode| known.node == node && known.removed;
                if is_wanted().await? && !self.known_nodes().await?.iter().any(is_removed) {
                    set_leaving(false).await?;
                }
                return Err(error.context(format!(
                    "the replicas were lowered, but {name} (node {node}) cannot be removed"
                )));
            }
        }
        self.record(|state| state.forget(name, node)).await
    }

    fn present(&self, set: &StatefulSet) -> BTreeSet<String> {
        (0..set.replicas)
            .map(|ordinal| self.pod.spec.pod_name(ordinal))
            .collect()
    }

    /// Whether no ring, old or new, has a partition on the node.
    async fn holds_nothing(&self, node: u64) -> anyhow::Result<bool> {
        let status: Value = self.admin.get("/v1/status").await?;
        let disks = status["placement"].as_array().filter(|disks| !disks.is_empty());
        let mut own = disks
            .context("no ring is known yet")?
            .iter()
            .filter(|disk| disk["node"] == node);
        Ok(own.all(|disk| disk["partitions"] == 0 && disk["partitions_before"] == 0))
    }

    /// Records what the pod's successor needs to know.
    async fn before_stop(&self) -> anyhow::Result<()> {
        let (name, state) = (
            &self.pod.name,
            self.save_note(self.pod.kubernetes.load().await?.state).await?,
        );
        let node = state.member(name)?.node.context("the pod has no node")?;
        if !self.present(&self.pod.kubernetes.stateful_set().await?).contains(name) && self.holds_nothing(node).await? {
            let set = |state: &mut State| state.pod(name).map(|pod| pod.is_drained = true);
            self.pod.kubernetes.change(set).await?;
        }
        Ok(())
    }

    async fn record(&self, change: impl Fn(&mut State)) -> anyhow::Result<()> {
        let change = |state: &mut State| {
            state.planned()?;
            change(state);
            Ok(())
        };
        self.pod.kubernetes.change(change).await.map(drop)
    }
}

/// Runs `halo admin`, whose commands build the rings, and returns what it printed.
async fn admin(words: &str) -> anyhow::Result<String> {
    let mut command = tokio::process::Command::new(std::env::current_exe()?);
    let running = command.arg("admin").args(words.split(' ')).kill_on_drop(true).output();
    let output = tokio::time::timeout(COMMAND_MAX, running).await??;
    let last_line = |bytes: &[u8]| {
        String::from_utf8_lossy(bytes)
            .lines()
            .next_back()
            .unwrap_or_default()
            .to_owned()
    };
    ensure!(
        output.status.success(),
        "{}",
        last_line(&output.stderr).trim_start_matches("halo: ")
    );
    Ok(last_line(&output.stdout))
}
