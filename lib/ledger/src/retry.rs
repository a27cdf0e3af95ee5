//! Repeats a change until no other request has changed its records first.

use std::ops::ControlFlow;

use store::StoreError;

/// How often a change is tried. Each conflict means that another request succeeded.
pub const ATTEMPTS_MAX: usize = 64;

/// Every attempt met a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contended;

impl From<Contended> for StoreError {
    fn from(_: Contended) -> Self {
        Self::SlowDown
    }
}

/// Runs `attempt` until it has a result. It reads its records, commits on the condition that they are unchanged, and returns
/// `None` if they were not.
pub async fn retry<T, E, F>(attempt: impl FnMut() -> F) -> Result<T, E>
where
    E: From<Contended>,
    F: Future<Output = Result<Option<T>, E>>,
{
    retry_or(|| Contended.into(), attempt).await
}

/// As [`retry`], for an API that has its own error for too many conflicts.
pub async fn retry_or<T, E, F>(contended: impl FnOnce() -> E, mut attempt: impl FnMut() -> F) -> Result<T, E>
where
    F: Future<Output = Result<Option<T>, E>>,
{
    // Wrapping each attempt for `retry_from` would double the size of its future, and overflow the stack of a debug build.
    for _ in 0..ATTEMPTS_MAX {
        if let Some(done) = attempt().await? {
            return Ok(done);
        }
    }
    Err(contended())
}

/// As [`retry_or`], where an attempt passes what it has learned to the next one, such as the row that it read again.
pub async fn retry_from<S, T, E, F>(
    mut state: S,
    contended: impl FnOnce() -> E,
    mut attempt: impl FnMut(S) -> F,
) -> Result<T, E>
where
    F: Future<Output = Result<ControlFlow<T, S>, E>>,
{
    for _ in 0..ATTEMPTS_MAX {
        match attempt(state).await? {
            ControlFlow::Break(done) => return Ok(done),
            ControlFlow::Continue(next) => state = next,
        }
    }
    Err(contended())
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn only_conflicts_are_repeated_and_not_for_ever() {
        let after = async |conflicts, last| {
            let mut outcomes = std::iter::repeat_n(Ok(None), conflicts).chain([last, Ok(Some("too late"))]);
            retry(|| ready(outcomes.next().unwrap())).await
        };
        assert_eq!(after(ATTEMPTS_MAX - 1, Ok(Some("done"))).await, Ok("done"));
        assert_eq!(after(ATTEMPTS_MAX, Ok(Some("done"))).await, Err(Contended));
        assert_eq!(after(1, Err(Contended)).await, Err(Contended));
    }
}
