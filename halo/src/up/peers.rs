//! Processes that share their addresses must treat clients alike: nobody chooses which of them serves.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::folder::Folder;
use super::plan::{ClusterFile, Shape};
use super::settings_file;

/// The sections that say how clients are treated.
const FOR_CLIENTS: [&str; 4] = ["proxy", "identity", "image", "compute"];

/// A sentence for each peer whose settings are not those of the first. A file that cannot be read is left to its process.
pub(super) fn differences(folder: &Folder, plan: &ClusterFile) -> Vec<String> {
    let peers = plan.nodes().filter(|_| plan.shape == Shape::Peers);
    let mut files = peers.filter_map(|peer| {
        let settings = settings_file::read::<Table>(&folder.process_config(&peer.name));
        Some((&peer.name, settings.ok()?))
    });
    let Some((first, model)) = files.next() else {
        return Vec::new();
    };
    let sentence = |(other, settings): (&String, Table)| {
        let keys = differing_keys(&model, &settings).join(", ");
        (!keys.is_empty()).then(|| {
            format!(
                "{first}/node.toml and {other}/node.toml differ in {keys}: either may serve clients, so make the same change in \
                 every node's file"
            )
        })
    };
    files.filter_map(sentence).collect()
}

fn differing_keys(one: &Table, other: &Table) -> Vec<String> {
    let of_section = |section: &str| below(section, one.get(section), other.get(section));
    FOR_CLIENTS.into_iter().flat_map(of_section).collect()
}

fn below(path: &str, one: Option<&Value>, other: Option<&Value>) -> Vec<String> {
    match (one, other) {
        (Some(Value::Table(one)), Some(Value::Table(other))) => {
            // Each also listens where it alone is found.
            let keys: BTreeSet<_> = one.keys().chain(other.keys()).filter(|key| *key != "listen").collect();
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
}
