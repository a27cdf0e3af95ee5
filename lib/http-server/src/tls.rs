//! TLS with a configured or generated certificate, which can be replaced without interrupting connections.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

/// Why there is no TLS.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("reading {path}")]
    Read {
        /// Which.
        path: PathBuf,
        /// Why not.
        #[source]
        source: std::io::Error,
    },
    /// The text is not a certificate chain and a key that belong together.
    #[error("the certificate or its key is not usable: {0}")]
    Unusable(String),
}

/// A certificate and its key.
#[derive(Clone)]
pub struct Tls(Arc<RwLock<Arc<Shown>>>);

/// What a connection shows.
struct Shown {
    config: Arc<ServerConfig>,
    chain: Vec<CertificateDer<'static>>,
}

impl Tls {
    /// A chain and key in PEM.
    ///
    /// # Errors
    /// [`TlsError::Unusable`].
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Ok(Self(Arc::new(RwLock::new(Arc::new(shown(chain, key)?)))))
    }

    /// A chain and key in PEM files. Blocks.
    ///
    /// # Errors
    /// [`TlsError::Read`], [`TlsError::Unusable`].
    pub fn from_files(chain: &Path, key: &Path) -> Result<Self, TlsError> {
        Self::from_pem(&read(chain)?, &read(key)?)
    }

    /// Makes a self-signed certificate for these names and addresses: chain and key in PEM.
    ///
    /// # Errors
    /// [`TlsError::Unusable`] for a name that no certificate can carry.
    pub fn generate(names: Vec<String>) -> Result<(String, String), TlsError> {
        let made = rcgen::generate_simple_self_signed(names).map_err(|cause| TlsError::Unusable(cause.to_string()))?;
        Ok((made.cert.pem(), made.signing_key.serialize_pem()))
    }

    /// Connections that begin from now on show what `fresh` has.
    pub fn replace(&self, fresh: &Self) {
        let fresh = fresh.shown();
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = fresh;
    }

    /// The certificate, and those between it and its authority.
    #[must_use]
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.shown().chain.clone()
    }

    /// For the next connection.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.shown().config))
    }

    fn shown(&self) -> Arc<Shown> {
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    std::fs::read(path).map_err(|source| TlsError::Read {
        path: path.to_owned(),
        source,
    })
}

fn shown(chain: &[u8], key: &[u8]) -> Result<Shown, TlsError> {
    let unusable = |cause: &dyn std::fmt::Display| TlsError::Unusable(cause.to_string());
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&text::pem(chain))
        .collect::<Result<_, _>>()
        .map_err(|cause| unusable(&cause))?;
    let key = PrivateKeyDer::from_pem_slice(&text::pem(key)).map_err(|cause| unusable(&cause))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|cause| unusable(&cause))?.with_no_client_auth();
    let built = builder.with_single_cert(chain.clone(), key);
    let mut config = built.map_err(|cause| match cause {
        rustls::Error::InconsistentKeys(_) => unusable(&"the key belongs to another certificate"),
        cause => unusable(&cause),
    })?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    let config = Arc::new(config);
    Ok(Shown { config, chain })
}
