//! The setting of how many voters every shard has, and when it may change. `work::voters` moves the voters.
//!
//! ```text
//! table "metadata_copies", key "wanted"; JSON, version 1: {"version": 1, "copies": 5}
//! ```
//! Without the record a shard has three voters. Later versions only add keys.

use std::time::Duration;

use client::{ClusterClient, RecordError};
use metadata::command::RecordCondition;
use serde::Deserialize;

use crate::shard::VOTERS_MIN;

const TABLE: &str = "metadata_copies";
const KEY: &str = "wanted";
/// The numbers that an operator can choose. An even number survives no more than the one below it.
pub const CHOICES: [usize; 2] = [VOTERS_MIN, 5];

/// The setting, and the condition that it is unchanged.
///
/// # Errors
/// When the system shard does not respond. An unreadable record is an error too, so that no voter is removed because of it.
pub async fn read(client: &ClusterClient, deadline: Duration) -> Result<(usize, RecordCondition), RecordError> {
    #[derive(Deserialize)]
    struct Stored {
        copies: usize,
    }
    let Some(record) = client.record(TABLE, KEY, deadline).await? else {
        return Ok((VOTERS_MIN, RecordCondition::Absent));
    };
    match serde_json::from_slice(&record.value) {
        Ok(Stored { copies }) if copies >= VOTERS_MIN => Ok((copies, RecordCondition::Version(record.version))),
        _ => Err(RecordError::UnexpectedReply),
    }
}

/// Stores the setting. [`Facts::check`] decides whether that is allowed.
///
/// # Errors
/// When the system shard does not respond, or the setting has changed since it was read.
pub async fn write(
    client: &ClusterClient,
    copies: usize,
    expect: RecordCondition,
    deadline: Duration,
) -> Result<(), RecordError> {
    let value = serde_json::json!({ "version": 1, "copies": copies }).to_string();
    let written = client.put_record(TABLE, KEY, expect, value.into(), deadline);
    written.await.map(drop)
}

/// The setting, and how many nodes can meet it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Copies {
    /// Voters for each shard.
    pub wanted: usize,
    /// Nodes that have a disk with weight in the default policy, which has not failed over.
    pub eligible_nodes: usize,
}

/// What decides whether the setting may change.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "the conditions are independent")]
pub struct Facts {
    /// The setting now.
    pub copies: Copies,
    /// Some shard has another number of voters.
    pub is_changing: bool,
    /// The upgrade from release 0.3 is finished.
    pub is_upgraded: bool,
    /// A restore or recovery is not accepted yet.
    pub is_restoring: bool,
    /// Data has yet to leave a drained disk.
    pub is_draining: bool,
}

/// Why the setting stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum Refusal {
    #[error("the metadata can have 3 copies, which survive the loss of one node, or 5, which survive two; not {0}")]
    Number(usize),
    #[error("the upgrade from release 0.3 is not finished: upgrade every node, then run `halo admin upgrade finish`")]
    Upgrade,
    #[error(
        "{0} copies of the metadata need {0} nodes with working disks in the default policy, and there are {1}: add nodes first"
    )]
    Nodes(usize, usize),
    #[error(
        "a restore or recovery is not accepted yet: run `halo admin metadata check`, then `halo admin metadata accept`"
    )]
    Restore,
    #[error("a drain is in progress: finish it (see `halo ring status`), or pass --force")]
    Drain,
    #[error("not every shard has {0} voters yet: wait for that with `halo admin metadata copies {0}`, or pass --force")]
    Change(usize),
}

impl Facts {
    /// Whether the setting may become `wanted`. `force` ends a wait for a drain or an earlier change, which may be stuck.
    ///
    /// # Errors
    /// [`Refusal`].
    pub fn check(&self, wanted: usize, force: bool) -> Result<(), Refusal> {
        let Copies {
            wanted: now,
            eligible_nodes,
        } = self.copies;
        Err(match wanted {
            _ if !CHOICES.contains(&wanted) => Refusal::Number(wanted),
            // A list of commands can be pasted again.
            _ if wanted == now => return Ok(()),
            _ if !self.is_upgraded => Refusal::Upgrade,
            _ if wanted > now && eligible_nodes < wanted => Refusal::Nodes(wanted, eligible_nodes),
            _ if self.is_restoring => Refusal::Restore,
            _ if self.is_draining && !force => Refusal::Drain,
            // With too few nodes the earlier change would never end.
            _ if self.is_changing && eligible_nodes >= now && !force => Refusal::Change(now),
            _ => return Ok(()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_refused_while_something_else_is_unfinished() {
        type Event = fn(&mut Facts);
        let check = |now, eligible_nodes, event: Event, wanted| {
            let mut facts = Facts {
                copies: Copies {
                    wanted: now,
                    eligible_nodes,
                },
                is_changing: false,
                is_upgraded: true,
                is_restoring: false,
                is_draining: false,
            };
            event(&mut facts);
            [false, true].map(|force| facts.check(wanted, force).err())
        };
        assert_eq!(check(3, 5, |_| {}, 5), [None; 2]);
        assert_eq!(check(3, 4, |_| {}, 5), [Some(Refusal::Nodes(5, 4)); 2]);
        for number in [0, 1, 4, 7] {
            assert_eq!(check(3, 9, |_| {}, number), [Some(Refusal::Number(number)); 2]);
        }
        assert_eq!(check(3, 5, |f| f.is_upgraded = false, 5), [Some(Refusal::Upgrade); 2]);
        assert_eq!(check(5, 5, |f| f.is_restoring = true, 3), [Some(Refusal::Restore); 2]);
        assert_eq!(check(3, 5, |f| f.is_draining = true, 5), [Some(Refusal::Drain), None]);
        assert_eq!(
            check(5, 5, |f| f.is_changing = true, 3),
            [Some(Refusal::Change(5)), None]
        );
        assert_eq!(check(5, 4, |f| f.is_changing = true, 3), [None; 2]);
        assert_eq!(check(5, 4, |f| f.is_draining = true, 5), [None; 2]);
    }
}
