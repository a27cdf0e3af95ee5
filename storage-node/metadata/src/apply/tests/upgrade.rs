//! Tests of apply versions, which decide when an existing command switches to its new outcome.

use crate::APPLY_VERSION;
use crate::apply::{ShardKind, apply_batch};
use crate::codec;
use crate::command::{Batch, Command};
use crate::read;
use crate::rows::{Family, RowChange};

use super::TestShard;

#[test]
fn outcomes_change_by_the_shards_own_row_and_never_back() {
    for kind in [ShardKind::System, ShardKind::Keys] {
        let mut shard = TestShard::before_upgrade(kind);
        assert_eq!(read::apply_version(&shard.rows).unwrap(), 0);
        shard.done(Command::RaiseApplyVersion { version: APPLY_VERSION });
        assert_eq!(read::apply_version(&shard.rows).unwrap(), APPLY_VERSION);
        shard.done(Command::RaiseApplyVersion { version: 0 });
        assert_eq!(read::apply_version(&shard.rows).unwrap(), APPLY_VERSION);
    }
}

/// A node that was down when the others went on, and was started again with the release before, refused the entry alone, and
/// decided by the former outcomes.
#[test]
fn a_replica_stops_where_its_shard_goes_on_as_a_newer_release() {
    for kind in [ShardKind::System, ShardKind::Keys] {
        let mut shard = TestShard::before_upgrade(kind);
        let version = APPLY_VERSION + 1;
        let commands = vec![shard.envelope(Command::RaiseApplyVersion { version })];
        let batch = Batch {
            stamp_ms: shard.now_ms,
            commands,
        };
        let error = apply_batch(&shard.rows, &batch, kind).unwrap_err();
        assert!(error.to_string().contains("newer release"), "{error}");
    }
}

/// It would decide otherwise than its neighbours, and be found out only at the next digest.
#[test]
fn a_shard_of_a_newer_release_is_not_decided_by_this_one() {
    let mut shard = TestShard::keys();
    let newer = codec::encode_row(&(APPLY_VERSION + 1));
    shard.rows.write(vec![RowChange {
        family: Family::Meta,
        key: crate::keys::APPLY_VERSION.to_vec(),
        value: Some(newer),
    }]);
    let batch = Batch {
        stamp_ms: shard.now_ms,
        commands: Vec::new(),
    };
    let error = apply_batch(&shard.rows, &batch, ShardKind::Keys).unwrap_err();
    assert!(error.to_string().contains("newer release"), "{error}");
}
