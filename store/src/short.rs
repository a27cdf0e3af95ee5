//! A compact list of a stream's under-replicated chunks: consecutive chunks on the same devices form one entry.

use ids::DeviceId;
use metadata::model::ShortChunks;

/// The most ranges that a commit's entry carries. Each becomes two rows in the same step, and a stream may have a million
/// chunks; what is beyond is told by commands of its own.
pub(crate) const RANGES_PER_COMMIT: usize = 4096;

/// Collects chunks in ascending order; neighbours with the same devices become one entry.
#[derive(Debug, Default)]
pub(crate) struct ShortList {
    entries: Vec<ShortChunks>,
}

impl ShortList {
    /// Notes that `chunk`, which lacks copies or fragments, is confirmed by `stored`.
    pub(crate) fn note(&mut self, chunk: u32, mut stored: Vec<DeviceId>) {
        stored.sort_unstable();
        stored.dedup();
        match self.entries.last_mut() {
            Some(last) if last.first + last.count == chunk && last.devices == stored => last.count += 1,
            _ => self.entries.push(ShortChunks {
                first: chunk,
                count: 1,
                devices: stored,
            }),
        }
    }

    pub(crate) fn finish(self) -> Vec<ShortChunks> {
        self.entries
    }
}

/// Who is known to have a chunk, if it is among the `short` ones of its stream, which ascend.
pub(crate) fn known_holders(short: &[ShortChunks], chunk: u32) -> &[DeviceId] {
    let behind = short.partition_point(|range| range.first <= chunk);
    let range = short[..behind].last();
    range
        .filter(|range| chunk < range.first + range.count)
        .map_or(&[][..], |range| &range.devices[..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(numbers: &[u32]) -> Vec<DeviceId> {
        numbers.iter().copied().map(DeviceId).collect()
    }

    #[test]
    fn neighbours_with_the_same_devices_are_one_entry() {
        let mut list = ShortList::default();
        list.note(1, ids(&[3, 1]));
        list.note(2, ids(&[1, 3]));
        list.note(3, ids(&[1, 2]));
        list.note(5, ids(&[1, 2, 2]));
        let entry = |first, count, devices: &[u32]| ShortChunks {
            first,
            count,
            devices: ids(devices),
        };
        let short = list.finish();
        assert_eq!(
            short,
            [entry(1, 2, &[1, 3]), entry(3, 1, &[1, 2]), entry(5, 1, &[1, 2])]
        );
        let holders = [0, 1, 2, 3, 4, 5, 6].map(|chunk| known_holders(&short, chunk).to_vec());
        let none = Vec::new();
        let [one_three, one_two] = [ids(&[1, 3]), ids(&[1, 2])];
        assert_eq!(
            holders,
            [&none, &one_three, &one_three, &one_two, &none, &one_two, &none].map(Clone::clone)
        );
    }
}
