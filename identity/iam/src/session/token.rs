//! Session tokens. A token holds the whole session, so the cluster stores nothing for it.
//!
//! ```text
//! token        = base64url( version = 1 | salt (16 random bytes) | AES-256-GCM( postcard(Claims) | postcard(ParentKey) ) )
//! key | secret = 32 | 30 bytes of BLAKE3, keyed by the cluster's session key, over version | salt | access key
//! ```
//! Each key encrypts once, so the nonce is zero. Tokens are encrypted because they appear in presigned URLs. The parent key is
//! present only if a role was assumed with an access key. Release 0.3 neither writes nor reads it.

use aes_gcm::aead::Aead;
use aes_gcm::{Aes256Gcm, KeyInit, Nonce};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use zeroize::Zeroizing;

use super::{ACCESS_KEY_PREFIX, Claims, Subject};

const VERSION: u8 = 1;
const HEAD_BYTES: usize = 17;
/// A form carries the token twice within 20 KiB, once of them in base64 again.
const CLAIMS_BYTES_MAX: usize = 4096;
const BASE32: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// The credentials of a new session.
pub struct Issued {
    /// The access key id.
    pub access_key: String,
    /// The secret key.
    pub secret: Zeroizing<String>,
    /// The session token.
    pub token: String,
    /// How much of a token's capacity is used.
    pub percent_used: usize,
}

pub(super) struct TokenKey(pub(super) Zeroizing<[u8; 32]>);

impl TokenKey {
    /// `None` if the claims are too large.
    pub(super) fn issue(&self, claims: &Claims, random: &[u8; 32]) -> Option<Issued> {
        let mut plain = postcard::to_vec(claims)
            .ok()
            .filter(|plain| plain.len() <= CLAIMS_BYTES_MAX)?;
        let percent_used = (100 * plain.len()).div_ceil(CLAIMS_BYTES_MAX);
        if let Some(parent) = &claims.session.parent_key {
            plain = postcard::serialize_with_flavor(parent, plain).ok()?;
        }
        let (salt, id) = random.split_at(HEAD_BYTES - 1);
        let id = id.iter().map(|byte| char::from(BASE32[usize::from(byte % 32)]));
        let access_key: String = ACCESS_KEY_PREFIX.chars().chain(id).collect();
        let head = [&[VERSION], salt].concat();
        let (cipher, secret) = self.derive(&head, &access_key);
        let encrypted = cipher.encrypt(&Nonce::from([0; 12]), &plain[..]).ok()?;
        Some(Issued {
            access_key,
            secret,
            token: URL_SAFE_NO_PAD.encode([head, encrypted].concat()),
            percent_used,
        })
    }

    /// The claims and the secret, if this cluster issued the token with this access key.
    pub(super) fn open(&self, access_key: &str, token: &str) -> Option<(Claims, Zeroizing<String>)> {
        let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (head, encrypted) = bytes
            .split_at_checked(HEAD_BYTES)
            .filter(|(head, _)| head[0] == VERSION)?;
        let (cipher, secret) = self.derive(head, access_key);
        let plain = cipher.decrypt(&Nonce::from([0; 12]), encrypted).ok()?;
        let (mut claims, rest): (Claims, _) = postcard::take_from_bytes(&plain).ok()?;
        claims.session.parent_key = match &claims.subject {
            Subject::Key(parent) => Some(parent.clone()),
            Subject::User { .. } => None,
            Subject::Role(_) if rest.is_empty() => None,
            Subject::Role(_) => Some(postcard::from_bytes(rest).ok()?),
        };
        Some((claims, secret))
    }

    fn derive(&self, head: &[u8], access_key: &str) -> (Aes256Gcm, Zeroizing<String>) {
        let mut hasher = blake3::Hasher::new_keyed(&self.0);
        let mut output = hasher.update(head).update(access_key.as_bytes()).finalize_xof();
        let (mut key, mut secret) = (Zeroizing::new([0; 32]), Zeroizing::new([0; 30]));
        output.fill(&mut *key);
        output.fill(&mut *secret);
        let secret = base64::engine::general_purpose::STANDARD.encode(&secret[..]);
        (Aes256Gcm::new(&(*key).into()), Zeroizing::new(secret))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::Session;

    #[test]
    fn sec_1_a_token_opens_only_unchanged_with_its_access_key_in_its_cluster() {
        let claims = Claims {
            subject: Subject::key("parent", "secret"),
            session: Session::default(),
        };
        let key = TokenKey([1; 32].into());
        let [issued, other] = [[2; 32], [3; 32]].map(|random| key.issue(&claims, &random).unwrap());
        let (id, token) = (&issued.access_key, &issued.token);
        assert_eq!(key.open(id, token).unwrap().1, issued.secret);
        assert_ne!(other.secret, issued.secret);
        assert!(key.open(&other.access_key, token).is_none());
        assert!(TokenKey([9; 32].into()).open(id, token).is_none());
        for at in 0..token.len() {
            let mut changed = token.clone();
            changed.replace_range(at..=at, if &token[at..=at] == "A" { "B" } else { "A" });
            assert!(key.open(id, &changed).is_none() && key.open(id, &token[..at]).is_none());
        }
    }
}
