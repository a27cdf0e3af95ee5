//! The requests that releases 0.1 and 0.2 send to devices, and the responses.
//!
//! ```text
//! > a line of a request     < a line of its response     = the body of the preceding message, in hex
//! ```
//! Dates and human-readable messages are omitted. An additional header is compatible; a missing header or a different body is
//! not.

use tokio::net::TcpListener;

use super::*;
use crate::{Door, Handshakes, accepted};

const CONVERSATION: &str = include_str!("conversation-0.1.txt");
/// A node of that release cannot prove a copy.
const UNABLE: &str = include_str!("unable-0.1.txt");
/// What release 0.2 added: a copy is stored, and proven by its node.
const PROVING: &str = include_str!("conversation-0.2.txt");

/// A request or an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Said {
    head: Vec<String>,
    body: Vec<u8>,
}

impl Said {
    async fn hear(from: &mut Socket) -> Option<Self> {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(from.read_u8().await.ok()?);
        }
        let head: Vec<String> = String::from_utf8(head).unwrap().lines().map(str::to_owned).collect();
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
        from.read_exact(&mut body).await.ok()?;
        Some(Self { head, body })
    }

    async fn say(&self, to: &mut Socket) {
        let head: String = self.head.iter().map(|line| format!("{line}\r\n")).collect();
        to.write_all(&[head.as_bytes(), &self.body].concat()).await.unwrap();
        to.flush().await.unwrap();
    }

    /// Panics when something is missing of what was said `before`.
    fn assert_says(&self, before: &Self) {
        let all = before.head.iter().all(|line| self.head.contains(line));
        assert!(all && self.body == before.body, "{before:#?} was said, now {self:#?}");
    }
}

/// Requests and their answers.
fn exchanges(text: &str) -> Vec<(Said, Said)> {
    let mut exchanges = Vec::new();
    for line in text.lines() {
        let (mark, words) = line.split_at(1);
        let words = words.trim_start();
        if mark == ">" && exchanges.last().is_none_or(|(_, answer)| *answer != Said::default()) {
            exchanges.push(<(Said, Said)>::default());
        }
        let (request, answer) = exchanges.last_mut().unwrap();
        match mark {
            ">" => request.head.push(words.to_owned()),
            "<" => answer.head.push(words.to_owned()),
            _ if answer.head.is_empty() => request.body = hex::decode(words).unwrap(),
            _ => answer.body = hex::decode(words).unwrap(),
        }
    }
    exchanges
}

/// Asks for everything that release 0.1 knows; tells what came of it.
async fn ask(client: &BlobClient) -> Vec<String> {
    let (here, absent) = (blob(0, 10), blob(1, 10).key);
    let other = Blob::seal(here.key, here.header, blob(1, 10).payload);
    let everything = ListCall {
        after: Some(BlobKey::first(0)),
        until_placement: u64::MAX,
        limit: 7,
    };
    let whole = 0..BLOB_BYTES_MAX as u32;
    vec![
        format!("{:?}", client.put(NODE, DEVICE, &here).await),
        format!("{:?}", client.put(NODE, DEVICE, &other).await.map_err(fault_alone)),
        format!("{:?}", client.read(NODE, DEVICE, here.key, 3..5, Purpose::Serve).await),
        format!(
            "{:?}",
            client.read(NODE, DEVICE, here.key, whole, Purpose::Upkeep).await
        ),
        format!("{:?}", client.stat(NODE, DEVICE, here.key).await),
        format!("{:?}", client.stat(NODE, DEVICE, absent).await),
        format!("{:?}", client.stat_many(NODE, DEVICE, vec![absent, here.key]).await),
        format!("{:?}", client.list(NODE, DEVICE, everything).await),
        format!("{:?}", client.digest(NODE, DEVICE, 0..=u64::MAX, PolicyId(0)).await),
        format!("{:?}", client.digest(NODE, DEVICE, 0..=u64::MAX, PolicyId(1)).await),
        format!("{:?}", client.remove(NODE, DEVICE, &[here.key]).await),
    ]
}

fn fault_alone(error: BlobClientError) -> Option<Fault> {
    match error {
        BlobClientError::Fault(fault, _) => Some(fault),
        BlobClientError::Refused(_) | BlobClientError::Broken(_) => None,
    }
}

/// A node that answers what it is told to, and hears that it is asked for it.
async fn reciter(exchanges: Vec<(Said, Said)>) -> (BlobClient, tokio::task::JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = NodeAddress {
        wire: String::new(),
        blobs: listener.local_addr().unwrap().to_string(),
    };
    let reciting = tokio::spawn(async move {
        let me = credentials(SECRET);
        let mut exchanges = exchanges.into_iter().peekable();
        while exchanges.peek().is_some() {
            let door = Door {
                me: &me,
                node: NODE,
                rng: &SystemRng,
                handshakes: &Handshakes::default(),
                full: false,
            };
            let (mut socket, ..) = accepted(listener.accept().await.unwrap().0, &door).await.unwrap();
            while let Some(asked) = Said::hear(&mut socket).await {
                let (request, answer) = exchanges.next().unwrap();
                asked.assert_says(&request);
                answer.say(&mut socket).await;
            }
        }
    });
    let book = AddressBook::new([(NODE, address)]);
    let client = BlobClient::new(credentials(SECRET), book, Arc::new(SystemRng));
    (client, reciting)
}

#[tokio::test]
async fn requests_of_a_release_get_its_answers() {
    for conversation in [CONVERSATION, PROVING] {
        let Pair { server, .. } = pair().await;
        let mut socket = raw(&server).await;
        for (request, answer) in exchanges(conversation) {
            request.say(&mut socket).await;
            Said::hear(&mut socket).await.unwrap().assert_says(&answer);
        }
    }
}

#[tokio::test]
async fn a_node_of_release_0_2_is_asked_to_prove_in_its_words() {
    let blob = blob(0, 10);
    let (old, reciting) = reciter(exchanges(PROVING)).await;
    old.put(NODE, DEVICE, &blob).await.unwrap();
    assert_eq!(old.prove(NODE, DEVICE, blob.key).await, Ok(blob.header));
    drop(old);
    reciting.await.unwrap();
}

#[tokio::test]
async fn a_node_of_release_0_1_is_asked_in_its_words_and_understood() {
    let Pair { client, .. } = pair().await;
    let (old, reciting) = reciter(exchanges(CONVERSATION)).await;
    assert_eq!(ask(&old).await, ask(&client).await);
    drop(old);
    reciting.await.unwrap();
}

#[tokio::test]
async fn int_1_a_copy_on_a_node_of_release_0_1_is_proven_here() {
    let blob = blob(0, 10);
    let (old, reciting) = reciter(exchanges(UNABLE)).await;
    assert_eq!(old.prove(NODE, DEVICE, blob.key).await, Ok(blob.header));
    drop(old);
    reciting.await.unwrap();
}
