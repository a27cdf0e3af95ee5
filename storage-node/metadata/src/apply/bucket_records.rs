//! Bucket records: data that a service stores with the objects it describes, so that one log entry changes both atomically.
//!
//! The new records are first computed without being written. Then the object is changed; any refusal comes before its first row
//! changes. Only then are the records written, which can no longer be refused.
//!
//! Conditions refer to the state before the command, so a refusal names a version that the caller can use, whatever the order
//! of its changes. Counter changes accumulate instead, because independent parts of a program may update the same counter. The
//! command carries a counter's limit, because the limit belongs to the caller. If the limit was lowered, additions are refused
//! and existing usage stays.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;
use ids::BucketId;

use super::objects;
use super::records::holds;
use super::shard::{Fault, Shard};
use crate::command::{ObjectChange, RecordChange};
use crate::lock::Attempt;
use crate::model::Record;
use crate::reply::{Done, ObjectDone, RecordRefusal, Refusal};
use crate::rows::{Family, RowsError};
use crate::{BUCKET_RECORD_BYTES_MAX, RECORD_CHANGES_BYTES_MAX, RECORD_CHANGES_MAX, RECORD_NAME_BYTES_MAX, keys, read};

/// The records that a command names, by name.
type Drafts<'a> = BTreeMap<&'a [u8], Draft>;

/// One record on its way from what it was to what it will be.
struct Draft {
    /// What conditions speak of; 0: there was none.
    version: u64,
    /// What it will be; `None`: there will be none.
    value: Option<Bytes>,
    written: bool,
}

pub(crate) fn change(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    changes: &[RecordChange],
    object: Option<&ObjectChange>,
) -> Result<Done, Fault> {
    check_sizes(changes)?;
    shard.writable(bucket)?;
    let drafts = draft(shard, bucket, changes)?;
    let object = object.map(|object| change_object(shard, bucket, object)).transpose()?;
    let version = write(shard, bucket, drafts);
    Ok(Done::RecordsChanged { version, object })
}

/// Callers check these first; a shard must still hold against a faulty one.
fn check_sizes(changes: &[RecordChange]) -> Result<(), Fault> {
    if changes.len() > RECORD_CHANGES_MAX {
        return Err(Fault::invalid("too many changes of records in one command"));
    }
    let bytes: usize = changes.iter().map(RecordChange::bytes).sum();
    if bytes > RECORD_CHANGES_BYTES_MAX {
        return Err(Fault::invalid("the records of one command are too large together"));
    }
    for change in changes {
        let name = change.name().len();
        if name == 0 || name > RECORD_NAME_BYTES_MAX {
            return Err(Fault::invalid("a record's name has 1 to 1024 bytes"));
        }
        if change.bytes() - name > BUCKET_RECORD_BYTES_MAX {
            return Err(Fault::invalid("the record is too large"));
        }
    }
    Ok(())
}

/// What the records will be, or the first condition that does not hold. Changes nothing.
fn draft<'a>(shard: &Shard<'_>, bucket: BucketId, changes: &'a [RecordChange]) -> Result<Drafts<'a>, Fault> {
    let mut drafts = Drafts::new();
    for change in changes {
        let draft = match drafts.entry(change.name()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(found(shard, bucket, change.name())?),
        };
        let refused = |why| {
            let name = change.name().to_vec();
            Fault::Refused(Refusal::RecordRefused { name, why })
        };
        match change {
            RecordChange::Put { expect, .. }
            | RecordChange::Remove { expect, .. }
            | RecordChange::Check { expect, .. }
                if !holds(*expect, draft.version) =>
            {
                return Err(refused(RecordRefusal::Version(draft.version)));
            }
            RecordChange::Check { .. } | RecordChange::Count { by: 0, .. } => {}
            RecordChange::Put { value, .. } => draft.set(Some(value.clone())),
            RecordChange::Remove { .. } => draft.set(None),
            RecordChange::Count { by, most, .. } => {
                let now = draft.counted()?;
                let then = counted_on(now, *by, *most).map_err(refused)?;
                draft.set((then > 0).then(|| Bytes::copy_from_slice(&then.to_be_bytes())));
            }
        }
    }
    Ok(drafts)
}

fn found(shard: &Shard<'_>, bucket: BucketId, name: &[u8]) -> Result<Draft, RowsError> {
    let record = read::bucket_record(&shard.rows, bucket, name)?;
    Ok(Draft {
        version: record.as_ref().map_or(0, |record| record.version),
        value: record.map(|record| record.value),
        written: false,
    })
}

impl Draft {
    fn set(&mut self, value: Option<Bytes>) {
        self.value = value;
        self.written = true;
    }

    fn counted(&self) -> Result<u64, Fault> {
        match &self.value {
            None => Ok(0),
            Some(value) => Record::counted(value).ok_or_else(|| Fault::invalid("the record is not a counter")),
        }
    }
}

/// Where a counter that stands at `now` comes to.
fn counted_on(now: u64, by: i64, most: Option<u64>) -> Result<u64, RecordRefusal> {
    if by < 0 {
        let then = now.checked_sub(by.unsigned_abs());
        return then.ok_or(RecordRefusal::BelowZero { value: now });
    }
    let most = most.unwrap_or(u64::MAX);
    let then = now.checked_add(by.unsigned_abs()).filter(|then| *then <= most);
    then.ok_or(RecordRefusal::Full { value: now, most })
}

fn change_object(shard: &mut Shard<'_>, bucket: BucketId, change: &ObjectChange) -> Result<ObjectDone, Fault> {
    match change {
        ObjectChange::Put { key, condition, object } => {
            objects::put(shard, bucket, key, condition, object).map(ObjectDone::Put)
        }
        ObjectChange::Delete {
            key,
            version,
            condition,
            owner,
        } => {
            objects::delete(shard, bucket, key, *version, condition, owner, Attempt::default()).map(ObjectDone::Deleted)
        }
    }
}

/// Answers the version that all written records have now; 0 when there is none.
fn write(shard: &mut Shard<'_>, bucket: BucketId, drafts: Drafts<'_>) -> u64 {
    let mut version = 0;
    for (name, draft) in drafts.into_iter().filter(|(_, draft)| draft.written) {
        let row = keys::bucket_record(bucket, name);
        match draft.value {
            Some(value) => {
                if version == 0 {
                    shard.counters.record_version += 1;
                    version = shard.counters.record_version;
                }
                shard.put(Family::Records, row, &Record { version, value });
            }
            None if draft.version == 0 => {}
            None => shard.rows.remove(Family::Records, row),
        }
    }
    version
}
