//! Makes the copies that a ring change requires (REB-1). It adds and verifies them at the new location, and removes nothing.
//!
//! ```text
//! the current ring assigns a partition to device D, the previous ring does not   ->  one job, run by D's node
//! job:  compare the digests of D and of every device that has the partition; equal -> done
//!       else list keys page by page; look up those that D lacks in their shard; copy and verify the referenced ones
//! ```
//! 1. **Copying.** Every device runs its own jobs, several in parallel, at the rate that an operator sets. Progress is recorded
//!    in the system shard, so that a restarted node resumes where it stopped.
//! 2. When all devices are done, the leader of the system shard (`conductor`) raises the fence in every key shard: from then on
//!    no commit references an older ring.
//! 3. **Sweeping.** Every job runs once more, to find what was committed under the old ring meanwhile. The digests make that
//!    cheap.
//! 4. The previous ring is retired. Its copies are now surplus, and `compare_partitions` drops them once every primary has
//!    verified its own.
//!
//! Nothing is removed before step 4, so a change can be paused or aborted at any moment, and never lowers redundancy. A device
//! that does not respond delays only the jobs that need it. As long as half of a partition's old holders respond, every chunk
//! that is stored on all of them is found, and any other chunk is in its shard's `short` queue. If fewer respond, a job copies
//! what is available, because those may be the last copies, but completes only when enough holders have responded.

mod arrivals;
mod conductor;
mod job;
mod mover;
mod pace;
mod progress;

pub(super) use arrivals::Span;
pub use arrivals::receivers;
pub(super) use conductor::run as conduct;
pub(super) use job::{Copied, CopyControl, Job, Outcome, Scope, bring};
pub(super) use mover::{line_name, rate, run};
pub(super) use pace::Pace;
pub use progress::{Progress, RING_PROGRESS_TABLE, progress_prefix};
