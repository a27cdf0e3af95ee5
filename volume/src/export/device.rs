//! An open disk as an NBD device: retries, the errors that the client sees, and metrics.
//!
//! Only damaged data causes an I/O error. Any other failure closes the connection without a reply, and the host retries the
//! request on a new connection. Opening that connection fences whatever remains of the first attempt.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use nbd::{Access, Device, DeviceError, Extent};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use volume_disk::{Disk, DiskError};

use super::Statistics;
use super::lease::Lease;
use super::throttle::Throttle;
use super::ticket::Ticket;
use crate::Volume;
use crate::qos::Rates;

/// Long enough for an election. After that a paused guest is better, because its own timeouts stop.
const RETRY_FOR: Duration = Duration::from_secs(10);
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(20);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Only a write notices a fence by itself.
const FENCE_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A paused guest repeats its request more often than this.
const DAMAGE_REPORTED_FOR: Duration = Duration::from_secs(15);
const REASON_BYTES_MAX: usize = 200;

const _: () = assert!(nbd::BLOCK_BYTES as u64 == volume_disk::BLOCK_BYTES);

#[derive(Clone, Copy)]
pub(super) enum Operation {
    Read(u64),
    Write(u64),
    Zero(u64),
    Status,
}

pub(super) struct Connection {
    pub(super) ticket: Ticket,
    pub(super) size: u64,
    pub(super) epoch: u64,
    pub(super) replaced: Notify,
    pub(super) statistics: Mutex<Statistics>,
    pub(super) throttle: Mutex<Throttle>,
    disk: Disk,
    lease: Lease,
    read_only: bool,
    retry_from: Instant,
    gave_up: AtomicBool,
    last_damage: Mutex<Option<Instant>>,
}

impl Connection {
    pub(super) fn new(
        ticket: Ticket,
        disk: Disk,
        lease: Lease,
        volume: &Volume,
        rates: Rates,
        retry_from: Instant,
    ) -> Self {
        Self {
            ticket,
            size: disk.size(),
            epoch: disk.epoch(),
            replaced: Notify::new(),
            statistics: Mutex::default(),
            throttle: Mutex::new(Throttle::new(rates, Instant::now())),
            disk,
            lease,
            read_only: volume.read_only,
            retry_from,
            gave_up: AtomicBool::new(false),
            last_damage: Mutex::default(),
        }
    }

    /// Whether a request ran out of retries or space.
    pub(super) fn gave_up(&self) -> bool {
        self.gave_up.load(Ordering::Relaxed)
    }

    /// Whether a recent request needed data that is lost.
    pub(super) fn found_damage(&self) -> bool {
        self.last_damage
            .lock()
            .is_some_and(|at| at.elapsed() < DAMAGE_REPORTED_FOR)
    }

    /// Returns once the volume is opened again, detached, deleted or restored.
    pub(super) async fn fenced(&self) {
        let polling = async {
            sleep(FENCE_CHECK_INTERVAL).await;
            while !matches!(
                self.lease.run(self.disk.refresh()).await,
                Err(DiskError::Fenced | DiskError::NotFound)
            ) {
                sleep(FENCE_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            () = polling => {}
            () = self.replaced.notified() => {}
        }
    }

    pub(super) async fn run<T, F>(&self, operation: Operation, attempt: impl Fn() -> F) -> Result<T, DeviceError>
    where
        F: Future<Output = Result<T, DiskError>>,
    {
        let begun = Instant::now();
        let result = timeout(REQUEST_TIMEOUT, self.retry(begun, attempt)).await;
        let result = result.unwrap_or_else(|_| Err(DiskError::Unavailable("a request timed out".into())));
        self.record(operation, result.is_ok(), begun.elapsed());
        result.map_err(|error| {
            self.gave_up.fetch_or(error.is_full(), Ordering::Relaxed);
            if !matches!(error, DiskError::Damaged(_)) {
                return DeviceError::Disconnect(error.to_string());
            }
            if self.last_damage.lock().replace(Instant::now()).is_none() {
                tracing::error!(volume = %self.ticket.volume, %error, "a volume's request failed");
            }
            DeviceError::Io
        })
    }

    async fn retry<T, F>(&self, begun: Instant, attempt: impl Fn() -> F) -> Result<T, DiskError>
    where
        F: Future<Output = Result<T, DiskError>>,
    {
        let mut waited = false;
        loop {
            let mut reason = match self.lease.run(attempt()).await {
                Err(DiskError::Unavailable(reason)) => reason,
                result => {
                    if waited {
                        self.statistics.lock().waiting = None;
                    }
                    return result;
                }
            };
            if !std::mem::replace(&mut waited, true) {
                metrics::counter!("halo_volume_waits_total").increment(1);
            }
            if begun < self.retry_from || begun.elapsed() >= RETRY_FOR {
                self.gave_up.store(true, Ordering::Relaxed);
                return Err(DiskError::Unavailable(reason));
            }
            reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
            self.statistics.lock().waiting = Some(reason);
            sleep(begun.elapsed().clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX)).await;
        }
    }

    fn record(&self, operation: Operation, succeeded: bool, took: Duration) {
        let (name, bytes) = match operation {
            Operation::Read(bytes) => ("read", bytes),
            Operation::Write(bytes) => ("write", bytes),
            Operation::Zero(bytes) => ("zero", bytes),
            Operation::Status => ("status", 0),
        };
        let outcome = if succeeded { "ok" } else { "error" };
        metrics::counter!("halo_volume_requests_total", "operation" => name, "outcome" => outcome).increment(1);
        metrics::histogram!("halo_volume_request_duration_seconds", "operation" => name).record(took);
        if !succeeded {
            return;
        }
        metrics::counter!("halo_volume_bytes_total", "operation" => name).increment(bytes);
        match operation {
            Operation::Read(_) => self.statistics.lock().reads.add(bytes, took),
            Operation::Write(_) => self.statistics.lock().writes.add(bytes, took),
            Operation::Zero(_) => self.statistics.lock().writes.add(0, took),
            Operation::Status => {}
        }
    }
}

impl Device for Connection {
    fn size(&self) -> u64 {
        self.size
    }

    fn is_read_only(&self) -> bool {
        self.read_only
    }

    fn throttle(&self, access: Access, bytes: u32) -> Duration {
        let mut throttle = self.throttle.lock();
        if throttle.is_unlimited() {
            return Duration::ZERO;
        }
        let wait = throttle.take(access, bytes, Instant::now());
        metrics::counter!("halo_volume_throttled_microseconds_total").increment(wait.as_micros() as u64);
        wait
    }

    async fn read(&self, offset: u64, length: u32) -> Result<Bytes, DeviceError> {
        let length = length.into();
        self.run(Operation::Read(length), || self.disk.read(offset, length))
            .await
    }

    async fn write(&self, offset: u64, data: Bytes) -> Result<(), DeviceError> {
        let operation = Operation::Write(data.len() as u64);
        self.run(operation, || self.disk.write(offset, data.clone())).await
    }

    async fn zero(&self, offset: u64, length: u32) -> Result<(), DeviceError> {
        let length = length.into();
        self.run(Operation::Zero(length), || self.disk.zero(offset, length))
            .await
    }

    async fn extents(&self, offset: u64, length: u32) -> Result<Vec<Extent>, DeviceError> {
        let extents = self.run(Operation::Status, || self.disk.extents(offset, length.into()));
        let extents = extents.await?.into_iter().map(|extent| Extent {
            length: extent.length as u32,
            allocated: extent.data,
        });
        Ok(extents.collect())
    }
}
