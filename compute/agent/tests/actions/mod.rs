//! Server actions on the in-memory driver, with real disk files.

mod disks;
mod interruptions;
mod power;
mod recovery;
mod volumes;

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use compute_protocol::OperationKind::{ConfirmResize, Evacuate, Rebuild, Rescue, Resize, RevertResize, Unrescue};
use compute_protocol::{DiskFormat, Event, Image, Machine, Operation, OperationKind, Power, StopCause, Wanted};
use halo_agent::driver::Driver;
use uuid::Uuid;

use crate::{Killable, Site, eventually};

const ID: Uuid = Uuid::from_u128(0x1001);
const ROOT: &str = "disk.qcow2";
/// An unused byte in a qcow2's first cluster stands for the guest's data.
const DATA_OFFSET: u64 = 60_000;
const STOPPED: Event = Event::Stopped {
    cause: StopCause::Wanted,
};

/// A running VM whose root disk holds the number 1.
async fn started() -> (Site, Killable) {
    let site = Site::new().await;
    let agent = site.agent();
    site.running().await;
    site.write(ROOT, 1);
    (site, agent)
}

impl Site {
    fn file(&self, name: &str) -> PathBuf {
        self.place.path().join(format!("machines/{ID}/{name}"))
    }

    fn write(&self, disk: &str, data: u8) {
        File::options()
            .write(true)
            .open(self.file(disk))
            .unwrap()
            .write_all_at(&[data], DATA_OFFSET)
            .unwrap();
    }

    fn read<const N: usize>(&self, disk: &str, offset: u64) -> [u8; N] {
        let mut bytes = [0; N];
        File::open(self.file(disk))
            .unwrap()
            .read_exact_at(&mut bytes, offset)
            .unwrap();
        bytes
    }

    /// The root disk's data, and its size in GiB.
    fn root(&self) -> (u8, u64) {
        (
            self.read::<1>(ROOT, DATA_OFFSET)[0],
            u64::from_be_bytes(self.read(ROOT, 24)) >> 30,
        )
    }

    /// The VM's files, apart from those that every VM has.
    fn extra_files(&self) -> String {
        let mut names = self.files(&format!("machines/{ID}"));
        names.retain(|name| {
            name != ROOT
                && !["record.", "metadata.", "config."]
                    .iter()
                    .any(|start| name.starts_with(start))
        });
        names.sort();
        names.join(" ")
    }

    /// The domain's drives in order, the bootable ones with a star.
    fn drives(&self) -> String {
        let drives = self.driver.plan(ID).unwrap().drives.into_iter().map(|drive| {
            assert!(drive.file.exists() && drive.backing.is_none_or(|(file, _)| file.exists()));
            let name = drive
                .file
                .strip_prefix(self.file(""))
                .map_or("CD", |name| name.to_str().unwrap());
            format!("{name}{}", if drive.boots { "*" } else { "" })
        });
        drives.collect::<Vec<_>>().join(" ")
    }

    fn power(&self) -> Option<Power> {
        self.driver.find(ID).unwrap().map(|domain| domain.power)
    }

    fn row(&self) -> Machine {
        self.service.rows().machines[&ID].clone()
    }

    fn image_of(&self, format: DiskFormat, fill: u8) -> Image {
        let (mut machine, mut bytes) = (crate::machine(1), vec![fill; 70_000]);
        if format == DiskFormat::Iso {
            bytes[0x8000..0x8007].copy_from_slice(b"\x01CD001\x01");
        }
        self.service.image(&mut machine, format, bytes);
        machine.image
    }

    /// Changes the desired state, and waits for a new report.
    async fn reach(&self, event: Event, change: impl FnOnce(&mut Machine)) {
        self.service.rows().reports.clear();
        self.service.edit(ID, change);
        // A killed agent's report may arrive after this one.
        let reported = |events: Vec<Event>| events.contains(&event).then_some(());
        self.service.until("a report", |rows| reported(rows.events(ID))).await;
    }

    fn request(&self, kind: OperationKind, change: impl FnOnce(&mut Machine)) {
        let id = Uuid::from_u128(clock::Rng::u128(&clock::SystemRng));
        self.service.rows().reports.clear();
        self.service.edit(ID, |row| {
            row.operation = Some(Operation {
                id,
                requested_ms: row.revision,
                kind,
            });
            change(row);
        });
    }

    /// The result of the row's operation, which stays in the row.
    async fn result(&self) -> Result<Power, String> {
        let wanted = self.row().operation.unwrap().id;
        let result = |event| match event {
            Event::OperationDone { id, power } if id == wanted => Some(Ok(power)),
            Event::OperationFailed { id, reason, .. } if id == wanted => Some(Err(reason)),
            _ => None,
        };
        self.service
            .until("a result", |rows| rows.events(ID).into_iter().find_map(result))
            .await
    }

    async fn operate(&self, kind: OperationKind, change: impl FnOnce(&mut Machine)) -> Result<Power, String> {
        self.request(kind, change);
        self.result().await
    }
}

/// Unlike a drop, this waits until none of the agent's threads touches a file any more.
fn kill(mut agent: Killable) {
    tokio::task::block_in_place(|| drop(agent.0.take()));
}
