//! The long poll to one compute process, and the replies to the calls that it delivers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use compute_protocol::bounds::QUESTIONS_MAX;
use compute_protocol::{Answer, Poll, Question, State};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::Agent;
use super::questions::reply;

/// How long to wait for a process that does not answer, the first time and at most.
pub(super) const AGAIN_AFTER: Duration = Duration::from_millis(250);
pub(super) const AGAIN_AFTER_MAX: Duration = Duration::from_secs(5);
/// A process that answers at once without news is not asked more often.
pub(super) const IDLE_POLL_MIN: Duration = Duration::from_secs(1);
/// The response to a held poll is often on its way when the broker announces the same change.
const ANNOUNCEMENT_GRACE: Duration = Duration::from_millis(250);

/// Asks one process for ever.
pub(super) async fn poll(agent: Arc<Agent>, process: String) {
    let mut heard: VecDeque<Uuid> = VecDeque::new();
    let mut revision = 0;
    let mut pause = AGAIN_AFTER;
    let mut reached = true;
    let mut is_announced = false;
    loop {
        let may_wait = !std::mem::take(&mut is_announced);
        let (machines, unknown) = agent.observed();
        let question = Poll {
            agent: agent.host.agent,
            revision,
            room: agent.host.room,
            features: agent.host.features.clone(),
            machines,
            unknown,
            statistics: Some(agent.statistics()),
            heard: heard.iter().copied().collect(),
        };
        let begun = Instant::now();
        let state = tokio::select! {
            state = agent.host.client.poll(&process, &question, may_wait) => state,
            () = announcement(&agent, revision), if may_wait => {
                is_announced = true;
                continue;
            }
            () = agent.host.poll_anew.notified() => {
                revision = 0;
                continue;
            }
        };
        match state {
            Ok(state) => {
                if !reached {
                    tracing::info!(process, "the compute service is reachable again");
                }
                (reached, pause) = (true, AGAIN_AFTER);
                let news = state.revision != revision || !state.questions.is_empty();
                revision = state.revision;
                take(&agent, &process, &state, &mut heard);
                if !news && may_wait {
                    sleep(IDLE_POLL_MIN.saturating_sub(begun.elapsed())).await;
                }
            }
            Err(error) => {
                // Once: it may be away for long, and machines go on meanwhile.
                if reached {
                    tracing::warn!(%error, "VMs keep their current state until the compute service is reachable");
                }
                reached = false;
                agent
                    .host
                    .client
                    .processes
                    .send_if_modified(|known| known.failed(&process));
                agent.legacy().polled(&process, None);
                sleep(pause).await;
                pause = (pause * 2).min(AGAIN_AFTER_MAX);
            }
        }
    }
}

/// Waits until the broker announces something newer than `revision`.
async fn announcement(agent: &Agent, revision: u64) {
    let mut announced = agent.announced.subscribe();
    while announced.changed().await.is_ok() && *announced.borrow() <= revision {}
    sleep(ANNOUNCEMENT_GRACE).await;
}

fn take(agent: &Arc<Agent>, process: &str, state: &State, heard: &mut VecDeque<Uuid>) {
    agent.take(state);
    let processes = &agent.host.client.processes;
    processes.send_if_modified(|known| known.announced(process, &state.processes));
    agent.legacy().polled(process, Some(state));
    agent.derive_plan();
    for question in &state.questions {
        if !heard.contains(&question.id) {
            heard.push_back(question.id);
            tokio::spawn(answer(Arc::clone(agent), process.to_owned(), *question));
        }
    }
    while heard.len() > QUESTIONS_MAX {
        heard.pop_front();
    }
}

/// Answers once. Whoever asked has a deadline, and asks again if he still wants to know.
async fn answer(agent: Arc<Agent>, process: String, question: Question) {
    let answer = Answer {
        question: question.id,
        reply: reply(&agent, question).await,
    };
    if let Err(error) = agent.host.client.answer(&process, &answer).await {
        tracing::warn!(%error, "could not send a response to the compute service");
    }
}
