//! The statistics that agents send with every poll. They are kept in memory only.

use std::collections::BTreeMap;
use std::time::Duration;

use compute_protocol::{HostStatistics, Poll, Power};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::service::Compute;

/// How long a refresh waits for agents, and so the shortest time between two.
const REFRESH_WITHIN: Duration = Duration::from_millis(1500);
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// What a host's agent last measured.
#[derive(Clone, Debug)]
pub struct Live {
    /// When it arrived.
    pub at: Instant,
    /// The host's figures.
    pub statistics: HostStatistics,
    /// Its VMs by state.
    pub vms: BTreeMap<&'static str, usize>,
}

impl Live {
    /// An agent of release 0.2 measures nothing.
    pub(super) fn of(poll: &Poll) -> Option<Self> {
        let statistics = poll.statistics.clone()?;
        let count = |power| poll.machines.iter().filter(|vm| vm.power == power).count();
        let suspended = count(Power::Stopped).min(statistics.suspended_vms as usize);
        let vms = [
            ("running", count(Power::Running)),
            ("paused", count(Power::Paused)),
            ("suspended", suspended),
            ("stopped", count(Power::Stopped) - suspended),
            ("crashed", count(Power::Crashed)),
        ];
        Some(Self {
            at: Instant::now(),
            statistics,
            vms: vms.into(),
        })
    }
}

impl Compute {
    /// Asks the agents for new figures, and waits a moment for them. Otherwise they are as old as the current poll.
    pub fn refresh_hosts(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let asked = {
                let mut last = self.contacts.refreshed.lock();
                last.take_if(|last| last.elapsed() >= REFRESH_WITHIN);
                *last.get_or_insert_with(|| {
                    let now = Instant::now();
                    self.queue.fanout();
                    now
                })
            };
            while asked.elapsed() < REFRESH_WITHIN && self.contacts.has_figures_before(asked) {
                sleep(CHECK_EVERY).await;
            }
        })
    }
}
