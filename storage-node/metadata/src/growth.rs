//! Which commands add data, and so are refused first when a metadata disk fills up.
//!
//! Commands that remove, end, repair or advance something are still accepted, even if they write a row, such as a seal or a
//! note for reclaim or repair. So are most records of the system shard: they are small, and an operator needs them to add disks
//! and nodes and to revoke permissions. Overwriting a bucket record does not count as new data, because VMs and images are
//! deleted by such changes. Nor do a bucket's access settings, which may withdraw a right: there is one record of limited size for
//! each bucket, and new buckets are refused.
//!
//! In a versioned bucket a delete frees nothing: it adds a marker, even for a key that never existed. Deleting versions by
//! their ids frees space there.

use bytes::Bytes;
use ids::BucketId;

use crate::command::{Command, ObjectChange, RecordChange, RecordCondition};
use crate::lifecycle::Rules;
use crate::model::VersionSelector;

const SCOPED_KEYS: &str = "scoped-access-keys";

/// The tables of the system shard that users fill by requests of their own.
pub const TABLES_OF_USERS: [&str; 12] = [
    "access-keys",
    "access-rules",
    "application-credentials",
    crate::access::TABLE,
    "credentials",
    "expiring-access-keys",
    "iam-access-keys",
    "iam-entities",
    "narrow-access-keys",
    SCOPED_KEYS,
    "share-links",
    "trusts",
];

/// What a command does to the room for its shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Growth {
    /// It adds no data.
    Free,
    /// It adds a delete marker if this bucket keeps versions, else nothing.
    Marker(BucketId),
    /// It adds data.
    Data,
}

impl Command {
    /// What it does to the room for its shard.
    #[must_use]
    pub fn growth(&self) -> Growth {
        match self {
            Self::PutObject { .. }
            | Self::CopyObject { .. }
            | Self::SetTags { .. }
            | Self::UpdateForeign(_)
            | Self::SetMetadata { .. }
            | Self::PostObject { .. }
            | Self::CreateUpload { .. }
            | Self::CreateExtendedUpload { .. }
            | Self::CommitPart { .. }
            | Self::CommitExtendedPart { .. }
            | Self::CompleteUpload { .. }
            | Self::NoteChanges { .. }
            | Self::CreateBucket { .. }
            | Self::CreateBucketUnder { .. } => Growth::Data,
            // Lifecycle rules are a way to free space.
            Self::SetDocument { name, .. } if name == Rules::DOCUMENT => Growth::Free,
            Self::SetDocument { document, .. } | Self::SwapDocument { document, .. } => data_if(document.is_some()),
            Self::PutRecord {
                table, expect, value, ..
            } => {
                let is_new = *expect == RecordCondition::Absent && !is_moved_key(table, value);
                data_if(is_new && TABLES_OF_USERS.contains(&table.as_str()))
            }
            Self::SetObjectAccess { expect, access, .. } => {
                data_if(access.as_ref().map(Bytes::len) > expect.as_ref().map(Bytes::len))
            }
            Self::ChangeRecords { changes, object, .. } => {
                data_if(matches!(object, Some(ObjectChange::Put { .. })) || add_records(changes))
            }
            Self::DeleteObject {
                bucket,
                version: VersionSelector::Latest,
                ..
            } => Growth::Marker(*bucket),
            Self::DeleteObject { .. }
            | Self::DeleteRetained { .. }
            | Self::ChangeLock { .. }
            | Self::AcceptClock { .. }
            | Self::Expire(_)
            | Self::Move(_)
            | Self::Queue(..)
            | Self::DeleteMarked { .. }
            | Self::AbortUpload { .. }
            | Self::SetBucketAccess { .. }
            | Self::SetVersioning { .. }
            | Self::SealBucket { .. }
            | Self::UnsealBucket { .. }
            | Self::Condemn { .. }
            | Self::MarkShort { .. }
            | Self::ClearShort { .. }
            | Self::ClearRepaired { .. }
            | Self::Reclaimed { .. }
            | Self::Tick
            | Self::BeginDeleteBucket { .. }
            | Self::CancelDeleteBucket { .. }
            | Self::FinishDeleteBucket { .. }
            | Self::DeleteRecord { .. }
            | Self::RaiseFence { .. }
            | Self::ForgetChanges { .. }
            | Self::RaiseApplyVersion { .. } => Growth::Free,
        }
    }
}

fn data_if(adds: bool) -> Growth {
    if adds { Growth::Data } else { Growth::Free }
}

/// A key's first scope withdraws rights and moves its record from another table. Identity says so after the format byte.
fn is_moved_key(table: &str, value: &[u8]) -> bool {
    table == SCOPED_KEYS && value.get(1..).is_some_and(|row| row.starts_with(br#"{"moved":true,"#))
}

/// A new record is data, unless another one goes with the same command: then something moves on to its end.
fn add_records(changes: &[RecordChange]) -> bool {
    let removes = |change: &RecordChange| matches!(change, RecordChange::Remove { .. });
    let adds = |change: &RecordChange| {
        let expect = match change {
            RecordChange::Put { expect, .. } => Some(*expect),
            RecordChange::Remove { .. } | RecordChange::Check { .. } | RecordChange::Count { .. } => None,
        };
        expect == Some(RecordCondition::Absent)
    };
    changes.iter().any(adds) && !changes.iter().any(removes)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use ids::Seq;

    use super::*;
    use crate::command::Condition;

    /// Every command there is, with nothing in it: postcard writes a variant's number, and zeros for empty fields.
    fn every_command() -> impl Iterator<Item = Command> {
        (0..u8::MAX).map_while(|number| {
            let mut bytes = [0; 256];
            bytes[0] = number;
            postcard::take_from_bytes(&bytes).ok().map(|(command, _)| command)
        })
    }

    fn name(command: &Command) -> String {
        let text = format!("{command:?}");
        text.split([' ', '(']).next().unwrap().to_owned()
    }

    #[test]
    fn every_command_is_known_to_add_data_or_not() {
        let (adding, others): (Vec<_>, Vec<_>) = every_command().partition(|command| command.growth() == Growth::Data);
        let names = |commands: Vec<Command>| commands.iter().map(name).collect::<Vec<_>>().join(" ");
        assert_eq!(
            names(adding),
            "PutObject CopyObject SetTags SetMetadata CreateUpload CommitPart CompleteUpload CreateBucket PostObject \
             CreateBucketUnder NoteChanges CreateExtendedUpload CommitExtendedPart UpdateForeign"
        );
        assert_eq!(
            names(others),
            "DeleteObject AbortUpload SetVersioning SetDocument SealBucket UnsealBucket Condemn MarkShort ClearShort \
             Reclaimed Tick BeginDeleteBucket CancelDeleteBucket FinishDeleteBucket PutRecord DeleteRecord RaiseFence \
             SwapDocument DeleteMarked ForgetChanges ChangeRecords RaiseApplyVersion ClearRepaired DeleteRetained \
             ChangeLock AcceptClock Expire Move SetObjectAccess SetBucketAccess Queue"
        );
    }

    #[test]
    fn a_buckets_first_policy_is_accepted_because_it_may_withdraw_a_right() {
        let first = Command::SetBucketAccess {
            id: BucketId(1),
            expect: RecordCondition::Absent,
            value: Some(Bytes::from_static(b"deny")),
        };
        assert_eq!(first.growth(), Growth::Free);
    }

    #[test]
    fn a_document_is_data_and_its_removal_is_not() {
        let set = |document| Command::SetDocument {
            bucket: BucketId(1),
            name: "cors".into(),
            document,
        };
        assert_eq!(set(Some(Bytes::from_static(b"x"))).growth(), Growth::Data);
        assert_eq!(set(None).growth(), Growth::Free);
    }

    #[test]
    fn a_delete_is_free_by_a_versions_id_and_elsewhere_up_to_its_bucket() {
        let delete = |version| Command::DeleteObject {
            bucket: BucketId(7),
            key: b"never written".to_vec(),
            version,
            condition: Condition::Always,
            owner: "p".into(),
        };
        assert_eq!(delete(VersionSelector::Latest).growth(), Growth::Marker(BucketId(7)));
        assert_eq!(delete(VersionSelector::Id(Seq(3))).growth(), Growth::Free);
        assert_eq!(delete(VersionSelector::Null).growth(), Growth::Free);
    }

    #[test]
    fn what_users_add_to_their_records_is_data_and_what_runs_the_cluster_is_not() {
        let put = |table: &str, expect| {
            let (table, key) = (table.to_owned(), "k".to_owned());
            let value = Bytes::new();
            let put = Command::PutRecord {
                table,
                key,
                expect,
                value,
            };
            put.growth()
        };
        assert_eq!(put("credentials", RecordCondition::Absent), Growth::Data);
        assert_eq!(put("credentials", RecordCondition::Version(3)), Growth::Free);
        assert_eq!(put("nodes", RecordCondition::Absent), Growth::Free);
    }

    #[test]
    fn new_records_are_data_and_what_ends_something_is_not() {
        let put = |expect| RecordChange::Put {
            name: b"n".to_vec(),
            expect,
            value: Bytes::new(),
        };
        let remove = RecordChange::Remove {
            name: b"o".to_vec(),
            expect: RecordCondition::Any,
        };
        let adds = |changes: &[RecordChange]| {
            let change = Command::ChangeRecords {
                bucket: BucketId(1),
                changes: changes.to_vec(),
                object: None,
            };
            change.growth() == Growth::Data
        };
        assert!(adds(&[put(RecordCondition::Any), put(RecordCondition::Absent)]));
        assert!(!adds(&[put(RecordCondition::Version(3)), put(RecordCondition::Any)]));
        assert!(!adds(&[put(RecordCondition::Absent), remove]));
    }
}
