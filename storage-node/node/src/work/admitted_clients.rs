//! Decides which clients are served after a restore or a recovery (SEC-1). The earlier state may have keys, passwords and
//! permissions that were revoked since, and clients return by themselves as soon as the nodes run. So they stay out until
//! the operator has repeated those changes.
//!
//! ```text
//! table "restore_check", key "clients":   Admission, in the format of a `bookmark`
//! ```
//! An admission names the shards' marks, so one in a backup does not cover that backup's restore. The system shard's mark
//! is written with its earlier state. A key shard's counts once `restore_check` has recorded it, which takes seconds, so a
//! recovery calls [`refuse_all`] first.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use client::{ClusterClient, MetadataPlane, PlaneError, RecordError, TimelineSwitch};
use futures::future::BoxFuture;
use ids::ShardId;
use metadata::command::RecordCondition;
use metadata::model::Record;
use metadata::query::{Answer, Found, Query};
use serde::{Deserialize, Serialize};

use super::SHARD_DEADLINE;
use super::bookmark::{decode, encode};
use super::restore_check::{CHECK_KEY, CHECK_TABLE, Check};
use super::unaccepted::Marks;

const ADMISSION_KEY: &str = "clients";
/// How often the system shard is queried while this process's copy is out of date.
const QUERY_EVERY: Duration = Duration::from_millis(250);

/// The clients that are served.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Admitted {
    /// All.
    #[default]
    All,
    /// Those with these addresses, and those on loopback.
    Only(BTreeSet<IpAddr>),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Admission {
    marks: BTreeMap<ShardId, u128>,
    admitted: Admitted,
}

/// The latest mark of each shard, and the latest admission.
struct State {
    marks: BTreeMap<ShardId, u128>,
    admission: Admission,
}

impl State {
    fn new(
        check: Option<&Record>,
        admission: Option<&Record>,
        marks: impl IntoIterator<Item = (ShardId, TimelineSwitch)>,
    ) -> Self {
        let check: Check = check.map(|record| decode(&record.value)).unwrap_or_default();
        let newer = marks.into_iter().map(|(shard, mark)| (shard, mark.id));
        Self {
            marks: check.marks.into_iter().chain(newer).collect(),
            admission: admission.map(|record| decode(&record.value)).unwrap_or_default(),
        }
    }

    fn queries() -> [Query; 3] {
        let record = |key: &str| Query::GetRecord {
            table: CHECK_TABLE.to_owned(),
            key: key.to_owned(),
        };
        [
            record(CHECK_KEY),
            record(ADMISSION_KEY),
            TimelineSwitch::query(ShardId::SYSTEM),
        ]
    }

    fn of_answers([check, admission, mark]: [Answer; 3]) -> Result<Self, RecordError> {
        let (Ok(Found::Record(check)), Ok(Found::Record(admission))) = (check, admission) else {
            return Err(RecordError::UnexpectedReply);
        };
        let mark = TimelineSwitch::of_answer(mark)?.map(|mark| (ShardId::SYSTEM, mark));
        Ok(Self::new(check.as_ref(), admission.as_ref(), mark))
    }

    async fn read(client: &ClusterClient, deadline: Duration) -> Result<Self, RecordError> {
        let [check, admission, mark] = Self::queries().map(|query| client.query(ShardId::SYSTEM, query, deadline));
        Self::of_answers(futures::try_join!(check, admission, mark)?.into())
    }

    /// `None` while this process's copy of the system shard is out of date.
    fn copied(client: &ClusterClient) -> Option<Self> {
        let [check, admission, mark] = Self::queries().map(|query| client.query_system_copy(&query));
        Self::of_answers([check?, admission?, mark?]).ok()
    }

    async fn replace(self, client: &ClusterClient, admitted: Admitted, deadline: Duration) -> Result<(), RecordError> {
        let admission = encode(&Admission {
            marks: self.marks,
            admitted,
        });
        let put = client.put_record(CHECK_TABLE, ADMISSION_KEY, RecordCondition::Any, admission, deadline);
        put.await?;
        client.settle_system_copies().await;
        Ok(())
    }

    fn admitted(&self) -> Admitted {
        let is_covered = |(shard, id)| self.admission.marks.get(shard) == Some(id);
        match self.marks.iter().all(is_covered) {
            true => self.admission.admitted.clone(),
            false => Admitted::Only(BTreeSet::new()),
        }
    }
}

/// Whether any clients are refused, by the records of the check's table and the marks of all shards.
pub(super) fn refuses_some(checks: &BTreeMap<String, Record>, marks: &Marks) -> bool {
    State::new(checks.get(CHECK_KEY), checks.get(ADMISSION_KEY), marks.found.clone()).admitted() != Admitted::All
}

/// Replaces the admission, for the marks that [`begin`](super::restore_check::begin) has recorded. False, with no change, if
/// all clients are served already.
///
/// # Errors
/// When the system shard does not respond or refuses.
pub async fn admit(client: &ClusterClient, admitted: Admitted, deadline: Duration) -> Result<bool, RecordError> {
    let state = State::read(client, deadline).await?;
    if state.admitted() == Admitted::All {
        return Ok(false);
    }
    state.replace(client, admitted, deadline).await.map(|()| true)
}

/// Refuses all clients until the next [`admit`].
///
/// # Errors
/// When the system shard does not respond or refuses.
pub async fn refuse_all(client: &ClusterClient, deadline: Duration) -> Result<(), RecordError> {
    let state = State::read(client, deadline).await?;
    state.replace(client, Admitted::Only(BTreeSet::new()), deadline).await
}

/// Reports who is admitted, and again after every change, until the future is dropped. Reports `None` while the system shard is
/// unavailable, because it may return in an earlier state.
pub fn follow(client: ClusterClient, report: Box<dyn Fn(Option<Admitted>) + Send + Sync>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut changes = client.system_changes();
        loop {
            changes.mark_unchanged();
            if let Some(state) = State::copied(&client) {
                report(Some(state.admitted()));
                // A copy that becomes outdated reports no change.
                drop(tokio::time::timeout(client::STALENESS_MAX, changes.changed()).await);
                continue;
            }
            // Requests query the shard too, so they could see a recovered state before the copy has it.
            match State::read(&client, SHARD_DEADLINE).await {
                Ok(state) => report(Some(state.admitted())),
                Err(RecordError::Plane(PlaneError::Unavailable { .. })) => report(None),
                Err(_) => {}
            }
            tokio::time::sleep(QUERY_EVERY).await;
        }
    })
}
