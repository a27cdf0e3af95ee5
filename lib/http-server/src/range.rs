//! Byte ranges: the request's `Range` header, and the response's `Content-Range`.

use std::ops::Range;

/// One range of bytes, as asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteRange {
    /// From this offset to that one (inclusive), or to the end.
    From(u64, Option<u64>),
    /// The last so many bytes.
    Last(u64),
}

impl ByteRange {
    /// Reads the header's value. `None`: another unit, several ranges, or not a range at all.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match Self::parse_all(text)?.as_slice() {
            [range] => Some(*range),
            _ => None,
        }
    }

    /// Reads the header's value with any number of ranges. `None`: another unit, or one of them is not a range.
    #[must_use]
    pub fn parse_all(text: &str) -> Option<Vec<Self>> {
        let (unit, ranges) = text.split_once('=')?;
        if !unit.trim().eq_ignore_ascii_case("bytes") {
            return None;
        }
        ranges.split(',').map(Self::one).collect()
    }

    /// Reads one range as it stands behind the unit: `4-7`, `4-` or `-7`. One that ends before it begins is none.
    #[must_use]
    pub fn one(text: &str) -> Option<Self> {
        let (first, last) = text.split_once('-')?;
        match (first.trim(), last.trim()) {
            ("", last) => Some(Self::Last(offset(last)?)),
            (first, "") => Some(Self::From(offset(first)?, None)),
            (first, last) => {
                let (first, last) = (offset(first)?, offset(last)?);
                (first <= last).then_some(Self::From(first, Some(last)))
            }
        }
    }

    /// The bytes meant, of `size` that there are; `None` when there are none (416).
    #[must_use]
    pub fn within(self, size: u64) -> Option<Range<u64>> {
        let range = match self {
            Self::From(first, last) => first..last.map_or(size, |last| last.saturating_add(1).min(size)),
            Self::Last(count) => size.saturating_sub(count)..size,
        };
        (range.start < range.end).then_some(range)
    }
}

/// The value of `Content-Range`: which bytes come, of `size` that there are; none of them with a 416.
#[must_use]
pub fn content_range(bytes: Option<&Range<u64>>, size: u64) -> String {
    match bytes {
        Some(Range { start, end }) => format!("bytes {start}-{}/{size}", end.saturating_sub(1)),
        None => format!("bytes */{size}"),
    }
}

/// Digits only; what does not fit is as good as the largest number.
fn offset(text: &str) -> Option<u64> {
    if text.is_empty() || !text.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    Some(text.parse().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::{ByteRange, content_range};

    #[test]
    fn the_forms_of_a_range() {
        assert_eq!(ByteRange::parse("bytes=4-7"), Some(ByteRange::From(4, Some(7))));
        assert_eq!(ByteRange::parse("bytes=4-"), Some(ByteRange::From(4, None)));
        assert_eq!(ByteRange::parse("bytes=-7"), Some(ByteRange::Last(7)));
        for ignored in [
            "",
            "bytes",
            "bytes=",
            "bytes=-",
            "bytes=7-4",
            "bytes=0-1,3-4",
            "items=0-1",
            "bytes=a-b",
            "bytes=+1-2",
        ] {
            assert_eq!(ByteRange::parse(ignored), None, "{ignored}");
        }
    }

    #[test]
    fn several_ranges_are_read_together() {
        let (first, last) = (ByteRange::From(0, Some(1)), ByteRange::Last(3));
        assert_eq!(ByteRange::parse_all("bytes=0-1, -3"), Some(vec![first, last]));
        for ignored in ["bytes=0-1,", "bytes=0-1,x", "items=0-1,-3"] {
            assert_eq!(ByteRange::parse_all(ignored), None, "{ignored}");
        }
    }

    #[test]
    fn an_answer_says_which_bytes_it_has() {
        assert_eq!(content_range(Some(&(4..8)), 10), "bytes 4-7/10");
        assert_eq!(content_range(None, 10), "bytes */10");
    }

    #[test]
    fn ranges_beyond_the_end_are_cut_or_unsatisfiable() {
        assert_eq!(ByteRange::From(4, Some(99)).within(10), Some(4..10));
        assert_eq!(ByteRange::From(10, None).within(10), None);
        assert_eq!(ByteRange::Last(99).within(10), Some(0..10));
        assert_eq!(ByteRange::Last(0).within(10), None);
        assert_eq!(ByteRange::From(0, None).within(0), None);
        assert_eq!(ByteRange::From(0, Some(u64::MAX)).within(10), Some(0..10));
    }
}
