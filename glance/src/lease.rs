//! Detects abandoned upload attempts, as a pure function of the observed leases.
//!
//! The uploading process rewrites its lease every [`RENEW_EVERY`], which changes the record's version. An attempt expires
//! when a process has watched its lease for [`LEASE`] and seen no change. No clocks are compared, so a clock step expires
//! nothing. Unobserved time does not count: after an outage of the shard or of the watching process, every holder gets a
//! full lease period again.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::image::ImageId;

/// How often a holder writes its lease.
pub(crate) const RENEW_EVERY: Duration = Duration::from_secs(8);
/// How long a lease without news is good.
pub(crate) const LEASE: Duration = Duration::from_secs(30);
/// How often every process looks at all leases. With [`LEASE`] and two looks, an attempt whose process was killed is
/// over within 40 seconds.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Two looks that are further apart say nothing of the time between them.
const GAP_MAX: Duration = Duration::from_secs(12);

/// What one process has seen of the leases. It holds as many entries as there are uploads under way.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    looked: Option<Instant>,
    /// The version each lease has, and since when it was seen with it.
    seen: BTreeMap<ImageId, (u64, Instant)>,
}

impl Watch {
    /// Takes a look at all leases, with their versions; answers those that are over.
    pub(crate) fn look(&mut self, now: Instant, leases: &[(ImageId, u64)]) -> Vec<(ImageId, u64)> {
        let watched = self.looked.is_some_and(|looked| now.duration_since(looked) <= GAP_MAX);
        let before = std::mem::take(&mut self.seen);
        self.looked = Some(now);
        for (id, version) in leases {
            let known = before.get(id).filter(|(known, _)| watched && known == version);
            self.seen.insert(*id, *known.unwrap_or(&(*version, now)));
        }
        let over = self
            .seen
            .iter()
            .filter(|(_, (_, since))| now.duration_since(*since) >= LEASE);
        over.map(|(id, (version, _))| (*id, *version)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks every `step` seconds, `until` seconds long, at a lease whose version follows from the time.
    fn over_after(step: u64, until: u64, version: impl Fn(u64) -> u64) -> Option<u64> {
        let (mut watch, began, id) = (Watch::default(), Instant::now(), ImageId::from_bytes([1; 16]));
        (0..=until).step_by(usize::try_from(step).expect("small")).find(|at| {
            let now = began + Duration::from_secs(*at);
            !watch.look(now, &[(id, version(*at))]).is_empty()
        })
    }

    #[test]
    fn a_lease_that_is_renewed_never_ends() {
        assert_eq!(over_after(5, 3600, |at| 1 + at / RENEW_EVERY.as_secs()), None);
    }

    #[test]
    fn a_lease_without_news_ends_in_time() {
        assert_eq!(over_after(5, 3600, |at| 1 + at.min(64) / 8), Some(95));
        assert_eq!(over_after(5, 3600, |_| 1), Some(30));
    }

    #[test]
    fn time_without_a_look_does_not_count() {
        assert_eq!(over_after(13, 3600, |_| 1), None);
        let (mut watch, began, id) = (Watch::default(), Instant::now(), ImageId::from_bytes([1; 16]));
        let mut look = |at: u64| watch.look(began + Duration::from_secs(at), &[(id, 1)]).len();
        assert_eq!((look(0), look(10), look(20)), (0, 0, 0));
        assert_eq!((look(600), look(610), look(620), look(630)), (0, 0, 0, 1));
    }

    #[test]
    fn leases_that_are_gone_are_forgotten() {
        let (mut watch, now) = (Watch::default(), Instant::now());
        watch.look(now, &[(ImageId::from_bytes([1; 16]), 1)]);
        watch.look(now, &[]);
        assert!(watch.seen.is_empty());
    }
}
