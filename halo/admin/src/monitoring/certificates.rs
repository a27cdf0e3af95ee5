//! Expiry times of the certificates in use and of the cluster's CA.

use std::path::Path;
use std::sync::Arc;

use metrics::gauge;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::parse_x509_certificate;

/// Tells until when each certificate in use is good, in milliseconds since the Unix epoch, under what it is for. A file with a
/// newer one says nothing while the process refuses that.
pub type CertificateEnds = Arc<dyn Fn() -> Vec<(&'static str, u64)> + Send + Sync>;

/// Sets how long each is still good. Blocks.
pub(super) fn record(in_use: &CertificateEnds, ca_file: Option<&Path>, now_ms: u64) {
    let ca = ca_file.and_then(|path| Some(("cluster_ca", last_end_ms(&std::fs::read(path).ok()?)?)));
    for (name, end_ms) in in_use().into_iter().chain(ca) {
        let left_s = (end_ms as f64 - now_ms as f64) / 1000.0;
        gauge!("halo_certificate_remaining_seconds", "certificate" => name).set(left_s);
    }
}

/// When the last of the certificates of a CA in PEM ends: they stand beside each other while it is renewed.
fn last_end_ms(pem: &[u8]) -> Option<u64> {
    let pem = text::pem(pem);
    let ends = CertificateDer::pem_slice_iter(&pem).filter_map(|certificate| {
        let certificate = certificate.ok()?;
        let (_, read) = parse_x509_certificate(&certificate).ok()?;
        u64::try_from(read.validity().not_after.timestamp()).ok()
    });
    Some(ends.max()?.saturating_mul(1000))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn until(year: i32) -> String {
        let mut parameters = CertificateParams::new(vec!["a.example".to_owned()]).expect("a name");
        parameters.not_after = date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().expect("a key");
        parameters.self_signed(&key).expect("signed").pem()
    }

    #[test]
    fn a_ca_ends_with_its_last_certificate() {
        let both = format!("{}{}", until(2030), until(2031));
        assert_eq!(last_end_ms(both.as_bytes()), Some(1_924_992_000_000));
        assert_eq!(last_end_ms(b"no certificate"), None);
    }

    #[test]
    fn a_certificate_that_has_ended_is_told_of() {
        let in_use: CertificateEnds = Arc::new(|| vec![("cluster", 1_893_456_000_000)]);
        let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
        let gone = Path::new("/nowhere/ca.pem");
        metrics::with_local_recorder(&recorder, || record(&in_use, Some(gone), 1_893_456_060_000));
        let told = recorder.handle().render();
        let line = "halo_certificate_remaining_seconds{certificate=\"cluster\"} -60";
        assert!(told.contains(line) && !told.contains("cluster_ca"), "{told}");
    }
}
