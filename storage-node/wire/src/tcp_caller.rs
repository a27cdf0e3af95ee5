//! [`Caller`] over TCP: one connection per node and channel, opened by the first call that needs it.
//!
//! A node that refuses connections is not tried again before a backoff has passed (calls meanwhile fail at once, so
//! that a caller can go to another node); the backoff is bounded, and the next call after it tries again.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clock::Rng;
use ids::NodeId;
use parking_lot::Mutex;
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::watch;
use tokio::time::Instant;

use super::address_book::AddressBook;
use super::credentials::{Credentials, Role};
use super::handshake::{Greeting, HANDSHAKE_TIMEOUT, HandshakeError, greet};
use super::log_limiter::LogLimiter;
use super::session::{Outcome, Session};
use super::socket::{Socket, tune};
use super::{CALL_BYTES_MAX, CallKind, Caller, Channel, WireError, doors};

/// How long connecting may take, before the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after the first failure; it doubles up to the maximum.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The longest pause.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Calls other nodes over TCP.
pub struct TcpCaller {
    me: Credentials,
    book: AddressBook,
    rng: Arc<dyn Rng>,
    process: u64,
    links: Mutex<HashMap<(NodeId, Channel), Arc<Link>>>,
    /// Whether it was said of late that this process has another cluster's secret.
    foreign: Arc<LogLimiter<()>>,
}

impl TcpCaller {
    /// A caller that proves itself with `me` and finds nodes in `book`.
    #[must_use]
    pub fn new(me: Credentials, book: AddressBook, rng: Arc<dyn Rng>) -> Arc<Self> {
        let process = rng.u64();
        Arc::new(Self {
            me,
            book,
            rng,
            process,
            links: Mutex::default(),
            foreign: Arc::default(),
        })
    }

    /// The number by which others tell this process's connections.
    #[must_use]
    pub fn process(&self) -> u64 {
        self.process
    }

    /// The addresses it uses.
    #[must_use]
    pub fn book(&self) -> &AddressBook {
        &self.book
    }

    /// Says where a node was tried in vain.
    fn silent(&self, node: NodeId, why: &str) -> Unopened {
        let doors = doors(&self.book.get(node));
        Unopened {
            why: format!("{doors} is unreachable: {why}"),
            lives: false,
        }
    }

    fn link(&self, node: NodeId, channel: Channel) -> Arc<Link> {
        Arc::clone(self.links.lock().entry((node, channel)).or_default())
    }

    /// The open connection, or the outcome of opening one.
    async fn session(&self, node: NodeId, channel: Channel) -> Opened {
        let link = self.link(node, channel);
        let mut opening = match link.step(Instant::now()) {
            Step::Use(session) => return Ok(session),
            Step::Refuse(why) => return Err(why),
            Step::Wait(opening) => opening,
            Step::Open(done, opening) => {
                let book = self.book.clone();
                let (me, rng, process) = (self.me.clone(), Arc::clone(&self.rng), self.process);
                let foreign = Arc::clone(&self.foreign);
                // A task of its own, because others wait for it when this caller gives up.
                tokio::spawn(async move {
                    let greeting = Greeting {
                        me: &me,
                        process,
                        wanted: node,
                        channel,
                    };
                    let opened = open(&greeting, &*rng, &book, &foreign).await;
                    link.opened(opened, done);
                });
                opening
            }
        };
        match opening.wait_for(Option::is_some).await.map(|seen| seen.clone()) {
            Ok(Some(opened)) => opened,
            _ => Err(self.silent(node, "the connection attempt was cancelled")),
        }
    }
}

fn metric_label(kind: CallKind) -> &'static str {
    match kind {
        CallKind::RaftAppend | CallKind::RaftVote | CallKind::RaftSnapshot | CallKind::RaftUpkeep => "raft",
        CallKind::Propose => "write",
        CallKind::Query | CallKind::RaftReadIndex => "read",
        CallKind::WatchSystem => "watch",
        CallKind::NodeStatus | CallKind::Admin => "admin",
    }
}

#[async_trait]
impl Caller for TcpCaller {
    async fn call(
        &self,
        node: NodeId,
        channel: Channel,
        kind: CallKind,
        body: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, WireError> {
        if body.len() > CALL_BYTES_MAX {
            return Err(WireError::TooLarge);
        }
        let until = Instant::now() + deadline;
        let session = match tokio::time::timeout(deadline, self.session(node, channel)).await {
            Ok(Ok(session)) => session,
            Ok(Err(unopened)) => return Err(unopened.told_of(node)),
            Err(_) => return Err(self.silent(node, "no connection before the deadline").told_of(node)),
        };
        metrics::counter!("halo_node_requests_total", "kind" => metric_label(kind)).increment(1);
        match session
            .call(kind as u16, body, until.saturating_duration_since(Instant::now()))
            .await
        {
            Outcome::Answer(body) => Ok(body),
            Outcome::Unknown => Err(WireError::UnknownCall { node }),
            Outcome::Busy => Err(WireError::Busy { node }),
            Outcome::NotSent(why) => Err(self.silent(node, &why).told_of(node)),
            Outcome::Lost(reason) => Err(WireError::NoAnswer { node, reason }),
        }
    }
}

type Opened = Result<Arc<Session>, Unopened>;

/// Why there is no connection.
#[derive(Clone, Debug, Default)]
struct Unopened {
    why: String,
    /// The node is there.
    lives: bool,
}

impl Unopened {
    fn told_of(self, node: NodeId) -> WireError {
        let Self { why: reason, lives } = self;
        if lives {
            WireError::Refused { node, reason }
        } else {
            WireError::Unreachable { node, reason }
        }
    }
}

/// What is known of the connection to one node on one channel.
#[derive(Default)]
struct Link(Mutex<LinkState>);

enum LinkState {
    Closed {
        failures: u32,
        retry_at: Option<Instant>,
        why: Unopened,
    },
    Opening {
        failures: u32,
        done: watch::Receiver<Option<Opened>>,
    },
    Open(Arc<Session>),
}

impl Default for LinkState {
    fn default() -> Self {
        Self::Closed {
            failures: 0,
            retry_at: None,
            why: Unopened::default(),
        }
    }
}

/// What a caller does next.
enum Step {
    Use(Arc<Session>),
    Refuse(Unopened),
    Wait(watch::Receiver<Option<Opened>>),
    Open(watch::Sender<Option<Opened>>, watch::Receiver<Option<Opened>>),
}

impl Link {
    fn step(&self, now: Instant) -> Step {
        let mut state = self.0.lock();
        let failures = match &*state {
            LinkState::Open(session) if !session.has_ended() => return Step::Use(Arc::clone(session)),
            LinkState::Open(_) => 0,
            LinkState::Opening { done, .. } => return Step::Wait(done.clone()),
            LinkState::Closed {
                retry_at: Some(at),
                why,
                ..
            } if now < *at => return Step::Refuse(why.clone()),
            LinkState::Closed { failures, .. } => *failures,
        };
        let (sender, receiver) = watch::channel(None);
        *state = LinkState::Opening {
            failures,
            done: receiver.clone(),
        };
        Step::Open(sender, receiver)
    }

    fn opened(&self, opened: Opened, done: watch::Sender<Option<Opened>>) {
        {
            let mut state = self.0.lock();
            let failures = match &*state {
                LinkState::Opening { failures, .. } => failures + 1,
                _ => 1,
            };
            *state = match &opened {
                Ok(session) => LinkState::Open(Arc::clone(session)),
                Err(why) => {
                    let retry_at = Some(Instant::now() + backoff(failures));
                    LinkState::Closed {
                        failures,
                        retry_at,
                        why: why.clone(),
                    }
                }
            };
        }
        done.send_replace(Some(opened));
    }
}

/// The pause after this many failures in a row.
fn backoff(failures: u32) -> Duration {
    BACKOFF_MIN
        .saturating_mul(1 << failures.saturating_sub(1).min(16))
        .min(BACKOFF_MAX)
}

/// Tries every address. All failures are told, or the last that shows that the node is there.
async fn open(greeting: &Greeting<'_>, rng: &dyn Rng, book: &AddressBook, foreign: &LogLimiter<()>) -> Opened {
    let addresses = book.get(greeting.wanted);
    let mut unopened = None::<Unopened>;
    for address in &addresses {
        let wire = &address.wire;
        let error = match reach(greeting, rng, wire).await {
            Ok(socket) => {
                book.reached(greeting.wanted, address);
                return Ok(Session::start(socket));
            }
            Err(error) => error,
        };
        let (why, lives) = (error.told_at(wire), error.shows_life());
        if error.is_foreign() && foreign.is_due(()) {
            tracing::error!(node = %greeting.wanted, %why, "this process and the node belong to different clusters");
        }
        unopened = match unopened {
            Some(before) if before.lives && !lives => Some(before),
            Some(before) if !lives => Some(Unopened {
                why: format!("{}; {why}", before.why),
                lives,
            }),
            _ => Some(Unopened { why, lives }),
        };
    }
    Err(unopened.unwrap_or_else(|| Unopened {
        why: doors(&addresses),
        lives: false,
    }))
}

/// Connects to a node and has both sides prove themselves; says in a sentence what went wrong.
pub(crate) async fn connect_and_greet(greeting: &Greeting<'_>, rng: &dyn Rng, address: &str) -> Result<Socket, String> {
    reach(greeting, rng, address).await.map_err(|e| e.to_string())
}

async fn reach(greeting: &Greeting<'_>, rng: &dyn Rng, address: &str) -> Result<Socket, HandshakeError> {
    let mut socket = connect(greeting.me, Role::Storage(greeting.wanted), address).await?;
    let greeted = tokio::time::timeout(HANDSHAKE_TIMEOUT, greet(&mut socket, greeting, rng)).await;
    greeted.unwrap_or(Err(HandshakeError::Late))?;
    Ok(socket)
}

/// Connects to `peer` at `host:port`, over TLS when this process has certificates; refuses plain text off loopback.
pub(super) async fn connect(me: &Credentials, peer: Role, address: &str) -> Result<Socket, HandshakeError> {
    let connecting = async {
        let candidates: Vec<SocketAddr> = lookup_host(address).await?.collect();
        let mut last = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
        for candidate in candidates {
            if let Err(e) = me.allow(candidate) {
                last = io::Error::new(io::ErrorKind::PermissionDenied, e.to_string());
                continue;
            }
            match TcpStream::connect(candidate).await {
                Ok(tcp) => return Ok(tcp),
                Err(e) => last = e,
            }
        }
        Err(last)
    };
    let timed_out = |_| io::Error::new(io::ErrorKind::TimedOut, "the connection attempt timed out");
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
    let tcp = connected
        .map_err(timed_out)
        .flatten()
        .map_err(HandshakeError::Connect)?;
    tune(&tcp).map_err(HandshakeError::Connect)?;
    match &me.tls {
        None => Ok(Socket::new(tcp)),
        Some(tls) => {
            let tls = tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.connect(peer, tcp)).await;
            tls.map_err(|_| HandshakeError::Late)?.map_err(HandshakeError::Tls)
        }
    }
}
