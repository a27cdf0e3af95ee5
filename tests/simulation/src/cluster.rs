//! The simulated computers of a cluster: how storage nodes and proxies are assembled, started and stopped.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use blobs::DeviceState;
use client::{ClientConfig, ClusterClient, DataPlane, MetadataPlane, Policy, PolicyKind};
use clock::Rng;
use ids::{ClusterId, DeviceId, NodeId, PolicyId, ShardId};
use metadata::query::{Found, Query};
use node::backends::Backends;
use node::shard::{Newcomer, Shards};
use node::{DeviceConfig, FolderRule, Links, NodeConfig, NodeCore};
use parking_lot::Mutex;
use store::{
    Bucket, CopyState, ListObjects, LocateDepth, RequestContext, RequestId, Store, StoreError, VersionSelector,
};
use wire::status::ShardsStatus;
use wire::{AddressBook, Credentials, NodeAddress, Peer, Role, Secret};

use crate::backends::{Death, NodeBackends};
use crate::history::Told;
use crate::keeper::SERVICE;
use crate::machine::{MachineClock, Process};
use crate::net::{Endpoint, MachineId, Net, SimBlobs, SimCaller};
use crate::plan::Plan;
use crate::rng::SimRng;
use crate::store_client::{BUCKET, Client, KEYS};
use crate::volume::VOLUME;

pub(crate) const CLUSTER: ClusterId = ClusterId(0xc1);
pub(crate) const KEY_SHARDS: u64 = 2;
/// What three nodes can hold when one of them is lost.
const CODED: PolicyKind = PolicyKind::ErasureCoded { data: 2, parity: 1 };
const SECRET: &[u8] = b"the secret of a simulated cluster";
pub(crate) const DEADLINE: Duration = Duration::from_secs(5);
/// Chunks of one object looked at.
const CHUNKS_MAX: usize = 1_000;

/// What all machines know from their configuration.
pub(crate) struct Cluster {
    seed: u64,
    plan: Plan,
    net: Net,
}

impl Cluster {
    pub(crate) fn new(seed: u64, plan: &Plan, net: Net) -> Self {
        Self {
            seed,
            plan: plan.clone(),
            net,
        }
    }

    fn address(node: u64) -> NodeAddress {
        NodeAddress {
            wire: format!("10.0.0.{node}:1"),
            blobs: format!("10.0.0.{node}:2"),
        }
    }

    fn book(&self) -> AddressBook {
        AddressBook::new((1..=self.plan.nodes).map(|node| (NodeId(node), Self::address(node))))
    }

    /// Whether the bucket's chunks are kept as fragments.
    fn is_coded(&self) -> bool {
        self.seed % 4 == 3
    }

    fn devices_of(&self, node: MachineId) -> Vec<DeviceId> {
        let first = (node - 1) * self.plan.devices_per_node;
        let numbers = first..first + self.plan.devices_per_node;
        numbers.map(|number| DeviceId(number as u32)).collect()
    }

    fn home(&self, device: DeviceId) -> MachineId {
        u64::from(device.0) / self.plan.devices_per_node + 1
    }

    fn ring(&self) -> ring::Ring {
        let mut builder = ring::Builder::new(4, 3, 0).expect("a small ring");
        for node in 1..=self.plan.nodes {
            for device in self.devices_of(node) {
                let added = ring::Device {
                    id: DeviceId::default(),
                    region: 1,
                    zone: node as u32,
                    node,
                    address: Self::address(node).blobs,
                    name: format!("d{device}"),
                    weight: 1.0,
                    meta: String::new(),
                    replication: None,
                };
                builder.add(added).expect("a device of its own");
            }
        }
        builder.rebalance(1, self.seed).expect("a new ring");
        builder.ring().expect("a balanced ring")
    }

    fn node_config(&self, node: MachineId, backends: Arc<NodeBackends>, rng: &SimRng) -> NodeConfig {
        let secret = Secret::new(SECRET).expect("long enough");
        let mut config = NodeConfig::new(CLUSTER, NodeId(node), backends.metadata_folder(), secret);
        config.note = Some(backends.member_file());
        config.book = self.book();
        config.founders = Some((1..=3).map(NodeId).collect::<BTreeSet<_>>());
        config.shards.key_shards = KEY_SHARDS;
        let limits = &self.plan.limits;
        config.shards.limits = limits.shards;
        config.shards.log_limits = limits.log;
        config.shards.log_cache_bytes = limits.log_cache_bytes;
        config.shards.packing = limits.packing;
        config.shards.upkeep = limits.upkeep;
        let timers = &mut config.shards.timers;
        timers.heartbeat_ms = limits.heartbeat_ms;
        // openraft draws election timeouts by a system call of its own; from a range of one value it draws that.
        timers.election_min_ms = rng.within(500..800) * limits.heartbeat_ms / 150;
        timers.election_max_ms = timers.election_min_ms + 1;
        let device = |id: DeviceId| DeviceConfig {
            id,
            path: backends.device_folder(id),
            rule: FolderRule::Any,
            options: limits.device,
        };
        config.devices = backends.device_ids().into_iter().map(device).collect();
        config.backup_dir = self.plan.backups.then(|| backends.backup_folder());
        config.shards.backends = Some(backends as Arc<dyn Backends>);
        config.caches.index_cache_bytes = 64 * 1024;
        config.work = limits.work;
        config.work.settings.device_patience_s = self.plan.device_patience_s;
        config.work.settings.node_patience_s = self.plan.device_patience_s * 2;
        config
    }
}

type Slot = Arc<Mutex<Option<Result<NodeCore, String>>>>;

/// A storage node's machine.
pub(crate) struct NodeMachine {
    id: MachineId,
    cluster: Arc<Cluster>,
    pub(crate) clock: MachineClock,
    pub(crate) backends: Arc<NodeBackends>,
    lives: u64,
    process: Option<(Process, Slot)>,
}

impl NodeMachine {
    pub(crate) fn new(id: MachineId, cluster: Arc<Cluster>, clock: MachineClock) -> Self {
        let rng = SimRng::new(cluster.seed, &format!("ground {id}"));
        let home = PathBuf::from(format!("node-{id}"));
        Self {
            id,
            clock,
            backends: Arc::new(NodeBackends::new(home, rng, &cluster.devices_of(id))),
            cluster,
            lives: 0,
            process: None,
        }
    }

    pub(crate) fn start(&mut self, now_ms: u64) {
        if self.process.is_some() {
            return;
        }
        self.lives += 1;
        let process = Process::start(now_ms);
        let rng = SimRng::new(self.cluster.seed, &format!("node {} life {}", self.id, self.lives));
        let config = self.cluster.node_config(self.id, Arc::clone(&self.backends), &rng);
        let (net, id) = (self.cluster.net.clone(), self.id);
        let number = rng.next();
        let caller = SimCaller {
            net: net.clone(),
            from: id,
            peer: Peer {
                node: Some(NodeId(id)),
                process: number,
            },
        };
        let blobs = SimBlobs {
            net: net.clone(),
            from: id,
        };
        let links = Links {
            caller: Arc::new(caller),
            blobs: Arc::new(blobs),
            process: number,
        };
        let slot = Slot::default();
        let (filled, handle, clock) = (Arc::clone(&slot), process.handle(), Arc::new(self.clock.clone()));
        let backends = Arc::clone(&self.backends);
        process.spawn(async move {
            let serve = |service, devices| {
                backends.serves();
                let endpoint = Endpoint {
                    handle,
                    service,
                    devices,
                };
                net.attach(id, endpoint);
            };
            let started = NodeCore::start(
                &config,
                Cluster::address(id),
                links,
                clock,
                Arc::new(rng),
                Box::new(serve),
            )
            .await;
            *filled.lock() = Some(started.map_err(|error| error.to_string()));
        });
        self.process = Some((process, slot));
    }

    pub(crate) fn die(&mut self, death: Death) {
        if let Some((process, slot)) = self.process.take() {
            let core = slot.lock().take();
            process.die(core);
            self.backends.die(death);
        }
    }

    pub(crate) fn run_until(&self, now_ms: u64) {
        if let Some((process, _)) = &self.process {
            process.run_until(now_ms);
        }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    pub(crate) fn thaw(&self, now_ms: u64) {
        if let Some((process, _)) = &self.process {
            process.thaw(now_ms);
        }
    }

    pub(crate) fn device(&self, number: u64) -> Option<DeviceId> {
        self.backends.device_ids().get(number as usize).copied()
    }

    fn with_core<T>(&self, look: impl FnOnce(&NodeCore) -> T) -> Option<T> {
        let (_, slot) = self.process.as_ref()?;
        match slot.lock().as_ref() {
            Some(Ok(core)) => Some(look(core)),
            _ => None,
        }
    }

    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        if let Some((process, _)) = &self.process {
            process.spawn(work);
        }
    }

    pub(crate) fn shards(&self) -> Option<Shards> {
        self.with_core(|core| core.shards().clone())
    }

    pub(crate) fn shards_status(&self) -> Option<ShardsStatus> {
        self.with_core(|core| core.shards().status())
    }

    /// Why the node did not start.
    pub(crate) fn failure(&self) -> Option<String> {
        let (_, slot) = self.process.as_ref()?;
        slot.lock().as_ref()?.as_ref().err().cloned()
    }

    /// True when something in it has stopped for good: a failed sync of the metadata is final (DUR-4).
    pub(crate) fn needs_restart(&self) -> bool {
        self.backends.row_syncs_fail()
    }

    /// What keeps the node from being a member with all its devices; those count unless the node is `past_help`.
    pub(crate) fn ails(&self, past_help: bool) -> Option<String> {
        let found = self.with_core(|core| {
            let status = core.status();
            let waits = core.shards().newcomer() == Newcomer::Waiting;
            let waits = waits.then(|| "it waits for the shards to take it in".to_owned());
            let mut devices = status.devices.into_iter().filter(|_| !past_help);
            let out = devices.find_map(|line| match line.usage {
                Ok(usage) if usage.state == DeviceState::Ok => None,
                Ok(usage) => Some(format!("device {} is {:?}: {:?}", line.device, usage.state, usage.why)),
                Err(why) => Some(format!("device {}: {why}", line.device)),
            });
            let shards = status.shards;
            shards.quarantine.or(shards.store_failed).or(waits).or(out)
        });
        found.unwrap_or_else(|| Some("it has not started".to_owned()))
    }
}

/// A machine with a proxy's part of the cluster on it: the store.
pub(crate) struct ProxyMachine {
    id: MachineId,
    cluster: Arc<Cluster>,
    pub(crate) clock: MachineClock,
    lives: u64,
    process: Option<(Process, Held)>,
    last_word: Arc<Mutex<String>>,
}

/// What a proxy's process works with.
#[derive(Clone)]
pub(crate) struct Held {
    pub(crate) client: ClusterClient,
    pub(crate) store: Store,
    rng: SimRng,
}

impl ProxyMachine {
    pub(crate) fn new(id: MachineId, cluster: Arc<Cluster>, clock: MachineClock) -> Self {
        Self {
            id,
            cluster,
            clock,
            lives: 0,
            process: None,
            last_word: Arc::default(),
        }
    }

    /// True when it was down.
    pub(crate) fn start(&mut self, now_ms: u64) -> bool {
        if self.process.is_some() {
            return false;
        }
        self.lives += 1;
        let process = Process::start(now_ms);
        let rng = SimRng::new(self.cluster.seed, &format!("proxy {} life {}", self.id, self.lives));
        let (net, clock) = (self.cluster.net.clone(), Arc::new(self.clock.clone()));
        let config = ClientConfig {
            credentials: Credentials {
                cluster: CLUSTER,
                role: Role::Proxy,
                secret: Secret::new(SECRET).expect("long enough"),
                tls: None,
            },
            book: self.cluster.book(),
            key_shards: KEY_SHARDS,
            local: None,
        };
        let caller = SimCaller {
            net: net.clone(),
            from: self.id,
            peer: Peer {
                node: None,
                process: rng.next(),
            },
        };
        let blobs = Arc::new(SimBlobs { net, from: self.id });
        let inside = process.handle();
        let _inside = inside.enter();
        let client = ClusterClient::start_over(config, Arc::new(caller), blobs, clock.clone(), Arc::new(rng.clone()));
        let options = self.cluster.plan.limits.store.clone();
        let store = Store::new(client.planes(), clock, Arc::new(rng.clone()), options);
        self.process = Some((process, Held { client, store, rng }));
        true
    }

    pub(crate) fn die(&mut self) {
        if let Some((process, held)) = self.process.take() {
            process.die(held);
        }
    }

    pub(crate) fn run_until(&self, now_ms: u64) {
        if let Some((process, _)) = &self.process {
            process.run_until(now_ms);
        }
    }

    pub(crate) fn thaw(&self, now_ms: u64) {
        if let Some((process, _)) = &self.process {
            process.thaw(now_ms);
        }
    }

    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        if let Some((process, _)) = &self.process {
            process.spawn(work);
        }
    }

    pub(crate) fn store(&self) -> Option<Store> {
        self.process.as_ref().map(|(_, held)| held.store.clone())
    }

    pub(crate) fn last_word(&self) -> String {
        self.last_word.lock().clone()
    }

    pub(crate) fn held(&self) -> Held {
        let (_, held) = self.process.as_ref().expect("proxies are up while the world is quiet");
        held.clone()
    }

    /// Installs the ring and makes the bucket, however often that takes; for every fourth seed under an erasure coded
    /// policy.
    pub(crate) fn found_cluster(&self) -> impl Future<Output = ()> + Send + use<> {
        let (held, ring, coded) = (self.held(), self.cluster.ring(), self.cluster.is_coded());
        async move {
            while held.client.install_ring(PolicyId(0), &ring, DEADLINE).await.is_err() {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            let policy = if coded { held.coded_policy().await } else { PolicyId(0) };
            while held
                .store
                .create_bucket_under(&held.cx(), BUCKET, true, policy)
                .await
                .is_err()
            {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
    }

    /// Ends when every shard answers and says that no chunk lacks a copy (HEAL-1), and one ring is live (REB-1).
    pub(crate) fn settled(&self) -> impl Future<Output = ()> + Send + use<> {
        let (held, last_word) = (self.held(), Arc::clone(&self.last_word));
        async move {
            loop {
                let mut word = String::new();
                for shard in (0..=KEY_SHARDS).map(ShardId) {
                    match held.client.query(shard, Query::Summary, DEADLINE).await {
                        Ok(Ok(Found::Summary(summary))) if summary.short_chunks + summary.lost_chunks == 0 => {}
                        other => word = format!("shard {shard}: {other:?}"),
                    }
                }
                if let Err(why) = held.rings_rest().await {
                    word = why;
                }
                if word.is_empty() {
                    return;
                }
                *last_word.lock() = word;
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
        }
    }

    /// Counts every copy of every object from the metadata and says what is missing (HEAL-1, DUR-1).
    pub(crate) fn every_copy(&self, rotting: MachineId) -> impl Future<Output = Vec<String>> + Send + use<> {
        let (held, cluster) = (self.held(), Arc::clone(&self.cluster));
        async move { held.every_copy(&cluster, rotting).await }
    }
}

impl Held {
    /// Creates the erasure coded policy, unless it exists.
    pub(crate) async fn coded_policy(&self) -> PolicyId {
        let mut policy = PolicyId(0);
        while policy == PolicyId(0) {
            let made = self
                .client
                .create_policy("coded", CODED, None, client::PolicyOptions::default(), DEADLINE)
                .await;
            let known = self.client.policies();
            policy = match made {
                Ok(policy) => policy.id(),
                // An attempt that failed may have created the policy, with or without its ring.
                Err(_) => match known.named("coded").map(Policy::id) {
                    Some(id) if self.client.ring_state(id, DEADLINE).await.is_ok() => id,
                    _ => policy,
                },
            };
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        policy
    }

    pub(crate) fn cx(&self) -> RequestContext {
        RequestContext::new(RequestId(Rng::u128(&self.rng)), "p".into(), DEADLINE)
    }

    async fn every_copy(&self, cluster: &Cluster, rotting: MachineId) -> Vec<String> {
        let (project, name) = SERVICE;
        let buckets = [
            self.store.bucket(&self.cx(), BUCKET).await,
            self.store.service_bucket(&self.cx(), project, name).await,
            self.store.service_bucket(&self.cx(), VOLUME.0, VOLUME.1).await,
        ];
        let mut problems = Vec::new();
        for bucket in buckets {
            match bucket {
                Ok(bucket) => problems.extend(self.copies_in(&bucket, cluster, rotting).await),
                Err(error) => problems.push(format!("a bucket is gone: {error}")),
            }
        }
        problems
    }

    async fn copies_in(&self, bucket: &Bucket, cluster: &Cluster, rotting: MachineId) -> Vec<String> {
        let mut problems = Vec::new();
        let list = ListObjects {
            limit: 1000,
            ..ListObjects::default()
        };
        let page = match self.store.list_objects(&self.cx(), bucket, list).await {
            Ok(page) => page,
            Err(error) => return vec![format!("the bucket cannot be listed: {error}")],
        };
        for (key, row) in page.entries {
            let cx = self.cx();
            let found = self.store.locate(
                &cx,
                bucket,
                &key,
                VersionSelector::Latest,
                LocateDepth::Bytes,
                CHUNKS_MAX,
            );
            let located = match found.await {
                Ok(located) => located,
                Err(StoreError::NoSuchKey) => continue,
                Err(error) => {
                    problems.push(format!("HEAL-1: {key:?} cannot be located: {error}"));
                    continue;
                }
            };
            for stream in located.streams {
                for chunk in stream.chunks {
                    let bad = chunk
                        .copies
                        .iter()
                        .filter(|copy| copy.primary && copy.state != CopyState::Ok)
                        .filter(|copy| cluster.home(copy.device) != rotting);
                    problems.extend(bad.map(|copy| {
                        format!(
                            "HEAL-1: chunk {} of {key:?} ({} bytes) is {:?} on device {}, and no queue knows",
                            chunk.chunk, row.size, copy.state, copy.device
                        )
                    }));
                }
            }
        }
        problems
    }
}

impl Client {
    /// Reads every key and lists the bucket; now nothing may fail.
    pub(crate) async fn read_everything(self) {
        let bucket = match self.store.bucket(&self.cx(), BUCKET).await {
            Ok(bucket) => bucket,
            Err(error) => return self.broke(format!("the bucket cannot be found: {error}")),
        };
        for key in &KEYS[..self.notebook.keys] {
            self.read_for_certain(&bucket, key).await;
        }
        if !self.list(&bucket).await {
            self.broke("CON-2: the bucket cannot be listed in a healed cluster".to_owned());
        }
        self.read_what_is_kept().await;
        self.read_the_volume().await;
    }

    /// Reads a key, which may not fail.
    pub(crate) async fn read_for_certain(&self, bucket: &Bucket, key: &str) {
        let ticket = self.begin(key, crate::history::Asked::Read);
        let mut read = self.get(bucket, key).await;
        if read == Err(StoreError::NoSuchKey) {
            // A delete of before was committed while it was read.
            read = self.get(bucket, key).await;
        }
        match read {
            Ok(state) => self.end(&ticket, &crate::store_client::End::Told(Told::Saw(state))),
            Err(error) => self.broke(format!(
                "DUR-1: key {key:?} cannot be read in a healed cluster: {error}"
            )),
        }
    }
}
