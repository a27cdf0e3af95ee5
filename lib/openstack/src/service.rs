//! The trait that each service implements, and the dependencies that all services receive.

use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use clock::Rng;
use http::HeaderMap;
use identity::token::TokenSource;
use tokio_util::task::TaskTracker;

use crate::call::Asked;
use crate::refusal::Refusal;
use crate::route::Route;

/// An OpenStack service: its state, its endpoints, the form of its errors.
pub trait Service: Sized + Send + Sync + 'static {
    /// Its type in the catalog, `image` say: what access rules and the log call it.
    const NAME: &'static str;
    /// The largest document that a request brings, in bytes.
    const DOCUMENT_BYTES_MAX: usize = 128 * 1024;
    /// What documents may take, in bytes, from their first byte in to their last byte out; one more is told to come back
    /// (MEM-1). Each project has a share of it. Whoever shows no token has half as much beside it.
    const DOCUMENTS_BYTES_MAX: u64 = 64 << 20;
    /// Requests in progress, each to its answer's last byte; one more is told to come back (MEM-1). Each project has a share
    /// of them. Whoever shows no token has half as many beside them. A port has more connections than that, for requests that
    /// are refused, and for hosts.
    const REQUESTS_MAX: u64 = 1024;
    /// How long a client may send nothing of a streamed body.
    const BODY_IDLE: Duration = Duration::from_secs(30);

    /// Its endpoints.
    fn routes() -> &'static [Route<Self>];

    /// The response for a refusal, as the service's clients read it ([`document`](crate::document) makes one of JSON).
    /// Headers that every service sends are added afterwards.
    fn refuse(&self, refusal: &Refusal, asked: &Asked) -> Response;

    /// Looks at a request before its token and body are: whether its version is one that the service speaks.
    ///
    /// # Errors
    /// The answer instead.
    fn check(&self, asked: &Asked) -> Result<(), Refusal> {
        let _ = asked;
        Ok(())
    }

    /// Adds headers to every answer, refusals too.
    fn mark(&self, asked: &Asked, headers: &mut HeaderMap) {
        let _ = (asked, headers);
    }
}

/// What every service is given.
#[derive(Clone)]
pub struct Kit {
    /// Judges tokens.
    pub tokens: Arc<dyn TokenSource>,
    /// Draws request ids.
    pub rng: Arc<dyn Rng>,
    /// The URL clients reach the service under; from the request's Host header without.
    pub public_url: Option<String>,
    /// Whether it is served over HTTPS.
    pub https: bool,
    /// Handlers that change something; they go on when their client is gone. Whoever stops the service waits for them.
    pub running: TaskTracker,
}
