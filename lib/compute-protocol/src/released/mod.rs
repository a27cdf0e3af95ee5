//! Compatibility tests with the messages that each release's agents and compute processes send. Either side may be the older one.
//!
//! ```text
//! messages-RELEASE.txt    line = a message's type and its JSON, or a constant's name and its value; no line ever changes
//! ```
//! Every enum variant appears in some line, and every optional field appears with and without a value. A later release's file has
//! only what is new. Size limits can neither grow nor shrink: a receiver rejects more, and a sender may send up to the limit.

use recordings::{lists, values};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::bounds::*;
use crate::*;

fn rewritten<T: DeserializeOwned + Serialize>(message: &Value) -> Value {
    let read = serde_json::from_value::<T>(message.clone());
    json!(read.unwrap_or_else(|error| panic!("{message} is refused: {error}")))
}

macro_rules! constants {
    ($($name:path)+) => { Value::from_iter([$((stringify!($name), json!($name))),+]) };
}

#[test]
fn every_message_and_bound_of_a_release_stays() {
    let constants = constants! {
        POLL_PATH REPORT_PATH ANSWER_PATH TICKET_HEADER HOST_NAME_BYTES_MAX POLL_WAIT_SECONDS
        POLL_BYTES_MAX STATE_BYTES_MAX REPORT_BYTES_MAX ANSWER_BYTES_MAX
        MACHINES_MAX QUESTIONS_MAX PORTS_MAX NETWORKS_MAX NAME_SERVERS_MAX KEYS_MAX METADATA_MAX STEPS_MAX
        NAME_BYTES_MAX REASON_BYTES_MAX KEY_BYTES_MAX USER_DATA_BYTES_MAX URL_BYTES_MAX CONSOLE_BYTES_MAX
        NO_WAIT VOLUMES_MAX FEATURES_MAX FEATURE_BYTES_MAX PROCESSES_MAX ACTIONS_FEATURE VOLUMES_FEATURE CDROM_BUS
        plan::PATH plan::FEATURE plan::REQUEST_BYTES_MAX plan::RESPONSE_BYTES_MAX vnc::PATH vnc::PROTOCOL
        join::PATH join::REQUEST_BYTES_MAX join::TOKEN_BYTES_MAX join::URLS_MAX
    };
    for (release, text) in lists::recorded("src/released/messages-{}.txt") {
        for line in text.lines() {
            let (name, before) = line.split_once(' ').expect("a name and JSON");
            let before: Value = serde_json::from_str(before).expect("JSON");
            let now = match name {
                "Poll" => rewritten::<Poll>(&before),
                "State" => rewritten::<State>(&before),
                "Report" => rewritten::<Report>(&before),
                "Verdict" => rewritten::<Verdict>(&before),
                "Answer" => rewritten::<Answer>(&before),
                "Hardware" => rewritten::<Hardware>(&before),
                "Operation" => rewritten::<Operation>(&before),
                "Image" => rewritten::<Image>(&before),
                "Tuning" => rewritten::<Tuning>(&before),
                "Wanted" => rewritten::<Wanted>(&before),
                "plan::Request" => rewritten::<plan::Request>(&before),
                "plan::Response" => rewritten::<plan::Response>(&before),
                "join::Request" => rewritten::<join::Request>(&before),
                "join::Token" => json!(
                    join::Token::decode(before.as_str().expect("text"))
                        .expect("read")
                        .encode()
                ),
                constant => constants[constant].clone(),
            };
            values::assert_keeps(&before, &now, &format!("release {release}: {name}"));
        }
    }
}
