//! Limits on the data of requests in progress (MEM-1).

use std::sync::Arc;

use tokio::sync::{Semaphore, SemaphorePermit};

/// The data that one connection may have in flight.
pub const CONNECTION_BYTES: usize = 16 << 20;
/// Every request counts as at least this, which also limits their number.
const REQUEST_BYTES_MIN: u32 = 64 << 10;

/// A memory budget. Requests wait for it in the order of arrival. Clones share it.
#[derive(Clone)]
pub struct Memory {
    /// From the widest to the narrowest.
    limits: Vec<Arc<Semaphore>>,
}

pub(crate) type Reservation<'a> = Vec<SemaphorePermit<'a>>;

impl Memory {
    /// A budget of `bytes`, but at least [`CONNECTION_BYTES`].
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        Self { limits: Vec::new() }.share(bytes)
    }

    /// A smaller budget whose use also counts against this one.
    #[must_use]
    pub fn share(&self, bytes: usize) -> Self {
        let limit = Semaphore::new(bytes.clamp(CONNECTION_BYTES, Semaphore::MAX_PERMITS));
        let mut share = self.clone();
        share.limits.push(Arc::new(limit));
        share
    }

    pub(crate) async fn reserve(&self, bytes: u32) -> Reservation<'_> {
        let mut permits = Vec::with_capacity(self.limits.len());
        // The narrowest first, so that a client at its own limit takes nothing more from the others.
        for limit in self.limits.iter().rev() {
            let permit = limit.acquire_many(bytes.max(REQUEST_BYTES_MIN)).await;
            permits.push(permit.expect("the semaphore is never closed"));
        }
        permits
    }
}
