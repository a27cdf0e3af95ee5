//! The end of uploads that nobody finished, where an operator has set an age for it.

use std::sync::Arc;
use std::time::Duration;

use clock::{Dice, WallClock};
use futures::future::BoxFuture;
use store::{RequestContext, RequestId, Store};
use tokio::time::{Instant, interval_at};

/// The pause between two looks.
const EVERY: Duration = Duration::from_secs(3600);
/// The first look: a process that has just started has other things to do.
const FIRST: Duration = Duration::from_secs(60);
/// How long one round of metadata may take.
const DEADLINE: Duration = Duration::from_secs(20);

/// Ends every upload that is older than `age`, again and again. Every proxy may run it: what one has ended the others
/// find gone.
pub fn end_old_uploads(
    store: Store,
    clock: Arc<dyn WallClock>,
    dice: Arc<dyn Dice>,
    age: Duration,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut looks = interval_at(Instant::now() + FIRST, EVERY);
        loop {
            looks.tick().await;
            let id = RequestId::new(clock.now_ms(), dice.u128());
            let cx = RequestContext::new(id, String::new(), DEADLINE);
            match store.end_old_uploads(&cx, age).await {
                Ok(0) => {}
                Ok(count) => tracing::info!(count, "aborted old incomplete multipart uploads"),
                Err(error) => tracing::warn!(%error, "could not abort all old incomplete multipart uploads"),
            }
        }
    })
}
