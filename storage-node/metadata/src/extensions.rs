//! Fields that rows and commands gained after release 0.2. postcard structs cannot grow, so one `Option` of each has a third form.
//!
//! ```text
//! 00                                  None, no extensions     as in releases 0.1 and 0.2
//! 01 | value                          Some, no extensions
//! 02 | option | count | extensions    since apply version 3
//!
//! extension = number | length | postcard
//!
//! 1 ObjectLock    2 Encryption    3 Salt of an encrypted part    4 Tier    5 Tier that the version is moving to
//! 6 owner and ACL, as proxies encode them
//! since apply version 4:   7 version id from another store   8 Origin   9 Stamps   10 Replicas   11 Seq of the foreign
//! version that an upload is for   12 EventKind that made the version   13 when a replica arrived, in ms
//! ```
//! A reader keeps the numbers that it does not know, so a new field needs only a number. A field that no reader may ignore needs
//! a fourth form, which earlier releases cannot decode.

use std::collections::BTreeMap;

use bytes::Bytes;
use ids::Seq;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::class::{StorageClass, Tier};
use crate::encryption::{Encryption, Salt, plain_bytes};
use crate::foreign::{Origin, Stamps};
use crate::lock::ObjectLock;
use crate::outbox::{EventKind, Progress, QueueId, Replica};

const LOCK: u16 = 1;
const ENCRYPTION: u16 = 2;
const SALT: u16 = 3;
const TIER: u16 = 4;
const MOVING_TO: u16 = 5;
const ACCESS: u16 = 6;
const VERSION_ID: u16 = 7;
const ORIGIN: u16 = 8;
const STAMPS: u16 = 9;
const REPLICAS: u16 = 10;
const UPLOAD_FOR: u16 = 11;
const CAUSE: u16 = 12;
const ARRIVED: u16 = 13;

/// The later fields of an object, an upload or a part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extensions(BTreeMap<u16, Bytes>);

impl Extensions {
    /// True if release 0.2 can read the row or command that has them.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The version's lock. One that cannot be decoded counts as a legal hold, so it protects the version.
    #[must_use]
    pub fn lock(&self) -> ObjectLock {
        let held = ObjectLock {
            retention: None,
            legal_hold: Some(true),
        };
        let decode = |bytes: &Bytes| postcard::from_bytes(bytes).unwrap_or(held);
        self.0.get(&LOCK).map(decode).unwrap_or_default()
    }

    /// The same with another lock.
    #[must_use]
    pub fn with_lock(self, lock: ObjectLock) -> Self {
        self.with(LOCK, Some(lock).filter(|lock| *lock != ObjectLock::default()))
    }

    /// Whether the data of the object, upload or part is encrypted.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.0.contains_key(&ENCRYPTION) || self.0.contains_key(&SALT)
    }

    /// The size that clients see of so many stored bytes.
    pub(crate) fn size_of(&self, stored: u64) -> u64 {
        if self.is_encrypted() {
            plain_bytes(stored)
        } else {
            stored
        }
    }

    /// The encryption. One that cannot be decoded has no key, so reading fails and returns no ciphertext.
    #[must_use]
    pub fn encryption(&self) -> Option<Encryption> {
        self.is_encrypted().then(|| self.get(ENCRYPTION).unwrap_or_default())
    }

    /// The same with another encryption.
    #[must_use]
    pub fn with_encryption(self, encryption: Option<&Encryption>) -> Self {
        self.with(ENCRYPTION, encryption)
    }

    /// The salt of an encrypted part.
    #[must_use]
    pub fn salt(&self) -> Option<Salt> {
        self.get(SALT)
    }

    /// The same with another salt.
    #[must_use]
    pub fn with_salt(self, salt: Option<Salt>) -> Self {
        self.with(SALT, salt)
    }

    /// The storage class.
    #[must_use]
    pub fn class(&self) -> StorageClass {
        self.tier().map(|tier| tier.class).unwrap_or_default()
    }

    /// The class and its policy; `None` for STANDARD.
    #[must_use]
    pub fn tier(&self) -> Option<Tier> {
        self.get(TIER)
    }

    /// The same with another tier.
    #[must_use]
    pub fn with_tier(self, tier: Option<Tier>) -> Self {
        self.with(TIER, tier)
    }

    /// The tier that a lifecycle rule is moving the version to.
    #[must_use]
    pub fn moving_to(&self) -> Option<Tier> {
        self.get(MOVING_TO)
    }

    pub(crate) fn with_moving_to(self, tier: Option<Tier>) -> Self {
        self.with(MOVING_TO, tier)
    }

    /// The encoded owner and ACL; `None` for a private object of the bucket's owner.
    #[must_use]
    pub fn access(&self) -> Option<&Bytes> {
        self.0.get(&ACCESS)
    }

    /// The same with another owner and ACL.
    #[must_use]
    pub fn with_access(mut self, access: Option<Bytes>) -> Self {
        match access {
            Some(bytes) => self.0.insert(ACCESS, bytes),
            None => self.0.remove(&ACCESS),
        };
        self
    }

    pub(crate) fn version_id(&self) -> Option<String> {
        self.get(VERSION_ID)
    }

    pub(crate) fn with_version_id(self, id: Option<&str>) -> Self {
        self.with(VERSION_ID, id)
    }

    /// `None` for a version that was written here.
    #[must_use]
    pub fn origin(&self) -> Option<Origin> {
        self.get(ORIGIN)
    }

    pub(crate) fn with_origin(self, origin: Origin) -> Self {
        self.with(ORIGIN, Some(origin))
    }

    /// Lifecycle counts from this, so that a sender cannot expire older versions with an early date. 0 unless it is a replica.
    pub(crate) fn arrived_ms(&self) -> u64 {
        self.get(ARRIVED).unwrap_or(0)
    }

    pub(crate) fn with_arrived_ms(self, at_ms: u64) -> Self {
        self.with(ARRIVED, Some(at_ms))
    }

    pub(crate) fn stamps(&self) -> Stamps {
        self.get(STAMPS).unwrap_or_default()
    }

    pub(crate) fn with_stamps(self, stamps: Stamps) -> Self {
        self.with(STAMPS, Some(stamps).filter(|stamps| *stamps != Stamps::default()))
    }

    pub(crate) fn replicas(&self) -> Vec<Replica> {
        self.get(REPLICAS).unwrap_or_default()
    }

    /// The version's state at one destination.
    #[must_use]
    pub fn replica(&self, queue: QueueId) -> Option<Replica> {
        self.replicas()
            .into_iter()
            .find(|replica| replica.destination == queue.destination)
    }

    pub(crate) fn with_replicas(self, replicas: &[Replica]) -> Self {
        self.with(REPLICAS, Some(replicas).filter(|replicas| !replicas.is_empty()))
    }

    /// The value of `x-amz-replication-status`.
    #[must_use]
    pub fn replication_status(&self) -> Option<&'static str> {
        let all = Vec::from_iter(self.replicas().into_iter().map(|replica| replica.progress));
        match self.origin() {
            _ if all.contains(&Progress::Failed) => Some("FAILED"),
            _ if all.iter().any(|progress| *progress != Progress::Completed) => Some("PENDING"),
            Some(Origin::Replica) => Some("REPLICA"),
            _ => all.first().map(|_| "COMPLETED"),
        }
    }

    /// The foreign version that an upload is for.
    #[must_use]
    pub fn upload_for(&self) -> Option<Seq> {
        self.get(UPLOAD_FOR)
    }

    /// The same for another version.
    #[must_use]
    pub fn with_upload_for(self, seq: Option<Seq>) -> Self {
        self.with(UPLOAD_FOR, seq)
    }

    pub(crate) fn cause(&self) -> Option<EventKind> {
        self.get(CAUSE)
    }

    /// Names the event of a write that reaches the shard as a PUT. Only a delete marker stores it.
    #[must_use]
    pub fn with_cause(self, cause: Option<EventKind>) -> Self {
        self.with(CAUSE, cause)
    }

    /// Whether a copy with these extensions can share the data of a version that has `source`.
    #[must_use]
    pub fn can_share(&self, source: &Self) -> bool {
        let policy = |of: &Self| of.tier().map(|tier| tier.policy);
        self.0.get(&ENCRYPTION) == source.0.get(&ENCRYPTION)
            && policy(self) == policy(source)
            && source.moving_to().is_none()
    }

    fn get<T: DeserializeOwned>(&self, number: u16) -> Option<T> {
        postcard::from_bytes(self.0.get(&number)?).ok()
    }

    fn with(mut self, number: u16, value: Option<impl Serialize>) -> Self {
        match value.map(|value| postcard::to_vec(&value).expect("an extension always encodes")) {
            Some(bytes) => self.0.insert(number, bytes.into()),
            None => self.0.remove(&number),
        };
        self
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "Option")]
pub(crate) enum ExtendedOption<T, E> {
    None,
    Some(T),
    Extended(Option<T>, E),
}

impl<'a, T> ExtendedOption<&'a T, &'a Extensions> {
    pub(crate) fn join(value: Option<&'a T>, extensions: &'a Extensions) -> Self {
        match extensions.is_empty() {
            true => value.map_or(Self::None, Self::Some),
            false => Self::Extended(value, extensions),
        }
    }
}

impl<T> ExtendedOption<T, Extensions> {
    pub(crate) fn split(self) -> (Option<T>, Extensions) {
        match self {
            Self::None => (None, Extensions::default()),
            Self::Some(value) => (Some(value), Extensions::default()),
            Self::Extended(value, extensions) => (value, extensions),
        }
    }
}

/// Implements serde for a struct with the field `extensions`. Its other fields are listed in their released order, with the
/// `Option` that carries the extensions in brackets.
macro_rules! serde_with_extensions {
    ($name:ident: $($before:ident)* [$option:ident] $($after:ident)*) => {
        const _: () = {
            use $crate::extensions::ExtendedOption;

            #[allow(non_camel_case_types, reason = "each field's type is a parameter with the field's name")]
            mod written {
                #[derive(serde::Serialize, serde::Deserialize)]
                pub(crate) struct $name<$($before,)* $option, $($after,)*> {
                    $(pub(crate) $before: $before,)*
                    pub(crate) $option: $option,
                    $(pub(crate) $after: $after,)*
                }
            }

            impl serde::Serialize for $name {
                fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    let Self { $($before,)* $option, $($after,)* extensions } = self;
                    let $option = ExtendedOption::join($option.as_ref(), extensions);
                    written::$name { $($before,)* $option, $($after,)* }.serialize(serializer)
                }
            }

            impl<'de> serde::Deserialize<'de> for $name {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    let written::$name { $($before,)* $option, $($after,)* } = written::$name::deserialize(deserializer)?;
                    let ($option, extensions) = ExtendedOption::split($option);
                    Ok(Self { $($before,)* $option, $($after,)* extensions })
                }
            }
        };
    };
}
pub(crate) use serde_with_extensions;
