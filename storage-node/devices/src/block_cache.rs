//! RocksDB's block cache, and the table options that make filters and indexes fit in it (MEM-1).
//!
//! Knows: RocksDB. Must not know: what the rows are used for.

use rocksdb::{BlockBasedIndexType, BlockBasedOptions, Cache, LruCacheOptions};

/// The least bytes of one shard of the cache. RocksDB would make 64 shards of a megabyte and less, and a block that is
/// larger than its shard is dropped after each use: filters of files that an earlier release wrote have up to 2 MB.
const SHARD_BYTES: usize = 16 << 20;

/// A cache of `bytes` in all.
#[must_use]
pub fn block_cache(bytes: usize) -> Cache {
    let shards = (bytes / SHARD_BYTES).clamp(1, 64);
    let mut options = LruCacheOptions::default();
    options.set_capacity(bytes);
    options.set_num_shard_bits(shards.ilog2().cast_signed());
    Cache::new_lru_cache_opts(&options)
}

/// Tables whose filters and indexes lie in `cache`: in pieces of a block each, so that a lookup that finds none of them there
/// reads kilobytes and not megabytes.
pub fn tables(cache: Option<&Cache>) -> BlockBasedOptions {
    let mut tables = BlockBasedOptions::default();
    tables.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    tables.set_partition_filters(true);
    if let Some(cache) = cache {
        tables.set_block_cache(cache);
        tables.set_cache_index_and_filter_blocks(true);
        tables.set_pin_top_level_index_and_filter(true);
    }
    tables
}
