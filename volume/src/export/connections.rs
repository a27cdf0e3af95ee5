//! The connections of one server: their limits (MEM-1), and the volumes whose requests have just failed.
//!
//! A full cluster still accepts tickets. To keep the guest paused with a reason, the server makes its relay back off, and then
//! lets the next connection fail at its first error.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use nbd::Memory;
use tokio::time::Instant;
use uuid::Uuid;

use super::Refused;
use super::device::Connection;

pub(super) const CONNECTIONS_MAX: usize = 2048;
const BACKOFF: Duration = Duration::from_secs(4);
/// For this long after a failure, requests are not retried.
const FAIL_FAST: Duration = Duration::from_secs(20);

pub(super) struct Connections {
    memory: Memory,
    host_bytes: usize,
    /// The share of each host that has connections.
    hosts: BTreeMap<String, Weak<Memory>>,
    /// By volume.
    open: BTreeMap<Uuid, Arc<Connection>>,
    failed: BTreeMap<Uuid, Instant>,
}

impl Connections {
    pub(super) fn new(memory_bytes: usize) -> Self {
        Self {
            memory: Memory::new(memory_bytes),
            // A host that stops reading must leave memory for the others.
            host_bytes: memory_bytes / 4,
            hosts: BTreeMap::new(),
            open: BTreeMap::new(),
            failed: BTreeMap::new(),
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Connection>> {
        self.open.values()
    }

    pub(super) fn check_room(&self, volume: Uuid) -> Result<(), Refused> {
        let fits = self.open.len() < CONNECTIONS_MAX || self.open.contains_key(&volume);
        fits.then_some(()).ok_or(Refused::Busy)
    }

    pub(super) fn check_backoff(&self, volume: Uuid, now: Instant) -> Result<(), Refused> {
        match self.failed.get(&volume) {
            Some(failed) if now < *failed + BACKOFF => Err(Refused::Failing),
            _ => Ok(()),
        }
    }

    pub(super) fn retry_from(&self, volume: Uuid, now: Instant) -> Instant {
        self.failed.get(&volume).map_or(now, |failed| *failed + FAIL_FAST)
    }

    /// Ends the volume's previous connection, and returns the memory for this one. `None` if there is no room.
    pub(super) fn insert(&mut self, new: &Arc<Connection>) -> Option<Arc<Memory>> {
        self.check_room(new.ticket.volume).ok()?;
        let memory = self.memory_of(&new.ticket.host);
        if let Some(previous) = self.open.insert(new.ticket.volume, new.clone()) {
            previous.replaced.notify_one();
        }
        self.update_gauge();
        Some(memory)
    }

    pub(super) fn memory_of(&mut self, host: &str) -> Arc<Memory> {
        self.hosts.retain(|_, memory| memory.strong_count() > 0);
        let memory = self
            .hosts
            .get(host)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| Arc::new(self.memory.share(self.host_bytes)));
        self.hosts.insert(host.to_owned(), Arc::downgrade(&memory));
        memory
    }

    pub(super) fn remove(&mut self, ended: &Arc<Connection>, now: Instant) {
        let volume = ended.ticket.volume;
        if self.open.get(&volume).is_some_and(|open| Arc::ptr_eq(open, ended)) {
            self.open.remove(&volume);
        }
        if ended.gave_up() {
            self.note_failure(volume, now);
        }
        self.update_gauge();
    }

    pub(super) fn note_failure(&mut self, volume: Uuid, now: Instant) {
        self.failed.retain(|_, failed| now < *failed + FAIL_FAST);
        if self.failed.len() < CONNECTIONS_MAX {
            self.failed.insert(volume, now);
        }
    }

    fn update_gauge(&self) {
        metrics::gauge!("halo_volume_connections").set(self.open.len() as f64);
    }
}
