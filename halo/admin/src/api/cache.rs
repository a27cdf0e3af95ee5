//! Caches a document so that the cluster computes it only once per interval, regardless of the number of clients and processes.
//!
//! A process checks its own memory, then the [shared cache](crate::shared_cache), and computes the document only if both miss.

use std::time::Duration;

use bytes::Bytes;
use client::ClusterClient;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use http::StatusCode;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::Instant;

use super::refusal::ApiError;
use crate::shared_cache;

pub(super) type Document = Result<Bytes, ApiError>;
/// JSON, and when it expires.
type Loaded = Result<(Bytes, Instant), ApiError>;

pub(super) struct Cache {
    name: &'static str,
    lifetime: Duration,
    latest: Mutex<Option<Shared<BoxFuture<'static, Loaded>>>>,
}

impl Cache {
    pub(super) fn new(name: &'static str, lifetime: Duration) -> Self {
        Self {
            name,
            lifetime,
            latest: Mutex::default(),
        }
    }

    /// With `fresh`, the document is computed after this call began.
    pub(super) async fn get(
        &self,
        client: Option<ClusterClient>,
        fresh: bool,
        compute: impl Future<Output: Serialize + Send> + Send + 'static,
    ) -> Document {
        let loading = {
            let mut latest = self.latest.lock();
            let is_valid = |loaded: &Loaded| loaded.as_ref().is_ok_and(|(_, expires)| *expires > Instant::now());
            latest.take_if(|loading| fresh || !loading.peek().is_none_or(is_valid));
            let start = || {
                let task = tokio::spawn(load(self.name, self.lifetime, client, fresh, compute));
                let loading = task.map(|ended| ended.map_err(internal)?).boxed().shared();
                // If its caller disconnects, the result must still expire.
                tokio::spawn(loading.clone());
                loading
            };
            latest.get_or_insert_with(start).clone()
        };
        Ok(loading.await?.0)
    }
}

async fn load(
    name: &str,
    lifetime: Duration,
    client: Option<ClusterClient>,
    fresh: bool,
    compute: impl Future<Output: Serialize>,
) -> Loaded {
    if let Some(client) = &client
        && !fresh
        && let Some(shared) = shared_cache::claim(client, name).await
    {
        let left = Duration::from_millis(shared.left_ms).min(lifetime);
        return Ok((shared.json.into(), Instant::now() + left));
    }
    let json = serde_json::to_string(&compute.await).map_err(internal)?;
    if let Some(client) = &client {
        shared_cache::put(client, name, json.clone(), lifetime).await;
    }
    Ok((json.into(), Instant::now() + lifetime))
}

fn internal(error: impl ToString) -> ApiError {
    ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIFETIME: Duration = Duration::from_secs(3);

    #[tokio::test(start_paused = true)]
    async fn callers_share_a_document_until_it_expires_or_one_wants_it_fresh() {
        let cache = Cache::new("test", LIFETIME);
        let get = async |fresh, value: u32| cache.get(None, fresh, async move { value }).await.unwrap();
        assert_eq!(futures::join!(get(false, 1), get(false, 2)), ("1".into(), "1".into()));
        assert_eq!(get(false, 3).await, "1");
        assert_eq!(get(true, 4).await, "4");
        assert_eq!(get(false, 5).await, "4");
        tokio::time::sleep(LIFETIME).await;
        assert_eq!(get(false, 6).now_or_never(), None, "this caller disconnects");
        tokio::time::sleep(LIFETIME * 2).await;
        assert_eq!(get(false, 7).await, "7");
    }
}
