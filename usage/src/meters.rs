//! What is counted, and the unit that its price is for. Counts are integers, so sums are exact.

use store::StorageClass;

use crate::calendar::{HOUR_MS, Month};

pub(crate) const TRAFFIC: [&str; 2] = ["requests", "sent"];

const GIB: u64 = 1 << 30;

#[derive(Clone, Copy)]
pub(crate) struct Unit {
    /// What one count is.
    pub(crate) counted: &'static str,
    /// What a price is for.
    pub(crate) priced: &'static str,
    /// Counts in one such unit; for a price by the month, in each of its hours.
    counts: u64,
}

impl Unit {
    pub(crate) fn counts(self, month: Month) -> u128 {
        u128::from(
            self.counts
                * if self.priced.ends_with("-month") {
                    month.hours()
                } else {
                    1
                },
        )
    }
}

pub(crate) fn storage(class: StorageClass) -> String {
    format!("storage.{}", class.name())
}

/// In the order of a statement.
pub(crate) fn all() -> Vec<(String, Unit)> {
    let stored = StorageClass::ALL.map(|class| (storage(class), ("byte-hours", "GiB-month", GIB)));
    let others = [
        (TRAFFIC[0], ("requests", "1000 requests", 1000)),
        (TRAFFIC[1], ("bytes", "GiB", GIB)),
        ("vm", ("ms", "hour", HOUR_MS)),
        ("vm.vcpu", ("ms", "hour", HOUR_MS)),
        ("vm.memory", ("MiB-ms", "GiB-hour", 1024 * HOUR_MS)),
        ("vm.disk", ("GiB-ms", "GiB-hour", HOUR_MS)),
        ("volume", ("GiB-ms", "GiB-hour", HOUR_MS)),
        ("snapshot", ("GiB-ms", "GiB-hour", HOUR_MS)),
        ("floating_ip", ("ms", "hour", HOUR_MS)),
    ];
    let all = stored
        .into_iter()
        .chain(others.map(|(meter, unit)| (meter.to_owned(), unit)));
    all.map(|(meter, (counted, priced, counts))| {
        (
            meter,
            Unit {
                counted,
                priced,
                counts,
            },
        )
    })
    .collect()
}
