//! Removes repaired chunks from a shard's queue, except those that were marked again during the repair (HEAL-1).

use ids::ShardId;
use metadata::command::Command;
use metadata::query::{Found, Query, ShortFound};
use wire::calls::ReadFrom;

use super::WorkContext;

/// The apply version from which on a shard knows [`Command::ClearRepaired`].
const KNOWS_REPAIRED: u32 = 1;

impl WorkContext {
    /// Notes that chunks of a range, which the queue showed like this when their repair began, have all their copies.
    pub(super) async fn clear_repaired(
        &self,
        shard: ShardId,
        range: &ShortFound,
        first: u32,
        count: u32,
    ) -> Result<(), String> {
        // The version never goes down, so that an old answer is no wrong one.
        let version = self.shards.query(shard, Query::ApplyVersion, ReadFrom::Local).await;
        let version = version.map_err(|fault| fault.to_string())?;
        let write = range.stream.write;
        let command = match version {
            Ok(Found::ApplyVersion(version)) if version >= KNOWS_REPAIRED => Command::ClearRepaired {
                write,
                first,
                count,
                devices: range.devices.clone(),
            },
            _ => Command::ClearShort { write, first, count },
        };
        self.tell(shard, command).await.map(drop)
    }
}
