//! Tracks the calls that are waiting for a reply.

use std::collections::HashMap;

use compute_protocol::bounds::QUESTIONS_MAX;
use compute_protocol::{Answer, Question, Reply};
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Too many calls to the host are waiting.
pub(super) struct Busy;

struct Waiting {
    question: Question,
    caller: oneshot::Sender<Reply>,
}

/// By host, so that no host can reply for another.
#[derive(Default)]
pub(crate) struct Calls(Mutex<HashMap<String, Vec<Waiting>>>);

impl Calls {
    /// Registers a call, lets `send` send it, and waits.
    pub(super) async fn make(&self, host: &str, question: Question, send: impl FnOnce()) -> Result<Reply, Busy> {
        let (caller, reply) = oneshot::channel();
        {
            let mut hosts = self.0.lock();
            let calls = hosts.entry(host.to_owned()).or_default();
            calls.retain(|call| !call.caller.is_closed());
            if calls.len() >= QUESTIONS_MAX {
                return Err(Busy);
            }
            calls.push(Waiting { question, caller });
        }
        send();
        reply.await.map_err(|_| Busy)
    }

    pub(crate) fn waiting(&self, host: &str) -> Vec<Question> {
        let hosts = self.0.lock();
        let calls = hosts.get(host).into_iter().flatten();
        calls
            .filter(|call| !call.caller.is_closed())
            .map(|call| call.question)
            .collect()
    }

    /// A late or repeated reply is dropped.
    pub(crate) fn complete(&self, host: &str, answer: Answer) {
        if let Some(calls) = self.0.lock().get_mut(host)
            && let Some(at) = calls.iter().position(|call| call.question.id == answer.question)
        {
            let _gone = calls.remove(at).caller.send(answer.reply);
        }
    }
}
