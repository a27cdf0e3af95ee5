//! Loops that panic. The list is shared by all tests, so each has its own task name.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::time::{sleep, timeout};

use super::*;

fn reported(task: &str) -> Option<(u64, State)> {
    let found = reports().into_iter().find(|report| report.task == task);
    found.map(|report| (report.panics, report.state))
}

#[tokio::test(start_paused = true)]
async fn a_task_that_panics_at_every_start_is_reported_and_restarts_once_a_minute() {
    let (began, starts) = (Instant::now(), RefCell::new(Vec::new()));
    let start = || async {
        starts.borrow_mut().push(began.elapsed().as_secs());
        panic!("at every start");
    };
    timeout(Duration::from_secs(3600), supervise("always", start))
        .await
        .unwrap_err();
    assert_eq!(starts.borrow()[..9], [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    assert_eq!(reported("always"), Some((65, State::Restarting)));
    assert_eq!(backoff(u32::MAX), BACKOFF_MAX);
}

#[tokio::test(start_paused = true)]
async fn a_task_recovers_and_its_backoff_starts_over() {
    let starts = Cell::new(0);
    let start = || {
        starts.set(starts.get() + 1);
        assert!(starts.get() > 3, "before its future exists");
        async {}
    };
    supervise("thrice", start).await;
    assert_eq!(reported("thrice"), Some((3, State::Restarting)));
    sleep(RECOVERED_AFTER).await;
    assert_eq!(reported("thrice"), Some((3, State::Recovered)));
    let began = Instant::now();
    assert_eq!(attempt("thrice".into(), async { panic!("again") }).await, None::<()>);
    assert_eq!(began.elapsed(), BACKOFF_MIN);
    assert_eq!(reported("thrice"), Some((4, State::Restarting)));
}

/// A disk cannot be closed while a task holds it.
#[tokio::test(start_paused = true)]
async fn a_task_holds_nothing_during_its_backoff() {
    let disk = Rc::new(());
    let held = Rc::clone(&disk);
    let task = std::future::poll_fn(move |_| -> std::task::Poll<()> { panic!("with {held:?}") });
    let mut waiting = std::pin::pin!(attempt("holder".into(), task));
    assert!(futures::poll!(&mut waiting).is_pending());
    assert_eq!(Rc::strong_count(&disk), 1);
}

#[tokio::test(start_paused = true)]
async fn a_task_that_must_not_restart_is_reported_until_the_process_ends() {
    let ended = tokio::spawn(watch("writer".into(), async { panic!("once") })).await;
    assert!(ended.is_err_and(|error| error.is_panic()));
    let thread = std::thread::spawn(|| watch_thread("thread", || panic!("once")));
    assert!(thread.join().is_err());
    sleep(2 * RECOVERED_AFTER).await;
    assert_eq!(reported("writer"), Some((1, State::Stopped)));
    assert_eq!(reported("thread"), Some((1, State::Stopped)));
}

#[tokio::test(start_paused = true)]
async fn a_task_without_a_panic_is_not_delayed_or_reported() {
    let began = Instant::now();
    supervise("fine", || async {}).await;
    assert_eq!(watch("fine".into(), async { 7 }).await, 7);
    assert_eq!((began.elapsed(), reported("fine")), (Duration::ZERO, None));
}
