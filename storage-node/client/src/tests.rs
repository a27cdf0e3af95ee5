//! Tests of the client against scripted nodes: leaders that change, and nodes that send wrong responses, are slow or are down.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clock::{ManualClock, Rng, SeededRng};
use ids::{BucketId, ClusterId, DeviceId, NodeId, RequestId, ShardId};
use metadata::apply::{ShardKind, apply_batch};
use metadata::command::{Batch, Command, Condition, Envelope, RecordCondition};
use metadata::growth::Growth;
use metadata::model::VersionSelector;
use metadata::query::{Found, Query, Summary};
use metadata::reply::{Done, Refusal, Reply};
use metadata::rows::MemoryRows;
use metadata::{REQUEST_WINDOW_MS, STREAM_AHEAD_MS};
use parking_lot::Mutex;
use proptest::prelude::*;
use tokio::sync::Semaphore;
use wire::admin::{AdminAnswer, AdminCall};
use wire::calls::{
    FollowerVote, ProposeCall, QueryAnswer, QueryCall, ReadFrom, ShardFault, WatchFrom, WatchPage, WatchRow, decode,
    encode,
};
use wire::{AddressBook, CallKind, Caller, Channel, Credentials, NodeAddress, Role, Secret, WireError};

use super::cluster::VOTE_PAUSE;
use super::shard_caller::ShardCaller;
use super::system_copy::STALENESS_MAX;
use super::*;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const SHARD: ShardId = ShardId(1);
const LONG: Duration = Duration::from_secs(30);
/// A bucket that keeps versions.
const VERSIONED: BucketId = BucketId(2);

/// What a node does with the next call.
#[derive(Clone, Debug)]
enum Act {
    Lead,
    /// Leads, and takes this long, as with slow syncs.
    Slow(Duration),
    /// Leads, without room for new data.
    Full,
    /// Leads, as a release that cannot decode a follower's vote.
    Old,
    Say(ShardFault),
    Garbage,
    Refuse,
    /// Executes the call, but the answer is lost.
    Swallow,
    Silent,
}

/// Three nodes. Each plays its script, then its habit.
struct Play {
    scripts: Mutex<[VecDeque<Act>; 3]>,
    habits: Mutex<[Act; 3]>,
    calls: AtomicUsize,
    /// Commands executed, first executions only, as a shard would.
    executed: Mutex<Vec<RequestId>>,
    batches: Mutex<Vec<usize>>,
    /// Calls wait here; open for most tests.
    gate: Semaphore,
    pages: Mutex<VecDeque<WatchPage>>,
    /// What time it is in the shards, in milliseconds.
    time_ms: AtomicU64,
    /// What leaders stamp entries with; earlier stamps change nothing.
    stamp_ms: AtomicU64,
}

impl Play {
    fn new(habits: [Act; 3]) -> Arc<Self> {
        Arc::new(Self {
            scripts: Mutex::default(),
            habits: Mutex::new(habits),
            calls: AtomicUsize::new(0),
            executed: Mutex::default(),
            batches: Mutex::default(),
            gate: Semaphore::new(Semaphore::MAX_PERMITS),
            pages: Mutex::default(),
            time_ms: AtomicU64::new(7),
            stamp_ms: AtomicU64::new(0),
        })
    }

    fn script(&self, node: NodeId, acts: impl IntoIterator<Item = Act>) {
        self.scripts.lock()[node.0 as usize - 1] = acts.into_iter().collect();
    }

    fn next(&self, node: NodeId) -> Act {
        let at = node.0 as usize - 1;
        let scripted = self.scripts.lock()[at].pop_front();
        scripted.unwrap_or_else(|| self.habits.lock()[at].clone())
    }

    fn execute(&self, kind: CallKind, body: &[u8]) -> Bytes {
        if kind == CallKind::Admin {
            return encode(&AdminAnswer::Done("opened".to_owned()));
        }
        if kind == CallKind::Query {
            let answer: QueryAnswer = Ok(Ok(Found::Summary(Summary {
                time_ms: self.time_ms.load(Ordering::SeqCst),
                ..Summary::default()
            })));
            return encode(&answer);
        }
        let call: ProposeCall = decode(body).unwrap();
        self.time_ms
            .fetch_max(self.stamp_ms.load(Ordering::SeqCst), Ordering::SeqCst);
        if call.envelopes.iter().all(|envelope| envelope.command == Command::Tick) {
            return encode(&Ok::<_, ShardFault>(vec![Reply::Ok(Done::Ok)]));
        }
        self.batches.lock().push(call.envelopes.len());
        let mut executed = self.executed.lock();
        let replies: Vec<Reply> = call
            .envelopes
            .iter()
            .map(|envelope| {
                if envelope.request.made_ms() + REQUEST_WINDOW_MS < self.time_ms.load(Ordering::SeqCst) {
                    return Err(Refusal::TooOld);
                }
                if !executed.contains(&envelope.request) {
                    executed.push(envelope.request);
                }
                Ok(Done::Record {
                    version: envelope.request.0 as u64,
                })
            })
            .collect();
        encode(&Ok::<_, ShardFault>(replies))
    }
}

#[async_trait]
impl Caller for Play {
    async fn call(
        &self,
        node: NodeId,
        _: Channel,
        kind: CallKind,
        body: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, WireError> {
        let lost = |why: &str| WireError::NoAnswer {
            node,
            reason: why.to_owned(),
        };
        if kind == CallKind::WatchSystem {
            let page = self.pages.lock().pop_front();
            return match page {
                Some(page) => Ok(encode(&Ok::<_, ShardFault>(page))),
                None => {
                    tokio::time::sleep(deadline).await;
                    Err(lost("no news"))
                }
            };
        }
        if !matches!(kind, CallKind::Query | CallKind::Propose | CallKind::Admin) {
            return Err(WireError::UnknownCall { node });
        }
        self.calls.fetch_add(1, Ordering::SeqCst);
        self.gate.acquire().await.unwrap().forget();
        self.gate.add_permits(1);
        match self.next(node) {
            Act::Lead => Ok(self.execute(kind, &body)),
            Act::Slow(takes) => {
                let responded = tokio::time::timeout(deadline, tokio::time::sleep(takes)).await;
                responded
                    .map(|()| self.execute(kind, &body))
                    .map_err(|_| lost("too late"))
            }
            Act::Full => {
                let call: ProposeCall = decode(&body).unwrap();
                let adds = |growth| matches!(growth, Growth::Data | Growth::Marker(VERSIONED));
                if call.envelopes.iter().any(|envelope| adds(envelope.command.growth())) {
                    let full = ShardFault::Full("the metadata disk is full".to_owned());
                    return Ok(encode(&Err::<Vec<Reply>, _>(full)));
                }
                Ok(self.execute(kind, &body))
            }
            Act::Old => match decode(&body) {
                Ok(QueryCall {
                    from: ReadFrom::WithVote(_),
                    ..
                }) => Ok(encode(&QueryAnswer::Err(ShardFault::BadCall("malformed".to_owned())))),
                _ => Ok(self.execute(kind, &body)),
            },
            Act::Say(fault) => Ok(encode(&Err::<Vec<Reply>, _>(fault))),
            Act::Garbage => Ok(Bytes::from_static(b"\x01\xff\xff\xff\xff\xff\xff")),
            Act::Refuse => Err(WireError::Unreachable {
                node,
                reason: "refused".to_owned(),
            }),
            Act::Swallow => {
                self.execute(kind, &body);
                Err(lost("the connection broke"))
            }
            Act::Silent => {
                tokio::time::sleep(deadline).await;
                Err(lost("too late"))
            }
        }
    }
}

fn client(play: &Arc<Play>) -> ClusterClient {
    client_at(play, 1)
}

/// A client whose own clock shows `clock_ms`.
fn client_at(play: &Arc<Play>, clock_ms: u64) -> ClusterClient {
    client_in(play, clock_ms, None)
}

fn book() -> AddressBook {
    let nowhere = NodeAddress {
        wire: "127.0.0.1:1".into(),
        blobs: "127.0.0.1:1".into(),
    };
    AddressBook::new(NODES.map(|node| (node, nowhere.clone())))
}

fn client_in(play: &Arc<Play>, clock_ms: u64, local: Option<LocalNode>) -> ClusterClient {
    let secret = Secret::new(b"a secret of at least sixteen bytes").unwrap();
    let credentials = Credentials {
        cluster: ClusterId(1),
        role: Role::Proxy,
        secret,
        tls: None,
    };
    let config = ClientConfig {
        credentials,
        book: book(),
        key_shards: 1,
        local,
    };
    let remote: Arc<dyn Caller> = Arc::<Play>::clone(play);
    ClusterClient::start(
        config,
        remote,
        Arc::new(ManualClock::at(clock_ms)),
        Arc::new(SeededRng::new(5)),
    )
}

fn command() -> Command {
    Command::PutRecord {
        table: "t".into(),
        key: "k".into(),
        expect: RecordCondition::Any,
        value: Bytes::new(),
    }
}

fn not_leader(leader: Option<NodeId>) -> Act {
    Act::Say(ShardFault::NotLeader { leader })
}

async fn propose(client: &ClusterClient, id: u128) -> Result<Reply, PlaneError> {
    client.propose(SHARD, RequestId(id), command(), LONG).await
}

fn version(id: u64) -> Result<Reply, PlaneError> {
    Ok(Ok(Done::Record { version: id }))
}

#[tokio::test(start_paused = true)]
async fn the_leader_is_found_by_hint_and_asked_directly_from_then_on() {
    let play = Play::new([not_leader(Some(NODES[2])), not_leader(Some(NODES[2])), Act::Lead]);
    let client = client(&play);
    assert_eq!(propose(&client, 1).await, version(1));
    let calls = play.calls.load(Ordering::SeqCst);
    assert!(calls <= 2, "{calls}");
    for id in 2..10 {
        assert_eq!(propose(&client, id).await, version(id as u64));
    }
    assert_eq!(play.calls.load(Ordering::SeqCst), calls + 8);
}

#[tokio::test(start_paused = true)]
async fn the_response_of_a_leader_with_slow_syncs_is_accepted_after_others_were_asked() {
    let leader = Act::Slow(Duration::from_secs(4));
    let play = Play::new([not_leader(Some(NODES[2])), not_leader(Some(NODES[2])), leader]);
    assert_eq!(propose(&client(&play), 1).await, version(1));
}

#[tokio::test(start_paused = true)]
async fn a_leader_gets_a_command_again_only_after_the_earlier_call_has_ended() {
    let play = Play::new([not_leader(Some(NODES[2])), not_leader(Some(NODES[2])), Act::Lead]);
    // Not a whole client, whose background requests would use up the script.
    let caller = Arc::<Play>::clone(&play);
    let shards = ShardCaller::new(caller, book(), Arc::default(), Arc::new(SeededRng::new(5)), 1);
    let body = encode(&ProposeCall {
        shard: SHARD,
        envelopes: Vec::new(),
    });
    let ask = || shards.ask::<Vec<Reply>>(SHARD, CallKind::Propose, body.clone(), LONG);
    let repeated = Act::Say(ShardFault::BadCall("a second copy".to_owned()));
    play.script(NODES[2], [Act::Slow(Duration::from_secs(4)), repeated]);
    ask().await.unwrap();
    play.script(NODES[2], [Act::Silent]);
    ask().await.unwrap();
}

/// The client's own node, which follows the first one. It counts how often its vote is taken.
#[derive(Default)]
struct Follower(AtomicUsize);

#[async_trait]
impl wire::Service for Follower {
    async fn serve(&self, _: &wire::Peer, _: CallKind, _: Bytes) -> Option<Bytes> {
        None
    }

    fn follower_vote(&self, _: ShardId) -> Option<FollowerVote> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Some(FollowerVote {
            node: NODES[1],
            store: 1,
            term: 1,
            leader: NODES[0],
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_is_repeated_without_the_vote_that_an_older_leader_rejects_and_votes_pause() {
    let play = Play::new([Act::Old, Act::Refuse, not_leader(Some(NODES[0]))]);
    let follower = Arc::<Follower>::default();
    let local = LocalNode {
        node: NODES[1],
        service: Arc::<Follower>::clone(&follower),
        devices: blobs::DeviceSet::default(),
        process: 1,
    };
    let client = client_in(&play, 1, Some(local));
    for (pause, votes) in [(Duration::ZERO, 1), (VOTE_PAUSE / 2, 1), (VOTE_PAUSE, 2)] {
        tokio::time::advance(pause).await;
        let found = client.query(SHARD, Query::Summary, LONG).await;
        assert!(matches!(found, Ok(Ok(Found::Summary(_)))), "{found:?}");
        assert_eq!(follower.0.load(Ordering::SeqCst), votes);
    }
}

#[tokio::test(start_paused = true)]
async fn con_1_a_lost_answer_is_asked_for_again_under_the_same_request_id() {
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    for node in NODES {
        play.script(node, [Act::Swallow]);
    }
    let client = client(&play);
    assert_eq!(propose(&client, 9).await, version(9));
    assert_eq!(*play.executed.lock(), [RequestId(9)]);
    assert!(play.batches.lock().len() > 1);
}

/// The clock of the client shows 1 ms.
#[tokio::test(start_paused = true)]
async fn con_1_a_command_that_is_too_old_is_not_done_under_another_id_and_the_next_one_works() {
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    play.time_ms.store(3 * REQUEST_WINDOW_MS, Ordering::SeqCst);
    let client = client(&play);
    let propose = async || {
        let request = client.request_id(SHARD);
        client.propose(SHARD, request, command(), LONG).await.unwrap()
    };
    assert_eq!(propose().await, Err(Refusal::TooOld));
    assert_eq!(*play.executed.lock(), []);
    assert!(propose().await.is_ok());
    assert_eq!(play.executed.lock().len(), 1);
    // A client that is idle hears of it by itself.
    play.time_ms.store(9 * REQUEST_WINDOW_MS, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert!(propose().await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_process_with_a_slow_clock_knows_the_shards_time_before_it_is_refused() {
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    play.time_ms.store(3 * REQUEST_WINDOW_MS, Ordering::SeqCst);
    let client = client(&play);
    tokio::time::sleep(Duration::from_secs(5)).await;
    let request = client.request_id(SHARD);
    assert!(client.propose(SHARD, request, command(), LONG).await.unwrap().is_ok());
}

/// Its clock is hours ahead from the start, and the shard has had no entry for a day.
#[tokio::test(start_paused = true)]
async fn a_process_with_a_wrong_clock_draws_no_write_id_that_its_shard_refuses() {
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    let right_ms = 1_000 * STREAM_AHEAD_MS;
    for clock_ms in [1, right_ms - 8 * STREAM_AHEAD_MS, right_ms + 8 * STREAM_AHEAD_MS] {
        play.time_ms.store(right_ms - 24 * STREAM_AHEAD_MS, Ordering::SeqCst);
        play.stamp_ms.store(right_ms, Ordering::SeqCst);
        let client = client_at(&play, clock_ms);
        assert_eq!(client.date_ms(SHARD, clock_ms), clock_ms, "nothing was heard");
        assert_eq!(client.time_ms(SHARD).await, Ok(right_ms));
        let made_ms = client.date_ms(SHARD, clock_ms);
        assert!((right_ms..right_ms + STREAM_AHEAD_MS).contains(&made_ms), "{clock_ms}");
        let calls = play.calls.load(Ordering::SeqCst);
        assert_eq!(client.time_ms(SHARD).await, Ok(right_ms));
        assert_eq!(play.calls.load(Ordering::SeqCst), calls, "it is known");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_is_not_begun_for_a_shard_whose_time_nobody_tells() {
    let play = Play::new([Act::Silent, Act::Silent, Act::Silent]);
    let told = client(&play).time_ms(SHARD).await;
    assert!(matches!(told, Err(PlaneError::Unavailable { shard: SHARD, .. })));
}

#[tokio::test(start_paused = true)]
async fn an_election_is_waited_out_inside_the_deadline() {
    let play = Play::new([Act::Refuse, not_leader(Some(NODES[0])), not_leader(Some(NODES[0]))]);
    let client = client(&play);
    let waiting = {
        let client = client.clone();
        tokio::spawn(async move { propose(&client, 4).await })
    };
    // The dead leader is still named by the others until they have elected another.
    tokio::time::sleep(Duration::from_millis(1800)).await;
    *play.habits.lock() = [Act::Refuse, not_leader(Some(NODES[2])), Act::Lead];
    assert_eq!(waiting.await.unwrap(), version(4));
    // Bounded: two nodes asked now and then, not in a tight loop.
    assert!(play.calls.load(Ordering::SeqCst) < 100);
}

#[tokio::test(start_paused = true)]
async fn garbage_and_quarantine_lead_to_another_node() {
    let play = Play::new([Act::Garbage, Act::Say(ShardFault::Quarantined("x".into())), Act::Lead]);
    assert_eq!(propose(&client(&play), 1).await, version(1));
}

#[tokio::test(start_paused = true)]
async fn nobody_in_time_is_unavailable_and_too_much_is_busy() {
    let play = Play::new([
        Act::Silent,
        Act::Refuse,
        Act::Say(ShardFault::Unavailable("no quorum".into())),
    ]);
    let begun = tokio::time::Instant::now();
    let answer = client(&play).query(SHARD, Query::Summary, Duration::from_secs(5)).await;
    assert!(
        matches!(answer, Err(PlaneError::Unavailable { shard: SHARD, .. })),
        "{answer:?}"
    );
    assert_eq!(begun.elapsed().as_secs(), 5);
    let busy = Act::Say(ShardFault::Busy);
    let play = Play::new([busy.clone(), busy.clone(), busy]);
    assert_eq!(propose(&client(&play), 1).await, Err(PlaneError::Busy { shard: SHARD }));
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    play.script(NODES[0], [Act::Say(ShardFault::Busy)]);
    play.script(NODES[1], [Act::Say(ShardFault::Busy)]);
    assert_eq!(propose(&client(&play), 1).await, version(1));
}

#[tokio::test(start_paused = true)]
async fn what_waits_for_one_shard_travels_together_and_each_gets_its_own_reply() {
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    let client = client(&play);
    propose(&client, 1).await.unwrap().unwrap();
    let permits = play.gate.forget_permits(Semaphore::MAX_PERMITS);
    let proposals = (100..400_u64).map(|id| {
        let client = client.clone();
        tokio::spawn(async move { (id, propose(&client, id.into()).await) })
    });
    let proposals: Vec<_> = proposals.collect();
    tokio::time::sleep(Duration::from_millis(10)).await;
    play.gate.add_permits(permits);
    for proposal in proposals {
        let (id, answer) = proposal.await.unwrap();
        assert_eq!(answer, version(id));
    }
    let batches = play.batches.lock().clone();
    assert_eq!(batches.iter().sum::<usize>(), 301);
    assert!(batches.len() < 12, "{batches:?}");
}

fn new_data() -> Command {
    Command::CreateBucket {
        project: "p".into(),
        name: "b".into(),
        global: false,
        key_shards: 1,
    }
}

fn delete_from(bucket: BucketId) -> Command {
    Command::DeleteObject {
        bucket,
        key: b"key".to_vec(),
        version: VersionSelector::Latest,
        condition: Condition::Always,
        owner: "p".into(),
    }
}

#[tokio::test(start_paused = true)]
async fn without_room_new_data_is_refused_at_once_and_what_travelled_with_it_is_done() {
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    let client = client(&play);
    propose(&client, 1).await.unwrap().unwrap();
    *play.habits.lock() = [Act::Full, Act::Full, Act::Full];
    let permits = play.gate.forget_permits(Semaphore::MAX_PERMITS);
    let begun = tokio::time::Instant::now();
    let proposals = (100..300_u64).map(|id| {
        let client = client.clone();
        let command = match id % 4 {
            0 => command(),
            1 => new_data(),
            2 => delete_from(BucketId(1)),
            _ => delete_from(VERSIONED),
        };
        tokio::spawn(async move { (id, client.propose(SHARD, RequestId(id.into()), command, LONG).await) })
    });
    let proposals: Vec<_> = proposals.collect();
    tokio::time::sleep(Duration::from_millis(10)).await;
    play.gate.add_permits(permits);
    for proposal in proposals {
        match proposal.await.unwrap() {
            (id, answer) if id % 2 == 0 => assert_eq!(answer, version(id)),
            (_, answer) => assert!(matches!(answer, Err(PlaneError::Full { .. })), "{answer:?}"),
        }
    }
    assert!(begun.elapsed() < Duration::from_secs(1), "nobody waits for room");
}

#[tokio::test(start_paused = true)]
async fn dur_3_a_command_that_may_have_been_done_before_the_disk_was_full_is_said_to_be() {
    let perhaps_done = async |first: Option<Act>| {
        let play = Play::new([Act::Full, Act::Full, Act::Full]);
        NODES.into_iter().for_each(|node| play.script(node, first.clone()));
        let answer = client(&play).propose(SHARD, RequestId(1), new_data(), LONG).await;
        match answer {
            Err(PlaneError::Full { perhaps_done, .. }) => perhaps_done,
            other => panic!("{other:?}"),
        }
    };
    assert!(!perhaps_done(None).await);
    assert!(!perhaps_done(Some(Act::Refuse)).await, "no call has arrived");
    assert!(perhaps_done(Some(Act::Swallow)).await);
    assert!(
        perhaps_done(Some(not_leader(None))).await,
        "a part of a call may be done"
    );
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_gives_up_before_sending_is_not_sent() {
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    let client = client(&play);
    let permits = play.gate.forget_permits(Semaphore::MAX_PERMITS);
    let mut calls = tokio::task::JoinSet::new();
    // More than travel at once.
    for id in 0..64 {
        let client = client.clone();
        calls.spawn(async move { propose(&client, id).await });
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let short = client
        .propose(SHARD, RequestId(77), command(), Duration::from_millis(5))
        .await;
    assert!(matches!(short, Err(PlaneError::Unavailable { .. })));
    play.gate.add_permits(permits);
    calls.join_all().await;
    assert!(!play.executed.lock().contains(&RequestId(77)));
}

#[tokio::test(start_paused = true)]
async fn a_call_ends_with_the_last_caller_that_waits_for_it() {
    let play = Play::new([Act::Refuse, Act::Refuse, Act::Refuse]);
    let client = client(&play);
    let waiting = {
        let client = client.clone();
        tokio::spawn(async move { propose(&client, 4).await })
    };
    tokio::time::sleep(Duration::from_secs(1)).await;
    waiting.abort();
    assert!(waiting.await.unwrap_err().is_cancelled());
    *play.habits.lock() = [Act::Lead, Act::Lead, Act::Lead];
    tokio::time::sleep(LONG).await;
    assert!(play.executed.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_order_waits_for_a_node_that_is_just_coming_back() {
    let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
    let client = client(&play);
    let order = AdminCall::OpenDevice { device: DeviceId(1) };
    play.script(NODES[1], [Act::Refuse, Act::Refuse]);
    let done = client.admin(NODES[1], &order, LONG).await;
    assert_eq!(done, Ok(AdminAnswer::Done("opened".to_owned())));

    *play.habits.lock() = [Act::Refuse, Act::Refuse, Act::Refuse];
    let begun = tokio::time::Instant::now();
    let refused = client.admin(NODES[1], &order, LONG).await;
    assert!(refused.unwrap_err().contains("cannot be reached"));
    assert!(begun.elapsed() < Duration::from_secs(2), "{:?}", begun.elapsed());
}

fn page(rows: Vec<WatchRow>, complete: bool, behind_ms: u64) -> WatchPage {
    WatchPage {
        restart: true,
        rows,
        next: WatchFrom::Index(5),
        complete,
        behind_ms,
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_copy_without_news_or_from_a_node_that_is_behind_is_not_used() {
    let query = Query::GetRecord {
        table: "t".into(),
        key: "k".into(),
    };
    let fresh = async |behind_ms: u64, complete: bool, age: Duration| {
        let play = Play::new([Act::Refuse, Act::Refuse, Act::Refuse]);
        play.pages.lock().push_back(page(Vec::new(), complete, behind_ms));
        let client = client(&play);
        tokio::time::sleep(age).await;
        client.query_system_copy(&query).is_some()
    };
    let moment = Duration::from_millis(1);
    assert!(fresh(0, true, Duration::from_millis(100)).await);
    assert!(fresh(0, true, STALENESS_MAX - moment).await);
    assert!(!fresh(0, true, STALENESS_MAX + moment).await);
    assert!(fresh(1500, true, Duration::from_millis(499)).await);
    assert!(!fresh(1500, true, Duration::from_millis(501)).await);
    assert!(!fresh(u64::MAX, true, moment).await);
    assert!(!fresh(0, false, moment).await);
}

/// Rings of 500 disks have half a megabyte each: the seventh policy's was on the second page.
#[tokio::test(start_paused = true)]
async fn records_are_known_however_large_the_ones_before_them_are() {
    let nodes = 11..=19_u64;
    let commands = nodes.clone().map(|node| {
        let record = NodeRecord {
            version: 1,
            node: NodeId(node),
            address: NodeAddress {
                wire: "127.0.0.1:1".into(),
                blobs: "127.0.0.1:1".into(),
            },
            devices: Vec::new(),
            commands: 0,
            removed: false,
        };
        let padding = " ".repeat(900_000);
        let command = Command::PutRecord {
            table: NODES_TABLE.into(),
            key: node.to_string(),
            expect: RecordCondition::Any,
            value: (serde_json::to_string(&record).unwrap() + &padding).into(),
        };
        let request = RequestId::new(1, node.into());
        Envelope { request, command }
    });
    let batch = Batch {
        stamp_ms: 1,
        commands: commands.collect(),
    };
    let (_, changes) = apply_batch(&MemoryRows::new(), &batch, ShardKind::System).unwrap();
    let rows = changes.into_iter().map(|change| WatchRow {
        family: change.family as u8,
        key: change.key.into(),
        value: change.value,
    });
    let play = Play::new([Act::Refuse, Act::Refuse, Act::Refuse]);
    play.pages.lock().push_back(page(rows.collect(), true, 0));
    let client = client(&play);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let known = client.book().nodes();
    assert!(nodes.into_iter().all(|node| known.contains(&NodeId(node))), "{known:?}");
}

#[tokio::test(start_paused = true)]
async fn settling_is_bounded_when_nobody_can_tell() {
    let play = Play::new([Act::Refuse, Act::Refuse, Act::Refuse]);
    let begun = tokio::time::Instant::now();
    client(&play).settle_system_copies().await;
    assert_eq!(begun.elapsed().as_millis(), STALENESS_MAX.as_millis());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    /// Whatever three nodes say: as soon as one of them decides, the command is executed exactly once.
    #[test]
    fn con_1_any_faults_end_in_one_execution(scripts in prop::collection::vec(prop::collection::vec(0_u8..6, 0..6), 3), seed in any::<u64>()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let play = Play::new([Act::Lead, Act::Lead, Act::Lead]);
            let rng = SeededRng::new(seed);
            for (node, script) in NODES.into_iter().zip(&scripts) {
                let hint = NODES[(rng.u64() % 3) as usize];
                play.script(node, script.iter().map(|act| match act {
                    0 => not_leader(Some(hint)),
                    1 => not_leader(None),
                    2 => Act::Garbage,
                    3 => Act::Refuse,
                    4 => Act::Swallow,
                    _ => Act::Say(ShardFault::Unavailable("electing".into())),
                }));
            }
            let answer = client(&play).propose(SHARD, RequestId(3), command(), Duration::from_secs(60)).await;
            prop_assert_eq!(answer, version(3));
            prop_assert_eq!(&*play.executed.lock(), &[RequestId(3)]);
            Ok(())
        })?;
    }
}
