//! The size limits and timeouts of one seed. Each is either ordinary or small, so that paths which a real cluster takes after
//! gigabytes or hours run within seconds.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use devices::DeviceOptions;
use node::shard::{self, LogLimits, Packing, Upkeep};
use node::{WorkOptions, WorkSettings};
use store::StoreOptions;

use crate::cluster::CLUSTER;
use crate::keys::FixedKey;
use crate::rng::SimRng;

const KIB: u64 = 1024;
/// How many thousandths of the seeds make a limit small.
const SMALL_PERMILLE: u64 = 500;
/// The shortest tick interval, in syncs. A real node ticks once a minute.
const SYNCS_PER_TICK: u64 = 5;

/// What all processes of a seed are configured with.
#[derive(Clone, Debug)]
pub(crate) struct Limits {
    pub(crate) shards: shard::Limits,
    pub(crate) log: LogLimits,
    pub(crate) log_cache_bytes: usize,
    pub(crate) packing: Packing,
    pub(crate) upkeep: Upkeep,
    pub(crate) heartbeat_ms: u64,
    pub(crate) device: DeviceOptions,
    pub(crate) work: WorkOptions,
    pub(crate) store: StoreOptions,
}

/// Hardware that is slow for the whole run, also while the cluster must heal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slow {
    Nothing,
    /// Every sync on every node takes up to so many milliseconds.
    Syncs(u64),
    /// A request takes a millisecond longer for so many bytes.
    Links(u64),
}

impl Slow {
    pub(crate) fn sync_ms(self) -> u64 {
        if let Self::Syncs(ms) = self { ms } else { 0 }
    }

    /// Every tick is a synced write in each shard, so more frequent ticks would keep the disks of an idle cluster busy.
    pub(crate) fn tick_min(self) -> Duration {
        Duration::from_millis(SYNCS_PER_TICK * self.sync_ms())
    }

    pub(crate) fn bytes_per_ms(self) -> u64 {
        if let Self::Links(bytes) = self { bytes } else { u64::MAX }
    }
}

struct Draw {
    rng: SimRng,
    slow: Slow,
}

impl Limits {
    pub(crate) fn of(seed: u64, slow: Slow) -> Self {
        let rng = SimRng::new(seed, "limits");
        let draw = Draw { rng, slow };
        Self {
            shards: draw.shards(),
            log: draw.log(),
            log_cache_bytes: draw.size(4 << 20, 0..16 * KIB),
            packing: draw.packing(),
            upkeep: Upkeep {
                interval: draw.time(Upkeep::default().interval, 200..1_000),
                settle: draw.time(Upkeep::default().settle, 1_000..5_000),
                tick: draw.time(Upkeep::default().tick, 500..5_000).max(slow.tick_min()),
            },
            heartbeat_ms: draw.rng.within(120..240),
            device: draw.device(),
            work: draw.work(),
            store: draw.store(),
        }
    }
}

impl Draw {
    /// Each order of magnitude in `small` is about as likely as the others.
    fn small(&self, small: Range<u64>) -> u64 {
        let span = small.end - small.start;
        let halvings = self.rng.below(u64::from((small.end / small.start.max(1)).ilog2()) + 1);
        small.start + self.rng.below(span >> halvings)
    }

    fn number(&self, ordinary: u64, small: Range<u64>) -> u64 {
        let small = self.small(small);
        if self.rng.chance(SMALL_PERMILLE) {
            small
        } else {
            ordinary
        }
    }

    fn size(&self, ordinary: usize, small: Range<u64>) -> usize {
        self.number(ordinary as u64, small) as usize
    }

    fn time(&self, ordinary: Duration, small_ms: Range<u64>) -> Duration {
        Duration::from_millis(self.number(clock::milliseconds(ordinary), small_ms))
    }

    /// For limits that cost throughput. On slow hardware small ones would overload even a correct cluster.
    fn unless_slow<T>(&self, ordinary: T, drawn: T) -> T {
        if self.slow == Slow::Nothing { drawn } else { ordinary }
    }

    fn shards(&self) -> shard::Limits {
        let usual = shard::Limits::default();
        let batches = shard::Limits {
            log_read_bytes_max: self.size(usual.log_read_bytes_max, 1..16 * KIB),
            append_entries_max: self.number(usual.append_entries_max, 1..16),
            writer_batch_bytes_max: self.size(usual.writer_batch_bytes_max, 0..16 * KIB),
            writer_queue_max: self.size(usual.writer_queue_max, 1..8),
            snapshot_part_deadline: self.time(usual.snapshot_part_deadline, 300..3_000),
            snapshot_install_deadline: self.time(usual.snapshot_install_deadline, 500..5_000),
            snapshot_silence_max: self.time(usual.snapshot_silence_max, 500..5_000),
            ..usual
        };
        // Unapplied bytes are counted in whole marks. With a limit below one mark or entry, a follower would take one entry
        // per heartbeat, which is less than the load.
        let unapplied_bytes_max = self.number(usual.unapplied_bytes_max, 6 * KIB..16 * KIB);
        shard::Limits {
            unapplied_bytes_max,
            unapplied_wait_max: self.time(usual.unapplied_wait_max, 0..50),
            log_mark_bytes: self
                .number(usual.log_mark_bytes, 1..8 * KIB)
                .min(unapplied_bytes_max / 16),
            log_remove_rows_max: self.number(usual.log_remove_rows_max, 1..16),
            snapshot_part_bytes: self.size(usual.snapshot_part_bytes, KIB..32 * KIB),
            feed_bytes_max: self.size(usual.feed_bytes_max, 4 * KIB..16 * KIB),
            feed_page_bytes_max: self.size(usual.feed_page_bytes_max, 256..4 * KIB),
            digest_every: self.number(usual.digest_every, 1..32),
            well_behind_max: self.number(usual.well_behind_max, 4..16),
            ..self.unless_slow(usual, batches)
        }
    }

    fn log(&self) -> LogLimits {
        let usual = LogLimits::default();
        let bytes_max = self.number(usual.bytes_max, 2 * KIB..64 * KIB);
        let short = LogLimits {
            bytes_max,
            age_min: self.time(Duration::ZERO, 500..4_000),
            bytes_hard_max: bytes_max * self.rng.within(1..8),
            age_max: self.time(usual.age_max, 1_000..30_000),
        };
        // A slow link matters when much of the log is sent at once.
        if matches!(self.slow, Slow::Links(_)) {
            usual
        } else {
            short
        }
    }

    fn packing(&self) -> Packing {
        let usual = Packing::default();
        let small = Packing {
            commands_max: self.size(usual.commands_max, 1..4),
            bytes_max: self.size(usual.bytes_max, 1..8 * KIB),
            in_flight_max: self.size(usual.in_flight_max, 1..6),
            waiting_max: self.size(usual.waiting_max, 8..32),
            waiting_bytes_max: self.size(usual.waiting_bytes_max, 32 * KIB..128 * KIB),
            wait_max: self.time(usual.wait_max, 500..3_000),
        };
        match self.slow {
            Slow::Nothing => small,
            Slow::Syncs(_) => usual,
            // One entry must arrive within a heartbeat.
            Slow::Links(_) => Packing {
                bytes_max: 4096,
                ..usual
            },
        }
    }

    fn device(&self) -> DeviceOptions {
        let usual = DeviceOptions::default();
        let batches = DeviceOptions {
            group_bytes: self.size(usual.group_bytes, 1..32 * KIB),
            queue_blobs: self.size(usual.queue_blobs, 4..16),
            ..usual
        };
        DeviceOptions {
            segment_bytes: self.number(256 * KIB, 32 * KIB..128 * KIB) as u32,
            reserve_bytes: self.number(0, 4 * KIB..64 * KIB) as u32,
            capacity_bytes: Some(64 << 20),
            reclaim_gain_permille: self.number(usual.reclaim_gain_permille, 20..250),
            reads_at_once: self.size(usual.reads_at_once, 1..4),
            ..self.unless_slow(usual, batches)
        }
    }

    fn work(&self) -> WorkOptions {
        let usual = WorkOptions::default();
        let orphan_grace_ms = self.number(4_000, 500..4_000);
        WorkOptions {
            settings: WorkSettings {
                reclaim_delay_s: self.rng.within(1..7),
                ..usual.settings
            },
            reclaim_blobs_at_once: self.size(usual.reclaim_blobs_at_once, 1..8),
            reclaim_patience_ms: self.number(60_000, 2_000..20_000),
            volume_reclaim_delay: self.rng.millis(100..2_000),
            // A write that takes longer than the grace is refused.
            orphan_grace_ms: self.unless_slow(20_000, orphan_grace_ms),
            orphan_interval: self.time(Duration::from_secs(4), 1_000..4_000),
            orphan_pause: Duration::from_millis(20),
            missing_interval: self.time(Duration::from_secs(3_600), 5_000..30_000),
            idle_pause: self.time(usual.idle_pause, 500..1_000),
            bucket_patience: Duration::from_secs(2),
            repairs_at_once: self.size(usual.repairs_at_once, 1..4),
            moves_at_once: self.size(usual.moves_at_once, 1..4),
            repair_interval: self.time(usual.repair_interval, 5_000..30_000),
            repair_queued_max: self.number(usual.repair_queued_max, 0..4),
            return_patience: Duration::from_secs(3),
            ..usual
        }
    }

    fn store(&self) -> StoreOptions {
        let usual = StoreOptions::new(CLUSTER);
        let hasty = StoreOptions {
            write_pool_bytes: self.size(usual.write_pool_bytes, 256 * KIB..1024 * KIB),
            write_deadline: self.time(usual.write_deadline, 500..5_000),
            read_deadline: self.time(usual.read_deadline, 500..5_000),
            ..usual.clone()
        };
        StoreOptions {
            inline_bytes_max: self.size(usual.inline_bytes_max, 256..4 * KIB),
            chunk_bytes: 4096 * self.number(4, 2..4) as u32,
            part_bytes_min: 1_000,
            keys: Some(Arc::new(FixedKey)),
            laggard_pool_bytes: self.size(usual.laggard_pool_bytes, 16 * KIB..64 * KIB),
            read_pool_bytes: self.size(usual.read_pool_bytes, 256 * KIB..1024 * KIB),
            chunks_in_flight: self.size(usual.chunks_in_flight, 1..3),
            slow_replica: self.time(usual.slow_replica, 10..1_000),
            laggard_time: self.time(usual.laggard_time, 10..1_000),
            laggard_grace: self.time(usual.laggard_grace, 0..200),
            read_slice_bytes: 16 * 1024,
            read_ahead: self.size(usual.read_ahead, 1..3),
            hedge_delay: self.time(usual.hedge_delay, 2..50),
            ..self.unless_slow(usual.clone(), hasty)
        }
    }
}
