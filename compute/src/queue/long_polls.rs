//! The default transport: a message completes the long poll that this process holds for a host.
//!
//! A cast from another process does not arrive here, so the pending polls take turns scanning all hosts' revisions.

use std::collections::HashMap;
use std::time::Duration;

use compute_protocol::{Question, Reply};
use futures::future::BoxFuture;
use ledger::{Ledger, LedgerError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::Transport;
use super::calls::{Busy, Calls};
use crate::rows::names;
use crate::service::HOSTS_MAX;

/// Twice within 5 s, as the poll that scans may be cancelled.
const SCAN_EVERY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct LongPolls {
    pub(crate) calls: Calls,
    /// Each host's revision as last seen. Its polls wait for a change.
    hosts: Mutex<HashMap<String, watch::Sender<u64>>>,
    fanouts: watch::Sender<()>,
    next_scan: Mutex<Option<Instant>>,
}

/// Receives the messages for one poll.
pub(crate) struct Subscription<'a> {
    polls: &'a LongPolls,
    host: watch::Receiver<u64>,
    fanouts: watch::Receiver<()>,
}

impl LongPolls {
    pub(crate) fn subscribe(&self, host: &str) -> Subscription<'_> {
        Subscription {
            polls: self,
            host: self.of(host).subscribe(),
            fanouts: self.fanouts.subscribe(),
        }
    }

    fn of(&self, host: &str) -> watch::Sender<u64> {
        self.hosts.lock().entry(host.to_owned()).or_default().clone()
    }

    async fn scan(&self, ledger: &Ledger) -> Result<(), LedgerError> {
        let news: HashMap<_, _> = ledger.all(&names::news(""), HOSTS_MAX).await?.into_iter().collect();
        for (host, polls) in self.hosts.lock().iter() {
            let revision = news.get(&names::news(host)).map_or(0, |record| record.version);
            polls.send_if_modified(|seen| std::mem::replace(seen, revision) != revision);
        }
        Ok(())
    }
}

impl Subscription<'_> {
    /// Waits for a message, or until `deadline`. Returns whether the poll may be held further if it finds nothing new.
    pub(crate) async fn wait(&mut self, ledger: &Ledger, deadline: Instant) -> Result<bool, LedgerError> {
        loop {
            let due = *self.polls.next_scan.lock().get_or_insert(Instant::now() + SCAN_EVERY);
            tokio::select! {
                biased;
                _ = self.fanouts.changed() => return Ok(false),
                () = sleep_until(deadline) => return Ok(false),
                _ = self.host.changed() => return Ok(true),
                () = sleep_until(due) => {}
            }
            let is_first = self.polls.next_scan.lock().take_if(|next| *next == due).is_some();
            if is_first {
                self.polls.scan(ledger).await?;
            }
        }
    }
}

impl Transport for LongPolls {
    fn name(&self) -> &'static str {
        "long_poll"
    }

    fn call<'a>(&'a self, host: &'a str, question: Question) -> BoxFuture<'a, Result<Reply, Busy>> {
        Box::pin(self.calls.make(host, question, || self.of(host).send_modify(|_| {})))
    }

    fn cast(&self, host: &str, revision: u64) {
        self.of(host).send_replace(revision);
    }

    fn fanout(&self) {
        self.fanouts.send_replace(());
    }
}
