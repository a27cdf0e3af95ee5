//! What release 0.1 had in the tables of its code is still there. Its commands, documents and metrics are compared by
//! `tests/acceptance/cases/released_*.py`; `docs/compatibility.md` says what is promised.

mod settings;

use std::collections::BTreeSet;

/// The tables of release 0.1, each below its name in brackets.
const TABLES: &str = include_str!("../../../tests/acceptance/released/0.1-code.txt");

/// The rows of one table.
pub(crate) fn rows(name: &str) -> BTreeSet<&'static str> {
    let heading = format!("\n[{name}]\n");
    let (_, table) = TABLES.split_once(&heading).expect("a table of this name");
    table.lines().take_while(|line| !line.is_empty()).collect()
}

/// Whether all rows of a table are among today's.
pub(crate) fn holds(name: &str, today: impl IntoIterator<Item = String>) {
    let today: BTreeSet<String> = today.into_iter().collect();
    let gone: Vec<_> = rows(name).into_iter().filter(|row| !today.contains(*row)).collect();
    assert!(
        gone.is_empty(),
        "programs written for release 0.1 miss of {name}: {gone:#?}"
    );
}

/// An endpoint, whatever the parameters of its path are called.
pub(crate) fn endpoint(method: &str, path: &str) -> String {
    let part = |part: &str| if part.starts_with('{') { "{}" } else { part }.to_owned();
    let path: Vec<String> = path.split('/').map(part).collect();
    format!("{} {}", method.to_uppercase(), path.join("/"))
}

#[test]
fn every_operation_of_s3_is_there() {
    holds("s3", proxy::s3::OPERATIONS.iter().map(|(name, _)| (*name).to_owned()));
}

#[test]
fn every_endpoint_of_swift_is_there() {
    let routes = proxy::swift::ROUTES.iter();
    holds(
        "swift",
        routes.map(|route| format!("{:?} {}", route.level, route.method)),
    );
}

#[test]
fn every_endpoint_of_keystone_is_there() {
    let routes = keystone::ROUTES.iter();
    holds("keystone", routes.map(|route| endpoint(route.method, route.path)));
}

#[test]
fn every_endpoint_of_the_admin_api_is_there() {
    let routes = halo_admin::api::ROUTES.iter();
    holds("admin", routes.map(|route| endpoint(route.method, route.path)));
}
