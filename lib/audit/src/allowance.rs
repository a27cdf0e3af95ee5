//! Limits how many lines refused requests write. Otherwise a caller without any rights could rotate older entries out of the log.

use std::collections::HashMap;

/// The lines that one caller may have recorded at once.
pub(crate) const BURST: u64 = 1000;
/// A caller regains one line in this time.
const EVERY_MS: u64 = 1000;
/// A longer line counts as several.
const LINE_BYTES: usize = 1024;
/// The callers that have an allowance of their own (MEM-1). Further ones share one.
pub(crate) const CALLERS_MAX: usize = 1024;

/// Up to which time each allowance is used.
#[derive(Default)]
pub(crate) struct Allowances {
    anonymous: u64,
    callers: HashMap<String, u64>,
    further_callers: u64,
}

impl Allowances {
    /// Charges a line of this length to a caller, unless their allowance is used up.
    pub(crate) fn admit(&mut self, caller: Option<&str>, bytes: usize, now_ms: u64) -> bool {
        let earliest = now_ms.saturating_sub(BURST * EVERY_MS);
        let used_ms = self.of(caller, earliest);
        *used_ms = (*used_ms).clamp(earliest, now_ms);
        let after = *used_ms + bytes.div_ceil(LINE_BYTES) as u64 * EVERY_MS;
        if after <= now_ms {
            *used_ms = after;
        }
        after <= now_ms
    }

    fn of(&mut self, caller: Option<&str>, earliest: u64) -> &mut u64 {
        let Some(caller) = caller else {
            return &mut self.anonymous;
        };
        if self.callers.len() >= CALLERS_MAX && !self.callers.contains_key(caller) {
            self.callers.retain(|_, used_ms| *used_ms > earliest);
            if self.callers.len() >= CALLERS_MAX {
                return &mut self.further_callers;
            }
        }
        self.callers.entry(caller.to_owned()).or_default()
    }
}
