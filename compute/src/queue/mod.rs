//! The message queue from this process to the agents: `call`, `cast` and `fanout`.
//!
//! The agents' long polls are always available. RabbitMQ, if configured, also reaches an agent whose poll another process holds.
//! No message carries desired state, so a lost, duplicated or late message only causes a delay.

mod calls;
mod long_polls;
mod rabbitmq;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use compute_protocol::{Poll, Question, QuestionKind, Reply};
use futures::future::BoxFuture;
use ledger::Ledger;
use openstack::Refusal;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::Compute;
use calls::Busy;
use long_polls::LongPolls;
use rabbitmq::RabbitMq;

const REPLY_WITHIN: Duration = Duration::from_secs(10);
/// A call that has no reply from the broker by then is repeated over the long poll.
const FALL_BACK_AFTER: Duration = Duration::from_secs(2);

/// A way to reach agents. It may lose, repeat and delay messages.
trait Transport: Sync {
    /// Its label in metrics.
    fn name(&self) -> &'static str;
    /// Sends a request to one host, and waits for the reply until dropped.
    fn call<'a>(&'a self, host: &'a str, question: Question) -> BoxFuture<'a, Result<Reply, Busy>>;
    /// Makes one host fetch this revision of its desired state.
    fn cast(&self, host: &str, revision: u64);
    /// Makes every agent poll again, which renews its list of compute processes and its statistics.
    fn fanout(&self);
}

#[derive(Default)]
pub(crate) struct Queue {
    pub(crate) polls: LongPolls,
    rabbitmq: OnceLock<RabbitMq>,
}

impl Queue {
    /// A queue that casts to the hosts that each commit concerns.
    pub(crate) fn following(ledger: &Ledger) -> Arc<Self> {
        let queue = Arc::new(Self::default());
        let sender = queue.clone();
        ledger.on_touch(move |name, revision| {
            if let Some(Ok(host)) = name.strip_prefix(crate::rows::names::NEWS).map(str::from_utf8) {
                sender.cast(host, revision);
            }
        });
        queue
    }

    /// Notes whether a host's agent uses the broker.
    pub(crate) fn polled(&self, host: &str, poll: &Poll) {
        if let Some(rabbitmq) = self.rabbitmq.get() {
            rabbitmq.register(host, poll.features.iter().any(|feature| feature == broker::FEATURE));
        }
    }

    fn connected(&self) -> Option<&RabbitMq> {
        self.rabbitmq.get().filter(|rabbitmq| rabbitmq.is_connected())
    }

    fn transports(&self) -> impl Iterator<Item = &dyn Transport> {
        let rabbitmq = self.connected().map(|rabbitmq| rabbitmq as &dyn Transport);
        rabbitmq.into_iter().chain([&self.polls as &dyn Transport])
    }

    fn cast(&self, host: &str, revision: u64) {
        for transport in self.transports() {
            count(transport, "cast");
            transport.cast(host, revision);
        }
    }

    /// See [`Transport::fanout`].
    pub(crate) fn fanout(&self) {
        for transport in self.transports() {
            count(transport, "fanout");
            transport.fanout();
        }
    }

    async fn call(&self, host: &str, question: Question) -> Result<Reply, Busy> {
        let by_poll = call_over(&self.polls, host, question);
        let rabbitmq = self
            .connected()
            .filter(|rabbitmq| question.ask.is_read_only() && rabbitmq.serves(host));
        let Some(rabbitmq) = rabbitmq else {
            return by_poll.await;
        };
        tokio::select! {
            reply = call_over(rabbitmq, host, question) => reply,
            reply = async { sleep(FALL_BACK_AFTER).await; by_poll.await } => reply,
        }
    }
}

async fn call_over(transport: &dyn Transport, host: &str, question: Question) -> Result<Reply, Busy> {
    count(transport, "call");
    transport
        .call(host, question)
        .await
        .inspect(|_| count(transport, "reply"))
}

fn count(transport: &dyn Transport, kind: &'static str) {
    metrics::counter!("halo_compute_queue_messages_total", "transport" => transport.name(), "kind" => kind)
        .increment(1);
}

impl Compute {
    /// Asks a host about a server. The caller handles [`Reply::Refused`].
    pub(crate) async fn call(&self, host: &str, server: Uuid, ask: QuestionKind) -> Result<Reply, Refusal> {
        self.call_within(REPLY_WITHIN, host, server, ask).await
    }

    pub(crate) async fn call_within(
        &self,
        longest: Duration,
        host: &str,
        server: Uuid,
        ask: QuestionKind,
    ) -> Result<Reply, Refusal> {
        let silent = || Refusal::Conflict(format!("The host of instance {server} is not responding; try again."));
        if !self.contacts.lives(host) {
            return Err(silent());
        }
        let question = Question {
            id: self.ledger.new_id(),
            machine: server,
            ask,
        };
        match timeout(longest, self.queue.call(host, question)).await {
            Ok(Ok(Reply::Other)) | Err(_) => Err(silent()),
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(Busy)) => Err(Refusal::Unavailable),
        }
    }

    /// Uses RabbitMQ until the future is dropped. Call it once, before agents are served.
    pub fn connect(&self, broker: broker::Broker) -> BoxFuture<'static, ()> {
        let (rabbitmq, mut outgoing) = RabbitMq::new(self.ledger.new_id());
        self.queue.rabbitmq.get_or_init(|| rabbitmq);
        let (queue, ledger) = (self.queue.clone(), self.ledger.clone());
        Box::pin(async move {
            if let Some(rabbitmq) = queue.rabbitmq.get() {
                let listen = || rabbitmq.declarations(ledger.new_id());
                loop {
                    let connection = broker.run(broker::SERVICE_USER, listen, &mut outgoing, |event| {
                        rabbitmq.handle(event)
                    });
                    tasks::attempt("RabbitMQ connection".into(), connection).await;
                }
            }
        })
    }
}
