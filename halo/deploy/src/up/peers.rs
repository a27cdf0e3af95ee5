//! Checks that processes that share their addresses have the same client-facing settings, because any of them may get a request.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::create::CreateError;
use super::folder::Folder;
use super::plan::{ClusterFile, Shape};
use super::settings_file;

/// The sections that say how clients are treated.
pub(super) const FOR_CLIENTS: [&str; 7] = ["proxy", "console", "identity", "image", "compute", "http", "audit"];
/// Those of them that belong to no role, and that a new configuration lacks.
pub(super) const OPTIONAL: [&str; 3] = ["console", "http", "audit"];
/// The keys in which peers differ: each also listens where it alone is found, and has its own audit log.
pub(super) const OWN: [&str; 3] = ["listen", "agent_url", "file"];

/// A sentence for each peer whose settings are not those of the first. A file that cannot be read is left to its process.
pub(super) fn differences(folder: &Folder, plan: &ClusterFile) -> Vec<String> {
    let peers = plan.nodes().filter(|_| plan.shape == Shape::Peers);
    let mut files = peers.filter_map(|peer| Some((&peer.name, settings(folder, &peer.name).ok()?)));
    let Some((first, model)) = files.next() else {
        return Vec::new();
    };
    let sentence = |(other, settings): (&String, Table)| {
        let keys = differing_keys(&model, &settings).join(", ");
        (!keys.is_empty()).then(|| {
            format!(
                "{first}/node.toml and {other}/node.toml differ in {keys}: either may serve clients, so make the same change in \
                 every node's file; put shared files next to the nodes' folders (../NAME)"
            )
        })
    };
    files.filter_map(sentence).collect()
}

/// The settings of a process, with their paths as the other processes would write them.
pub(super) fn settings(folder: &Folder, process: &str) -> Result<Table, CreateError> {
    let mut settings: Table = settings_file::read(&folder.process_config(process))?;
    see_from_beside(&mut settings, process);
    Ok(settings)
}

fn see_from_beside(settings: &mut Table, process: &str) {
    for (key, value) in settings.iter_mut() {
        match value {
            Value::String(path) if key.ends_with("_file") && !path.starts_with('/') && !path.starts_with("../") => {
                *path = format!("../{process}/{path}");
            }
            Value::Table(inner) => see_from_beside(inner, process),
            Value::Array(list) => {
                let tables = list.iter_mut().filter_map(Value::as_table_mut);
                tables.for_each(|inner| see_from_beside(inner, process));
            }
            _ => {}
        }
    }
}

fn differing_keys(one: &Table, other: &Table) -> Vec<String> {
    let of_section = |section: &str| below(section, one.get(section), other.get(section));
    FOR_CLIENTS.into_iter().flat_map(of_section).collect()
}

fn below(path: &str, one: Option<&Value>, other: Option<&Value>) -> Vec<String> {
    match (one, other) {
        (Some(Value::Table(one)), Some(Value::Table(other))) => {
            let keys: BTreeSet<_> = one
                .keys()
                .chain(other.keys())
                .filter(|key| !OWN.contains(&key.as_str()))
                .collect();
            let of_key = |key: &String| below(&format!("{path}.{key}"), one.get(key), other.get(key));
            keys.into_iter().flat_map(of_key).collect()
        }
        _ if one == other => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_clients_would_notice_is_named_and_nothing_else() {
        let one =
            "[storage]\nnode = 1\n[compute]\nlisten = ['a']\n[proxy]\nsigv2 = false\n[proxy.swift]\nread_only = true";
        let other = "[storage]\nnode = 2\n[compute]\nlisten = ['b']\n[proxy]\nsigv2 = true\n[proxy.swift]";
        let [one, other] = [one, other].map(|text| text.parse::<Table>().expect("TOML"));
        assert_eq!(differing_keys(&one, &other), ["proxy.sigv2", "proxy.swift.read_only"]);
        assert!(differing_keys(&one, &one).is_empty());
    }

    #[test]
    fn one_relative_path_in_two_folders_names_two_files() {
        let text = "[proxy.swift]\nv1_users_file = 'users'\n[proxy.tls]\nkey_file = '../key'\ncertificate_file = '/crt'\n\
                    [[identity.ldap]]\nca_file = 'ca'";
        let [one, other] = ["node-1", "node-2"].map(|process| {
            let mut settings = text.parse::<Table>().expect("TOML");
            see_from_beside(&mut settings, process);
            settings
        });
        assert_eq!(
            differing_keys(&one, &other),
            ["proxy.swift.v1_users_file", "identity.ldap"]
        );
        assert_eq!(one["proxy"]["swift"]["v1_users_file"].as_str(), Some("../node-1/users"));
    }
}
