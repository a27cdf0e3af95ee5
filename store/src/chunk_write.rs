//! Executes one chunk's write. [`WriteQuorum`] or [`FragmentQuorum`] makes the decisions; this module provides the timers and the
//! network I/O.
//!
//! After the quorum is reached, the task continues until every replica has responded or the timeout for slow replicas expires. A
//! slow replica's write then uses memory from a separate pool. If that pool is exhausted, it keeps the body's memory, with a
//! shorter timeout.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use blobs::Blob;
use client::{BlobError, DataPlane};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ids::DeviceId;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::fragment_quorum::FragmentQuorum;
use crate::metrics::{NO_QUORUM, REPLICA_WRITES};
use crate::options::StoreOptions;
use crate::placement::Placement;
use crate::pool::BytePool;
use crate::quorum::{Command, Decides, Event, WriteQuorum};
use crate::unfinished::Started;
use crate::upload_buffers::ChunkMemory;

/// How far a chunk's write is.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    pub(crate) phase: Phase,
    /// The devices that have a piece of it, synced, each with the piece's number; 0 is the whole chunk.
    pub(crate) stored: Vec<(u8, DeviceId)>,
    /// True when no device is expected to answer any more.
    pub(crate) settled: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    #[default]
    Open,
    /// The quorum has it (DUR-1).
    Reached,
    /// It cannot be stored now; why.
    Failed(String),
}

/// One chunk on its way to its devices.
pub(crate) struct ChunkWrite {
    pub(crate) data: Arc<dyn DataPlane>,
    pub(crate) placement: Arc<Placement>,
    pub(crate) started: Arc<Started>,
    pub(crate) laggards: BytePool,
    pub(crate) times: Times,
    pub(crate) progress: watch::Sender<Progress>,
    /// Whether the chunk may use the reserve of full disks.
    pub(crate) frees_space: bool,
}

/// The times of [`StoreOptions`] that a chunk's write needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    deadline: Duration,
    slow: Duration,
    laggard: Duration,
    laggard_without_memory: Duration,
}

impl From<&StoreOptions> for Times {
    fn from(options: &StoreOptions) -> Self {
        Self {
            deadline: options.write_deadline,
            slow: options.slow_replica,
            laggard: options.laggard_time,
            laggard_without_memory: options.laggard_grace,
        }
    }
}

impl ChunkWrite {
    /// Writes a chunk until all devices answered or were given up. `pieces` are its fragments, or one whole copy for all;
    /// `memory` is theirs.
    pub(crate) async fn run(self, pieces: Vec<Blob>, memory: Arc<ChunkMemory>) {
        let Some(place) = pieces.first().map(|blob| blob.key.placement) else {
            return;
        };
        let (placement, data) = (Arc::clone(&self.placement), Arc::clone(&self.data));
        // Full disks are otherwise asked only as far as the quorum needs them, which would leave the chunk under-replicated.
        let frees_space = self.frees_space;
        let candidate = move |device| placement.candidate(device, frees_space || data.writable(device));
        let slots: Vec<_> = self.placement.primaries(place).into_iter().map(&candidate).collect();
        let placement = Arc::clone(&self.placement);
        let handoffs = std::iter::once_with(move || placement.handoffs(place))
            .flatten()
            .map(candidate);
        match self.placement.rule() {
            None => {
                let (quorum, commands) = WriteQuorum::start(self.placement.required(), &slots, handoffs);
                self.carry_out(Box::new(quorum), commands, &pieces, memory).await;
            }
            Some(rule) => {
                let (quorum, commands) = FragmentQuorum::start(rule, &slots, handoffs);
                self.carry_out(Box::new(quorum), commands, &pieces, memory).await;
            }
        }
    }

    async fn carry_out(
        self,
        mut quorum: Box<dyn Decides + '_>,
        mut commands: Vec<Command>,
        pieces: &[Blob],
        memory: Arc<ChunkMemory>,
    ) {
        let mut memory = Some(memory);
        let mut laggard_memory = None;
        let mut sends = FuturesUnordered::new();
        let mut last_failure = None;
        let mut timer = pin!(tokio::time::sleep(self.times.slow));
        loop {
            for command in commands.drain(..) {
                match command {
                    Command::SendTo(device) => {
                        let Some(blob) = pieces.get(usize::from(quorum.piece_of(device))) else {
                            continue;
                        };
                        self.started.note(device, blob.key.id);
                        sends.push(self.send(device, blob.clone()));
                    }
                    Command::Succeed => {
                        let bytes = pieces.iter().map(|blob| blob.payload.len()).sum();
                        laggard_memory = memory
                            .as_ref()
                            .and_then(|memory| self.laggards.try_acquire(memory.project(), bytes));
                        let patience = if laggard_memory.is_some() {
                            memory = None;
                            self.times.laggard
                        } else {
                            self.times.laggard_without_memory
                        };
                        timer.as_mut().reset(Instant::now() + patience);
                        self.progress.send_modify(|progress| progress.phase = Phase::Reached);
                    }
                    Command::GiveUp => return self.fail(quorum.stored().len(), last_failure),
                }
            }
            self.show(&*quorum);
            if quorum.settled() {
                break;
            }
            commands = tokio::select! {
                () = self.started.stop.cancelled() => return,
                Some((device, result)) = sends.next() => {
                    let event = if result.is_ok() { Event::Stored(device) } else { Event::Failed(device) };
                    last_failure = result.err().or(last_failure);
                    quorum.on(event)
                }
                () = &mut timer => {
                    timer.as_mut().reset(Instant::now() + self.times.slow);
                    quorum.on(Event::Laggard)
                }
            };
        }
        let given_up = sends.len() as u64;
        metrics::counter!(REPLICA_WRITES, "outcome" => "given_up").increment(given_up);
        drop((memory, laggard_memory));
    }

    async fn send(&self, device: DeviceId, mut blob: Blob) -> (DeviceId, Result<(), BlobError>) {
        blob.frees_space = self.frees_space;
        let result = self.data.put_blob(device, blob, self.times.deadline).await;
        let outcome = if result.is_ok() { "stored" } else { "failed" };
        metrics::counter!(REPLICA_WRITES, "outcome" => outcome).increment(1);
        if let Err(error) = &result {
            tracing::debug!(%device, %error, "a chunk could not be written to a device");
        }
        (device, result)
    }

    fn show(&self, quorum: &dyn Decides) {
        self.progress.send_modify(|progress| {
            progress.stored = quorum.stored();
            progress.settled = quorum.settled();
        });
    }

    fn fail(&self, copies: usize, last: Option<BlobError>) {
        metrics::counter!(NO_QUORUM).increment(1);
        let why = last.map_or_else(|| "no device accepts writes".to_owned(), |error| error.to_string());
        let text = match self.placement.rule() {
            None => {
                let needed = self.placement.required();
                format!("{copies} of {needed} needed copies of a chunk could be stored: {why}")
            }
            Some(rule) => {
                let needed = rule.fragments();
                format!(
                    "{needed} fragments of a chunk are needed in enough failure domains, {copies} were stored: {why}"
                )
            }
        };
        self.progress.send_modify(|progress| {
            progress.phase = Phase::Failed(text);
            progress.settled = true;
        });
    }
}
