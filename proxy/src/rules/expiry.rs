//! Expiring objects (`X-Delete-At`).
//!
//! Reads refuse an expired object, and the expirer removes it. Before an object with an expiry time is written, an entry is added
//! to a queue. The queues are buckets of a dedicated project, one for each key shard, so that no shard gets all entries.
//!
//! ```text
//! project ".expiry", bucket "due-<shard>"
//! key     expiry time in seconds, 20 digits | / | hash of bucket and name
//! body    JSON {project, container, bucket id, object}
//! ```
//! An entry is only a hint: the object's shard decides the delete command, and applies it only if the object still has exactly
//! that expiry time. So an object that was overwritten in the meantime stays, and an entry whose object was never written is
//! harmless.

use bytes::Bytes;
use futures::StreamExt;
use http::HeaderMap;
use identity::policy::EXPIRY_PROJECT as PROJECT;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use store::{
    Attributes, Body, Bucket, Condition, DELETE_AT, ListObjects, ObjectRow, PutObject, RequestContext, Store,
    StoreError, VersionSelector,
};

use super::Expirer;

/// The latest end, in seconds; anything later means this.
const DELETE_AT_MAX: u64 = 9_999_999_999;

/// Notes looked at in one round.
const PAGE: usize = 500;
/// Deletions at once.
const DELETES_AT_ONCE: usize = 8;
/// Rounds of one sweep over one queue, so that one full queue does not keep the others waiting.
const ROUNDS_MAX: usize = 20;

#[derive(Serialize, Deserialize)]
struct Note {
    project: String,
    container: String,
    bucket: u64,
    object: String,
}

/// The end that a request gives an object, in seconds.
///
/// # Errors
/// In Swift's words, when there can be no such end.
pub(crate) fn asked(headers: &HeaderMap, now_ms: u64) -> Result<Option<u64>, &'static str> {
    let text = |name: &str| {
        headers
            .get(name)
            .map(|value| value.to_str().unwrap_or("?").trim().to_owned())
    };
    let now = now_ms / 1000;
    if let Some(after) = text("x-delete-after").filter(|after| !after.is_empty()) {
        let after: i64 = after.parse().map_err(|_| "Non-integer X-Delete-After")?;
        let after = u64::try_from(after).ok().filter(|after| *after > 0);
        let after = after.ok_or("X-Delete-After in past")?;
        return Ok(Some(now.saturating_add(after).min(DELETE_AT_MAX)));
    }
    let Some(at) = text(DELETE_AT).filter(|at| !at.is_empty()) else {
        return Ok(None);
    };
    if !at.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("Non-integer X-Delete-At");
    }
    let at = at.parse().unwrap_or(DELETE_AT_MAX).min(DELETE_AT_MAX);
    if at <= now {
        return Err("X-Delete-At in past");
    }
    Ok(Some(at))
}

/// When an object of these attributes ends, in seconds.
pub(crate) fn end_of(attributes: &Attributes) -> Option<u64> {
    let end = attributes.iter().find(|(name, _)| name == DELETE_AT);
    end.and_then(|(_, at)| at.parse().ok())
}

/// Whether an object's time is over. It may be there until the sweeper comes.
pub(crate) fn has_expired(row: &ObjectRow, now_ms: u64) -> bool {
    let at = end_of(&row.attributes);
    at.is_some_and(|at| at.saturating_mul(1000) <= now_ms)
}

/// Notes that an object of these attributes is about to be written, if it ends.
pub(crate) async fn note(
    store: &Store,
    cx: &RequestContext,
    bucket: &Bucket,
    object: &str,
    attributes: &Attributes,
) -> Result<(), StoreError> {
    let Some(at) = end_of(attributes) else { return Ok(()) };
    let own = cx.acting_for(PROJECT.to_owned());
    let name = format!("due-{}", bucket.info.shard);
    let queue = match store.bucket(&own, &name).await {
        Ok(queue) => queue,
        Err(StoreError::NoSuchBucket) => store.create_bucket(&own, &name, false).await?.0,
        Err(error) => return Err(error),
    };
    let note = Note {
        project: bucket.info.project.clone(),
        container: bucket.info.name.clone(),
        bucket: bucket.info.id.0,
        object: object.to_owned(),
    };
    let mut digest = Md5::new();
    digest.update(note.bucket.to_be_bytes());
    digest.update(object.as_bytes());
    let key = format!("{at:020}/{}", hex::encode(digest.finalize()));
    let bytes = Bytes::from(serde_json::to_vec(&note).expect("strings and numbers are JSON"));
    let put = PutObject {
        length: Some(bytes.len() as u64),
        ..PutObject::plain()
    };
    let body: Body = futures::stream::iter([Ok(bytes)]).boxed();
    let done = store.put_object(&own, &queue, key.into_bytes(), put, body).await;
    done.map(drop)
}

/// Removes what has ended by now; answers how many objects.
pub(crate) async fn sweep(sweeper: &Expirer) -> Result<usize, StoreError> {
    let cx = sweeper.context(PROJECT);
    let (queues, _) = sweeper
        .store
        .list_buckets(&cx, None, "due-".to_owned(), store::PAGE_MAX)
        .await?;
    let mut removed = 0;
    for queue in queues {
        let queue = sweeper.store.bucket(&cx, &queue.name).await?;
        for _ in 0..ROUNDS_MAX {
            let (found, count) = sweep_page(sweeper, &cx, &queue).await?;
            removed += count;
            if found < PAGE {
                break;
            }
        }
    }
    Ok(removed)
}

async fn sweep_page(sweeper: &Expirer, cx: &RequestContext, queue: &Bucket) -> Result<(usize, usize), StoreError> {
    let list = ListObjects {
        limit: PAGE,
        ..ListObjects::default()
    };
    let page = sweeper.store.list_objects(cx, queue, list).await?;
    // Neither this clock nor a shard time that is ahead may end what others would still read.
    let now = sweeper.store.time_ms(queue).await?.min(sweeper.clock.now_ms()) / 1000;
    let due: Vec<(Vec<u8>, u64)> = page
        .entries
        .into_iter()
        .filter_map(|(key, _)| {
            let at = std::str::from_utf8(key.get(..20)?).ok()?.parse().ok()?;
            (at <= now).then_some((key, at))
        })
        .collect();
    let found = due.len();
    let done: Vec<Result<bool, StoreError>> = futures::stream::iter(due)
        .map(|(key, at)| end_one(sweeper, cx, queue, key, at))
        .buffered(DELETES_AT_ONCE)
        .collect()
        .await;
    let mut removed = 0;
    for ended in done {
        removed += usize::from(ended?);
    }
    Ok((found, removed))
}

/// Ends the object of one note, then the note.
async fn end_one(
    sweeper: &Expirer,
    cx: &RequestContext,
    queue: &Bucket,
    key: Vec<u8>,
    at: u64,
) -> Result<bool, StoreError> {
    let removed = match read_note(&sweeper.store, cx, queue, &key).await? {
        None => false,
        Some(note) => {
            let theirs = sweeper.context(&note.project);
            match sweeper.store.bucket(&theirs, &note.container).await {
                Ok(bucket) if bucket.info.id.0 == note.bucket => {
                    let mark = (DELETE_AT.to_owned(), at.to_string());
                    let done = sweeper
                        .store
                        .delete_marked(&theirs, &bucket, note.object.into_bytes(), mark)
                        .await;
                    match done {
                        Ok(done) => done.version.is_some(),
                        Err(StoreError::NoSuchBucket) => false,
                        Err(error) => return Err(error),
                    }
                }
                Ok(_) | Err(StoreError::NoSuchBucket) => false,
                Err(error) => return Err(error),
            }
        }
    };
    let (latest, always) = (VersionSelector::Latest, Condition::Always);
    sweeper.store.delete_object(cx, queue, key, latest, always).await?;
    Ok(removed)
}

async fn read_note(store: &Store, cx: &RequestContext, queue: &Bucket, key: &[u8]) -> Result<Option<Note>, StoreError> {
    let reader = match store.open_object(cx, queue, key, VersionSelector::Latest).await {
        Ok(reader) => reader,
        Err(error) if error.class() == store::Class::Absent => return Ok(None),
        Err(error) => return Err(error),
    };
    let size = reader.head.object.size;
    let mut stream = reader.read(0..size);
    let mut bytes = Vec::new();
    while let Some(piece) = stream.next().await {
        bytes.extend_from_slice(&piece?);
    }
    Ok(serde_json::from_slice(&bytes).ok())
}
