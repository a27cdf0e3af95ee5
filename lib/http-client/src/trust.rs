//! The CAs that a server's certificate is checked against.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio_rustls::TlsConnector;

use crate::Socket;

/// The system's CAs are hundreds of files, and container sync asks for them once for each container.
const SYSTEM_KEPT: Duration = Duration::from_secs(60);

/// Trusted CAs. Cheap to clone.
#[derive(Clone)]
pub struct Trust(TlsConnector);

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trust")
    }
}

/// Why there is no CA to trust.
#[derive(Debug, thiserror::Error)]
pub enum TrustError {
    /// The file cannot be read.
    #[error("cannot read certificates from {}: {}", .0.display(), .1)]
    Unreadable(PathBuf, io::Error),
    /// The file has no certificate.
    #[error("no CA certificate was found: the CA file must be in PEM format")]
    Empty,
    /// The system has none.
    #[error(
        "no CA certificate was found on this computer: install ca-certificates, and correct or unset SSL_CERT_FILE and SSL_CERT_DIR"
    )]
    NoneInstalled,
}

impl Trust {
    /// The CAs of a PEM file, or else the system's. Blocks.
    ///
    /// # Errors
    /// [`TrustError`].
    pub fn load(ca_file: Option<&Path>) -> Result<Self, TrustError> {
        let Some(path) = ca_file else {
            return Self::of_system().ok_or(TrustError::NoneInstalled);
        };
        let unreadable = |error| TrustError::Unreadable(path.to_owned(), error);
        Self::from_pem(&std::fs::read(path).map_err(unreadable)?).map_err(|empty| unreadable(io::Error::other(empty)))
    }

    /// The CAs in a PEM text.
    ///
    /// # Errors
    /// When it has none.
    pub fn from_pem(pem: &[u8]) -> Result<Self, TrustError> {
        Self::of(CertificateDer::pem_slice_iter(&text::pem(pem)).flatten().collect()).ok_or(TrustError::Empty)
    }

    fn of_system() -> Option<Self> {
        static LOADED: Mutex<Option<(Instant, Trust)>> = Mutex::new(None);
        let mut loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
        if loaded.as_ref().is_none_or(|(at, _)| at.elapsed() > SYSTEM_KEPT) {
            *loaded = Self::of(rustls_native_certs::load_native_certs().certs).map(|trust| (Instant::now(), trust));
        }
        loaded.as_ref().map(|(_, trust)| trust.clone())
    }

    fn of(certificates: Vec<CertificateDer<'static>>) -> Option<Self> {
        let mut roots = RootCertStore::empty();
        let (added, _) = roots.add_parsable_certificates(certificates);
        let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        (added > 0).then(|| Self(Arc::new(config).into()))
    }

    /// Starts TLS with a server whose certificate must name `host`, a name or an IP address without brackets.
    ///
    /// # Errors
    /// When the handshake fails.
    pub async fn secure(&self, host: &str, socket: impl Socket + 'static) -> io::Result<Box<dyn Socket>> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Ok(Box::new(self.0.connect(name, socket).await?))
    }
}
