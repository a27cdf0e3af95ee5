//! Verifies a directory's certificate against the configured CAs, or else the system's.

use std::net::Ipv6Addr;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_native_certs::CertificateResult;

use super::LdapSetupError;

/// What a client needs for a directory; `address` is where it is when its URL says so by IPv6.
pub(super) fn config(ca_pem: Option<&[u8]>, address: Option<Ipv6Addr>) -> Result<Arc<ClientConfig>, LdapSetupError> {
    let wrong = |error: String| LdapSetupError::Certificates(error);
    let roots = match ca_pem {
        Some(pem) => given(pem)?,
        None => readable(rustls_native_certs::load_native_certs()),
    };
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| wrong(error.to_string()))?;
    let config = match address.filter(|_| !roots.is_empty()) {
        Some(address) => {
            let checks = ForAddress::new(address, roots, provider).map_err(wrong)?;
            let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(checks));
            let mut config = builder.with_no_client_auth();
            config.enable_sni = false;
            config
        }
        None => builder.with_root_certificates(roots).with_no_client_auth(),
    };
    Ok(Arc::new(config))
}

/// The certificates of the setting: each must be good.
fn given(pem: &[u8]) -> Result<RootCertStore, LdapSetupError> {
    let wrong = |why: String| LdapSetupError::Certificates(why);
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&text::pem(pem)) {
        let certificate = certificate.map_err(|error| wrong(error.to_string()))?;
        roots.add(certificate).map_err(|error| wrong(error.to_string()))?;
    }
    if roots.is_empty() {
        return Err(wrong("the file contains no certificate".to_owned()));
    }
    Ok(roots)
}

/// The system's certificates. One that cannot be read is no reason to trust none of the others.
fn readable(found: CertificateResult) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        let why: Vec<String> = found.errors.iter().map(ToString::to_string).collect();
        tracing::warn!(why = why.join("; "), "the system trusts no certificates: set `ca_file`");
    }
    roots
}

/// Checks that a certificate is for an address. The LDAP library takes a name only, and IPv6 addresses for none.
#[derive(Debug)]
struct ForAddress {
    address: ServerName<'static>,
    checks: Arc<WebPkiServerVerifier>,
}

impl ForAddress {
    fn new(address: Ipv6Addr, roots: RootCertStore, provider: Arc<CryptoProvider>) -> Result<Self, String> {
        let checks = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
        Ok(Self {
            address: ServerName::IpAddress(address.into()),
            checks: checks.map_err(|error| error.to_string())?,
        })
    }
}

impl ServerCertVerifier for ForAddress {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.checks
            .verify_server_cert(end_entity, intermediates, &self.address, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.checks.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.checks.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.checks.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_hides_no_authority() {
        let made = || rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a certificate");
        let bundle = format!("\u{feff}{}\u{feff}{}", made().cert.pem(), made().cert.pem());
        assert_eq!(given(bundle.as_bytes()).expect("certificates").len(), 2);
    }

    #[test]
    fn one_unreadable_certificate_does_not_take_the_others_away() {
        let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a certificate");
        let folder = tempfile::tempdir().expect("a temporary folder");
        std::fs::write(folder.path().join("good.pem"), made.cert.pem()).expect("written");
        let broken = "-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n";
        std::fs::write(folder.path().join("broken.pem"), broken).expect("written");
        let found = rustls_native_certs::load_certs_from_paths(None, Some(folder.path()));
        assert!(!found.errors.is_empty(), "nothing is unreadable");
        assert_eq!(readable(found).len(), 1);
    }
}
