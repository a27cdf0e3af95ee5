//! The names of the service's records. Rows have the versioned encoding of [`ledger`]; KIND is `volume`, `snapshot`,
//! `backup` or `backup_schedule`.
//!
//! ```text
//! KIND/ID                       Volume, Snapshot, Backup, Schedule
//! types                         all volume types
//! qos-specs                     all QoS specs
//! in/PROJECT/KIND/!CREATED/ID   index -> ID, newest first
//! snapshot-of/VOLUME/ID         index -> ID
//! attachment/ID                 index -> volume
//! transfer/ID                   index -> volume
//! resized/ID                    index -> ID    extended, and its VM is not yet notified
//! damaged/KIND/ID               index -> ID    is marked as damaged
//! job/KIND/ID                   index -> ID    has unfinished work; the process that runs it keeps rewriting this record
//! used/PROJECT/RESOURCE         counter for the quota
//! snapshots/VOLUME              counter
//! copies/ID                     counter of snapshots, clones and backups that are being made from it
//! of-type/TYPE                  counter of volumes
//! receipt/ID                    the digest of the request that created the volume
//! receipt-check/TIME/ID         index -> ID    when its receipt may be removed
//! backup-locations              all locations
//! backup-parent/VOLUME/ID       index -> ID    has kept its snapshot
//! scheduled/PROJECT/SCHEDULE/ID index -> ID
//! backup-cleanup/TIME/ID        a deleted Backup, and when its objects are to be deleted
//! at-location/NAME              counter of backups
//! backups/VOLUME                counter of complete backups
//! backing-up/ID                 counter of a volume's or server's unfinished backups
//! backup-records/MANIFEST       counter of the backups that need its objects
//! restoring/ID                  counter of volumes that are being restored from it
//! export/...                    see `export`
//! ```

use uuid::Uuid;

pub(crate) const TYPES: &[u8] = b"types";
pub(crate) const QOS_SPECS: &[u8] = b"qos-specs";
pub(crate) const RESIZED: &[u8] = b"resized/";
pub(crate) const DAMAGED: &[u8] = b"damaged/";
pub(crate) const JOBS: &[u8] = b"job/";
pub(crate) const BACKUP_LOCATIONS: &[u8] = b"backup-locations";
pub(crate) const BACKUP_CLEANUPS: &[u8] = b"backup-cleanup/";
pub(crate) const RESTORING: &[u8] = b"restoring/";
pub(crate) const RECEIPTS: &[u8] = b"receipt/";
pub(crate) const RECEIPT_CHECKS: &[u8] = b"receipt-check/";

pub(crate) fn receipt_check(at_ms: u64, volume: Uuid) -> Vec<u8> {
    [RECEIPT_CHECKS, format!("{at_ms:016x}/{volume}").as_bytes()].concat()
}

pub(crate) fn under(prefix: &[u8], id: Uuid) -> Vec<u8> {
    [prefix, id.to_string().as_bytes()].concat()
}

pub(crate) fn rows(kind: &str) -> Vec<u8> {
    format!("{kind}/").into()
}

pub(crate) fn row(kind: &str, id: Uuid) -> Vec<u8> {
    under(&rows(kind), id)
}

pub(crate) fn job(kind: &str, id: Uuid) -> Vec<u8> {
    [JOBS, &row(kind, id)].concat()
}

pub(crate) fn damaged(kind: &str, id: Uuid) -> Vec<u8> {
    [DAMAGED, &row(kind, id)].concat()
}

pub(crate) fn project_index(project: &str, kind: &str) -> Vec<u8> {
    format!("in/{project}/{kind}/").into()
}

pub(crate) fn in_project(project: &str, kind: &str, created_ms: u64, id: Uuid) -> Vec<u8> {
    [
        project_index(project, kind),
        format!("{:016x}/{id}", !created_ms).into(),
    ]
    .concat()
}

pub(crate) fn snapshots_of(volume: Uuid) -> Vec<u8> {
    format!("snapshot-of/{volume}/").into()
}

pub(crate) fn attachment(id: Uuid) -> Vec<u8> {
    under(b"attachment/", id)
}

pub(crate) fn transfer(id: Uuid) -> Vec<u8> {
    under(b"transfer/", id)
}

pub(crate) fn used(project: &str, resource: &str) -> Vec<u8> {
    format!("used/{project}/{resource}").into()
}

pub(crate) fn snapshot_count(volume: Uuid) -> Vec<u8> {
    under(b"snapshots/", volume)
}

pub(crate) fn copies(source: Uuid) -> Vec<u8> {
    under(b"copies/", source)
}

pub(crate) fn of_type(volume_type: Uuid) -> Vec<u8> {
    under(b"of-type/", volume_type)
}

pub(crate) fn backup_parents(volume: Uuid) -> Vec<u8> {
    format!("backup-parent/{volume}/").into()
}

pub(crate) fn scheduled(project: &str, schedule: Uuid) -> Vec<u8> {
    format!("scheduled/{project}/{schedule}/").into()
}

pub(crate) fn backup_cleanup(at_ms: u64, backup: Uuid) -> Vec<u8> {
    [BACKUP_CLEANUPS, format!("{at_ms:016x}/{backup}").as_bytes()].concat()
}

pub(crate) fn at_location(name: &str) -> Vec<u8> {
    format!("at-location/{name}").into()
}

pub(crate) fn backup_count(volume: Uuid) -> Vec<u8> {
    under(b"backups/", volume)
}

pub(crate) fn backing_up(subject: Uuid) -> Vec<u8> {
    under(b"backing-up/", subject)
}

pub(crate) fn backup_records(manifest: Uuid) -> Vec<u8> {
    under(b"backup-records/", manifest)
}

pub(crate) fn restoring(backup: Uuid) -> Vec<u8> {
    under(RESTORING, backup)
}
