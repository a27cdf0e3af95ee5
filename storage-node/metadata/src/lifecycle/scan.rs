//! The queries of a pass: the buckets with rules, and the expired versions of one, a bounded number of rows at a time.

use ids::BucketId;

use super::expired::{Evaluation, entry};
use super::{Action, Cursor, ExpiredPage, PAGE_ROWS, Passes, Phase, Rules, Target};
use crate::class::Classes;
use crate::model::ObjectRow;
use crate::rows::{Family, ReadRows, RowsError, Visit};
use crate::{keys, read};

pub(crate) fn passes(rows: &dyn ReadRows, after: Option<BucketId>) -> Result<Passes, RowsError> {
    let from = after.map_or(keys::PASSES.to_vec(), |after| keys::just_after(keys::pass(after)));
    let mut buckets = Vec::new();
    read::each(
        rows,
        Family::Meta,
        &from,
        keys::after_prefix(keys::PASSES).as_deref(),
        |name, pass| {
            let bucket = keys::bucket_of_pass(name).ok_or_else(|| read::misnamed(Family::Meta, name))?;
            buckets.push((bucket, pass));
            Ok(buckets.len() < PAGE_ROWS)
        },
    )?;
    Ok(Passes {
        time_ms: read::counters(rows)?.time_ms,
        guard: read::clock_guard(rows)?,
        moves: read::moves(rows)?,
        more: buckets.len() == PAGE_ROWS,
        buckets,
    })
}

impl Phase {
    fn next(self) -> Option<Cursor> {
        let phase = match self {
            Self::Current => Self::Versions,
            Self::Versions => Self::Uploads,
            Self::Uploads => return None,
        };
        Some(Cursor {
            phase,
            ..Cursor::default()
        })
    }

    /// The first range of rows, from `from` on, in which a rule can expire something. No other rows are read.
    fn range(self, bucket: BucketId, rules: &Rules, from: &[u8]) -> Option<(Family, Vec<u8>, Vec<u8>)> {
        let applies = |action: &Action| match action {
            Action::ExpireAfter(_) | Action::ExpireAt(_) => self != Self::Uploads,
            Action::ExpireLoneMarkers(_) | Action::ExpireNoncurrent { .. } | Action::MoveNoncurrent { .. } => {
                self == Self::Versions
            }
            Action::MoveAfter(..) | Action::MoveAt(..) => self == Self::Current,
            Action::AbortUploadsAfter(_) => self == Self::Uploads,
        };
        let rules = rules
            .rules
            .iter()
            .filter(|rule| rule.enabled && rule.actions.iter().any(applies));
        let ranges = rules.filter_map(|rule| {
            let (family, start) = match self {
                Self::Current => (Family::Current, keys::current(bucket, rule.prefix())),
                Self::Versions => (Family::Versions, keys::escaped_prefix(bucket, rule.prefix())),
                Self::Uploads => (Family::Uploads, keys::uploads_prefix(bucket, rule.prefix())),
            };
            let end = keys::after_prefix(&start).filter(|end| end.as_slice() > from)?;
            Some((family, start, end))
        });
        ranges
            .min()
            .map(|(family, start, end)| (family, start.max(from.to_vec()), end))
    }
}

pub(crate) fn page(
    rows: &dyn ReadRows,
    bucket: BucketId,
    cursor: &Cursor,
    at_ms: u64,
    day_ms: u64,
    classes: &Classes,
) -> Result<ExpiredPage, RowsError> {
    let rules = Rules::of(&read::bucket_config(rows, bucket)?).unwrap_or_default();
    let evaluation = Evaluation {
        bucket,
        rules,
        trusted_ms: at_ms,
        day_ms,
        classes: classes.clone(),
        is_scanning: crate::outbox::is_scanning(rows, bucket)?,
    };
    let Cursor { phase, mut kept, .. } = cursor.clone();
    let Some((family, start, end)) = phase.range(bucket, &evaluation.rules, &cursor.from) else {
        return phase.next().map_or(Ok(ExpiredPage::default()), |next| {
            page(rows, bucket, &next, at_ms, day_ms, classes)
        });
    };
    let mut expired = Vec::new();
    let (mut candidates, mut count, mut from) = (Vec::new(), 0, end.clone());
    read::walk(rows, family, &start, Some(&end), |name, value| {
        if count == PAGE_ROWS {
            from = name.to_vec();
            return Ok(Visit::Stop);
        }
        count += 1;
        let misnamed = || read::misnamed(family, name);
        match phase {
            Phase::Current => {
                let key = keys::key_of_current(name).ok_or_else(misnamed)?;
                let object: ObjectRow = read::decode(family, name, value)?;
                let verdict = evaluation.of_current(key, &object);
                expired.extend(entry(key, Target::Current(object.seq), verdict));
            }
            Phase::Versions => {
                let (key, seq) = keys::parts_of_version(name).ok_or_else(misnamed)?;
                candidates.push((key, Target::LoneMarker(seq)));
            }
            Phase::Uploads => {
                let (key, id) = keys::parts_of_upload(name).ok_or_else(misnamed)?;
                candidates.push((key, Target::Upload(id)));
            }
        }
        Ok(Visit::Next)
    })?;
    for (key, target) in candidates {
        let Target::LoneMarker(seq) = target else {
            expired.extend(evaluation.expired(rows, &key, target)?);
            continue;
        };
        // A row with a newer version is noncurrent. That version must be one that stays, because the command looks it up.
        let newer = match &kept {
            Some((same, newer)) if *same == key => Some(*newer),
            _ => read::current(rows, bucket, &key)?.map(|object| object.seq),
        };
        let found = evaluation.expired(
            rows,
            &key,
            newer.map_or(target, |newer| Target::Noncurrent { seq, newer }),
        )?;
        if found.as_ref().is_none_or(|found| found.moves_to.is_some()) {
            kept = Some((key, seq));
        }
        expired.extend(found);
    }
    Ok(ExpiredPage {
        expired,
        next: Some(Cursor { phase, from, kept }),
    })
}
