//! Counts password and passcode attempts for the lockout. Each attempt is counted before it is verified, so concurrent requests
//! get no more guesses than sequential ones.
//!
//! ```text
//! request --one at a time per user in this process--> counted --verified--> right      failures are reset
//!                                                                           wrong      the attempt stays counted
//!                                                                           neither    the attempt is uncounted
//! table "lockouts"   { "failures", "judging": how many of them are still being verified, "last_ms" }
//!   key = user                       passcodes, and passwords from an unknown address
//!   key = password/{user}/{address}  passwords from one address, so that knowing a user's name is not enough to lock them out
//!   key = password/{user}            wrong passwords from all addresses, so that distributed guessing is limited too
//!   key = totp/{user}                not a count: { "step" } of the last accepted passcode, see `totp.rs`
//! ```
//! Because the count comes first, refusing an existing user takes a few commits longer than refusing an unknown name.
//! Counting afterwards would let many concurrent guesses through, and counting unknown names would let unauthenticated
//! clients fill the table.
//!
//! The outcome "neither" covers a correct password without the second factor that the user's rules require. If that reset the
//! failures, an attacker who knows the password could try all passcodes.

use std::net::IpAddr;
use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::error::LoginError;
use crate::error::IdentityError;
use crate::model::{Lockout, User};
use crate::records::Records;
use crate::row::LOCKOUTS;
use crate::service::Identity;

/// How many times as many wrong passwords lock a user for all addresses as for one.
const ADDRESSES: u32 = 20;
/// Users share so many turns; who waits for another one's guess waits for one hash.
const TURNS: usize = 256;
/// Requests that wait for one turn; one more is told to come back.
const WAITING_MAX: usize = 256;
/// How often a count is tried while other processes count too.
const COUNT_TRIES_MAX: usize = 16;
/// The pause between two looks when as many guesses are being judged as may be wrong.
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// How many such looks; then the client is told to come back.
const LOOKS_MAX: usize = 100;

struct Turn {
    waiting: Semaphore,
    turn: Semaphore,
}

/// Where the guesses of one process wait for each other.
pub(crate) struct Turns(Vec<Turn>);

impl Turns {
    pub(crate) fn new() -> Self {
        let turn = |_| Turn {
            waiting: Semaphore::new(WAITING_MAX),
            turn: Semaphore::new(1),
        };
        Self((0..TURNS).map(turn).collect())
    }

    async fn take(&self, key: &str) -> Result<SemaphorePermit<'_>, IdentityError> {
        let turn = &self.0[usize::from(blake3::hash(key.as_bytes()).as_bytes()[0]) % TURNS];
        let _place = turn.waiting.try_acquire().map_err(|_| IdentityError::Busy)?;
        turn.turn.acquire().await.map_err(|_| IdentityError::Busy)
    }
}

/// What is guessed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Secret {
    /// A password, from an address if that is known.
    Password(Option<IpAddr>),
    /// A one-time password: so short that no address gets tries of its own.
    Code,
}

impl Secret {
    /// Where its guesses are counted.
    fn key(self, user: &str) -> String {
        match self {
            Self::Password(Some(from)) => format!("{}/{from}", everywhere(user)),
            Self::Password(None) | Self::Code => user.to_owned(),
        }
    }
}

/// Where a user's wrong passwords from all addresses are counted.
fn everywhere(user: &str) -> String {
    format!("password/{user}")
}

/// The guess that one request makes, with one factor or several.
pub(super) struct Guess<'a> {
    identity: &'a Identity,
    user: String,
    /// The last one is judged now, or was the last to be.
    counted: Vec<Counted>,
    /// Of the first factor: whoever waited for another one while they hold it might wait for themselves.
    _turn: SemaphorePermit<'a>,
}

/// One factor's guess on record.
struct Counted {
    secret: Secret,
    key: String,
    version: u64,
    row: Lockout,
    is_wrong: bool,
}

/// What became of a guess.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Right,
    Wrong,
    Neither,
}

/// Whether one more may be judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Count {
    /// It may, once this is written.
    Allowed(Lockout),
    /// Only if one of those that are being judged is right.
    Wait,
    /// Too many were wrong lately.
    Locked,
}

impl<'a> Guess<'a> {
    /// Counts the request's guess unless it is counted already. False: it must not be judged, the user is locked, or the
    /// request names two users. Nothing is counted for whoever is exempt.
    pub(super) async fn count(
        guess: &mut Option<Self>,
        identity: &'a Identity,
        user: &str,
        row: &User,
        secret: Secret,
    ) -> Result<bool, LoginError> {
        let key = secret.key(user);
        if let Some(guess) = guess
            && (guess.user != user || guess.counted.iter().any(|counted| counted.key == key))
        {
            return Ok(guess.user == user);
        }
        let most = identity.options.lockout_failures;
        if most == 0 || row.options.ignore_lockout_failure_attempts == Some(true) {
            return Ok(true);
        }
        let turn = match guess {
            Some(_) => None,
            None => Some(identity.turns.take(&key).await?),
        };
        let (records, lockout_ms) = (&identity.records, identity.options.lockout_ms());
        if matches!(secret, Secret::Password(_)) && is_locked_everywhere(identity, user, most).await? {
            return Ok(false);
        }
        let (mut tries, mut looks) = (0, 0);
        while tries < COUNT_TRIES_MAX && looks < LOOKS_MAX {
            let found = records.get::<Lockout>(LOCKOUTS, &key).await?;
            let version = found.as_ref().map(|(version, _)| *version);
            match count(found.map(|(_, row)| row), most, lockout_ms, records.common_ms().await?) {
                Count::Locked => return Ok(false),
                Count::Wait => {
                    looks += 1;
                    tokio::time::sleep(LOOK_AGAIN).await;
                }
                Count::Allowed(row) => match records.note(LOCKOUTS, &key, version, Some(&row)).await {
                    Ok(version) => {
                        let counted = Counted {
                            secret,
                            key,
                            version,
                            row,
                            is_wrong: false,
                        };
                        if let Some(turn) = turn {
                            *guess = Some(Self {
                                identity,
                                user: user.to_owned(),
                                counted: Vec::new(),
                                _turn: turn,
                            });
                        }
                        if let Some(guess) = guess {
                            guess.counted.push(counted);
                        }
                        return Ok(true);
                    }
                    Err(IdentityError::Taken) => tries += 1,
                    Err(other) => return Err(other.into()),
                },
            }
        }
        Err(LoginError::Contended)
    }

    /// Writes down what became of the request's guess, if one was counted.
    pub(super) async fn end(guess: Option<Self>, is_proven: bool) -> Result<(), LoginError> {
        let Some(guess) = guess else { return Ok(()) };
        let mut ended = Ok(());
        for counted in guess.counted {
            let verdict = match (is_proven, counted.is_wrong) {
                (true, _) => Verdict::Right,
                (false, true) => Verdict::Wrong,
                (false, false) => Verdict::Neither,
            };
            if verdict == Verdict::Wrong && matches!(counted.secret, Secret::Password(Some(_))) {
                ended = ended.and(note_everywhere(guess.identity, &guess.user).await);
            }
            ended = ended.and(counted.end(&guess.identity.records, verdict).await);
        }
        ended
    }
}

impl Counted {
    async fn end(self, records: &Records, verdict: Verdict) -> Result<(), LoginError> {
        let key = &self.key;
        let attempt = |(version, row)| async move {
            let after = judged(row, verdict);
            match records.note(LOCKOUTS, key, Some(version), after.as_ref()).await {
                Ok(_) => return Ok(Break(())),
                Err(IdentityError::Taken) => {}
                Err(other) => return Err(other.into()),
            }
            // A row that is gone had expired.
            Ok(records.get::<Lockout>(LOCKOUTS, key).await?.map_or(Break(()), Continue))
        };
        ledger::retry_from((self.version, self.row), || LoginError::Contended, attempt).await
    }
}

/// Whether too many passwords from all addresses were wrong lately. Those that are judged at this moment are not among them,
/// so there may be as many more as places where passwords are judged.
async fn is_locked_everywhere(identity: &Identity, user: &str, most: u32) -> Result<bool, LoginError> {
    let found = identity.records.recent::<Lockout>(LOCKOUTS, &everywhere(user)).await?;
    let (most, lockout_ms) = (most.saturating_mul(ADDRESSES), identity.options.lockout_ms());
    let now_ms = identity.records.common_ms().await?;
    Ok(count(found, most, lockout_ms, now_ms) == Count::Locked)
}

/// Counts a wrong password from some address among those from all.
async fn note_everywhere(identity: &Identity, user: &str) -> Result<(), LoginError> {
    let (records, key) = (&identity.records, everywhere(user));
    for _ in 0..COUNT_TRIES_MAX {
        let found = records.get::<Lockout>(LOCKOUTS, &key).await?;
        let version = found.as_ref().map(|(version, _)| *version);
        let before = found.map(|(_, row)| row);
        let now_ms = records.common_ms().await?;
        let Count::Allowed(row) = count(before, u32::MAX, identity.options.lockout_ms(), now_ms) else {
            return Ok(());
        };
        let wrong = Lockout { judging: 0, ..row };
        match records.note(LOCKOUTS, &key, version, Some(&wrong)).await {
            Err(IdentityError::Taken) => {}
            done => return Ok(done.map(drop)?),
        }
    }
    // Others count as well at this moment.
    Ok(())
}

/// Says of the factor that was judged last that it is wrong.
pub(super) fn is_wrong(guess: &mut Option<Guess<'_>>) {
    if let Some(counted) = guess.as_mut().and_then(|guess| guess.counted.last_mut()) {
        counted.is_wrong = true;
    }
}

fn count(before: Option<Lockout>, most: u32, lockout_ms: u64, now_ms: u64) -> Count {
    let lately = before.filter(|before| before.last_ms.saturating_add(lockout_ms) > now_ms);
    let before = lately.unwrap_or_default();
    if before.failures < most {
        return Count::Allowed(Lockout {
            failures: before.failures + 1,
            judging: before.judging + 1,
            // What others count by may be a little ahead.
            last_ms: before.last_ms.max(now_ms),
        });
    }
    if before.judging > 0 { Count::Wait } else { Count::Locked }
}

/// What stays on record after one guess was judged; none when that is nothing.
fn judged(row: Lockout, verdict: Verdict) -> Option<Lockout> {
    let judging = row.judging.saturating_sub(1);
    let failures = match verdict {
        // Those that others make at this moment.
        Verdict::Right => judging,
        Verdict::Wrong => row.failures,
        Verdict::Neither => row.failures.saturating_sub(1),
    };
    (failures > 0).then_some(Lockout {
        failures,
        judging,
        ..row
    })
}

#[cfg(test)]
#[path = "guess_tests.rs"]
mod tests;
