//! The operator's map from storage classes to policies, and usage by class.
//!
//! ```text
//! table "storage-classes", key "all" = 01 | postcard(Classes)      it stays when the last class is removed
//! ```

use ids::ShardId;
use metadata::class::{ClassSetting, ClassTotals, Classes, StorageClass, Tier};
use metadata::codec::{decode_row, encode_row};
use metadata::command::RecordCondition;
use metadata::model::{BucketInfo, Record, Totals};
use metadata::query::{Found, Query};

use crate::context::RequestContext;
use crate::error::StoreError;
use crate::store::{Store, unexpected};

const TABLE: &str = "storage-classes";
const KEY: &str = "all";

fn decode(record: Option<&Record>) -> Result<Classes, StoreError> {
    let classes = record.map_or(Ok(Classes::new()), |record| decode_row(&record.value));
    classes.map_err(|error| StoreError::Internal(format!("cannot read the storage classes: {error}")))
}

impl Store {
    /// The mapped classes.
    ///
    /// # Errors
    /// When the system shard is not available.
    pub async fn classes(&self, cx: &RequestContext) -> Result<Classes, StoreError> {
        decode(self.recent_record(cx, TABLE, KEY).await?.as_ref())
    }

    /// If not, everything is stored under its bucket's policy.
    pub(crate) async fn ever_had_classes(&self, cx: &RequestContext) -> Result<bool, StoreError> {
        Ok(self.recent_record(cx, TABLE, KEY).await?.is_some())
    }

    /// Maps a class to a policy, or removes it. Its objects stay where they are.
    ///
    /// # Errors
    /// [`StoreError::NotUpgraded`]; [`StoreError::InvalidRequest`] for STANDARD; [`StoreError::Unavailable`] for a policy without
    /// a ring; [`StoreError::RecordConflict`] if another class changed at the same time.
    pub async fn set_class(
        &self,
        cx: &RequestContext,
        class: StorageClass,
        setting: Option<ClassSetting>,
    ) -> Result<(), StoreError> {
        if class == StorageClass::Standard {
            return Err(StoreError::InvalidRequest(
                "STANDARD is always the bucket's own policy".to_owned(),
            ));
        }
        for shard in (1..=self.inner.planes.metadata.key_shards()).map(ShardId) {
            self.check_upgraded(cx, shard).await?;
        }
        let record = self.record(cx, TABLE, KEY).await?;
        let mut classes = decode(record.as_ref())?;
        classes.remove(&class);
        if let Some(setting) = setting {
            self.inner.placement(setting.policy)?;
            classes.insert(class, setting);
        }
        let expect = record.map_or(RecordCondition::Absent, |record| {
            RecordCondition::Version(record.version)
        });
        self.put_record(cx, TABLE, KEY, expect, encode_row(&classes)).await?;
        self.settle_records().await;
        Ok(())
    }

    /// A class with its policy; `None` for STANDARD.
    ///
    /// # Errors
    /// [`StoreError::UnmappedClass`].
    pub async fn tier(&self, cx: &RequestContext, class: StorageClass) -> Result<Option<Tier>, StoreError> {
        if class == StorageClass::Standard {
            return Ok(None);
        }
        let classes = self.classes(cx).await?;
        let policy = classes
            .get(&class)
            .ok_or_else(|| StoreError::unmapped_class(&classes))?
            .policy;
        Ok(Some(Tier { class, policy }))
    }

    /// As [`Self::totals`], by tier. Each bucket has an entry for STANDARD, which also counts its uploads and delete markers.
    ///
    /// # Errors
    /// When a shard is not available.
    pub async fn class_totals(
        &self,
        cx: &RequestContext,
        buckets: &[BucketInfo],
    ) -> Result<Vec<ClassTotals>, StoreError> {
        if !self.ever_had_classes(cx).await? {
            let totals = buckets.iter().zip(self.totals(cx, buckets).await?);
            return Ok(totals
                .map(|(info, all)| with_standard(info, all, ClassTotals::new()))
                .collect());
        }
        let read = |found| match found {
            Found::ClassTotals(totals) => Ok(totals),
            _ => Err(unexpected("ClassTotals")),
        };
        let totals = self.query_buckets(cx, buckets, |buckets| Query::ClassTotals { buckets }, read);
        let totals = buckets.iter().zip(totals.await?);
        Ok(totals
            .map(|(info, (all, others))| with_standard(info, all, others))
            .collect())
    }
}

fn with_standard(bucket: &BucketInfo, all: Totals, mut others: ClassTotals) -> ClassTotals {
    let standard = others.values().fold(all, |rest, other| Totals {
        objects: rest.objects.saturating_sub(other.objects),
        bytes: rest.bytes.saturating_sub(other.bytes),
        noncurrent: rest.noncurrent.saturating_sub(other.noncurrent),
        noncurrent_bytes: rest.noncurrent_bytes.saturating_sub(other.noncurrent_bytes),
        uploads: rest.uploads,
    });
    others.insert(
        Tier {
            class: StorageClass::Standard,
            policy: bucket.policy,
        },
        standard,
    );
    others
}
