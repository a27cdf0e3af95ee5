//! Resolves bucket deletions that a crash interrupted. A deletion is completed if the key shard seals the bucket, and rolled back
//! if the bucket is not empty. The leader of the system shard does this. Every step is safe to repeat.

use std::collections::HashMap;

use client::{ClusterClient, MetadataPlane};
use ids::{BucketId, ShardId};
use metadata::command::Command;
use metadata::model::{BucketInfo, BucketState};
use metadata::query::{Found, Query};
use metadata::reply::{Refusal, Reply};
use tokio::time::Instant;

use super::{SHARD_DEADLINE, WorkContext};

const NAME: &str = "bucket deletions";
/// Buckets asked for at once.
const PAGE: usize = 1000;
/// Deletions in progress that are remembered.
const SEEN_MAX: usize = 10_000;

/// Looks again and again while this node leads the system shard.
pub(super) async fn run(context: WorkContext) {
    let mut seen: HashMap<BucketId, Instant> = HashMap::new();
    loop {
        tokio::time::sleep(context.options.bucket_patience / 2).await;
        if !context.leads(ShardId::SYSTEM) {
            seen.clear();
            continue;
        }
        match deleting(&context).await {
            Ok(buckets) => {
                let now = Instant::now();
                seen.retain(|id, _| buckets.iter().any(|bucket| bucket.id == *id));
                for bucket in buckets {
                    let first = *seen.entry(bucket.id).or_insert(now);
                    if now.duration_since(first) >= context.options.bucket_patience {
                        match settle(&context.client, &bucket).await {
                            Ok(()) => context.board.done(NAME, 1),
                            Err(why) => context.board.failed(NAME, why),
                        }
                    }
                }
                context.board.state(NAME, format!("{} in progress", seen.len()));
            }
            Err(why) => context.board.failed(NAME, why),
        }
    }
}

async fn deleting(context: &WorkContext) -> Result<Vec<BucketInfo>, String> {
    let (mut after, mut found) = (None, Vec::new());
    loop {
        let query = Query::AllBuckets { after, limit: PAGE };
        let Found::Buckets { buckets, more } = context.ask(ShardId::SYSTEM, query).await? else {
            break;
        };
        after = buckets.last().map(|bucket| bucket.id);
        found.extend(
            buckets
                .into_iter()
                .filter(|bucket| bucket.state == BucketState::Deleting),
        );
        if !more || after.is_none() || found.len() >= SEEN_MAX {
            break;
        }
    }
    Ok(found)
}

/// Takes the deletion to its end, or back to its beginning.
async fn settle(client: &ClusterClient, bucket: &BucketInfo) -> Result<(), String> {
    let id = bucket.id;
    let next = match tell(client, bucket.shard, Command::SealBucket { bucket: id }).await? {
        Ok(_) | Err(Refusal::NoSuchBucket) => Command::FinishDeleteBucket { id },
        Err(Refusal::BucketNotEmpty) => Command::CancelDeleteBucket { id },
        Err(other) => return Err(other.to_string()),
    };
    let ended = match tell(client, ShardId::SYSTEM, next).await? {
        // Somebody found the bucket not empty and undid the first step before it was sealed, and a sealed one answers
        // nobody. The deletion begins again and is ended by the next look: an unseal could overtake another one's seal.
        Err(Refusal::InvalidBucketState(_)) => tell(client, ShardId::SYSTEM, Command::BeginDeleteBucket { id }).await?,
        ended => ended,
    };
    ended.map(drop).map_err(|refusal| refusal.to_string())
}

async fn tell(client: &ClusterClient, shard: ShardId, command: Command) -> Result<Reply, String> {
    let request = client.request_id(shard);
    let told = client.propose(shard, request, command, SHARD_DEADLINE).await;
    told.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use clock::{SystemClock, SystemRng};
    use ids::{ClusterId, NodeId};
    use metadata::reply::Done;
    use wire::Secret;

    use super::*;
    use crate::{NodeConfig, StorageNode};

    /// It answered 404 to everybody, and stayed in its owner's list, until somebody deleted it once more.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_bucket_whose_deletion_was_undone_before_its_seal_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let secret = Secret::new(b"the secret of a test's own cluster").unwrap();
        let mut config = NodeConfig::new(ClusterId(0xc1), NodeId(1), dir.path().join("metadata"), secret);
        config.founders = Some([NodeId(1)].into());
        config.shards.key_shards = 1;
        let node = StorageNode::start(config, Arc::new(SystemClock), Arc::new(SystemRng));
        let node = node.await.unwrap();
        let client = node.client();
        let create = Command::CreateBucket {
            project: "p".into(),
            name: "b".into(),
            global: false,
            key_shards: 1,
        };
        let Ok(Done::Bucket { info, .. }) = tell(client, ShardId::SYSTEM, create).await.unwrap() else {
            panic!("no bucket")
        };
        let found = async || {
            let query = Query::BucketById { id: info.id };
            match client.query(ShardId::SYSTEM, query, SHARD_DEADLINE).await {
                Ok(Ok(Found::Bucket(bucket))) => bucket,
                other => panic!("{other:?}"),
            }
        };
        settle(client, &info).await.unwrap();
        assert_eq!(found().await.map(|bucket| bucket.state), Some(BucketState::Deleting));
        settle(client, &info).await.unwrap();
        assert_eq!(found().await, None);
        node.stop().await;
    }
}
