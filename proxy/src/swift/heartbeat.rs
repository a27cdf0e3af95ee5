//! Responses to slow operations. Clients and load balancers close idle connections, so whitespace is sent until the result is
//! ready.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use http::StatusCode;
use store::BodyStream;

use super::reply::{Content, Reply};

/// The pause between two signs of life.
pub(crate) const BEAT: Duration = Duration::from_secs(10);

/// A blank every [`BEAT`], and at last what came of the work, parted from them by an empty line.
pub(crate) fn beats(work: BoxFuture<'static, String>) -> BodyStream {
    let pieces = futures::stream::unfold(Some(work), |work| async {
        let mut work = work?;
        match tokio::time::timeout(BEAT, &mut work).await {
            Ok(text) => Some((Ok(Bytes::from(format!("\r\n\r\n{text}"))), None)),
            Err(_) => Some((Ok(Bytes::from_static(b" ")), Some(work))),
        }
    });
    pieces.boxed()
}

/// 200 with what came of the work: at once when it is done soon, else after the signs of life, which `first` begins.
pub(crate) async fn answer(
    work: impl Future<Output = String> + Send + 'static,
    kind: &'static str,
    first: &'static str,
) -> Reply {
    let mut work = work.boxed();
    if let Ok(text) = tokio::time::timeout(BEAT, &mut work).await {
        return Reply::text(StatusCode::OK, kind, text);
    }
    let mut reply = Reply::text(StatusCode::OK, kind, "");
    let begun = futures::stream::iter([Ok(Bytes::from_static(first.as_bytes()))]);
    reply.body = Content::Stream(begun.chain(beats(work)).boxed(), None);
    reply
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn told(seconds: u64) -> (Option<u64>, String) {
        let work = async move {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            "done".to_owned()
        };
        let reply = answer(work, "text/plain", "<").await;
        let length = reply.length();
        let text = match reply.body {
            Content::Whole(bytes) => bytes.to_vec(),
            Content::Empty => Vec::new(),
            Content::Stream(stream, _) => {
                let pieces: Vec<Bytes> = stream.map(|piece| piece.expect("good")).collect().await;
                pieces.concat()
            }
        };
        (length, String::from_utf8(text).expect("text"))
    }

    #[tokio::test(start_paused = true)]
    async fn long_work_shows_signs_of_life() {
        assert_eq!(told(9).await, (Some(4), "done".to_owned()));
        assert_eq!(told(35).await, (None, "<  \r\n\r\ndone".to_owned()));
    }
}
