//! Quotas of buckets and projects, and the one rule that decides when a quota is exceeded.
//!
//! ```text
//! a bucket's document "quota" = format (1 byte: 1) | bytes (8) | objects (8)      big endian; all ones: no limit
//! ```
//! The bytes of old versions count. An object that is about to be replaced counts too, as in Swift, because both objects take
//! space until the new one is committed.

use bytes::Bytes;

use crate::model::{BucketConfig, Totals};

/// Raise it only with a reader for every earlier number.
const FORMAT: u8 = 1;

/// What may be held at most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    /// Bytes of all versions.
    pub bytes: Option<u64>,
    /// Objects that a plain listing shows.
    pub objects: Option<u64>,
}

impl Quota {
    /// The name of the document in which a bucket's shard finds it.
    pub const DOCUMENT: &str = "quota";
    /// One that cannot be read allows nothing: a limit is never ignored.
    pub const NOTHING: Self = Self {
        bytes: Some(0),
        objects: Some(0),
    };

    /// True when there may be no further object, whatever its size; another may still take the place of one.
    #[must_use]
    pub fn is_full(&self, used: &Totals) -> bool {
        self.objects.is_some_and(|most| used.objects >= most)
    }

    /// How many bytes a new object may have.
    #[must_use]
    pub fn room(&self, used: &Totals) -> u64 {
        let held = used.bytes.saturating_add(used.noncurrent_bytes);
        self.bytes.map_or(u64::MAX, |most| most.saturating_sub(held))
    }

    /// Whether an object of so many bytes may come; `replaces` when there is one in its place.
    #[must_use]
    pub fn allows(&self, used: &Totals, replaces: bool, bytes: u64) -> bool {
        (replaces || !self.is_full(used)) && bytes <= self.room(used)
    }

    /// That of a bucket.
    #[must_use]
    pub fn of(config: &BucketConfig) -> Self {
        let document = config.documents.get(Self::DOCUMENT);
        document.map_or(Self::default(), |document| {
            Self::decode(document).unwrap_or(Self::NOTHING)
        })
    }

    /// The bucket's document; none when nothing is limited.
    #[must_use]
    pub fn encode(&self) -> Option<Bytes> {
        let number = |limit: Option<u64>| limit.unwrap_or(u64::MAX).to_be_bytes();
        let document = || [&[FORMAT][..], &number(self.bytes), &number(self.objects)].concat();
        (*self != Self::default()).then(|| document().into())
    }

    fn decode(document: &[u8]) -> Option<Self> {
        let (&format, numbers) = document.split_first()?;
        let (bytes, objects) = numbers.split_first_chunk::<8>()?;
        let limit = |number: [u8; 8]| Some(u64::from_be_bytes(number)).filter(|limit| *limit != u64::MAX);
        (format == FORMAT).then_some(Self {
            bytes: limit(*bytes),
            objects: limit(objects.try_into().ok()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(document: Option<Bytes>) -> BucketConfig {
        BucketConfig {
            documents: document
                .map(|document| (Quota::DOCUMENT.to_owned(), document))
                .into_iter()
                .collect(),
            ..BucketConfig::default()
        }
    }

    #[test]
    fn a_document_says_what_was_set() {
        for quota in [(None, Some(0)), (Some(1), None), (Some(5), Some(7)), (None, None)] {
            let (bytes, objects) = quota;
            let quota = Quota { bytes, objects };
            assert_eq!(Quota::of(&config(quota.encode())), quota);
        }
        assert_eq!(Quota::default().encode(), None);
    }

    #[test]
    fn what_cannot_be_read_allows_nothing() {
        for bytes in [&b""[..], b"\x02", &[1; 16], &[1; 18], &[2; 17]] {
            let quota = Quota::of(&config(Some(Bytes::copy_from_slice(bytes))));
            assert!(!quota.allows(&Totals::default(), false, 0), "{bytes:?}");
        }
    }

    #[test]
    fn old_versions_count_with_their_bytes_and_a_full_bucket_takes_what_replaces() {
        let used = Totals {
            objects: 2,
            bytes: 6,
            noncurrent_bytes: 3,
            ..Totals::default()
        };
        let quota = Quota {
            bytes: Some(10),
            objects: Some(2),
        };
        assert!(quota.allows(&used, true, 1));
        assert!(!quota.allows(&used, true, 2));
        assert!(!quota.allows(&used, false, 0));
    }
}
