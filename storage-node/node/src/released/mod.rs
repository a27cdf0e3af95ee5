//! Compatibility tests: all messages between nodes, and the values that shards store in the same encoding, as the bytes that each
//! release wrote.
//!
//! postcard encodes no names, so an added field or a reordered variant makes nodes of two releases misread each other's messages.
//! Rows have their own test (`metadata::apply`), and so do requests to devices (`blob_http`).
//!
//! ```text
//! messages-RELEASE.txt   what that release added, as its code wrote it; no line ever changes
//! messages-next.txt      what was added since; a line may change until it is released
//!
//! line = message | how it differs from the first variant of everything | its bytes in hex
//! ```
//! The lines cover every variant of every enum, every option once without a value, and both values of every boolean. At a
//! release, its lines move to a file named after it.

use metadata::codec;
use recordings::lists;
use wire::released::{Message, assert_unchanged, missing};
use wire::status::NodeDetails;

use crate::shard;

const NEXT: &str = include_str!("messages-next.txt");

fn released() -> String {
    let files = lists::recorded("src/released/messages-{}.txt");
    files.into_iter().map(|(_, text)| text).collect()
}

fn messages() -> Vec<Message> {
    let batch = Message::new("batch", |batch| codec::encode_batch(batch).into(), codec::decode_batch);
    let others = [wire::released::messages(), shard::messages()];
    others.into_iter().flatten().chain([batch]).collect()
}

#[test]
fn every_message_keeps_its_bytes() {
    assert_unchanged(&messages(), [&released(), NEXT]);
}

/// They are JSON inside a message, so the lines above do not show their keys.
#[test]
fn the_details_of_a_node_of_release_0_2_keep_their_keys() {
    let sent = r#"{"devices":[{"device":3,"compared_ms":17}],"metadata_beside_disk":true}"#;
    let now = NodeDetails::from_json(sent).unwrap().to_json();
    for key in [
        r#""devices":["#,
        r#""device":3"#,
        r#""compared_ms":17"#,
        r#""metadata_beside_disk":true"#,
    ] {
        assert!(now.contains(key), "{key} is missing in {now}");
    }
}

#[test]
fn every_variant_is_in_some_message() {
    let missing = missing(&messages(), [&released(), NEXT]);
    assert!(
        missing.is_empty(),
        "add to messages-next.txt:\n{}\n",
        missing.join("\n")
    );
}
