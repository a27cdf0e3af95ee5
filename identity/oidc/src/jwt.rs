//! Parses web identity tokens (RFC 7519). Keys and URLs in a token's header are never used.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::Error;

const TOKEN_BYTES_MAX: usize = 20_000;
const SUBJECT_BYTES_MAX: usize = 255;
/// How far the issuer's clock may be ahead.
const SKEW_S: f64 = 60.0;
const TAGS: &str = "https://aws.amazon.com/tags";

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
pub(super) enum Algorithm {
    RS256,
    RS384,
    RS512,
    ES256,
    ES384,
    ES512,
    #[serde(other)]
    Unsupported,
}

#[derive(Deserialize)]
pub(super) struct Header {
    pub(super) alg: Algorithm,
    pub(super) kid: Option<String>,
    crit: Option<IgnoredAny>,
}

/// A token whose signature has not been verified.
pub(super) struct Jwt<'a> {
    pub(super) header: Header,
    pub(super) claims: WebClaims,
    pub(super) signed: &'a [u8],
    pub(super) signature: Vec<u8>,
}

/// The claims of a token.
#[derive(Deserialize)]
#[expect(missing_docs, reason = "the names are those of the standard")]
pub struct WebClaims {
    pub iss: String,
    pub sub: String,
    #[serde(deserialize_with = "one_or_many")]
    pub aud: Vec<String>,
    pub azp: Option<String>,
    #[serde(default, deserialize_with = "one_or_many")]
    pub amr: Vec<String>,
    pub email: Option<String>,
    #[serde(rename = "https://aws.amazon.com/source_identity")]
    pub source_identity: Option<String>,
    exp: f64,
    nbf: Option<f64>,
    iat: Option<f64>,
    /// These and all others.
    #[serde(skip)]
    pub all: Value,
}

impl<'a> Jwt<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, Error> {
        // Clients send the token file as it is, with its final newline.
        let text = text.trim_ascii();
        if text.len() > TOKEN_BYTES_MAX {
            return Err(Error::Invalid(
                "The token has more than 20,000 bytes. Its issuer should send fewer groups or claims.",
            ));
        }
        let token = Self::split(text);
        let token = token.filter(|token| (1..=SUBJECT_BYTES_MAX).contains(&token.claims.sub.len()));
        let token = token.ok_or(Error::Invalid(
            "The token is not a JWT with valid iss, sub, aud and exp claims.",
        ))?;
        if token.header.alg == Algorithm::Unsupported || token.header.crit.is_some() {
            return Err(Error::Invalid(
                "The token must be signed with RS256, RS384, RS512, ES256, ES384 or ES512, without critical extensions.",
            ));
        }
        Ok(token)
    }

    fn split(text: &'a str) -> Option<Self> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        Some(Self {
            header: json(header)?,
            claims: WebClaims {
                all: json(claims)?,
                ..json(claims)?
            },
            signed: signed.as_bytes(),
            signature: decode(signature)?,
        })
    }
}

impl WebClaims {
    /// A claim by its name, or else by a path with dots.
    pub fn find(&self, name: &str) -> Option<&Value> {
        self.all
            .get(name)
            .or_else(|| name.split('.').try_fold(&self.all, |parent, step| parent.get(step)))
    }

    /// A claim's value or list of values, as text.
    pub fn values(&self, name: &str) -> Vec<String> {
        let items = self
            .find(name)
            .into_iter()
            .flat_map(|claim| claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice));
        let text = |item: &Value| match item {
            Value::String(text) => Some(text.clone()),
            Value::Bool(_) | Value::Number(_) => Some(item.to_string()),
            _ => None,
        };
        items.filter_map(text).collect()
    }

    /// When it was issued.
    pub fn issued_ms(&self) -> Option<u64> {
        self.iat.map(|seconds| (seconds * 1000.0) as u64)
    }

    pub(super) fn check_time(&self, now_ms: u64) -> Result<(), Error> {
        let now = now_ms as f64 / 1000.0;
        if self.exp <= now {
            return Err(Error::Expired);
        }
        if self.nbf.into_iter().chain(self.iat).any(|start| start > now + SKEW_S) {
            return Err(Error::Invalid("The token is not valid yet. Check the issuer's clock."));
        }
        Ok(())
    }

    /// The client that the token is for, if it is one of these. As on AWS, `azp` replaces `aud`.
    pub fn audience(&self, client_ids: &[String]) -> Option<&str> {
        let named = self.azp.as_ref().map_or(&self.aud[..], std::slice::from_ref);
        named.iter().find(|id| client_ids.contains(id)).map(String::as_str)
    }

    /// The session tags, in AWS's nested or flattened form. `None` if they are malformed.
    pub fn tags(&self) -> Option<Vec<(String, String)>> {
        let nested = match self.all.get(TAGS) {
            Some(claim) => Some(claim.get("principal_tags")?.as_object()?),
            None => None,
        };
        let nested = nested.into_iter().flatten().map(|(key, value)| (key.as_str(), value));
        let flattened = self
            .all
            .as_object()?
            .iter()
            .filter_map(|(name, value)| Some((name.strip_prefix(TAGS)?.strip_prefix("/principal_tags/")?, value)));
        let tags = nested.chain(flattened).map(|(key, values)| {
            let [value]: [String; 1] = one_or_many(values).ok()?.try_into().ok()?;
            Some((key.to_owned(), value))
        });
        tags.collect()
    }

    /// As [`Self::tags`].
    pub fn transitive_keys(&self) -> Option<Vec<String>> {
        let nested = self.all.get(TAGS).and_then(|claim| claim.get("transitive_tag_keys"));
        let keys = nested.or_else(|| self.all.get(format!("{TAGS}/transitive_tag_keys")));
        keys.map_or(Some(Vec::new()), |keys| one_or_many(keys).ok())
    }
}

/// Who claims to have issued a token.
pub fn unverified_issuer(token: &str) -> Result<String, Error> {
    Ok(Jwt::parse(token)?.claims.iss)
}

pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

fn json<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&decode(part)?).ok()
}

fn one_or_many<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Values {
        One(String),
        Many(Vec<String>),
    }
    Ok(match Values::deserialize(deserializer)? {
        Values::One(value) => vec![value],
        Values::Many(values) => values,
    })
}

/// For the fuzzer: a token, or its parts before they were encoded, one a line.
pub fn fuzz(bytes: &[u8]) -> String {
    let parts: Vec<_> = bytes
        .split(|byte| *byte == b'\n')
        .map(|part| URL_SAFE_NO_PAD.encode(part))
        .collect();
    let outcome = |token: &str| match Jwt::parse(token) {
        Ok(Jwt { claims, .. }) => format!(
            "{:?} {:?} {:?} {}",
            claims.check_time(claims.issued_ms().unwrap_or(0)),
            claims.tags().map(|tags| tags.len()),
            claims.transitive_keys().map(|keys| keys.len()),
            claims.values("realm.roles").len()
        ),
        Err(error) => error.to_string(),
    };
    [outcome(&String::from_utf8_lossy(bytes)), outcome(&parts.join("."))].join(" ")
}
