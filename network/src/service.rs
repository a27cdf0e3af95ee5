//! The service: it keeps this process's state current, and commits drafts one at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use compute_protocol::balancer::Statistics;
use futures::future::BoxFuture;
use identity::Identity;
use ledger::{Changes, Ledger, LedgerError, Uncommitted, retry};
use openstack::Refusal;
use store::{RecordCondition, StoreError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::draft::Draft;
use crate::journal::{self, Phase};
use crate::rows::{Balancer, Host, Key, Port, Resource, Row};
use crate::shared;
use crate::state::State;
use crate::{errors, legacy, quota};

/// How often a process looks for the changes of others, and so the longest delay until its hosts get them.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);
/// How long an operation waits for those before it.
const QUEUE_WAIT_MAX: Duration = Duration::from_secs(20);
/// A busy process commits again before another has caught up. So it pauses after one in this many commits.
const PAUSE_ONE_IN: u64 = 4;
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The network service. Several processes may have one each, over the same records.
pub struct Networking {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) identity: Arc<Identity>,
    pub(crate) state: watch::Sender<State>,
    /// By host and listener. Hosts report to every process, and nothing is stored.
    pub(crate) statistics: watch::Sender<BTreeMap<String, BTreeMap<uuid::Uuid, Statistics>>>,
    /// Lets one task read the changes that many are waiting for.
    reading: Semaphore,
    /// Concurrent drafts of one process would only make each other start again.
    writing: Arc<Semaphore>,
}

/// A draft, and this process's turn to commit.
pub struct Transaction {
    /// The changes so far.
    pub draft: Draft,
    head: RecordCondition,
    was_queued: bool,
    _turn: OwnedSemaphorePermit,
}

impl Networking {
    /// A service over the compute service's records.
    pub fn new(ledger: Arc<Ledger>, identity: Arc<Identity>) -> Self {
        Self {
            ledger,
            identity,
            state: watch::Sender::default(),
            statistics: watch::Sender::default(),
            reading: Semaphore::new(1),
            writing: Arc::new(Semaphore::new(1)),
        }
    }

    /// A state with every change that was committed before this call.
    pub async fn current(&self) -> Result<State, LedgerError> {
        Ok(self.read().await?.0)
    }

    fn known(&self) -> State {
        self.state.borrow().clone()
    }

    /// The current state, and the condition that it still is.
    fn read(&self) -> BoxFuture<'_, Result<(State, RecordCondition), LedgerError>> {
        Box::pin(async move {
            let known = self.known();
            match journal::head(&self.ledger).await? {
                Some(head) if head.row.id == known.id => return Ok((known, head.unchanged())),
                None if !self.ledger.is_upgraded(false).await? && legacy::state_id(&self.ledger).await? == known.id => {
                    return Ok((known, RecordCondition::Absent));
                }
                _ => {}
            }
            let _turn = timeout(QUEUE_WAIT_MAX, self.reading.acquire())
                .await
                .map_err(|_| StoreError::SlowDown)?;
            retry(|| async move {
                let known = self.known();
                let (state, condition) = match journal::head(&self.ledger).await? {
                    Some(head) if head.row.phase == Phase::Done => {
                        let (state, head) = journal::follow(&self.ledger, known.clone(), head).await?;
                        (state, head.unchanged())
                    }
                    None => {
                        // On a full disk the migration cannot begin, and the old records stay in use.
                        if self.ledger.is_upgraded(false).await? && legacy::migrate(&self.ledger, None).await.is_ok() {
                            return Ok(None);
                        }
                        let state = legacy::load(&self.ledger, known.clone()).await?;
                        // A migration may have removed records while they were read.
                        if journal::head(&self.ledger).await?.is_some() {
                            return Ok(None);
                        }
                        (state, RecordCondition::Absent)
                    }
                    head => {
                        legacy::migrate(&self.ledger, head).await?;
                        return Ok(None);
                    }
                };
                self.publish(&known, state.clone());
                Ok(Some((state, condition)))
            })
            .await
        })
    }

    /// Makes the successor of `parent` known, unless a later state already is.
    fn publish(&self, parent: &State, state: State) {
        self.state.send_if_modified(|known| {
            let is_newer = known.id != state.id && (known.id == parent.id || known.sequence < state.sequence);
            if is_newer {
                *known = state;
            }
            is_newer
        });
    }

    /// Waits for this process's turn, and begins a draft.
    pub async fn begin(&self) -> Result<Transaction, LedgerError> {
        // A new cluster looks like an unfinished upgrade for its first seconds.
        if self.known().bytes == 0 {
            self.ledger.is_upgraded(true).await?;
        }
        let was_queued = self.writing.available_permits() == 0;
        let turn = timeout(QUEUE_WAIT_MAX, self.writing.clone().acquire_owned()).await;
        let _turn = turn.ok().and_then(Result::ok).ok_or(StoreError::SlowDown)?;
        let (state, head) = self.read().await?;
        let mut draft = Draft::new(state, self.ledger.now_ms(), self.ledger.rng.clone());
        draft.reservations = self.reservations(&draft.before).await?;
        Ok(Transaction {
            draft,
            head,
            was_queued,
            _turn,
        })
    }

    /// Refuses a user's draft that exceeds a quota, or that a host cannot enforce.
    pub async fn check(&self, draft: &Draft) -> Result<(), Refusal> {
        if draft.changes().any(|(_, _, after)| after.is_some_and(Row::needs_0_4)) && !self.ledger.has_left_0_3().await?
        {
            return Err(Refusal::Conflict(
                "This needs the finished upgrade. An operator can run `halo admin upgrade finish`.".into(),
            ));
        }
        quota::check_sizes(draft)?;
        draft.check_reservations()?;
        self.check_quotas(draft).await?;
        self.check_hosts(draft).await
    }

    /// Commits a draft and other changes in one log entry.
    pub async fn commit(&self, mut transaction: Transaction, mut changes: Changes) -> Result<(), Uncommitted> {
        transaction.draft.reserve_withdrawn_addresses();
        let (draft, begun) = (&transaction.draft, Instant::now());
        if draft.legacy {
            legacy::write(draft, &mut changes);
            self.ledger.commit(changes).await?;
            // Only to wake the hosts now; `follow` does it otherwise.
            self.current().await.ok();
            return Ok(());
        }
        self.resend_servers(draft, &mut changes).await?;
        let state = journal::write(draft, transaction.head, &mut changes);
        self.ledger.commit(changes).await?;
        self.publish(&draft.before, state);
        if transaction.was_queued && self.ledger.rng.u64().is_multiple_of(PAUSE_ONE_IN) {
            sleep((begun.elapsed() * 2).min(PAUSE_MAX)).await;
        }
        Ok(())
    }

    /// Makes hosts fetch the VMs whose NICs have changed.
    async fn resend_servers(&self, draft: &Draft, changes: &mut Changes) -> Result<(), LedgerError> {
        let nic = |row: Option<&Row>| {
            let port = Port::of(row?)?;
            Some((port.binding()?.clone(), port.fixed_ips.clone()))
        };
        let mut servers = BTreeSet::new();
        for (_, before, after) in draft.changes().filter(|(_, before, after)| nic(*before) != nic(*after)) {
            servers.extend(
                [before, after]
                    .into_iter()
                    .filter_map(nic)
                    .map(|(at, _)| (at.host, at.server)),
            );
        }
        for (host, server) in servers {
            let name = shared::assignment(&host, server);
            if !changes.names(&name)
                && let Some(record) = self.ledger.record(&name).await?
            {
                changes.put_bytes(name, RecordCondition::Version(record.version), record.value);
                changes.touch(shared::news(&host));
            }
        }
        Ok(())
    }

    /// Runs a user's operation until it is committed or refused.
    pub async fn change<T>(&self, operation: impl Fn(&mut Draft) -> Result<T, Refusal>) -> Result<T, Refusal> {
        retry(|| async {
            let mut transaction = self.begin().await?;
            transaction.draft.require_upgraded()?;
            let outcome = operation(&mut transaction.draft)?;
            self.check(&transaction.draft).await?;
            match self.commit(transaction, Changes::default()).await {
                Ok(()) => return Ok(Some(outcome)),
                Err(Uncommitted::Conflict(_)) => {}
                Err(Uncommitted::TooLarge) => return Err(errors::too_large()),
                Err(Uncommitted::Failed(error)) => return Err(error.into()),
            }
            Ok(None)
        })
        .await
    }

    /// Repeats a step of the service's own until it changes nothing. It writes nothing before the migration.
    pub(crate) async fn settle(&self, step: impl Fn(&mut Draft)) -> Result<(), LedgerError> {
        retry(|| async {
            let mut trial = Draft::new(self.current().await?, 0, self.ledger.rng.clone());
            step(&mut trial);
            if trial.legacy || trial.changes().next().is_none() {
                return Ok(Some(()));
            }
            let mut transaction = self.begin().await?;
            step(&mut transaction.draft);
            ledger::won(self.commit(transaction, Changes::default()).await)?;
            Ok(None)
        })
        .await
    }

    /// Adds a host's row to an entry. Once the migration has begun, release 0.2 must not be able to read it.
    pub async fn put_host_row(
        &self,
        changes: &mut Changes,
        host: &str,
        expect: RecordCondition,
        row: &impl serde::Serialize,
    ) -> Result<(), LedgerError> {
        let mut value = ledger::encode(row);
        match self.current().await?.legacy {
            true => changes.check(journal::HEAD.to_vec(), RecordCondition::Absent),
            false => value = ledger::hide_from_0_2(&value),
        }
        changes.put_bytes(shared::host(host), expect, value);
        Ok(())
    }

    /// Follows the changes of other processes until it is dropped.
    pub async fn follow(&self) {
        let mut measured = None;
        loop {
            match self.current().await {
                Ok(state) if measured.replace(state.id) != Some(state.id) => measure(&state),
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "cannot read the network records; retrying"),
            }
            sleep(FOLLOW_EVERY).await;
        }
    }
}

fn measure(state: &State) {
    for (kind, _) in quota::DEFAULTS.into_iter().chain(crate::balancers::DEFAULTS) {
        metrics::gauge!("halo_network_resources", "kind" => kind.name()).set(state.total(kind) as f64);
    }
    let balancers = || state.find::<Balancer>(Key::All);
    metrics::gauge!("halo_network_balancers_inactive")
        .set(balancers().filter(|one| one.provisioning_status() != "ACTIVE").count() as f64);
    metrics::gauge!("halo_network_members_down").set(balancers().map(|one| one.down.len()).sum::<usize>() as f64);
    let failing = state.find::<Host>(Key::All).filter(|host| host.status.error.is_some());
    metrics::gauge!("halo_network_host_errors").set(failing.count() as f64);
}
