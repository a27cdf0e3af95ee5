//! Receipts, which keep a retried request from creating its volume again, even after the volume was deleted.

use ledger::{Changes, Stored, stored_rows};
use openstack::Refusal;
use store::RecordCondition::{Absent, Any};
use uuid::Uuid;

use crate::{Volumes, names};

/// A receipt is kept for this long, and for as long as its volume.
const KEPT_MS: u64 = 7 * 24 * 3_600_000;
/// Each new receipt checks this many old ones, so their number shrinks without a background task.
const CHECKED_MAX: usize = 16;

impl Volumes {
    /// The digest that [`Self::create_volume_once`] was given for a volume.
    pub async fn receipt(&self, volume: Uuid) -> Result<Option<String>, Refusal> {
        let stored: Option<Stored<String>> = self.ledger.get(&names::under(names::RECEIPTS, volume)).await?;
        Ok(stored.map(|stored| stored.row))
    }

    pub(crate) fn add_receipt(&self, changes: &mut Changes, volume: Uuid, digest: &str) {
        let now_ms = self.ledger.now_ms();
        changes.put(names::under(names::RECEIPTS, volume), Absent, &digest);
        changes.put(names::receipt_check(now_ms + KEPT_MS, volume), Any, &volume);
    }

    /// In an entry of its own, because concurrent requests check the same receipts and only one of them succeeds.
    pub(crate) async fn check_receipts(&self) -> Result<(), Refusal> {
        let (now_ms, mut changes) = (self.ledger.now_ms(), Changes::default());
        let (mut due, _) = self.ledger.page(names::RECEIPT_CHECKS, None, CHECKED_MAX).await?;
        due.retain(|(name, _)| *name < names::receipt_check(now_ms, Uuid::nil()));
        for ((name, _), old) in due.iter().zip(stored_rows::<Uuid>(&due).map_err(Refusal::internal)?) {
            changes.remove(name.clone(), old.unchanged());
            match self.volume(old.row).await? {
                Some(_) => changes.put(names::receipt_check(now_ms + KEPT_MS, old.row), Any, &old.row),
                None => changes.remove(names::under(names::RECEIPTS, old.row), Any),
            }
        }
        if !due.is_empty() {
            self.commit(changes).await?;
        }
        Ok(())
    }
}
