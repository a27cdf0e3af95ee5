//! The parts of a multipart object that a range covers.
//!
//! A slow download keeps this list in memory until it finishes (MEM-1), and there may be ten thousand parts. Clients usually
//! upload parts of equal size, so a run of those is stored as one entry.

use std::collections::VecDeque;
use std::ops::Range;

/// The parts still to be read, and which bytes of each.
#[derive(Clone, Debug)]
pub(crate) struct WantedParts {
    runs: VecDeque<Run>,
    /// Bytes that the first part begins with and that are not wanted.
    skip: u64,
    /// Bytes wanted of all.
    left: u64,
}

/// Parts of one size whose numbers follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Run {
    first: u16,
    count: u16,
    size: u64,
}

impl WantedParts {
    /// Those that `range` takes of parts with these numbers and sizes.
    pub(crate) fn of(parts: impl Iterator<Item = (u16, u64)>, range: &Range<u64>) -> Self {
        let (mut runs, mut skip, mut start) = (VecDeque::<Run>::new(), 0, 0);
        for (number, size) in parts {
            let end = start + size;
            if start.max(range.start) < end.min(range.end) {
                if runs.is_empty() {
                    skip = range.start.saturating_sub(start);
                }
                match runs.back_mut() {
                    Some(run) if run.size == size && run.first + run.count == number => run.count += 1,
                    _ => runs.push_back(Run {
                        first: number,
                        count: 1,
                        size,
                    }),
                }
            }
            start = end;
        }
        runs.shrink_to_fit();
        let left = range.end.min(start).saturating_sub(range.start);
        Self { runs, skip, left }
    }
}

impl Iterator for WantedParts {
    type Item = (u16, Range<u64>);

    /// The next part's number and the bytes wanted of it.
    fn next(&mut self) -> Option<(u16, Range<u64>)> {
        let run = self.runs.front_mut()?;
        let (number, size) = (run.first, run.size);
        (run.first, run.count) = (run.first.saturating_add(1), run.count - 1);
        if run.count == 0 {
            self.runs.pop_front();
        }
        let start = std::mem::take(&mut self.skip);
        let end = size.min(start + self.left);
        self.left -= end - start;
        Some((number, start..end))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let count = self.runs.iter().map(|run| usize::from(run.count)).sum();
        (count, Some(count))
    }
}

impl ExactSizeIterator for WantedParts {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_finds_its_parts() {
        let parts = [(1, 10), (3, 0), (7, 5), (8, 5), (9, 20)];
        let find = |range| WantedParts::of(parts.into_iter(), &range).collect::<Vec<_>>();
        assert_eq!(find(0..10), [(1, 0..10)]);
        assert_eq!(find(9..11), [(1, 9..10), (7, 0..1)]);
        assert_eq!(find(11..21), [(7, 1..5), (8, 0..5), (9, 0..1)]);
        assert_eq!(find(39..40), [(9, 19..20)]);
        assert_eq!(find(0..40), [(1, 0..10), (7, 0..5), (8, 0..5), (9, 0..20)]);
        assert_eq!(find(40..50), []);
    }

    /// Each reader of a long object held 400 KB of numbers.
    #[test]
    fn mem_1_parts_of_one_size_are_one_entry() {
        let parts = (1..=10_000).map(|number| (number, if number < 10_000 { 5 << 20 } else { 9 }));
        let mut wanted = WantedParts::of(parts, &(7..u64::MAX));
        assert_eq!((wanted.runs.len(), wanted.len()), (2, 10_000));
        assert_eq!(wanted.next(), Some((1, 7..5 << 20)));
        assert_eq!((wanted.len(), wanted.last()), (9999, Some((10_000, 0..9))));
    }
}
