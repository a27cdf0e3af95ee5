//! Checks that the cluster's status is accurate during a fault: it must not be "healthy" while acknowledged data is unreadable
//! or all writes fail.

use std::time::Duration;

use clock::WallClock;
use node::health::{self, Status};

use crate::cluster::{Held, ProxyMachine};
use crate::rng::SimRng;
use crate::store_client::{Client, KEYS, PATIENCE};

/// How long a node may take to say something of itself.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// Looks at the status before it counts as wrong: nodes ask their disks for room every few seconds.
const LOOKS: usize = 15;
/// The pause between two looks at the status.
const LOOK: Duration = Duration::from_secs(1);

/// What is wrong with nodes, and stays so.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ill {
    Down,
    CutOff,
    MetadataHangs,
    NoRoom,
    NoWrites,
    NoReads,
    Unmounted,
    DevicesUnmounted,
    BadPlace,
    Clocks,
}

const ILLS: [Ill; 10] = [
    Ill::Down,
    Ill::CutOff,
    Ill::MetadataHangs,
    Ill::NoRoom,
    Ill::NoWrites,
    Ill::NoReads,
    Ill::Unmounted,
    Ill::DevicesUnmounted,
    Ill::BadPlace,
    Ill::Clocks,
];

/// A fault that lasts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lasting {
    pub(crate) ill: Ill,
    /// How many nodes have it, from the first one on.
    pub(crate) nodes: u64,
}

impl Lasting {
    /// That of a seed.
    pub(crate) fn of(seed: u64, nodes: u64) -> Self {
        let rng = SimRng::new(seed, "lasting");
        Self {
            ill: *rng.pick(&ILLS).expect("there are some"),
            nodes: rng.within(1..nodes + 1),
        }
    }
}

impl ProxyMachine {
    /// Ends when the status is "healthy".
    pub(crate) fn called_healthy(&self) -> impl Future<Output = ()> + Send + use<> {
        let (held, clock) = (self.held(), self.clock.clone());
        async move {
            while !held.status(&clock).await.healthy {
                tokio::time::sleep(LOOK).await;
            }
        }
    }

    /// What does not work and the status keeps quiet about.
    pub(crate) fn concealed(&self, client: Client) -> impl Future<Output = Option<String>> + Send + use<> {
        let (held, clock) = (self.held(), self.clock.clone());
        async move {
            client.fails().await?;
            for _ in 0..LOOKS {
                if !held.status(&clock).await.healthy {
                    return None;
                }
                tokio::time::sleep(LOOK).await;
            }
            // It may have healed in between.
            client.fails().await
        }
    }
}

impl Held {
    async fn status(&self, clock: &dyn WallClock) -> Status {
        let client = &self.client;
        let (reports, details) = (client.node_reports(ANSWER_WITHIN), client.node_details(ANSWER_WITHIN));
        health::status(&health::ask(client, Some(client), reports, details, clock).await)
    }
}

impl Client {
    /// The first thing that everybody should be able to do, and this client is not.
    async fn fails(&self) -> Option<String> {
        let Ok(Ok(bucket)) =
            tokio::time::timeout(PATIENCE, self.store.bucket(&self.cx(), crate::store_client::BUCKET)).await
        else {
            return Some("the bucket cannot be found".to_owned());
        };
        for key in &KEYS[..self.notebook.keys] {
            match tokio::time::timeout(PATIENCE, self.get(&bucket, key)).await {
                Ok(Ok(_)) => {}
                Ok(Err(error)) => return Some(format!("{key:?} cannot be read: {error}")),
                Err(_) => return Some(format!("{key:?} is not read in time")),
            }
        }
        let decided = self.put(&bucket, 0, &mut Vec::new()).await;
        (!decided).then(|| "nothing can be written".to_owned())
    }
}
