use super::*;
use crate::audit_search::filter::{has_resource, time_prefix};

#[test]
fn a_resource_is_found_as_clients_write_it_and_by_name() {
    let object = json!({ "resource": "photos/cat.jpg" });
    for wanted in [
        "cat",
        "s3://photos/cat.jpg",
        "s3://photos/",
        "/photos/cat.jpg",
        "/v1/AUTH_p/photos/cat.jpg",
    ] {
        assert!(has_resource(&object, wanted), "{wanted}");
    }
    assert!(!has_resource(&object, "s3://cat.jpg") && !has_resource(&object, "/photos/dog.jpg"));
    let user = json!({ "resource": "/v3/users", "details": { "name": "ann", "id": "5c1f" } });
    assert!(
        ["ann", "5c1f", "/v3/users"]
            .iter()
            .all(|wanted| has_resource(&user, wanted))
    );
}

#[test]
fn a_time_may_have_a_space() {
    assert_eq!(time_prefix("2026-12-27 05:00").as_deref(), Ok("2026-12-27T05:00"));
    assert!(time_prefix("2026-12-27 5").is_err());
}

#[test]
fn only_control_and_bidi_characters_are_escaped() {
    assert_eq!(printable("q\"x'\\e\u{301}"), "q\"x'\\e\u{301}");
    assert_eq!(printable("\n\u{1b}\u{9b}\u{202e}"), r"\n\u{1b}\u{9b}\u{202e}");
}

#[test]
fn the_table_says_what_a_deletion_did() {
    for (result, marker, by_version, wanted) in [
        ("success", true, false, "created a delete marker"),
        ("success", true, true, "removed delete marker 7"),
        ("success", false, true, "removed version 7"),
        ("denied", false, true, ""),
    ] {
        let details = json!({ "version": "7", "delete_marker": marker, "by_version": by_version });
        assert_eq!(
            summary(&json!({ "action": "DeleteObject", "result": result, "details": details })),
            wanted
        );
    }
}

#[test]
fn a_search_fails_without_a_log_and_names_what_it_read_and_lacks() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let at = |name: &str| folder.path().join(name);
    let logs = BTreeMap::from([(at("a"), false), (at("b"), false), (at("c"), true)]);
    let args = serde_json::from_value(json!({ "last": 1 })).expect("a filter");
    let error = search_all(&logs, &args).err().expect("no log").to_string();
    assert!(error.contains("no audit log") && error.contains("\"off\""), "{error}");
    std::fs::write(at("a.1"), "{\"time\":\"1\"}\n{\"time\":\"2\"}\n").expect("written");
    let (found, gaps) = search_all(&logs, &args).expect("searched");
    assert_eq!(found.files, [(at("a.1"), Some("1".to_owned()))]);
    assert!(gaps.len() == 2 && gaps[0].contains("b does not exist"), "{gaps:?}");
}
