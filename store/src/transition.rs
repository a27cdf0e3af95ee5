//! The worker that moves versions to another storage class; see [`metadata::class`]. It copies stored bytes and needs no key.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use ids::{MultipartId, ShardId};
use metadata::STREAM_BYTES_MAX;
use metadata::class::{Claim, MoveStep};
use metadata::command::Command;
use metadata::model::{Body, BucketInfo, BucketState, Stream};
use metadata::reply::Done;
use tokio::time::Instant;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::cutter::Input;
use crate::error::StoreError;
use crate::metrics::{MOVE_FAILURES, MOVED_BYTES};
use crate::store::{Store, unexpected};
use crate::write::{BodySpec, Place};

/// After this time another worker takes over, and a failed move is tried again.
const CLAIM_MS: u64 = 10 * 60 * 1000;
const MOVES_AT_ONCE: usize = 2;
const PARTS_PAGE: usize = 64;

impl Store {
    /// Claims some of a shard's queued versions and moves them. Returns whether to go on at once.
    ///
    /// # Errors
    /// When the shard is not available. A version that cannot be moved is logged and stays queued.
    pub async fn move_queued(&self, cx: &RequestContext, shard: ShardId) -> Result<bool, StoreError> {
        let claim_ms = CLAIM_MS.min(self.inner.options.lifecycle_day_ms);
        let until = Instant::now() + Duration::from_millis(claim_ms);
        let Done::Claimed { claims, mut more } = self
            .propose(cx, shard, Command::Move(MoveStep::Claim { claim_ms }))
            .await?
        else {
            return Err(unexpected("Claim"));
        };
        let moves =
            futures::stream::iter(claims).map(|claim| async move { self.move_version(cx, shard, &claim, until).await });
        for outcome in moves.buffer_unordered(MOVES_AT_ONCE).collect::<Vec<_>>().await {
            match outcome {
                // The version was deleted, or another worker has it.
                Ok(()) | Err(StoreError::PreconditionFailed) => {}
                Err(error) => {
                    more = false;
                    metrics::counter!(MOVE_FAILURES).increment(1);
                    tracing::warn!(%error, %shard, "could not move an object to its storage class; it will be tried again");
                }
            }
        }
        Ok(more)
    }

    async fn move_version(
        &self,
        cx: &RequestContext,
        shard: ShardId,
        claim: &Claim,
        until: Instant,
    ) -> Result<(), StoreError> {
        // Reading and writing streams need only the id, the shard and the policy.
        let info = Arc::new(BucketInfo {
            id: claim.version.bucket,
            name: String::new(),
            project: cx.project.clone(),
            global: false,
            shard,
            created_ms: 0,
            policy: claim.policy,
            state: BucketState::Active,
            guarded: false,
        });
        let (bucket, mut after, mut more) = (Bucket { info }, 0, true);
        while more {
            let streams: Vec<(u16, Stream)>;
            (streams, more) = match &claim.body {
                Body::Inline => break,
                Body::Stream(stream) => (vec![(0, stream.clone())], false),
                Body::Manifest(upload) => {
                    let (parts, more) = self.parts_page(cx, &bucket, *upload, after, PARTS_PAGE).await?;
                    (parts.into_iter().map(|part| (part.number, part.stream)).collect(), more)
                }
            };
            for (number, stream) in streams {
                after = number;
                if stream.policy != claim.policy {
                    if Instant::now() >= until {
                        return Ok(());
                    }
                    self.move_stream(cx, &bucket, claim, number, stream).await?;
                }
            }
        }
        let position = claim.position;
        self.propose(cx, shard, Command::Move(MoveStep::Finish { position }))
            .await
            .map(drop)
    }

    async fn move_stream(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        claim: &Claim,
        part: u16,
        stream: Stream,
    ) -> Result<(), StoreError> {
        let (from, size) = (stream.write, stream.size);
        let spec = BodySpec {
            length: Some(size),
            bytes_max: STREAM_BYTES_MAX,
            room: u64::MAX,
            digests: Vec::new(),
            inline_max: None,
            taps: Vec::new(),
            noted: false,
            frees_space: false,
            key: None,
        };
        let input = Input::Copy(self.read_stream(cx, bucket, stream, None));
        let Place::Stored(stored, unfinished) = self.write_body(cx, bucket, spec, input).await?.place else {
            return Err(unexpected("a moved stream"));
        };
        let swap = MoveStep::Swap {
            version: claim.version.clone(),
            part,
            from,
            stored,
            unused: MultipartId::new(self.inner.clock.now_ms(), self.inner.rng.u128()),
        };
        self.commit(cx, bucket, Command::Move(swap), unfinished).await?;
        metrics::counter!(MOVED_BYTES).increment(size);
        Ok(())
    }
}
