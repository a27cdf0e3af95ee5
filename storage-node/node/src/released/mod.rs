//! All that nodes tell each other, and what shards keep in the same form, as bytes that the releases wrote.
//!
//! postcard writes no names: with a field more, or a variant in another place, nodes of two releases read nonsense in what
//! the other one says. Rows have a test of their own (`metadata::apply`), and so have requests to devices (`blob_http`).
//!
//! ```text
//! messages-RELEASE.txt   what that release added, as its code wrote it; no line ever changes
//! messages-next.txt      what came since; a line may change until it is released
//!
//! line = message | what it shows beside the first variant of everything | its bytes in hex
//! ```
//! Each variant of each enum is in some line, each option once without a value, each truth value both ways. When a release
//! is made, its lines get a file with its name.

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
