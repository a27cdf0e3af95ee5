//! The ring that a cluster starts with.

use ring::{Builder, Device, RingError};

/// A builder with `copies` of every partition on these devices, each under the number that it says. `expected` is how many
/// devices there may be one day.
///
/// # Errors
/// When a device cannot be used, or there are too few for the copies.
pub fn first_ring(
    devices: Vec<Device>,
    copies: usize,
    expected: usize,
    min_part_hours: u32,
    now_ms: u64,
    seed: u64,
) -> Result<Builder, RingError> {
    // A quarter of the usual number is enough for each of those that come later.
    let count = u32::try_from(devices.len().max(expected.div_ceil(4))).unwrap_or(u32::MAX);
    let mut builder = Builder::new(partition_power(count), copies, min_part_hours)?;
    for device in devices {
        builder.add_numbered(device)?;
    }
    let hours = u32::try_from(now_ms / 3_600_000).unwrap_or(u32::MAX);
    builder.rebalance(hours, seed)?;
    Ok(builder)
}

/// The partition power for a ring of `devices`: about 256 partitions on each device and copy, so that a cluster can
/// grow tenfold and stay balanced, while one node's repair has few enough jobs to watch.
fn partition_power(devices: u32) -> u8 {
    const PARTITIONS_PER_DEVICE: u32 = 256;
    let wanted = devices.max(1).saturating_mul(PARTITIONS_PER_DEVICE);
    u8::try_from(wanted.next_power_of_two().trailing_zeros()).unwrap_or(u8::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_partition_power_follows_the_devices() {
        assert_eq!(
            [partition_power(1), partition_power(3), partition_power(96)],
            [8, 10, 15]
        );
    }
}
