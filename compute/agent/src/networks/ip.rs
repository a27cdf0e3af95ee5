//! Namespaces, bridges and taps through the program `ip`.

use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use compute_protocol::Network;
use uuid::Uuid;

use super::NetworkError;

/// The bridge in each namespace.
pub(super) const BRIDGE: &str = "br0";
/// Where namespaces have their names.
const PLACES: &str = "/run/netns";

/// The namespace of a network.
pub(super) fn namespace(network: Uuid) -> String {
    format!("halo-{network}")
}

/// Where a namespace can be entered.
fn place(network: Uuid) -> PathBuf {
    Path::new(PLACES).join(namespace(network))
}

/// Whether the namespace is there. Its name alone says little: in a container that was started again the file is left, and
/// nothing is mounted on it.
pub(super) fn exists(network: Uuid) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|about| about.dev()).ok();
    device(&place(network)).is_some_and(|own| Some(own) != device(Path::new(PLACES)))
}

/// Makes the namespace with its bridge, unless it is whole already.
pub(super) fn make(network: &Network) -> Result<(), NetworkError> {
    let name = namespace(network.id);
    if !exists(network.id) {
        remove(network.id)?;
        ip(&["netns", "add", &name])?;
    }
    if ip(&["-n", &name, "link", "show", "dev", BRIDGE]).is_ok() {
        return Ok(());
    }
    // A try that was cut short may have left its bridge; mostly there is none.
    let _none = ip(&["-n", &name, "link", "delete", "dev", "making"]);
    let (address, prefix, mtu) = (network.dhcp, network.cidr.prefix(), network.mtu);
    // Without an address of its own a bridge takes the lowest of its taps, and machines would ask for it again.
    let [a, b, c, d, e, ..] = network.id.into_bytes();
    let mac = compute_protocol::Mac([2, a, b, c, d, e]);
    // The bridge comes last to its name: whoever finds br0 finds it whole.
    batch(
        &name,
        &format!(
            "link set lo up\n\
             link add making type bridge forward_delay 0 stp_state 0\n\
             link set making address {mac} mtu {mtu}\n\
             addr add {address}/{prefix} brd + dev making\n\
             link set making name {BRIDGE}\n\
             link set {BRIDGE} up\n"
        ),
    )
}

/// Moves a tap into the namespace and onto the bridge, from wherever it is of the two.
pub(super) fn attach(network: Uuid, tap: &str) -> Result<(), NetworkError> {
    let name = namespace(network);
    if ip(&["-n", &name, "link", "show", "dev", tap]).is_err() {
        ip(&["link", "set", "dev", tap, "netns", &name])?;
    }
    ip(&["-n", &name, "link", "set", "dev", tap, "master", BRIDGE, "up"])
}

/// Ends the namespace, and with it all that is inside; also removes a name that was left alone.
pub(super) fn remove(network: Uuid) -> Result<(), NetworkError> {
    if place(network).exists() {
        ip(&["netns", "delete", &namespace(network)])?;
    }
    Ok(())
}

fn batch(namespace: &str, commands: &str) -> Result<(), NetworkError> {
    let refused = |source| NetworkError::Host {
        doing: "ip cannot be started (it comes with iproute2)",
        source,
    };
    let mut child = Command::new("ip")
        .args(["-n", namespace, "-batch", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(refused)?;
    if let Some(mut stdin) = child.stdin.take() {
        stdin.write_all(commands.as_bytes()).map_err(refused)?;
    }
    judged("ip", &child.wait_with_output().map_err(refused)?)
}

fn ip(arguments: &[&str]) -> Result<(), NetworkError> {
    run("ip", Command::new("ip").args(arguments))
}

/// Runs a program to its end.
pub(super) fn run(program: &'static str, command: &mut Command) -> Result<(), NetworkError> {
    let output = command
        .stdin(Stdio::null())
        .output()
        .map_err(|source| NetworkError::Host {
            doing: "a program cannot be started (ip comes with iproute2, dnsmasq with dnsmasq-base)",
            source,
        })?;
    judged(program, &output)
}

fn judged(program: &'static str, output: &Output) -> Result<(), NetworkError> {
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(NetworkError::Program {
        program,
        said: said.trim().lines().next_back().unwrap_or("no error output").to_owned(),
    })
}
