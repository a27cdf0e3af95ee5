//! libvirt's peer-to-peer migration, over Unix sockets.

#![allow(
    unsafe_code,
    reason = "the crate virt cannot abort a job, and its job statistics are unsound without one"
)]

use std::mem::MaybeUninit;
use std::path::{Path, PathBuf};

use compute_protocol::migration::Progress;
use uuid::Uuid;
use virt::domain::{Domain, DomainShutoffReason, DomainStateReason, MigrateParameters};
use virt::enumutil::Enum;
use virt::error::Error;
use virt::sys;

use super::capabilities::between;
use super::domain_xml::path;
use super::mirror::checked;
use super::{DriverError, Libvirt};
use crate::console;

/// Nova's default.
const DOWNTIME_MS: u64 = 500;
const LOG_TAIL_BYTES: usize = 16 << 10;

/// How the source reaches the destination.
pub(crate) struct Route {
    pub(crate) libvirt: PathBuf,
    pub(crate) memory: PathBuf,
    pub(crate) disks: PathBuf,
    /// The VM's folders here, each with its counterpart there.
    pub(crate) folders: Vec<(PathBuf, PathBuf)>,
}

impl Libvirt {
    /// Blocks until the domain is gone here, and paused there.
    pub(crate) fn migrate(&self, id: Uuid, route: &Route) -> Result<(), DriverError> {
        self.with(id, |domain| {
            let xml = moved(domain.xml_desc(sys::VIR_DOMAIN_XML_MIGRATABLE)?, &route.folders);
            let (disks, uri) = (local_disks(&xml), |socket: &Path| {
                format!("unix://{}", socket.display())
            });
            let mut flags = sys::VIR_MIGRATE_LIVE
                | sys::VIR_MIGRATE_PEER2PEER
                | sys::VIR_MIGRATE_PAUSED
                | sys::VIR_MIGRATE_PERSIST_DEST
                | sys::VIR_MIGRATE_AUTO_CONVERGE
                | sys::VIR_MIGRATE_ABORT_ON_ERROR;
            if !disks.is_empty() {
                flags |= sys::VIR_MIGRATE_NON_SHARED_INC | sys::VIR_MIGRATE_NON_SHARED_SYNCHRONOUS_WRITES;
            }
            let parameters = MigrateParameters {
                uri: Some(uri(&route.memory)),
                disks_uri: (!disks.is_empty()).then(|| uri(&route.disks)),
                migrate_disks: disks,
                persist_xml: Some(xml.clone()),
                dest_xml: Some(xml),
                ..MigrateParameters::default()
            };
            domain.migrate_set_max_downtime(DOWNTIME_MS, 0)?;
            domain.migrate_to_uri3(
                Some(&format!("qemu+unix:///system?socket={}", route.libvirt.display())),
                parameters,
                flags,
            )
        })
    }

    /// None without a job.
    pub(crate) fn progress(&self, id: Uuid) -> Result<Option<Progress>, DriverError> {
        self.with(id, job)
    }

    pub(crate) fn abort_migration(&self, id: Uuid) -> Result<(), DriverError> {
        // SAFETY: the domain outlives the call.
        self.with(id, |domain| {
            checked(unsafe { sys::virDomainAbortJob(domain.as_ptr()) }).map(drop)
        })
    }

    /// Whether a domain that is off was ended by its migration. A restarted libvirtd has that only in its log.
    pub(crate) fn has_left(&self, id: Uuid) -> Result<bool, DriverError> {
        let (_, reason) = self.with(id, Domain::state)?;
        let log = console::end_of(&self.log(id), LOG_TAIL_BYTES).unwrap_or_default();
        Ok(matches!(
            reason,
            Enum::Known(DomainStateReason::Shutoff(Enum::Known(DomainShutoffReason::Migrated)))
        ) || ends_migrated(&String::from_utf8_lossy(&log)))
    }

    /// Whether an incoming domain is complete: libvirt makes it persistent only then.
    pub(crate) fn has_arrived(&self, id: Uuid) -> Result<bool, DriverError> {
        self.with(id, |domain| {
            Ok(domain.is_persistent()? && matches!(job(domain), Ok(None)) && domain.is_active()?)
        })
    }

    /// Makes the guest tell switches where its MAC addresses are. QEMU's own attempts were made while it was paused.
    pub(crate) fn announce(&self, id: Uuid) -> Result<(), DriverError> {
        self.with(id, |domain| {
            domain
                .qemu_monitor_command("announce_self", sys::VIR_DOMAIN_QEMU_MONITOR_COMMAND_HMP)
                .map(drop)
        })
    }

    /// This host's CPU, if the running guest has all of it. libvirt checks a named model itself.
    pub(crate) fn passed_cpu(&self, id: Uuid) -> Result<Option<String>, DriverError> {
        let xml = self.with(id, |domain| domain.xml_desc(0))?;
        Ok(xml
            .contains("<cpu mode='host-passthrough'")
            .then(|| self.capabilities.host_cpu.clone()))
    }
}

fn job(domain: &Domain) -> Result<Option<Progress>, Error> {
    if !domain.is_active()? {
        return Ok(None);
    }
    let mut info = MaybeUninit::zeroed();
    // SAFETY: the domain and the buffer outlive the call, and the buffer consists of integers.
    let info = unsafe {
        checked(sys::virDomainGetJobInfo(domain.as_ptr(), info.as_mut_ptr()))?;
        info.assume_init()
    };
    Ok(
        (info.type_ != sys::VIR_DOMAIN_JOB_NONE.cast_signed()).then_some(Progress {
            memory_total_bytes: info.memTotal,
            memory_processed_bytes: info.memProcessed,
            memory_remaining_bytes: info.memRemaining,
            disk_total_bytes: info.fileTotal,
            disk_processed_bytes: info.fileProcessed,
            disk_remaining_bytes: info.fileRemaining,
        }),
    )
}

fn moved(mut xml: String, folders: &[(PathBuf, PathBuf)]) -> String {
    for (from, to) in folders {
        for start in ["='", "<kernel>", "<initrd>", "<nvram>", "'>"] {
            xml = xml.replace(&format!("{start}{}/", path(from)), &format!("{start}{}/", path(to)));
        }
    }
    xml
}

/// The names of the writable drives that are files.
fn local_disks(xml: &str) -> Vec<String> {
    let disks = xml
        .split("<disk type='file'")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once("</disk>")?.0));
    disks
        .filter(|disk| !disk.contains("<readonly/>"))
        .filter_map(|disk| between(disk, "<target dev='", "'"))
        .map(String::from)
        .collect()
}

/// libvirt's own lines have one timestamp before their text, unlike those of QEMU's command line, which has users' text.
fn ends_migrated(log: &str) -> bool {
    let own = log
        .lines()
        .rev()
        .filter(|line| line.starts_with(|first: char| first.is_ascii_digit()));
    let events = own.filter_map(|line| Some(line.split_once(": ")?.1));
    let mut since_start = events.take_while(|event| !event.starts_with("starting up"));
    since_start.any(|event| event == "shutting down, reason=migrated")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_move_and_a_users_text_stays() {
        let xml = "<title>/a/x</title><kernel>/a/k</kernel><nvram template='t'>/a/n</nvram><log file='/a/l'/><x file='/ab/l'/>";
        assert_eq!(
            moved(xml.into(), &[("/a".into(), "/'".into())]),
            "<title>/a/x</title><kernel>/&apos;/k</kernel><nvram template='t'>/&apos;/n</nvram><log file='/&apos;/l'/><x file='/ab/l'/>"
        );
    }

    #[test]
    fn only_the_last_run_counts_as_migrated() {
        let (start, migrated) = ("1: starting up libvirt\n", "2: shutting down, reason=migrated\n");
        assert!(ends_migrated(&format!(
            "{start}{migrated}3: shutting down, reason=daemon\n"
        )));
        assert!(!ends_migrated(&format!(
            "{migrated}{start}-append {migrated}3: shutting down, reason=crashed\n"
        )));
    }
}
