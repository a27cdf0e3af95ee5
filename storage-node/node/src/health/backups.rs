//! Reports problems with the metadata backups.

use ids::NodeId;

use super::problems::{Kind, Problem};
use super::summary::Answers;
use crate::backups::{BackupState, ContinuousState, Protection};

/// A younger backup is no problem, however short `reclaim_delay_s` is.
const AGE_REPORTED_S: u64 = 600;
/// A continuous backup that is less behind is no problem.
const BEHIND_REPORTED_MS: u64 = 120_000;
const NOT_COVERED: &str = "blocks of volumes that were overwritten or repacked since, and objects that were deleted, overwritten or moved to \
     another class more than `reclaim_delay_s` ago";

pub(super) fn problems(answers: &Answers) -> Vec<Problem> {
    let Some(backups) = &answers.backups else {
        return Vec::new();
    };
    let fix = match backups.errors.first_key_value() {
        Some((node, why)) => format!("on node {}, {why}", answers.label(NodeId(*node))),
        None => "start the nodes that make backups; if they run, a backup is being written, and `reclaim_delay_s` should be \
                 raised if it takes that long"
            .to_owned(),
    };
    let continuous = [
        (Kind::ContinuousBackup, "on the nodes", &backups.continuous),
        (
            Kind::BackupDestination,
            "at the second destination",
            &backups.destination,
        ),
    ];
    // Restored shards are not backed up before `accept`, which has its own problem.
    let continuous = continuous.into_iter().filter(|_| answers.restored.is_none());
    let behind =
        continuous.filter_map(|(kind, place, state)| Some((kind, behind(state.as_ref()?, place, answers.taken_ms)?)));
    protection(backups, &fix)
        .into_iter()
        .chain(age(backups, &fix))
        .chain(behind)
        .collect()
}

/// A first full copy may take hours, and is no problem unless something fails.
fn behind(state: &ContinuousState, place: &str, now_ms: u64) -> Option<String> {
    let behind_ms = now_ms.saturating_sub(state.until_ms.unwrap_or(state.since_ms));
    let (minutes, why) = (behind_ms / 60_000, state.error.as_deref());
    let sentence = match state.until_ms {
        _ if behind_ms <= BEHIND_REPORTED_MS => return None,
        Some(_) => format!(
            "the continuous backup {place} is {minutes} min behind: {}",
            why.unwrap_or("it is slow, a shard has no majority, or a new full copy is being written")
        ),
        None => format!(
            "the continuous backup {place} is not complete after {minutes} min: {}",
            why?
        ),
    };
    Some(sentence)
}

fn protection(backups: &BackupState, fix: &str) -> Option<Problem> {
    match backups.protection {
        Protection::Held => None,
        Protection::AtRisk => Some((
            Kind::BackupAtRisk,
            format!(
                "the disks are filling with data that the newest backup of the metadata needs, and no new backup succeeds; once a disk \
                 is full, that backup will no longer cover {NOT_COVERED}: add disks, or fix the backups: {fix}"
            ),
        )),
        Protection::Released => Some((
            Kind::BackupUnprotected,
            format!(
                "the disks were full, so the newest backup of the metadata no longer covers {NOT_COVERED}; the next scheduled backup \
                 covers everything again: {fix}"
            ),
        )),
    }
}

fn age(backups: &BackupState, fix: &str) -> Option<Problem> {
    let (age_s, limit_s) = (backups.age_s?, backups.limit_s?);
    let what = match backups.newest {
        Some(_) => format!("the newest backup of the metadata is {} min old", age_s / 60),
        None => format!("no backup of the metadata has succeeded in {} min", age_s / 60),
    };
    let sentence = format!("{what}, which is more than `reclaim_delay_s`: {fix}");
    (age_s > limit_s.max(AGE_REPORTED_S)).then_some((Kind::BackupOld, sentence))
}
