//! Responds to a host's long poll: immediately if its desired state has changed, otherwise with no changes after a timeout.
//!
//! ```text
//! revision   = version of news/HOST, read before the assignments: so that read includes every older change
//! machines   = assignments whose version is above the poll's revision, the oldest change first
//! ```
//! After a restore, revisions continue from an older value. An agent that has a newer revision receives revision 0, which makes
//! it discard the desired state that it has and request all of it again.

use std::collections::BTreeMap;
use std::time::Duration;

use compute_protocol::{POLL_WAIT_SECONDS, Poll, State};
use ledger::LedgerError;
use tokio::time::Instant;

use crate::entry::Entry;
use crate::rows::{Host, Stored, names};
use crate::service::Compute;

impl Compute {
    /// Answers a poll.
    pub(crate) async fn poll(
        &self,
        host: &Stored<Host>,
        poll: &Poll,
        mut may_wait: bool,
    ) -> Result<State, LedgerError> {
        let name = &host.row.name;
        let (_held, other) = self.contacts.hold(name, poll.agent);
        if other {
            tracing::warn!(host = %name, agent = %poll.agent, "another agent polls with this host's key");
        }
        self.contacts.keep(name, poll);
        if !self.trusts_key(&host.row).await? {
            // With revision 0 and `more`, the agent leaves its other VMs as they are, and asks for all of them in a second.
            return Ok(State {
                more: true,
                machines: Box::pin(self.fence_copies(&host.row, &poll.machines)).await?,
                ..State::default()
            });
        }
        self.note(host, poll).await?;
        Box::pin(self.heard(host, false)).await?;
        let timeline = self.ledger.timeline().await?;
        let unsettled = match timeline == host.row.surveyed_in {
            true => BTreeMap::new(),
            false => self.survey(&host.row, &poll.machines, timeline).await?,
        };
        // A change since the restore can have raised the revision above the agent's.
        let mut was_restored = self.contacts.enter_timeline(name, timeline) && poll.revision > 0;
        let ends = Instant::now() + Duration::from_secs(POLL_WAIT_SECONDS);
        self.queue.polled(name, poll);
        let mut messages = self.queue.polls.subscribe(name);
        loop {
            let news = self.ledger.record(&names::news(name)).await?;
            let revision = news.map_or(0, |news| news.version);
            let mut questions = self.queue.polls.calls.waiting(name);
            questions.retain(|question| !poll.heard.contains(&question.id));
            was_restored |= revision < poll.revision;
            if was_restored {
                tracing::info!(host = %name, "the metadata was restored: resending all VM assignments to the host");
                return Ok(State {
                    more: true,
                    ..State::default()
                });
            }
            if revision > poll.revision {
                let mut state = self.state(name, poll.revision, revision).await?;
                // An assignment for an earlier copy would power off a VM that the host may get to keep.
                state
                    .machines
                    .retain(|vm| !vm.left || unsettled.get(&vm.id).is_none_or(|has| *has <= vm.generation));
                return Ok(State { questions, ..state });
            }
            if !questions.is_empty() || !may_wait {
                return Ok(State {
                    revision: poll.revision,
                    questions,
                    ..State::default()
                });
            }
            may_wait = messages.wait(&self.ledger, ends).await?;
        }
    }

    /// What machines can use there is written when it is new.
    async fn note(&self, host: &Stored<Host>, poll: &Poll) -> Result<(), LedgerError> {
        let row = Host {
            room: Some(poll.room),
            features: poll.features.clone(),
            ..host.row.clone()
        };
        if row == host.row {
            return Ok(());
        }
        let mut entry = Entry::default();
        self.put_host(&mut entry, host.unchanged(), &row).await?;
        // Overtaken by the same news from another poll, or by an operator: the next poll says it again.
        self.committed(entry).await.map(drop)
    }
}
