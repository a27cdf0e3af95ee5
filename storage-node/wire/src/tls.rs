//! Mutual TLS between nodes, with the cluster's own CA (SEC-1).
//!
//! A certificate names its holder: `node-7.halo.internal` for storage node 7, `proxy.halo.internal` for processes without
//! storage (see [`Role::certificate_name`]). Host names and addresses are not checked, so nodes may move.
//!
//! Certificates expire, so [`Tls::replace`] installs new ones. Later connections use them, both incoming and outgoing.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::credentials::{CredentialError, Role};
use super::socket::Socket;

/// What one process proves itself with, and checks others by.
pub struct Tls(RwLock<Arc<Material>>);

/// What was made of one set of files.
struct Material {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
    chain: Vec<CertificateDer<'static>>,
    /// How a node judges those who call it.
    callers: Arc<dyn ClientCertVerifier>,
    /// How a process judges the nodes that it calls.
    services: Arc<WebPkiServerVerifier>,
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Tls")
    }
}

impl Tls {
    /// Reads PEM texts: the cluster's CA, this process's certificate chain, its private key.
    ///
    /// # Errors
    /// [`CredentialError::BadTls`].
    pub fn from_pem(ca: &[u8], certificate: &[u8], key: &[u8]) -> Result<Self, CredentialError> {
        let bad = |what: &str, why: &dyn std::fmt::Display| CredentialError::BadTls(format!("{what}: {why}"));
        let mut roots = RootCertStore::empty();
        for root in CertificateDer::pem_slice_iter(&text::pem(ca)) {
            let root = root.map_err(|e| bad("the CA certificate", &e))?;
            roots.add(root).map_err(|e| bad("the CA certificate", &e))?;
        }
        let roots = Arc::new(roots);
        let chain = CertificateDer::pem_slice_iter(&text::pem(certificate)).collect::<Result<Vec<_>, _>>();
        let chain = chain.map_err(|e| bad("this process's certificate", &e))?;
        let key = PrivateKeyDer::from_pem_slice(&text::pem(key)).map_err(|e| bad("the private key", &e))?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let callers = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
            .build()
            .map_err(|e| bad("the CA certificate", &e))?;
        let services = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider))
            .build()
            .map_err(|e| bad("the CA certificate", &e))?;
        let unfit = |e: rustls::Error| match e {
            rustls::Error::InconsistentKeys(_) => bad("certificate and key", &"the key belongs to another certificate"),
            e => bad("certificate and key", &e),
        };
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(|e| bad("TLS 1.3", &e))?
            .with_client_cert_verifier(Arc::clone(&callers))
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(unfit)?;
        let client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(|e| bad("TLS 1.3", &e))?
            .with_webpki_verifier(Arc::clone(&services))
            .with_client_auth_cert(chain.clone(), key)
            .map_err(unfit)?;
        Ok(Self(RwLock::new(Arc::new(Material {
            connector: TlsConnector::from(Arc::new(client)),
            acceptor: TlsAcceptor::from(Arc::new(server)),
            chain,
            callers,
            services,
        }))))
    }

    /// Connections that begin from now on use what `fresh` was made of.
    pub fn replace(&self, fresh: &Self) {
        let fresh = fresh.material();
        *self.0.write() = fresh;
    }

    /// This process's certificate, and those between it and the CA.
    #[must_use]
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.material().chain.clone()
    }

    /// Whether the other processes believe that the certificate's holder is `role`: judged as they do, with the same CA, at
    /// the time `now` since the Unix epoch.
    ///
    /// # Errors
    /// [`CredentialError::Disbelieved`].
    pub fn check(&self, role: Role, now: Duration) -> Result<(), CredentialError> {
        let material = self.material();
        let Some((own, above)) = material.chain.split_first() else {
            return Ok(());
        };
        let (name, now) = (server_name(role), UnixTime::since_unix_epoch(now));
        let called = material.callers.verify_client_cert(own, above, now);
        let judged = called.and_then(|_| match role {
            Role::Storage(_) => {
                let answered = material.services.verify_server_cert(own, above, &name, &[], now);
                answered.map(drop)
            }
            Role::Proxy => verify_server_name(&ParsedCertificate::try_from(own)?, &name),
        });
        judged.map_err(|error| CredentialError::Disbelieved(sentence(&error, role)))
    }

    /// The connecting side; the peer must hold `peer`'s certificate.
    pub(crate) async fn connect(&self, peer: Role, tcp: TcpStream) -> std::io::Result<Socket> {
        let name = server_name(peer);
        let connector = self.material().connector.clone();
        Ok(Socket::new(connector.connect(name, tcp).await?))
    }

    /// The accepting side; which role the peer's certificate names is asked of the answer.
    pub(crate) async fn accept(&self, tcp: TcpStream) -> std::io::Result<(Socket, PeerCertificate)> {
        let acceptor = self.material().acceptor.clone();
        let stream = acceptor.accept(tcp).await?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = PeerCertificate(certificate.map(|der| der.clone().into_owned()));
        Ok((Socket::new(stream), certificate))
    }

    fn material(&self) -> Arc<Material> {
        Arc::clone(&self.0.read())
    }
}

/// What is wrong with a certificate, and what it needs.
fn sentence(error: &rustls::Error, role: Role) -> String {
    use CertificateError as Bad;
    let rustls::Error::InvalidCertificate(error) = error else {
        return error.to_string();
    };
    match error {
        Bad::Expired | Bad::ExpiredContext { .. } => "it has expired".to_owned(),
        Bad::NotValidYet | Bad::NotValidYetContext { .. } => {
            "it is not valid yet: this computer's clock may be behind".to_owned()
        }
        Bad::NotValidForName | Bad::NotValidForNameContext { .. } => format!(
            "it does not have {} among its subject alternative names",
            role.certificate_name()
        ),
        Bad::UnknownIssuer | Bad::BadSignature => "the cluster's CA has not signed it".to_owned(),
        Bad::InvalidPurpose | Bad::InvalidPurposeContext { .. } => {
            "its extended key usage must name both serverAuth and clientAuth, or be left out".to_owned()
        }
        other => other.to_string(),
    }
}

/// The verified certificate of a connection's other side.
#[derive(Debug)]
pub(crate) struct PeerCertificate(Option<CertificateDer<'static>>);

impl PeerCertificate {
    /// Whether the certificate names this role.
    pub(crate) fn names(&self, role: Role) -> bool {
        let Some(Ok(parsed)) = self.0.as_ref().map(ParsedCertificate::try_from) else {
            return false;
        };
        verify_server_name(&parsed, &server_name(role)).is_ok()
    }
}

/// Whether a connection failed because the other side's certificate names somebody else.
pub(super) fn is_somebody_else(error: &std::io::Error) -> bool {
    use CertificateError::{NotValidForName, NotValidForNameContext};
    let error = error.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(
        error,
        Some(rustls::Error::InvalidCertificate(
            NotValidForName | NotValidForNameContext { .. }
        ))
    )
}

fn server_name(role: Role) -> ServerName<'static> {
    ServerName::try_from(role.certificate_name()).expect("the name is made of letters, digits, dots and hyphens")
}
