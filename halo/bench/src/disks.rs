//! This computer's disk activity during a measurement. It shows whether a store skips syncs or is limited by its disk.

use std::collections::BTreeMap;

/// Devices that pass everything on to another one, which counts it too, or that are memory.
const NOT_DISKS: [&str; 5] = ["dm-", "md", "loop", "ram", "zram"];

/// The counters of all disks at one moment.
#[derive(Debug, PartialEq, Eq)]
pub struct Disks(BTreeMap<String, Work>);

/// What disks have done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Work {
    /// How often they were told to empty their caches.
    pub flushes: u64,
    /// For how long the busiest one had a request to serve.
    pub busy_ms: u64,
}

impl Disks {
    /// Empty where the kernel does not count flushes.
    #[must_use]
    pub fn now() -> Self {
        Self::of(&std::fs::read_to_string("/proc/diskstats").unwrap_or_default())
    }

    /// Each line has the device's number in two fields, its name, and 17 counters: the 10th is the busy time, the 16th are
    /// flushes, of whole disks alone.
    fn of(diskstats: &str) -> Self {
        let disks = diskstats.lines().filter_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().skip(2).collect();
            let counter = |number: usize| fields.get(number)?.parse().ok();
            let work = Work {
                flushes: counter(16)?,
                busy_ms: counter(10)?,
            };
            let is_disk = !NOT_DISKS.iter().any(|kind| fields[0].starts_with(kind));
            is_disk.then(|| (fields[0].to_owned(), work))
        });
        Self(disks.collect())
    }

    /// Of the disks that were there `before` too; `None` when there are none.
    #[must_use]
    pub fn since(&self, before: &Self) -> Option<Work> {
        let each = self.0.iter().filter_map(|(name, now)| {
            let before = before.0.get(name)?;
            Some(Work {
                flushes: now.flushes.saturating_sub(before.flushes),
                busy_ms: now.busy_ms.saturating_sub(before.busy_ms),
            })
        });
        each.reduce(|one, other| Work {
            flushes: one.flushes + other.flushes,
            busy_ms: one.busy_ms.max(other.busy_ms),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disks(counters: &[(&str, u64, u64)]) -> Disks {
        let line = |(name, busy_ms, flushes): &(&str, u64, u64)| {
            format!(" 254   0 {name} 1 2 3 4 5 6 7 8 9 {busy_ms} 11 12 13 14 15 {flushes} 17\n")
        };
        Disks::of(&counters.iter().map(line).collect::<String>())
    }

    #[test]
    fn flushes_are_those_of_all_disks_and_the_busy_time_that_of_the_busiest() {
        let before = disks(&[("loop0", 0, 0), ("vda", 5000, 10), ("vda1", 5000, 0), ("vdb", 100, 1)]);
        let after = disks(&[
            ("loop0", 900, 900),
            ("vda", 5200, 50),
            ("vda1", 5200, 0),
            ("vdb", 400, 3),
            ("vdc", 7000, 7000),
        ]);
        let (flushes, busy_ms) = (42, 300);
        assert_eq!(after.since(&before), Some(Work { flushes, busy_ms }));
    }

    #[test]
    fn a_kernel_before_5_5_tells_nothing() {
        let old = Disks::of("254 0 vda 1 2 3 4 5 6 7 8 9 10 11\n");
        assert_eq!(old.since(&old), None);
    }
}
