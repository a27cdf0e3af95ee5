//! One-time tokens of console URLs. They are stored, so any compute process can redeem one, and only one process can.
//!
//! ```text
//! token         SERVER_ID.SECRET    the secret is 32 random bytes in hex; ".serial" follows for the serial port
//! vnc/SERVER    a row: { tokens: [{ sha256, expires_ms }] }; deleted with its last token or with the server
//! ```

use compute_protocol::vnc::Device;
use ledger::retry;
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use store::RecordCondition;
use subtle::ConstantTimeEq;
use uuid::Uuid;

use crate::entry::Entry;
use crate::rows::names;
use crate::servers::no_such;
use crate::service::Compute;

const SERIAL: &str = ".serial";
const VALID_MS: u64 = 600_000;
/// Unused tokens of one server. One more revokes the oldest.
pub(super) const TOKENS_MAX: usize = 16;

#[derive(Default, Serialize, Deserialize)]
struct TokensRow {
    tokens: Vec<Token>,
}

#[derive(Serialize, Deserialize)]
struct Token {
    sha256: String,
    expires_ms: u64,
}

pub(crate) fn record_name(server: Uuid) -> Vec<u8> {
    format!("vnc/{server}").into_bytes()
}

pub(super) fn device(token: &str) -> Device {
    if token.ends_with(SERIAL) {
        Device::Serial
    } else {
        Device::Screen
    }
}

fn invalid() -> Refusal {
    Refusal::Unusable("This console URL has expired or was already used. Request a new one.")
}

impl Compute {
    pub(super) async fn issue_token(&self, server: Uuid, device: Device) -> Result<String, Refusal> {
        let mut secret = [0; 32];
        self.ledger.rng.fill(&mut secret);
        let suffix = if device == Device::Serial { SERIAL } else { "" };
        let token = format!("{server}.{}{suffix}", hex::encode(secret));
        retry(|| async {
            let stored = self.server(server).await?.ok_or_else(|| no_such(server))?;
            let (expect, mut row) = self.valid_tokens(server).await?;
            row.tokens.truncate(TOKENS_MAX - 1);
            let (sha256, expires_ms) = (hex::encode(Sha256::digest(&token)), self.ledger.now_ms() + VALID_MS);
            row.tokens.insert(0, Token { sha256, expires_ms });
            let mut entry = Entry::default();
            // Nothing would remove the record of a server that was deleted meanwhile.
            entry.check(names::server(server), stored.unchanged());
            entry.put(record_name(server), expect, &row);
            Ok(self.committed(entry).await?.then(|| token.clone()))
        })
        .await
    }

    /// Uses up a token, and returns its server's id.
    pub(super) async fn redeem_token(&self, token: &str) -> Result<Uuid, Refusal> {
        let server = token.split_once('.').and_then(|(id, _)| id.parse().ok());
        let (server, sha256) = (server.ok_or_else(invalid)?, hex::encode(Sha256::digest(token)));
        let is_same = |token: &Token| token.sha256.as_bytes().ct_eq(sha256.as_bytes()).into();
        retry(|| async {
            let (expect, mut row) = self.valid_tokens(server).await?;
            let index = row.tokens.iter().position(is_same).ok_or_else(invalid)?;
            row.tokens.remove(index);
            let mut entry = Entry::default();
            if row.tokens.is_empty() {
                entry.remove(record_name(server), expect);
            } else {
                entry.put(record_name(server), expect, &row);
            }
            Ok(self.committed(entry).await?.then_some(server))
        })
        .await
    }

    async fn valid_tokens(&self, server: Uuid) -> Result<(RecordCondition, TokensRow), Refusal> {
        let Some(mut stored) = self.ledger.get::<TokensRow>(&record_name(server)).await? else {
            return Ok((RecordCondition::Absent, TokensRow::default()));
        };
        let now_ms = self.ledger.now_ms();
        stored.row.tokens.retain(|token| now_ms < token.expires_ms);
        Ok((stored.unchanged(), stored.row))
    }
}
