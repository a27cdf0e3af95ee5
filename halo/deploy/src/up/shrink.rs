//! Updates a cluster's folder after a node was removed. The node's process is dropped from the plan, and its data stays on disk.

use std::collections::BTreeSet;

use halo_cli::secret::write_private;
use toml_edit::{Array, DocumentMut, Item, Value};

use super::cluster::Cluster;
use super::create::{CreateError, write_json};
use super::settings_file;

/// Forgets the process of `node`, and takes it out of the other processes' configurations.
///
/// # Errors
/// When a file cannot be written; what was written is written anew by the next attempt.
pub fn forget(cluster: &Cluster, node: u64) -> Result<(), CreateError> {
    let mut plan = cluster.plan.clone();
    plan.processes.retain(|process| process.node != Some(node));
    plan.last_node = plan.last_node.max(node);
    if plan == cluster.plan {
        return Ok(());
    }
    for process in &plan.processes {
        let path = cluster.folder.process_config(&process.name);
        let mut config: DocumentMut = settings_file::read(&path)?;
        strike(&mut config, node);
        if let Some(founders) = plan.first_nodes() {
            name_founders(&mut config, &founders);
        }
        write_private(&path, config.to_string().as_bytes())?;
    }
    write_json(&cluster.folder.cluster_file(), &plan)
}

/// Sets `cluster.first_nodes`, unless somebody has.
fn name_founders(config: &mut DocumentMut, founders: &BTreeSet<u64>) {
    if let Some(cluster) = config.get_mut("cluster").and_then(Item::as_table_like_mut) {
        let ids: Array = founders.iter().filter_map(|id| i64::try_from(*id).ok()).collect();
        cluster.entry("first_nodes").or_insert(toml_edit::value(ids));
    }
}

/// Takes a node out of `cluster.nodes`, in either way to write that list.
fn strike(config: &mut DocumentMut, node: u64) {
    let stays = |id: Option<i64>| id.and_then(|id| u64::try_from(id).ok()) != Some(node);
    let Some(nodes) = config.get_mut("cluster").and_then(|cluster| cluster.get_mut("nodes")) else {
        return;
    };
    if let Some(tables) = nodes.as_array_of_tables_mut() {
        tables.retain(|one| stays(one.get("id").and_then(Item::as_integer)));
    } else if let Some(values) = nodes.as_array_mut() {
        values.retain(|one| {
            let id = one.as_inline_table().and_then(|one| one.get("id"));
            stays(id.and_then(Value::as_integer))
        });
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::up::create::{create_for_test, read};
    use crate::up::folder::Folder;
    use crate::up::plan::{FromBase, Layout, Shape, plan};

    #[test]
    fn a_removed_node_is_not_started_again_and_nobody_is_configured_to_know_it() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(&dir.path().join("data")).expect("absolute");
        let layout = Layout {
            nodes: 4,
            devices_per_node: 1,
            shape: Shape::Separate,
            tls: false,
            region: "r".into(),
        };
        let plan = plan("0f".repeat(16), &layout, &mut FromBase(9000)).expect("ports");
        create_for_test(&folder, &plan);
        let cluster = Cluster {
            folder: folder.clone(),
            plan,
        };
        let changed = "stop_wait_s = 600 # Large images.";
        let services = folder.process_config("services");
        let text = std::fs::read_to_string(&services).expect("written");
        std::fs::write(&services, text.replace("stop_wait_s = 15", changed)).expect("written");
        forget(&cluster, 4).expect("forgotten");
        let left = read(&folder).expect("readable").expect("a cluster");
        assert_eq!((left.nodes().count(), left.last_node), (3, 4));
        for process in &left.processes {
            let path = folder.process_config(&process.name);
            let loaded = halo_config::load::load(&path, std::iter::empty()).expect("valid");
            assert_eq!(loaded.config.cluster.nodes.len(), 3);
            assert_eq!(loaded.config.cluster.first_nodes, None, "the founders are all there");
        }
        let text = std::fs::read_to_string(&services).expect("written");
        assert!(text.contains(changed), "the user's own settings are gone: {text}");
    }

    #[test]
    fn nodes_may_be_listed_in_one_line() {
        let text = "[cluster]\nnodes = [{ id = 1, wire = \"a\" }, { id = 4, wire = \"b\" }]\n";
        let mut config: DocumentMut = text.parse().expect("TOML");
        strike(&mut config, 4);
        assert_eq!(config.to_string(), "[cluster]\nnodes = [{ id = 1, wire = \"a\" }]\n");
    }
}
