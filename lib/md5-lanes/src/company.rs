//! Decides how many chunks to wait for before a step, which costs the same with two lanes as with eight.
//!
//! The target is the number of chunks in recent steps. So a client that sends bodies sequentially is not delayed, and two clients
//! do not wait for a third.

/// After so many waits in a row that ended with fewer, one chunk less is waited for.
const VAIN_WAITS_MAX: u32 = 4;

#[derive(Debug)]
pub(crate) struct Company {
    expected: usize,
    expected_max: usize,
    vain_waits: u32,
}

impl Company {
    /// Nobody has met yet; more than `expected_max` are never waited for.
    pub(crate) fn new(expected_max: usize) -> Self {
        Self {
            expected: 1,
            expected_max,
            vain_waits: 0,
        }
    }

    pub(crate) fn is_complete(&self, chunks: usize) -> bool {
        chunks >= self.expected
    }

    /// Notes that a step begins with so many chunks, one at least, and whether they have waited for more.
    pub(crate) fn met(&mut self, chunks: usize, waited: bool) {
        if self.is_complete(chunks) {
            (self.expected, self.vain_waits) = (chunks.min(self.expected_max), 0);
        } else if waited {
            self.vain_waits += 1;
        }
        if self.vain_waits == VAIN_WAITS_MAX {
            (self.expected, self.vain_waits) = (self.expected - 1, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fewest chunks that do not wait.
    fn enough(company: &Company) -> usize {
        (1..=8).find(|chunks| company.is_complete(*chunks)).unwrap()
    }

    #[test]
    fn as_many_are_waited_for_as_have_met_up_to_a_limit() {
        let mut company = Company::new(5);
        assert_eq!(enough(&company), 1);
        for (met, then) in [(1, 1), (3, 3), (2, 3), (8, 5)] {
            company.met(met, false);
            assert_eq!(enough(&company), then);
        }
    }

    #[test]
    fn only_waits_in_vain_in_a_row_lower_it() {
        let mut company = Company::new(8);
        for _ in 0..3 {
            company.met(3, true);
            (1..VAIN_WAITS_MAX).for_each(|_| company.met(2, true));
            (0..100).for_each(|_| company.met(1, false));
            assert_eq!(enough(&company), 3);
        }
        company.met(1, true);
        assert_eq!(enough(&company), 2);
        (0..100).for_each(|_| company.met(1, true));
        assert_eq!(enough(&company), 1);
    }
}
