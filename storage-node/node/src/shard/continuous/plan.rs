//! Chooses the time that a restore stops at, and a chain for each shard. Pure functions.

use std::collections::BTreeMap;

use ids::ShardId;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::chain::{Chain, ShardFiles};

/// Backups of healthy shards end closer together than this.
pub(super) const ENDS_APART_MS: u64 = 30_000;

/// Where a restore stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// At the newest time that the backups of all shards reach.
    Newest,
    /// At this time, in milliseconds since the Unix epoch.
    Time(u64),
    /// Each shard at the end of its own backup.
    End,
}

/// The files of all shards.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) usable: BTreeMap<ShardId, ShardFiles>,
    /// The time of each shard's newest file, usable or not.
    pub(super) written_ms: BTreeMap<ShardId, u64>,
}

#[derive(Debug)]
pub(super) struct Plan<'a> {
    /// Changes after this time may be lost.
    pub(super) time_ms: u64,
    pub(super) chains: BTreeMap<ShardId, Chain<'a>>,
    /// The shard whose backup ends first, and where the last one ends.
    pub(super) first_to_end: (ShardId, u64),
}

/// In the form that `--until` takes.
pub(in crate::shard) fn date(ms: u64) -> String {
    let time = OffsetDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000).ok();
    let text = time.and_then(|time| time.format(&Rfc3339).ok());
    text.unwrap_or_else(|| ms.to_string())
}

fn reaches(chain: &Chain, time_ms: u64) -> bool {
    (chain.from_ms..=chain.until_ms).contains(&time_ms)
}

/// The chain that has the chosen time, or else the one that ends last.
fn chain_for<'a, 'b>(chains: &'a [Chain<'b>], until: Until) -> Option<&'a Chain<'b>> {
    let has_time = |chain: &&Chain| matches!(until, Until::Time(time_ms) if reaches(chain, time_ms));
    let last = chains.iter().max_by_key(|chain| chain.until_ms);
    chains.iter().find(has_time).or(last)
}

impl Listing {
    /// `configured` is the cluster's first number of key shards. Without it, the plan takes whichever shards there are.
    pub(super) fn plan(&self, configured: Option<u64>, until: Until) -> Result<Plan<'_>, String> {
        let all = self.usable.iter().map(|(shard, files)| (*shard, files.chains()));
        let mut all: BTreeMap<ShardId, Vec<Chain>> = all.filter(|(_, chains)| !chains.is_empty()).collect();
        let system = all.get(&ShardId::SYSTEM).and_then(|chains| chain_for(chains, until));
        let system = system.cloned();
        let ready_at =
            |time_ms| configured.map(|first| system.as_ref().and_then(|one| one.ready_at(time_ms)).unwrap_or(first));
        // Files of further shards remain from before an earlier restore.
        all.retain(|shard, _| ready_at(u64::MAX).is_none_or(|ready| shard.0 <= ready));
        let required = ready_at(if let Until::Time(time_ms) = until {
            time_ms
        } else {
            u64::MAX
        });
        let mut required = required.into_iter().flat_map(|ready| (0..=ready).map(ShardId));
        if let Some(shard) = required.find(|shard| !all.contains_key(shard)) {
            return Err(format!(
                "shard {shard} has no complete full copy: gather the backups of all nodes, or stop before it was added"
            ));
        }
        let end_of = |chains: &[Chain]| chains.iter().map(|chain| chain.until_ms).max().unwrap_or_default();
        let ends = all.iter().map(|(shard, chains)| (end_of(chains), *shard));
        let ((newest_ms, first), (last_ms, _)) = ends.clone().min().zip(ends.max()).ok_or("it has no full copy")?;
        let has_gap = |shard: &ShardId| self.written_ms.get(shard) > Some(&(newest_ms.saturating_add(ENDS_APART_MS)));
        let time_ms = match until {
            Until::Newest if has_gap(&first) => {
                return Err(format!(
                    "the log of shard {first} has a gap after {0}: gather the backups of more nodes, take all shards to \
                     that time with `--until {0}`, or each as far as it goes with `--to-end`",
                    date(newest_ms)
                ));
            }
            Until::Time(time_ms) if time_ms > newest_ms => {
                return Err(format!(
                    "the backup of shard {first} ends at {}: choose that time or an earlier one",
                    date(newest_ms)
                ));
            }
            Until::Time(time_ms) => time_ms,
            Until::Newest | Until::End => newest_ms,
        };
        let begin_of = |chains: &[Chain]| chains.iter().map(|chain| chain.from_ms).min().unwrap_or_default();
        if until != Until::End {
            // A shard that was added since is left out. If it had buckets by then after all, the restore finds that.
            let is_required = |shard: &ShardId| ready_at(time_ms).is_none_or(|ready| shard.0 <= ready);
            all.retain(|shard, chains| is_required(shard) || chains.iter().any(|chain| reaches(chain, time_ms)));
        }
        let oldest_ms = all.values().map(|chains| begin_of(chains)).max().unwrap_or_default();
        let mut chosen = BTreeMap::new();
        for (shard, chains) in all {
            let end_ms = end_of(&chains);
            let fits = |chain: &Chain| match until {
                Until::End => chain.until_ms == end_ms,
                _ => reaches(chain, time_ms),
            };
            let chain = chains.into_iter().find(fits).ok_or_else(|| match time_ms < oldest_ms {
                true => format!(
                    "{} is before the oldest time that all shards have, {}: {}",
                    date(time_ms),
                    date(oldest_ms),
                    if until == Until::Newest { "use `--to-end`" } else { "choose that time or a later one" }
                ),
                false => format!(
                    "the log of shard {shard} has a gap at {}: choose another time, or gather the backups of more nodes",
                    date(time_ms)
                ),
            })?;
            chosen.insert(shard, chain);
        }
        Ok(Plan {
            time_ms,
            chains: chosen,
            first_to_end: (first, last_ms),
        })
    }
}
