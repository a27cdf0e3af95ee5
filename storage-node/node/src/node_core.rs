//! [`NodeCore`]: a complete node without its sockets, so that a simulation can connect nodes by other means.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use blobs::{DeviceError, DeviceSet};
use client::{COMMANDS_LEVEL, ClientConfig, ClusterClient, LocalNode, NodeRecord};
use clock::{Rng, WallClock};
use futures::future::BoxFuture;
use ids::{DeviceId, NodeId};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use wire::blob_http::RemoteBlobs;
use wire::calls::ShardFault;
use wire::status::NodeStatus;
use wire::{NodeAddress, Service, SharedCaller};

use super::config::NodeConfig;
use super::node_note::{self, NoteFile, Noted};
use super::open_devices::OpenDevices;
use super::recover::Coordinator;
use super::register::{Entrant, Register};
use super::rejoin::{self, StoreFolder};
use super::service::NodeService;
use super::shared_cache::SharedCache;
use super::storage_node::{STOP_EACH, StartError};
use super::watchers::Watchers;
use super::work::{self, Approvals, Runner, WorkBoard, WorkContext};
use super::{device_care, first_start, node_names};
use crate::backups::{Continuous, Holds, Scheduler};
use crate::shard::{RocksMemory, ShardOptions, Shards};

/// How long a start waits for the devices, so that a node that says it has started serves them. What takes longer goes
/// on by itself.
const DEVICES_WITHIN: Duration = Duration::from_secs(5);

/// How a node reaches the others.
#[derive(Clone)]
pub struct Links {
    /// Calls of Raft and metadata.
    pub caller: SharedCaller,
    /// Blobs.
    pub blobs: Arc<dyn RemoteBlobs>,
    /// The number its calls carry, see [`Peer::process`](wire::Peer::process).
    pub process: u64,
}

/// A node's shards, devices, client and background work.
pub struct NodeCore {
    node: NodeId,
    service: Arc<NodeService>,
    shards: Shards,
    devices: Arc<OpenDevices>,
    client: ClusterClient,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

/// Begins to answer others.
pub type Serve<'a> = Box<dyn FnOnce(Arc<dyn Service>, DeviceSet) + Send + 'a>;

impl NodeCore {
    /// Opens the store, and then the devices beside each other; starts background work. `serve` is given what answers
    /// the calls and the devices of this node as soon as the shards are open: whoever leads one must be reached.
    ///
    /// # Errors
    /// [`StartError`].
    pub fn start<'a>(
        config: &'a NodeConfig,
        address: NodeAddress,
        links: Links,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
        serve: Serve<'a>,
    ) -> BoxFuture<'a, Result<Self, StartError>> {
        Box::pin(async move {
            let noted = Noted::read(config).await;
            let (shards, folder, is_missing) = open_shards(config, &noted, &links, &clock, &rng).await?;
            let devices = OpenDevices::new(config, noted.mounted(), Arc::clone(&clock), Arc::clone(&rng));
            let note = Arc::new(NoteFile::new(config, noted));
            note.follow(&shards).await;
            let service = Arc::new(NodeService {
                node: config.node,
                address: address.clone(),
                started_ms: clock.now_ms(),
                shards: shards.clone(),
                devices: Arc::clone(&devices),
                recovery: Coordinator::new(config, shards.clone(), Arc::clone(&links.caller)),
                watchers: Watchers::default(),
                board: WorkBoard::default(),
                approvals: Approvals::default(),
                shared_cache: SharedCache::default(),
                note: Arc::clone(&note),
                holds: OnceLock::new(),
                clock: Arc::clone(&clock),
            });
            serve(Arc::<NodeService>::clone(&service), devices.set().clone());
            if let Some(founders) = &config.founders {
                bootstrap(&shards, founders).await?;
            }
            let client = client(config, &service, links, Arc::clone(&clock), Arc::clone(&rng));
            let holds = Arc::new(Holds::new(client.clone(), config.work.settings.reclaim_delay_s));
            service.holds.get_or_init(|| Arc::downgrade(&holds));
            let mut core = Self {
                node: config.node,
                service,
                shards,
                devices,
                client,
                stop: CancellationToken::new(),
                tasks: Vec::new(),
            };
            let context = core.context(config, holds, clock);
            let stop = core.stop.clone();
            let runner = Runner {
                context: &context,
                stop: &stop,
            };
            let rejoining = {
                let stop = stop.clone();
                move |context| rejoin::run(context, folder.clone(), is_missing, stop.clone())
            };
            core.tasks.push(runner.start("rejoining of shards", rejoining));
            core.look_after_itself(&runner, config, address, note);
            core.devices.decided(DEVICES_WITHIN).await;
            core.tasks.extend(work::start(&context, &core.stop));
            core.start_backups(&runner, config, rng);
            Ok(core)
        })
    }

    fn context(&self, config: &NodeConfig, holds: Arc<Holds>, clock: Arc<dyn WallClock>) -> WorkContext {
        WorkContext {
            node: self.node,
            client: self.client.clone(),
            shards: self.shards.clone(),
            devices: Arc::clone(&self.devices),
            board: self.service.board.clone(),
            approvals: self.service.approvals.clone(),
            holds,
            clock,
            options: config.work,
        }
    }

    /// Simulated disks cannot hold a backup.
    fn start_backups(&mut self, runner: &Runner<'_>, config: &NodeConfig, rng: Arc<dyn Rng>) {
        let has_real_disks = config.shards.backends.is_none();
        if has_real_disks || config.backup_dir.is_some() {
            let (config, stop) = (config.clone(), self.stop.clone());
            self.tasks.push(runner.start("metadata backups", move |context| {
                let WorkContext {
                    holds,
                    shards,
                    devices,
                    clock,
                    ..
                } = context;
                Scheduler::new(&config, holds, shards, devices, clock).run(stop.clone())
            }));
        }
        if has_real_disks {
            let config = config.clone();
            self.tasks.push(runner.start("continuous backups", move |context| {
                Continuous::new(&config, context, Arc::clone(&rng)).run()
            }));
        }
    }

    /// Starts what keeps this node whole beside its membership: its devices, its record, its note.
    fn look_after_itself(
        &mut self,
        runner: &Runner<'_>,
        config: &NodeConfig,
        address: NodeAddress,
        note: Arc<NoteFile>,
    ) {
        let me = Entrant {
            record: NodeRecord {
                version: 1,
                node: self.node,
                address,
                devices: Vec::new(),
                commands: COMMANDS_LEVEL,
                removed: false,
            },
            welcome: config.welcome,
        };
        let stop = self.stop.clone();
        self.tasks.push(runner.start("node registration", move |context| {
            Register::new(context.client, context.node).keep(me.clone(), context.devices, stop.clone())
        }));
        if let Some(name) = config.name.clone() {
            self.tasks.push(runner.start("node name", move |context| {
                node_names::record(context.client, context.node, name.clone())
            }));
        }
        let stop = self.stop.clone();
        self.tasks.push(runner.start("disk checks", move |context| {
            device_care::run(
                context.devices,
                Register::new(context.client, context.node),
                stop.clone(),
            )
        }));
        let stop = self.stop.clone();
        self.tasks.push(runner.start("membership file", move |context| {
            node_note::keep(note.clone(), context.shards, context.devices, stop.clone())
        }));
    }

    /// This node's id.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The cluster as this node's process sees it: own shards and devices without a socket.
    #[must_use]
    pub fn client(&self) -> &ClusterClient {
        &self.client
    }

    /// Its shards.
    #[must_use]
    pub fn shards(&self) -> &Shards {
        &self.shards
    }

    /// Its open devices.
    #[must_use]
    pub fn devices(&self) -> &DeviceSet {
        self.devices.set()
    }

    /// What an operator may want to know.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        self.service.status()
    }

    /// Takes a device out of service, builds its index again from its segments, and opens it; answers how many blobs
    /// it has.
    ///
    /// # Errors
    /// When the device is not of this node, or its folder does not allow it.
    pub async fn rebuild_index(&self, device: DeviceId) -> Result<u64, DeviceError> {
        Ok(self.devices.rebuild_index(device).await?.blobs)
    }

    /// Ends background work: the first step of a stop in good order.
    pub(super) async fn stop_work(&mut self) {
        self.stop.cancel();
        for task in &self.tasks {
            task.abort();
        }
        for task in self.tasks.drain(..) {
            // Aborted or done, both are the end.
            let _ = task.await;
        }
    }

    /// Stops the shards.
    pub(super) async fn stop_shards(&self) {
        if tokio::time::timeout(STOP_EACH, self.shards.stop()).await.is_err() {
            tracing::warn!("the shards did not stop in time");
        }
    }

    /// Closes the devices.
    pub(super) async fn close_devices(&self) {
        if tokio::time::timeout(STOP_EACH, self.devices.close()).await.is_err() {
            tracing::warn!("the devices did not close in time");
        }
    }
}

/// Opens the shards. A store that is missing although the node had one is answered too: its disk may come.
async fn open_shards(
    config: &NodeConfig,
    noted: &Noted,
    links: &Links,
    clock: &Arc<dyn WallClock>,
    rng: &Arc<dyn Rng>,
) -> Result<(Shards, StoreFolder, bool), StartError> {
    let expected = first_start::had_store(config, noted).await;
    let memory = RocksMemory {
        cache_bytes: usize::try_from(config.caches.metadata_cache_bytes).unwrap_or(usize::MAX),
        ..config.shards.memory
    };
    let options = ShardOptions {
        cluster: config.cluster,
        node: config.node,
        memory,
        sync_delay: config.sync_delay,
        secret: Some(config.secret.clone()),
        expected,
        own_disk: first_start::own_disk(config, noted),
        replaced: noted.replaced(),
        ..config.shards.clone()
    };
    let had_one = options.expected.is_some();
    let folder = StoreFolder {
        folders: config.folders(),
        folder: options.dir.clone(),
        on_own_disk: options.own_disk.is_some(),
    };
    let shards = Shards::open(options, Arc::clone(&links.caller), Arc::clone(clock), Arc::clone(rng)).await?;
    let is_missing = had_one && shards.identity().is_none() && !folder.is_there().await;
    Ok((shards, folder, is_missing))
}

/// The client of this node's own process.
fn client(
    config: &NodeConfig,
    service: &Arc<NodeService>,
    links: Links,
    clock: Arc<dyn WallClock>,
    rng: Arc<dyn Rng>,
) -> ClusterClient {
    let local = LocalNode {
        node: config.node,
        service: Arc::<NodeService>::clone(service),
        devices: service.devices.set().clone(),
        process: links.process,
    };
    let client = ClientConfig {
        credentials: config.credentials(),
        book: config.book.clone(),
        key_shards: config.shards.key_shards,
        local: Some(local),
    };
    ClusterClient::start_over(client, links.caller, links.blobs, clock, rng)
}

/// A quarantined store is no reason not to start: its devices serve, and an operator has somebody to ask.
async fn bootstrap(shards: &Shards, founders: &std::collections::BTreeSet<NodeId>) -> Result<(), StartError> {
    match shards.bootstrap(founders).await {
        Err(ShardFault::Quarantined(reason)) => {
            tracing::error!(%reason, "this node is not participating in any shard");
            Ok(())
        }
        other => other.map_err(StartError::Bootstrap),
    }
}
