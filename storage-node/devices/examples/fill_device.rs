//! Fills a stopped node's device with millions of small blobs, so that requests can be measured at that scale.
//!
//! ```text
//! fill_device DIR CLUSTER DEVICE BLOBS SEGMENTS
//! ```
//! The first SEGMENTS blobs each get their own segment of minimal length, because a large disk has many segments.
//! `cargo xtask bench --scale` runs this program.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use blobs::conformance::sample_blob;
use blobs::{BlobStore, DeviceError};
use clock::{SystemClock, SystemRng};
use devices::{DeviceOptions, DiskDevice, Identity, block_cache};
use futures::stream::{self, StreamExt, TryStreamExt};
use ids::{ClusterId, DeviceId};

/// Payload of each blob: the index does not care, and the disk has room for millions.
const BLOB_BYTES: usize = 100;
const CACHE_BYTES: usize = 64 << 20;
const AT_ONCE: usize = 1024;
/// A segment that takes one blob: its header is as long as this.
const TINY_SEGMENT_BYTES: u32 = 8193;

type Failure = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [dir, cluster, device, blobs, segments] = &words[..] else {
        return Err("fill_device DIR CLUSTER DEVICE BLOBS SEGMENTS".into());
    };
    let identity = Identity {
        cluster: cluster.parse()?,
        device: DeviceId(device.parse()?),
    };
    let (blobs, segments): (u64, u64) = (blobs.parse()?, segments.parse()?);
    let dir = Path::new(dir);
    fill(dir, identity, TINY_SEGMENT_BYTES, 0..segments, 1).await?;
    let usual = DeviceOptions::default().segment_bytes;
    fill(dir, identity, usual, segments..blobs, AT_ONCE).await?;
    Ok(())
}

async fn fill(
    dir: &Path,
    identity: Identity,
    segment_bytes: u32,
    numbers: Range<u64>,
    at_once: usize,
) -> Result<(), DeviceError> {
    let options = DeviceOptions {
        segment_bytes,
        ..DeviceOptions::default()
    };
    let (clock, rng) = (Arc::new(SystemClock), Arc::new(SystemRng));
    let cache = block_cache(CACHE_BYTES);
    let (device, _) = DiskDevice::open(dir, identity, options, clock, rng, Some(&cache))?;
    let puts = stream::iter(numbers).map(|n| device.put(sample(identity.cluster, n)));
    puts.buffer_unordered(at_once).try_collect::<()>().await?;
    device.close().await
}

/// Its placement is spread over all there are, as a hash is.
fn sample(cluster: ClusterId, n: u64) -> blobs::Blob {
    let mixed = (n ^ (n >> 31)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let placement = (mixed ^ (mixed >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    sample_blob(cluster, placement, n.into(), BLOB_BYTES, n as u8)
}
