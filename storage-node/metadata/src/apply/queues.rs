//! Keeps the queues of replicas and events; see [`crate::outbox`].

use std::collections::BTreeSet;

use ids::{BucketId, Seq};

use super::replicas;
use super::shard::{Fault, Shard};
use crate::keys;
use crate::model::{BucketConfig, VersionRow, Versioning};
use crate::outbox::{
    self, Destination, Entry, Event, EventKind, Item, Notification, PAGE, Queue, QueueId, QueueState, QueueStep,
    Replication, Report, Scan,
};
use crate::read;
use crate::reply::{Done, Refusal};
use crate::rows::{Family, RowsError};

/// A scan waits while so many entries do, so that new writes are not far behind.
const SCAN_BACKLOG_MAX: u64 = 2 * PAGE as u64;

/// A bucket's rules, decoded.
#[derive(Default)]
pub(crate) struct Subscriptions {
    pub(crate) replication: Replication,
    pub(crate) remotes: BTreeSet<Destination>,
    notification: Notification,
}

impl Subscriptions {
    pub(crate) fn of(config: &BucketConfig) -> Option<Self> {
        let (replication, notification) = (Replication::of(config), Notification::of(config));
        (replication.is_some() || notification.is_some()).then(|| {
            let replication = replication.unwrap_or_default();
            Self {
                remotes: replication.rules.iter().map(|rule| rule.destination.clone()).collect(),
                replication,
                notification: notification.unwrap_or_default(),
            }
        })
    }

    fn destinations(&self) -> BTreeSet<&Destination> {
        let targets = self.notification.rules.iter().map(|rule| &rule.destination);
        targets.chain(&self.remotes).collect()
    }
}

/// Creates and ends a bucket's queues after its rules or its seal have changed.
pub(crate) fn reconfigure(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    old: Option<&Subscriptions>,
) -> Result<(), RowsError> {
    let (new, is_sealed) = (
        shard.subscriptions(bucket)?.unwrap_or_default(),
        shard.config(bucket)?.sealed,
    );
    let wanted = new.destinations();
    for destination in wanted.union(&old.map(Subscriptions::destinations).unwrap_or_default()) {
        let id = destination.queue_in(bucket);
        let mut queue = outbox::queue(&shard.rows, id)?.unwrap_or_else(|| Queue {
            id,
            bucket: match destination {
                Destination::Remote { .. } => new.replication.bucket.clone(),
                Destination::Target(_) => new.notification.bucket.clone(),
            },
            destination: (*destination).clone(),
            state: QueueState::default(),
        });
        let ends = (!wanted.contains(destination), is_sealed);
        if ends != (queue.state.is_cancelled, queue.state.is_bucket_deleted) {
            // Otherwise a worker that discards the backlog could discard new entries.
            (queue.state.worker, queue.state.lease) = (None, queue.state.lease + 1);
        }
        (queue.state.is_cancelled, queue.state.is_bucket_deleted) = ends;
        let existing = new.replication.rules.iter().any(|rule| {
            rule.destination == **destination
                && rule.existing_objects == Some(true)
                && old.is_none_or(|old| !old.replication.rules.contains(rule))
        });
        if existing {
            start_scan(
                &mut queue.state,
                Scan {
                    existing,
                    earlier: old.is_none_or(|old| !old.remotes.contains(destination)),
                    ..Scan::default()
                },
            );
        }
        save(shard, &queue);
    }
    Ok(())
}

fn save(shard: &mut Shard<'_>, queue: &Queue) {
    match queue.state.waiting == 0 && (queue.state.is_cancelled || queue.state.is_bucket_deleted) {
        true => shard.rows.remove(Family::Changes, keys::queue(queue.id)),
        false => shard.put(Family::Changes, keys::queue(queue.id), queue),
    }
}

/// `None` if the queue does not exist.
pub(crate) fn change<T>(
    shard: &mut Shard<'_>,
    id: QueueId,
    change: impl FnOnce(&mut QueueState) -> T,
) -> Result<Option<T>, RowsError> {
    Ok(outbox::queue(&shard.rows, id)?.map(|mut queue| {
        let result = change(&mut queue.state);
        save(shard, &queue);
        result
    }))
}

/// Returns the entry's number, unless the queue is full or gone.
pub(crate) fn push(
    shard: &mut Shard<'_>,
    id: QueueId,
    key: &[u8],
    item: Item,
    waiting_max: u64,
) -> Result<Option<Seq>, RowsError> {
    let (number, at_ms) = (shard.next_seq(), shard.now_ms());
    let fits = change(shard, id, |state| {
        if state.waiting >= waiting_max {
            (state.dropped, state.dropped_ms) = (state.dropped + 1, at_ms);
            return false;
        }
        if state.waiting == 0 {
            (state.floor, state.oldest_ms) = (number.0, at_ms);
        }
        state.waiting += 1;
        true
    })?;
    Ok((fits == Some(true)).then(|| {
        let entry = Entry {
            number,
            at_ms,
            key: key.to_vec(),
            revision: 0,
            item,
        };
        shard.put(Family::Changes, keys::queued(id, number), &entry);
        number
    }))
}

pub(crate) fn entry(shard: &Shard<'_>, id: QueueId, number: Seq) -> Result<Option<Entry>, RowsError> {
    read::get(&shard.rows, Family::Changes, &keys::queued(id, number))
}

pub(crate) fn take(shard: &mut Shard<'_>, id: QueueId, number: Seq) -> Result<Option<Entry>, RowsError> {
    let entry = entry(shard, id, number)?;
    if entry.is_some() {
        shard.rows.remove(Family::Changes, keys::queued(id, number));
        change(shard, id, |state| state.waiting = state.waiting.saturating_sub(1))?;
    }
    Ok(entry)
}

/// Queues an event, once for each target that has a rule for it.
pub(crate) fn notify(
    shard: &mut Shard<'_>,
    bucket: BucketId,
    key: &[u8],
    kind: EventKind,
    row: &VersionRow,
) -> Result<(), RowsError> {
    let Some(subscriptions) = shard.subscriptions(bucket)? else {
        return Ok(());
    };
    let object = row.object().filter(|_| kind != EventKind::Delete);
    let kind = match kind {
        EventKind::Delete if shard.is_expiring => EventKind::Expiration,
        EventKind::DeleteMarker if shard.is_expiring => EventKind::ExpirationMarker,
        kind => kind,
    };
    let (is_versioned, mut notified) = (shard.config(bucket)?.versioning != Versioning::Off, BTreeSet::new());
    for rule in &subscriptions.notification.rules {
        if rule.matches(kind, key) && notified.insert(&rule.destination) {
            let event = Event {
                kind,
                rule: rule.id.clone(),
                version_id: is_versioned.then(|| row.version_id()),
                object: object.map(|object| (object.size, object.etag)),
            };
            push(
                shard,
                rule.destination.queue_in(bucket),
                key,
                Item::Event(event),
                rule.waiting_max,
            )?;
        }
    }
    Ok(())
}

pub(crate) fn step(shard: &mut Shard<'_>, id: QueueId, step: &QueueStep) -> Result<Done, Fault> {
    let queue = outbox::queue(&shard.rows, id)?.ok_or(Refusal::PreconditionFailed)?;
    match step {
        QueueStep::Claim { worker, lease } if *lease == queue.state.lease => {
            change(shard, id, |state| {
                (state.worker, state.lease) = (Some(*worker), lease + 1)
            })?;
        }
        QueueStep::Report(report) if report.settled.len() > PAGE => {
            return Err(Fault::invalid("too many entries in one command"));
        }
        QueueStep::Report(report) if queue.state.worker == Some(report.worker) => take_report(shard, &queue, report)?,
        QueueStep::StartScan(scan) => {
            change(shard, id, |state| start_scan(state, *scan))?;
        }
        QueueStep::Claim { .. } | QueueStep::Report(_) => return Err(Refusal::PreconditionFailed.into()),
    }
    let state = outbox::queue(&shard.rows, id)?
        .map(|queue| queue.state)
        .unwrap_or_default();
    Ok(Done::Queue {
        has_work: state.has_work(),
    })
}

fn take_report(shard: &mut Shard<'_>, queue: &Queue, report: &Report) -> Result<(), RowsError> {
    for settled in &report.settled {
        if let Some(entry) = take(shard, queue.id, settled.number)? {
            replicas::settle(shard, queue, &entry, settled)?;
        }
    }
    let mut scan = queue.state.scan.clone().filter(|_| !queue.state.is_cancelled);
    if let Some((kind, after)) = scan.take_if(|_| queue.state.waiting < SCAN_BACKLOG_MAX) {
        scan = replicas::scan(shard, queue, kind, after)?.map(|last| (kind, Some(last)));
    }
    let first = outbox::entries(&shard.rows, queue.id, Seq(0), 1)?.pop();
    change(shard, queue.id, |state| {
        if let Some(first) = first {
            (state.floor, state.oldest_ms) = (first.number.0, first.at_ms);
        }
        (state.scan, state.error) = (scan, report.error.clone());
        (state.worker, state.lease) = ((!report.is_last).then_some(report.worker), state.lease + 1);
        if let Some(timeline) = &report.remote_timeline
            && state
                .remote_timeline
                .replace(timeline.clone())
                .is_some_and(|old| old != *timeline)
        {
            start_scan(
                state,
                Scan {
                    stored: true,
                    ..Scan::default()
                },
            );
        }
    })
    .map(drop)
}

/// A scan that is under way starts again, and then looks for both kinds.
fn start_scan(state: &mut QueueState, new: Scan) {
    let old = state.scan.take().unwrap_or_default().0;
    let both = Scan {
        existing: old.existing || new.existing,
        earlier: old.earlier || new.earlier,
        unsent: old.unsent || new.unsent,
        failed: old.failed || new.failed,
        stored: old.stored || new.stored,
    };
    state.scan = Some((both, None));
}
