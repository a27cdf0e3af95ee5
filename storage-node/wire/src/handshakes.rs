//! Limits the number of handshakes in progress (MEM-1).
//!
//! Any peer that can reach the port can start a handshake, so only a few are allowed at once. At the limit, a new one cancels
//! the oldest. A process of the cluster finishes its handshake quickly, so idle unauthenticated connections cannot lock it out.

use std::collections::VecDeque;
use std::future::Future;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// Handshakes at once.
const HANDSHAKES_MAX: usize = 64;

/// The handshakes of one port, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Handshakes(Mutex<VecDeque<CancellationToken>>);

impl Handshakes {
    /// Does a handshake; `None`: it was ended by newer ones.
    pub(crate) async fn run<T>(&self, handshake: impl Future<Output = T>) -> Option<T> {
        let turn = CancellationToken::new();
        // Ended with this future: one that is not in progress any more has no place.
        let _ended = turn.clone().drop_guard();
        {
            let mut turns = self.0.lock();
            turns.retain(|turn| !turn.is_cancelled());
            if turns.len() >= HANDSHAKES_MAX
                && let Some(oldest) = turns.pop_front()
            {
                oldest.cancel();
            }
            turns.push_back(turn.clone());
        }
        turn.run_until_cancelled(handshake).await
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::future::join_all;
    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn the_oldest_of_too_many_is_ended() {
        let handshakes = Handshakes::default();
        let mut silent: Vec<_> = (0..=HANDSHAKES_MAX)
            .map(|_| Box::pin(handshakes.run(pending::<()>())))
            .collect();
        for handshake in &mut silent {
            assert!(poll!(handshake.as_mut()).is_pending());
        }
        assert_eq!(silent.remove(0).await, None);
        assert!(poll!(silent[0].as_mut()).is_pending());
        drop(silent);
        let quick = join_all((0..HANDSHAKES_MAX).map(|n| handshakes.run(async move { n }))).await;
        assert!(quick.iter().all(Option::is_some));
        assert_eq!(handshakes.run(async { 7 }).await, Some(7));
    }
}
