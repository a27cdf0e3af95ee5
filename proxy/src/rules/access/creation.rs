//! Creates a bucket with its first access settings, which takes several commands.
//!
//! ```text
//! document "first-block" = version (1 byte: 1)
//! ```
//! The document says that the bucket has had the operator's block, so if that is missing, the owner removed it.

use std::convert::Infallible;

use store::{Bucket, Created, PolicyId, RequestContext, StoreError};

use super::{AccessRecords, AccessSettings};

const FIRST_BLOCK: &str = "first-block";
/// An older bucket without the document may predate the operator's setting.
pub(super) const RETRY_WINDOW_MS: u64 = 15 * 60_000;

impl AccessRecords {
    /// As [`store::Store::create_bucket_under`]. A new bucket gets `first`, even if the client disconnects.
    ///
    /// # Errors
    /// As that function.
    pub async fn create_bucket(
        &self,
        cx: &RequestContext,
        name: &str,
        global: bool,
        policy: PolicyId,
        mut first: AccessSettings,
    ) -> Result<(Bucket, Created), StoreError> {
        first.normalize();
        if first == AccessSettings::default() {
            return self.store().create_bucket_under(cx, name, global, policy).await;
        }
        let (records, cx, name) = (self.clone(), cx.clone(), name.to_owned());
        let task = tokio::spawn(async move {
            let (bucket, created) = records.store().create_bucket_under(&cx, &name, global, policy).await?;
            match created {
                Created::New => records.init(&cx, &bucket, first).await?,
                Created::AlreadyOwned => records.resume(&cx, &bucket, first).await?,
            }
            Ok((bucket, created))
        });
        task.await
            .map_err(|_| StoreError::Internal("the task that creates the bucket stopped".into()))?
    }

    /// Deletes the bucket on failure, since a retry would not set its ACL and ownership.
    pub(super) async fn init(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        first: AccessSettings,
    ) -> Result<(), StoreError> {
        let outcome = self.set_missing(cx, bucket, first).await;
        if outcome.is_err()
            && let Err(error) = self.store().delete_bucket(cx, bucket).await
        {
            tracing::warn!(%error, bucket = bucket.info.name, "a new bucket may lack its access settings; set them again");
        }
        outcome
    }

    /// Sets the block that a crash left out. Nothing else: this request may not be a retry, so it must not open the bucket.
    async fn resume(&self, cx: &RequestContext, bucket: &Bucket, first: AccessSettings) -> Result<(), StoreError> {
        if first.block.is_none() || cx.request.made_ms().abs_diff(bucket.info.created_ms) >= RETRY_WINDOW_MS {
            return Ok(());
        }
        let (config, _) = self.store().bucket_state(cx, bucket).await?;
        if config.documents.contains_key(FIRST_BLOCK) {
            return Ok(());
        }
        self.set_missing(cx, bucket, AccessSettings::only(first.block)).await
    }

    async fn set_missing(&self, cx: &RequestContext, bucket: &Bucket, first: AccessSettings) -> Result<(), StoreError> {
        let edit = |settings: &mut AccessSettings| {
            settings.block = settings.block.or(first.block);
            settings.ownership = settings.ownership.or(first.ownership);
            settings.acl = settings.acl.take().or_else(|| first.acl.clone());
            Ok::<(), Infallible>(())
        };
        let Ok(()) = self.change(cx, bucket, edit).await?;
        if first.block.is_some() {
            let document = Some(vec![1].into());
            self.store().set_document(cx, bucket, FIRST_BLOCK, document).await?;
        }
        Ok(())
    }
}
