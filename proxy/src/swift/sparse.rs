//! Sparse files in tar archives: the archive holds only some parts of such a file, and a map of their offsets.

use std::collections::VecDeque;

/// The most parts of one file.
pub(crate) const PARTS_MAX: usize = 1 << 16;

/// A file on its way out of its parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sparse {
    /// Offset and length of the parts that are left, in order.
    parts: VecDeque<(u64, u64)>,
    /// How much of the file was given.
    at: u64,
    size: u64,
}

/// What comes next of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// So many zeros.
    Zeros(u64),
    /// So many bytes of the archive.
    Stored(u64),
    /// Nothing.
    End,
}

impl Sparse {
    /// A file of `size` bytes of which the archive holds `stored`; `map` has offset and length of each part. `None`: that
    /// does not fit together.
    pub(crate) fn new(map: &[u64], size: u64, stored: u64) -> Option<Self> {
        let (pairs, rest) = map.as_chunks::<2>();
        let (mut parts, mut end, mut sum) = (VecDeque::new(), 0_u64, 0_u64);
        for [offset, length] in pairs {
            // Writers fill up with empty parts, and mark the end of the file by one.
            if *length == 0 {
                continue;
            }
            if *offset < end {
                return None;
            }
            end = offset.checked_add(*length)?;
            sum = sum.checked_add(*length)?;
            parts.push_back((*offset, *length));
        }
        let fits = rest.is_empty() && end <= size && sum == stored && parts.len() <= PARTS_MAX;
        fits.then_some(Self { parts, at: 0, size })
    }

    /// What comes next.
    pub(crate) fn next(&self) -> Next {
        match self.parts.front() {
            Some((offset, length)) if *offset <= self.at => Next::Stored(offset + length - self.at),
            Some((offset, _)) => Next::Zeros(offset - self.at),
            None if self.at < self.size => Next::Zeros(self.size - self.at),
            None => Next::End,
        }
    }

    /// Notes that `bytes` of what came next were given.
    pub(crate) fn pass(&mut self, bytes: u64) {
        self.at += bytes;
        if self
            .parts
            .front()
            .is_some_and(|(offset, length)| offset + length <= self.at)
        {
            self.parts.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_lie_between_the_parts() {
        let mut file = Sparse::new(&[2, 3, 10, 1, 20, 0], 20, 4).expect("it fits");
        let mut seen = Vec::new();
        while file.next() != Next::End {
            seen.push(file.next());
            match file.next() {
                Next::Zeros(bytes) | Next::Stored(bytes) => file.pass(bytes),
                Next::End => {}
            }
        }
        assert_eq!(
            seen,
            [
                Next::Zeros(2),
                Next::Stored(3),
                Next::Zeros(5),
                Next::Stored(1),
                Next::Zeros(9)
            ]
        );
        assert_eq!(Sparse::new(&[], 0, 0).map(|file| file.next()), Some(Next::End));
        assert_eq!(
            Sparse::new(&[0, 5], 5, 5).map(|file| file.next()),
            Some(Next::Stored(5))
        );
    }

    #[test]
    fn maps_that_do_not_fit_are_none() {
        for (map, size, stored) in [
            (&[0, 5][..], 4, 5),
            (&[0, 5], 5, 4),
            (&[0], 5, 0),
            (&[4, 2, 0, 1], 9, 3),
            (&[0, 4, 3, 1], 9, 5),
            (&[u64::MAX, 1], 9, 1),
        ] {
            assert_eq!(Sparse::new(map, size, stored), None, "{map:?}");
        }
    }
}
