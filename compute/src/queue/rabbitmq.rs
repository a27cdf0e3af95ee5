//! The RabbitMQ transport. The crate `broker` documents its exchanges and queues.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use broker::{Event, Frames, Message};
use compute_protocol::{Question, Reply};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;
use uuid::Uuid;

use super::Transport;
use super::calls::{Busy, Calls};

const OUTGOING_MAX: usize = 4096;
/// A host's queue is declared again this often, in case it was deleted.
const DECLARE_EVERY: Duration = Duration::from_secs(60);

pub(super) struct RabbitMq {
    process: Uuid,
    pub(super) calls: Calls,
    outgoing: mpsc::Sender<Frames>,
    connected: AtomicBool,
    /// The hosts that use the broker, and when their queues were declared.
    hosts: Mutex<HashMap<String, Instant>>,
}

impl RabbitMq {
    pub(super) fn new(process: Uuid) -> (Self, mpsc::Receiver<Frames>) {
        let (outgoing, receiver) = mpsc::channel(OUTGOING_MAX);
        let rabbitmq = Self {
            process,
            calls: Calls::default(),
            outgoing,
            connected: AtomicBool::new(false),
            hosts: Mutex::default(),
        };
        (rabbitmq, receiver)
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connected.load(Ordering::Relaxed)
    }

    pub(super) fn serves(&self, host: &str) -> bool {
        self.hosts.lock().contains_key(host)
    }

    pub(super) fn register(&self, host: &str, uses_broker: bool) {
        let mut hosts = self.hosts.lock();
        if !uses_broker {
            hosts.remove(host);
        } else if hosts
            .get(host)
            .is_none_or(|declared| declared.elapsed() >= DECLARE_EVERY)
        {
            hosts.insert(host.to_owned(), Instant::now());
            self.send(broker::declare_host(Frames::default(), host));
        }
    }

    /// What a new connection starts with: the broker may have lost everything.
    pub(super) fn declarations(&self, queue: Uuid) -> Frames {
        let own = broker::listen_as_process(self.process, queue);
        self.hosts
            .lock()
            .keys()
            .fold(own, |frames, host| broker::declare_host(frames, host))
    }

    pub(super) fn handle(&self, event: Event) {
        match event {
            Event::Connected(connected) => {
                self.connected.store(connected, Ordering::Relaxed);
                metrics::gauge!("halo_compute_broker_connected").set(u8::from(connected));
                // It stands in for the casts and fanouts that could not be sent.
                if connected {
                    super::count(self, "fanout");
                    self.fanout();
                }
            }
            Event::Delivery(delivery) => {
                if let Some((host, answer)) = broker::reply_in(&delivery) {
                    self.calls.complete(host, answer);
                }
            }
        }
    }

    /// A stalled broker must not hold up a request.
    fn send(&self, frames: Frames) {
        let _lost = self.outgoing.try_send(frames);
    }
}

impl Transport for RabbitMq {
    fn name(&self) -> &'static str {
        "rabbitmq"
    }

    fn call<'a>(&'a self, host: &'a str, question: Question) -> BoxFuture<'a, Result<Reply, Busy>> {
        let frames = broker::to_host(
            host,
            Message::Call {
                question,
                reply_to: self.process,
            },
        );
        Box::pin(self.calls.make(host, question, || self.send(frames)))
    }

    fn cast(&self, host: &str, revision: u64) {
        self.send(broker::to_host(host, Message::Wake { revision }));
    }

    fn fanout(&self) {
        self.send(broker::to_all(Message::Refresh));
    }
}
