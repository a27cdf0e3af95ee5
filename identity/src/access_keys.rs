//! The records of S3 keys.
//!
//! ```text
//! table "scoped-access-keys"     any kind but root, with `scope`
//! table "access-keys"            has its user's rights in the project
//! table "narrow-access-keys"     created with an application credential, and limited to its rights
//! table "expiring-access-keys"   either kind, with `expires_ms`
//! table "root-access-keys"       acts as the account's root; it has no user, so Keystone never shows or accepts it
//! ```
//! Older releases ignore fields that they do not know: 0.1 would give an application credential's key all of its user's rights, 0.1 and 0.2
//! would accept an expired key, and 0.3 would ignore a scope. So such keys are in tables that those releases do not read. A key
//! is in two tables while it is being narrowed; the first table counts.

use std::collections::HashSet;

use access_policy::KeyScope;
use serde::Serialize;
use store::Record;

use crate::error::IdentityError;
use crate::model::AccessKeyRow;
use crate::records::Records;
use crate::row::{
    ACCESS_KEYS, APPLICATION_ACCESS_KEYS, EXPIRING_ACCESS_KEYS, IAM_ACCESS_KEYS, ROOT_ACCESS_KEYS, SCOPED_ACCESS_KEYS,
    decode,
};

const TABLES: [&str; 5] = [
    SCOPED_ACCESS_KEYS,
    ACCESS_KEYS,
    APPLICATION_ACCESS_KEYS,
    EXPIRING_ACCESS_KEYS,
    ROOT_ACCESS_KEYS,
];
pub(crate) const ROOT_HAS_NO_SCOPE: &str = "a root key cannot have a scope; create another key";
/// How long an expired key is still listed, so that its owner can see why a client stopped working.
const EXPIRED_KEPT_MS: u64 = 30 * 24 * 3_600_000;

/// One key by linearizable reads.
///
/// # Errors
/// When it cannot be read or the cluster does not answer.
pub async fn get(records: &Records, access_key: &str) -> Result<Option<AccessKeyRow>, IdentityError> {
    Ok(find(records, access_key).await?.map(|(_, _, row)| row))
}

/// A key with its table and version.
async fn find(records: &Records, access_key: &str) -> Result<Option<(&'static str, u64, AccessKeyRow)>, IdentityError> {
    for table in TABLES {
        if let Some((version, row)) = records.get(table, access_key).await? {
            return Ok(Some((table, version, row)));
        }
    }
    Ok(None)
}

/// One key out of this process's copy; a miss is confirmed.
///
/// # Errors
/// As [`get`].
pub async fn peek(records: &Records, access_key: &str) -> Result<Option<AccessKeyRow>, IdentityError> {
    let record = peek_raw(records, access_key).await?;
    let row = record.map(|record| decode(ACCESS_KEYS, access_key, &record.value));
    row.transpose()
}

/// As [`peek`], as it is stored. All tables are looked at here before anybody else is asked; strangers who invent keys
/// wait for each other.
pub(crate) async fn peek_raw(records: &Records, access_key: &str) -> Result<Option<Record>, IdentityError> {
    for table in TABLES {
        if let Some(record) = records.recent_raw(table, access_key).await? {
            return Ok(Some(record));
        }
    }
    let turn = records.turn().await;
    for table in TABLES {
        let found = match &turn {
            Some(_) => records.peek_raw(table, access_key).await?,
            None => records.recent_raw(table, access_key).await?,
        };
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}

/// The wanted keys by linearizable reads. The filter must ignore the scope, in which the two rows of a key may differ.
///
/// # Errors
/// As [`get`].
pub async fn select(
    records: &Records,
    is_wanted: impl Fn(&str, &AccessKeyRow) -> bool + Copy,
) -> Result<Vec<(String, AccessKeyRow)>, IdentityError> {
    let mut found = Vec::new();
    for table in TABLES {
        found.extend(records.select_keyed(table, is_wanted).await?);
    }
    let mut seen = HashSet::new();
    found.retain(|(access_key, _): &(String, _)| seen.insert(access_key.clone()));
    Ok(found)
}

/// Writes a key that must not exist.
pub(crate) async fn insert(records: &Records, access_key: &str, row: &AccessKeyRow) -> Result<(), IdentityError> {
    if get(records, access_key).await?.is_some() || records.recent_raw(IAM_ACCESS_KEYS, access_key).await?.is_some() {
        return Err(IdentityError::Taken);
    }
    let table = match (row.expires_ms, &row.application_credential) {
        _ if row.is_root => ROOT_ACCESS_KEYS,
        _ if row.scope.is_some() => SCOPED_ACCESS_KEYS,
        (Some(_), _) => EXPIRING_ACCESS_KEYS,
        (None, Some(_)) => APPLICATION_ACCESS_KEYS,
        (None, None) => ACCESS_KEYS,
    };
    records.insert(table, access_key, row).await
}

/// By its first field a shard that is short of room tells this from a new key, which it refuses (`metadata::growth`).
#[derive(Serialize)]
struct Moved {
    moved: bool,
    #[serde(flatten)]
    row: AccessKeyRow,
}

/// Gives a key a scope within its present one. It may be repeated after an interruption.
pub(crate) async fn narrow(records: &Records, access_key: &str, scope: KeyScope) -> Result<(), IdentityError> {
    let (table, version, mut row) = find(records, access_key).await?.ok_or(IdentityError::NoSuchKey)?;
    if row.is_root {
        return Err(IdentityError::Invalid(ROOT_HAS_NO_SCOPE));
    }
    if row.scope.as_ref().is_some_and(|present| !scope.is_within(present)) {
        return Err(IdentityError::Invalid(
            "a key's scope can only be narrowed, and the new one allows something that the present one does not; create another key",
        ));
    }
    row.scope = Some(scope);
    if table == SCOPED_ACCESS_KEYS {
        records.replace(table, access_key, version, &row).await?;
    } else {
        records
            .insert(SCOPED_ACCESS_KEYS, access_key, &Moved { moved: true, row })
            .await?;
        // A revocation removes the scoped row last, so it has either removed this one by now, or will remove the new one.
        if records.get::<AccessKeyRow>(table, access_key).await?.is_none() {
            records.remove(SCOPED_ACCESS_KEYS, access_key).await?;
            return Err(IdentityError::NoSuchKey);
        }
    }
    for wider in &TABLES[1..] {
        records.remove(wider, access_key).await?;
    }
    Ok(())
}

/// Removes the keys that expired long ago.
pub(crate) async fn sweep(records: &Records, now_ms: u64) -> Result<(), IdentityError> {
    let is_old = |row: AccessKeyRow| row.is_expired(now_ms.saturating_sub(EXPIRED_KEPT_MS));
    records.sweep(ROOT_ACCESS_KEYS, is_old).await?;
    records.sweep(SCOPED_ACCESS_KEYS, is_old).await?;
    records.sweep(EXPIRING_ACCESS_KEYS, is_old).await
}

/// Removes a key, if it is there.
///
/// # Errors
/// When the cluster does not answer; it may have been removed.
pub async fn remove(records: &Records, access_key: &str) -> Result<(), IdentityError> {
    for table in TABLES.into_iter().rev() {
        records.remove(table, access_key).await?;
    }
    Ok(())
}
