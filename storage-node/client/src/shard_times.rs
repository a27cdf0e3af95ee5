//! This process's estimate of each shard's time, and the timestamps that it puts in ids.
//!
//! A shard purges replies and abandoned streams by the timestamps in their ids. So it refuses a command that is older than the
//! replies it keeps ([`REQUEST_WINDOW_MS`]) and a stream that is dated far in the future
//! ([`STREAM_AHEAD_MS`](metadata::STREAM_AHEAD_MS)), and it keeps future-dated ids for longer. A shard's time follows the
//! clocks of a majority of voters, and only leaders advance it. A sender uses the later of its local clock and the shard's
//! time, but never a time far ahead of the shard's. So a wrong clock harms neither its own process nor the shard.
//!
//! | What the process knows | The timestamp of an id |
//! |---|---|
//! | the shard's time, with a steady local clock since | the local clock, within [`AHEAD_MAX_MS`] after the shard's time |
//! | the same, but it is stale, the clock was set or the computer slept | the later of the two, as either may be wrong |
//! | nothing | the local clock |
//!
//! In the last two cases the process queries the shard immediately, and starts no stream before the response arrives: a
//! timestamp that is too early costs one refusal, but one in the future costs the whole upload.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use clock::{Rng, WallClock, milliseconds};
use ids::{RequestId, ShardId};
use metadata::REQUEST_WINDOW_MS;
use metadata::command::{Command, Envelope};
use metadata::query::{Answer, Found, Query};
use metadata::reply::Reply;
use parking_lot::Mutex;
use tokio::time::Instant;
use wire::CallKind;
use wire::calls::{ProposeCall, QueryCall, ReadFrom, encode};

use super::PlaneError;
use super::shard_caller::ShardCaller;

/// How far after the shard's time an id is dated at most, in milliseconds.
const AHEAD_MAX_MS: u64 = REQUEST_WINDOW_MS;
/// How long after the start every shard is asked first: the nodes of a cluster often start together.
const FIRST_LOOK: Duration = Duration::from_secs(1);
/// The pause between two looks at what has to be asked.
const LOOK: Duration = Duration::from_secs(1);
/// A shard is asked again after this time. Shard time that lies ahead goes at half its pace, so what was heard is wrong by
/// half of this at the most.
const ASKED_AGAIN: Duration = Duration::from_secs(60);
/// What was heard longer ago does not hold any more.
const HOLDS_FOR: Duration = Duration::from_secs(300);
/// The own clock was set when it has moved by so much more or less than the steady one, in milliseconds.
const STEP_MIN_MS: u64 = 60_000;
/// A shard that shows a time so far from the own clock may have stood still, in milliseconds: an idle one stamps an entry
/// a minute, one without a leader none.
const STOOD_MIN_MS: u64 = 120_000;
/// How long a shard may take to answer.
const DEADLINE: Duration = Duration::from_secs(5);

/// What a shard's time was, and what the clocks here showed then.
#[derive(Clone, Copy, Debug)]
struct Heard {
    time_ms: u64,
    own_ms: u64,
    at: Instant,
}

/// The shard's time now, by what was heard of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Known {
    time_ms: u64,
    /// The own clock has gone on evenly since.
    holds: bool,
}

impl Heard {
    fn known(&self, own_ms: u64, now: Instant) -> Known {
        let since = now.saturating_duration_since(self.at);
        let since_ms = milliseconds(since);
        let steps_ms = own_ms.abs_diff(self.own_ms.saturating_add(since_ms));
        Known {
            time_ms: self.time_ms.saturating_add(since_ms),
            holds: since < HOLDS_FOR && steps_ms < STEP_MIN_MS,
        }
    }
}

/// Dates an id by the table above. Plain function.
fn date(own_ms: u64, shard: Option<Known>) -> u64 {
    match shard {
        Some(Known { time_ms, holds: true }) => own_ms.clamp(time_ms, time_ms.saturating_add(AHEAD_MAX_MS)),
        Some(Known { time_ms, holds: false }) => own_ms.max(time_ms),
        None => own_ms,
    }
}

/// The times of all shards.
pub(super) struct ShardTimes {
    shards: Arc<ShardCaller>,
    clock: Arc<dyn WallClock>,
    rng: Arc<dyn Rng>,
    heard: Mutex<HashMap<ShardId, Heard>>,
}

impl ShardTimes {
    pub(super) fn new(shards: Arc<ShardCaller>, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>) -> Self {
        Self {
            shards,
            clock,
            rng,
            heard: Mutex::default(),
        }
    }

    fn known(&self, shard: ShardId, own_ms: u64) -> Option<Known> {
        let heard = self.heard.lock().get(&shard).copied()?;
        Some(heard.known(own_ms, Instant::now()))
    }

    /// What an id for `shard` is dated with when the own clock shows `own_ms`.
    pub(super) fn date_ms(&self, shard: ShardId, own_ms: u64) -> u64 {
        date(own_ms, self.known(shard, own_ms))
    }

    /// The time of `shard`; `None` while it is not known for certain.
    pub(super) fn now_ms(&self, shard: ShardId) -> Option<u64> {
        let known = self.known(shard, self.clock.now_ms()).filter(|known| known.holds)?;
        Some(known.time_ms)
    }

    /// The time of `shard`, which is asked unless that is known for certain.
    ///
    /// # Errors
    /// When it does not answer.
    pub(super) async fn learn(&self, shard: ShardId) -> Result<u64, PlaneError> {
        match self.now_ms(shard) {
            Some(time_ms) => Ok(time_ms),
            None => self.ask(shard).await,
        }
    }

    /// Asks a shard; what was heard before stays when it does not answer.
    ///
    /// # Errors
    /// When it does not.
    pub(super) async fn ask(&self, shard: ShardId) -> Result<u64, PlaneError> {
        let mut time_ms = self.last_stamp(shard).await?;
        if time_ms.abs_diff(self.clock.now_ms()) >= STOOD_MIN_MS {
            self.have_stamped(shard, time_ms).await?;
            time_ms = self.last_stamp(shard).await?;
        }
        let heard = Heard {
            time_ms,
            own_ms: self.clock.now_ms(),
            at: Instant::now(),
        };
        self.heard.lock().insert(shard, heard);
        Ok(time_ms)
    }

    /// What the shard's last entry was stamped with.
    async fn last_stamp(&self, shard: ShardId) -> Result<u64, PlaneError> {
        let body = encode(&QueryCall {
            shard,
            query: Query::Summary,
            from: ReadFrom::Leader,
        });
        match self
            .shards
            .ask::<Answer>(shard, CallKind::Query, body, DEADLINE)
            .await?
        {
            Ok(Found::Summary(summary)) => Ok(summary.time_ms),
            _ => Err(PlaneError::Unavailable {
                shard,
                reason: "unexpected response type".to_owned(),
            }),
        }
    }

    /// Has the shard's leader stamp an entry that changes nothing else.
    async fn have_stamped(&self, shard: ShardId, time_ms: u64) -> Result<(), PlaneError> {
        let tick = Envelope {
            request: RequestId::new(time_ms, self.rng.u128()),
            command: Command::Tick,
        };
        let body = encode(&ProposeCall {
            shard,
            envelopes: vec![tick],
        });
        let stamped = self.shards.ask::<Vec<Reply>>(shard, CallKind::Propose, body, DEADLINE);
        stamped.await.map(drop)
    }

    fn is_to_be_asked(&self, shard: ShardId) -> bool {
        let recent = |heard: &Heard| heard.at.elapsed() < ASKED_AGAIN;
        self.now_ms(shard).is_none() || !self.heard.lock().get(&shard).is_some_and(recent)
    }

    /// Keeps the times of all shards until the task is dropped.
    pub(super) async fn run(self: Arc<Self>) {
        let times = self.as_ref();
        tokio::time::sleep(FIRST_LOOK).await;
        loop {
            let last = times.shards.layout.get().shards.count;
            let shards = (0..=last).map(ShardId).filter(|shard| times.is_to_be_asked(*shard));
            let asked = shards.map(|shard| async move { (shard, times.ask(shard).await) });
            for (shard, answered) in futures::future::join_all(asked).await {
                if let Err(error) = answered {
                    tracing::debug!(%shard, %error, "a shard's time is not known");
                }
            }
            tokio::time::sleep(LOOK).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata::STREAM_AHEAD_MS;

    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    const NOW_MS: u64 = 1_700_000_000_000;

    /// What a clock shows that is off by so much at [`NOW_MS`].
    const CLOCKS: [u64; 7] = [
        0,
        NOW_MS - 48 * HOUR_MS,
        NOW_MS - HOUR_MS / 12,
        NOW_MS,
        NOW_MS + HOUR_MS / 12,
        NOW_MS + 8 * HOUR_MS,
        NOW_MS + 90_000 * HOUR_MS,
    ];

    fn heard(own_ms: u64, at: Instant) -> Heard {
        let time_ms = NOW_MS;
        Heard { time_ms, own_ms, at }
    }

    #[tokio::test(start_paused = true)]
    async fn whatever_the_own_clock_shows_a_shard_takes_what_is_dated_by_its_time() {
        let begun = Instant::now();
        for own_ms in CLOCKS {
            for seconds in [0, 60, 299] {
                let known = heard(own_ms, begun).known(own_ms + seconds * 1_000, begun + Duration::from_secs(seconds));
                assert!(known.holds);
                let made_ms = date(own_ms + seconds * 1_000, Some(known));
                // It went at its full pace, or at half of it.
                for shard_ms in [seconds * 1_000, seconds * 500].map(|since_ms| NOW_MS + since_ms) {
                    assert!(made_ms + REQUEST_WINDOW_MS > shard_ms, "{own_ms} {seconds}: too old");
                    assert!(
                        made_ms < shard_ms + STREAM_AHEAD_MS / 2,
                        "{own_ms} {seconds}: too far ahead"
                    );
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_was_set_proves_nothing_until_the_shard_is_asked_again() {
        let begun = Instant::now();
        let later = begun + Duration::from_secs(10);
        for own_ms in CLOCKS.into_iter().filter(|own_ms| own_ms.abs_diff(NOW_MS) > 0) {
            let known = heard(NOW_MS, begun).known(own_ms, later);
            assert!(!known.holds, "{own_ms}");
            // The machine may have slept, so a later time may be the right one; an earlier one is not.
            assert_eq!(date(own_ms, Some(known)), own_ms.max(NOW_MS + 10_000));
        }
        let known = heard(NOW_MS, begun).known(NOW_MS + 300_000, begun + HOLDS_FOR);
        assert!(!known.holds, "it is too long ago");
        assert_eq!(date(7, None), 7);
    }
}
