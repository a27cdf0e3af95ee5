//! Writes a document as XML: fields become elements, and the entries of a list `<item>`s.
//!
//! Null is left out. So are fields that begin with `_`, which only filters read.

use std::fmt::Write;

use iam::query::escape;
use serde_json::Value;

use super::VERSION;

pub(crate) fn response(action: &str, request_id: &str, document: &Value) -> String {
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<{action}Response xmlns=\"http://ec2.amazonaws.com/doc/{VERSION}/\">"
    );
    element(&mut xml, "requestId", &request_id.into());
    content(&mut xml, document);
    xml.extend(["</", action, "Response>"]);
    xml
}

fn element(xml: &mut String, name: &str, value: &Value) {
    if !value.is_null() && !name.starts_with('_') {
        xml.extend(["<", name, ">"]);
        content(xml, value);
        xml.extend(["</", name, ">"]);
    }
}

fn content(xml: &mut String, value: &Value) {
    match value {
        Value::Object(fields) => fields.iter().for_each(|(name, value)| element(xml, name, value)),
        Value::Array(items) => items.iter().for_each(|item| element(xml, "item", item)),
        Value::String(text) if text.bytes().all(is_plain) => xml.push_str(text),
        Value::String(text) => xml.push_str(&escape(text)),
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) => drop(write!(xml, "{value}")),
    }
}

fn is_plain(byte: u8) -> bool {
    matches!(byte, b' '..=b'~') && !matches!(byte, b'<' | b'>' | b'&')
}

/// About how many bytes a document takes.
pub(crate) fn size(value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.iter().map(|(name, value)| 2 * name.len() + size(value)).sum(),
        Value::Array(items) => items.iter().map(size).sum(),
        Value::String(text) => text.len(),
        _ => 0,
    }
}
