//! Loads a configuration: reads the file, applies environment overrides, then validates the result.
//!
//! An unknown key does not survive being parsed and serialized again. This detects unknown keys without a second list of names.
//! `HALO_PROXY__LISTEN` overrides `listen` in `[proxy]`. Its value is parsed as TOML, or else taken as a string.

use std::path::{Path, PathBuf};

use glance::Destinations;
use toml::{Table, Value};

use super::file_path::seen_from;
use super::given::Given;
use super::{CONFIG_VERSION, Config, KEY_SHARDS_MAX, Role, ServiceSection};

/// Environment variables with this prefix and a double underscore, or named in [`TOP_LEVEL`], are settings.
const ENV_PREFIX: &str = "HALO_";
const TOP_LEVEL: [&str; 3] = ["HALO_ROLES", "HALO_SHARED_PORTS", "HALO_MEMORY_FOLLOWS_MACHINE"];

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration {}", path.display())]
    Unreadable {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// Not in UTF-8.
    #[error("cannot read the configuration {}", path.display())]
    Encoding {
        path: PathBuf,
        #[source]
        source: text::NotUtf8,
    },
    /// Not TOML, a wrong type, a missing key, or values that contradict each other.
    #[error("the configuration {} is invalid: {reason}", path.display())]
    Invalid { path: PathBuf, reason: String },
}

/// A configuration and the keys in it that nobody knows.
pub struct Loaded {
    /// The settings, paths absolute.
    pub config: Config,
    /// Dotted names of unknown keys, in the file's order: an error for `--check-config`, a warning at start.
    pub unknown: Vec<String>,
    /// Files that were looked for in the working folder, because they are not beside the configuration.
    pub misplaced: Vec<PathBuf>,
}

/// Reads `path` and lays `environment` over it.
///
/// # Errors
/// [`ConfigError`]; the operator corrects the file.
pub fn load(path: &Path, environment: impl Iterator<Item = (String, String)>) -> Result<Loaded, ConfigError> {
    let bytes = std::fs::read(path).map_err(|source| ConfigError::Unreadable {
        path: path.to_owned(),
        source,
    })?;
    let text = text::read(&bytes).map_err(|source| ConfigError::Encoding {
        path: path.to_owned(),
        source,
    })?;
    let absolute = std::path::absolute(path).map_err(|source| ConfigError::Unreadable {
        path: path.to_owned(),
        source,
    })?;
    let base = absolute.parent().unwrap_or_else(|| Path::new("/"));
    parse(text, environment, base).map_err(|(Fault::Toml(reason) | Fault::Contradiction(reason))| {
        ConfigError::Invalid {
            path: path.to_owned(),
            reason,
        }
    })
}

/// The keys of a text that nobody knows, if it is a configuration.
///
/// # Errors
/// With what is wrong in it.
pub fn unknown_keys(text: &str) -> Result<Vec<String>, String> {
    match parse(text, std::iter::empty(), Path::new("/")) {
        Ok(loaded) => Ok(loaded.unknown),
        Err(Fault::Toml(reason) | Fault::Contradiction(reason)) => Err(reason),
    }
}

#[derive(Debug)]
pub enum Fault {
    Toml(String),
    Contradiction(String),
}

impl From<toml::de::Error> for Fault {
    fn from(error: toml::de::Error) -> Self {
        Self::Toml(text::toml_error(&error))
    }
}

pub fn parse(text: &str, environment: impl Iterator<Item = (String, String)>, base: &Path) -> Result<Loaded, Fault> {
    parse_with(text, environment.collect(), base)
}

/// Not generic, so that only this crate compiles the parser.
fn parse_with(text: &str, environment: Vec<(String, String)>, base: &Path) -> Result<Loaded, Fault> {
    let mut table: Table = toml::from_str(text)?;
    let changed = overlay(&mut table, environment.into_iter());
    let given = Given {
        text,
        changed: changed.then_some(&table),
    };
    let read = seen_from(base, || given.read());
    let mut config: Config = read.map_err(|error| given.placed(error))?;
    let mut unknown = Vec::new();
    let known = Table::try_from(&config).map_err(|error| Fault::Contradiction(error.to_string()))?;
    find_unknown(&table, &known, "", &mut unknown);
    let directories = config.identity.iter_mut().flat_map(|identity| &mut identity.ldap);
    let misplaced = directories.flat_map(|section| section.resolve_paths(base)).collect();
    check(&config).map_err(Fault::Contradiction)?;
    Ok(Loaded {
        config,
        unknown,
        misplaced,
    })
}

/// Lays environment variables over the table; true when there was one.
fn overlay(table: &mut Table, environment: impl Iterator<Item = (String, String)>) -> bool {
    let mut changed = false;
    for (name, text) in environment {
        let Some(rest) = name.strip_prefix(ENV_PREFIX) else {
            continue;
        };
        if !rest.contains("__") && !TOP_LEVEL.contains(&name.as_str()) {
            continue;
        }
        let path: Vec<String> = rest.split("__").map(str::to_lowercase).collect();
        // One environment may serve several processes of a machine; a section this one does not have is not for it.
        let section = if path[0] == "console" { "proxy" } else { &path[0] };
        if is_of_a_role(section) && !table.contains_key(section) {
            continue;
        }
        set(table, &path, value_of(&text));
        changed = true;
    }
    changed
}

/// A role's section has its name.
fn is_of_a_role(section: &str) -> bool {
    Value::from(section).try_into::<Role>().is_ok()
}

fn set(table: &mut Table, path: &[String], value: Value) {
    match path {
        [] => {}
        [last] => {
            table.insert(last.clone(), value);
        }
        [first, rest @ ..] => {
            let inner = table.entry(first.clone()).or_insert_with(|| Value::Table(Table::new()));
            if let Value::Table(inner) = inner {
                set(inner, rest, value);
            }
        }
    }
}

fn value_of(text: &str) -> Value {
    let parsed: Result<Table, _> = toml::from_str(&format!("value = {text}"));
    match parsed.map(|mut table| table.remove("value")) {
        Ok(Some(value)) => value,
        _ => Value::String(text.to_owned()),
    }
}

fn find_unknown(given: &Table, known: &Table, prefix: &str, unknown: &mut Vec<String>) {
    for (key, value) in given {
        let name = if prefix.is_empty() {
            key.clone()
        } else {
            format!("{prefix}.{key}")
        };
        match (value, known.get(key)) {
            (_, None) => unknown.push(name),
            (Value::Table(given), Some(Value::Table(known))) => find_unknown(given, known, &name, unknown),
            (Value::Array(given), Some(Value::Array(known))) => {
                for (index, pair) in given.iter().zip(known).enumerate() {
                    if let (Value::Table(given), Value::Table(known)) = pair {
                        find_unknown(given, known, &format!("{name}[{index}]"), unknown);
                    }
                }
            }
            _ => {}
        }
    }
}

/// What types cannot say.
fn check(config: &Config) -> Result<(), String> {
    if config.version != CONFIG_VERSION {
        return Err(format!(
            "version is {}, this release reads {CONFIG_VERSION}: a higher version needs a newer release",
            config.version
        ));
    }
    if config.roles.is_empty() {
        return Err(
            "roles is empty: name at least one of \"storage\", \"proxy\", \"identity\", \"image\", \"compute\""
                .to_owned(),
        );
    }
    check_cluster(config)?;
    for role in &config.roles {
        check_role(config, *role)?;
    }
    if !config.admin.listen.ip().is_loopback() {
        return Err("admin.listen must be a loopback address: its token travels unencrypted".to_owned());
    }
    if config.metrics.as_ref().is_some_and(|metrics| metrics.listen.is_empty()) {
        return Err("metrics.listen needs at least one address".to_owned());
    }
    if config.audit_options().max_bytes < audit::BYTES_MIN {
        return Err(format!("audit.max_bytes must be at least {}", audit::BYTES_MIN));
    }
    Ok(())
}

/// The section of a role.
fn check_role(config: &Config, role: Role) -> Result<(), String> {
    match role {
        Role::Storage => check_storage(config),
        Role::Proxy => {
            let proxy = config.proxy.as_ref().ok_or("role \"proxy\" needs a section [proxy]")?;
            if proxy.listen.is_empty() {
                return Err("proxy.listen needs at least one address".to_owned());
            }
            proxy.s3.check_website_domains()?;
            if proxy.s3.unfinished_upload_days == Some(0) {
                return Err(
                    "proxy.unfinished_upload_days must be at least 1; omit it to keep unfinished uploads forever"
                        .to_owned(),
                );
            }
            let console = config.console.as_ref();
            console.map_or(Ok(()), |console| console.check(proxy.tls.is_some()))
        }
        Role::Identity => {
            let identity = config.identity.as_ref();
            let identity = identity.ok_or("role \"identity\" needs a section [identity]")?;
            if identity.listen.is_empty() {
                return Err("identity.listen needs at least one address".to_owned());
            }
            if identity.options.token_s == 0 {
                return Err("identity.token_s must be at least 1".to_owned());
            }
            Ok(())
        }
        Role::Image => {
            let image = config.image.as_ref();
            check_service("image", image.map(|image| &image.service))?;
            if let Some(Err(why)) = image.map(|image| Destinations::new(&image.settings)) {
                return Err(format!("image.{why}"));
            }
            Ok(())
        }
        Role::Compute => {
            let compute = config.compute.as_ref();
            check_service("compute", compute.map(|compute| &compute.service))?;
            compute.map_or(Ok(()), crate::ComputeSection::check)
        }
    }
}

fn check_service(name: &str, section: Option<&ServiceSection>) -> Result<(), String> {
    match section {
        None => Err(format!("role \"{name}\" needs a section [{name}]")),
        Some(section) if section.listen.is_empty() => Err(format!("{name}.listen needs at least one address")),
        Some(_) => Ok(()),
    }
}

fn check_cluster(config: &Config) -> Result<(), String> {
    let cluster = &config.cluster;
    if cluster.id.parse::<ids::ClusterId>().is_err() {
        return Err("cluster.id must be 32 lower-case hex digits".to_owned());
    }
    if cluster.key_shards == 0 || cluster.key_shards > KEY_SHARDS_MAX {
        return Err(format!("cluster.key_shards must be 1 to {KEY_SHARDS_MAX}"));
    }
    let mut seen_ids = std::collections::BTreeSet::new();
    let mut seen_addresses = std::collections::BTreeSet::new();
    for node in &cluster.nodes {
        if node.id == 0 {
            return Err("cluster.nodes: node ids begin at 1".to_owned());
        }
        if !seen_ids.insert(node.id) {
            return Err(format!("cluster.nodes lists node {} twice", node.id));
        }
        for address in [&node.wire, &node.blobs] {
            let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
            if port.is_none_or(|port| port == 0) {
                return Err(format!("cluster.nodes: {address} is not of the form HOST:PORT"));
            }
            if !seen_addresses.insert(address) {
                return Err(format!("cluster.nodes lists the address {address} twice"));
            }
        }
    }
    if seen_ids.is_empty() {
        return Err("cluster.nodes is empty".to_owned());
    }
    Ok(())
}

fn check_storage(config: &Config) -> Result<(), String> {
    let storage = config
        .storage
        .as_ref()
        .ok_or("role \"storage\" needs a section [storage]")?;
    if !config.cluster.nodes.iter().any(|node| node.id == storage.node) {
        return Err(format!(
            "storage.node is {}, which is not in cluster.nodes",
            storage.node
        ));
    }
    if storage.devices.is_empty() {
        return Err("storage.devices is empty".to_owned());
    }
    for (index, device) in storage.devices.iter().enumerate() {
        let others = &storage.devices[..index];
        if others
            .iter()
            .any(|other| other.id == device.id || other.path == device.path)
        {
            return Err(format!(
                "storage.devices lists device {} or its folder twice",
                device.id
            ));
        }
    }
    Ok(())
}
