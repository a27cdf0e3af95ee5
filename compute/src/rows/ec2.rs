//! The attributes of a server that only the EC2 API sets and shows.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use uuid::Uuid;

/// A server's settings that Nova has no field for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ec2Settings {
    /// They are not metadata, because the guest can read that.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// The server cannot be deleted through any API.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_protected: bool,
    /// The token of the request that created it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<ClientToken>,
    /// The image of that request. A server with a root volume has none of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<Uuid>,
}

impl Ec2Settings {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Makes a request safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientToken {
    /// As the client sent it.
    pub text: String,
    /// A digest of the request's parameters.
    pub digest: String,
}

impl ClientToken {
    /// The id of one of the request's resources. Stored rows depend on this formula, so it never changes.
    #[must_use]
    pub fn id(&self, kind: &str, project: &str, index: usize) -> Uuid {
        let hash = Sha256::digest(format!("client-token/{kind}/{project}/{index}/{}", self.text));
        uuid::Builder::from_random_bytes(std::array::from_fn(|at| hash[at])).into_uuid()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_gives_the_same_id_in_every_release() {
        let token = ClientToken {
            text: "t".into(),
            digest: String::new(),
        };
        assert_eq!(
            token.id("server", "p", 1).to_string(),
            "80eef02f-0e2d-4e84-a5ef-e37bef07f63e"
        );
    }
}
