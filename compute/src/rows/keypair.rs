//! Key pairs. Only the public key is stored.
#![allow(missing_docs)]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Keypair {
    pub(crate) name: String,
    pub(crate) user: String,
    pub(crate) kind: KeyKind,
    pub(crate) public: String,
    pub(crate) fingerprint: String,
    /// The API shows one, and nobody asks by it.
    pub(crate) number: u32,
    pub(crate) created_ms: u64,
    /// Only the EC2 API shows them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tags: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeyKind {
    Ssh,
}
