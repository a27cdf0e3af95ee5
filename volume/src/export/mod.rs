//! The volume server: serves attached volumes to their hosts, as NBD after an HTTP upgrade.
//!
//! ```text
//! GET /export/v1/VOLUME    x-volume-ticket: TICKET    [Upgrade: halo-nbd]
//!   101    opened, which fences earlier connections; x-volume-size has the size in bytes, and NBD follows
//!   204    without Upgrade: it could be opened
//!   507    without Upgrade: requests for it have just failed, so let the guest wait
//!   403    the ticket is not that of the current attachment, or is from before a restore
//!   503    try another server, or later
//! ```
//! The body of an error response is a message for the VM's owner. A migration's destination gets a `standby` connection, which
//! fences nothing.

mod connections;
mod device;
mod lease;
mod standby;
mod statistics;
#[cfg(test)]
mod tests;
mod throttle;
mod ticket;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use http::StatusCode;
use http::request::Parts;
use http_server::Upgrade;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use uuid::Uuid;
use volume_disk::DiskError;

use crate::qos::rates_of;
use crate::timeline::combined;
use crate::{Volume, Volumes};
use connections::Connections;
use device::Connection;
use lease::Lease;
use standby::Standby;
pub use statistics::{Requests, Statistics};
use ticket::Ticket;
pub use ticket::fuzz as fuzz_ticket;

/// The default limit on the data of requests in progress.
pub const MEMORY_BYTES: usize = 256 << 20;
/// Shorter than a relay waits.
const OPEN_TIMEOUT: Duration = Duration::from_secs(6);

/// The volume server of one process.
pub struct Exports {
    volumes: Arc<Volumes>,
    url: String,
    connections: Mutex<Connections>,
    standbys: Arc<Semaphore>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Refused {
    #[error("the host's ticket is not valid for this volume")]
    Ticket,
    #[error("the volume is no longer attached to this host")]
    Detached,
    #[error(
        "it was restored to an earlier state, so the guest must not continue. A server restarts by itself once all \
         hosts have reported or are forced down; other clients need a new ticket"
    )]
    Restored,
    #[error("the storage cluster is unavailable")]
    Unavailable,
    #[error("the storage cluster is full, or too few of its disks are available")]
    Failing,
    #[error("the volume is damaged; ask an operator, or replace it from an image or a backup")]
    Damaged,
    #[error("the volume was opened or detached at the same moment")]
    Raced,
    #[error("the volume server has too many connections")]
    Busy,
    #[error("the volume's server has not moved to this host yet")]
    Migrating,
}

impl Refused {
    fn status(self) -> StatusCode {
        match self {
            Self::Ticket | Self::Detached | Self::Restored => StatusCode::FORBIDDEN,
            Self::Failing => StatusCode::INSUFFICIENT_STORAGE,
            Self::Unavailable | Self::Damaged | Self::Raced | Self::Busy | Self::Migrating => {
                StatusCode::SERVICE_UNAVAILABLE
            }
        }
    }
}

impl From<DiskError> for Refused {
    fn from(error: DiskError) -> Self {
        tracing::debug!(%error, "cannot open a volume");
        match error {
            DiskError::Fenced => Self::Raced,
            DiskError::NotFound | DiskError::Damaged(_) => Self::Damaged,
            _ if error.is_full() => Self::Failing,
            _ => Self::Unavailable,
        }
    }
}

impl Exports {
    /// `url` names this server in statistics.
    #[must_use]
    pub fn new(volumes: Arc<Volumes>, url: String, memory_bytes: usize) -> Arc<Self> {
        let connections = Mutex::new(Connections::new(memory_bytes));
        Arc::new(Self {
            volumes,
            url,
            connections,
            standbys: Arc::new(Semaphore::new(connections::CONNECTIONS_MAX)),
        })
    }

    /// The endpoint for hosts.
    pub fn router(self: &Arc<Self>) -> Router {
        Router::new()
            .route("/export/v1/{volume}", get(handle))
            .with_state(self.clone())
    }

    async fn respond(self: Arc<Self>, ticket: Ticket, upgrade: Option<Upgrade>) -> Result<Response, Refused> {
        let volume = self.volume(&ticket).await?;
        if let Some(standby) = Standby::new(&self, &ticket, &volume) {
            let place = self.standbys.clone().try_acquire_owned().map_err(|_| Refused::Busy)?;
            let serve = |socket| async move {
                standby.serve(socket).await;
                drop(place);
            };
            return Ok(upgrade.map_or(StatusCode::NO_CONTENT.into_response(), |upgrade| {
                switch(upgrade, volume.size_bytes(), serve)
            }));
        }
        let Some(upgrade) = upgrade else {
            return self
                .check(&ticket)
                .await
                .map(|()| StatusCode::NO_CONTENT.into_response());
        };
        let connection = self.open(ticket).await?;
        Ok(switch(upgrade, connection.size, |socket| async move {
            self.serve(connection, socket).await
        }))
    }

    async fn volume(&self, ticket: &Ticket) -> Result<Volume, Refused> {
        let volume = self.volumes.volume(ticket.volume).await;
        volume.map_err(|_| Refused::Unavailable)?.ok_or(Refused::Detached)
    }

    async fn attached(&self, ticket: &Ticket) -> Result<Volume, Refused> {
        Some(self.volume(ticket).await?)
            .filter(|volume| ticket.opens(volume))
            .ok_or(Refused::Detached)
    }

    /// The timeline of the volume's disk, unless the ticket is of another.
    async fn timeline(&self, ticket: &Ticket, volume: &Volume) -> Result<u64, Refused> {
        let volumes = &self.volumes;
        let (of_records, of_disk) = tokio::join!(volumes.ledger.timeline(), volumes.disks.timeline(volume.disk));
        let (of_records, of_disk) = (of_records.map_err(|_| Refused::Unavailable)?, of_disk?);
        let is_current = combined(of_records, of_disk) == ticket.timeline;
        is_current.then_some(of_disk).ok_or(Refused::Restored)
    }

    async fn check(&self, ticket: &Ticket) -> Result<(), Refused> {
        let volume = self.attached(ticket).await?;
        self.timeline(ticket, &volume).await?;
        self.volumes.disks.info(volume.disk).await?;
        let connections = self.connections.lock();
        connections.check_room(ticket.volume)?;
        connections.check_backoff(ticket.volume, Instant::now())
    }

    async fn open(&self, ticket: Ticket) -> Result<Connection, Refused> {
        self.connections.lock().check_room(ticket.volume)?;
        let epoch = self.volumes.disks.info(self.attached(&ticket).await?.disk).await?.epoch;
        self.open_at(ticket, epoch).await
    }

    async fn open_at(&self, ticket: Ticket, epoch: u64) -> Result<Connection, Refused> {
        let disks = &self.volumes.disks;
        // Ending an attachment changes its record and then raises the epoch. So if the record is unchanged after the epoch
        // was read, this open either fails or is fenced in time, however late it arrives.
        let volume = self.attached(&ticket).await?;
        let (timeline, specs) = tokio::join!(self.timeline(&ticket, &volume), self.volumes.qos_specs());
        let lease = Lease::new(disks.clone(), volume.disk, timeline?);
        let rates = rates_of(&specs.map_err(|_| Refused::Unavailable)?.row, &volume);
        let disk = disks.open(volume.disk, epoch).await.inspect_err(|error| {
            if error.is_full() {
                self.connections.lock().note_failure(ticket.volume, Instant::now());
            }
        })?;
        let retry_from = self.connections.lock().retry_from(ticket.volume, Instant::now());
        Ok(Connection::new(ticket, disk, lease, &volume, rates, retry_from))
    }

    async fn serve(&self, connection: Connection, socket: impl AsyncRead + AsyncWrite) {
        let connection = Arc::new(connection);
        let Some(memory) = self.connections.lock().insert(&connection) else {
            return;
        };
        let (Ticket { volume, host, .. }, epoch) = (&connection.ticket, connection.epoch);
        tracing::info!(%volume, host, epoch, "a host opened a volume");
        // Closing the socket makes the relay ask why, so it stays open until the reason is recorded.
        let mut socket = std::pin::pin!(socket);
        let reason = tokio::select! {
            ended = nbd::serve(&mut socket, &*connection, &memory) => ended.err().map(|error| error.to_string()),
            () = connection.fenced() => Some(DiskError::Fenced.to_string()),
        };
        self.connections.lock().remove(&connection, Instant::now());
        tracing::info!(%volume, host, epoch, reason, "a volume's connection ended");
    }
}

fn switch<F: Future<Output = ()> + Send>(
    upgrade: Upgrade,
    size: u64,
    serve: impl FnOnce(http_server::Upgraded) -> F + Send + 'static,
) -> Response {
    let mut response: Response = upgrade.response();
    response.headers_mut().insert("x-volume-size", size.into());
    tokio::spawn(async move {
        if let Some(socket) = upgrade.socket().await {
            serve(socket).await;
        }
    });
    response
}

async fn handle(State(exports): State<Arc<Exports>>, Path(volume): Path<Uuid>, head: Parts) -> Response {
    let upgrade = Upgrade::requested(&head, "halo-nbd");
    let opens = upgrade.is_some();
    let responding = async {
        let text = head.headers.get("x-volume-ticket");
        let ticket = text.and_then(|text| exports.volumes.verify_ticket(volume, text.to_str().ok()?));
        exports.respond(ticket.ok_or(Refused::Ticket)?, upgrade).await
    };
    let result = timeout(OPEN_TIMEOUT, responding).await;
    let result = result.unwrap_or(Err(Refused::Unavailable));
    if opens {
        let outcome = match result {
            Ok(_) => "ok",
            Err(Refused::Ticket | Refused::Detached | Refused::Restored) => "refused",
            Err(_) => "failed",
        };
        metrics::counter!("halo_volume_opens_total", "outcome" => outcome).increment(1);
    }
    result.unwrap_or_else(|refused| (refused.status(), refused.to_string()).into_response())
}
