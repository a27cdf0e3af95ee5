//! Handles messages from RabbitMQ. They can trigger an early poll or a read; desired state arrives only over HTTPS.

use std::sync::Arc;

use broker::{Broker, Event, Frames, Message};
use compute_protocol::Answer;
use compute_protocol::bounds::QUESTIONS_MAX;
use tokio::sync::mpsc;

use super::Agent;
use super::questions::reply;

impl Agent {
    /// Reads this host's queue until dropped.
    pub async fn listen(self: Arc<Self>, broker: Broker, host: String) {
        let (replies, mut outgoing) = mpsc::channel(QUESTIONS_MAX);
        let handle = |event| {
            if let Event::Delivery(delivery) = event
                && let Some(message) = broker::message_in(&delivery)
            {
                self.receive(message, &host, &replies);
            }
        };
        broker
            .run(
                &broker::host_user(&host),
                || broker::listen_as_host(&host),
                &mut outgoing,
                handle,
            )
            .await;
    }

    pub(super) fn receive(self: &Arc<Self>, message: Message, host: &str, replies: &mpsc::Sender<Frames>) {
        tracing::debug!(received = ?message, "a message from RabbitMQ");
        match message {
            Message::Wake { revision } => self.announced.send_modify(|announced| *announced = revision),
            Message::Refresh => self.announced.send_modify(|announced| *announced = u64::MAX),
            Message::Call { question, reply_to } if question.ask.is_read_only() => {
                // The service repeats a dropped call over the long poll.
                let Ok(slot) = replies.clone().try_reserve_owned() else {
                    return;
                };
                let (agent, host) = (Arc::clone(self), host.to_owned());
                tokio::spawn(async move {
                    let answer = Answer {
                        question: question.id,
                        reply: reply(&agent, question).await,
                    };
                    slot.send(broker::reply(&host, reply_to, &answer));
                });
            }
            Message::Call { .. } | Message::Other => {}
        }
    }
}
