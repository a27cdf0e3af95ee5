//! The credentials that are generated once per cluster: the secrets of its processes, and those of its first administrator.

use clock::Rng;
use halo_cli::secret::Secret;
use serde::{Deserialize, Serialize};

/// Bytes of the cluster secret, the at-rest key and the admin token.
const SECRET_BYTES: usize = 32;
/// The project of the first access key.
const PROJECT: &str = "default";

/// The first S3 access key and the administrator's password.
#[derive(Clone, Serialize, Deserialize)]
pub struct Credentials {
    /// The project it acts for.
    pub project: String,
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
    /// The password of the user `admin`; empty in a folder from before there were users.
    #[serde(default)]
    pub admin_password: String,
    /// See [`identity::Seed::salt`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salt: Option<String>,
}

impl Credentials {
    /// Draws an access key and secret of the lengths AWS uses (20 and 40 characters), which some clients check.
    #[must_use]
    pub fn draw(rng: &dyn Rng) -> Self {
        let access = Secret::draw(rng, 8);
        Self {
            project: PROJECT.to_owned(),
            access_key: format!("HALO{}", access.reveal().to_uppercase()),
            secret_key: Secret::draw(rng, 20).reveal().to_owned(),
            admin_password: Secret::draw(rng, 12).reveal().to_owned(),
            salt: None,
        }
    }

    /// Reads the JSON of a credentials file.
    ///
    /// # Errors
    /// What is wrong, without the value, which may be a password that lacks its quotes.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        serde_json::from_slice(json).map_err(|error| match error.to_string() {
            text if text.starts_with("invalid type") => {
                format!("the value in line {} has the wrong type", error.line())
            }
            text => text,
        })
    }

    #[cfg(test)]
    pub fn sample() -> Self {
        Self {
            project: PROJECT.into(),
            access_key: "HALOKEY".into(),
            secret_key: "s3cret".into(),
            admin_password: "pass".into(),
            salt: None,
        }
    }
}

/// Draws a secret that processes share.
#[must_use]
pub fn draw_secret(rng: &dyn Rng) -> Secret {
    Secret::draw(rng, SECRET_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_without_quotes_is_not_repeated() {
        let error = Credentials::parse(b"{\n\"admin_password\": 12345678}").err();
        assert_eq!(error.as_deref(), Some("the value in line 2 has the wrong type"));
    }
}
