//! The record that tells `apply` which key shards take new buckets, and how large and busy each is.
//!
//! ```text
//! table "key_shards", key "weights":   a row (see `codec`) of Vec<u64>, the weights of the shards from 1 on
//! ```
//! It counts from apply version 4 on. Without it, the command names the number of shards, and all weigh nothing.

use ids::ShardId;

use crate::codec::{decode_row, encode_row};

/// The table of the records about key shards.
pub const KEY_SHARDS_TABLE: &str = "key_shards";
/// The key of this one.
pub const WEIGHTS_KEY: &str = "weights";

/// One for each key shard that takes buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardWeights(pub Vec<u64>);

impl ShardWeights {
    /// `None` if it is damaged or empty.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        let weights: Vec<u64> = decode_row(value).ok()?;
        (!weights.is_empty()).then_some(Self(weights))
    }

    /// The record's value.
    #[must_use]
    pub fn encode(&self) -> bytes::Bytes {
        encode_row(&self.0)
    }

    /// The shard for a new bucket, given each shard's number of `buckets`; the lowest of equals. Every bucket adds a quarter of an
    /// average one's weight, so that those which are created together, and are still empty, do not all go to one shard.
    pub(crate) fn lightest(&self, buckets: &[u64]) -> ShardId {
        let sum = |values: &[u64]| values.iter().copied().map(u128::from).sum::<u128>();
        let per_bucket = (sum(&self.0) / sum(buckets).max(1) / 4).max(1);
        let shards = self.0.iter().zip(buckets).zip(1..);
        let scores = shards.map(|((weight, count), shard)| {
            let expected = per_bucket.saturating_mul((*count).into());
            (expected.saturating_add((*weight).into()), shard)
        });
        ShardId(scores.min().map_or(1, |(_, shard)| shard))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_buckets_avoid_heavy_shards_and_spread_over_the_others() {
        let placed = |weights: &[u64], mut buckets: Vec<u64>| {
            let mut place = || {
                let shard = ShardWeights(weights.to_vec()).lightest(&buckets).0;
                buckets[usize::try_from(shard).unwrap() - 1] += 1;
                shard
            };
            [(); 4].map(|()| place())
        };
        assert_eq!(placed(&[0, 0, 0], vec![1, 0, 0]), [2, 3, 1, 2]);
        assert_eq!(placed(&[9000, 10, 12], vec![1, 50, 50]), [2, 3, 2, 3]);
        assert_eq!(placed(&[u64::MAX, u64::MAX, 0], vec![1, 1, 0]), [3; 4]);
    }
}
