//! The servers that the operator allows the cluster to connect to: remotes, which store objects, and targets, which get events.
//!
//! ```text
//! table "transfer-endpoints", key "all" = version (1 byte: 1) | JSON {NAME: Endpoint}
//! ```

use std::collections::{BTreeMap, BTreeSet};

use ledger::{Format, retry};
use serde::{Deserialize, Serialize};
use store::queues::Destination;
use store::{Record, RecordCondition, RequestContext, ShardId, Store, StoreError};
use ts_rs::TS;

const TABLE: &str = "transfer-endpoints";
const KEY: &str = "all";
const FORMAT: Format = Format::Json(1);
const BYTES_MAX: usize = 512 << 10;

/// What an endpoint speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, TS)]
#[serde(rename_all = "lowercase")]
pub enum EndpointKind {
    /// Another Halo cluster.
    Halo,
    /// Any other S3 store.
    #[default]
    S3,
    /// HTTP POST.
    Webhook,
    /// AMQP 0-9-1.
    Amqp,
}

impl EndpointKind {
    /// Whether it stores objects.
    #[must_use]
    pub fn is_remote(self) -> bool {
        matches!(self, Self::Halo | Self::S3)
    }
}

/// One server.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Endpoint {
    /// What it speaks.
    pub kind: EndpointKind,
    /// Without credentials.
    pub url: String,
    /// The CAs of its certificate as PEM; `None` for the system's.
    pub ca: Option<String>,
    /// The ids of the projects whose rules may name it.
    pub projects: BTreeSet<String>,
    /// The access key, or the broker's user.
    pub user: String,
    /// The secret key, token or password. It is stored encrypted.
    pub secret: Option<String>,
    /// The region that a remote's requests are signed for.
    pub region: Option<String>,
    /// The broker's exchange; empty for its default.
    pub exchange: String,
    /// The routing key of every event.
    pub routing_key: String,
    /// The most events that wait for each bucket.
    pub queue_limit: Option<u64>,
}

impl Endpoint {
    /// The default of `queue_limit`.
    pub const QUEUE_LIMIT: u64 = 1_000_000;
}

/// All endpoints by name.
#[derive(Default)]
pub struct Endpoints(pub BTreeMap<String, Endpoint>);

impl Endpoints {
    /// From this process's copy of the system shard, which has every change that has returned.
    ///
    /// # Errors
    /// When they cannot be read.
    pub async fn read(store: &Store, cx: &RequestContext) -> Result<Self, StoreError> {
        Self::decode(store.recent_record(cx, TABLE, KEY).await?.as_ref())
    }

    fn decode(record: Option<&Record>) -> Result<Self, StoreError> {
        let all = record.map(|record| FORMAT.decode(&record.value)).transpose();
        let all = all
            .map_err(|_| StoreError::Internal("the remotes and targets cannot be read; upgrade this process".into()))?;
        Ok(Self(all.unwrap_or_default()))
    }

    /// Changes them. `edit` may be called several times.
    ///
    /// # Errors
    /// Those of `edit`; [`StoreError::NotUpgraded`].
    pub async fn change(
        store: &Store,
        cx: &RequestContext,
        edit: impl Fn(&mut BTreeMap<String, Endpoint>) -> Result<(), StoreError> + Sync,
    ) -> Result<(), StoreError> {
        store.check_transfers(cx, ShardId::SYSTEM).await?;
        retry(|| async {
            let record = store.record(cx, TABLE, KEY).await?;
            let Self(mut all) = Self::decode(record.as_ref())?;
            edit(&mut all)?;
            let value = FORMAT.encode(&all);
            if value.len() > BYTES_MAX {
                return Err(StoreError::InvalidState(
                    "remotes and targets are limited to 512 KiB together; remove some".into(),
                ));
            }
            let expect = record.map_or(RecordCondition::Absent, |record| {
                RecordCondition::Version(record.version)
            });
            match store.put_record(cx, TABLE, KEY, expect, value).await {
                Err(StoreError::RecordConflict { .. }) => Ok(None),
                written => written.map(Some),
            }
        })
        .await?;
        store.settle_records().await;
        Ok(())
    }

    /// The endpoint of a rule, if the project may use it. The error does not tell whether another project has it.
    ///
    /// # Errors
    /// A sentence for the bucket's owner.
    pub fn allowed(&self, destination: &Destination, project: &str) -> Result<&Endpoint, String> {
        let (name, is_remote) = (destination.name(), matches!(destination, Destination::Remote { .. }));
        let found = self
            .0
            .get(name)
            .filter(|found| found.kind.is_remote() == is_remote && found.projects.contains(project));
        let kind = if is_remote { "remote" } else { "target" };
        found.ok_or_else(|| format!("the project may use no {kind} named {name:?}: an operator adds one with `halo admin {kind} add --project`"))
    }
}
