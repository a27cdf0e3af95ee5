//! Tests of `halo cluster check` and of a first start on one computer of a larger cluster: with its own address, mounted or
//! unmounted disks, and a user that runs the node. The tests create private mounts and networks, which requires root.

use std::path::Path;
use std::process::{Command, Output};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use ring::{Builder, Device};

/// The node's address; it is added to the loopback interface of a network without others.
const ADDRESS: &str = "10.77.0.9";
/// Runs the node.
const USER: &str = "nobody";

struct Machine {
    dir: tempfile::TempDir,
}

impl Machine {
    /// A machine whose node was never started, its files as root has copied them.
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let at = |name: &str| dir.path().join(name);
        for folder in ["etc/secrets", "etc/tls", "disk", "lib"] {
            std::fs::create_dir_all(at(folder)).expect("made");
        }
        let text = format!(
            r#"
version = 1
roles = ["storage"]
[cluster]
id = "000102030405060708090a0b0c0d0e0f"
secret_file = "secrets/cluster"
at_rest_key_file = "secrets/at-rest"
ring_file = "cluster.ring"
nodes = [{{ id = 1, wire = "{ADDRESS}:7000", blobs = "{ADDRESS}:7001" }}]
tls = {{ ca_file = "tls/ca.crt", certificate_file = "tls/node.crt", key_file = "tls/node.key" }}
[storage]
node = 1
metadata_dir = "../lib/metadata"
devices = [{{ id = 0, path = "../disk" }}]
[admin]
listen = "127.0.0.1:7080"
token_file = "secrets/token"
"#
        );
        std::fs::write(at("etc/node.toml"), text).expect("written");
        for (name, secret) in [
            ("cluster", "a secret of a test"),
            ("at-rest", "ab".repeat(32).as_str()),
            ("token", "token"),
        ] {
            std::fs::write(at("etc/secrets").join(name), secret).expect("written");
        }
        certify(&at("etc/tls"));
        std::fs::write(at("etc/cluster.ring"), ring()).expect("written");
        Self { dir }
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Runs shell lines in this machine's folder, with mounts and a network of their own.
    fn run(&self, script: &str) -> Output {
        let own = format!("chmod 755 .; ip link set lo up; ip address add {ADDRESS}/32 dev lo\n{script}");
        Command::new("unshare")
            .args(["--mount", "--net", "--propagation", "private", "sh", "-c", &own])
            .current_dir(self.path())
            .env("HALO", env!("CARGO_BIN_EXE_halo"))
            .env(
                "CHECK",
                format!("{} cluster check --config etc/node.toml", env!("CARGO_BIN_EXE_halo")),
            )
            .output()
            .expect("unshare runs")
    }
}

fn certify(folder: &Path) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("signed");
    let params = CertificateParams::new(vec!["node-1.halo.internal".to_owned()]).expect("a name");
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, &ca).expect("signed");
    for (name, pem) in [
        ("ca.crt", ca.pem()),
        ("node.crt", certificate.pem()),
        ("node.key", key.serialize_pem()),
    ] {
        std::fs::write(folder.join(name), pem).expect("written");
    }
}

/// A ring of the node's one device.
fn ring() -> Vec<u8> {
    let mut builder = Builder::new(4, 1, 0).expect("a builder");
    let device = Device {
        region: 1,
        zone: 1,
        node: 1,
        address: format!("{ADDRESS}:7001"),
        name: "disk".to_owned(),
        weight: 100.0,
        ..Device::default()
    };
    builder.add(device).expect("added");
    builder.rebalance(0, 1).expect("balanced");
    builder.ring().expect("a ring").to_bytes()
}

/// What was said, without what a test cannot help: who sets the clock, and how full the machine's own disk is.
fn said(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    let own = text
        .lines()
        .filter(|line| !line.contains("clock") && !line.contains(" are free"));
    own.collect::<Vec<_>>().join("\n")
}

fn is_root() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        eprintln!("skipped: needs root");
    }
    is_root
}

#[test]
fn a_machine_says_what_its_node_lacks() {
    if !is_root() {
        return;
    }
    let machine = Machine::new();
    let disk = "mount -t tmpfs -o size=64M,mode=755 tmpfs disk\n";
    let good = machine.run(&format!("{disk} $CHECK"));
    assert_eq!((good.status.code(), said(&good).as_str()), (Some(0), ""), "{good:?}");
    assert_eq!(
        String::from_utf8_lossy(&good.stdout),
        "node 1 can start on this computer\n"
    );
    for (script, wanted) in [
        ("$CHECK", vec!["no disk is mounted on the device folder"]),
        (
            "rmdir disk; $CHECK; mkdir disk",
            vec!["disk does not exist: mount the disk of device 0"],
        ),
        (
            "mount -t tmpfs tmpfs disk; ip address del 10.77.0.9/32 dev lo; $CHECK",
            vec!["this computer does not have the address 10.77.0.9"],
        ),
        (
            "mv etc/secrets/token etc/secrets/at-rest lib; $CHECK; mv lib/token lib/at-rest etc/secrets",
            vec![
                "secrets/token does not exist",
                "secrets/at-rest does not exist",
                "no disk is mounted",
            ],
        ),
        (
            "mount -t tmpfs tmpfs disk; mount -t tmpfs -o ro tmpfs lib; $CHECK",
            vec!["metadata is not writable: Read-only file system"],
        ),
    ] {
        let output = machine.run(&format!("{script}\n"));
        let told = said(&output);
        assert!(wanted.iter().all(|wanted| told.contains(wanted)), "{script}: {told}");
        assert_eq!(
            told.lines().count(),
            wanted.len(),
            "{script}: one sentence for each: {told}"
        );
        assert!(!output.stdout.starts_with(b"node 1"), "{script}");
    }
    assert!(!machine.path().join("lib/metadata").exists(), "nothing was made");
}

#[test]
fn root_gives_the_nodes_files_to_its_user_and_nothing_else() {
    if !is_root() {
        return;
    }
    let machine = Machine::new();
    let at = |name: &str| machine.path().join(name);
    std::fs::write(at("etc/secrets/other"), "not the node's").expect("written");
    std::fs::hard_link(at("etc/secrets/other"), at("etc/join-token")).expect("linked");
    std::fs::write(at("lib/others"), "not the node's").expect("written");
    std::os::unix::fs::symlink("../lib/others", at("etc/first-admin.json")).expect("linked");
    let script = format!(
        "chmod 700 etc/secrets; chown {USER} lib
         mount -t tmpfs -o size=64M,mode=755 tmpfs disk
         $CHECK --user {USER} || exit 1
         stat -c '%U %n' etc etc/node.toml etc/secrets etc/secrets/cluster etc/tls/node.key disk
         echo; stat -c '%U %n' etc/secrets/other lib/others
         echo used > disk/data; chown root disk; $CHECK --user {USER} 2>&1; stat -c '%U %n' disk"
    );
    let output = machine.run(&script);
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    let (given, rest) = told.split_once("\n\n").unwrap_or_else(|| panic!("{output:?}"));
    let owners: Vec<_> = given.lines().skip(1).collect();
    assert!(
        owners.len() == 6 && owners.iter().all(|line| line.starts_with(USER)),
        "{told}"
    );
    assert!(rest.starts_with("root etc/secrets/other\nroot lib/others\n"), "{told}");
    assert!(
        rest.ends_with("root disk\n") && rest.contains("is not writable: Permission denied"),
        "{told}"
    );
}

#[test]
fn a_first_start_makes_no_device_where_a_disk_is_missing() {
    if !is_root() {
        return;
    }
    let machine = Machine::new();
    let status = "\"$HALO\" admin --endpoint http://127.0.0.1:7080 --token-file etc/secrets/token status --json";
    let script = format!(
        "rmdir disk; \"$HALO\" server --config etc/node.toml 2>log & server=$!
         for i in $(seq 300); do {status} | grep -q 'not mounted' && break; sleep 0.1; done
         {status}; test -e disk && echo MADE
         kill $server; wait $server; mkdir -p disk; cat log >&2"
    );
    let output = machine.run(&script);
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        told.contains("its disk is not mounted") && !told.contains("MADE"),
        "{output:?}"
    );
}
