//! Reads the zip file of `mc admin cluster iam export`. Errors never quote it, because it holds secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Read};

use flate2::CrcReader;
use flate2::read::DeflateDecoder;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use zip::{CompressionMethod, ZipArchive};

/// Of all files together.
const UNPACKED_BYTES_MAX: u64 = 16 << 20;
/// Of one file. A project cannot hold that many.
const ENTRIES_MAX: usize = 20_000;
const NAME_BYTES_MAX: usize = 1024;

pub(super) struct Export {
    pub(super) policies: BTreeMap<String, Box<RawValue>>,
    pub(super) users: BTreeMap<String, User>,
    pub(super) groups: BTreeMap<String, Group>,
    pub(super) service_accounts: BTreeMap<String, ServiceAccount>,
    pub(super) user_policies: BTreeMap<String, Mapping>,
    pub(super) group_policies: BTreeMap<String, Mapping>,
    /// Of the users of LDAP and OpenID Connect.
    pub(super) external_policies: BTreeMap<String, Mapping>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct User {
    pub(super) secret_key: String,
    pub(super) status: Status,
}

#[derive(Deserialize)]
pub(super) struct Group {
    pub(super) status: Status,
    pub(super) members: Option<BTreeSet<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServiceAccount {
    pub(super) parent: String,
    pub(super) secret_key: String,
    pub(super) status: Status,
    pub(super) groups: Option<BTreeSet<String>>,
    /// May be null but not missing, since without it the account has all of its parent's rights.
    pub(super) session_policy: Box<RawValue>,
    pub(super) expiration: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
pub(super) enum Status {
    #[serde(rename = "enabled", alias = "on")]
    Enabled,
    #[serde(other)]
    Disabled,
}

#[derive(Deserialize)]
pub(super) struct Mapping {
    pub(super) policy: String,
}

impl Mapping {
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.policy.split(',').filter(|name| !name.trim().is_empty())
    }
}

/// Every file must be there: a missing one could have held a Deny.
pub(super) fn read(zip: &[u8]) -> Result<Export, String> {
    let mut files = Files {
        archive: ZipArchive::new(Cursor::new(zip)).map_err(|_| "it is no complete zip file")?,
        bytes_left: UNPACKED_BYTES_MAX,
    };
    let export = Export {
        policies: files.table("policies")?,
        users: files.table("users")?,
        groups: files.table("groups")?,
        service_accounts: files.table("svcaccts")?,
        user_policies: files.table("user_mappings")?,
        group_policies: files.table("group_mappings")?,
        external_policies: files.table("stsuser_mappings")?,
    };
    if export.users.keys().any(|key| export.service_accounts.contains_key(key)) {
        return Err("a user and a service account have the same access key".to_owned());
    }
    Ok(export)
}

struct Files<'a> {
    archive: ZipArchive<Cursor<&'a [u8]>>,
    bytes_left: u64,
}

impl Files<'_> {
    fn table<T: DeserializeOwned>(&mut self, name: &str) -> Result<BTreeMap<String, T>, String> {
        let path = format!("iam-assets/{name}.json");
        let table: BTreeMap<String, T> = serde_json::from_slice(&self.unpack(&path)?).map_err(|error| {
            format!(
                "{path} is malformed at line {}, column {}",
                error.line(),
                error.column()
            )
        })?;
        if table.len() > ENTRIES_MAX || table.keys().any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(format!(
                "{path} has more than {ENTRIES_MAX} entries, or a name above {NAME_BYTES_MAX} bytes"
            ));
        }
        Ok(table)
    }

    /// The zip crate is built without decompression.
    fn unpack(&mut self, path: &str) -> Result<Vec<u8>, String> {
        let damaged = || format!("{path} is damaged");
        let index = self
            .archive
            .index_for_name(path)
            .ok_or_else(|| format!("{path} is missing"))?;
        let file = self.archive.by_index_raw(index).map_err(|_| damaged())?;
        let checksum = file.crc32();
        let content: Box<dyn Read + '_> = match file.compression() {
            CompressionMethod::Stored => Box::new(file),
            _ => Box::new(DeflateDecoder::new(file)),
        };
        let (mut content, mut bytes) = (CrcReader::new(content.take(self.bytes_left + 1)), Vec::new());
        content.read_to_end(&mut bytes).map_err(|_| damaged())?;
        let left = self.bytes_left.checked_sub(bytes.len() as u64);
        self.bytes_left = left.ok_or_else(|| format!("it unpacks to more than {} MiB", UNPACKED_BYTES_MAX >> 20))?;
        (content.crc().sum() == checksum).then_some(bytes).ok_or_else(damaged)
    }
}
