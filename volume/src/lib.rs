//! Volumes: the OpenStack Block Storage API and the volume server.
//!
//! Knows: volumes, snapshots, backups, types, attachments and quotas as records; who may open a volume. Must not know: how blocks are
//! stored, or anything about a VM but its id and host.
//!
//! ```text
//! api, compute --> lifecycle, snapshots, attachments --> table: one entry with the row, its indexes, counters and job
//!                                               jobs --> volume-disk, images, backups --> volume-backup
//! host's relay --> export --> nbd --> volume-disk
//! ```
//! The methods of [`Volumes`] are safe to repeat, and authorize only if they take a token.

mod api;
mod attachments;
mod backups;
mod damage;
pub mod export;
pub mod images;
mod jobs;
mod lifecycle;
mod names;
mod project;
mod qos;
mod quota;
mod receipts;
mod records;
mod retype;
mod service;
mod snapshots;
mod status;
mod table;
mod timeline;
mod transfers;
mod types;

pub use api::{ROUTES, check_metadata_size, router};
pub use backups::{Backup, Import, Imported, Location, Schedule, ServerDescription, Servers};
pub use damage::Damaged;
pub use lifecycle::{Deletion, NewVolume, SIZE_GIB_MAX};
pub use project::Position;
pub use records::{AttachStatus, Attachment, Metadata, Snapshot, Source, State, Volume};
pub use service::{VolumeSummary, Volumes};
pub use snapshots::NewSnapshot;
pub use volume_backup::Consistency;

#[cfg(test)]
mod tests;
