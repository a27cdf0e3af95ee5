//! Encryption keys. Only their names and ids pass through this API.

use axum::Json;
use axum::extract::State;
use http::StatusCode;
use kms::{Records, RootId};
use node::health::ProblemLine;
use serde::{Deserialize, Serialize};
use store::{RequestContext, StoreError};

use super::AdminParts;
use super::handlers::{Answer, Parts, context};
use super::model::DoneLine;
use super::refusal::{ApiError, Document};

/// `GET /v1/encryption/keys`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EncryptionKeys {
    /// The root keys that are in use or backed up.
    pub roots: Vec<RootLine>,
    /// The named keys, without those in Vault.
    pub keys: Vec<NamedKeyLine>,
}

/// A root key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RootLine {
    /// As in the key file.
    pub id: String,
    /// `current`, `previous` or `unused`.
    pub state: String,
    /// Whether the last backup has it.
    pub backed_up: bool,
}

/// A named key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NamedKeyLine {
    /// Its name.
    pub name: String,
    /// Its newest version.
    pub version: u64,
    /// When that was made.
    pub created_ms: u64,
}

/// `POST /v1/encryption/keys` and `/v1/encryption/keys/rotate`
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyName {
    /// A rotation without it rotates all keys.
    pub name: Option<String>,
}

/// `POST /v1/encryption/roots/backed-up` and `/v1/encryption/roots/forget`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RootIds {
    /// In the key file's order.
    pub roots: Vec<String>,
}

impl RootIds {
    fn parse(&self) -> Result<Vec<RootId>, ApiError> {
        let ids: Option<_> = self.roots.iter().map(|id| RootId::parse(id)).collect();
        ids.ok_or_else(|| ApiError::new(StatusCode::BAD_REQUEST, "a root key's id has 16 hex digits"))
    }
}

fn records<'a>(parts: &'a AdminParts, cx: &'a RequestContext) -> Records<'a> {
    Records {
        store: &parts.store,
        cx,
        clock: parts.clock.as_ref(),
        rng: parts.rng.as_ref(),
    }
}

fn done(done: impl Into<String>) -> Answer<DoneLine> {
    Ok(Json(DoneLine { done: done.into() }))
}

pub(super) async fn list(State(parts): Parts) -> Answer<EncryptionKeys> {
    let cx = context(&parts, "");
    let records = records(&parts, &cx);
    let (roots, keys) = tokio::try_join!(records.roots(), records.keys())?;
    let line = |id: &RootId, state: &str| RootLine {
        id: id.to_string(),
        state: state.to_owned(),
        backed_up: roots.backed_up.contains(id),
    };
    let state = |id: RootId| {
        if roots.current() == Some(id) {
            "current"
        } else {
            "previous"
        }
    };
    let used = roots.used.iter().map(|id| line(id, state(*id)));
    let unused = roots.backed_up.iter().filter(|id| !roots.used.contains(id));
    let keys = keys.into_iter().map(|(name, key)| NamedKeyLine {
        name,
        version: key.version,
        created_ms: key.created_ms,
    });
    Ok(Json(EncryptionKeys {
        roots: used.chain(unused.map(|id| line(id, "unused"))).collect(),
        keys: keys.collect(),
    }))
}

pub(super) async fn create(State(parts): Parts, Document(wanted): Document<KeyName>) -> Answer<DoneLine> {
    let name = wanted.name.unwrap_or_default();
    records(&parts, &context(&parts, "")).create(&name).await?;
    done(format!("clients can use the KMS key {name}"))
}

pub(super) async fn rotate(State(parts): Parts, Document(wanted): Document<KeyName>) -> Answer<DoneLine> {
    let cx = context(&parts, "");
    let count = records(&parts, &cx).rotate(wanted.name.as_deref()).await?;
    done(format!(
        "keys rotated: {count}; existing objects and key backups stay valid"
    ))
}

pub(super) async fn rotate_root(State(parts): Parts) -> Answer<DoneLine> {
    let id = records(&parts, &context(&parts, "")).rotate_root().await?;
    done(format!(
        "new objects use the root key {id}; existing objects still need the earlier ones"
    ))
}

pub(super) async fn note_backup(State(parts): Parts, Document(ids): Document<RootIds>) -> Answer<DoneLine> {
    records(&parts, &context(&parts, "")).note_backup(&ids.parse()?).await?;
    done("the key backup is recorded")
}

pub(super) async fn forget(State(parts): Parts, Document(ids): Document<RootIds>) -> Answer<DoneLine> {
    records(&parts, &context(&parts, ""))
        .forget_roots(&ids.parse()?)
        .await?;
    done("proxies no longer need these root keys to write")
}

/// For the status.
pub(super) async fn problems(parts: &AdminParts) -> Result<Vec<ProblemLine>, StoreError> {
    let cx = context(parts, "");
    let records = records(parts, &cx);
    let (roots, reported) = tokio::try_join!(records.roots(), records.problems())?;
    let line = |kind: &str, sentence| ProblemLine {
        kind: kind.to_owned(),
        sentence,
    };
    let backup = roots.without_backup().map(|id| {
        let sentence = format!("the root key {id} has no backup, and encrypted objects are lost without it: run `halo admin keys backup --to FILE`");
        line("keys_not_backed_up", sentence)
    });
    let reported = reported.into_iter().map(|sentence| line("keys_unavailable", sentence));
    Ok(reported.chain(backup).collect())
}
