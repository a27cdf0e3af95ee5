//! Turns certificate errors into messages for the operator: which certificate is wrong, and how to fix it. TLS reports these
//! errors in the middle of a connection, and differently to each side.
//!
//! Knows: TLS errors. Must not know: which peer a process is connected to.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

/// The sentence about a connection that failed because of a certificate; `None` for other faults.
pub(super) fn sentence(error: &io::Error) -> Option<String> {
    match error.get_ref()?.downcast_ref()? {
        Error::InvalidCertificate(fault) => of_other_side(fault),
        Error::AlertReceived(alert) => of_this_side(*alert).map(str::to_owned),
        _ => None,
    }
}

fn of_other_side(fault: &CertificateError) -> Option<String> {
    use CertificateError::{
        BadSignature, Expired, ExpiredContext, NotValidForNameContext, NotValidYet, NotValidYetContext, UnknownIssuer,
    };
    let said = match fault {
        Expired | ExpiredContext { .. } => {
            "its certificate has expired: renew it, or correct this computer's clock if it is wrong"
        }
        NotValidYet | NotValidYetContext { .. } => {
            "its certificate is not valid yet: correct the clock of this computer or of the one that issued the \
             certificate"
        }
        UnknownIssuer | BadSignature => {
            "its certificate is not signed by this process's CA: compare `cluster.tls.ca_file` on both sides"
        }
        NotValidForNameContext { expected, .. } => {
            return Some(format!(
                "its certificate does not name {}: a different process listens there, or it uses another process's \
                 files",
                expected.to_str()
            ));
        }
        _ => return None,
    };
    Some(said.to_owned())
}

fn of_this_side(alert: AlertDescription) -> Option<&'static str> {
    match alert {
        AlertDescription::CertificateExpired => Some(
            "it reports that this process's certificate has expired or is not valid yet: renew the certificate, or \
             correct the wrong clock",
        ),
        AlertDescription::UnknownCA | AlertDescription::DecryptError => Some(
            "it reports that this process's certificate is not signed by its CA: compare `cluster.tls.ca_file` \
                 on both sides",
        ),
        _ => None,
    }
}
