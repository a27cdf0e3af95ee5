//! Enforces a volume's QoS spec, with a token bucket for each limit.
//!
//! A connection's buckets start empty, and a request waits for its own tokens. So reconnecting gains nothing, and servers share
//! no state.

use std::time::Duration;

use nbd::Access;
use openstack::Refusal;
use tokio::time::Instant;

use super::Exports;
use crate::qos::{Rates, rates_of};
use crate::table::Row;
use crate::{Volume, names};

/// A bucket holds the tokens of this time.
const BURST: Duration = Duration::from_secs(1);
const VOLUMES_PER_READ: usize = 128;

pub(super) struct Throttle {
    rates: Rates,
    /// When each bucket was, or will be, empty. Unlike a number of tokens, that stays valid when the rate changes.
    empty_at: [Instant; 6],
}

impl Throttle {
    pub(super) fn new(rates: Rates, now: Instant) -> Self {
        Self {
            rates,
            empty_at: [now; 6],
        }
    }

    pub(super) fn is_unlimited(&self) -> bool {
        self.rates.iter().all(Option::is_none)
    }

    /// Takes a request's tokens, and returns how long it must wait for them.
    pub(super) fn take(&mut self, access: Access, bytes: u32, now: Instant) -> Duration {
        let costs = match access {
            Access::Read => [1, 1, 0, bytes, bytes, 0],
            Access::Write => [1, 0, 1, bytes, 0, bytes],
        };
        let (earliest, mut start) = (now.checked_sub(BURST).unwrap_or(now), now);
        for ((empty_at, rate), cost) in self.empty_at.iter_mut().zip(self.rates).zip(costs) {
            let Some(rate) = rate else { continue };
            *empty_at = earliest.max(*empty_at) + Duration::from_nanos(u64::from(cost) * 1_000_000_000 / rate);
            start = start.max(*empty_at);
        }
        start - now
    }
}

impl Exports {
    /// Applies changes of specs, and of the types and sizes of volumes, to the open connections.
    pub(super) async fn refresh_limits(&self) -> Result<(), Refusal> {
        let connections = Vec::from_iter(self.connections.lock().all().cloned());
        if connections.is_empty() {
            return Ok(());
        }
        let specs = self.volumes.qos_specs().await?.row;
        if specs.iter().all(|spec| spec.types.is_empty()) {
            for connection in connections {
                connection.throttle.lock().rates = Rates::default();
            }
            return Ok(());
        }
        for chunk in connections.chunks(VOLUMES_PER_READ) {
            let names = Vec::from_iter(chunk.iter().map(|open| names::row(Volume::KIND, open.ticket.volume)));
            let volumes = self.volumes.ledger.get_all::<Volume>(&names).await?;
            for (connection, volume) in chunk.iter().zip(volumes) {
                let Some(volume) = volume else { continue };
                connection.throttle.lock().rates = rates_of(&specs, &volume.row);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_counts_its_own_requests() {
        let now = Instant::now();
        let expected = [[1, 1], [1, 0], [0, 1], [50, 50], [50, 0], [0, 50]];
        for (limit, expected) in expected.into_iter().enumerate() {
            let mut rates = Rates::default();
            rates[limit] = Some(1000);
            let wait = |access| Throttle::new(rates, now).take(access, 50, now).as_millis();
            assert_eq!([Access::Read, Access::Write].map(wait), expected);
        }
    }

    #[test]
    fn the_tightest_limit_decides_and_idling_saves_one_second() {
        for (bytes, seconds) in [(1, 9), (500, 49)] {
            let opened = Instant::now();
            let mut throttle = Throttle::new([Some(10), None, None, Some(1000), None, None], opened);
            let begun = opened + Duration::from_secs(3600);
            let ended = (0..100).fold(begun, |now, _| now + throttle.take(Access::Write, bytes, now));
            assert_eq!(ended - begun, Duration::from_secs(seconds));
        }
    }
}
