//! Detects abandoned upload attempts by their leases, which the uploading process rewrites every [`RENEW_EVERY`].
//!
//! An expired lease aborts an upload, so unobserved time does not count: after an outage of the shard or of the watching
//! process, every holder gets a full period again.

use std::time::Duration;

use ledger::LeaseWatch;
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
pub(crate) struct Watch(Option<(Instant, LeaseWatch<ImageId>)>);

impl Watch {
    /// Takes all leases, with their versions, and returns those that have expired.
    pub(crate) fn look(&mut self, now: Instant, leases: &[(ImageId, u64)]) -> Vec<(ImageId, u64)> {
        self.0.take_if(|(looked, _)| now.duration_since(*looked) > GAP_MAX);
        let (looked, watch) = self.0.get_or_insert_with(|| (now, LeaseWatch::new(LEASE)));
        *looked = now;
        watch.expired(leases.iter().copied(), now)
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
}
