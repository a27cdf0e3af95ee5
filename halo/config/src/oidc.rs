//! The `[[proxy.oidc_issuers]]` sections.

use anyhow::anyhow;
use iam_api::{IssuerOptions, Sts};
use serde::{Deserialize, Serialize};

use crate::{FilePath, ProxySection};

/// See [`IssuerOptions`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IssuerSection {
    pub url: String,
    pub ca_file: Option<FilePath>,
    pub jwks_url: Option<String>,
    pub token_file: Option<FilePath>,
}

impl ProxySection {
    /// Checks the issuers and reads their CAs.
    pub fn sts(&self) -> anyhow::Result<Sts> {
        let issuers = self.oidc_issuers.iter().map(|issuer| IssuerOptions {
            url: issuer.url.clone(),
            ca_file: issuer.ca_file.as_ref().map(|path| path.to_path_buf()),
            jwks_url: issuer.jwks_url.clone(),
            token_file: issuer.token_file.as_ref().map(|path| path.to_path_buf()),
        });
        Sts::new(&issuers.collect::<Vec<_>>()).map_err(|why| anyhow!("proxy.oidc_issuers: {why}"))
    }
}
