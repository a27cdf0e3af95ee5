//! Delivers the queues of replicas and events. Every proxy looks for queues that have work and no worker, and takes some.

mod any_s3;
mod events;
mod halo;
mod replicas;
mod window;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use ledger::LeaseWatch;
use proxy::rules::endpoints::{Endpoint, EndpointKind};
use store::ShardId;
use store::queues::{Destination, Queue};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::events::Target;
use self::worker::Worker;
use crate::client::S3;
use crate::{Error, Transfer};

const POLL: Duration = Duration::from_millis(400);
/// An unavailable shard must not delay the queues of the others for long.
const POLL_DEADLINE: Duration = Duration::from_secs(1);
const LEASE: Duration = Duration::from_secs(6);
/// How often all queues are read, for the metrics and for [`IDLE_CHECK`].
const SURVEY: Duration = Duration::from_secs(5);
/// A remote is asked this often although nothing waits, to notice that it is down or was restored.
const IDLE_CHECK: Duration = Duration::from_secs(20);
/// For each endpoint, so that one that is down delays no other.
const WORKERS_MAX: usize = 64;
const REQUESTS_MAX: usize = 64;

/// This process's way to one endpoint.
struct Link {
    endpoint: Option<Endpoint>,
    client: Result<Client, Error>,
    workers: Arc<Semaphore>,
    requests: Semaphore,
}

enum Client {
    Halo(S3),
    Plain(S3),
    Target(Target),
}

impl Transfer {
    /// Runs until it is dropped.
    pub fn deliver(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (mut leases, mut idle) = (LeaseWatch::new(LEASE), LeaseWatch::new(IDLE_CHECK));
            let (mut links, mut workers) = (BTreeMap::<String, Arc<Link>>::new(), JoinSet::new());
            let (mut survey_at, mut gauges) = (Instant::now(), Gauges::default());
            loop {
                sleep(POLL).await;
                while let Some(ended) = workers.try_join_next() {
                    ended.expect("the task runner reports a worker's panic");
                }
                let Ok(endpoints) = self.endpoints().await else {
                    continue;
                };
                links.retain(|name, link| {
                    Arc::strong_count(link) > 1 && link.endpoint.as_ref() == endpoints.0.get(name)
                });
                if endpoints.0.values().all(|endpoint| endpoint.projects.is_empty()) && gauges.0.is_empty() {
                    continue;
                }
                let (now, is_survey) = (Instant::now(), Instant::now() >= survey_at);
                let mut queues = self.available_queues(!is_survey).await;
                if is_survey {
                    gauges.set(&queues, self.ledger.now_ms());
                    idle.end_round();
                    survey_at = now + SURVEY;
                }
                queues.sort_by_cached_key(|_| self.ledger.rng.u64());
                for (shard, queue) in queues {
                    let (state, name) = (&queue.state, queue.destination.name());
                    let is_due = match queue.destination {
                        _ if state.has_work() => {
                            state.worker.is_none() || leases.has_expired(queue.id, state.lease, now)
                        }
                        Destination::Remote { .. } => idle.has_expired(queue.id, state.lease, now) || state.lease == 0,
                        Destination::Target(_) => false,
                    };
                    if is_due {
                        let link = links
                            .entry(name.to_owned())
                            .or_insert_with(|| self.link(name, endpoints.0.get(name)));
                        if let Ok(permit) = link.workers.clone().try_acquire_owned() {
                            workers.spawn(
                                Worker {
                                    transfer: self.clone(),
                                    link: link.clone(),
                                    shard,
                                    queue,
                                }
                                .run(permit),
                            );
                        }
                    }
                }
                leases.end_round();
            }
        })
    }

    async fn available_queues(&self, with_work: bool) -> Vec<(ShardId, Queue)> {
        let mut cx = self.context("");
        cx.deadline = POLL_DEADLINE;
        let shards = self.store.queues(&cx, with_work).await.into_iter();
        shards
            .flat_map(|(shard, queues)| queues.into_iter().flatten().map(move |queue| (shard, queue)))
            .collect()
    }

    fn link(&self, name: &str, endpoint: Option<&Endpoint>) -> Arc<Link> {
        let client = |endpoint: &Endpoint| match endpoint.kind {
            EndpointKind::Halo => S3::new(self, name, endpoint).map(Client::Halo),
            EndpointKind::S3 => S3::new(self, name, endpoint).map(Client::Plain),
            EndpointKind::Webhook | EndpointKind::Amqp => Target::new(self, name, endpoint).map(Client::Target),
        };
        Arc::new(Link {
            endpoint: endpoint.cloned(),
            client: endpoint
                .ok_or_else(|| Error::Invalid(format!("there is no remote or target {name:?}")))
                .and_then(client),
            workers: Arc::new(Semaphore::new(WORKERS_MAX)),
            requests: Semaphore::new(REQUESTS_MAX),
        })
    }

    /// Sends AWS's test event to a target.
    ///
    /// # Errors
    /// If the target does not take it.
    pub async fn test_target(&self, name: &str) -> Result<(), Error> {
        match &self.link(name, self.endpoints().await?.0.get(name)).client {
            Ok(Client::Target(target)) => target.send(events::test_document(self.ledger.now_ms())).await,
            Ok(_) => Err(Error::Invalid(format!("{name} is a remote, and takes no events"))),
            Err(error) => Err(error.clone()),
        }
    }
}

/// By endpoint: waiting entries, the age of the oldest, failed versions and dropped events.
#[derive(Default)]
struct Gauges(BTreeMap<String, [u64; 4]>);

impl Gauges {
    fn set(&mut self, queues: &[(ShardId, Queue)], now_ms: u64) {
        self.0.values_mut().for_each(|values| *values = [0; 4]);
        for (_, Queue { destination, state, .. }) in queues {
            let [waiting, lag, failed, dropped] = self.0.entry(destination.name().to_owned()).or_default();
            *waiting += state.waiting;
            *lag = state.lag_s(now_ms).max(*lag);
            *failed += state.failed;
            *dropped += state.dropped;
        }
        for (name, [waiting, lag, failed, dropped]) in &self.0 {
            metrics::gauge!("halo_delivery_backlog", "endpoint" => name.clone()).set(*waiting as f64);
            metrics::gauge!("halo_delivery_lag_seconds", "endpoint" => name.clone()).set(*lag as f64);
            metrics::gauge!("halo_replicas_failed", "endpoint" => name.clone()).set(*failed as f64);
            metrics::gauge!("halo_events_dropped", "endpoint" => name.clone()).set(*dropped as f64);
        }
        self.0
            .retain(|name, _| queues.iter().any(|(_, queue)| queue.destination.name() == name));
    }
}
