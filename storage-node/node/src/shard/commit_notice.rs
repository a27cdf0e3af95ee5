//! Skips the message that notifies a follower of a commit, if the next entry follows at once and carries the same information.
//!
//! openraft sends an append without entries after each commit. With a client that writes sequentially, those are half of the
//! messages between nodes, and the next entry would queue behind them.

use std::time::Duration;

use tokio::sync::watch;

use super::types::LogId;

/// How long a follower may learn of a commit later.
const WAIT_MAX: Duration = Duration::from_millis(2);

/// The state of one link to a follower. A new link leaves out nothing, and openraft makes one for each heartbeat that confirms a
/// read (CON-1).
pub(super) struct CommitNotice {
    /// The newest entry of the leader's log.
    appended: watch::Receiver<Option<LogId>>,
    confirmed: Option<LogId>,
}

impl CommitNotice {
    pub(super) fn new(appended: watch::Receiver<Option<LogId>>) -> Self {
        Self {
            appended,
            confirmed: None,
        }
    }

    /// The follower has confirmed an append whose entries end with `last`.
    pub(super) fn note_confirmed(&mut self, last: Option<LogId>) {
        self.confirmed = last;
    }

    /// Whether the append of so many `entries` after `before` can be left out. Call it for every append.
    pub(super) async fn is_needless(&mut self, before: Option<LogId>, entries: usize) -> bool {
        let confirmed = self.confirmed.take();
        if confirmed.is_none() || confirmed != before || entries > 0 {
            return false;
        }
        let next = self.appended.wait_for(|last| *last > confirmed);
        matches!(tokio::time::timeout(WAIT_MAX, next).await, Ok(Ok(_)))
    }
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn con_1_only_the_first_empty_append_between_two_entries_is_left_out() {
        let entry = |index| Some(LogId::new(CommittedLeaderId::new(1, 1), index));
        let appended = watch::Sender::new(entry(8));
        let mut notice = CommitNotice::new(appended.subscribe());
        assert!(!notice.is_needless(None, 0).await && !notice.is_needless(entry(7), 0).await);
        for (confirmed, before, entries, expected) in
            [(7, 7, 0, true), (7, 7, 1, false), (7, 6, 0, false), (8, 8, 0, false)]
        {
            notice.note_confirmed(entry(confirmed));
            assert_eq!(notice.is_needless(entry(before), entries).await, expected);
            assert!(!notice.is_needless(entry(before), 0).await, "a heartbeat is sent");
        }
        notice.note_confirmed(entry(8));
        let next = async { appended.send_replace(entry(9)) };
        assert!(tokio::join!(biased; notice.is_needless(entry(8), 0), next).0);
    }
}
