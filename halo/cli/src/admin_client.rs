//! A client of a running cluster's admin API. It tries each known endpoint until one responds.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, Request, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use url::Url;

use super::listener::{Holder, NodePort};
use crate::connection::{Answer, Connection, Keep, TargetError, server_of};
use crate::payload::Payload;
use crate::secret::Secret;

/// How long one endpoint may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(30);
/// How long an endpoint may take to show that it runs, where there is another one to ask.
const ALIVE_MAX: Duration = Duration::from_secs(3);
/// How often a patient client repeats a read, and the pause before each time.
const REPEATS_MAX: u32 = 30;
const REPEAT_PAUSE: Duration = Duration::from_secs(1);

/// A client of the admin API.
#[derive(Clone, Debug)]
pub struct AdminClient {
    endpoints: Vec<Endpoint>,
    token: Secret,
    /// What to do when nobody answers.
    advice: &'static str,
    repeats: u32,
}

/// Where a process takes administration.
#[derive(Clone, Debug)]
struct Endpoint {
    url: Url,
    /// Of a node of this machine.
    port: Option<NodePort>,
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    /// Nobody answered: the cluster does not run, or the endpoint is wrong.
    #[error("the cluster is unreachable ({tried}); is it running? {advice}")]
    NotReachable { tried: String, advice: &'static str },
    /// The endpoint is not a URL.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// Another file was taken for that of the token.
    #[error("the token file is invalid: a token is one line of text")]
    NoToken,
    /// The node is down, and somebody else has opened its port.
    #[error(
        "the program that listens on {0} runs as a user who does not own the node's files; `ss -ltnp` names it. If it is the \
         node, give its user the files with `halo cluster check --config /etc/halo/node.toml --user halo`; otherwise stop it"
    )]
    Stranger(String),
    /// The cluster refuses; the message is its own.
    #[error("{message}")]
    Refused { status: StatusCode, message: String },
    /// The answer is not of this release.
    #[error("cannot parse the response: {0}")]
    Malformed(String),
}

/// How the admin API says why it refuses.
#[derive(Clone, Debug, Serialize, serde::Deserialize)]
pub struct Refusal {
    /// A sentence for people.
    pub error: String,
}

impl AdminClient {
    /// A client for these endpoints, in the order they are tried.
    #[must_use]
    pub fn new(endpoints: Vec<Url>, token: Secret) -> Self {
        Self::of(endpoints.into_iter().map(|url| Endpoint { url, port: None }), token)
    }

    /// One for this machine's nodes, which may go down between two requests: before each, it is looked who has the port.
    #[must_use]
    pub fn of_nodes(ports: impl IntoIterator<Item = NodePort>, token: Secret) -> Self {
        let endpoint = |port: NodePort| Endpoint {
            url: port.url(),
            port: Some(port),
        };
        Self::of(ports.into_iter().map(endpoint), token)
    }

    fn of(endpoints: impl Iterator<Item = Endpoint>, token: Secret) -> Self {
        Self {
            endpoints: endpoints.collect(),
            token,
            advice: "`halo up --detach` starts the local cluster",
            repeats: 0,
        }
    }

    /// The same, with another sentence for when nobody answers.
    #[must_use]
    pub fn with_advice(self, advice: &'static str) -> Self {
        Self { advice, ..self }
    }

    /// The same, but a read is repeated while a shard is unavailable. For commands that wait while leaders move.
    #[must_use]
    pub fn patient(&self) -> Self {
        Self {
            repeats: REPEATS_MAX,
            ..self.clone()
        }
    }

    /// Reads something.
    ///
    /// # Errors
    /// [`AdminError`].
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, AdminError> {
        self.get_within(path, ANSWER_MAX).await
    }

    /// Reads something that may take long to find.
    ///
    /// # Errors
    /// [`AdminError`].
    pub async fn get_within<T: DeserializeOwned>(&self, path: &str, longest: Duration) -> Result<T, AdminError> {
        let mut repeats = self.repeats;
        loop {
            match self.call(Method::GET, path, Bytes::new(), longest).await {
                Err(AdminError::Refused {
                    status: StatusCode::SERVICE_UNAVAILABLE,
                    ..
                }) if repeats > 0 => repeats -= 1,
                response => return decode(&response?),
            }
            tokio::time::sleep(REPEAT_PAUSE).await;
        }
    }

    /// Makes or does something.
    ///
    /// # Errors
    /// [`AdminError`].
    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T, AdminError> {
        self.post_within(path, body, ANSWER_MAX).await
    }

    /// Does something that may take long.
    ///
    /// # Errors
    /// [`AdminError`].
    pub async fn post_within<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
        longest: Duration,
    ) -> Result<T, AdminError> {
        let body = serde_json::to_vec(body).expect("a request has a JSON form");
        decode(&self.call(Method::POST, path, body.into(), longest).await?)
    }

    /// Takes something away.
    ///
    /// # Errors
    /// [`AdminError`].
    pub async fn delete(&self, path: &str) -> Result<(), AdminError> {
        self.call(Method::DELETE, path, Bytes::new(), ANSWER_MAX)
            .await
            .map(drop)
    }

    /// Asks one endpoint after the other. The next one is asked only when this one gave no answer at all, so that
    /// nothing is done twice.
    async fn call(&self, method: Method, path: &str, body: Bytes, longest: Duration) -> Result<Vec<u8>, AdminError> {
        let (mut tried, mut taken) = (Vec::new(), None);
        for (number, Endpoint { url: endpoint, port }) in self.endpoints.iter().enumerate() {
            let target = server_of(endpoint, None)?;
            let request = self.request(&method, path, body.clone())?;
            match port.map_or(Holder::Trusted, NodePort::holder) {
                Holder::Trusted => {}
                Holder::Nobody => {
                    tried.push(format!("{endpoint}: nothing is listening"));
                    continue;
                }
                Holder::Stranger => {
                    taken = Some(AdminError::Stranger(target.authority().to_owned()));
                    continue;
                }
            }
            if number + 1 < self.endpoints.len() && self.hangs(endpoint).await? {
                tried.push(format!("{endpoint}: no response in {} s", ALIVE_MAX.as_secs()));
                continue;
            }
            let answer = tokio::time::timeout(longest, Connection::to(target).send(request, Keep::Everything)).await;
            match answer {
                Ok(Ok(answer)) => return accept(answer),
                Ok(Err(error)) => tried.push(format!("{endpoint}: {error}")),
                Err(_) => tried.push(format!("{endpoint}: no response in {} s", longest.as_secs())),
            }
        }
        Err(taken.unwrap_or_else(|| AdminError::NotReachable {
            tried: tried.join("; "),
            advice: self.advice,
        }))
    }

    async fn hangs(&self, endpoint: &Url) -> Result<bool, AdminError> {
        let target = server_of(endpoint, None)?;
        let request = self.request(&Method::GET, "/healthz", Bytes::new())?;
        let answer = tokio::time::timeout(ALIVE_MAX, Connection::to(target).send(request, Keep::Everything)).await;
        Ok(answer.is_err())
    }

    fn request(&self, method: &Method, path: &str, body: Bytes) -> Result<Request<Payload>, AdminError> {
        let bearer = HeaderValue::try_from(format!("Bearer {}", self.token.reveal()).into_bytes());
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("authorization", bearer.map_err(|_| AdminError::NoToken)?)
            .header("content-type", "application/json")
            .body(Payload::of(body))
            .expect("paths are encoded");
        Ok(request)
    }
}

fn accept(answer: Answer) -> Result<Vec<u8>, AdminError> {
    if answer.status.is_success() {
        return Ok(answer.body);
    }
    let said = serde_json::from_slice::<Refusal>(&answer.body).map(|refusal| refusal.error);
    let message = said.unwrap_or_else(|_| format!("the cluster returned {}", answer.status));
    Err(AdminError::Refused {
        status: answer.status,
        message,
    })
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, AdminError> {
    serde_json::from_slice(body).map_err(|error| AdminError::Malformed(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_patient_client_outlasts_an_unavailable_shard() {
        use std::io::{BufRead, BufReader, Write};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = Url::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        std::thread::spawn(move || {
            for status in [503, 503, 200] {
                let mut socket = listener.accept().unwrap().0;
                BufReader::new(&socket)
                    .lines()
                    .find(|line| line.as_ref().unwrap().is_empty());
                write!(socket, "HTTP/1.1 {status} -\r\ncontent-length: 1\r\n\r\n7").unwrap();
            }
        });
        let client = AdminClient::new(vec![endpoint], Secret::new("token".to_owned()));
        assert!(client.get::<u8>("/v1/ring").await.is_err());
        assert_eq!(client.patient().get::<u8>("/v1/ring").await.unwrap(), 7);
    }

    #[tokio::test]
    async fn a_file_of_several_lines_is_no_token_and_nobody_is_asked() {
        let endpoint = Url::parse("http://127.0.0.1:1").expect("a URL");
        let client = AdminClient::new(vec![endpoint], Secret::new("export A=1\nexport B=2".to_owned()));
        let answer = client.get::<String>("/v1/status").await;
        assert!(matches!(answer, Err(AdminError::NoToken)), "{answer:?}");
    }

    #[tokio::test]
    async fn no_connection_is_made_while_the_node_does_not_have_its_port() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        // It keeps the port from other tests, and does not listen.
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("port 0 is free");
        let address = socket.local_addr().expect("bound");
        let node = NodePort::of(address, file.path(), file.path()).expect("one owner");
        let client = AdminClient::of_nodes([node], Secret::new("token".to_owned()));
        let error = client.get::<String>("/v1/status").await.expect_err("it is down");
        assert!(error.to_string().contains("nothing is listening"), "{error}");
    }
}
