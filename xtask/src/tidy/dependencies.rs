//! Rules for `Cargo.toml`: dependencies point one way, each is used, and no module shadows a workspace crate.

use std::collections::BTreeMap;

use anyhow::Context;
use toml::Table;

use super::TrackedFile;
use super::workspace::HACK;

/// Which of our crates a crate may use. A crate that is not listed is a service on top of the others.
const MAY_USE: &[(&str, &[&str])] = &[
    ("ids", &[]),
    ("clock", &[]),
    ("text", &[]),
    ("tasks", &[]),
    ("http-client", &["text"]),
    ("md5-lanes", &["clock"]),
    ("metadata", &["ids", "clock"]),
    ("ring-builder", &["ids", "clock", "text"]),
    ("blobs", &["ids", "clock"]),
    ("wire", &["ids", "clock", "tasks", "text", "metadata", "blobs"]),
    (
        "client",
        &["ids", "clock", "tasks", "metadata", "ring-builder", "blobs", "wire"],
    ),
    ("devices", &["ids", "clock", "tasks", "blobs"]),
    (
        "node",
        &[
            "ids",
            "clock",
            "tasks",
            "metadata",
            "ring-builder",
            "blobs",
            "wire",
            "client",
            "devices",
        ],
    ),
    (
        "store",
        &[
            "ids",
            "clock",
            "md5-lanes",
            "metadata",
            "ring-builder",
            "blobs",
            "client",
        ],
    ),
    ("ledger", &["clock", "store"]),
    ("kms", &["http-client", "clock", "text", "store", "ledger"]),
    ("audit", &["clock", "tasks"]),
    (
        "identity",
        &[
            "oidc",
            "clock",
            "tasks",
            "text",
            "http-client",
            "store",
            "ledger",
            "audit",
            "access-policy",
        ],
    ),
    ("http-server", &["clock", "text", "audit"]),
    (
        "openstack",
        &["clock", "text", "store", "ledger", "audit", "identity", "http-server"],
    ),
    ("access-policy", &[]),
    ("iam", &["clock", "store", "audit", "identity", "access-policy"]),
    ("oidc", &["http-client"]),
    ("iam-api", &["oidc", "text", "identity", "access-policy", "iam"]),
    ("keystone", &["ledger", "identity", "openstack"]),
    (
        "proxy",
        &[
            "ledger",
            "http-client",
            "clock",
            "text",
            "store",
            "audit",
            "identity",
            "http-server",
            "access-policy",
            "iam",
        ],
    ),
    (
        "transfer",
        &[
            "volume-backup",
            "ledger",
            "http-client",
            "amqp",
            "clock",
            "store",
            "identity",
            "access-policy",
            "proxy",
        ],
    ),
    ("usage", &["ledger", "http-server", "clock", "store", "identity"]),
    ("inspector", &[]),
    ("sha512", &[]),
    (
        "glance",
        &[
            "ledger",
            "http-client",
            "clock",
            "store",
            "identity",
            "http-server",
            "openstack",
            "inspector",
            "sha512",
        ],
    ),
    (
        "halo-console",
        &[
            "http-client",
            "clock",
            "text",
            "store",
            "audit",
            "identity",
            "http-server",
            "proxy",
            "iam",
        ],
    ),
    ("halo-cli", &["http-client", "clock", "text"]),
    (
        "halo-config",
        &[
            "http-client",
            "ids",
            "clock",
            "text",
            "ring-builder",
            "wire",
            "devices",
            "node",
            "audit",
            "identity",
            "http-server",
            "proxy",
            "glance",
            "compute",
            "kms",
            "halo-console",
            "halo-cli",
            "iam-api",
        ],
    ),
    (
        "halo-deploy",
        &[
            "client",
            "http-client",
            "compute-protocol",
            "datapath",
            "ids",
            "clock",
            "text",
            "ring-builder",
            "blobs",
            "node",
            "identity",
            "http-server",
            "proxy",
            "compute",
            "kms",
            "halo-console",
            "halo-cli",
            "halo-config",
        ],
    ),
    (
        "halo-admin",
        &[
            "volume-backup",
            "transfer",
            "usage",
            "http-client",
            "compute-protocol",
            "openstack",
            "ids",
            "clock",
            "tasks",
            "text",
            "metadata",
            "ring-builder",
            "blobs",
            "wire",
            "client",
            "node",
            "store",
            "audit",
            "identity",
            "proxy",
            "compute",
            "volume",
            "kms",
            "halo-cli",
            "halo-config",
            "halo-deploy",
            "access-policy",
            "iam",
        ],
    ),
    (
        "halo-bench",
        &["http-client", "clock", "halo-cli", "halo-config", "halo-deploy"],
    ),
    (
        PROGRAM,
        &[
            "http-client",
            "volume-backup",
            "transfer",
            "ledger",
            "usage",
            "ids",
            "clock",
            "tasks",
            "text",
            "metadata",
            "ring-builder",
            "blobs",
            "wire",
            "client",
            "devices",
            "node",
            "store",
            "audit",
            "identity",
            "http-server",
            "openstack",
            "keystone",
            "proxy",
            "glance",
            "compute",
            "network",
            "volume",
            "kms",
            "halo-cli",
            "halo-config",
            "halo-deploy",
            "halo-admin",
            "halo-bench",
            "halo-console",
            "iam",
            "iam-api",
            "ec2",
        ],
    ),
    (
        "ec2",
        &[
            "clock",
            "identity",
            "openstack",
            "access-policy",
            "iam",
            "glance",
            "compute-protocol",
            "network",
            "volume",
            "compute",
        ],
    ),
    ("compute-protocol", &[]),
    ("amqp", &["text", "http-client"]),
    ("broker", &["amqp", "compute-protocol"]),
    (
        "network",
        &["clock", "store", "identity", "openstack", "compute-protocol", "ledger"],
    ),
    ("datapath", &["compute-protocol"]),
    ("nbd", &[]),
    ("volume-backup", &["clock"]),
    ("volume-disk", &["clock", "store", "ledger"]),
    (
        "volume",
        &[
            "clock",
            "tasks",
            "store",
            "identity",
            "openstack",
            "http-server",
            "glance",
            "ledger",
            "nbd",
            "volume-disk",
            "volume-backup",
        ],
    ),
    (
        "compute",
        &[
            "clock",
            "tasks",
            "store",
            "identity",
            "openstack",
            "compute-protocol",
            "broker",
            "ledger",
            "network",
            "volume",
            "glance",
            "audit",
            "http-server",
        ],
    ),
    (
        "halo-agent",
        &[
            "http-client",
            "clock",
            "text",
            "compute-protocol",
            "broker",
            "datapath",
            "inspector",
        ],
    ),
    (
        "fuzz",
        &[
            "datapath",
            "halo-admin",
            "halo-deploy",
            "volume",
            "amqp",
            "node",
            "oidc",
            "text",
            "transfer",
            "usage",
            "volume-backup",
            "nbd",
            "metadata",
            "ring-builder",
            "wire",
            "devices",
            "proxy",
            "inspector",
            "access-policy",
        ],
    ),
    (
        "simulation",
        &[
            "ids",
            "clock",
            "metadata",
            "ring-builder",
            "blobs",
            "wire",
            "client",
            "devices",
            "node",
            "store",
        ],
    ),
    ("xtask", &["clock", HACK]),
    (HACK, &[]),
    ("recordings", &[]),
];
/// The crate that starts all services.
const PROGRAM: &str = "halo";
/// What a service that is not listed may use. Only [`PROGRAM`] may use such a service.
const SERVICE_MAY_USE: &[&str] = &[
    "clock",
    "text",
    "tasks",
    "http-client",
    "store",
    "ledger",
    "identity",
    "openstack",
    "access-policy",
    "iam",
    "glance",
    "compute-protocol",
    "network",
    "volume",
    "compute",
];
/// Libraries whose name in the code is not the package's.
const OTHER_NAMES: [(&str, &str); 2] = [("ring-builder", "ring"), ("md-5", "md5")];

pub(super) fn check(tree: &[TrackedFile]) -> anyhow::Result<Vec<String>> {
    let mut crates = BTreeMap::new();
    for file in tree.iter().filter(|file| file.path.ends_with("/Cargo.toml")) {
        let manifest: Table = toml::from_str(&file.text).with_context(|| file.path.clone())?;
        let package = manifest.get("package");
        if let Some(name) = package.and_then(|package| package.get("name")?.as_str()) {
            crates.insert(name.to_owned(), (&file.path, manifest));
        }
    }
    let mut complaints = Vec::new();
    for (name, (path, manifest)) in &crates {
        let code = code_of(tree, path.trim_end_matches("Cargo.toml"));
        for section in ["dependencies", "dev-dependencies"] {
            let used = manifest.get(section).and_then(toml::Value::as_table);
            for dependency in used.into_iter().flat_map(Table::keys) {
                complaints.extend(unused(path, dependency, &code));
                if crates.contains_key(dependency) {
                    complaints.extend(direction(name, dependency).filter(|_| section == "dependencies"));
                    complaints.extend(hidden(path, dependency, &code));
                }
            }
        }
    }
    Ok(complaints)
}

fn direction(name: &str, dependency: &str) -> Option<String> {
    let listed = |name: &str| MAY_USE.iter().find(|(listed, _)| *listed == name);
    let allowed = listed(name).map_or(SERVICE_MAY_USE, |(_, allowed)| allowed);
    let starts_service = name == PROGRAM && listed(dependency).is_none();
    (!starts_service && !allowed.contains(&dependency)).then(|| {
        format!("{name} must not use {dependency}: dependencies point one way (xtask/src/tidy/dependencies.rs)")
    })
}

fn unused(manifest: &str, dependency: &str, code: &str) -> Option<String> {
    let is_for_cargo = manifest.contains(HACK) || [HACK, "librocksdb-sys"].contains(&dependency);
    (!is_for_cargo && !mentions(code, &name_in_code(dependency)))
        .then(|| format!("{manifest}: {dependency} is not used"))
}

/// A path that begins with such a name means one thing in one file, and another in the next.
fn hidden(manifest: &str, dependency: &str, code: &str) -> Option<String> {
    let is_module = mentions(code, &format!("mod {}", name_in_code(dependency)));
    is_module.then(|| format!("{manifest}: a module bears the name of {dependency}"))
}

fn name_in_code(dependency: &str) -> String {
    let other = OTHER_NAMES.iter().find(|(package, _)| *package == dependency);
    other.map_or_else(|| dependency.replace('-', "_"), |(_, name)| (*name).to_owned())
}

fn mentions(code: &str, name: &str) -> bool {
    let word = |c: char| c.is_alphanumeric() || c == '_';
    code.match_indices(name).any(|(at, _)| {
        let before = code[..at].chars().next_back();
        let after = code[at + name.len()..].chars().next();
        !before.is_some_and(word) && !after.is_some_and(word)
    })
}

/// The code of the crate in `folder`, without that of crates in folders below.
fn code_of(tree: &[TrackedFile], folder: &str) -> String {
    let of_crate = |path: &str| {
        let manifests = tree.iter().filter_map(|file| file.path.strip_suffix("Cargo.toml"));
        let own = manifests.filter(|crate_folder| path.starts_with(crate_folder));
        own.max_by_key(|crate_folder| crate_folder.len()) == Some(folder)
    };
    let inside = tree
        .iter()
        .filter(|file| file.path.starts_with(folder) && file.path.ends_with(".rs") && of_crate(&file.path));
    inside.map(|file| file.text.as_str()).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_against_the_direction_is_refused() {
        assert!(direction("metadata", "client").is_some());
        assert!(direction("store", "proxy").is_some());
        assert!(direction("store", "node").is_some());
        assert!(direction("identity", "openstack").is_some());
        assert!(direction("store", "client").is_none());
        assert!(direction("a-new-service", "ledger").is_none());
        assert!(direction("halo", "a-new-service").is_none());
        assert!(direction("a-new-service", "node").is_some());
        assert!(direction("compute", "a-new-service").is_some());
        assert!(direction("halo", "simulation").is_some());
    }

    #[test]
    fn directions_and_module_names_concern_only_our_crates() {
        let file = |path: &str, text: &str| TrackedFile {
            path: path.to_owned(),
            text: text.to_owned(),
        };
        let tree = [
            file("node/Cargo.toml", "package.name = 'node'"),
            file(
                "store/Cargo.toml",
                "package.name = 'store'\ndependencies = { node = '1', time = '1' }",
            ),
            file("store/src/lib.rs", "mod node; mod time;"),
        ];
        let complaints = check(&tree).expect("valid manifests");
        assert_eq!(complaints.len(), 2, "{complaints:?}");
        assert!(complaints.iter().all(|complaint| complaint.contains(" node")));
    }

    #[test]
    fn a_crate_in_a_folder_below_does_not_speak_for_the_outer_one() {
        let file = |path: &str, text: &str| TrackedFile {
            path: path.to_owned(),
            text: text.to_owned(),
        };
        let tree = [
            file("a/Cargo.toml", ""),
            file("a/src/lib.rs", "use bytes::Bytes;"),
            file("a/b/Cargo.toml", ""),
            file("a/b/src/lib.rs", "use md5::Md5;"),
        ];
        assert_eq!(code_of(&tree, "a/"), "use bytes::Bytes;");
        assert_eq!(code_of(&tree, "a/b/"), "use md5::Md5;");
    }

    #[test]
    fn a_module_with_the_name_of_a_crate_is_found() {
        assert!(hidden("x", "client", "pub mod client;").is_some());
        assert!(hidden("x", "ring-builder", "mod ring;").is_some());
        assert!(hidden("x", "client", "mod client_calls;").is_none());
    }

    #[test]
    fn a_dependency_nobody_names_is_found() {
        assert!(unused("x", "md-5", "use md5::Md5;").is_none());
        assert!(unused("x", "http-body", "use http_body_util::Full;").is_some());
        assert!(unused("x", "http-body", "impl http_body::Body for X {}").is_none());
    }
}
