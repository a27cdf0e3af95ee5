//! The ring: which devices hold which partition.
//!
//! Knows: devices, failure domains, weights, partitions, and the operator's commands on builder files. Must not know: HTTP,
//! disks, objects. It uses no clock and no RNG: the hour and the seed are parameters.
//!
//! ```text
//!  placement hash (64 bits)          Ring: partitions x replicas -> devices
//!  |<- part power ->|      |         +------+----+----+----+
//!  +----------------+------+         |    0 | 17 |  4 | 90 |   <- primaries(0): all different
//!  |  partition     |  ... | ------> |    1 |  8 | 51 | 23 |
//!  +----------------+------+         |  ... |    |    |    |
//!                                    +------+----+----+----+
//!  then handoffs(partition): all other devices, the emptiest failure domain first
//! ```
//!
//! The operator works with a [`Builder`] to add, remove and reweight devices. [`Builder::rebalance`] computes a new table, and
//! [`Builder::ring`] returns it as an immutable [`Ring`] with the next version. Both types have a checksummed, versioned file
//! format, documented in `envelope`, `ring_file` and `builder_file`:
//!
//! ```text
//! | magic 8 | format 2 | 0 2 | length 8 | body: size, devices, 16-bit table, (hours of last moves) | BLAKE3 32 |
//! ```
//!
//! A ring can also be written and read as an OpenStack Swift `.ring.gz` (`swift_ring`), and split into pieces for stores with
//! small records ([`RingFile`]). [`change`] computes what a new ring would move, and any reasons to reject it.
//!
//! # How a table is built
//!
//! 1. **Shares** (`topology`). A device's share is `partitions x replicas x weight / all weights` partitions. It is capped at
//!    the number of partitions, since copies of one partition are on different devices. An `overload` shifts the shares part of
//!    the way towards an even spread over the domains. Shares are summed by region, zone and node, and rounded from the top of
//!    the tree to the bottom. Each quota is the share rounded up or down, in the direction that distorts the balance least.
//!    Ties go to the choice that moves less data.
//! 2. **Spread** follows from the quotas: a domain with share `s` per partition has floor(s) to ceil(s) copies of each
//!    partition. With three equal zones and three replicas, each zone has exactly one copy. *Weights take precedence*: a zone
//!    with 40 % of the weight holds two of the three copies of every fifth partition. [`Builder::validate`] reports this.
//! 3. **First placement** (`fresh`). Copies are distributed down the tree, meeting quotas and spread exactly. The candidate
//!    order of each partition comes from a consistent hash ring (`candidates`).
//! 4. **Later placements** (`rebalance`). Replicas of removed devices are placed first. Then copies that violate the spread
//!    move apart, and then devices above their quota give copies to those below (`shift`). A hash ring of the devices below
//!    their quota sets the order in which they are tried. If no single move helps, chains of moves through other devices are
//!    used (`chain`). All other copies stay where they are, at the same position in [`Ring::primaries`].
//!
//! # Guarantees
//!
//! - The copies of a partition are always on different devices.
//! - A rebalance moves at most one replica of a partition, and none within min-part-hours of the partition's last move.
//!   Replicas of removed devices are reassigned regardless, because there is nothing left to protect. In that case the
//!   partition's other replicas do not move.
//! - After the first placement every device is within one partition of its share. Later it is within 1 % or one partition,
//!   whichever is more, as soon as the rules above allow it.
//! - Adding one device to N devices of the same weight moves at most 1.1 / (N+1) of the replicas.
//! - The same builder, hour and seed give the same table on any computer.
//! - Each rebalance increments the version by one, even if it moves nothing.
//!
//! # Limits
//!
//! - Sizes: see [`limits`]. With 2^18 partitions x 3 replicas on 1,000 devices, the first placement or adding a device takes a
//!   fraction of a second, and losing a tenth of the devices takes a few seconds. Every search is bounded, so the worst
//!   rebalance of that size takes about ten seconds on one core and leaves the remaining work to the next rebalance.
//! - The number of replicas may be a fraction: the first partitions then have one copy more than the others.
//! - A change that requires more than one move of a partition takes several rebalances, and [`Moves`] reports what is left. The
//!   first rebalance after a change respects the bound on moves. A further one, with no new change, makes the moves that are
//!   needed to finish. Many large changes at once on a ring of full size (a second region, and every weight changed) may take
//!   ten rebalances.
//! - Not supported: Swift's partition power increase, its composite rings, and its builder files (Python pickles). A builder is
//!   created from a ring file instead (`write_builder`).

mod builder;
mod builder_file;
mod candidates;
mod chain;
pub mod change;
pub mod command;
mod device;
mod envelope;
mod error;
mod figures;
mod fresh;
mod handoff;
mod layout;
pub mod limits;
mod mix;
mod overload;
mod rebalance;
mod report;
mod resize;
mod ring;
mod ring_file;
mod ring_parts;
mod settings;
mod shift;
mod swift_ring;
mod table;
#[cfg(test)]
mod testing;
mod tolerance;
mod topology;

pub use builder::Builder;
pub use device::{Device, PartitionId};
pub use error::RingError;
pub use figures::{Dispersion, MAX_BALANCE, Spread};
pub use rebalance::Moves;
pub use report::{DeviceLoad, Report, Together};
pub use ring::Ring;
pub use ring_parts::{MAX_PARTS, MIN_PART_BYTES, RingFile};
pub use settings::{DeviceChange, Place};
