//! Single-use tokens for joining an existing cluster.
//!
//! ```text
//! record of the system shard: table "join-tokens", key = SHA-256 of the token in hex, value = JSON of `TokenRecord`
//! ```
//! The token is shown once and never stored. It does not replace the cluster's secret, with which every process authenticates
//! on every connection (SEC-1). It ensures that a node joins once, deliberately, and with a unique node id.
//!
//! Knows: records. Must not know: how a node starts.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use client::{MetadataPlane, NODES_TABLE, NodeRecord};
use clock::{Rng, WallClock, milliseconds};
use halo_cli::secret::Secret;
use ids::{NodeId, RequestId, ShardId};
use metadata::command::{Command, RecordCondition};
use metadata::model::Record;
use metadata::query::{Found, Query};
use metadata::reply::{Done, Refusal};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The table of tokens.
const TOKENS_TABLE: &str = "join-tokens";
/// The version of a token's record.
const TOKEN_FORMAT: u32 = 1;
/// Bytes of a token.
const TOKEN_BYTES: usize = 24;
/// How long the system shard may take.
const ANSWER_MAX: Duration = Duration::from_secs(15);

/// What is kept of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct TokenRecord {
    version: u32,
    /// It is refused after this, in milliseconds since the Unix epoch.
    expires_ms: u64,
    /// The node that used it.
    used_by: Option<u64>,
}

/// What a node that is on record is to the cluster.
enum Membership {
    Member,
    /// For good.
    Removed,
}

/// A token that admits nobody; another one would.
#[derive(Debug)]
pub struct BadToken(String);

impl fmt::Display for BadToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for BadToken {}

/// Makes tokens, and takes them back.
pub struct JoinTokens {
    /// The system shard.
    pub metadata: Arc<dyn MetadataPlane>,
    /// The time.
    pub clock: Arc<dyn WallClock>,
    /// Tokens and request ids.
    pub rng: Arc<dyn Rng>,
}

impl JoinTokens {
    /// Makes a token.
    ///
    /// # Errors
    /// When the system shard does not answer.
    pub async fn issue(&self, valid: Duration) -> anyhow::Result<Secret> {
        let token = Secret::draw(self.rng.as_ref(), TOKEN_BYTES);
        let valid_ms = milliseconds(valid);
        let record = TokenRecord {
            version: TOKEN_FORMAT,
            expires_ms: self.metadata.time_ms(ShardId::SYSTEM).await?.saturating_add(valid_ms),
            used_by: None,
        };
        let key = key_of(token.reveal());
        if !self.put(&key, &record, RecordCondition::Absent).await? {
            bail!("the same token was generated twice: this computer's random number generator is broken");
        }
        Ok(token)
    }

    /// Takes a token for `node`; false when it needs none, because it `is_back`: this very machine has been the node before,
    /// and is a member.
    ///
    /// # Errors
    /// [`BadToken`] when the token is wrong, used or too old; a [`PlaneError`] when the cluster does not answer; else a
    /// sentence that says why the node id cannot be used.
    ///
    /// [`PlaneError`]: client::PlaneError
    pub async fn join(&self, token: &str, node: NodeId, is_back: bool) -> anyhow::Result<bool> {
        match self.member(node).await? {
            None => {}
            Some(Membership::Removed) => bail!(
                "node {node} was removed from this cluster, and its id cannot be reused: give this node an unused id \
                 and empty folders"
            ),
            Some(Membership::Member) if is_back => return Ok(false),
            Some(Membership::Member) => bail!(
                "node {node} is a member of this cluster already: give this node an unused id; an existing member or \
                 its replacement starts without a token"
            ),
        }
        // People copy more than the digits.
        let key = key_of(token.trim_matches(|c: char| !c.is_ascii_hexdigit()));
        let Some(found) = self.record(TOKENS_TABLE, &key).await? else {
            let why =
                "the token does not belong to this cluster: create one with `halo admin node add` and copy all of it";
            bail!(BadToken(why.to_owned()));
        };
        let record: TokenRecord = serde_json::from_slice(&found.value)?;
        let now_ms = self.metadata.time_ms(ShardId::SYSTEM).await?;
        refuse(&record, node, now_ms).map_err(|why| BadToken(why.to_string()))?;
        let used = TokenRecord {
            used_by: Some(node.0),
            ..record
        };
        if !self.put(&key, &used, RecordCondition::Version(found.version)).await? {
            bail!("the token was used by another node just now: create one for each node with `halo admin node add`");
        }
        Ok(true)
    }

    /// Whether the cluster has the node on record as one of its own.
    ///
    /// # Errors
    /// When the system shard does not answer.
    pub async fn has_member(&self, node: NodeId) -> anyhow::Result<bool> {
        Ok(matches!(self.member(node).await?, Some(Membership::Member)))
    }

    async fn member(&self, node: NodeId) -> anyhow::Result<Option<Membership>> {
        let found = self.record(NODES_TABLE, &node.to_string()).await?;
        Ok(
            found.map(|found| match serde_json::from_slice::<NodeRecord>(&found.value) {
                Ok(record) if record.removed => Membership::Removed,
                _ => Membership::Member,
            }),
        )
    }

    async fn record(&self, table: &str, key: &str) -> anyhow::Result<Option<Record>> {
        let query = Query::GetRecord {
            table: table.to_owned(),
            key: key.to_owned(),
        };
        match self.metadata.query(ShardId::SYSTEM, query, ANSWER_MAX).await?? {
            Found::Record(record) => Ok(record),
            _ => bail!("unexpected response type from the system shard"),
        }
    }

    /// Writes a token's record; false when it stands otherwise than expected.
    async fn put(&self, key: &str, record: &TokenRecord, expect: RecordCondition) -> anyhow::Result<bool> {
        let command = Command::PutRecord {
            table: TOKENS_TABLE.to_owned(),
            key: key.to_owned(),
            expect,
            value: Bytes::from(serde_json::to_vec(record)?),
        };
        let made_ms = self.metadata.date_ms(ShardId::SYSTEM, self.clock.now_ms());
        let request = RequestId::new(made_ms, self.rng.u128());
        match self
            .metadata
            .propose(ShardId::SYSTEM, request, command, ANSWER_MAX)
            .await?
        {
            Ok(Done::Record { .. }) => Ok(true),
            Err(Refusal::RecordConflict { .. }) => Ok(false),
            Ok(_) => bail!("unexpected response type from the system shard"),
            Err(refusal) => bail!("{refusal}"),
        }
    }
}

fn key_of(token: &str) -> String {
    hex::encode(Sha256::digest(token.as_bytes()))
}

/// Why a token cannot be used by a node. A start that was cut short after it took the token may be repeated. Plain function.
fn refuse(record: &TokenRecord, by: NodeId, now_ms: u64) -> anyhow::Result<()> {
    if let Some(node) = record.used_by.filter(|node| *node != by.0) {
        bail!("the token was used by node {node} and works only once: create another with `halo admin node add`");
    }
    if now_ms > record.expires_ms {
        bail!("the token has expired: create another with `halo admin node add`");
    }
    if record.version != TOKEN_FORMAT {
        bail!("the token was created by a newer release: create another with `halo admin node add`");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn made(used_by: Option<u64>) -> TokenRecord {
        TokenRecord {
            version: TOKEN_FORMAT,
            expires_ms: 1_000,
            used_by,
        }
    }

    #[test]
    fn a_token_works_once_and_for_a_while() {
        let by = NodeId(9);
        assert!(refuse(&made(None), by, 1_000).is_ok());
        assert!(refuse(&made(Some(9)), by, 1_000).is_ok(), "the same node once more");
        let said = |record, now_ms| refuse(&record, by, now_ms).expect_err("refused").to_string();
        assert!(said(made(Some(4)), 0).contains("used by node 4"));
        assert!(said(made(None), 1_001).contains("has expired"));
        assert!(
            said(
                TokenRecord {
                    version: 2,
                    ..made(None)
                },
                0
            )
            .contains("newer release")
        );
    }

    #[test]
    fn what_is_kept_does_not_open_anything() {
        assert_ne!(key_of("token"), "token");
        assert_eq!(key_of("token").len(), 64);
    }
}
