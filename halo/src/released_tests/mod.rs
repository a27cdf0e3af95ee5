//! Tests that every operation and endpoint in a release's code tables still exists. `tests/acceptance/cases/released_*.py`
//! compares the release's commands, documents and metrics. `docs/compatibility.md` states the guarantees.

mod settings;

use recordings::lists;
use std::collections::{BTreeMap, BTreeSet};

/// The tables of a release, each below its name in brackets.
const TABLES: &str = "../tests/acceptance/released/{}-code.txt";

/// The rows of each table.
fn tables(text: &str) -> BTreeMap<&str, BTreeSet<&str>> {
    let tables = text
        .split("\n[")
        .skip(1)
        .map(|table| table.split_once("]\n").expect("a name"));
    tables.map(|(name, rows)| (name, rows.lines().collect())).collect()
}

/// An endpoint, whatever the parameters of its path are called.
fn endpoint(method: &str, path: &str) -> String {
    let part = |part: &str| if part.starts_with('{') { "{}" } else { part }.to_owned();
    let path: Vec<String> = path.split('/').map(part).collect();
    format!("{} {}", method.to_uppercase(), path.join("/"))
}

fn endpoints<S>(routes: &[openstack::Route<S>]) -> Vec<String> {
    routes.iter().map(|route| endpoint(route.method, route.path)).collect()
}

fn today() -> BTreeMap<&'static str, Vec<String>> {
    let s3 = proxy::s3::OPERATIONS.iter().map(|(name, _)| (*name).to_owned());
    let swift = proxy::swift::ROUTES.iter();
    let swift = swift.map(|route| format!("{:?} {}", route.level, route.method));
    let admin = halo_admin::api::ROUTES.iter();
    BTreeMap::from([
        ("s3", s3.collect()),
        ("swift", swift.collect()),
        ("keystone", endpoints(keystone::ROUTES)),
        ("glance", endpoints(glance::ROUTES)),
        ("compute", endpoints(compute::ROUTES)),
        ("network", endpoints(compute::NETWORK_ROUTES)),
        ("load-balancer", endpoints(network::BALANCER_ROUTES)),
        ("volume", endpoints(volume::ROUTES)),
        ("admin", admin.map(|route| endpoint(route.method, route.path)).collect()),
    ])
}

#[test]
fn every_operation_and_endpoint_of_a_release_is_there() {
    let today = today();
    lists::record(TABLES, |release| {
        let tables = today
            .iter()
            .map(|(name, rows)| format!("\n[{name}]\n{}\n", rows.join("\n")));
        let head =
            format!("# S3's operations and the endpoints of release {release}. `{{}}` is any parameter of a path.\n");
        head + &tables.collect::<String>()
    });
    for (release, text) in lists::recorded(TABLES) {
        // Release 0.1 lists its settings here too.
        for (name, rows) in tables(&text).into_iter().filter(|(name, _)| *name != "settings") {
            let is_gone = |row: &&str| !today[name].iter().any(|known| known == row);
            let gone: Vec<_> = rows.into_iter().filter(is_gone).collect();
            assert!(
                gone.is_empty(),
                "programs written for release {release} miss of {name}: {gone:#?}"
            );
        }
    }
}
