//! Replays long logs and compares the results with earlier releases. At an apply version that a release supported, no command's
//! reply and no row's bytes may change.
//!
//! During an upgrade, nodes of both releases apply the same entries. If this build's rows differ, replicas stop.
//!
//! ```text
//! outcomes-RELEASE-keys.txt, outcomes-RELEASE-system.txt: one line for each batch, the start of the MD5 of
//! the entry's bytes | the replies' bytes | each changed row: family, length and bytes of its name, of its value
//! ```
//! Each release's own code wrote these lines, from the same batches of [`author`]. From 0.2 on, the first line names the
//! release's apply version, to which its log raises the shard.

use std::collections::BTreeSet;

use md5::{Digest, Md5};
use recordings::lists;

use crate::apply::{ShardKind, apply_batch};
use crate::command::{Batch, Command};
use crate::reply::Reply;
use crate::rows::{MemoryRows, RowChange};
use crate::{APPLY_VERSION, codec, read};

use super::invariants;
use author::Author;

mod author;

const KEYS: &str = include_str!("release_log/outcomes-0.1-keys.txt");
const SYSTEM: &str = include_str!("release_log/outcomes-0.1-system.txt");
const SEED: u64 = 6;
const VERSION: &str = "apply version ";
/// The apply version of release 0.3.
const OF_0_3: u32 = 3;
/// The commands that release 0.3 added, as their debug forms begin. Its logs have each one accepted.
const COMMANDS_OF_0_3: [(ShardKind, &str); 11] = [
    (ShardKind::Keys, "CreateExtendedUpload"),
    (ShardKind::Keys, "DeleteRetained"),
    (ShardKind::Keys, "ChangeLock"),
    (ShardKind::Keys, "AcceptClock"),
    (ShardKind::Keys, "Expire(Expire"),
    (ShardKind::Keys, "CommitExtendedPart"),
    (ShardKind::Keys, "Move(Claim"),
    (ShardKind::Keys, "Move(Swap"),
    (ShardKind::Keys, "Move(Finish"),
    (ShardKind::Keys, "SetObjectAccess"),
    (ShardKind::System, "SetBucketAccess"),
];

fn digest(batch: &Batch, replies: &[Reply], changes: &[RowChange]) -> String {
    let mut digest = Md5::new();
    digest.update(codec::encode_batch(batch));
    digest.update(codec::encode_row(replies));
    for change in changes {
        digest.update([change.family as u8]);
        digest.update((change.key.len() as u64).to_be_bytes());
        digest.update(&change.key);
        let value = change.value.as_deref();
        digest.update(value.map_or(u64::MAX, |value| value.len() as u64).to_be_bytes());
        digest.update(value.unwrap_or_default());
    }
    digest.finalize()[..6]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

fn replay(kind: ShardKind, outcomes: &str) -> (Author, MemoryRows) {
    let (mut author, mut rows) = (Author::new(kind, SEED), MemoryRows::new());
    for (number, expected) in outcomes.lines().enumerate() {
        let batch = author.batch(&rows);
        let (replies, changes) = apply_batch(&rows, &batch, kind).unwrap();
        assert_eq!(
            digest(&batch, &replies, &changes),
            expected,
            "release 0.1 made something else of batch {number}: {batch:#?}\nwhich answers {replies:#?}\nand changes {changes:#?}"
        );
        rows.write(changes);
    }
    (author, rows)
}

/// The lines of a log that rises to `version`, and all replies in their debug form.
fn outcomes(kind: ShardKind, version: u32, batches: usize) -> (Vec<String>, String) {
    let (mut author, mut rows) = (Author::new(kind, SEED), MemoryRows::new());
    let (mut lines, mut replied) = (vec![format!("{VERSION}{version}")], String::new());
    let mut accepted = BTreeSet::new();
    for number in 0..batches {
        let batch = match version {
            OF_0_3.. => author.batch_of_0_3(&rows, number, version),
            _ => author.batch_of_0_2(&rows, number, version),
        };
        let (replies, changes) = apply_batch(&rows, &batch, kind).unwrap();
        author.note(&replies);
        for (envelope, _) in batch.commands.iter().zip(&replies).filter(|(_, reply)| reply.is_ok()) {
            accepted.extend(format!("{:?}", envelope.command).split(' ').next().map(str::to_owned));
        }
        lines.push(digest(&batch, &replies, &changes));
        replied += &format!("{replies:?}");
        rows.write(changes);
    }
    assert_eq!(read::apply_version(&rows).unwrap(), version);
    for (_, name) in COMMANDS_OF_0_3.iter().filter(|(of, _)| *of == kind) {
        assert_eq!(accepted.contains(*name), version >= OF_0_3, "{name} in {accepted:?}");
    }
    (lines, replied)
}

#[test]
fn every_command_of_a_later_release_has_its_outcome_at_its_apply_version() {
    for (kind, name, batches) in [(ShardKind::Keys, "keys", 1600), (ShardKind::System, "system", 600)] {
        let files = format!("src/apply/tests/release_log/outcomes-{{}}-{name}.txt");
        lists::record(&files, |_| outcomes(kind, APPLY_VERSION, batches).0.join("\n") + "\n");
        for (release, text) in lists::recorded(&files).iter().filter(|(release, _)| release != "0.1") {
            let version = text.lines().next().and_then(|line| line.strip_prefix(VERSION));
            let (lines, replied) = outcomes(kind, version.unwrap().parse().unwrap(), batches);
            assert_eq!(text.lines().count(), lines.len());
            let differs = text.lines().zip(&lines).skip(1).position(|(before, now)| before != now);
            assert_eq!(
                differs, None,
                "release {release} made something else of this batch of the {name} log"
            );
            for reply in ["RecordsChanged", "RecordRefused", "QuotaExceeded"] {
                assert!(
                    kind == ShardKind::System || replied.contains(reply),
                    "the log has no {reply}"
                );
            }
        }
    }
}

#[test]
fn every_command_of_release_0_1_has_its_outcome_until_the_switch() {
    replay(ShardKind::Keys, KEYS);
    replay(ShardKind::System, SYSTEM);
}

#[test]
fn what_release_0_1_stored_lives_on_behind_the_switch() {
    let (mut author, mut rows) = replay(ShardKind::Keys, KEYS);
    let mut batch = author.batch(&rows);
    batch.commands[0].command = Command::RaiseApplyVersion { version: APPLY_VERSION };
    for _ in 0..200 {
        let (_, changes) = apply_batch(&rows, &batch, ShardKind::Keys).unwrap();
        rows.write(changes);
        invariants::check(&rows);
        batch = author.batch(&rows);
    }
    assert_eq!(read::apply_version(&rows).unwrap(), APPLY_VERSION);
}
