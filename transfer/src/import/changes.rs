//! Decides what one key needs to equal the source's.

use std::collections::{BTreeMap, BTreeSet};

use store::foreign_versions::{COUNTER_BITS, Origin, seq_at};
use store::{Seq, VersionRow};

use super::listing::Listed;

/// Between versions with the same date, so that a later pass can put others between them.
const GAP: u64 = 16;

/// A version that the import has brought.
#[derive(Clone, Debug)]
pub(super) struct Held {
    pub(super) id: String,
    pub(super) seq: Seq,
    pub(super) content: u64,
    pub(super) details: u64,
}

impl Held {
    /// `None` for a version that a client has written here.
    pub(super) fn of(row: &VersionRow) -> Option<Self> {
        let Origin::Import { content, details, .. } = row.extensions().origin()? else {
            return None;
        };
        Some(Self {
            id: row.version_id(),
            seq: row.seq(),
            content,
            details,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    /// Its tags, metadata or lock have changed.
    Update,
    Copy,
    /// No place is left between its neighbours.
    Room,
    /// The source does not list it.
    Removal,
}

/// Each version with its need and its place: those of the source from the oldest on, then those that it no longer has.
pub(super) fn plan(theirs: Vec<Listed>, ours: &[Held]) -> Vec<(Need, Seq, Listed)> {
    let mut unlisted: BTreeMap<_, _> = ours.iter().map(|held| (&held.id, held)).collect();
    let taken = BTreeSet::from_iter(ours.iter().map(|held| held.seq.0));
    let (mut steps, mut last_kept) = (Vec::new(), Seq(0));
    for listed in theirs {
        let kept = unlisted
            .remove(&listed.id)
            .filter(|held| held.content == listed.content() && held.seq > last_kept);
        last_kept = kept.map_or(last_kept, |held| held.seq);
        steps.push(match kept {
            Some(held) if held.details == listed.details || listed.is_marker => (Need::Nothing, held.seq, listed),
            Some(held) => (Need::Update, held.seq, listed),
            None => (Need::Copy, Seq(0), listed),
        });
    }
    // First the highest place that each new version may have, then the closest to its date.
    let free_below = |place: u64| (0..place).rev().find(|place| !taken.contains(place)).unwrap_or(0);
    let (mut above, mut below) = (u64::MAX, 0);
    for (need, seq, _) in steps.iter_mut().rev() {
        above = if *need == Need::Copy { free_below(above) } else { seq.0 };
        *seq = Seq(above);
    }
    for (need, seq, listed) in &mut steps {
        if *need == Need::Copy {
            let wanted = (seq_at(listed.modified_ms).0 | 1 << (COUNTER_BITS - 2)).max(below + GAP);
            seq.0 = (wanted..seq.0).find(|place| !taken.contains(place)).unwrap_or(seq.0);
            *need = if seq.0 > below { Need::Copy } else { Need::Room };
        }
        below = below.max(seq.0);
    }
    let mut removed = Vec::from_iter(unlisted.into_values());
    removed.sort_by_key(|held| held.seq);
    steps.extend(removed.into_iter().map(|held| {
        (
            Need::Removal,
            held.seq,
            Listed {
                id: held.id.clone(),
                ..Listed::default()
            },
        )
    }));
    steps
}

#[cfg(test)]
mod tests {
    use clock::{Rng, SeededRng};

    use super::*;

    #[test]
    fn passes_reach_the_order_of_the_source_whatever_its_dates_and_whichever_copies_fail() {
        for seed in 0..300 {
            let rng = SeededRng::new(seed);
            let (mut source, mut ours) = (Vec::<Listed>::new(), Vec::<Held>::new());
            for pass in 0..6 {
                source.retain(|_| !rng.u64().is_multiple_of(5));
                source.extend((0..3).map(|at| Listed {
                    id: format!("{pass}-{at}"),
                    modified_ms: rng.u64() % 3,
                    ..Listed::default()
                }));
                for (need, seq, listed) in plan(source.clone(), &ours) {
                    match need {
                        Need::Copy if pass < 5 && rng.u64().is_multiple_of(3) => {}
                        Need::Copy => {
                            assert!(
                                ours.iter().all(|held| held.seq != seq && held.id != listed.id),
                                "seed {seed}"
                            );
                            ours.push(Held {
                                seq,
                                content: listed.content(),
                                details: 0,
                                id: listed.id,
                            });
                        }
                        Need::Removal => ours.retain(|held| held.id != listed.id),
                        need => assert_eq!(need, Need::Nothing, "seed {seed}"),
                    }
                }
            }
            ours.sort_by_key(|held| held.seq);
            assert!(
                ours.iter()
                    .map(|held| &held.id)
                    .eq(source.iter().map(|listed| &listed.id)),
                "seed {seed}"
            );
        }
    }
}
