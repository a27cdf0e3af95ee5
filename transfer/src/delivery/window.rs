//! Decides which of a queue's entries to send: several at once, each key's in order, and slowly while the endpoint fails.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use store::queues::Entry;
use store::{Key, Seq};
use tokio::time::Instant;

/// The most entries in memory. The queue stalls if so many are for keys that keep failing.
const ENTRIES_MAX: usize = 1024;
const SENDING_MAX: usize = 64;
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Window {
    /// Read from the queue, and not yet removed there.
    known: BTreeSet<Seq>,
    /// Each key's undelivered entries. Only the first is sent.
    by_key: BTreeMap<Key, VecDeque<Entry>>,
    ready: VecDeque<Key>,
    /// Keys whose first entry has failed, and when to try again.
    delayed: VecDeque<(Instant, Key)>,
    errors: BTreeMap<Key, String>,
    pub(super) sending: usize,
    /// Since the last success: the pause between attempts, and its end.
    pause: Option<(Duration, Instant)>,
}

impl Window {
    pub(super) fn room(&self) -> usize {
        ENTRIES_MAX.saturating_sub(self.known.len())
    }

    pub(super) fn is_drained(&self) -> bool {
        self.by_key.is_empty()
    }

    pub(super) fn error(&self) -> Option<String> {
        self.errors.values().next().cloned()
    }

    pub(super) fn add(&mut self, entry: Entry) {
        if self.known.insert(entry.number) {
            let entries = self.by_key.entry(entry.key.clone()).or_default();
            if entries.is_empty() {
                self.ready.push_back(entry.key.clone());
            }
            entries.push_back(entry);
        }
    }

    /// The shard has removed the entry.
    pub(super) fn forget(&mut self, number: Seq) {
        self.known.remove(&number);
    }

    pub(super) fn next(&mut self, now: Instant) -> Option<Entry> {
        let due = self.delayed.partition_point(|(at, _)| *at <= now);
        self.ready.extend(self.delayed.drain(..due).map(|(_, key)| key));
        if self.sending == SENDING_MAX || self.pause.is_some_and(|(_, end)| now < end) {
            return None;
        }
        let entry = self.by_key.get(&self.ready.pop_front()?)?.front()?.clone();
        self.pause = self.pause.map(|(pause, _)| (PAUSE_MAX.min(2 * pause), now + pause));
        self.sending += 1;
        Some(entry)
    }

    pub(super) fn succeeded(&mut self, key: Key) {
        (self.sending, self.pause) = (self.sending - 1, None);
        self.errors.remove(&key);
        match self.by_key.get_mut(&key).filter(|entries| entries.len() > 1) {
            Some(entries) => {
                entries.pop_front();
                self.ready.push_back(key);
            }
            None => drop(self.by_key.remove(&key)),
        }
    }

    pub(super) fn failed(&mut self, key: Key, error: String, now: Instant) {
        self.sending -= 1;
        // A key that has failed before says nothing about the others.
        if self.errors.insert(key.clone(), error).is_none() {
            self.pause.get_or_insert((FIRST_PAUSE, now + FIRST_PAUSE));
        }
        self.delayed.push_back((now + PAUSE_MAX / 3, key));
    }
}

#[cfg(test)]
mod tests {
    use store::VersionSelector;
    use store::queues::Item;

    use super::*;

    #[test]
    fn a_failing_entry_holds_up_only_its_own_key() {
        let (mut window, now) = (Window::default(), Instant::now());
        for (number, key) in [(1, "a"), (2, "a"), (3, "b"), (1, "a"), (4, "b")] {
            window.add(Entry {
                number: Seq(number),
                at_ms: 0,
                key: key.into(),
                revision: 0,
                item: Item::Object(VersionSelector::Null),
            });
        }
        let sent = |window: &mut Window, at| Vec::from_iter(std::iter::from_fn(|| Some(window.next(at)?.number.0)));
        assert_eq!(sent(&mut window, now), [1, 3]);
        window.succeeded("b".into());
        window.failed("a".into(), "down".into(), now);
        assert!(sent(&mut window, now).is_empty());
        assert_eq!(sent(&mut window, now + FIRST_PAUSE), [4]);
        window.succeeded("b".into());
        assert_eq!(window.error().as_deref(), Some("down"));
        for number in [1, 2] {
            assert_eq!(sent(&mut window, now + PAUSE_MAX), [number]);
            window.succeeded("a".into());
        }
        assert!(window.is_drained() && window.error().is_none());
    }
}
