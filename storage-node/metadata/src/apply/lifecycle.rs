//! The command that applies one page of a lifecycle pass.

use ids::BucketId;

use super::shard::{Fault, Shard};
use super::{classes, objects, uploads};
use crate::class::VersionName;
use crate::command::{Condition, Expire};
use crate::foreign::IMPORT_DOCUMENT;
use crate::lifecycle::expired::Evaluation;
use crate::lifecycle::{Cursor, PAGE_ROWS, Pass, Rules, Target};
use crate::lock::Attempt;
use crate::model::{VersionSelector, Versioning};
use crate::reply::{Done, Refusal};
use crate::rows::{Family, ReadRows, RowsError};
use crate::{LOCK_AND_LIFECYCLE_SINCE, keys, read};

/// Begins a new pass after the bucket's rules or state have changed, or ends its passes.
pub(crate) fn restart(shard: &mut Shard<'_>, bucket: BucketId) -> Result<(), RowsError> {
    let config = shard.config(bucket)?;
    let is_paused = config.sealed || config.documents.contains_key(IMPORT_DOCUMENT);
    if !is_paused && config.documents.contains_key(Rules::DOCUMENT) && shard.applies(LOCK_AND_LIFECYCLE_SINCE) {
        let pass = Pass {
            step: shard.next_seq(),
            begun_ms: shard.now_ms(),
            cursor: Some(Cursor::default()),
        };
        shard.put(Family::Meta, keys::pass(bucket), &pass);
    } else if shard.rows.get(Family::Meta, &keys::pass(bucket))?.is_some() {
        shard.rows.remove(Family::Meta, keys::pass(bucket));
    }
    Ok(())
}

pub(crate) fn expire(shard: &mut Shard<'_>, command: &Expire) -> Result<Done, Fault> {
    let Expire { bucket, day_ms, .. } = *command;
    if command.candidates.len() > PAGE_ROWS {
        return Err(Fault::invalid("too many versions in one command"));
    }
    let guard = read::clock_guard(&shard.rows)?;
    let pass = read::get::<Pass>(&shard.rows, Family::Meta, &keys::pass(bucket))?;
    let pass = pass.filter(|pass| pass.step == command.step && guard.stopped_at_ms().is_none());
    let pass = pass.ok_or(Refusal::PreconditionFailed)?;
    let trusted_ms = guard.trusted_ms(shard.now_ms(), command.clock_ms);
    let rules = Rules::of(shard.config(bucket)?).unwrap_or_default();
    let evaluation = Evaluation {
        bucket,
        rules,
        trusted_ms,
        day_ms,
        classes: command.classes.clone(),
        is_scanning: crate::outbox::is_scanning(&shard.rows, bucket)?,
    };
    let attempt = Attempt {
        trusted_ms,
        bypass_governance: false,
    };
    let is_versioned = shard.config(bucket)?.versioning != Versioning::Off;
    let mut count = 0;
    for (key, target) in &command.candidates {
        let Some(expired) = evaluation.expired(&shard.rows, key, *target)? else {
            continue;
        };
        if let (Some(to), Target::Current(seq) | Target::Noncurrent { seq, .. }) = (expired.moves_to, *target) {
            let key = key.clone();
            classes::begin_move(shard, &VersionName { bucket, key, seq }, to)?;
            continue;
        }
        count += 1;
        let (version, owner) = match *target {
            Target::Upload(id) => {
                uploads::abort(shard, bucket, key, id)?;
                continue;
            }
            // Only a delete marker needs the owner.
            Target::Current(_) if !is_versioned => (VersionSelector::Latest, None),
            Target::Current(_) => (
                VersionSelector::Latest,
                read::current(&shard.rows, bucket, key)?.map(|object| object.owner),
            ),
            Target::Noncurrent { seq, .. } | Target::LoneMarker(seq) => {
                match read::version_at(&shard.rows, bucket, key, seq)? {
                    Some(found) => (found.row.selector(), None),
                    None => continue,
                }
            }
        };
        objects::delete(
            shard,
            bucket,
            key,
            version,
            &Condition::Always,
            &owner.unwrap_or_default(),
            attempt,
        )?;
    }
    let pass = Pass {
        step: shard.next_seq(),
        begun_ms: pass.cursor.map_or(trusted_ms, |_| pass.begun_ms.min(trusted_ms)),
        cursor: command.next.clone(),
    };
    shard.put(Family::Meta, keys::pass(bucket), &pass);
    Ok(Done::Expired { count, step: pass.step })
}
