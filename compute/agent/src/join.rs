//! `halo-agent join`: registers a new key with a one-time token, and writes the agent's configuration.
//!
//! ```text
//! KEY.new saved -> the service accepts its hash -> ca.pem -> KEY.new renamed to KEY -> agent.toml
//! ```
//! The service accepts the same token and key again, so the command can be repeated after any step. A host that has
//! already joined keeps its files until the new key is accepted.

use std::fs::{self, DirBuilder, File};
use std::net::Ipv4Addr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use clock::Rng;
use compute_protocol::join::{PATH, Request, Token};
use hyper::StatusCode;
use sha2::{Digest, Sha256};
use tokio::time::timeout;
use toml_edit::{Array, DocumentMut, InlineTable, table, value};

use crate::compute_client::Transport;
use crate::config::{self, Config};
use crate::data_folder::replace;
use crate::pid_lock::{agent_lock, holder};

/// The configuration file of the package's systemd unit.
pub const PACKAGE_CONFIG: &str = "/etc/halo-agent/agent.toml";
const SYSTEM_CAS: &str = "/etc/ssl/certs/ca-certificates.crt";
const CA_FILE: &str = "ca.pem";
const REQUEST_MAX: Duration = Duration::from_secs(30);

/// What the operator adds to the token.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Options {
    /// Configuration file to write; the key and the CA go next to it. Other settings in an existing file are kept
    #[arg(long, value_name = "FILE", default_value = PACKAGE_CONFIG)]
    pub config: PathBuf,
    /// This host's IPv4 address for tunnels to other hosts [default: the one it reaches the compute service from]
    #[arg(long, value_name = "IP")]
    pub tunnel_address: Option<Ipv4Addr>,
    /// Connect a physical network through an existing bridge; may be repeated
    #[arg(long, value_name = "PHYSNET=BRIDGE", value_parser = mapping)]
    pub bridge: Vec<(String, String)>,
    /// Connect a physical network through a dedicated interface; may be repeated
    #[arg(long, value_name = "PHYSNET=INTERFACE", value_parser = mapping)]
    pub interface: Vec<(String, String)>,
}

fn mapping(text: &str) -> Result<(String, String), &'static str> {
    let (physical, link) = text
        .split_once('=')
        .ok_or("expected two names, such as physnet1=br-ex")?;
    Ok((physical.to_owned(), link.to_owned()))
}

/// Joins the token's cluster. Blocks.
///
/// # Errors
/// With what to do. Invalid options are found before the token is used.
pub fn join(token: &Token, options: &Options, rng: &dyn Rng) -> anyhow::Result<()> {
    let path = std::path::absolute(&options.config)?;
    let text = configuration(token, options, &path)?;
    let config = Config::parse(&text, &path)?;
    // A second agent would take over the first one's data folder, and disconnect its VMs.
    ensure!(
        config.key_file.exists() || holder(&agent_lock(&config))?.is_none(),
        "this computer is already a host of the cluster, with another configuration; run this command on the new host"
    );
    let ca = match &token.ca {
        Some(ca) => Some(ca.clone()),
        None => config.authority()?,
    };
    let transport = Transport::new(ca.as_deref()).map_err(|problem| anyhow!(problem))?;
    let pending = Config {
        key_file: config.key_file.with_added_extension("new"),
        ..config.clone()
    };
    if !pending.key_file.exists() {
        let mut key = [0; 32];
        rng.fill(&mut key);
        write(&pending.key_file, &hex::encode(key), 0o600)?;
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let accepts = |key: String| runtime.block_on(register(&transport, token, &key));
    let is_new = accepts(pending.key()?)?;
    // An earlier run with this token may have renamed its key already.
    ensure!(
        is_new || config.key().map_or(Ok(false), accepts)?,
        "the token is wrong, used or expired; create a new one with: halo admin compute add {}",
        token.host
    );
    if let Some(ca) = &token.ca {
        write(&path.with_file_name(CA_FILE), ca, 0o644)?;
    }
    let installed = if is_new {
        fs::rename(&pending.key_file, &config.key_file)
    } else {
        fs::remove_file(&pending.key_file)
    };
    installed.with_context(|| format!("cannot write {}", config.key_file.display()))?;
    write(&path, &text, 0o644)
}

/// The new text of the configuration file at `path`.
fn configuration(token: &Token, options: &Options, path: &Path) -> anyhow::Result<String> {
    let before = if path.exists() {
        config::read(path)?
    } else {
        String::new()
    };
    let mut file: DocumentMut = before
        .parse()
        .map_err(|error| anyhow::anyhow!("{}: {}", path.display(), text::toml_error(&error)))?;
    for (key, new) in [("cluster", &token.cluster), ("host", &token.host)] {
        if let Some(old) = file.get(key).and_then(|old| old.as_str()).filter(|old| old != new) {
            bail!(
                "{} is for {key} {old:?}, but the token is for {new:?}; run `halo-agent stop` and remove the file first",
                path.display()
            );
        }
        file[key] = value(new);
    }
    let beside = |name| {
        anyhow::Ok(value(
            path.with_file_name(name).to_str().context("--config must be UTF-8")?,
        ))
    };
    file["compute"] = value(Array::from_iter(&token.compute));
    file.entry("key_file").or_insert(beside("key")?);
    if token.ca.is_some() {
        file["ca_file"] = beside(CA_FILE)?;
    } else if token.compute.iter().any(|url| url.starts_with("https:")) {
        file.entry("ca_file").or_insert(value(SYSTEM_CAS));
    }
    if let Some(address) = options.tunnel_address {
        file["tunnel_address"] = value(address.to_string());
    }
    let mut seen = Vec::new();
    for (kind, mappings) in [("bridge", &options.bridge), ("interface", &options.interface)] {
        for (physical, link) in mappings {
            ensure!(!seen.contains(&physical), "physical network {physical} is given twice");
            seen.push(physical);
            let networks = file.entry("physical_networks").or_insert(table()).as_table_like_mut();
            let networks = networks.context("physical_networks must be a table")?;
            networks.insert(physical, value(InlineTable::from_iter([(kind, link)])));
        }
    }
    Ok(file.to_string())
}

/// Whether the first process that responds accepts the key.
async fn register(transport: &Transport, token: &Token, key: &str) -> anyhow::Result<bool> {
    let body = serde_json::to_vec(&Request {
        host: token.host.clone(),
        secret: token.secret.clone(),
        key_sha256: hex::encode(Sha256::digest(key)),
    })?;
    let mut failures = Vec::new();
    for process in &token.compute {
        let url = format!("{}{PATH}", process.trim_end_matches('/'));
        let sent = transport.post(&url, &[("content-type", "application/json")], body.clone().into());
        let why = match timeout(REQUEST_MAX, sent).await {
            Ok(Ok(response)) => match response.status() {
                StatusCode::NO_CONTENT => return Ok(true),
                StatusCode::UNAUTHORIZED => return Ok(false),
                status => format!("it returned {status}"),
            },
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {} s", REQUEST_MAX.as_secs()),
        };
        failures.push(format!("{process}: {why}"));
    }
    bail!(
        "cannot reach the compute service ({}); fix that and repeat this command",
        failures.join("; ")
    )
}

fn write(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let written = || {
        let path = std::path::absolute(path)?;
        let folder = path.parent().unwrap_or(&path);
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        replace(&path, text.as_bytes(), mode)?;
        File::open(folder)?.sync_all()
    };
    written().with_context(|| format!("cannot write {} (this command needs root)", path.display()))
}
