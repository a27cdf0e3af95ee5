//! Drains the body of a refused request.
//!
//! A client that is still sending reads nothing until it has sent its last byte, and never reads the response if the connection
//! breaks first. So the error is sent immediately, and the rest of the body is read and discarded for as long as data arrives.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body::{Frame, SizeHint};
use tokio::time::{Instant, timeout};

/// How long a client that was refused may be silent before it is taken to have stopped sending.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// How long a refused body is read at most. By then the answer lies at the client, even if the connection breaks.
const READING_MAX: Duration = Duration::from_secs(300);

/// A refusal, and behind it nothing until the client has sent its body.
pub(crate) fn amid(refusal: Response, rest: Lent) -> Response {
    let silent = stream::once(drained(rest)).filter_map(|()| async { None });
    refusal.map(|text| Body::from_stream(text.into_data_stream().chain(silent)))
}

async fn drained(rest: Lent) {
    let (end, mut rest) = (Instant::now() + READING_MAX, Body::new(rest).into_data_stream());
    while let Ok(Some(Ok(_))) = timeout(SILENCE_MAX, rest.next()).await {
        if Instant::now() >= end {
            return;
        }
    }
}

/// A body whose reader may go before its end: what is left can be read by another one. There is none behind the end.
#[derive(Clone)]
pub(crate) struct Lent(Arc<Mutex<Option<Body>>>);

impl Lent {
    pub(crate) fn new(body: Body) -> Self {
        Self(Arc::new(Mutex::new(Some(body))))
    }

    /// Held for one look; nobody else reads at the same time.
    fn body(&self) -> MutexGuard<'_, Option<Body>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HttpBody for Lent {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let mut lent = self.body();
        let Some(body) = lent.as_mut() else {
            return Poll::Ready(None);
        };
        let frame = ready!(Pin::new(body).poll_frame(cx));
        if !matches!(frame, Some(Ok(_))) {
            *lent = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body().as_ref().is_none_or(HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let body = self.body();
        body.as_ref().map_or(SizeHint::with_exact(0), HttpBody::size_hint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(pieces: impl stream::Stream<Item = &'static str> + Send + 'static) -> Lent {
        Lent::new(Body::from_stream(pieces.map(Ok::<_, std::io::Error>)))
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_body_is_read_as_long_as_it_comes() {
        let sent = Arc::new(Mutex::new(0));
        let count = sent.clone();
        let pieces = stream::iter(0..100).then(move |_| {
            *count.lock().expect("whole") += 1;
            async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                "x"
            }
        });
        drained(body(pieces)).await;
        assert_eq!(*sent.lock().expect("whole"), 100);
        let began = Instant::now();
        drained(body(stream::pending())).await;
        assert!(began.elapsed() < SILENCE_MAX * 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_was_read_to_its_end_has_no_rest() {
        // As strict as a stream may be: it panics when it is asked again.
        let once = stream::unfold(true, |first| async move { first.then_some(("x", false)) });
        let lent = body(once);
        let mut reader = Body::new(lent.clone()).into_data_stream();
        while reader.next().await.is_some() {}
        drained(lent).await;
    }
}
