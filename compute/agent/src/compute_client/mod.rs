//! The agent's client for the compute service. It uses HTTP/1.1, over connections that the agent opens.

mod processes;
mod transport;
mod tunnel;

use bytes::Bytes;
use compute_protocol::bounds::{REPORT_BYTES_MAX, STATE_BYTES_MAX};
use compute_protocol::{
    ANSWER_PATH, Answer, POLL_PATH, POLL_WAIT_SECONDS, Poll, REPORT_PATH, Report, State, Verdict, plan,
};
use http_body_util::{BodyExt, Limited};
use hyper::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

pub(crate) use processes::Processes;
pub use transport::{IDLE_MAX, Transport};

/// How long a poll may take in all.
const POLL_MAX: Duration = Duration::from_secs(POLL_WAIT_SECONDS + 20);
/// How long a report may take: records change for it.
const REPORT_MAX: Duration = Duration::from_secs(30);

/// The compute service, as this host sees it.
#[derive(Clone)]
pub struct ComputeClient {
    transport: Transport,
    pub(crate) authorization: String,
    pub(crate) processes: watch::Sender<Processes>,
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// Try again, perhaps elsewhere.
    #[error("the request to {url} failed: {why}")]
    Unreachable {
        /// What was asked.
        url: String,
        /// What happened instead.
        why: String,
    },
    /// It does not know this host's name and key.
    #[error("{0} refuses this host's key")]
    Unknown(String),
    /// It lacks the endpoint.
    #[error("{0} returned 404 Not Found")]
    NotFound(String),
}

impl ComputeClient {
    /// Speaks as `host` with its key to the processes at `processes`.
    #[must_use]
    pub fn new(transport: Transport, host: &str, key: &str, processes: Vec<String>) -> Self {
        Self {
            processes: watch::Sender::new(Processes::new(&processes, transport.has_ca())),
            transport,
            authorization: format!("Bearer {host}:{key}"),
        }
    }

    /// Tells one process what is applied, and waits for a new network plan.
    pub(crate) async fn plan(&self, process: &str, request: &plan::Request) -> Result<plan::Response, ClientError> {
        self.ask(process, plan::PATH, request, POLL_MAX, plan::RESPONSE_BYTES_MAX)
            .await
    }

    /// Asks one process what is wanted, and waits for news.
    ///
    /// # Errors
    /// When it does not answer.
    pub async fn poll(&self, process: &str, poll: &Poll, may_wait: bool) -> Result<State, ClientError> {
        let at_once = format!("{POLL_PATH}?{}", compute_protocol::NO_WAIT);
        let path = if may_wait { POLL_PATH } else { &at_once };
        self.ask(process, path, poll, POLL_MAX, STATE_BYTES_MAX).await
    }

    /// Reports to the first process that answers.
    ///
    /// # Errors
    /// When none does. Then it is not known whether the report arrived.
    pub async fn report(&self, report: &Report) -> Result<Verdict, ClientError> {
        let mut last = None;
        let processes = self.processes.borrow().distinct();
        for process in &processes {
            match self
                .ask(process, REPORT_PATH, report, REPORT_MAX, REPORT_BYTES_MAX)
                .await
            {
                Err(error) => last = Some(error),
                answered => return answered,
            }
        }
        Err(last.expect("the configuration names a process"))
    }

    /// Answers a question of one process.
    ///
    /// # Errors
    /// When it does not take the answer.
    pub async fn answer(&self, process: &str, answer: &Answer) -> Result<(), ClientError> {
        let sent = self.send(process, ANSWER_PATH, answer, REPORT_BYTES_MAX);
        within(process, REPORT_MAX, sent).await.map(|_| ())
    }

    async fn ask<Q: Serialize, A: DeserializeOwned>(
        &self,
        process: &str,
        path: &str,
        question: &Q,
        longest: Duration,
        bytes_max: usize,
    ) -> Result<A, ClientError> {
        let body = within(process, longest, self.send(process, path, question, bytes_max)).await?;
        serde_json::from_slice(&body).map_err(|error| unreachable(process, format!("invalid response: {error}")))
    }

    async fn send<Q: Serialize>(
        &self,
        process: &str,
        path: &str,
        question: &Q,
        bytes_max: usize,
    ) -> Result<Bytes, ClientError> {
        let url = format!("{process}{path}");
        let body = serde_json::to_vec(question).map_err(|error| unreachable(process, error.to_string()))?;
        let headers = [
            ("authorization", self.authorization.as_str()),
            ("content-type", "application/json"),
        ];
        let answer = self.transport.post(&url, &headers, body.into()).await;
        let answer = answer.map_err(|error| unreachable(process, error.to_string()))?;
        let status = answer.status();
        let body = Limited::new(answer.into_body(), bytes_max).collect().await;
        let body = body
            .map_err(|error| unreachable(process, error.to_string()))?
            .to_bytes();
        match status {
            StatusCode::OK | StatusCode::NO_CONTENT => Ok(body),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(ClientError::Unknown(process.to_owned())),
            StatusCode::NOT_FOUND => Err(ClientError::NotFound(url)),
            status => Err(unreachable(process, format!("it returned {status}"))),
        }
    }
}

async fn within<T>(
    process: &str,
    longest: Duration,
    work: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let late = |_| unreachable(process, format!("no response within {} s", longest.as_secs()));
    timeout(longest, work).await.map_err(late)?
}

fn unreachable(process: &str, why: String) -> ClientError {
    ClientError::Unreachable {
        url: process.to_owned(),
        why,
    }
}
