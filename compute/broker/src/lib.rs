//! RabbitMQ between the compute service and its agents.
//!
//! Knows: the exchanges, queues and messages. Must not know: records, VMs, HTTP.
//!
//! ```text
//! process --call, cast--> halo.hosts   (topic, key host.NAME) --> halo.host.NAME    --> agent
//! process --fanout------> halo.fanout  (fanout)               --> every halo.host.* --> agent
//! agent   --reply-------> halo.replies (direct, key reply_to) --> halo.process.ID   --> process
//! ```
//! A body is a [`Message`] to a host, an [`Answer`] from one. The rules of
//! [`compute_protocol`] for new fields and kinds apply.
//!
//! The service declares everything, so a host needs only two permissions: to read its queue and to write to `halo.replies`.

use compute_protocol::{Answer, Question};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub use amqp::{Broker, Delivery, Event, Frames, Settings};

const _: () = assert!(compute_protocol::bounds::ANSWER_BYTES_MAX == amqp::BODY_BYTES_MAX);

/// The feature of a host whose agent is configured for a broker.
pub const FEATURE: &str = "queue=rabbitmq";
/// The broker user of all compute processes.
pub const SERVICE_USER: &str = "halo-compute";
const HOST_USER_PREFIX: &str = "halo-host-";
const HOSTS: &str = "halo.hosts";
const FANOUT: &str = "halo.fanout";
const REPLIES: &str = "halo.replies";
/// The broker refuses to declare a queue again with other values, so changing them needs new queue names.
const QUEUE_LIMITS: [(&str, i32); 4] = [
    ("x-message-ttl", 10_000),
    ("x-max-length", 1024),
    ("x-max-length-bytes", 16 << 20),
    ("x-expires", 3_600_000),
];

/// A message to a host. None changes a VM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Message {
    /// Expects a reply.
    Call {
        /// The request.
        question: Question,
        /// The calling process.
        reply_to: Uuid,
    },
    /// The host's desired state changed.
    Wake {
        /// Its new revision.
        revision: u64,
    },
    /// Poll now.
    Refresh,
    /// A message of a later release.
    #[serde(other)]
    Other,
}

/// The broker user of a host.
#[must_use]
pub fn host_user(host: &str) -> String {
    format!("{HOST_USER_PREFIX}{host}")
}

fn host_queue(host: &str) -> String {
    format!("halo.host.{host}")
}

fn host_key(host: &str) -> String {
    format!("host.{host}")
}

/// Declares the exchanges and receives replies. `queue` is new for each connection, as the broker may still hold the last.
pub fn listen_as_process(process: Uuid, queue: Uuid) -> Frames {
    let queue = format!("halo.process.{queue}");
    Frames::default()
        .exchange(HOSTS, "topic")
        .exchange(FANOUT, "fanout")
        .exchange(REPLIES, "direct")
        .queue(&queue, amqp::EXCLUSIVE, &QUEUE_LIMITS)
        .bind(&queue, REPLIES, &process.to_string())
        .consume(&queue)
}

/// Declares a host's queue.
pub fn declare_host(frames: Frames, host: &str) -> Frames {
    let queue = host_queue(host);
    frames
        .queue(&queue, amqp::DURABLE, &QUEUE_LIMITS)
        .bind(&queue, HOSTS, &host_key(host))
        .bind(&queue, FANOUT, "")
}

/// Receives a host's messages.
pub fn listen_as_host(host: &str) -> Frames {
    Frames::default().consume(&host_queue(host))
}

/// Sends to one host.
pub fn to_host(host: &str, message: Message) -> Frames {
    Frames::publish(HOSTS, &host_key(host), SERVICE_USER, &message)
}

/// Sends to all hosts.
pub fn to_all(message: Message) -> Frames {
    Frames::publish(FANOUT, "", SERVICE_USER, &message)
}

/// Replies to a call.
pub fn reply(host: &str, reply_to: Uuid, answer: &Answer) -> Frames {
    Frames::publish(REPLIES, &reply_to.to_string(), &host_user(host), answer)
}

/// The message, if the service sent it.
#[must_use]
pub fn message_in(delivery: &Delivery) -> Option<Message> {
    (delivery.user == SERVICE_USER).then(|| serde_json::from_slice(&delivery.body).ok())?
}

/// The reply, and the host that sent it.
#[must_use]
pub fn reply_in(delivery: &Delivery) -> Option<(&str, Answer)> {
    Some((
        delivery.user.strip_prefix(HOST_USER_PREFIX)?,
        serde_json::from_slice(&delivery.body).ok()?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_service_sends_to_hosts() {
        let from = |user: &str| {
            let (user, body) = (user.to_owned(), br#"{"kind":"refresh"}"#.to_vec());
            message_in(&Delivery { user, body })
        };
        assert_eq!(
            [from("halo-host-b"), from(SERVICE_USER)],
            [None, Some(Message::Refresh)]
        );
    }
}
