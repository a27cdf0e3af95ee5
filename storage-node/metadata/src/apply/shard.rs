//! The shard while a batch is applied: unwritten rows, the counters, and the buckets the batch has touched, each
//! decoded once and written once.

use std::collections::BTreeMap;
use std::rc::Rc;

use ids::{BucketId, Seq};
use serde::Serialize;

use super::queues::Subscriptions;
use crate::model::{BucketConfig, Totals, Versioning};
use crate::reply::{Done, Refusal};
use crate::rows::{Family, Overlay, ReadRows, RowChange, RowsError};
use crate::values::Counters;
use crate::{APPLY_VERSION, RELEASE_0_4_SINCE, codec, keys, read};

/// Why a command did not come to its end.
#[derive(Debug)]
pub(crate) enum Fault {
    /// A rule forbids it; the reply.
    Refused(Refusal),
    /// Rows cannot be read; the batch is not decided.
    Rows(RowsError),
}

impl Fault {
    pub(crate) fn invalid(why: &str) -> Self {
        Self::Refused(Refusal::Invalid(why.to_owned()))
    }
}

impl From<Refusal> for Fault {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<RowsError> for Fault {
    fn from(error: RowsError) -> Self {
        Self::Rows(error)
    }
}

/// The shard's commands have outcomes that this program does not know: it decides nothing.
fn decided_by_newer(version: u32) -> RowsError {
    let newer = format!("the shard decides as a newer release does (version {version}): start that release");
    read::damaged(Family::Meta, keys::APPLY_VERSION, &newer)
}

/// A bucket as a key shard knows it, decoded.
#[derive(Default)]
struct OpenBucket {
    config: BucketConfig,
    config_changed: bool,
    subscriptions: Option<Rc<Subscriptions>>,
    totals_before: Totals,
    totals: Totals,
}

/// A shard in the middle of a batch.
pub(crate) struct Shard<'a> {
    pub(crate) rows: Overlay<'a, dyn ReadRows + 'a>,
    pub(crate) counters: Counters,
    counters_before: Counters,
    apply_version: u32,
    /// The command deletes by a rule, and not for a client.
    pub(crate) is_expiring: bool,
    /// Rows that the entry may still take out of what ended.
    spare: usize,
    buckets: BTreeMap<BucketId, OpenBucket>,
}

impl<'a> Shard<'a> {
    pub(crate) fn open(rows: &'a (dyn ReadRows + 'a), spare: usize) -> Result<Self, RowsError> {
        let counters = read::counters(rows)?;
        let apply_version = read::apply_version(rows)?;
        if apply_version > APPLY_VERSION {
            return Err(decided_by_newer(apply_version));
        }
        Ok(Self {
            rows: Overlay::new(rows),
            counters_before: counters.clone(),
            counters,
            apply_version,
            is_expiring: false,
            spare,
            buckets: BTreeMap::new(),
        })
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.counters.time_ms
    }

    /// True when commands have the outcomes of `version`, or later ones.
    pub(crate) fn applies(&self, version: u32) -> bool {
        self.apply_version >= version
    }

    /// How many rows of ended things the entry may still touch. Before version 1 an end is made at once, however large.
    pub(crate) fn spare(&self) -> usize {
        if self.applies(1) { self.spare } else { usize::MAX }
    }

    pub(crate) fn spend(&mut self, rows: usize) {
        self.spare = self.spare.saturating_sub(rows);
    }

    /// From here on commands have the outcomes of `version`.
    pub(crate) fn raise_apply_version(&mut self, version: u32) -> Result<Done, Fault> {
        if version > APPLY_VERSION {
            // The replicas of that release take it, so whoever refuses it decides otherwise than they do from here on.
            return Err(decided_by_newer(version).into());
        }
        if version > self.apply_version {
            self.apply_version = version;
            self.put(Family::Meta, keys::APPLY_VERSION.to_vec(), &version);
        }
        Ok(Done::Ok)
    }

    /// The next sort position. Taken only when the command can no longer be refused.
    pub(crate) fn next_seq(&mut self) -> Seq {
        let seq = Seq(self.counters.next_seq);
        self.counters.next_seq += 1;
        seq
    }

    pub(crate) fn put<T: Serialize>(&mut self, family: Family, key: Vec<u8>, value: &T) {
        self.rows.put(family, key, codec::encode_row(value));
    }

    pub(crate) fn config(&mut self, bucket: BucketId) -> Result<&BucketConfig, RowsError> {
        Ok(&self.bucket(bucket)?.config)
    }

    pub(crate) fn config_mut(&mut self, bucket: BucketId) -> Result<&mut BucketConfig, RowsError> {
        let open = self.bucket(bucket)?;
        (open.config_changed, open.subscriptions) = (true, None);
        Ok(&mut open.config)
    }

    /// The bucket's replication and notification rules.
    pub(crate) fn subscriptions(&mut self, bucket: BucketId) -> Result<Option<Rc<Subscriptions>>, RowsError> {
        let applies = self.applies(RELEASE_0_4_SINCE);
        let open = self.bucket(bucket)?;
        if applies && open.subscriptions.is_none() {
            open.subscriptions = Subscriptions::of(&open.config).map(Rc::new);
        }
        Ok(open.subscriptions.clone())
    }

    pub(crate) fn totals_mut(&mut self, bucket: BucketId) -> Result<&mut Totals, RowsError> {
        Ok(&mut self.bucket(bucket)?.totals)
    }

    /// The versioning state of a bucket that takes writes.
    pub(crate) fn writable(&mut self, bucket: BucketId) -> Result<Versioning, Fault> {
        let config = self.config(bucket)?;
        if config.sealed {
            Err(Refusal::NoSuchBucket.into())
        } else {
            Ok(config.versioning)
        }
    }

    fn bucket(&mut self, bucket: BucketId) -> Result<&mut OpenBucket, RowsError> {
        // Two look-ups, because the entry interface cannot fail in the middle.
        if !self.buckets.contains_key(&bucket) {
            let config = read::bucket_config(&self.rows, bucket)?;
            let totals = read::bucket_totals(&self.rows, bucket)?;
            let open = OpenBucket {
                config,
                config_changed: false,
                subscriptions: None,
                totals_before: totals,
                totals,
            };
            self.buckets.insert(bucket, open);
        }
        Ok(self.buckets.get_mut(&bucket).expect("the bucket was opened above"))
    }

    /// Everything the batch changed.
    pub(crate) fn into_changes(mut self) -> Vec<RowChange> {
        for (bucket, open) in std::mem::take(&mut self.buckets) {
            if open.config_changed {
                self.put(Family::Buckets, keys::bucket_config(bucket), &open.config);
            }
            if open.totals != open.totals_before {
                self.counters.totals = moved(self.counters.totals, open.totals_before, open.totals);
                let name = keys::bucket_totals(bucket);
                // An empty bucket has no row, however it became empty: equal states have equal rows.
                if open.totals == Totals::default() {
                    self.rows.remove(Family::Buckets, name);
                } else {
                    self.put(Family::Buckets, name, &open.totals);
                }
            }
        }
        if self.counters != self.counters_before {
            let counters = self.counters.clone();
            self.put(Family::Meta, keys::META.to_vec(), &counters);
        }
        self.rows.into_changes()
    }
}

/// The shard's sum after one of its buckets went from `before` to `after`.
fn moved(sum: Totals, before: Totals, after: Totals) -> Totals {
    Totals {
        objects: sum.objects + after.objects - before.objects,
        bytes: sum.bytes + after.bytes - before.bytes,
        noncurrent: sum.noncurrent + after.noncurrent - before.noncurrent,
        noncurrent_bytes: sum.noncurrent_bytes + after.noncurrent_bytes - before.noncurrent_bytes,
        uploads: sum.uploads + after.uploads - before.uploads,
    }
}
