//! The connection of a live migration's destination, whose QEMU opens its volumes long before it may use them.
//!
//! It knows only the volume's size until the attachment names its host and the source is fenced. Then it opens the disk,
//! on the condition that nobody has since that fence: a stalled server must not replay a request that the host has
//! already repeated on a newer connection.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nbd::{Access, Device, DeviceError, Extent};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::device::Connection;
use super::ticket::Ticket;
use super::{Exports, Refused};
use crate::Volume;

const CHECK_EVERY: Duration = Duration::from_millis(500);

pub(super) struct Standby {
    exports: Arc<Exports>,
    ticket: Ticket,
    migration: Uuid,
    size: u64,
    read_only: bool,
    open: OnceCell<Arc<Connection>>,
}

impl Standby {
    /// None unless the ticket is that of a migration's destination.
    pub(super) fn new(exports: &Arc<Exports>, ticket: &Ticket, volume: &Volume) -> Option<Self> {
        Some(Self {
            migration: ticket.destination(volume).filter(|_| !ticket.opens(volume))?.migration,
            exports: exports.clone(),
            ticket: ticket.clone(),
            size: volume.size_bytes(),
            read_only: volume.read_only,
            open: OnceCell::new(),
        })
    }

    pub(super) async fn serve(self, socket: impl AsyncRead + AsyncWrite) {
        let memory = self.exports.connections.lock().memory_of(&self.ticket.host);
        let ended = async {
            loop {
                match self.promote().await {
                    Ok(connection) => return connection.fenced().await,
                    Err(Refused::Migrating | Refused::Unavailable) => sleep(CHECK_EVERY).await,
                    Err(_) => return,
                }
            }
        };
        tokio::select! {
            _ = nbd::serve(socket, &self, &memory) => {}
            () = ended => {}
        }
        if let Some(connection) = self.open.get() {
            self.exports.connections.lock().remove(connection, Instant::now());
        }
    }

    async fn promote(&self) -> Result<&Arc<Connection>, Refused> {
        let open = || async {
            let volume = self.exports.volume(&self.ticket).await?;
            let own = self
                .ticket
                .destination(&volume)
                .filter(|found| found.migration == self.migration);
            let epoch = own.ok_or(Refused::Detached)?.epoch.ok_or(Refused::Migrating)?;
            let connection = Arc::new(self.exports.open_at(self.ticket.clone(), epoch).await?);
            self.exports
                .connections
                .lock()
                .insert(&connection)
                .ok_or(Refused::Busy)?;
            Ok(connection)
        };
        self.open.get_or_try_init(|| Box::pin(open())).await
    }

    /// A starting QEMU looks for a partition table, and accepts an error.
    async fn connection(&self) -> Result<&Arc<Connection>, DeviceError> {
        self.promote().await.map_err(|refused| match refused {
            Refused::Migrating => DeviceError::Io,
            _ => DeviceError::Disconnect(refused.to_string()),
        })
    }
}

impl Device for Standby {
    fn size(&self) -> u64 {
        self.size
    }

    fn is_read_only(&self) -> bool {
        self.read_only
    }

    fn throttle(&self, access: Access, bytes: u32) -> Duration {
        self.open
            .get()
            .map_or(Duration::ZERO, |open| open.throttle(access, bytes))
    }

    async fn read(&self, offset: u64, length: u32) -> Result<Bytes, DeviceError> {
        self.connection().await?.read(offset, length).await
    }

    async fn write(&self, offset: u64, data: Bytes) -> Result<(), DeviceError> {
        self.connection().await?.write(offset, data).await
    }

    async fn zero(&self, offset: u64, length: u32) -> Result<(), DeviceError> {
        self.connection().await?.zero(offset, length).await
    }

    async fn extents(&self, offset: u64, length: u32) -> Result<Vec<Extent>, DeviceError> {
        self.connection().await?.extents(offset, length).await
    }
}
