//! Each version's state at its replication destinations. A version has at most one entry in a queue, which ends with the version.

use ids::{BucketId, Seq};

use super::shard::Shard;
use super::{queues, versions};
use crate::extensions::Extensions;
use crate::foreign::Origin;
use crate::keys;
use crate::model::{Key, VersionRow};
use crate::outbox::{Entry, Item, Outcome, PAGE, Progress, Queue, QueueId, Replica, Scan, Settled, StoredAs};
use crate::query::{ListVersions, list_versions};
use crate::read::{self, Selected};
use crate::rows::{Family, RowsError};

/// Queues a new or changed version. The caller writes its row.
pub(crate) fn replicate(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    row: &mut VersionRow,
) -> Result<(), RowsError> {
    let Some(subscriptions) = shard.subscriptions(bucket)? else {
        return Ok(());
    };
    for destination in &subscriptions.remotes {
        let id = destination.queue_in(bucket);
        if row.extensions().replica(id).is_some() || subscriptions.replication.rule_for(destination, key, row).is_some()
        {
            enqueue(shard, id, key, row)?;
        }
    }
    Ok(())
}

fn enqueue(shard: &mut Shard<'_>, id: QueueId, key: &[u8], row: &mut VersionRow) -> Result<(), RowsError> {
    let old = row.extensions().replica(id);
    if let Some(Progress::Pending(number)) = old.as_ref().map(|old| old.progress)
        && let Some(mut entry) = queues::entry(shard, id, number)?
    {
        entry.revision += 1;
        shard.put(Family::Changes, keys::queued(id, number), &entry);
        return Ok(());
    }
    if let Some(old) = &old {
        uncount(shard, id, old.progress)?;
    }
    let progress = queues::push(shard, id, key, Item::of(row), u64::MAX)?.map(Progress::Pending);
    set(row, id, progress, old.and_then(|old| old.stored));
    Ok(())
}

fn set(row: &mut VersionRow, id: QueueId, progress: Option<Progress>, stored: Option<StoredAs>) {
    let (mut replicas, destination) = (row.extensions().replicas(), id.destination);
    replicas.retain(|replica| replica.destination != destination);
    replicas.extend(progress.map(|progress| Replica {
        destination,
        progress,
        stored,
    }));
    row.extend(|extensions| extensions.with_replicas(&replicas));
}

fn uncount(shard: &mut Shard<'_>, id: QueueId, progress: Progress) -> Result<(), RowsError> {
    match progress {
        Progress::Pending(number) => queues::take(shard, id, number).map(drop),
        Progress::Failed => queues::change(shard, id, |state| state.failed = state.failed.saturating_sub(1)).map(drop),
        Progress::Completed => Ok(()),
    }
}

/// The version ends.
pub(crate) fn forget(shard: &mut Shard<'_>, bucket: BucketId, extensions: &Extensions) -> Result<(), RowsError> {
    for Replica {
        destination, progress, ..
    } in extensions.replicas()
    {
        uncount(shard, QueueId { bucket, destination }, progress)?;
    }
    Ok(())
}

/// Records the outcome of an entry that has left its queue.
pub(crate) fn settle(shard: &mut Shard<'_>, queue: &Queue, entry: &Entry, settled: &Settled) -> Result<(), RowsError> {
    let id = queue.id;
    let selector = match &entry.item {
        Item::Object(selector) => *selector,
        Item::Marker(marker) => marker.selector(),
        Item::Event(_) => return Ok(()),
    };
    let Some(Selected { mut row, current }) = read::select(&shard.rows, id.bucket, &entry.key, selector)? else {
        return Ok(());
    };
    let before = row.extensions().replica(id).and_then(|replica| replica.stored);
    match &settled.outcome {
        Outcome::Stored(stored) => {
            if matches!(stored, StoredAs::Newest(_)) && before.as_ref() != Some(stored) && !current {
                restore_order(shard, queue, &entry.key, row.seq())?;
            }
            set(&mut row, id, Some(Progress::Completed), Some(stored.clone()));
        }
        Outcome::Failed(why) => {
            queues::change(shard, id, |state| {
                (state.failed, state.failure) = (state.failed + 1, Some(why.clone()))
            })?;
            set(&mut row, id, Some(Progress::Failed), before);
        }
        Outcome::Finished => set(&mut row, id, None, None),
    }
    if settled.revision != entry.revision {
        enqueue(shard, id, &entry.key, &mut row)?;
    }
    versions::rewrite(shard, id.bucket, &entry.key, &row, current);
    Ok(())
}

/// An older version has become current at a remote that orders by arrival, so the newest one is sent again.
fn restore_order(shard: &mut Shard<'_>, queue: &Queue, key: &[u8], arrived: Seq) -> Result<(), RowsError> {
    let (id, subscriptions) = (queue.id, shard.subscriptions(queue.id.bucket)?.unwrap_or_default());
    let is_sent = |row: &VersionRow| match row.extensions().replica(id) {
        Some(replica) => replica.progress != Progress::Failed || replica.stored.is_some(),
        // It is older than the rule.
        None => subscriptions
            .replication
            .rule_for(&queue.destination, key, row)
            .is_some(),
    };
    let mut newest = read::current(&shard.rows, id.bucket, key)?
        .map(VersionRow::Object)
        .filter(is_sent);
    let (is_current, mut count) = (newest.is_some(), 0);
    if !is_current {
        let (from, until) = (
            keys::versions_of(id.bucket, key),
            keys::version(id.bucket, key, arrived),
        );
        read::each(&shard.rows, Family::Versions, &from, Some(&until), |_, row| {
            (newest, count) = (Some(row).filter(is_sent), count + 1);
            Ok(newest.is_none() && count < PAGE)
        })?;
    }
    let Some(mut row) = newest else { return Ok(()) };
    match row.extensions().replica(id) {
        Some(Replica { stored: None, .. }) => return Ok(()),
        Some(Replica { progress, .. }) => uncount(shard, id, progress)?,
        None => {}
    }
    set(&mut row, id, None, None);
    enqueue(shard, id, key, &mut row)?;
    versions::rewrite(shard, id.bucket, key, &row, is_current);
    Ok(())
}

/// Queues the wanted versions of one page, each key's oldest first. Returns the page's last version if more follow.
pub(crate) fn scan(
    shard: &mut Shard<'_>,
    queue: &Queue,
    scan: Scan,
    after: Option<(Key, Seq)>,
) -> Result<Option<(Key, Seq)>, RowsError> {
    let (bucket, (after, after_version)) = (queue.id.bucket, after.unzip());
    let subscriptions = shard.subscriptions(bucket)?.unwrap_or_default();
    let list = ListVersions {
        bucket,
        after,
        after_version,
        limit: PAGE,
        ..ListVersions::default()
    };
    let mut page = list_versions(&shard.rows, &list)?;
    if let Some(end) = page
        .entries
        .iter()
        .rposition(|(_, found)| found.is_latest())
        .filter(|end| page.more && *end > 0)
    {
        page.entries.truncate(end);
    }
    let last = page
        .entries
        .last()
        .filter(|_| page.more)
        .map(|(key, found)| (key.clone(), found.seq()));
    for (key, found) in page.entries.into_iter().rev() {
        let (is_latest, mut row) = (found.is_latest(), found.into_row());
        let rule = subscriptions.replication.rule_for(&queue.destination, &key, &row);
        let is_wanted = match (row.extensions().replica(queue.id).map(|replica| replica.progress), rule) {
            (Some(_), Some(_)) if scan.earlier => true,
            (Some(Progress::Failed), _) => scan.failed,
            (Some(_), _) => scan.stored,
            (None, None) => false,
            (None, Some(_)) if row.extensions().origin() == Some(Origin::Replica) => scan.stored,
            (None, Some(rule)) => scan.unsent || scan.existing && rule.existing_objects == Some(true),
        };
        if is_wanted {
            enqueue(shard, queue.id, &key, &mut row)?;
            versions::rewrite(shard, bucket, &key, &row, is_latest);
        }
    }
    Ok(last)
}
