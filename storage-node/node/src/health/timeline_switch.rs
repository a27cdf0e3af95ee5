//! Reports lost chunks, and the problems of a cluster whose metadata was rolled back to an earlier state.

use super::lines::{ShardHealth, ShardLine};
use super::problems::{Kind, Problem, named};
use super::summary::Answers;
use crate::work::passes::{Passes, RestoreCheck};

pub(super) fn problems(answers: &Answers, shards: &[ShardLine]) -> Vec<Problem> {
    let mut found = lost_chunks(answers.passes.as_ref(), shards);
    found.extend(answers.restored.as_deref().map(restored));
    let Some(passes) = &answers.passes else {
        let sentence =
            "the state of the background checks is not known, because the system shard did not respond: retry";
        found.extend(answers.open_partitions.map(|_| (Kind::Unknown, sentence.to_owned())));
        return found;
    };
    found.extend(unknown(passes, shards));
    match check(&passes.restore) {
        Some(running) => found.push(running),
        None if passes.timeline_switch.is_unaccepted && answers.restored.is_none() => found.push(recovered(passes)),
        None => {}
    }
    found
}

fn restored(taken: &str) -> Problem {
    let sentence = format!(
        "the metadata was restored from a backup of {taken}: list the lost objects with `halo admin metadata check`, then \
         run `halo admin metadata accept`; until then no space is reclaimed"
    );
    (Kind::Restored, sentence)
}

fn recovered(passes: &Passes) -> Problem {
    if passes.timeline_switch.lost_bucket {
        let sentence = "the recovered system shard has lost buckets, whose objects cannot be reached: restore a backup that \
             has them, or give them up with `halo admin metadata accept`; until then no space is reclaimed";
        return (Kind::Restored, sentence.to_owned());
    }
    let sentence = "shards were recovered from an earlier state: list the lost objects with `halo admin metadata check`; no \
         space is reclaimed until none is left, or you run `halo admin metadata accept`";
    (Kind::Restored, sentence.to_owned())
}

/// A shard that has just come back may have answered other queries, but not the one for its mark.
fn unknown(passes: &Passes, shards: &[ShardLine]) -> Option<Problem> {
    let is_silent = |line: &&ShardLine| passes.timeline_switch.unknown.iter().any(|shard| shard.0 == line.shard);
    let up = shards.iter().filter(|line| line.health != ShardHealth::Down);
    let silent: Vec<u64> = up.filter(is_silent).map(|line| line.shard).collect();
    let which = named("shard", "shards", silent.iter());
    let sentence = format!("{which} did not report in time whether a check against the disks is due: retry");
    (!silent.is_empty()).then_some((Kind::Unknown, sentence))
}

fn check(check: &RestoreCheck) -> Option<Problem> {
    let RestoreCheck::Running {
        checked,
        streams,
        waits_for,
        ..
    } = check
    else {
        return None;
    };
    let then = waits_for.as_ref().map_or_else(
        || "`halo admin metadata check` waits for the result".to_owned(),
        |what| format!("the check waits for {what}"),
    );
    let progress = (*streams > 0).then(|| format!(" ({checked} of {streams} streams)"));
    let progress = progress.unwrap_or_default();
    let sentence = format!(
        "the restored or recovered metadata is being checked against the disks{progress}, so more objects may be lost \
         than is known: {then}"
    );
    Some((Kind::RestoreCheck, sentence))
}

/// No disk brings back what was reclaimed, so the remedy depends on the cause.
fn lost_chunks(passes: Option<&Passes>, shards: &[ShardLine]) -> Vec<Problem> {
    let (mut reclaimed, mut on_lost_disks, mut unexplained) = (0, 0, 0);
    for line in shards {
        let by_check = |passes: &Passes| {
            passes
                .timeline_switch
                .with_loss
                .iter()
                .any(|shard| shard.0 == line.shard)
        };
        let count = match passes.map(by_check) {
            Some(true) => &mut reclaimed,
            Some(false) => &mut on_lost_disks,
            None => &mut unexplained,
        };
        *count += line.lost_chunks.unwrap_or(0);
    }
    let remedies = [
        (
            reclaimed,
            " since the metadata went back to an earlier state, usually because they were replaced and reclaimed after it: \
             overwrite or delete what `halo admin metadata check` lists",
        ),
        (
            on_lost_disks,
            ": bring back the disks that had them; `halo admin metadata check` lists their objects",
        ),
        (unexplained, ": `halo admin metadata check` lists their objects"),
    ];
    let problem = |(lost, remedy)| (Kind::LostChunks, format!("{lost} chunks have no known copy{remedy}"));
    remedies
        .into_iter()
        .filter(|(lost, _)| *lost > 0)
        .map(problem)
        .collect()
}
