//! Batches a process's commands: those that are waiting for the same shard are sent in one call.
//!
//! Bounds: commands waiting per shard, calls in flight per shard, commands and bytes per call. The commands of a call are
//! retried together: when the leader changes, all are sent again under their own request ids, which is safe.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ids::{RequestId, ShardId};
use metadata::command::{Command, Envelope, NewBody, NewObject, ObjectChange};
use metadata::growth::Growth;
use metadata::reply::Reply;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;
use wire::CallKind;
use wire::calls::{ProposeCall, encode};

use super::PlaneError;
use super::shard_caller::ShardCaller;

/// Commands of this process that may wait for one shard; one more is told `busy`.
const WAITING_MAX: usize = 1024;
/// Calls to one shard in flight. While all are, commands gather for the next; so many that commands gather at the
/// leader, where one entry takes them all, rather than here, where a call with one command holds a place for a round.
const CALLS_MAX: usize = 32;
/// Commands in one call.
const COMMANDS_MAX: usize = 256;
/// Estimated bytes of commands in one call; a single larger command goes alone.
const CALL_BYTES_MAX: usize = 1024 * 1024;

/// The queues, one per shard, each with a task of its own that ends with this.
pub(super) struct Proposals {
    caller: Arc<ShardCaller>,
    queues: Mutex<HashMap<ShardId, mpsc::Sender<Waiting>>>,
}

struct Waiting {
    envelope: Envelope,
    until: Instant,
    reply: Answer,
}

/// Where the reply to one command goes.
type Answer = oneshot::Sender<Result<Reply, PlaneError>>;

impl Proposals {
    pub(super) fn new(caller: Arc<ShardCaller>) -> Self {
        Self {
            caller,
            queues: Mutex::default(),
        }
    }

    pub(super) async fn propose(
        &self,
        shard: ShardId,
        request: RequestId,
        command: Command,
        deadline: Duration,
    ) -> Result<Reply, PlaneError> {
        let (reply, answer) = oneshot::channel();
        let waiting = Waiting {
            envelope: Envelope { request, command },
            until: Instant::now() + deadline,
            reply,
        };
        self.queue(shard)
            .try_send(waiting)
            .map_err(|_| PlaneError::Busy { shard })?;
        let unavailable = |reason: &str| PlaneError::Unavailable {
            shard,
            reason: reason.to_owned(),
        };
        match tokio::time::timeout(deadline, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(unavailable("the request was cancelled")),
            Err(_) => Err(unavailable("no response before the deadline")),
        }
    }

    fn queue(&self, shard: ShardId) -> mpsc::Sender<Waiting> {
        let start = || {
            let (sender, mut receiver) = mpsc::channel(WAITING_MAX);
            let (caller, name) = (Arc::clone(&self.caller), format!("proposals to shard {shard}"));
            tokio::spawn(async move {
                while tasks::attempt(name.clone(), run(Arc::clone(&caller), shard, &mut receiver))
                    .await
                    .is_none()
                {}
            });
            sender
        };
        self.queues.lock().entry(shard).or_insert_with(start).clone()
    }
}

async fn run(caller: Arc<ShardCaller>, shard: ShardId, queue: &mut mpsc::Receiver<Waiting>) {
    let places = Arc::new(Semaphore::new(CALLS_MAX));
    let mut held: Option<Waiting> = None;
    loop {
        let Ok(place) = Arc::clone(&places).acquire_owned().await else {
            return;
        };
        let first = match held.take() {
            Some(first) => first,
            None => match queue.recv().await {
                Some(first) => first,
                None => return,
            },
        };
        let mut bytes = weight(&first.envelope.command);
        let mut batch = vec![first];
        while batch.len() < COMMANDS_MAX {
            let Ok(next) = queue.try_recv() else { break };
            bytes += weight(&next.envelope.command);
            if bytes > CALL_BYTES_MAX {
                held = Some(next);
                break;
            }
            batch.push(next);
        }
        let caller = Arc::clone(&caller);
        tokio::spawn(async move {
            send(&caller, shard, batch).await;
            drop(place);
        });
    }
}

async fn send(caller: &ShardCaller, shard: ShardId, batch: Vec<Waiting>) {
    // Whoever gave up meanwhile is not sent at all.
    let (adding, others): (Vec<Waiting>, Vec<Waiting>) = batch
        .into_iter()
        .filter(|waiting| !waiting.reply.is_closed())
        .partition(|waiting| waiting.envelope.command.growth() == Growth::Data);
    let Some(until) = adding.iter().chain(&others).map(|waiting| waiting.until).max() else {
        return;
    };
    let (mut envelopes, mut adding) = apart(adding);
    let (rest, mut others) = by_growth(others);
    envelopes.extend(rest.iter().flatten().cloned());
    let answered = tokio::select! {
        answered = ask(caller, shard, envelopes, until) => answered,
        () = all_gone(adding.iter_mut().chain(others.iter_mut().flatten())) => return,
    };
    let full = match &answered {
        Err(PlaneError::Full { perhaps_done, .. }) => Some(*perhaps_done),
        _ => None,
    };
    match full {
        // A call is refused whole. Where only data finds no room, deletes and the like go on without it, and each bucket's
        // without the others', which may keep versions.
        Some(before) if others.len() > usize::from(adding.is_empty()) => {
            answer(adding, answered);
            for (envelopes, answers) in rest.into_iter().zip(others) {
                let mut again = ask(caller, shard, envelopes, until).await;
                if let Err(PlaneError::Full { perhaps_done, .. }) = &mut again {
                    *perhaps_done |= before;
                }
                answer(answers, again);
            }
        }
        _ => answer(
            adding.into_iter().chain(others.into_iter().flatten()).collect(),
            answered,
        ),
    }
}

/// Commands that find room together or not at all, and where the replies to them go.
fn by_growth(batch: Vec<Waiting>) -> (Vec<Vec<Envelope>>, Vec<Vec<Answer>>) {
    let mut parts: BTreeMap<Growth, Vec<Waiting>> = BTreeMap::new();
    for waiting in batch {
        parts
            .entry(waiting.envelope.command.growth())
            .or_default()
            .push(waiting);
    }
    parts.into_values().map(apart).unzip()
}

/// Ends when nobody waits for an answer any more. A call that went on would keep a stopped node's stores open.
async fn all_gone(answers: impl Iterator<Item = &mut Answer>) {
    for answer in answers {
        answer.closed().await;
    }
}

fn apart(batch: Vec<Waiting>) -> (Vec<Envelope>, Vec<Answer>) {
    let parts = batch.into_iter().map(|waiting| (waiting.envelope, waiting.reply));
    parts.unzip()
}

/// One reply for each of `envelopes`.
async fn ask(
    caller: &ShardCaller,
    shard: ShardId,
    envelopes: Vec<Envelope>,
    until: Instant,
) -> Result<Vec<Reply>, PlaneError> {
    let count = envelopes.len();
    let body = encode(&ProposeCall { shard, envelopes });
    let deadline = until.saturating_duration_since(Instant::now());
    let replies: Vec<Reply> = caller.ask(shard, CallKind::Propose, body, deadline).await?;
    if replies.len() == count {
        return Ok(replies);
    }
    Err(PlaneError::Unavailable {
        shard,
        reason: "the number of replies is wrong".to_owned(),
    })
}

fn answer(waiting: Vec<Answer>, answered: Result<Vec<Reply>, PlaneError>) {
    match answered {
        // A closed receiver is a caller that gave up.
        Ok(replies) => waiting
            .into_iter()
            .zip(replies)
            .for_each(|(waiting, reply)| drop(waiting.send(Ok(reply)))),
        Err(e) => waiting
            .into_iter()
            .for_each(|waiting| drop(waiting.send(Err(e.clone())))),
    }
}

/// About how many bytes a command takes on the wire.
fn weight(command: &Command) -> usize {
    const USUAL: usize = 512;
    const USUAL_OF_RECORD: usize = 32;
    let body = |object: &NewObject| match &object.body {
        NewBody::Inline(bytes) => bytes.len(),
        NewBody::Stored(stored) => stored.short.len() * 32,
    };
    USUAL
        + match command {
            Command::PutObject { object, .. } => body(object),
            Command::ChangeRecords { changes, object, .. } => {
                let records = changes.iter().map(|change| USUAL_OF_RECORD + change.bytes());
                let object = match object {
                    Some(ObjectChange::Put { object, .. }) => body(object),
                    Some(ObjectChange::Delete { .. }) | None => 0,
                };
                records.sum::<usize>() + object
            }
            Command::CompleteUpload { parts, .. } => parts.len() * 64,
            Command::Expire(page) => page.candidates.iter().map(|(key, _)| key.len() + 32).sum(),
            Command::Condemn { writes } => writes.len() * 20,
            Command::Reclaimed { entries } => entries.len() * 32,
            Command::PutRecord { value, .. } => value.len(),
            Command::SetDocument {
                document: Some(document),
                ..
            } => document.len(),
            _ => 0,
        }
}
