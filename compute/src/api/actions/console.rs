//! Returns the tail of a server's serial console log, which is stored on its host.

use compute_protocol::{QuestionKind, Reply};
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use crate::api::{Call, check};
use crate::desired_state::require_host;
use crate::rows::Server;

pub(super) async fn output(call: &Call, server: &Server, value: &Value) -> Result<Answer, Refusal> {
    let lines = match value.get("length") {
        None | Some(Value::Null) => None,
        Some(length) if *length == -1 || *length == "-1" => None,
        Some(length) => Some(check::number("length", length, 0)?),
    };
    let lines = lines.map(|lines| u32::try_from(lines).unwrap_or(u32::MAX));
    match call
        .service
        .call(require_host(server)?, server.id, QuestionKind::Console { lines })
        .await?
    {
        Reply::Console { mut text } => {
            text.retain(|c| !c.is_ascii_control() || matches!(c, '\n' | '\t'));
            Ok(Answer::ok(json!({ "output": text })))
        }
        Reply::Refused { why } => Err(Refusal::NotFound(format!(
            "Guest does not have a console available: {why}"
        ))),
        _ => Err(Refusal::Unavailable),
    }
}
