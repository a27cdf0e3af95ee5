//! An issuer's signing keys (RFC 7517), and the verification of a signature with them.

use aws_lc_rs::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;

use super::jwt::{Algorithm, Jwt, decode};

/// How many keys are tried for a token that names none.
const CANDIDATES_MAX: usize = 8;

#[derive(Deserialize)]
pub(super) struct KeySet {
    keys: Vec<Key>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Key {
    kid: Option<String>,
    kty: String,
    alg: Option<Algorithm>,
    #[serde(rename = "use")]
    usage: Option<String>,
    n: String,
    e: String,
    crv: String,
    x: String,
    y: String,
}

impl KeySet {
    pub(super) fn verifies(&self, token: &Jwt<'_>) -> bool {
        let header = &token.header;
        let candidates = self.keys.iter().filter(|key| {
            (header.kid.is_none() || key.kid == header.kid)
                && key.alg.is_none_or(|algorithm| algorithm == header.alg)
                && key.usage.as_deref().is_none_or(|usage| usage == "sig")
        });
        candidates.take(CANDIDATES_MAX).any(|key| key.verify(token).is_some())
    }
}

impl Key {
    fn verify(&self, token: &Jwt<'_>) -> Option<()> {
        let rsa = |parameters| {
            let (n, e) = (integer(&self.n)?, integer(&self.e)?);
            let key = RsaPublicKeyComponents { n, e };
            key.verify(parameters, token.signed, &token.signature).ok()
        };
        let ecdsa = |curve: &'static signature::EcdsaVerificationAlgorithm| {
            let uncompressed_point = [vec![4], decode(&self.x)?, decode(&self.y)?].concat();
            let key = UnparsedPublicKey::new(curve, uncompressed_point);
            key.verify(token.signed, &token.signature).ok()
        };
        match (token.header.alg, self.kty.as_str(), self.crv.as_str()) {
            (Algorithm::RS256, "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            (Algorithm::RS384, "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            (Algorithm::RS512, "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            (Algorithm::ES256, "EC", "P-256") => ecdsa(&signature::ECDSA_P256_SHA256_FIXED),
            (Algorithm::ES384, "EC", "P-384") => ecdsa(&signature::ECDSA_P384_SHA384_FIXED),
            (Algorithm::ES512, "EC", "P-521") => ecdsa(&signature::ECDSA_P521_SHA512_FIXED),
            _ => None,
        }
    }
}

/// Some issuers write a leading zero, which the verifier rejects.
fn integer(text: &str) -> Option<Vec<u8>> {
    Some(decode(text)?.into_iter().skip_while(|byte| *byte == 0).collect())
}
