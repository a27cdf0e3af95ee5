//! Monitors this node's disks: opens each at startup, detects a missing folder, and reopens a device whose disk has returned.
//!
//! ```text
//! in service, folder unchanged             -> no action
//! in service, folder missing or replaced   -> closed: new writes would be lost when the last open file closes
//! out of service, or read-only             -> opened as soon as its folder is valid for it (`device_folder`) and accepts a
//!                                             write (DUR-4: opening replays and verifies what a failed sync has left)
//! ```
//! A disk that stays out of service for long is handled at cluster level, by `work::lost_devices`.
//!
//! Knows: the folders of this node's devices. Must not know: rings, other nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use blobs::DeviceState;
use clock::threads;
use devices::OnEmpty;
use ids::DeviceId;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use wire::status::NOT_MOUNTED;

use super::config::FolderRule;
use super::device_folder::{Entry, Folder, entry};
use super::open_devices::{OpenDeviceView, OpenDevices};
use super::register::Register;
use crate::backends::{FolderMark, Folders};

/// The pause between two looks.
const LOOK: Duration = Duration::from_secs(2);
/// The pause between two attempts to open one device.
const OPEN_PAUSE: Duration = Duration::from_secs(10);

/// What to do about one device.
#[derive(Clone, Debug, PartialEq, Eq)]
enum DeviceAction {
    Nothing,
    Close(String),
    Open(OnEmpty),
    /// The node's record says whether the device was used before.
    Ask,
    /// It stays out; this is why by now.
    Wait(String),
}

/// What was seen of one device.
struct DeviceView {
    device: DeviceId,
    /// Its state; `None` when it is not open.
    state: Option<DeviceState>,
    /// The folder it was opened in last.
    known: Option<FolderMark>,
    /// That folder, or the one of an earlier process, had a file system of its own.
    had_own_file_system: bool,
    /// Where it may begin when it is new.
    rule: FolderRule,
    /// The folder that is there now.
    now: Result<Folder, String>,
    /// Whether the node's record names the device, when that was asked.
    named: Option<bool>,
    /// Whether a write and a sync in it work; asked only of a device that has failed.
    writes: Result<(), String>,
}

/// Decides. Plain function.
fn decide(view: DeviceView) -> DeviceAction {
    let now = match view.now {
        Ok(now) => now,
        Err(why) if view.state.is_some() => return DeviceAction::Close(why),
        Err(why) => return DeviceAction::Wait(why),
    };
    if let Some(state) = view.state {
        let same = now.mark().is_some() && view.known.is_none_or(|known| now.mark() == Some(known));
        return match state {
            _ if !same && lost_its_disk(now, view.had_own_file_system) => DeviceAction::Close(not_mounted(view.device)),
            _ if !same => DeviceAction::Close("its folder is gone, or was replaced by another one".to_owned()),
            DeviceState::Ok => DeviceAction::Nothing,
            _ => view
                .writes
                .map_or_else(DeviceAction::Wait, |()| DeviceAction::Open(OnEmpty::Refuse)),
        };
    }
    match entry(now, view.had_own_file_system, view.rule, view.named) {
        Entry::Open(on_empty) => view
            .writes
            .map_or_else(DeviceAction::Wait, |()| DeviceAction::Open(on_empty)),
        Entry::Ask => DeviceAction::Ask,
        Entry::NotMounted => DeviceAction::Wait(not_mounted(view.device)),
    }
}

fn lost_its_disk(now: Folder, had_own_file_system: bool) -> bool {
    had_own_file_system && now.mark().is_none_or(|mark| !mark.mounted)
}

fn not_mounted(device: DeviceId) -> String {
    format!(
        "{NOT_MOUNTED}: mount it, and the device opens automatically; if the folder was emptied or replaced on \
         purpose, run `halo admin device replace {device}`"
    )
}

/// Looks after the devices until `stop`.
pub(super) async fn run(devices: Arc<OpenDevices>, register: Register, stop: CancellationToken) {
    let mut tried: BTreeMap<DeviceId, Instant> = BTreeMap::new();
    // A disk that hangs holds up the look at itself, and no other.
    let mut looks: JoinSet<(DeviceId, bool)> = JoinSet::new();
    let mut looked_at: BTreeSet<DeviceId> = BTreeSet::new();
    let caring = async {
        loop {
            while let Some(ended) = looks.try_join_next() {
                let Ok((device, opened)) = ended else { continue };
                looked_at.remove(&device);
                if opened {
                    tried.insert(device, Instant::now());
                }
            }
            for device in devices.ids() {
                if devices.is_busy(device) || !looked_at.insert(device) {
                    continue;
                }
                let look = DeviceCheck {
                    devices: Arc::clone(&devices),
                    register: register.clone(),
                    device,
                    tried: tried.get(&device).copied(),
                };
                looks.spawn(async move {
                    let opened = tasks::attempt(format!("check of device {device}"), look.run()).await;
                    (device, opened.unwrap_or(false))
                });
            }
            tokio::time::sleep(LOOK).await;
        }
    };
    stop.run_until_cancelled(caring).await;
}

/// One look at one device.
struct DeviceCheck {
    devices: Arc<OpenDevices>,
    register: Register,
    device: DeviceId,
    /// When it was opened last, or that was tried.
    tried: Option<Instant>,
}

impl DeviceCheck {
    /// True when the device was opened, or that was tried.
    async fn run(&self) -> bool {
        let (device, devices) = (self.device, &self.devices);
        let mut named = None;
        // Twice at most: once the record is known it is not asked again.
        loop {
            let Some(view) = self.see(named).await else {
                return false;
            };
            match decide(view) {
                DeviceAction::Nothing => return false,
                DeviceAction::Close(why) => {
                    tracing::error!(%device, why, "a device has disappeared");
                    devices.close_gone(device, &why).await;
                    return false;
                }
                DeviceAction::Wait(why) => {
                    devices.stays_closed(device, &why);
                    return true;
                }
                DeviceAction::Ask => {
                    devices.say_closed(
                        device,
                        "its folder is empty: checking with the cluster whether it was used before",
                    );
                    match self.register.names(device).await {
                        Ok(known) => named = Some(known),
                        Err(why) => {
                            let why = format!(
                                "its folder is empty, and the cluster cannot confirm whether it was used before: \
                                 {why}"
                            );
                            devices.say_closed(device, &why);
                            return false;
                        }
                    }
                }
                DeviceAction::Open(on_empty) => {
                    // Nothing is made under the number of another node's disk.
                    if on_empty == OnEmpty::Format
                        && let Some(home) = self.register.home_elsewhere(device)
                    {
                        let why = format!(
                            "the ring expects it on node {home}: correct its number in `[[storage.devices]]` here"
                        );
                        devices.stays_closed(device, &why);
                        return true;
                    }
                    // A disk that hung and goes on serves again by itself, which this notices.
                    devices.reopen(device, on_empty).await;
                    return true;
                }
            }
        }
    }

    /// Looks at the device and its folder; `None` when there is nothing to decide.
    async fn see(&self, named: Option<bool>) -> Option<DeviceView> {
        let OpenDeviceView {
            path,
            state,
            known,
            had_own_file_system,
            rule,
        } = self.devices.view(self.device)?;
        let serves = state == Some(DeviceState::Ok);
        if !serves && self.tried.is_some_and(|at| at.elapsed() < OPEN_PAUSE) {
            return None;
        }
        // At the start a full disk is opened too: it can be read, and takes deletes.
        let failed = !serves && (known.is_some() || self.tried.is_some());
        let (device, folders) = (self.device, self.devices.folders());
        let seen = threads::blocking(move || DeviceView {
            device,
            state,
            known,
            had_own_file_system,
            rule,
            now: match state {
                Some(_) => Folder::glance(folders.as_ref(), &path),
                None => Folder::look(folders.as_ref(), &path),
            },
            named,
            writes: if failed { probe(folders.as_ref(), &path) } else { Ok(()) },
        });
        seen.await.ok()
    }
}

/// Whether the folder takes a write. Blocks.
fn probe(folders: &dyn Folders, path: &Path) -> Result<(), String> {
    let said = |error: std::io::Error| {
        let advice = match error.kind() {
            std::io::ErrorKind::PermissionDenied => ": chown it to the user that runs the node",
            _ => "",
        };
        format!("the device folder {} is not writable: {error}{advice}", path.display())
    };
    folders.probe(path).map_err(said)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: FolderMark = FolderMark {
        file_system: 1,
        inode: 2,
        mounted: false,
    };

    fn view(state: Option<DeviceState>, now: Result<Folder, String>) -> DeviceView {
        DeviceView {
            device: DeviceId(3),
            state,
            known: Some(HERE),
            had_own_file_system: false,
            rule: FolderRule::Any,
            now,
            named: None,
            writes: Ok(()),
        }
    }

    #[test]
    fn a_device_whose_folder_is_gone_or_another_is_closed() {
        for state in [DeviceState::Ok, DeviceState::ReadOnly, DeviceState::Out] {
            let other = FolderMark { inode: 3, ..HERE };
            for now in [Ok(Folder::Absent), Ok(Folder::Used(other)), Err("no disk".into())] {
                let decided = decide(view(Some(state), now));
                assert!(matches!(decided, DeviceAction::Close(_)), "{decided:?}");
            }
        }
        assert_eq!(
            decide(view(Some(DeviceState::Ok), Ok(Folder::Used(HERE)))),
            DeviceAction::Nothing
        );
    }

    #[test]
    fn a_device_that_does_not_serve_is_opened_when_its_folder_takes_writes() {
        for state in [None, Some(DeviceState::ReadOnly), Some(DeviceState::Out)] {
            let used = || view(state, Ok(Folder::Used(HERE)));
            assert_eq!(decide(used()), DeviceAction::Open(OnEmpty::Refuse));
            let read_only = DeviceView {
                writes: Err("read-only".into()),
                ..used()
            };
            assert_eq!(decide(read_only), DeviceAction::Wait("read-only".into()));
        }
        assert_eq!(
            decide(view(None, Err("no disk".into()))),
            DeviceAction::Wait("no disk".into())
        );
    }

    #[test]
    fn an_empty_folder_is_a_new_disk_only_when_the_cluster_says_so() {
        let empty = |named| DeviceView {
            named,
            ..view(None, Ok(Folder::Empty(HERE)))
        };
        assert_eq!(decide(empty(None)), DeviceAction::Ask);
        assert_eq!(decide(empty(Some(false))), DeviceAction::Open(OnEmpty::Format));
        let out = decide(empty(Some(true)));
        assert!(
            matches!(&out, DeviceAction::Wait(why) if why.starts_with(NOT_MOUNTED) && why.contains("device replace 3")),
            "{out:?}"
        );
    }

    #[test]
    fn the_folder_under_a_disk_that_is_not_mounted_is_no_new_disk() {
        let was_mounted = |state| DeviceView {
            known: Some(FolderMark { mounted: true, ..HERE }),
            had_own_file_system: true,
            ..view(state, Ok(Folder::Used(HERE)))
        };
        assert!(matches!(decide(was_mounted(None)), DeviceAction::Wait(why) if why.starts_with(NOT_MOUNTED)));
        let serves = decide(was_mounted(Some(DeviceState::Ok)));
        assert!(matches!(serves, DeviceAction::Close(why) if why.starts_with(NOT_MOUNTED)));
    }
}
