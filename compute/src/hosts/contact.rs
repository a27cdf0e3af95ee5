//! Tracks which hosts are up, from the polls that this process has received from their agents.
//!
//! This state is in memory only. A host that polls counts as up, and no heartbeat is written.

use std::collections::HashMap;
use std::time::Duration;

use compute_protocol::Poll;
use parking_lot::Mutex;
use tokio::time::Instant;
use uuid::Uuid;

use super::Live;
use crate::schedule::{FAILED_PROJECTS_MAX, Requirements};

/// An agent that is not heard of for so long is silent. A poll is repeated within a second.
pub(crate) const SILENT_AFTER: Duration = Duration::from_secs(30);
/// How long a host whose start failed gets machines only where no other has room. Then one of them finds out whether it
/// was mended.
const FAILS_FOR: Duration = Duration::from_secs(600);

/// All hosts that were heard of.
pub(crate) struct Contacts {
    began: Instant,
    /// When the agents were last asked for new figures.
    pub(super) refreshed: Mutex<Option<Instant>>,
    hosts: Mutex<HashMap<String, Contact>>,
}

#[derive(Default)]
struct Contact {
    /// The agent that polled last; of two with one host's key only this one may start machines.
    agent: Option<Uuid>,
    heard: Option<Instant>,
    /// The last projects whose VMs did not start there, newest first, unless a VM has run since.
    failed: Vec<(String, Instant)>,
    /// Polls that are held now.
    polls: usize,
    /// Machines that are there and that no state has named; a message holds a bounded number of them.
    unknown: Vec<Uuid>,
    /// Those of `agent`. The host's row may still have those of the agent before it.
    features: Vec<String>,
    live: Option<Live>,
    /// Where its last poll came from.
    address: Option<std::net::IpAddr>,
    /// When its last request arrived, and its last one for a lease. A held poll says nothing about a host without power.
    requested: Option<Instant>,
    leased: Option<Instant>,
    /// That of its last poll.
    timeline: u64,
}

impl Contact {
    fn is_heard(&self) -> bool {
        self.polls > 0 || self.heard.is_some_and(|heard| heard.elapsed() <= SILENT_AFTER)
    }
}

/// A poll that is held; its host lives for as long.
pub(crate) struct Held<'a> {
    contacts: &'a Contacts,
    host: String,
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        if let Some(contact) = self.contacts.hosts.lock().get_mut(&self.host) {
            contact.polls -= 1;
            contact.heard = Some(Instant::now());
        }
    }
}

impl Contacts {
    pub(crate) fn new() -> Self {
        Self {
            began: Instant::now(),
            refreshed: Mutex::default(),
            hosts: Mutex::default(),
        }
    }

    /// A poll came in. Answers also whether its agent is another one than before.
    pub(crate) fn hold(&self, host: &str, agent: Uuid) -> (Held<'_>, bool) {
        let mut hosts = self.hosts.lock();
        let contact = hosts.entry(host.to_owned()).or_default();
        let before = contact.agent.replace(agent);
        contact.polls += 1;
        contact.heard = Some(Instant::now());
        let held = Held {
            contacts: self,
            host: host.to_owned(),
        };
        (held, before.is_some_and(|before| before != agent))
    }

    /// Keeps what an agent says about its host: its features, and the machines that it knows nothing of.
    pub(crate) fn keep(&self, host: &str, poll: &Poll) {
        if let Some(contact) = self.hosts.lock().get_mut(host) {
            contact.unknown.clone_from(&poll.unknown);
            contact.features.clone_from(&poll.features);
            contact.live = Live::of(poll);
        }
    }

    pub(crate) fn note_request(&self, host: &str, is_for_lease: bool) {
        let mut hosts = self.hosts.lock();
        let contact = hosts.entry(host.to_owned()).or_default();
        contact.requested = Some(Instant::now());
        contact.leased = contact.requested.filter(|_| is_for_lease).or(contact.leased);
    }

    /// The time since a host's last request, and whether it was renewing a lease until then.
    pub(crate) fn quiet(&self, host: &str) -> (Duration, bool) {
        let (requested, leased) = self
            .hosts
            .lock()
            .get(host)
            .map(|contact| (contact.requested, contact.leased))
            .unwrap_or_default();
        let requested = requested.unwrap_or(self.began);
        (
            requested.elapsed(),
            leased.is_some_and(|leased| requested - leased < SILENT_AFTER / 3),
        )
    }

    pub(crate) fn keep_address(&self, host: &str, address: Option<std::net::IpAddr>) {
        self.hosts.lock().entry(host.to_owned()).or_default().address = address;
    }

    pub(crate) fn address(&self, host: &str) -> Option<std::net::IpAddr> {
        self.hosts.lock().get(host)?.address
    }

    /// Returns whether the host's previous poll was in another timeline.
    pub(crate) fn enter_timeline(&self, host: &str, timeline: u64) -> bool {
        let mut hosts = self.hosts.lock();
        let contact = hosts.get_mut(host);
        contact.is_some_and(|contact| std::mem::replace(&mut contact.timeline, timeline) != timeline)
    }

    /// The features that the agent which polled last lacks.
    pub(crate) fn missing(&self, host: &str, required: &Requirements) -> Vec<String> {
        let hosts = self.hosts.lock();
        required.missing(hosts.get(host).map_or(&[], |contact| &contact.features))
    }

    /// The machines that a host knows nothing of, as it told them last.
    pub(crate) fn unknown(&self, host: &str) -> Vec<Uuid> {
        let hosts = self.hosts.lock();
        hosts
            .get(host)
            .map(|contact| contact.unknown.clone())
            .unwrap_or_default()
    }

    /// Whether this agent is the one that polled last.
    pub(crate) fn is_current(&self, host: &str, agent: Uuid) -> bool {
        self.hosts
            .lock()
            .get(host)
            .is_some_and(|contact| contact.agent == Some(agent))
    }

    /// How long a host's agent has been silent, if it is. After this process has begun all have time to report.
    pub(crate) fn silence(&self, host: &str) -> Option<Duration> {
        let hosts = self.hosts.lock();
        let contact = hosts.get(host);
        if contact.is_some_and(|contact| contact.polls > 0) {
            return None;
        }
        let heard = contact.and_then(|contact| contact.heard).unwrap_or(self.began);
        Some(heard.elapsed()).filter(|silence| *silence > SILENT_AFTER)
    }

    /// Whether a host's agent was heard of lately. Unlike [`Self::silence`] this grants no time to report.
    pub(crate) fn heard(&self, host: &str) -> bool {
        self.hosts.lock().get(host).is_some_and(Contact::is_heard)
    }

    pub(crate) fn last_heard(&self, host: &str) -> Option<Duration> {
        Some(self.hosts.lock().get(host)?.heard?.elapsed())
    }

    /// A host's figures, unless it is silent.
    pub(crate) fn live(&self, host: &str) -> Option<Live> {
        self.hosts
            .lock()
            .get(host)
            .filter(|contact| contact.is_heard())?
            .live
            .clone()
    }

    pub(super) fn has_figures_before(&self, moment: Instant) -> bool {
        let is_older = |contact: &Contact| contact.live.as_ref().is_some_and(|live| live.at < moment);
        self.hosts
            .lock()
            .values()
            .any(|contact| contact.is_heard() && is_older(contact))
    }

    pub(crate) fn lives(&self, host: &str) -> bool {
        self.silence(host).is_none()
    }

    /// A machine runs on a host, or could not be started there although another host may do it.
    pub(crate) fn keep_start(&self, host: &str, project: &str, runs: bool) {
        let mut hosts = self.hosts.lock();
        let failed = &mut hosts.entry(host.to_owned()).or_default().failed;
        if runs {
            failed.clear();
        } else {
            failed.retain(|(other, _)| other != project);
            failed.insert(0, (project.to_owned(), Instant::now()));
            failed.truncate(FAILED_PROJECTS_MAX);
        }
    }

    /// The projects whose VMs recently failed to start on a host.
    pub(crate) fn failed_projects(&self, host: &str) -> Vec<String> {
        let hosts = self.hosts.lock();
        let failed = hosts.get(host).into_iter().flat_map(|contact| &contact.failed);
        let recent = failed.filter(|(_, at)| at.elapsed() <= FAILS_FOR);
        recent.map(|(project, _)| project.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGENT: Uuid = Uuid::from_u128(1);

    #[tokio::test(start_paused = true)]
    async fn a_host_lives_while_it_polls_and_a_while_after() {
        let contacts = Contacts::new();
        assert!(contacts.lives("h"), "this process has only begun");
        assert!(!contacts.heard("h"), "and nobody has polled");
        tokio::time::advance(SILENT_AFTER * 2).await;
        assert!(!contacts.lives("h"));
        let (held, other) = contacts.hold("h", AGENT);
        assert!(!other);
        tokio::time::advance(SILENT_AFTER * 2).await;
        assert!(contacts.lives("h"));
        drop(held);
        assert!(contacts.lives("h") && contacts.heard("h"));
        tokio::time::advance(SILENT_AFTER * 2).await;
        assert_eq!(contacts.silence("h"), Some(SILENT_AFTER * 2));
        assert!(contacts.hold("h", Uuid::from_u128(2)).1, "a second agent is noticed");
        assert!(!contacts.is_current("h", AGENT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_host_fails_until_a_machine_runs_or_time_has_passed() {
        let contacts = Contacts::new();
        for project in ["p", "q", "r", "r"] {
            contacts.keep_start("h", project, false);
        }
        assert_eq!(contacts.failed_projects("h"), ["r", "q"]);
        assert!(contacts.failed_projects("other").is_empty());
        tokio::time::advance(FAILS_FOR * 2).await;
        contacts.keep_start("h", "q", false);
        assert_eq!(contacts.failed_projects("h"), ["q"]);
        contacts.keep_start("h", "p", true);
        assert!(contacts.failed_projects("h").is_empty());
    }
}
