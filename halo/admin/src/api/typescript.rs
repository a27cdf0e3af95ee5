//! Generates the console's TypeScript types for the admin API.

use std::collections::BTreeMap;
use std::path::Path;

use ts_rs::{Config, TS, TypeVisitor};

use super::{
    access, deliveries, endpoints, hosts, imports, leftovers, metadata_copies, overview, quota, recovery, ring_model,
    shard_count,
};
use crate::ring_change::model::{ChangeOptions, ChangePlan, Replacement};
use crate::traffic::Traffic;

const COMMAND: &str = "RENEW_DOCS=1 cargo test -p halo-admin typescript";

#[derive(Default)]
struct Declarations(BTreeMap<String, String>);

impl TypeVisitor for Declarations {
    fn visit<T: TS + 'static + ?Sized>(&mut self) {
        let config = Config::new().with_large_int("number");
        if T::output_path().is_some() && self.0.insert(T::ident(&config), T::decl(&config)).is_none() {
            T::visit_dependencies(self);
        }
    }
}

/// One field a line, without the comments.
fn tidy(declaration: &str) -> String {
    let code: String = declaration
        .split("/**")
        .map(|part| part.split_once("*/").map_or(part, |(_, code)| code))
        .collect();
    let line = code.split_whitespace().collect::<Vec<_>>().join(" ");
    let fields = line
        .replace("= { ", "= {\n  ")
        .replace(", }", ";\n}")
        .replace(", ", ";\n  ");
    format!("\nexport {fields}\n")
}

#[test]
fn the_generated_types_are_current() {
    let mut all = Declarations::default();
    all.visit::<overview::Overview>();
    all.visit::<Traffic>();
    all.visit::<access::public::PublicBuckets>();
    all.visit::<ChangeOptions>();
    all.visit::<Replacement>();
    all.visit::<ChangePlan>();
    all.visit::<recovery::Failed>();
    all.visit::<ring_model::NewRate>();
    all.visit::<metadata_copies::NewCopies>();
    all.visit::<shard_count::NewKeyShards>();
    all.visit::<quota::QuotaLine>();
    all.visit::<quota::NewQuota>();
    all.visit::<hosts::HostView>();
    all.visit::<compute::maintenance::BalanceStatus>();
    all.visit::<compute::maintenance::DrainStatus>();
    all.visit::<compute::maintenance::RestartStatus>();
    all.visit::<leftovers::Leftovers>();
    all.visit::<recovery::DeviceChanged>();
    all.visit::<deliveries::Deliveries>();
    all.visit::<endpoints::EndpointLines>();
    all.visit::<imports::Imports>();
    all.visit::<imports::ImportProblems>();
    all.visit::<usage::Statements>();
    all.visit::<usage::Hours>();
    all.visit::<usage::Prices>();
    let types: String = all.0.values().map(|declaration| tidy(declaration)).collect();
    let text = format!("// Generated from the Rust types of the same names by: {COMMAND}\n{types}");
    let path =
        Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../console/web/src/api/admin.generated.ts");
    if std::env::var_os("RENEW_DOCS").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == text,
        "admin.generated.ts is stale; run: {COMMAND}"
    );
}
