//! The fuzzer's entry to the reading and planning of an export.

use std::io::{Cursor, Write};

use access_policy::{Policy, PolicyKind};
use iam::entity::Kind;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::export::{self, Status};
use super::plan;

const FILES: [&str; 7] = [
    "policies",
    "users",
    "groups",
    "svcaccts",
    "user_mappings",
    "group_mappings",
    "stsuser_mappings",
];

/// The zip file whose files are these lines.
pub fn minio_zip(lines: &[u8]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, line) in FILES.iter().zip(lines.split(|byte| *byte == b'\n')) {
        let path = format!("iam-assets/{name}.json");
        archive
            .start_file(path.as_str(), SimpleFileOptions::default())
            .expect("the names differ");
        archive.write_all(line).expect("it is in memory");
    }
    archive.finish().expect("it is in memory").into_inner()
}

/// Reads a zip file and plans its import.
pub fn minio_export(bytes: &[u8]) -> String {
    let export = match export::read(bytes) {
        Ok(export) => export,
        Err(why) => return format!("refused {}", why.replace(|c: char| c.is_ascii_digit(), "")),
    };
    let Ok(plan::Plan { entities, report }) = plan::of(&export, Some("root")) else {
        return "refused as too large".to_owned();
    };
    for (at, wanted) in entities.iter().enumerate() {
        for document in wanted.document.iter().chain(wanted.inline.values()) {
            Policy::parse(document, PolicyKind::Identity).expect("Halo accepts what it converted");
        }
        let is_earlier = |kind: Kind, name: &str| entities[..at].iter().any(|one| one.kind == kind && one.name == name);
        assert!(!is_earlier(wanted.kind, &wanted.name), "no entity replaces another");
        assert!(wanted.groups.iter().all(|name| is_earlier(Kind::Group, name)));
        assert!(wanted.boundary.iter().all(|name| is_earlier(Kind::Policy, name)));
        let owner = wanted.owner.as_ref().and_then(|name| export.users.get(name));
        if owner.is_some_and(|user| user.status == Status::Disabled) {
            assert!(
                wanted.inline.contains_key(plan::DISABLED),
                "a disabled user's keys stay disabled"
            );
        }
    }
    format!(
        "{:?}",
        [entities.len(), report.notes.len(), report.problems.len()].map(|count| count.min(8))
    )
}
