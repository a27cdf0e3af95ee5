//! Copies images to volumes, and volumes to images.
//!
//! ```text
//! image --convert, once per storage policy--> base disk <--shares its data-- volume, volume, ...
//! volume --snapshot--> raw or qcow2 stream --> image
//! ```
//! Neither direction uses temporary files.

mod bases;
mod convert;
#[cfg(test)]
mod job_tests;
mod qcow2;
mod sandbox;
mod slots;
mod source;
#[cfg(test)]
mod tests;
mod upload;

use std::sync::Arc;

use clock::{Rng, WallClock};
use glance::Images;
use ledger::{LeaseWatch, Ledger, LedgerError};
use openstack::Refusal;
use parking_lot::Mutex;
use store::{Class, Store, StoreError, VOLUME_PROJECT};
use volume_disk::{DiskError, DiskId, Disks};

use crate::records::GIB;
use slots::Slots;
pub use source::MAPPINGS_PROPERTY;

/// A copy moves pieces of this size, and has this many in flight.
const PIECE_BYTES: u64 = 2 << 20;
const PIECES_MAX: usize = 4;

/// Why a copy did not complete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CopyError {
    /// It may succeed later.
    #[error("{0}")]
    Retry(String),
    /// It cannot succeed. The text is for the user.
    #[error("{0}")]
    Failed(String),
}

/// Runs one process's copies.
pub struct ImageCopier {
    disks: Disks,
    images: Arc<Images>,
    ledger: Ledger,
    leases: Mutex<LeaseWatch<DiskId>>,
    conversions: Slots,
    uploads: Slots,
}

impl ImageCopier {
    /// [`Self::run`] must run in at least one process.
    #[must_use]
    pub fn new(store: Store, disks: Disks, images: Arc<Images>, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>) -> Self {
        Self {
            ledger: Ledger::new(store, clock, rng, (VOLUME_PROJECT, bases::BUCKET)),
            disks,
            images,
            leases: Mutex::new(LeaseWatch::new(bases::LEASE)),
            conversions: Slots::new(),
            uploads: Slots::new(),
        }
    }
}

fn count(direction: &'static str, result: &Result<(), CopyError>) {
    let outcome = match result {
        Ok(()) => "ok",
        Err(CopyError::Retry(_)) => "retried",
        Err(CopyError::Failed(_)) => "failed",
    };
    metrics::counter!("halo_volume_image_copies_total", "direction" => direction, "outcome" => outcome).increment(1);
}

impl From<DiskError> for CopyError {
    fn from(error: DiskError) -> Self {
        match error {
            DiskError::Invalid(_) | DiskError::OutOfRange | DiskError::ReadOnly | DiskError::Damaged(_) => {
                Self::Failed(format!("The data cannot be copied: {error}."))
            }
            _ => Self::Retry(error.to_string()),
        }
    }
}

impl From<StoreError> for CopyError {
    fn from(error: StoreError) -> Self {
        match error.class() {
            Class::Lost | Class::Bug => Self::Failed(format!("The data cannot be copied: {error}.")),
            _ => Self::Retry(error.to_string()),
        }
    }
}

impl From<LedgerError> for CopyError {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Store(error) => error.into(),
            LedgerError::Unreadable(_) => Self::Retry(error.to_string()),
        }
    }
}

impl From<Refusal> for CopyError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            // A conflict is the upload of a process that died; its lease expires.
            Refusal::Unavailable | Refusal::Unreachable(_) | Refusal::Conflict(_) | Refusal::Gone(_) => {
                Self::Retry(refusal.to_string())
            }
            _ => Self::Failed(refusal.to_string()),
        }
    }
}
