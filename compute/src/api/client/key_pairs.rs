//! The caller's key pairs, with their tags.

use std::collections::BTreeMap;

use ledger::retry;
use openstack::{Refusal, Target};
use serde_json::json;
use zeroize::Zeroizing;

use super::{Client, request};
use crate::api::version::Version;
use crate::api::{Call, keypairs};
use crate::entry::Entry;
use crate::rows::{Keypair, names, stored_rows};

type Tags = BTreeMap<String, String>;

/// A key pair.
pub struct KeyPair {
    /// Its name.
    pub name: String,
    /// The public key, as a line of `authorized_keys`.
    pub public: String,
    /// The MD5 fingerprint that Nova shows.
    pub fingerprint: String,
    /// When it was created.
    pub created_ms: u64,
    /// Its tags.
    pub tags: Tags,
}

impl KeyPair {
    fn of(row: Keypair) -> Self {
        Self {
            name: row.name,
            public: row.public,
            fingerprint: row.fingerprint,
            created_ms: row.created_ms,
            tags: row.tags,
        }
    }
}

impl Client {
    /// A call that is authorized for the caller's own key pairs, and the caller's id.
    fn own_keys(&self, method: &str) -> Result<(Call, &str), Refusal> {
        let call = self
            .local
            .call(request(&format!("{method} /v2.1/os-keypairs"), &[], json!(null)))?;
        let user = &self.local.caller.user.id;
        call.allow(&Target::user(user))?;
        Ok((call, user))
    }

    /// The key pairs after a name, and whether there are more.
    pub async fn key_pairs(&self, after: Option<&str>, limit: usize) -> Result<(Vec<KeyPair>, bool), Refusal> {
        let (call, user) = self.own_keys("GET")?;
        let after = after.map(|name| names::key(user, name));
        let (records, more) = call
            .service
            .ledger
            .page(&names::keys(user), after.as_deref(), limit)
            .await?;
        let rows = stored_rows(&records).map_err(Refusal::internal)?;
        Ok((rows.into_iter().map(|stored| KeyPair::of(stored.row)).collect(), more))
    }

    /// One key pair.
    pub async fn key_pair(&self, name: &str) -> Result<Option<KeyPair>, Refusal> {
        let (call, user) = self.own_keys("GET")?;
        Ok(keypairs::find(&call, user, name)
            .await?
            .map(|stored| KeyPair::of(stored.row)))
    }

    /// Stores a public key. Without one it generates an Ed25519 key, and also returns the private half.
    pub async fn create_key_pair(
        &self,
        name: &str,
        public: Option<&str>,
        tags: Tags,
    ) -> Result<(KeyPair, Option<Zeroizing<String>>), Refusal> {
        let (call, user) = self.own_keys("POST")?;
        let given = [("name", Some(name)), ("public_key", public)].into_iter();
        let given = given
            .filter_map(|(field, value)| Some((field.to_owned(), value?.into())))
            .collect();
        let name = keypairs::key_name(&given, Version::MAX)?;
        let (public, private) = keypairs::key(&call, &given, &name, Version::MIN)?;
        let row = Keypair {
            tags,
            ..keypairs::row(&call, name, user.to_owned(), public)
        };
        keypairs::add(&call, &row).await?;
        Ok((KeyPair::of(row), private))
    }

    /// Deletes a key pair.
    pub async fn delete_key_pair(&self, name: &str) -> Result<(), Refusal> {
        let (route, name) = ("DELETE /v2.1/os-keypairs/{keypair_name}", [name.to_owned()]);
        self.local.send(request(route, &name, json!(null))).await.map(drop)
    }

    /// Changes the tags of a key pair.
    pub async fn tag_key_pair(
        &self,
        name: &str,
        edit: impl Fn(&mut Tags) -> Result<(), Refusal> + Sync,
    ) -> Result<(), Refusal> {
        let (call, user) = self.own_keys("POST")?;
        retry(|| async {
            let found = keypairs::find(&call, user, name).await?;
            let mut stored = found.ok_or_else(|| Refusal::no_such("key pair", name))?;
            edit(&mut stored.row.tags)?;
            let mut entry = Entry::default();
            entry.put(names::key(user, name), stored.unchanged(), &stored.row);
            Ok(call.service.committed(entry).await?.then_some(()))
        })
        .await
    }
}
