//! This node's devices: which are in service, why the others are not, and the locks that serialize opening and closing.
//!
//! Each device has its own lock and opens in its own task, so a device that takes hours to open delays no other. `device_folder`
//! decides beforehand whether its folder may be opened at all.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use blobs::{BlobKey, BlobStore, DeviceError, DeviceSet, DeviceState, Usage};
use clock::{Rng, WallClock};
use devices::{DiskDevice, OnEmpty, OpenReport};
use ids::DeviceId;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::config::{DeviceConfig, FolderRule, NodeConfig};
use super::device_opening::{Opened, Opener, check_used};
use crate::backends::{FolderMark, Folders};

/// How long an operator who has a device opened waits for it.
const ORDER_PATIENCE: Duration = Duration::from_secs(60);

/// The devices of this node: those that serve, and why others do not.
pub(crate) struct OpenDevices {
    slots: BTreeMap<DeviceId, Slot>,
    opener: Opener,
    set: DeviceSet,
    state: Mutex<State>,
    progress: watch::Sender<Progress>,
    /// Nothing is opened any more.
    stopping: AtomicBool,
}

/// One configured device.
struct Slot {
    config: DeviceConfig,
    /// Whoever closes and opens it takes turns.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    open: BTreeMap<DeviceId, DiskDevice>,
    opening: BTreeSet<DeviceId>,
    /// Why a device did not serve when that was known last.
    closed: BTreeMap<DeviceId, String>,
    /// The folders that devices were opened in.
    folders: BTreeMap<DeviceId, FolderMark>,
    suspects: Vec<(DeviceId, Vec<BlobKey>)>,
    /// Devices that had no blob when they opened last.
    opened_empty: BTreeSet<DeviceId>,
}

/// How far this node's devices have come since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// Those that have opened.
    pub(super) opened: BTreeSet<DeviceId>,
    /// Those that have opened, or of which is known why they do not.
    pub(super) decided: BTreeSet<DeviceId>,
    /// Those whose folder had a file system of its own when they opened last, in this process or an earlier one.
    pub(super) mounted: BTreeSet<DeviceId>,
}

/// What is known here of one device.
pub(super) struct OpenDeviceView {
    pub(super) path: PathBuf,
    /// Unless it is closed.
    pub(super) state: Option<DeviceState>,
    /// The folder it was opened in last.
    pub(super) known: Option<FolderMark>,
    pub(super) had_own_file_system: bool,
    /// Where it may begin when it is new.
    pub(super) rule: FolderRule,
}

impl OpenDevices {
    /// The configured devices, none of them open yet. `mounted` names those that had a file system of their own when
    /// they opened last.
    pub(crate) fn new(
        config: &NodeConfig,
        mounted: BTreeSet<DeviceId>,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
    ) -> Arc<Self> {
        let slot = |config: &DeviceConfig| Slot {
            config: config.clone(),
            turn: tokio::sync::Mutex::default(),
        };
        let slots: BTreeMap<DeviceId, Slot> = config.devices.iter().map(|device| (device.id, slot(device))).collect();
        // Also of devices that are not configured just now: such a one may come back, and its disk later than that.
        let progress = Progress {
            mounted,
            ..Progress::default()
        };
        Arc::new(Self {
            slots,
            opener: Opener::new(config, clock, rng),
            set: DeviceSet::default(),
            state: Mutex::default(),
            progress: watch::Sender::new(progress),
            stopping: AtomicBool::new(false),
        })
    }

    /// The devices that serve.
    pub(crate) fn set(&self) -> &DeviceSet {
        &self.set
    }

    /// Names a device's file system, uniquely among all computers.
    pub(crate) fn file_system(&self, id: DeviceId) -> Option<String> {
        static BOOT: LazyLock<Option<String>> =
            LazyLock::new(|| std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok());
        let number = self.state.lock().folders.get(&id)?.file_system;
        Some(format!("{}/{number}", BOOT.as_ref()?.trim()))
    }

    /// All configured devices.
    pub(crate) fn ids(&self) -> Vec<DeviceId> {
        self.slots.keys().copied().collect()
    }

    /// The open devices with what only real ones can do: scrub, reclaim of segments.
    pub(crate) fn disks(&self) -> Vec<(DeviceId, DiskDevice)> {
        let state = self.state.lock();
        state.open.iter().map(|(id, device)| (*id, device.clone())).collect()
    }

    /// Blobs that recovery could not vouch for, once.
    pub(crate) fn take_suspects(&self) -> Vec<(DeviceId, Vec<BlobKey>)> {
        std::mem::take(&mut self.state.lock().suspects)
    }

    /// Whether a device had no blob when it opened last.
    pub(crate) fn opened_empty(&self, id: DeviceId) -> bool {
        self.state.lock().opened_empty.contains(&id)
    }

    /// Folder and usage of each device, or why it is out.
    pub(crate) fn report(&self) -> Vec<(DeviceId, String, Result<Usage, String>)> {
        let state = self.state.lock();
        let why = |id: &DeviceId| {
            let known = state.closed.get(id).filter(|_| !state.opening.contains(id));
            known.cloned().unwrap_or_else(|| "it is being opened".to_owned())
        };
        let one = |(id, slot): (&DeviceId, &Slot)| {
            let usage = state.open.get(id).map(|device| device.usage()).ok_or_else(|| why(id));
            (*id, slot.config.path.display().to_string(), usage)
        };
        self.slots.iter().map(one).collect()
    }

    /// What is known of a device that is configured.
    pub(super) fn view(&self, id: DeviceId) -> Option<OpenDeviceView> {
        let DeviceConfig { path, rule, .. } = self.slots.get(&id)?.config.clone();
        let had_own_file_system = self.progress.borrow().mounted.contains(&id);
        let state = self.state.lock();
        Some(OpenDeviceView {
            path,
            state: state.open.get(&id).map(|device| device.usage().state),
            known: state.folders.get(&id).copied(),
            had_own_file_system,
            rule,
        })
    }

    /// What the devices' folders are looked at by.
    pub(super) fn folders(&self) -> Arc<dyn Folders> {
        Arc::clone(&self.opener.folders)
    }

    /// How far the devices have come, as it changes.
    pub(super) fn progress(&self) -> watch::Receiver<Progress> {
        self.progress.subscribe()
    }

    /// Waits until every device serves or is known not to, at most `at_most`.
    pub(super) async fn decided(&self, at_most: Duration) {
        let mut progress = self.progress.subscribe();
        let all = progress.wait_for(|progress| progress.decided.len() == self.slots.len());
        // The rest goes on by itself.
        let _ = tokio::time::timeout(at_most, all).await;
    }

    /// True while somebody opens or closes the device.
    pub(super) fn is_busy(&self, id: DeviceId) -> bool {
        self.slots.get(&id).is_some_and(|slot| slot.turn.try_lock().is_err())
    }

    /// Takes a device out of service whose disk is gone.
    pub(super) async fn close_gone(&self, id: DeviceId, why: &str) {
        let Some(slot) = self.slots.get(&id) else { return };
        let _turn = slot.turn.lock().await;
        self.close_one(id, why).await;
    }

    /// Why a device is out by now.
    pub(super) fn stays_closed(&self, id: DeviceId, why: &str) {
        if self.say_closed(id, why) {
            tracing::error!(device = %id, why, "a device is out of service");
        }
        self.progress.send_if_modified(|progress| progress.decided.insert(id));
    }

    /// Says what a closed device waits for; true when that is news.
    pub(super) fn say_closed(&self, id: DeviceId, why: &str) -> bool {
        let mut state = self.state.lock();
        let news = !state.open.contains_key(&id) && state.closed.get(&id).is_none_or(|known| known != why);
        if news {
            state.closed.insert(id, why.to_owned());
        }
        news
    }

    /// Opens a device that does not serve, or serves no writes; true when it does both afterwards. It goes on when the
    /// caller does not wait for it.
    pub(super) async fn reopen(self: &Arc<Self>, id: DeviceId, on_empty: OnEmpty) -> bool {
        let devices = Arc::clone(self);
        let opening = tokio::spawn(async move {
            let Some(slot) = devices.slots.get(&id) else { return };
            let _turn = slot.turn.lock().await;
            if devices.serves(id) || devices.is_stopping() {
                return;
            }
            if devices.state.lock().open.contains_key(&id) {
                devices.close_one(id, "it is being reopened").await;
            }
            devices.open_one(id, slot, on_empty).await;
        });
        // Whatever became of it shows in the device.
        let _ = opening.await;
        self.serves(id)
    }

    fn serves(&self, id: DeviceId) -> bool {
        let state = self.state.lock();
        let device = state.open.get(&id);
        device.is_some_and(|device| device.usage().state == DeviceState::Ok)
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// An operator's order to open a device: whatever lies in its folder's place now is its disk.
    pub(crate) async fn replaced(self: &Arc<Self>, id: DeviceId) -> Result<String, String> {
        if !self.slots.contains_key(&id) {
            return Err(format!("device {id} is not configured on this node"));
        }
        let is_mounted = || self.progress.borrow().mounted.contains(&id);
        let was_mounted = is_mounted();
        match tokio::time::timeout(ORDER_PATIENCE, self.reopen(id, OnEmpty::Format)).await {
            Ok(true) if was_mounted && !is_mounted() => Ok(format!(
                "device {id} is in service; its folder is no longer on its own file system: if the disk is just not \
                 mounted, mount it and run this command again"
            )),
            Ok(true) => Ok(format!("device {id} is in service")),
            Ok(false) => {
                let why = self.state.lock().closed.get(&id).cloned().unwrap_or_default();
                Err(format!("device {id} is out of service: {why}"))
            }
            Err(_) => Err(format!(
                "device {id} is still being opened, which is slow if its index has to be rebuilt; it enters service \
                 automatically, so run this command again afterwards"
            )),
        }
    }

    async fn open_one(&self, id: DeviceId, slot: &Slot, on_empty: OnEmpty) {
        self.state.lock().opening.insert(id);
        match self.opener.open(&slot.config, on_empty).await {
            // Nobody would close it any more.
            Ok(opened) if self.is_stopping() => drop(opened.device.close().await),
            Ok(opened) => self.take_in(id, opened),
            Err(error) => self.stays_closed(id, &error.to_string()),
        }
        self.state.lock().opening.remove(&id);
    }

    /// Has an open device serve.
    fn take_in(&self, id: DeviceId, opened: Opened) {
        note(id, &opened.report);
        let mut state = self.state.lock();
        state.folders.extend(opened.folder.map(|folder| (id, folder)));
        match opened.report.blobs {
            0 => state.opened_empty.insert(id),
            _ => state.opened_empty.remove(&id),
        };
        if !opened.report.suspects.is_empty() {
            state.suspects.push((id, opened.report.suspects));
        }
        self.set.insert(id, Arc::new(opened.device.clone()));
        state.closed.remove(&id);
        state.open.insert(id, opened.device);
        drop(state);
        self.progress.send_if_modified(|progress| {
            let first = progress.opened.insert(id) | progress.decided.insert(id);
            let another = match opened.folder {
                Some(folder) if folder.mounted => progress.mounted.insert(id),
                Some(_) => progress.mounted.remove(&id),
                None => false,
            };
            first | another
        });
    }

    async fn close_one(&self, id: DeviceId, why: &str) {
        let device = {
            let mut state = self.state.lock();
            state.closed.insert(id, why.to_owned());
            state.open.remove(&id)
        };
        drop(self.set.remove(id));
        if let Some(device) = device
            && let Err(error) = device.close().await
        {
            tracing::warn!(device = %id, %error, "the device did not close cleanly");
        }
    }

    /// Takes a device out of service, builds its index from its segments, and opens it again.
    ///
    /// # Errors
    /// When the device is not configured here, or its folder does not allow it; the device may be out afterwards.
    pub(crate) async fn rebuild_index(&self, id: DeviceId) -> Result<OpenReport, DeviceError> {
        let slot = self.slots.get(&id);
        let slot = slot.ok_or_else(|| DeviceError::Refused(format!("device {id} is not configured on this node")))?;
        let _turn = slot.turn.lock().await;
        let had_own_file_system = self.progress.borrow().mounted.contains(&id);
        check_used(&slot.config, self.folders(), had_own_file_system).await?;
        self.close_one(id, "its index is being rebuilt").await;
        let built = self.opener.rebuild_index(&slot.config).await;
        self.open_one(id, slot, OnEmpty::Refuse).await;
        built
    }

    /// Closes all devices in good order, each as soon as nobody opens it.
    pub(crate) async fn close(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        let closing = self.slots.iter().map(|(id, slot)| async move {
            let _turn = slot.turn.lock().await;
            self.close_one(*id, "the node is stopping").await;
        });
        futures::future::join_all(closing).await;
    }
}

fn note(id: DeviceId, report: &OpenReport) {
    let OpenReport {
        replayed,
        torn_bytes,
        rot_regions,
        blobs,
        ..
    } = report;
    tracing::info!(device = %id, blobs, replayed, torn_bytes, rot_regions, "a device is open");
    if let Some(why) = &report.rebuilt {
        tracing::warn!(device = %id, why, "the index was rebuilt from the segments");
    }
}
