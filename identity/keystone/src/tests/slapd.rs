//! Runs Debian's slapd with a few users, for a test.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use identity::LdapOptions;
use ldap3::LdapConnAsync;
use tempfile::TempDir;

const SLAPD: &str = "/usr/sbin/slapd";
const ROOT: &str = "cn=root,dc=example,dc=org";
const ROOT_PASSWORD: &str = "roots-password";
/// How long slapd may take to listen.
const START_MAX: Duration = Duration::from_secs(20);
/// How many pairs of ports are tried, when other programs take them first.
const PORTS_TRIED: usize = 5;
/// Where slapd writes its number, once it has its ports and its data.
const PID_FILE: &str = "slapd.pid";

const ENTRIES: &str = "\
dn: dc=example,dc=org
objectClass: dcObject
objectClass: organization
dc: example
o: Example

dn: ou=people,dc=example,dc=org
objectClass: organizationalUnit
ou: people

dn: ou=groups,dc=example,dc=org
objectClass: organizationalUnit
ou: groups

dn: uid=alice,ou=people,dc=example,dc=org
objectClass: inetOrgPerson
uid: alice
cn: Alice
sn: A
mail: alice@example.org
userPassword: alices-password

dn: uid=bob (x)*,ou=people,dc=example,dc=org
objectClass: inetOrgPerson
uid: bob (x)*
cn: Bob
sn: B
userPassword: bobs-password

dn: cn=searcher,dc=example,dc=org
objectClass: organizationalRole
objectClass: simpleSecurityObject
cn: searcher
userPassword: searchers-password

dn: cn=writers,ou=groups,dc=example,dc=org
objectClass: groupOfNames
cn: writers
member: uid=alice,ou=people,dc=example,dc=org
";

/// The attribute by which Active Directory knows its users: bytes, compared as such.
const SCHEMA: &str = "\
attributetype ( 1.2.840.113556.1.4.2 NAME 'objectGUID' EQUALITY octetStringMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 \
SINGLE-VALUE )
objectclass ( 1.2.840.113556.1.5.9 NAME 'guided' SUP top AUXILIARY MUST objectGUID )
";

/// A running slapd; ends when dropped.
pub(super) struct Slapd {
    process: Child,
    pub(super) port: u16,
    pub(super) secure_port: u16,
    pub(super) folder: TempDir,
}

impl Drop for Slapd {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn free_port() -> u16 {
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    listener.local_addr().expect("bound").port()
}

/// Writes `slapd.conf`.
fn configure(at: &Path, settings: &str) -> PathBuf {
    let conf = at.join("slapd.conf");
    let text = format!(
        "include /etc/ldap/schema/core.schema\ninclude /etc/ldap/schema/cosine.schema\n\
         include /etc/ldap/schema/inetorgperson.schema\n{SCHEMA}modulepath /usr/lib/ldap\nmoduleload back_mdb\n\
         TLSCertificateFile {at}/certificate.pem\nTLSCertificateKeyFile {at}/key.pem\nTLSVerifyClient never\n\
         pidfile {at}/{PID_FILE}\ndatabase mdb\nsuffix \"dc=example,dc=org\"\nrootdn \"{ROOT}\"\nrootpw {ROOT_PASSWORD}\ndirectory {at}/db\n{settings}\n",
        at = at.display(),
    );
    std::fs::write(&conf, text).expect("written");
    conf
}

/// Starts it and waits until it listens. None when it ended instead: another program has one of the ports.
fn run(conf: &Path, port: u16, secure_port: u16) -> Option<Child> {
    let mut urls = format!("ldap://127.0.0.1:{port} ldaps://127.0.0.1:{secure_port}");
    if has_ipv6() {
        urls.push_str(&format!(" ldap://[::1]:{port} ldaps://[::1]:{secure_port}"));
    }
    let pid_file = conf.with_file_name(PID_FILE);
    let _ = std::fs::remove_file(&pid_file);
    let mut process = Command::new(SLAPD)
        .args(["-d", "0", "-h", &urls, "-f"])
        .arg(conf)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("slapd starts");
    let began = Instant::now();
    let listens = |port: u16| std::net::TcpStream::connect(("127.0.0.1", port)).is_ok();
    // Before slapd has its ports nobody connects to them: such a connection can meet itself, and then it holds the port.
    while !(pid_file.exists() && listens(port) && listens(secure_port)) {
        if process.try_wait().expect("a child").is_some() {
            return None;
        }
        assert!(began.elapsed() < START_MAX, "slapd does not listen");
        std::thread::yield_now();
    }
    Some(process)
}

/// Whether this computer has an IPv6 loopback address.
pub(super) fn has_ipv6() -> bool {
    TcpListener::bind(("::1", 0)).is_ok()
}

pub(super) fn certificate(folder: &Path) -> (PathBuf, PathBuf) {
    let names = vec!["localhost".to_owned(), "::1".to_owned()];
    let made = rcgen::generate_simple_self_signed(names).expect("a certificate");
    let (certificate, key) = (folder.join("certificate.pem"), folder.join("key.pem"));
    std::fs::write(&certificate, made.cert.pem()).expect("written");
    std::fs::write(&key, made.signing_key.serialize_pem()).expect("written");
    (certificate, key)
}

impl Slapd {
    /// None, and a line that says so, when it is not installed.
    pub(super) fn start() -> Option<Self> {
        Self::with("")
    }

    /// With more entries, as LDIF.
    pub(super) fn with(entries: &str) -> Option<Self> {
        if !Path::new(SLAPD).exists() {
            eprintln!("skipped: {SLAPD} is missing (apt-get install slapd)");
            return None;
        }
        let folder = tempfile::tempdir().expect("a temporary folder");
        let at = folder.path();
        certificate(at);
        std::fs::create_dir(at.join("db")).expect("a folder");
        let conf = configure(at, "");
        std::fs::write(at.join("entries.ldif"), format!("{ENTRIES}\n{entries}")).expect("written");
        let added = Command::new(SLAPD)
            .args(["-T", "add", "-f"])
            .arg(&conf)
            .arg("-l")
            .arg(at.join("entries.ldif"))
            .output()
            .expect("slapd runs");
        assert!(added.status.success(), "{}", String::from_utf8_lossy(&added.stderr));
        let (process, port, secure_port) = (0..PORTS_TRIED)
            .find_map(|_| {
                let (port, secure_port) = (free_port(), free_port());
                run(&conf, port, secure_port).map(|process| (process, port, secure_port))
            })
            .expect("slapd starts");
        Some(Self {
            process,
            port,
            secure_port,
            folder,
        })
    }

    /// Ends it; the directory is away.
    pub(super) fn stop(&mut self) {
        self.process.kill().expect("killed");
        self.process.wait().expect("ended");
    }

    /// Starts it again, at the same ports, with more lines of `slapd.conf` about its data.
    pub(super) fn start_again(&mut self, settings: &str) {
        let conf = configure(self.folder.path(), settings);
        self.process = run(&conf, self.port, self.secure_port).expect("its ports are still free");
    }

    pub(super) fn options(&self) -> LdapOptions {
        LdapOptions {
            bind_dn: Some(ROOT.into()),
            bind_password: Some(ROOT_PASSWORD.to_owned().into()),
            group_base: Some("ou=groups,dc=example,dc=org".into()),
            ..LdapOptions::new(
                "corp",
                &format!("ldap://127.0.0.1:{}", self.port),
                "ou=people,dc=example,dc=org",
            )
        }
    }

    /// Binds as somebody who sees what access lists leave to see.
    pub(super) fn as_searcher(&self) -> LdapOptions {
        LdapOptions {
            bind_dn: Some("cn=searcher,dc=example,dc=org".into()),
            bind_password: Some("searchers-password".to_owned().into()),
            ..self.options()
        }
    }

    /// A connection of whoever may change everything.
    pub(super) async fn root(&self) -> ldap3::Ldap {
        let (connection, mut ldap) = LdapConnAsync::new(&format!("ldap://127.0.0.1:{}", self.port))
            .await
            .expect("it listens");
        tokio::spawn(connection.drive());
        let bound = ldap.simple_bind(ROOT, ROOT_PASSWORD).await.expect("answered");
        bound.success().expect("bound");
        ldap
    }
}
