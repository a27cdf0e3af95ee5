//! Moves between storage classes, and commands that ignore a class or an encryption.

use ids::{MultipartId, PolicyId};

use super::lifecycle::{midnight, pass_at, rule, set_action, set_rules};
use super::locks::{change, latest, locked_bucket};
use super::multipart::{KEY, UPLOAD, complete, create, listed, part};
use super::{BUCKET, START_MS, TestShard, delete, invariants, put_inline, put_stream, stored, write_id};
use crate::class::StorageClass::{DeepArchive, Glacier, Standard, StandardIa};
use crate::class::{Claim, ClassSetting, Classes, MoveStep};
use crate::command::{Command, Condition, CopyChanges, NewUpload};
use crate::encryption::{BucketEncryption, Encryption, NOT_ENCRYPTED, NOT_SHAREABLE};
use crate::extensions::Extensions;
use crate::lifecycle::Action::{ExpireAfter, ExpireNoncurrent, MoveAfter, MoveAt, MoveNoncurrent};
use crate::lifecycle::Predicate::{LargerThan, Prefix};
use crate::lock::LockChange;
use crate::model::VersionSelector::{Id, Latest};
use crate::model::{Body, ObjectRow};
use crate::query::{Found, Query, answer};
use crate::reply::{Done, Refusal};
use crate::rows::Family;
use crate::{codec, read};

const COLD: PolicyId = PolicyId(1);
const CLAIM_MS: u64 = 1000;

pub(super) fn mapped() -> Classes {
    let setting = ClassSetting {
        policy: COLD,
        transition_bytes_min: 4,
    };
    [(StandardIa, setting), (Glacier, setting)].into()
}

fn copy(key: &[u8]) -> Command {
    Command::CopyObject {
        source_bucket: BUCKET,
        source_key: KEY.to_vec(),
        source_version: Latest,
        source_condition: Condition::Always,
        bucket: BUCKET,
        key: key.to_vec(),
        condition: Condition::Always,
        changes: CopyChanges::default(),
        owner: String::new(),
    }
}

fn upload(shard: &mut TestShard) {
    for command in [
        create(None),
        part(1, 1, 100),
        part(2, 2, 100),
        complete(vec![listed(1, 1), listed(2, 2)]),
    ] {
        shard.done(command);
    }
}

fn claim(shard: &mut TestShard) -> Vec<Claim> {
    match shard.done(Command::Move(MoveStep::Claim { claim_ms: CLAIM_MS })) {
        Done::Claimed { claims, .. } => claims,
        other => panic!("{other:?}"),
    }
}

fn queue_and_claim(shard: &mut TestShard) -> Vec<Claim> {
    shard.done(set_action(MoveAt(0, StandardIa)));
    pass_at(shard, START_MS);
    claim(shard)
}

fn swap(claim: &Claim, part: u16, write: u64, size: u64, policy: PolicyId) -> Command {
    let mut stored = stored(write, size);
    stored.stream.policy = policy;
    Command::Move(MoveStep::Swap {
        version: claim.version.clone(),
        part,
        from: write_id(part.into()),
        stored,
        unused: MultipartId(write.into()),
    })
}

fn finish(claim: &Claim) -> Command {
    Command::Move(MoveStep::Finish {
        position: claim.position,
    })
}

fn reclaim(shard: &mut TestShard) {
    let (until_ms, limit) = (u64::MAX, 100);
    let Ok(Ok(Found::Reclaim(ended))) = answer(&shard.rows, &Query::Reclaim { until_ms, limit }) else {
        panic!("no reclaim queue")
    };
    let entries = ended.into_iter().map(|(entry, _)| entry).collect();
    shard.done(Command::Reclaimed { entries });
    invariants::check(&shard.rows);
}

#[test]
fn rules_choose_the_class_of_each_locked_version() {
    let (days, class, soon) = (1, Glacier, MoveAfter(1, StandardIa));
    let old = |keep| MoveNoncurrent { days, keep, class };
    for (bytes, filter, actions, classes) in [
        ("data", None, vec![soon], [Standard, StandardIa]),
        (
            "data",
            None,
            vec![MoveAt(midnight(2), Glacier), soon],
            [Standard, Glacier],
        ),
        ("data", None, vec![MoveAfter(2, Glacier), soon], [Standard, StandardIa]),
        ("data", None, vec![MoveAfter(1, DeepArchive)], [Standard; 2]),
        ("data", None, vec![soon, ExpireAfter(1)], [Standard; 2]),
        ("data", Some(Prefix("x".into())), vec![soon], [Standard; 2]),
        ("few", None, vec![soon], [Standard; 2]),
        ("few", Some(LargerThan(1)), vec![soon], [Standard, StandardIa]),
        (
            "data",
            None,
            vec![old(None), ExpireNoncurrent { days, keep: None }],
            [Glacier, Standard],
        ),
        ("data", None, vec![old(Some(1))], [Standard; 2]),
    ] {
        let mut shard = locked_bucket();
        let versions = [(); 2].map(|()| {
            shard.done(put_inline(KEY, bytes.as_bytes()));
            shard.done(change(Latest, LockChange::LegalHold(true), false, START_MS));
            Id(latest(&shard).seq)
        });
        let rules = actions
            .iter()
            .map(|action| rule(filter.iter().cloned().collect(), *action));
        shard.done(set_rules(rules.collect()));
        for (at_ms, classes) in [(midnight(2) - 1, [Standard; 2]), (midnight(2), classes)] {
            pass_at(&mut shard, at_ms);
            let rows = versions.map(|id| read::select(&shard.rows, BUCKET, KEY, id).unwrap().unwrap().row);
            assert_eq!(
                rows.map(|row| row.object().unwrap().extensions.class()),
                classes,
                "{actions:?}"
            );
        }
    }
}

#[test]
fn lock_1_a_second_worker_finishes_a_move_that_changes_only_streams_and_class() {
    let mut shard = locked_bucket();
    upload(&mut shard);
    shard.done(change(Latest, LockChange::LegalHold(true), false, START_MS));
    let (before, parts) = (latest(&shard), read::parts(&shard.rows, UPLOAD, 0, 9).unwrap());
    let first = queue_and_claim(&mut shard).remove(0);
    shard.done(swap(&first, 1, 11, 100, COLD));
    assert_eq!(claim(&mut shard), []);
    shard.now_ms += CLAIM_MS;
    let second = claim(&mut shard).remove(0);
    for wrong in [
        swap(&second, 1, 12, 100, COLD),
        swap(&second, 2, 12, 99, COLD),
        swap(&second, 2, 12, 100, PolicyId(2)),
        swap(&second, 3, 12, 100, COLD),
        finish(&second),
        copy(b"copy"),
    ] {
        shard.refused(wrong);
    }
    // The version is noncurrent while it moves, and then current again.
    shard.done(put_stream(KEY, 20, 100));
    shard.done(swap(&second, 2, 12, 100, COLD));
    shard.refused(finish(&first));
    shard.done(finish(&second));
    reclaim(&mut shard);
    shard.done(delete(KEY, Id(latest(&shard).seq)));
    invariants::check(&shard.rows);
    let after = latest(&shard);
    assert_eq!(after.extensions.class(), StandardIa);
    let extensions = after.extensions.with_tier(None);
    assert_eq!(ObjectRow { extensions, ..after }, before);
    for (mut moved, old) in read::parts(&shard.rows, UPLOAD, 0, 9).unwrap().into_iter().zip(parts) {
        assert_eq!(std::mem::replace(&mut moved.stream, old.stream.clone()).policy, COLD);
        assert_eq!(moved, old);
    }
    shard.refused(copy(b"copy"));
}

#[test]
fn dur_3_copies_that_share_parts_move_and_end_in_any_order() {
    let mut start = TestShard::keys();
    upload(&mut start);
    start.done(copy(b"copy"));
    let claims = queue_and_claim(&mut start);
    let streams = |shard: &TestShard, claim: &Claim| match read::current(&shard.rows, BUCKET, &claim.version.key)
        .unwrap()?
        .body
    {
        Body::Manifest(upload) => read::parts(&shard.rows, upload, 0, 9).ok(),
        other => panic!("{other:?}"),
    };
    for (mut order, spare) in (0..720).map(|order| (order, order % 7 % 2)) {
        let (mut shard, mut steps) = (start.clone(), vec![(0, 0), (0, 1), (0, 2), (1, 0), (1, 1), (1, 2)]);
        shard.spare = spare;
        for left in (1..=steps.len()).rev() {
            let (which, part) = steps.remove(order % left);
            order /= left;
            let (own, other) = (&claims[which], &claims[1 - which]);
            let (exists, others) = (streams(&shard, own).is_some(), streams(&shard, other));
            let reply = shard.run(match part {
                0 => delete(&own.version.key, Latest),
                _ => swap(own, part, 10 + left as u64, 100, COLD),
            });
            reclaim(&mut shard);
            assert_eq!((reply.is_ok(), streams(&shard, other)), (exists, others));
        }
        shard.now_ms += CLAIM_MS;
        assert_eq!(claim(&mut shard), []);
        shard.settle();
        reclaim(&mut shard);
        let rows =
            [Family::Parts, Family::Manifests, Family::Refs, Family::Reclaim].map(|of| shard.rows.family(of).count());
        assert_eq!((rows, read::moves(&shard.rows).unwrap()), ([0; 4], 0));
    }
}

#[test]
fn a_proxy_of_release_0_2_stores_no_plain_data_and_copies_no_ciphertext() {
    let mut shard = TestShard::keys();
    shard.done(put_inline(KEY, b"plain"));
    let (bucket, name) = (BUCKET, BucketEncryption::DOCUMENT.to_owned());
    let document = Some(codec::encode_row(&BucketEncryption::default()));
    shard.done(Command::SetDocument { bucket, name, document });
    for command in [
        put_inline(KEY, b"x"),
        put_stream(KEY, 1, 100),
        create(None),
        copy(b"copy"),
    ] {
        assert_eq!(
            shard.refused(command),
            Refusal::InvalidBucketState(NOT_ENCRYPTED.into())
        );
    }
    let extensions = Extensions::default().with_encryption(Some(&Encryption::default()));
    let mut put = put_inline(KEY, &[1; 20]);
    if let Command::PutObject { object, .. } = &mut put {
        object.extensions = extensions.clone();
    }
    shard.done(put);
    assert_eq!(
        shard.refused(copy(b"copy")),
        Refusal::InvalidBucketState(NOT_SHAREABLE.into())
    );
    let new = NewUpload {
        extensions,
        ..NewUpload::default()
    };
    shard.done(Command::CreateExtendedUpload {
        bucket,
        key: KEY.to_vec(),
        upload: UPLOAD,
        owner: String::new(),
        new,
    });
    shard.refused(part(1, 1, 100));
    invariants::check(&shard.rows);
}
