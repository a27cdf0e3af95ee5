//! Writes and removes the records of streams that were started but not committed ([`metadata::begun`]).

use bytes::Bytes;
use ids::WriteId;
use metadata::begun::{NOTES, note};
use metadata::command::{RecordChange, RecordCondition};

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::Store;

/// How long the note of a stream that was never committed is kept: also a device that was away for weeks finds it.
const NOTE_MS: u64 = 30 * 86_400_000;
/// Notes removed in one entry.
const FORGET_PAGE: usize = 1000;

/// The change that removes a note.
pub(crate) fn unnoted(name: Vec<u8>) -> RecordChange {
    RecordChange::Remove {
        name,
        expect: RecordCondition::Any,
    }
}

impl Store {
    /// Writes down that a stream begins.
    pub(crate) async fn note_begun(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        write: WriteId,
    ) -> Result<(), StoreError> {
        let noted = RecordChange::Put {
            name: note(write),
            expect: RecordCondition::Any,
            value: Bytes::from_static(&[1]),
        };
        self.change_records(cx, bucket, vec![noted], None).await.map(drop)
    }

    /// Removes a page of the notes that puts with [`noted`](crate::PutObject::noted) left a month ago or earlier.
    ///
    /// # Errors
    /// As [`Self::bucket_record`].
    pub async fn forget_begun(&self, cx: &RequestContext, bucket: &Bucket) -> Result<(), StoreError> {
        let kept = note(WriteId::new(self.inner.clock.now_ms().saturating_sub(NOTE_MS), 0));
        let (notes, _) = self.bucket_records(cx, bucket, NOTES, None, FORGET_PAGE).await?;
        let old = notes.into_iter().map(|(name, _)| name).filter(|name| *name < kept);
        let changes: Vec<RecordChange> = old.map(unnoted).collect();
        if !changes.is_empty() {
            self.change_records(cx, bucket, changes, None).await?;
        }
        Ok(())
    }
}
