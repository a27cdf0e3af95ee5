//! The certificates that a process presents to the other processes of its cluster and to the clients of each service.
//!
//! The process reloads its certificates and trusted CAs every minute, on SIGHUP and at an operator's request. A reload applies
//! to new connections, both inbound and outbound. If the files are invalid, partly written, or would be rejected by peers, the
//! process keeps its current certificate and reports the problem once.
//!
//! Knows: which files hold which certificate, and when it expires. Must not know: who connects.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clock::WallClock;
use halo_cli::terminal;
use http_server::Tls;
use ids::NodeId;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::signal::unix::Signal;
use wire::{Role as WireRole, Tls as ClusterTls};
use x509_parser::prelude::{FromDer, X509Certificate, X509Version};

use crate::{Config, PeerTlsSection, Role, TlsSection};

/// The pause between two looks at the files.
const LOOK: Duration = Duration::from_secs(60);
/// How long before its end a certificate is spoken of.
const SOON_MS: u64 = 14 * DAY_MS;
const DAY_MS: u64 = 24 * 3_600_000;

/// A certificate as the configuration names it.
#[derive(Clone, Debug)]
pub enum Named {
    /// What a process of this role shows to the others, `cluster.tls`.
    Cluster(PeerTlsSection, WireRole),
    /// What the clients of a service see.
    Clients(Role, TlsSection),
}

/// A certificate that connections use.
enum Shown {
    Cluster(Arc<ClusterTls>),
    Clients(Tls),
}

impl Named {
    /// All that a configuration names.
    pub fn all(config: &Config) -> Vec<Self> {
        let node = config.storage.as_ref().filter(|_| config.has(Role::Storage));
        let role = node.map_or(WireRole::Proxy, |section| WireRole::Storage(NodeId(section.node)));
        let cluster = config
            .cluster
            .tls
            .iter()
            .cloned()
            .map(|files| Self::Cluster(files, role));
        let clients = config.roles.iter().filter_map(|role| {
            let files = config.certificate(*role)?;
            Some(Self::Clients(*role, files.clone()))
        });
        cluster.chain(clients).collect()
    }

    /// Its files.
    pub fn files(&self) -> Vec<&Path> {
        match self {
            Self::Cluster(files, _) => vec![&files.ca_file, &files.certificate_file, &files.key_file],
            Self::Clients(_, files) => vec![&files.certificate_file, &files.key_file],
        }
    }

    /// Reads them; the inner answer says why others would refuse them.
    ///
    /// # Errors
    /// When this process cannot use them.
    pub fn judge(&self, now_ms: u64) -> anyhow::Result<Result<(), String>> {
        Ok(self.refusal(&self.read()?, now_ms).map_or(Ok(()), Err))
    }

    fn section(&self) -> &'static str {
        match self {
            Self::Cluster(..) => "cluster.tls",
            Self::Clients(Role::Proxy, _) => "proxy.tls",
            Self::Clients(Role::Identity, _) => "identity.tls",
            Self::Clients(Role::Image, _) => "image.tls",
            Self::Clients(Role::Compute, _) => "compute.tls",
            Self::Clients(Role::Storage, _) => "storage",
        }
    }

    fn certificate(&self) -> &Path {
        match self {
            Self::Cluster(files, _) => &files.certificate_file,
            Self::Clients(_, files) => &files.certificate_file,
        }
    }

    fn read(&self) -> anyhow::Result<Shown> {
        let read = |path: &Path| std::fs::read(path).with_context(|| format!("cannot read {}", path.display()));
        let (path, key_path) = match self {
            Self::Cluster(files, _) => (&files.certificate_file, &files.key_file),
            Self::Clients(_, files) => (&files.certificate_file, &files.key_file),
        };
        let (certificate, key) = (read(path)?, read(key_path)?);
        check_version(path, &certificate)?;
        let is_key = PrivateKeyDer::from_pem_slice(&text::pem(&key)).is_ok();
        ensure!(is_key, "{} contains no private key in PEM format", key_path.display());
        let named = || path.display().to_string();
        Ok(match self {
            Self::Cluster(files, _) => {
                let made = ClusterTls::from_pem(&read(&files.ca_file)?, &certificate, &key);
                Shown::Cluster(Arc::new(made.with_context(named)?))
            }
            Self::Clients(..) => Shown::Clients(Tls::from_pem(&certificate, &key).with_context(named)?),
        })
    }

    /// Why others do not believe it.
    fn refusal(&self, shown: &Shown, now_ms: u64) -> Option<String> {
        let path = self.certificate().display();
        if let Some(ended) = shown.ends_ms().filter(|ends| *ends <= now_ms) {
            return Some(format!("the certificate {path} expired on {}", terminal::date(ended)));
        }
        match (self, shown) {
            (Self::Cluster(_, role), Shown::Cluster(tls)) => {
                let checked = tls.check(*role, Duration::from_millis(now_ms));
                checked.err().map(|error| format!("{path}: {error}"))
            }
            _ => None,
        }
    }
}

/// Certificates made without extensions have version 1, which no TLS library of today takes.
fn check_version(path: &Path, pem: &[u8]) -> anyhow::Result<()> {
    let own = CertificateDer::from_pem_slice(&text::pem(pem)).ok();
    let own = own.with_context(|| format!("{} contains no certificate in PEM format", path.display()))?;
    if let Ok((_, certificate)) = X509Certificate::from_der(&own) {
        ensure!(
            certificate.version() == X509Version::V3,
            "{} has version {}: a certificate needs version 3 and a subject alternative name; docs/configuration.md \
             shows how to create one",
            path.display(),
            certificate.version().0 + 1
        );
    }
    Ok(())
}

impl Shown {
    fn chain(&self) -> Vec<CertificateDer<'static>> {
        match self {
            Self::Cluster(tls) => tls.chain(),
            Self::Clients(tls) => tls.chain(),
        }
    }

    /// When the first certificate of the chain ends, in milliseconds since the Unix epoch.
    fn ends_ms(&self) -> Option<u64> {
        let end = |der: &CertificateDer<'_>| {
            let (_, certificate) = X509Certificate::from_der(der).ok()?;
            let seconds = certificate.validity().not_after.timestamp();
            Some(u64::try_from(seconds).unwrap_or(0).saturating_mul(1000))
        };
        self.chain().iter().filter_map(end).min()
    }

    fn replace(&self, fresh: &Self) {
        match (self, fresh) {
            (Self::Cluster(tls), Self::Cluster(fresh)) => tls.replace(fresh),
            (Self::Clients(tls), Self::Clients(fresh)) => tls.replace(fresh),
            _ => {}
        }
    }
}

/// Until when a certificate in use is good.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateEnd {
    /// The section that names it.
    pub section: &'static str,
    /// In milliseconds since the Unix epoch.
    pub ends_ms: u64,
}

/// All certificates that a process uses.
pub struct Certificates {
    all: Vec<(Named, Shown)>,
    clock: Arc<dyn WallClock>,
    /// Held while the files are read: of two readers the later one must have the last word.
    reading: Mutex<()>,
}

impl Certificates {
    /// Reads them.
    ///
    /// # Errors
    /// When one cannot be used.
    pub fn read(config: &Config, clock: Arc<dyn WallClock>) -> anyhow::Result<Self> {
        let read = |named: Named| Ok((named.clone(), named.read()?));
        let all = Named::all(config)
            .into_iter()
            .map(read)
            .collect::<anyhow::Result<_>>()?;
        Ok(Self {
            all,
            clock,
            reading: Mutex::new(()),
        })
    }

    /// What this process shows to the others of the cluster.
    pub fn cluster(&self) -> Option<Arc<ClusterTls>> {
        self.all.iter().find_map(|(_, shown)| match shown {
            Shown::Cluster(tls) => Some(Arc::clone(tls)),
            Shown::Clients(_) => None,
        })
    }

    /// What the clients of a service see.
    pub fn of(&self, role: Role) -> Option<Tls> {
        self.all.iter().find_map(|(named, shown)| match (named, shown) {
            (Named::Clients(of, _), Shown::Clients(tls)) if *of == role => Some(tls.clone()),
            _ => None,
        })
    }

    /// When each certificate in use ends.
    pub fn ends(&self) -> Vec<CertificateEnd> {
        let end = |(named, shown): &(Named, Shown)| {
            Some(CertificateEnd {
                section: named.section(),
                ends_ms: shown.ends_ms()?,
            })
        };
        self.all.iter().filter_map(end).collect()
    }

    /// Reads them again from time to time, and whenever `hangup` comes.
    pub async fn keep(self: Arc<Self>, hangup: &mut Signal) {
        let mut said = Vec::new();
        loop {
            let certificates = Arc::clone(&self);
            let renewed = tokio::task::spawn_blocking(move || certificates.renew()).await;
            let complaints = renewed.unwrap_or_default();
            for complaint in complaints.iter().filter(|complaint| !said.contains(*complaint)) {
                tracing::warn!("{complaint}");
            }
            said = complaints;
            tokio::select! {
                () = tokio::time::sleep(LOOK) => {}
                _ = hangup.recv() => tracing::info!("reloaded the certificates"),
            }
        }
    }

    /// Takes what the files hold now; answers with a sentence about that. Blocks.
    ///
    /// # Errors
    /// With a sentence about each certificate that stays what it was, because others would refuse the new one.
    pub fn reload(&self) -> Result<String, String> {
        let refused = self.take();
        if !refused.is_empty() {
            return Err(refused.join("; "));
        }
        let until = |end: CertificateEnd| format!("{} until {}", end.section, terminal::date(end.ends_ms));
        let ends: Vec<String> = self.ends().into_iter().map(until).collect();
        Ok(match ends.as_slice() {
            [] => "this process has no certificates".to_owned(),
            ends => format!("certificates reloaded: {}", ends.join(", ")),
        })
    }

    /// Takes what the files hold now. Answers what an operator should know. Blocks.
    fn renew(&self) -> Vec<String> {
        let mut complaints = self.take();
        let (ends, now_ms) = (self.ends(), self.clock.now_ms());
        complaints.extend(ends.iter().filter_map(|end| end.warning(now_ms)));
        complaints
    }

    /// Takes what the files hold now. Answers what is refused. Blocks.
    fn take(&self) -> Vec<String> {
        let _reading = self.reading.lock().unwrap_or_else(PoisonError::into_inner);
        let now_ms = self.clock.now_ms();
        let renewed = self.all.iter().map(|(named, shown)| renew(named, shown, now_ms));
        renewed
            .filter_map(Result::err)
            .map(|e| halo_cli::sentence(&e))
            .collect()
    }
}

fn renew(named: &Named, shown: &Shown, now_ms: u64) -> anyhow::Result<()> {
    let stays = || format!("the certificate of {} was not reloaded", named.section());
    let fresh = named.read().with_context(stays)?;
    if let Some(refusal) = named.refusal(&fresh, now_ms) {
        bail!("{}: {refusal}", stays());
    }
    if fresh.chain() != shown.chain() {
        tracing::info!(section = named.section(), "a certificate was renewed");
    }
    shown.replace(&fresh);
    Ok(())
}

impl CertificateEnd {
    /// Said once a day.
    fn warning(&self, now_ms: u64) -> Option<String> {
        let left_ms = self.ends_ms.checked_sub(now_ms).filter(|left| *left < SOON_MS)?;
        Some(format!(
            "the certificate of {} expires on {}, in {} days: replace the file, and it is reloaded automatically",
            self.section,
            terminal::date(self.ends_ms),
            left_ms / DAY_MS
        ))
    }
}

#[cfg(test)]
mod tests {
    use clock::ManualClock;
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};

    use super::*;

    /// In the middle of 2026.
    const NOW_MS: u64 = 1_782_864_000_000;

    /// A CA, and the files of a node and of its clients beside it.
    struct Files {
        dir: tempfile::TempDir,
        ca: CertifiedIssuer<'static, KeyPair>,
    }

    impl Files {
        fn new() -> Self {
            let mut params = CertificateParams::default();
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("signed");
            let dir = tempfile::tempdir().expect("a temporary folder");
            std::fs::write(dir.path().join("ca.pem"), ca.pem()).expect("written");
            Self { dir, ca }
        }

        /// Writes a certificate that ends with the year before, and its key.
        fn certify(&self, file: &str, name: &str, ends: i32) {
            let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
            params.not_before = date_time_ymd(2020, 1, 1);
            params.not_after = date_time_ymd(ends, 1, 1);
            let key = KeyPair::generate().expect("a key");
            let certificate = params.signed_by(&key, &self.ca).expect("signed");
            std::fs::write(self.dir.path().join(file), certificate.pem()).expect("written");
            let key_file = self.dir.path().join(file).with_extension("key");
            std::fs::write(key_file, key.serialize_pem()).expect("written");
        }

        fn named(&self) -> [Named; 2] {
            let at = |name: &str| self.dir.path().join(name).into();
            let cluster = PeerTlsSection {
                ca_file: at("ca.pem"),
                certificate_file: at("node.pem"),
                key_file: at("node.key"),
            };
            let clients = TlsSection {
                certificate_file: at("s3.pem"),
                key_file: at("s3.key"),
            };
            [
                Named::Cluster(cluster, WireRole::Storage(NodeId(3))),
                Named::Clients(Role::Proxy, clients),
            ]
        }

        fn read(&self, now_ms: u64) -> Certificates {
            let read = |named: Named| (named.clone(), named.read().expect("usable"));
            Certificates {
                all: self.named().map(read).into(),
                clock: Arc::new(ManualClock::at(now_ms)),
                reading: Mutex::new(()),
            }
        }
    }

    #[test]
    fn what_is_renewed_is_used_and_what_is_broken_or_refused_changes_nothing() {
        let files = Files::new();
        files.certify("node.pem", "node-3.halo.internal", 2030);
        files.certify("s3.pem", "localhost", 2031);
        let certificates = files.read(NOW_MS);
        assert_eq!(certificates.renew(), Vec::<String>::new());
        let ends = |certificates: &Certificates| -> Vec<String> {
            let ends = certificates.ends();
            ends.iter()
                .map(|end| format!("{} {}", end.section, &terminal::date(end.ends_ms)[..4]))
                .collect()
        };
        assert_eq!(ends(&certificates), ["cluster.tls 2030", "proxy.tls 2031"]);
        files.certify("node.pem", "node-3.halo.internal", 2032);
        files.certify("s3.pem", "localhost", 2033);
        assert_eq!(certificates.renew(), Vec::<String>::new());
        let renewed = ["cluster.tls 2032", "proxy.tls 2033"];
        assert_eq!(ends(&certificates), renewed);

        files.certify("node.pem", "node-4.halo.internal", 2034);
        files.certify("s3.pem", "localhost", 2025);
        let told = certificates.renew();
        assert!(told[0].contains("node-3.halo.internal among its subject"), "{told:?}");
        assert!(told[1].contains("s3.pem expired on 2025-01-01"), "{told:?}");
        std::fs::write(files.dir.path().join("s3.key"), "half a ke").expect("written");
        std::fs::write(files.dir.path().join("node.pem"), "").expect("written");
        assert_eq!(certificates.renew().len(), 2);
        assert_eq!(ends(&certificates), renewed, "the ones in use stay");
    }

    #[test]
    fn a_process_goes_over_to_a_new_ca_while_it_runs() {
        let (files, other) = (Files::new(), Files::new());
        for file in ["node.pem", "s3.pem"] {
            files.certify(file, "node-3.halo.internal", 2030);
            other.certify(file, "node-3.halo.internal", 2031);
        }
        let copy =
            |name: &str| std::fs::copy(other.dir.path().join(name), files.dir.path().join(name)).expect("copied");
        let certificates = files.read(NOW_MS);
        copy("node.pem");
        copy("node.key");
        let refused = certificates.reload().expect_err("nobody trusts that CA yet");
        assert!(refused.contains("the cluster's CA has not signed it"), "{refused}");
        let both = files.ca.pem() + &other.ca.pem();
        std::fs::write(files.dir.path().join("ca.pem"), both).expect("written");
        let told = certificates.reload().expect("both are trusted");
        assert!(told.contains("cluster.tls until 2031-01-01"), "{told}");
        let judged = |role| {
            certificates
                .cluster()
                .expect("in use")
                .check(role, Duration::from_millis(NOW_MS))
        };
        assert!(
            judged(WireRole::Storage(NodeId(3))).is_ok(),
            "by the CAs that are in use"
        );
        copy("ca.pem");
        certificates.reload().expect("the old CA may go");
    }

    #[test]
    fn the_end_of_a_certificate_is_spoken_of_once_a_day() {
        let end = CertificateEnd {
            section: "proxy.tls",
            ends_ms: NOW_MS,
        };
        assert_eq!(end.warning(NOW_MS - 15 * DAY_MS), None);
        let told = end.warning(NOW_MS - 6 * DAY_MS).expect("soon");
        assert!(
            told.contains("proxy.tls expires on 2026-07-01") && told.contains("in 6 days"),
            "{told}"
        );
        assert_eq!(
            end.warning(NOW_MS - 6 * DAY_MS + 5),
            end.warning(NOW_MS - 5 * DAY_MS - 5)
        );
    }

    #[test]
    fn a_key_of_another_certificate_is_named() {
        let files = Files::new();
        files.certify("s3.pem", "localhost", 2030);
        files.certify("node.pem", "node-3.halo.internal", 2030);
        std::fs::copy(files.dir.path().join("s3.key"), files.dir.path().join("node.key")).expect("copied");
        let [cluster, clients] = files.named();
        let told = halo_cli::sentence(&cluster.judge(NOW_MS).expect_err("refused"));
        assert!(
            told.contains("node.pem") && told.contains("the key belongs to another certificate"),
            "{told}"
        );
        assert_eq!(clients.judge(NOW_MS).expect("usable"), Ok(()));
    }
}
