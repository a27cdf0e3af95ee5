//! How an API finds the audit log: the server hands it to each request that may change something.

use audit::{AuditLog, Importance, Trail};
use http::Extensions;

use crate::forwarded::client_address;

/// Begins the record of a request, unless changes of this importance are not recorded. `id` gives the request's id.
pub fn audit_trail(
    extensions: &Extensions,
    importance: Importance,
    api: &'static str,
    id: impl FnOnce() -> String,
) -> Trail {
    match extensions.get::<AuditLog>() {
        Some(log) if log.wants(importance) => log.trail(api, Some(id()), client_address(extensions)),
        _ => Trail::default(),
    }
}
