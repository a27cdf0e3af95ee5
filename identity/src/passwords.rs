//! Hashes passwords with Argon2id (19 MiB, 2 passes, OWASP's first choice) on dedicated threads.
//!
//! At most one hash runs for every two cores, at low priority, and the queue is bounded. So a burst of logins takes neither
//! memory nor cores from object reads and writes (MEM-1). Suspected guesses can fill only part of the queue.

use std::collections::VecDeque;
use std::sync::Arc;

use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use argon2::{Algorithm, Argon2, Params, Version};
use clock::Rng;
use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;
use zeroize::Zeroizing;

use crate::error::IdentityError;

/// Memory of one hash, KiB.
const MEMORY_KIB: u32 = 19 * 1024;
/// Passes over it.
const PASSES: u32 = 2;
/// Checks that may wait; one more is told to come back.
const QUEUE_MAX: usize = 256;
/// Those among them that may be guesses.
const GUESSES_MAX: usize = 192;
/// How much the threads yield to those who serve objects.
const NICE: i32 = 10;
/// Longest password, in bytes: hashing time does not depend on it, copying does.
pub(crate) const PASSWORD_BYTES_MAX: usize = 4096;
const SALT_BYTES: usize = 16;

enum Work {
    Hash {
        salt: [u8; SALT_BYTES],
        answer: oneshot::Sender<Option<String>>,
    },
    Verify {
        hash: String,
        answer: oneshot::Sender<bool>,
    },
}

struct Job {
    password: Zeroizing<String>,
    work: Work,
}

/// Who waits together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Whoever does not seem to guess.
    Own,
    /// What may be guesses of strangers: a part of the places, and every other turn.
    Guesses,
}

/// What one hash costs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashCost {
    memory_kib: u32,
    passes: u32,
}

impl Default for HashCost {
    fn default() -> Self {
        Self {
            memory_kib: MEMORY_KIB,
            passes: PASSES,
        }
    }
}

impl HashCost {
    /// As little as the algorithm can do, for tests that are not about passwords.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn least() -> Self {
        Self {
            memory_kib: Params::MIN_M_COST,
            passes: Params::MIN_T_COST,
        }
    }

    fn argon2(self) -> Argon2<'static> {
        let params = Params::new(self.memory_kib, self.passes, 1, None);
        let params = params.expect("the parameters are within the algorithm's limits");
        Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
    }

    fn hash(self, password: &str, salt: &[u8]) -> Option<String> {
        let hashed = self.argon2().hash_password_with_salt(password.as_bytes(), salt);
        hashed.ok().map(|hash| hash.to_string())
    }
}

/// What waits to be hashed.
#[derive(Default)]
struct Waiting {
    own: VecDeque<Job>,
    guesses: VecDeque<Job>,
    /// Whose turn it was last.
    was_guess: bool,
    ended: bool,
}

impl Waiting {
    /// Takes a job in, if its lane has room.
    fn add(&mut self, job: Job, lane: Lane) -> bool {
        let is_full = self.own.len() + self.guesses.len() >= QUEUE_MAX;
        match lane {
            _ if is_full => return false,
            Lane::Own => self.own.push_back(job),
            Lane::Guesses if self.guesses.len() >= GUESSES_MAX => return false,
            Lane::Guesses => self.guesses.push_back(job),
        }
        true
    }

    /// The lanes take turns as long as somebody waits in both.
    fn next(&mut self) -> Option<Job> {
        self.was_guess = !self.was_guess;
        if self.was_guess {
            self.guesses.pop_front().or_else(|| self.own.pop_front())
        } else {
            self.own.pop_front().or_else(|| self.guesses.pop_front())
        }
    }
}

#[derive(Default)]
struct Queue {
    waiting: Mutex<Waiting>,
    changed: Condvar,
}

/// The threads that hash.
pub(crate) struct Passwords {
    queue: Arc<Queue>,
    /// Compared against when there is no such user, so that the time of an answer does not tell.
    nobody: String,
}

impl Drop for Passwords {
    fn drop(&mut self) {
        self.queue.waiting.lock().ended = true;
        self.queue.changed.notify_all();
    }
}

impl Passwords {
    /// Starts the threads; they end with this value.
    pub(crate) fn start(rng: &dyn Rng, cost: HashCost) -> Self {
        let queue = Arc::new(Queue::default());
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        for _ in 0..(cores / 2).max(1) {
            let queue = queue.clone();
            let thread = std::thread::Builder::new().name("password-hash".to_owned());
            let hashing = move || tasks::watch_thread("password hashing", || work_off(&queue, cost));
            if let Err(error) = thread.spawn(hashing) {
                tracing::error!(%error, "no thread for password hashing");
            }
        }
        let mut bytes = [0; 32];
        rng.fill(&mut bytes);
        let nobody = cost.hash(&hex::encode(bytes), &[7; SALT_BYTES]).unwrap_or_default();
        Self { queue, nobody }
    }

    /// Hashes a new password.
    ///
    /// # Errors
    /// [`IdentityError::Busy`].
    pub(crate) async fn hash(&self, rng: &dyn Rng, password: &str) -> Result<String, IdentityError> {
        let mut salt = [0; SALT_BYTES];
        rng.fill(&mut salt);
        let (answer, answered) = oneshot::channel();
        self.submit(password, Work::Hash { salt, answer }, Lane::Own)?;
        let hashed = answered.await.map_err(|_| IdentityError::Busy)?;
        hashed.ok_or(IdentityError::Invalid("the password cannot be hashed"))
    }

    /// Whether a password is the one that was hashed; without a hash the answer is no, and takes as long.
    ///
    /// # Errors
    /// [`IdentityError::Busy`].
    pub(crate) async fn verify(&self, password: &str, hash: Option<&str>, lane: Lane) -> Result<bool, IdentityError> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Ok(false);
        }
        let (answer, answered) = oneshot::channel();
        let hash_known = hash.is_some();
        let hash = hash.unwrap_or(&self.nobody).to_owned();
        self.submit(password, Work::Verify { hash, answer }, lane)?;
        let same = answered.await.map_err(|_| IdentityError::Busy)?;
        Ok(same && hash_known)
    }

    fn submit(&self, password: &str, work: Work, lane: Lane) -> Result<(), IdentityError> {
        let job = Job {
            password: Zeroizing::new(password.to_owned()),
            work,
        };
        if !self.queue.waiting.lock().add(job, lane) {
            return Err(IdentityError::Busy);
        }
        self.queue.changed.notify_one();
        Ok(())
    }
}

/// The next job; none when there will be no more.
fn wait(queue: &Queue) -> Option<Job> {
    let mut waiting = queue.waiting.lock();
    loop {
        if waiting.ended {
            return None;
        }
        if let Some(job) = waiting.next() {
            return Some(job);
        }
        queue.changed.wait(&mut waiting);
    }
}

fn work_off(queue: &Queue, cost: HashCost) {
    // On Linux a thread has a priority of its own.
    if let Err(error) = rustix::process::nice(NICE) {
        tracing::debug!(%error, "cannot lower the priority of password hashing");
    }
    while let Some(Job { password, work }) = wait(queue) {
        match work {
            // A client that went away needs no answer.
            Work::Hash { answer, .. } if answer.is_closed() => {}
            Work::Verify { answer, .. } if answer.is_closed() => {}
            Work::Hash { salt, answer } => {
                let _ = answer.send(cost.hash(&password, &salt));
            }
            Work::Verify { hash, answer } => {
                // The hash names what it cost.
                let same = cost.argon2().verify_password(password.as_bytes(), hash.as_str());
                let _ = answer.send(same.is_ok());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clock::SeededRng;

    #[tokio::test]
    async fn only_the_right_password_is_right() {
        let rng = SeededRng::new(1);
        let passwords = Passwords::start(&rng, HashCost::default());
        let hash = passwords.hash(&rng, "correct horse").await.expect("hashed");
        assert!(hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{hash}");
        assert!(
            passwords
                .verify("correct horse", Some(&hash), Lane::Own)
                .await
                .expect("checked")
        );
        assert!(
            !passwords
                .verify("correct hors", Some(&hash), Lane::Own)
                .await
                .expect("checked")
        );
        assert!(!passwords.verify("", None, Lane::Guesses).await.expect("checked"));
        let again = passwords.hash(&rng, "correct horse").await.expect("hashed");
        assert_ne!(hash, again, "salts differ");
    }

    fn job() -> (Job, oneshot::Receiver<bool>) {
        let (answer, answered) = oneshot::channel();
        let hash = String::new();
        let password = Zeroizing::new(String::new());
        let work = Work::Verify { hash, answer };
        (Job { password, work }, answered)
    }

    #[test]
    fn a_full_queue_refuses_instead_of_growing() {
        let mut waiting = Waiting::default();
        let taken = (0..2 * QUEUE_MAX).filter(|_| waiting.add(job().0, Lane::Own));
        assert_eq!(taken.count(), QUEUE_MAX);
    }

    /// Whoever guessed kept the whole queue full, and nobody else got a token.
    #[test]
    fn guesses_leave_places_and_turns_to_others() {
        let mut waiting = Waiting::default();
        let guesses = (0..2 * QUEUE_MAX).filter(|_| waiting.add(job().0, Lane::Guesses));
        assert_eq!(guesses.count(), GUESSES_MAX);
        for _ in 0..2 {
            let (own, mut answered) = job();
            assert!(waiting.add(own, Lane::Own));
            drop((waiting.next(), waiting.next()));
            let gone = answered
                .try_recv()
                .is_err_and(|why| why == oneshot::error::TryRecvError::Closed);
            assert!(gone, "its turn comes second at the latest");
        }
    }
}
