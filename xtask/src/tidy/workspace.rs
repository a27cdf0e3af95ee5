//! Rules for the top `Cargo.toml` that keep builds short: each library is compiled once, and our crates are not optimised for tests.

use std::collections::BTreeSet;

use anyhow::Context;
use toml::{Table, Value};

use super::TrackedFile;

/// The crate that selects the features of all libraries.
pub(super) const HACK: &str = "workspace-hack";
/// Our crates that stay optimised in tests.
const OPTIMISED: [&str; 3] = ["md5-lanes", "sha512", "ring-builder"];
/// It needs libvirt-dev, which the tests of other crates must not need.
const NOT_IN_HACK: &str = "virt";
/// No default member, for the same reason.
const AGENT: &str = "compute/agent";

pub(super) fn check(tree: &[TrackedFile]) -> anyhow::Result<Vec<String>> {
    let parse = |file: &TrackedFile| toml::from_str::<Table>(&file.text).with_context(|| file.path.clone());
    let top = tree.iter().find(|file| file.path == "Cargo.toml");
    let top = parse(top.context("there is no Cargo.toml")?)?;
    let members = tree.iter().filter(|file| file.path.ends_with("/Cargo.toml")).map(parse);
    Ok(complaints(&top, &members.collect::<anyhow::Result<Vec<_>>>()?))
}

fn complaints(top: &Table, members: &[Table]) -> Vec<String> {
    let shared = || entries(at(top, &["workspace", "dependencies"]));
    let is_library = |name: &str| at(top, &["workspace", "dependencies", name, "path"]).is_none();
    let mut found = Vec::new();
    let (mut used, mut in_hack) = (BTreeSet::new(), BTreeSet::new());
    for member in members {
        let name = at(member, &["package", "name"])
            .and_then(Value::as_str)
            .unwrap_or_default();
        let level = at(top, &["profile", "dev", "package", name, "opt-level"]);
        if level.and_then(Value::as_integer) != Some(0) && !OPTIMISED.contains(&name) {
            found.push(format!(
                "Cargo.toml: add `{name}.opt-level = 0` to [profile.dev.package]"
            ));
        }
        if ![HACK, "xtask"].contains(&name) && at(member, &["dev-dependencies", HACK]).is_none() {
            found.push(format!("{name}: add {HACK} to its dev-dependencies"));
        }
        let sections = ["dependencies", "dev-dependencies", "build-dependencies"];
        for (dependency, how) in sections.iter().flat_map(|section| entries(member.get(*section))) {
            if name == HACK { &mut in_hack } else { &mut used }.insert(dependency);
            if is_library(dependency) && (how.get("workspace").is_none() || how.get("features").is_some()) {
                found.push(format!(
                    "{name}: version and features of {dependency} belong in [workspace.dependencies]"
                ));
            }
        }
    }
    let listed = |list| {
        at(top, &["workspace", list])
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
    };
    for member in listed("members").filter(|member| member.as_str() != Some(AGENT)) {
        if !listed("default-members").any(|default| default == member) {
            found.push(format!("Cargo.toml: add {member} to default-members"));
        }
    }
    for (dependency, _) in shared() {
        if !used.contains(dependency) {
            found.push(format!("Cargo.toml: no crate uses {dependency}"));
        } else if is_library(dependency) && dependency != NOT_IN_HACK && !in_hack.contains(dependency) {
            found.push(format!("{HACK}: add {dependency} to its dependencies"));
        }
    }
    found
}

fn at<'a>(table: &'a Table, keys: &[&str]) -> Option<&'a Value> {
    let (first, rest) = keys.split_first()?;
    rest.iter().try_fold(table.get(*first)?, |value, key| value.get(*key))
}

fn entries(table: Option<&Value>) -> impl Iterator<Item = (&String, &Value)> {
    table.and_then(Value::as_table).into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOP: &str = "[profile.dev.package]\nstore.opt-level = 0\nworkspace-hack.opt-level = 0\n\
                       [workspace.dependencies]\nworkspace-hack.path = 'h'\nbytes = '1'\n";
    const STORE: &str = "package.name = 'store'\ndev-dependencies.workspace-hack.workspace = true\n\
                         [dependencies]\nbytes.workspace = true\n";
    const THE_HACK: &str = "package.name = 'workspace-hack'\n[dependencies]\nbytes.workspace = true\n";

    fn of(top: &str, store: &str, hack: &str) -> String {
        let parse = |text: &str| toml::from_str::<Table>(text).unwrap();
        complaints(&parse(top), &[parse(store), parse(hack)]).join("\n")
    }

    #[test]
    fn each_rule_is_noticed() {
        assert_eq!(of(TOP, STORE, THE_HACK), "");
        let members = format!("{TOP}[workspace]\nmembers = ['store', 'compute/agent']");
        assert_eq!(
            of(&members, STORE, THE_HACK),
            "Cargo.toml: add \"store\" to default-members"
        );
        let optimised = TOP.replace("store.opt-level = 0\n", "");
        assert!(of(&optimised, STORE, THE_HACK).contains("add `store.opt-level = 0`"));
        assert_eq!(
            of(&format!("{TOP}hex = '1'"), STORE, THE_HACK),
            "Cargo.toml: no crate uses hex"
        );
        assert!(of(TOP, &format!("{STORE}bytes.features = ['serde']"), THE_HACK).contains("features of bytes"));
        assert!(of(TOP, &format!("{STORE}hex = '1'"), THE_HACK).contains("features of hex"));
        assert!(of(TOP, &STORE.replace("dev-dep", "other-dep"), THE_HACK).contains("store: add workspace-hack"));
        assert!(of(TOP, STORE, "package.name = 'workspace-hack'").contains("add bytes to its"));
    }
}
