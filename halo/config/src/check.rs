//! Validates the files and addresses in a configuration in the same way as start-up, before anything is modified.
//!
//! ```text
//!                     `halo server`     --check-config   `halo cluster check`
//! missing             does not start    a warning        does not start
//! invalid             does not start    an error         does not start
//! isolates the node   starts, warns     an error         does not start
//! has a drawback      starts, warns     an error         starts, warns
//! ```
//! `--check-config` only warns about missing items, because operators also run it on other computers than the one that the
//! configuration is for, or as a user who cannot read its secrets.
//!
//! Knows: what start-up reads. Must not know: the rest of the computer's state (`halo_deploy::doctor::before_start`).

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::bail;
use clock::{SystemClock, WallClock};
use halo_cli::secret::read_secret;
use tracing::subscriber::{NoSubscriber, with_default};

use super::certificates::Named;
use super::{container_sync, directories, files, listening};
use crate::{Config, FilePath, Role};

/// What follows from a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consequence {
    /// Something is not on this machine, or this user may not open it; no start without it.
    NotHere,
    /// No start with it.
    Wrong,
    /// The other nodes refuse the process.
    CutOff,
    /// The process works, with a drawback.
    Drawback,
}

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// What follows from it.
    pub consequence: Consequence,
    /// For people.
    pub sentence: String,
}

/// Refuses a start that would fail half-way, before it touches a disk.
///
/// # Errors
/// With all that keeps the process from starting.
pub fn before_start(config: &Config) -> anyhow::Result<()> {
    // Whoever reads them next says what looks odd about them.
    let found = with_default(NoSubscriber::default(), || Faults::needed(config));
    let prevents = |fault: &Fault| matches!(fault.consequence, Consequence::NotHere | Consequence::Wrong);
    refuse(found.0.into_iter().filter(prevents).collect())
}

/// `--check-config`.
///
/// # Errors
/// With all that is wrong.
pub fn configuration(config: &Config) -> anyhow::Result<()> {
    let is_elsewhere = |fault: &Fault| fault.consequence == Consequence::NotHere;
    let (elsewhere, wrong): (Vec<_>, Vec<_>) = all(config).into_iter().partition(is_elsewhere);
    for Fault { sentence, .. } in elsewhere {
        tracing::warn!("{sentence}: this was not checked");
    }
    refuse(wrong)
}

fn refuse(faults: Vec<Fault>) -> anyhow::Result<()> {
    let sentences: Vec<String> = faults.into_iter().map(|fault| fault.sentence).collect();
    if !sentences.is_empty() {
        bail!("{}", sentences.join("; "));
    }
    Ok(())
}

/// Everything that is not as it should be.
#[must_use]
pub fn all(config: &Config) -> Vec<Fault> {
    let mut found = Faults::needed(config);
    // Read when a container is synced.
    let swift = config.proxy.as_ref().and_then(|proxy| proxy.swift.as_ref());
    let authorities = swift.and_then(|swift| swift.container_sync.ca_file.as_ref());
    found.files(authorities, || Ok(()));
    if let Err(error) = config.check_key_file() {
        found.add(Consequence::Drawback, error.to_string());
    }
    found.0
}

#[derive(Default)]
struct Faults(Vec<Fault>);

impl Faults {
    /// With what a start needs.
    fn needed(config: &Config) -> Self {
        let mut found = Self::default();
        found.addresses(config);
        let cluster = &config.cluster;
        found.files([&cluster.secret_file], || files::cluster_secret(cluster).map(drop));
        found.files([&cluster.at_rest_key_file], || files::at_rest_key(cluster).map(drop));
        if config.has(Role::Storage) {
            if let Err(error) = devices::check_cpu() {
                found.add(Consequence::NotHere, error.to_string());
            }
            found.files([&cluster.ring_file], || files::read_ring(cluster).map(drop));
        }
        let token = &config.admin.token_file;
        found.files([token], || read_secret(token).map(drop));
        found.certificates(config);
        for section in config.identity.iter().flat_map(|identity| &identity.ldap) {
            let named = section.ca_file.iter().chain(&section.bind_password_file);
            found.files(named, || directories::checked(section));
        }
        found.swift(config);
        found.broker(config);
        if let Some(path) = config.served_console().and_then(|console| console.ca_file.as_ref()) {
            found.files([path], || crate::read_certificates(path).map(drop));
        }
        if let Some(proxy) = config.proxy.as_ref().filter(|_| config.has(Role::Proxy)) {
            let named = proxy.oidc_issuers.iter().flat_map(|issuer| &issuer.ca_file);
            found.files(named, || proxy.sts().map(drop));
        }
        let storage = config.storage.iter().filter(|_| config.has(Role::Storage));
        for section in storage.flat_map(|storage| &storage.metadata_backup_destination) {
            let named = section.secret_key_file.iter().chain(&section.ca_file);
            found.files(named, || {
                section.destination(std::sync::Arc::new(clock::SystemClock)).map(drop)
            });
        }
        if let Some(vault) = config.vault() {
            found.files(&vault.ca_file, || vault.client().map(drop));
        }
        found
    }

    fn add(&mut self, consequence: Consequence, sentence: String) {
        let fault = Fault { consequence, sentence };
        // Services share files and addresses.
        if !self.0.contains(&fault) {
            self.0.push(fault);
        }
    }

    /// Does what a start does with some files, if all of them can be opened here.
    fn files<P: AsRef<Path>>(
        &mut self,
        files: impl IntoIterator<Item = P>,
        start: impl FnOnce() -> anyhow::Result<()>,
    ) {
        use std::io::ErrorKind::{NotFound, PermissionDenied};
        let mut all_here = true;
        for path in files {
            let path = path.as_ref();
            let why = match std::fs::File::open(path) {
                Err(error) if error.kind() == NotFound => "does not exist",
                Err(error) if error.kind() == PermissionDenied => "is not readable by this user",
                _ => continue,
            };
            all_here = false;
            self.add(Consequence::NotHere, format!("the file {} {why}", path.display()));
        }
        if let Err(error) = if all_here { start() } else { Ok(()) } {
            self.add(Consequence::Wrong, halo_cli::sentence(&error));
        }
    }

    fn certificates(&mut self, config: &Config) {
        for named in Named::all(config) {
            let mut refused = None;
            self.files(named.files(), || {
                refused = named.judge(SystemClock.now_ms())?.err();
                Ok(())
            });
            let consequence = match named {
                Named::Cluster(..) => Consequence::CutOff,
                Named::Clients(..) => Consequence::Drawback,
            };
            if let Some(refused) = refused {
                self.add(consequence, refused);
            }
        }
    }

    /// Those it listens on, and without certificates those that it calls (SEC-1).
    fn addresses(&mut self, config: &Config) {
        let encrypted = config.cluster.tls.is_some();
        if let Some(section) = config.storage.as_ref().filter(|_| config.has(Role::Storage)) {
            match listening::of_node(&config.cluster, section) {
                Err(error) => self.add(Consequence::NotHere, halo_cli::sentence(&error)),
                Ok(own) => {
                    let refused = own
                        .into_iter()
                        .find_map(|address| wire::may_use(address, encrypted).err());
                    if let Some(refused) = refused {
                        return self.add(Consequence::Wrong, refused.to_string());
                    }
                }
            }
        }
        let listens: BTreeSet<_> = listening::all(config).iter().map(|(_, address)| address.ip()).collect();
        for address in listens.into_iter().filter(|address| !listening::is_here(*address)) {
            let sentence = format!(
                "this computer does not have the address {address}: check whether the configuration belongs to \
                 another computer"
            );
            self.add(Consequence::NotHere, sentence);
        }
        if !encrypted {
            // A name that has no address today may get one.
            let called = config
                .cluster
                .nodes
                .iter()
                .filter_map(|node| listening::resolve(&node.wire).ok());
            let refused = called
                .into_iter()
                .find_map(|address| wire::may_use(address, encrypted).err());
            if let Some(refused) = refused {
                self.add(Consequence::CutOff, refused.to_string());
            }
        }
    }

    fn broker(&mut self, config: &Config) {
        if let Some(section) = config.compute.as_ref().filter(|_| config.has(Role::Compute))
            && let Some(rabbitmq) = &section.rabbitmq
        {
            let files = std::iter::once(&rabbitmq.password_file).chain(&rabbitmq.ca_file);
            self.files(files, || section.broker().map(drop));
        }
    }

    fn swift(&mut self, config: &Config) {
        let proxy = config.proxy.as_ref().filter(|_| config.has(Role::Proxy));
        let Some(section) = proxy.and_then(|proxy| proxy.swift.as_ref()) else {
            return;
        };
        if let Some(users) = &section.v1_users_file {
            self.files([users], || files::v1_users(users).map(drop));
        }
        let sync = &section.container_sync;
        let keys = sync.realms.values();
        let keys = keys.flat_map(|realm| std::iter::once(&realm.key_file).chain(&realm.key2_file));
        self.files(keys.map(|path: &FilePath| &**path), || {
            container_sync::options(sync).map(drop)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::load;

    const CONFIGURATION: &str = r#"
version = 1
roles = ["storage", "proxy"]
[cluster]
id = "000102030405060708090a0b0c0d0e0f"
secret_file = "secret"
at_rest_key_file = "at-rest"
ring_file = "ring"
nodes = [{ id = 1, wire = "127.0.0.1:9101", blobs = "127.0.0.1:9201" }]
[storage]
node = 1
metadata_dir = "metadata"
devices = [{ id = 0, path = "device-0" }]
[proxy]
listen = ["127.0.0.1:9000"]
[proxy.swift]
listen = ["127.0.0.1:8080"]
v1_users_file = "users"
[admin]
listen = "127.0.0.1:9301"
token_file = "token"
"#;

    fn written(text: &str) -> (tempfile::TempDir, Config) {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("node.toml");
        std::fs::write(&path, text).expect("written");
        let config = load(&path, std::iter::empty()).expect("good").config;
        (folder, config)
    }

    #[test]
    fn files_that_are_there_must_be_good_and_a_start_needs_all() {
        let (folder, config) = written(CONFIGURATION);
        let checked = || configuration(&config).map_err(|error| format!("{error:#}"));
        assert_eq!(checked(), Ok(()), "none is there");
        let told = before_start(&config).expect_err("refused").to_string();
        for file in ["secret", "at-rest", "ring", "users", "token"] {
            let missing = format!("/{file} does not exist");
            assert!(told.contains(&missing), "{told}");
        }
        for (name, bad, good) in [
            ("at-rest", "", "ab".repeat(32)),
            ("at-rest", "\u{feff}abc", "ab".repeat(32)),
            ("secret", "short", "long enough, I hope".to_owned()),
            ("token", "", "token".to_owned()),
            (
                "users",
                "test tester",
                "\u{feff}test tester testing .admin\r\n".to_owned(),
            ),
        ] {
            std::fs::write(folder.path().join(name), bad).expect("written");
            assert!(checked().is_err(), "{name}: {bad:?}");
            std::fs::write(folder.path().join(name), good).expect("written");
            assert_eq!(checked(), Ok(()), "{name}");
        }
    }

    /// It was read as a secret, so that a process with ninety users did not start.
    #[test]
    fn a_file_of_users_may_have_megabytes() {
        let (folder, config) = written(CONFIGURATION);
        let line = |number: u32| format!("account user-{number} a-key-of-some-length .admin\n");
        let users: String = (0..50_000).map(line).collect();
        assert!(users.len() > 2 << 20);
        std::fs::write(folder.path().join("users"), users).expect("written");
        configuration(&config).expect("good");
    }

    #[test]
    fn sec_1_without_certificates_no_address_off_loopback_is_good() {
        let off = |other: &str| CONFIGURATION.replace("nodes = [", &format!("nodes = [{other}, "));
        let (_folder, config) = written(&off(r#"{ id = 2, wire = "192.0.2.1:7000", blobs = "192.0.2.1:7001" }"#));
        let consequences = |config: &Config| -> Vec<Consequence> {
            let faults = all(config)
                .into_iter()
                .filter(|fault| fault.sentence.contains("192.0.2.1"));
            faults.map(|fault| fault.consequence).collect()
        };
        assert_eq!(consequences(&config), [Consequence::CutOff], "another node's");
        let own = CONFIGURATION.replace("127.0.0.1:9101", "192.0.2.1:9101");
        let (_folder, config) = written(&own);
        assert_eq!(consequences(&config), [Consequence::Wrong], "its own");
        let told = configuration(&config).expect_err("refused").to_string();
        assert!(told.contains("not a loopback address"), "{told}");
        let tls = "[cluster]\ntls = { ca_file = \"ca\", certificate_file = \"c\", key_file = \"k\" }";
        let (_folder, config) = written(&own.replace("[cluster]", tls));
        assert_eq!(consequences(&config), [Consequence::NotHere], "another machine's");
        configuration(&config).expect("only warnings");
    }

    #[test]
    fn an_ended_certificate_is_not_good() {
        let tls = "[proxy]\ntls = { certificate_file = \"c\", key_file = \"k\" }";
        let (folder, config) = written(&CONFIGURATION.replace("[proxy]", tls));
        let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        let key = rcgen::KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("signed").pem();
        std::fs::write(folder.path().join("c"), certificate).expect("written");
        std::fs::write(folder.path().join("k"), key.serialize_pem()).expect("written");
        let told = configuration(&config).expect_err("refused").to_string();
        assert!(told.ends_with("/c expired on 2020-01-01T00:00:00Z"), "{told}");
        let before = before_start(&config).expect_err("other files are missing").to_string();
        assert!(!before.contains("expired"), "{before}");
    }
}
