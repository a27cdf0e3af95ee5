//! The cluster's CA and the certificates that it issues.
//!
//! Knows: the names and lifetimes of certificates. Must not know: which computer needs which.

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    SerialNumber,
};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

const DAY_MS: u64 = 24 * 3600 * 1000;
/// How long a machine's certificate lasts. Apple's systems take none of a private CA that lasts longer than 825 days.
const DAYS: u64 = 730;
/// How long the CA's own certificate lasts.
const CA_DAYS: u64 = 20 * 365;
/// Certificates begin so long ago: a machine's clock may be behind.
const BEHIND_MS: u64 = DAY_MS;

/// What a certificate was made for, kept beside it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certified {
    /// Whom it names.
    pub names: Vec<String>,
    /// From when to when it is good, milliseconds since the Unix epoch.
    pub from_ms: u64,
    pub until_ms: u64,
}

impl Certified {
    fn new(names: Vec<String>, now_ms: u64, days: u64) -> Self {
        Self {
            names,
            from_ms: now_ms.saturating_sub(BEHIND_MS),
            until_ms: now_ms + days * DAY_MS,
        }
    }

    /// When it is due to be renewed: in the last third of its life.
    pub fn due_ms(&self) -> u64 {
        self.until_ms - (self.until_ms - self.from_ms) / 3
    }
}

/// A CA.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    params: CertificateParams,
}

impl Authority {
    /// Draws the CA's private key, as PEM.
    ///
    /// # Errors
    /// When the system has no random numbers.
    pub fn draw_key() -> Result<String, rcgen::Error> {
        Ok(KeyPair::generate()?.serialize_pem())
    }

    /// The CA of that name with its key.
    ///
    /// # Errors
    /// When the key is none.
    pub fn open(name: &str, key: &str) -> Result<Self, rcgen::Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name = named(name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![
            KeyUsagePurpose::KeyCertSign,
            KeyUsagePurpose::CrlSign,
            KeyUsagePurpose::DigitalSignature,
        ];
        let issuer = Issuer::new(params.clone(), KeyPair::from_pem(key)?);
        Ok(Self { issuer, params })
    }

    /// Its own certificate, as PEM. A later one with the same key takes the place of the one before: clients may have either.
    ///
    /// # Errors
    /// When it cannot be signed.
    pub fn own_certificate(&self, now_ms: u64, serial: u64) -> Result<(Certified, String), rcgen::Error> {
        let certified = Certified::new(Vec::new(), now_ms, CA_DAYS);
        let mut params = self.params.clone();
        lasting(&mut params, &certified);
        params.serial_number = Some(SerialNumber::from(serial));
        Ok((certified, params.self_signed(self.issuer.key())?.pem()))
    }

    /// A certificate with these names and addresses, and its key, both as PEM.
    ///
    /// # Errors
    /// When a name cannot stand in a certificate.
    pub fn certify(&self, names: Vec<String>, now_ms: u64) -> Result<(Certified, String, String), rcgen::Error> {
        let mut params = CertificateParams::new(names.clone())?;
        let certified = Certified::new(names, now_ms, DAYS);
        lasting(&mut params, &certified);
        params.distinguished_name = named("Halo");
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        // Python refuses a certificate that does not name its issuer's key.
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        Ok((certified, certificate.pem(), key.serialize_pem()))
    }
}

fn named(name: &str) -> rcgen::DistinguishedName {
    let mut distinguished = rcgen::DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

fn lasting(params: &mut CertificateParams, certified: &Certified) {
    let moment = |ms: u64| {
        let seconds = i64::try_from(ms / 1000).unwrap_or(i64::MAX);
        OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH)
    };
    params.not_before = moment(certified.from_ms);
    params.not_after = moment(certified.until_ms);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_due_in_the_last_third_of_their_life() {
        let certified = Certified {
            names: Vec::new(),
            from_ms: 0,
            until_ms: 900,
        };
        assert_eq!(certified.due_ms(), 600);
    }

    /// Nodes prove themselves with it to each other, and a renewed CA changes nothing in that.
    #[test]
    fn nodes_take_the_certificates() {
        let now_ms = 1_800_000_000_000;
        let key = Authority::draw_key().expect("drawn");
        let ca = Authority::open("photos", &key).expect("opened");
        let (_, certificate, key_of_node) = ca.certify(vec!["node-1.halo.internal".into()], now_ms).expect("made");
        for serial in [1, 2] {
            let (_, own) = ca.own_certificate(now_ms, serial).expect("made");
            wire::Tls::from_pem(own.as_bytes(), certificate.as_bytes(), key_of_node.as_bytes()).expect("good");
        }
    }
}
