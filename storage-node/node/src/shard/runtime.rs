//! Tokio for openraft, but without its deadlines for calls.
//!
//! openraft gives a vote request one election timeout and an append one heartbeat interval. The receiver syncs before it
//! responds, so on a slow disk every response would be too late. `network` sets the deadlines instead.

use std::future::Future;
use std::time::Duration;

use openraft::{AsyncRuntime, OptionalSend, TokioRuntime};

/// Added to each of openraft's timeouts; more than any deadline of `network`.
const EXTENSION: Duration = Duration::from_secs(20);

/// [`TokioRuntime`] with longer timeouts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RaftRuntime;

impl AsyncRuntime for RaftRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = tokio::time::Timeout<T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type OneshotSender<T: OptionalSend> = <TokioRuntime as AsyncRuntime>::OneshotSender<T>;
    type OneshotReceiverError = <TokioRuntime as AsyncRuntime>::OneshotReceiverError;
    type OneshotReceiver<T: OptionalSend> = <TokioRuntime as AsyncRuntime>::OneshotReceiver<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        // openraft does not notice every panic of its own tasks, and they cannot be restarted from outside.
        TokioRuntime::spawn(tasks::watch("Raft".into(), future))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        tokio::time::timeout(duration + EXTENSION, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        tokio::time::timeout_at(deadline + EXTENSION, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn oneshot<T: OptionalSend>() -> (Self::OneshotSender<T>, Self::OneshotReceiver<T>) {
        TokioRuntime::oneshot()
    }
}

#[cfg(test)]
mod tests {
    use openraft::RaftTypeConfig;

    use super::*;
    use crate::shard::types::ShardTypes;

    #[tokio::test]
    async fn a_panic_inside_raft_is_reported_and_still_reaches_raft() {
        let task = <ShardTypes as RaftTypeConfig>::AsyncRuntime::spawn(async { panic!("in a replication task") });
        assert!(task.await.is_err_and(|error| RaftRuntime::is_panic(&error)));
        let report = tasks::reports().into_iter().find(|report| report.task == "Raft");
        assert_eq!(report.unwrap().state, tasks::State::Stopped);
    }
}
