//! The web console's server: it serves the pages, keeps sessions, and passes the pages' requests to the APIs as their user.
//!
//! Knows: cookies, browsers' security rules, which routes and headers the pages need, share links and zip files.
//! Must not know: the listener, the admin token, S3 keys, what the APIs do with a request.
//!
//! ```text
//! request -> routes -> assets                        the pages
//!                   -> links -> download             /share/SECRET
//!                   -> screen                        /vnc/, a VM's screen
//!                   -> origin -> session -> forward  OpenStack and admin APIs, with a token
//!                                        -> storage, download, archive, links    S3, with the validated user
//! ```

mod archive;
mod archive_slots;
mod assets;
mod auditing;
mod buckets;
mod call;
mod cookie;
mod download;
mod entry_names;
mod error;
mod forward;
mod headers;
mod health;
mod links;
mod login;
mod origin;
mod profile;
mod query;
mod routes;
mod screen;
mod session;
mod sign_up;
mod sso;
mod storage;
mod target;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use clock::{Rng, WallClock};
use identity::Identity;
use proxy::rules::access::AccessRecords;
use proxy::s3::S3Edge;
use proxy::swift::SwiftEdge;
use store::Store;

pub use routes::shows_outage;
pub use screen::screen_router;
pub use session::ConsoleOptions;
pub use target::{Target, Targets};

const SWEEP_EVERY: Duration = Duration::from_secs(3600);

/// What a console is made of.
pub struct ConsoleParts {
    /// The cluster's id, which names the cookie.
    pub cluster: String,
    /// Validates sessions and links.
    pub identity: Arc<Identity>,
    /// For the ids and sizes of buckets, which S3 does not report.
    pub store: Store,
    /// The handler of the S3 port.
    pub s3: S3Edge,
    /// Swift's handler, for quotas.
    pub swift: SwiftEdge,
    /// The S3 region.
    pub region: String,
    /// The domain below which buckets are websites.
    pub website_domain: Option<String>,
    /// The admin API's overview without its authorization, which needs the metadata.
    pub overview: Target,
    /// The other APIs.
    pub targets: Targets,
    /// Where browsers reach the console, if a reverse proxy hides that.
    pub public_url: Option<String>,
    /// Reads the private CA that S3 clients must trust, as PEM. May block.
    pub ca: Arc<dyn Fn() -> Option<String> + Send + Sync>,
    /// The operator's settings.
    pub options: ConsoleOptions,
    /// The process's clock.
    pub clock: Arc<dyn WallClock>,
    /// The process's source of random numbers.
    pub rng: Arc<dyn Rng>,
}

/// The console of one process. Cheap to clone.
#[derive(Clone)]
pub struct Console {
    access: AccessRecords,
    parts: Arc<ConsoleParts>,
    archives: archive_slots::Slots,
}

impl Console {
    /// A console over these parts.
    #[must_use]
    pub fn new(parts: ConsoleParts) -> Self {
        Self {
            access: AccessRecords::new(parts.store.clone()),
            parts: Arc::new(parts),
            archives: archive_slots::Slots::new(),
        }
    }

    /// The handler for an [`http_server::Server`], which adds the client's address and the audit log to each request.
    pub fn router(&self) -> Router {
        Router::new().fallback(routes::serve).with_state(self.clone())
    }

    /// Removes expired share links once an hour, forever.
    pub fn sweep(&self) -> impl Future<Output = ()> + Send + use<> {
        let identity = self.parts.identity.clone();
        async move {
            loop {
                tokio::time::sleep(SWEEP_EVERY).await;
                if let Err(error) = identity.sweep_links().await {
                    tracing::warn!(%error, "could not remove expired share links yet");
                }
            }
        }
    }
}
