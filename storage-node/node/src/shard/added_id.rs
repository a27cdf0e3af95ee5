//! The id that an added shard gets before it is used. It tells the shard from an earlier one with its number, which a restore removed.
//!
//! ```text
//! bucket 0, record "added_id":   a random u128, little-endian
//! ```

use ids::BucketId;
use metadata::command::{Command, RecordChange, RecordCondition};
use metadata::query::{Answer, Found, Query};

const NAME: &str = "added_id";
const NO_BUCKET: BucketId = BucketId(0);

pub(crate) fn query() -> Query {
    let (bucket, name) = (NO_BUCKET, NAME.into());
    Query::BucketRecord { bucket, name }
}

/// `None` in the shards that the cluster began with.
pub(crate) fn of_answer(answer: Answer) -> Option<u128> {
    match answer {
        Ok(Found::Record(record)) => Some(u128::from_le_bytes(record?.value.as_ref().try_into().ok()?)),
        _ => None,
    }
}

/// Is refused if the shard has an id.
pub(crate) fn command(id: u128) -> Command {
    let put = RecordChange::Put {
        name: NAME.into(),
        expect: RecordCondition::Absent,
        value: id.to_le_bytes().to_vec().into(),
    };
    Command::ChangeRecords {
        bucket: NO_BUCKET,
        changes: vec![put],
        object: None,
    }
}
