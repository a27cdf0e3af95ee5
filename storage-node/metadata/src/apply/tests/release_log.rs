//! A long log as release 0.1 applied it: no command's reply and no row's bytes may change for a shard of version 0.
//!
//! During an upgrade nodes of both releases apply the same entries. Where this program's rows differ, replicas stop.
//!
//! ```text
//! outcomes-0.1-keys.txt, outcomes-0.1-system.txt: one line for each batch, the start of the MD5 of
//! the entry's bytes | the replies' bytes | each changed row: family, length and bytes of its name, of its value
//! ```
//! These lines were written by the code of that release, which took the same batches from [`author`]. A later release gets
//! lines of its own in the same way: these files beside its code, and a test there that writes what [`digest`] says.

use md5::{Digest, Md5};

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
