//! Chooses the queue in which a secret waits for verification. Hashing capacity and LDAP connections are scarce, and a guess
//! costs as much as a valid login. So suspected guesses get only part of the queue's slots ([`Lane`]).
//!
//! ```text
//! address with no recent failure and few concurrent attempts    the normal lane
//! address with a recent failure or many concurrent attempts     the lane of guesses, unless this secret was recently correct
//! ```
//! Behind a load balancer all clients share one address, so the exception for recently correct secrets is what lets repeated
//! logins through. Only one byte of a correct secret's keyed hash is remembered, which is too little to confirm a guess. Nothing
//! here depends on whether the user exists, so waiting times do not reveal that.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use clock::Rng;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use tokio::time::Instant;

use crate::error::IdentityError;
use crate::passwords::Lane;
use crate::service::Identity;

/// How long a wrong guess counts against its address.
const REMEMBERED: Duration = Duration::from_secs(60);
/// Secrets of one address that are judged at once before the next ones count as guesses.
const AT_ONCE_MAX: usize = 16;
/// Addresses, and right secrets, that are remembered.
const REMEMBERED_MAX: usize = 4096;

#[derive(Default)]
struct Address {
    judging: AtomicUsize,
    wrong_at: Mutex<Option<Instant>>,
}

/// What one process has seen of those who want to be let in.
pub(crate) struct Strangers {
    addresses: Cache<Option<IpAddr>, Arc<Address>>,
    /// By whose secret it is.
    right: Cache<[u8; 32], u8>,
    key: [u8; 32],
}

/// One secret on its way to be judged.
pub(super) struct Attempt {
    address: Arc<Address>,
    pub(super) lane: Lane,
    owner: [u8; 32],
    mark: u8,
}

impl Strangers {
    pub(crate) fn new(rng: &dyn Rng) -> Self {
        let mut key = [0; 32];
        rng.fill(&mut key);
        Self {
            addresses: Cache::new(REMEMBERED_MAX),
            right: Cache::new(REMEMBERED_MAX),
            key,
        }
    }

    /// Sees a secret come that is said to be `owner`'s; it is on its way until the answer is dropped.
    pub(super) fn meet(&self, from: Option<IpAddr>, owner: &str, secret: &str) -> Attempt {
        let (owner, mark) = (self.hash(owner), self.hash(secret)[0]);
        let address = self.addresses.get(&from).unwrap_or_else(|| {
            let new = Arc::new(Address::default());
            self.addresses.insert(from, new.clone());
            new
        });
        let others = address.judging.fetch_add(1, Ordering::Relaxed);
        let wrong_at = *address.wrong_at.lock();
        let is_known = self.right.get(&owner) == Some(mark);
        let lane = lane(wrong_at.map(|at| at.elapsed()), others, is_known);
        Attempt {
            address,
            lane,
            owner,
            mark,
        }
    }

    /// Remembers what became of it.
    pub(super) fn judged(&self, attempt: &Attempt, is_right: bool) {
        if is_right {
            self.right.insert(attempt.owner, attempt.mark);
        } else {
            *attempt.address.wrong_at.lock() = Some(Instant::now());
        }
    }

    fn hash(&self, text: &str) -> [u8; 32] {
        *blake3::keyed_hash(&self.key, text.as_bytes()).as_bytes()
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        self.address.judging.fetch_sub(1, Ordering::Relaxed);
    }
}

fn lane(last_wrong: Option<Duration>, others: usize, is_known: bool) -> Lane {
    let guesses = last_wrong.is_some_and(|ago| ago < REMEMBERED) || others >= AT_ONCE_MAX;
    if guesses && !is_known { Lane::Guesses } else { Lane::Own }
}

impl Identity {
    /// Whether a secret of `owner` is the one that was hashed; without a hash the answer is no, and takes as long.
    ///
    /// # Errors
    /// [`IdentityError::Busy`].
    pub(super) async fn judge_secret(
        &self,
        from: Option<IpAddr>,
        owner: &str,
        secret: &str,
        hash: Option<&str>,
    ) -> Result<bool, IdentityError> {
        let attempt = self.strangers.meet(from, owner, secret);
        let is_right = self.passwords.verify(secret, hash, attempt.lane).await?;
        self.strangers.judged(&attempt, is_right);
        Ok(is_right)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_wait_apart_unless_the_secret_was_right_lately() {
        let just_now = Some(Duration::from_secs(1));
        assert_eq!(lane(None, 0, false), Lane::Own);
        assert_eq!(lane(just_now, 0, false), Lane::Guesses);
        assert_eq!(lane(just_now, 0, true), Lane::Own);
        assert_eq!(lane(Some(REMEMBERED), 0, false), Lane::Own);
        assert_eq!(lane(None, AT_ONCE_MAX, false), Lane::Guesses);
    }
}
