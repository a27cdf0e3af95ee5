//! Reapplies the system shard's later decisions to a key shard that was rolled back: the apply version, ring fences and bucket
//! deletions. If the system shard was rolled back to before a fence, its ring gets the fence's epoch. The check against the disks
//! (`restore_check`) runs all of this. Every step is safe to repeat.

use std::collections::BTreeMap;

use client::{MetadataPlane, Phase, RingChangeError, RingState, TimelineSwitch, timeline_switch};
use futures::{StreamExt, TryStreamExt};
use ids::{BucketId, ShardId, WriteId};
use metadata::command::{Command, Condition};
use metadata::lock::LockChange;
use metadata::model::{Key, VersionSelector};
use metadata::query::{Found, ListUploads, ListVersions, Query};
use metadata::reply::{Refusal, Reply};

use super::{SHARD_DEADLINE, WorkContext};

/// Buckets, versions or uploads listed at once.
const PAGE: usize = 1000;
/// Deletions that are in flight at once.
const DELETIONS_AT_ONCE: usize = 64;

/// Makes the shard's apply version and fences agree with the system shard.
pub(super) async fn versions(context: &WorkContext, shard: ShardId) -> Result<(), String> {
    let timeline_switch = mark(context, shard).await?.is_some();
    if timeline_switch
        && let Found::ApplyVersion(version @ 1..) = context.ask(ShardId::SYSTEM, Query::ApplyVersion).await?
    {
        context.tell(shard, Command::RaiseApplyVersion { version }).await?;
    }
    for policy in context.client.placed_policies() {
        let Found::Fence(fence) = context.ask(shard, Query::Fence { policy }).await? else {
            return Err(format!("unexpected response type from shard {shard}"));
        };
        // A fence never goes down, so the shard would refuse every write that this ring places.
        let pass_fence = |state: &RingState, _| {
            let mut next = state.clone();
            next.current.epoch = fence;
            Ok((state.current.epoch < fence).then_some(next))
        };
        let state = match context.client.change_ring(policy, SHARD_DEADLINE, pass_fence).await {
            Err(RingChangeError::NoRing(_)) => continue,
            changed => changed.map_err(|e| e.to_string())?,
        };
        // A change that still copies raises the fence itself, before it sweeps.
        if timeline_switch && state.phase != Phase::Copying {
            let ring_version = state.current.epoch;
            context
                .tell(shard, Command::RaiseFence { policy, ring_version })
                .await?;
        }
    }
    Ok(())
}

/// Empties those of the buckets, each given with one of its streams, that were deleted after the shard's earlier state.
/// Nobody else could delete their objects, which would occupy the disks or count as lost for ever.
/// Returns whether the system shard may have lost one of the others.
pub(super) async fn deleted_buckets(
    context: &WorkContext,
    shard: ShardId,
    buckets: &BTreeMap<BucketId, WriteId>,
) -> Result<bool, String> {
    let mut is_lost = false;
    for (&id, write) in buckets {
        let query = Query::BucketById { id };
        let copied = context.client.query_system_copy(&query);
        if matches!(copied, Some(Ok(Found::Bucket(Some(_))))) {
            continue;
        }
        let is_nameless = matches!(context.ask(ShardId::SYSTEM, query).await?, Found::Bucket(None));
        let (own, system) = (mark(context, shard).await?, mark(context, ShardId::SYSTEM).await?);
        if is_nameless && was_deleted(write.made_ms(), own, system) {
            empty(context, shard, id).await?;
        } else {
            is_lost |= is_nameless && system.is_some();
        }
    }
    Ok(is_lost)
}

/// Whether the shard has objects of a bucket that a rolled back system shard does not know, even one without streams.
pub(super) async fn has_nameless_objects(context: &WorkContext, shard: ShardId) -> Result<bool, String> {
    if mark(context, ShardId::SYSTEM).await?.is_none() {
        return Ok(false);
    }
    let (mut after, mut has_more) = (None, true);
    while has_more {
        let group = context.shards.group(shard).map_err(|e| e.to_string())?;
        let occupied = group.occupied_buckets(after, PAGE).await?;
        // A recovery waits until the replica is released.
        drop(group);
        (after, has_more) = (occupied.last().copied(), occupied.len() == PAGE);
        let mut buckets = Vec::new();
        for id in occupied {
            if is_unknown(context, id).await? {
                buckets.push(id);
            }
        }
        // A bucket that a client has deleted since the listing is empty by now.
        let Found::Totals(totals) = context.ask(shard, Query::Totals { buckets }).await? else {
            return Err(format!("unexpected response type from shard {shard}"));
        };
        if totals.iter().any(|totals| totals.objects + totals.noncurrent > 0) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Asks the system shard itself, because this process's copy may be from before the recovery.
async fn is_unknown(context: &WorkContext, id: BucketId) -> Result<bool, String> {
    let found = context.ask(ShardId::SYSTEM, Query::BucketById { id }).await?;
    Ok(matches!(found, Found::Bucket(None)))
}

/// Whether a bucket without a name, which was written to at `written_ms`, is known to be deleted. Otherwise the system shard
/// may have lost its creation, and its objects stay. Plain function.
fn was_deleted(written_ms: u64, own: Option<TimelineSwitch>, system: Option<TimelineSwitch>) -> bool {
    own.is_some_and(|own| written_ms < own.at_ms) && system.is_none_or(|system| written_ms < system.as_of_ms)
}

async fn mark(context: &WorkContext, shard: ShardId) -> Result<Option<TimelineSwitch>, String> {
    let mark = timeline_switch(&context.client, shard, SHARD_DEADLINE).await;
    mark.map_err(|e| e.to_string())
}

async fn empty(context: &WorkContext, shard: ShardId, bucket: BucketId) -> Result<(), String> {
    let ask = |query| async {
        let asked = context.client.query(shard, query, SHARD_DEADLINE).await;
        asked.map_err(|e| e.to_string())
    };
    let mut versions = ListVersions {
        bucket,
        limit: PAGE,
        ..ListVersions::default()
    };
    while let Ok(Found::Versions(page)) = ask(Query::ListVersions(versions.clone())).await? {
        let mut deletions = Vec::new();
        for (key, found) in page.entries {
            let (seq, version) = (found.seq(), found.selector());
            (versions.after, versions.after_version) = (Some(key.clone()), Some(seq));
            deletions.push(delete(context, shard, bucket, key, version));
        }
        let deletions = futures::stream::iter(deletions).buffered(DELETIONS_AT_ONCE);
        deletions.try_collect::<()>().await?;
        if !page.more {
            break;
        }
    }
    let mut uploads = ListUploads {
        bucket,
        limit: PAGE,
        ..ListUploads::default()
    };
    while let Ok(Found::Uploads(page)) = ask(Query::ListUploads(uploads.clone())).await? {
        for (key, found) in page.entries {
            let upload = found.id;
            (uploads.after, uploads.after_upload) = (Some(key.clone()), Some(upload));
            drop(propose(context, shard, Command::AbortUpload { bucket, key, upload }).await?);
        }
        if !page.more {
            break;
        }
    }
    propose(context, shard, Command::SealBucket { bucket }).await.map(drop)
}

/// The version was deleted before, so its lock had ended or was lifted. A compliance retention that still holds keeps it.
async fn delete(
    context: &WorkContext,
    shard: ShardId,
    bucket: BucketId,
    key: Key,
    version: VersionSelector,
) -> Result<(), String> {
    let plain = Command::DeleteObject {
        bucket,
        key: key.clone(),
        version,
        condition: Condition::Always,
        owner: String::new(),
    };
    if !matches!(propose(context, shard, plain).await?, Err(Refusal::Lock(_))) {
        return Ok(());
    }
    let (bypass_governance, clock_ms) = (true, context.clock.now_ms());
    let release = Command::ChangeLock {
        bucket,
        key: key.clone(),
        version,
        change: LockChange::LegalHold(false),
        bypass_governance,
        clock_ms,
    };
    drop(propose(context, shard, release).await?);
    let retained = Command::DeleteRetained {
        bucket,
        key,
        version,
        condition: Condition::Always,
        bypass_governance,
        clock_ms,
    };
    propose(context, shard, retained).await.map(drop)
}

async fn propose(context: &WorkContext, shard: ShardId, command: Command) -> Result<Reply, String> {
    let client = &context.client;
    let proposed = client.propose(shard, client.request_id(shard), command, SHARD_DEADLINE);
    proposed.await.map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dur_3_a_bucket_whose_creation_the_system_shard_may_have_lost_is_not_emptied() {
        let mark = |as_of_ms| {
            Some(TimelineSwitch {
                as_of_ms,
                at_ms: 100,
                ..TimelineSwitch::default()
            })
        };
        assert!(was_deleted(10, mark(20), None) && was_deleted(10, mark(20), mark(30)));
        assert!(!was_deleted(10, mark(20), mark(5)));
        assert!(!was_deleted(10, None, None) && !was_deleted(110, mark(20), None));
    }
}
