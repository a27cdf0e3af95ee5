//! Adding a host with a one-time token.
//!
//! ```text
//! token    "halo-host-1." base64url(JSON of Token)
//! POST /agent/v1/join    Request -> 204, or 401 for an unknown, used or expired token
//! ```
//! The token holds the CA, so even the first connection is verified. The host generates its key and sends only the hash.
//! The same request succeeds again, so a host that saves its key first can retry after a lost response or a crash.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

/// Where [`Request`] goes, without an `Authorization` header.
pub const PATH: &str = "/agent/v1/join";
/// The largest body of a [`Request`] in bytes.
pub const REQUEST_BYTES_MAX: usize = 1024;
/// The longest token in bytes.
pub const TOKEN_BYTES_MAX: usize = 64 * 1024;
/// The most URLs in a token: `compute` in `agent.toml` takes no more.
pub const URLS_MAX: usize = 16;

const PREFIX: &str = "halo-host-1.";

/// Everything that a new host needs for its `agent.toml`. The agent checks the values as it checks that file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The cluster's id.
    pub cluster: String,
    /// The host's name.
    pub host: String,
    /// URLs of compute processes. Any of them accepts the request.
    pub compute: Vec<String>,
    /// The CAs to trust, as PEM. None for plain HTTP, or if the host's system CAs apply.
    pub ca: Option<String>,
    /// Authorizes one key for this host.
    pub secret: String,
}

impl Token {
    /// The token as one word that needs no quoting in a shell.
    #[must_use]
    pub fn encode(&self) -> String {
        let json = serde_json::to_vec(self).expect("strings have a JSON form");
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(json))
    }

    /// Reads a token, ignoring white space, which terminals add to long lines.
    ///
    /// # Errors
    /// With advice that does not quote the text.
    pub fn decode(text: &str) -> Result<Self, &'static str> {
        let word: String = text.split_whitespace().collect();
        let encoded = word.strip_prefix(PREFIX).filter(|_| word.len() <= TOKEN_BYTES_MAX);
        let encoded = encoded.ok_or("this is not a host token; create one with: halo admin compute add NAME")?;
        let json = URL_SAFE_NO_PAD.decode(encoded).ok();
        json.and_then(|json| serde_json::from_slice(&json).ok())
            .ok_or("the token is incomplete or damaged; copy it again")
    }
}

/// Registers a host's key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// [`Token::host`].
    pub host: String,
    /// [`Token::secret`].
    pub secret: String,
    /// SHA-256 of the key's 64 characters, in hexadecimal.
    pub key_sha256: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_survives_line_breaks_but_not_truncation() {
        let token = Token {
            cluster: "c".into(),
            host: "h".into(),
            compute: vec!["https://192.0.2.1:8774".into()],
            ca: Some("-----BEGIN\n???>>>\n".into()),
            secret: "s".into(),
        };
        let text = token.encode();
        assert!(text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)));
        let (first, second) = text.split_at(40);
        assert!(Token::decode(&format!(" {first}\r\n{second}\n")) == Ok(token));
        assert!((0..text.len()).all(|length| Token::decode(&text[..length]).is_err()));
    }
}
