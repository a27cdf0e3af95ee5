//! Helpers for the tests of services that use identity.

use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::json;

use crate::error::IdentityError;
use crate::limits::own_within;
use crate::names;
use crate::row::{LIMITS, REGISTERED_LIMITS, SERVICES};
use crate::service::Identity;

/// How long a process may act on what it computed from records.
pub const COMPUTED_MAX: Duration = crate::records::COMPUTED_MAX;

/// The one-time password (RFC 6238) of a time step of 30 s.
#[must_use]
pub fn passcode(secret: &[u8], step: u64) -> String {
    crate::login::passcode(secret, step)
}

impl Identity {
    /// Lowers the number of records above which a listing fails.
    pub fn limit_listings(&self, most: usize) {
        self.records.list_max.store(most, Ordering::Relaxed);
    }

    /// Limits what everybody may use of a service, or what one project may use instead.
    ///
    /// # Panics
    /// When the cluster does not answer.
    pub async fn limit(&self, service: &str, resource: &str, project: Option<&str>, most: i64) {
        let records = self.records();
        let write = async |table: &str, id: &str, row: serde_json::Value| {
            records.put(table, id, &row).await.expect("the cluster answers");
        };
        write(SERVICES, service, json!({ "type": service })).await;
        let Some(project) = project else {
            let row = json!({ "service_id": service, "resource_name": resource, "default_limit": most });
            return write(REGISTERED_LIMITS, resource, row).await;
        };
        let id = format!("{project}-{resource}");
        write(LIMITS, &id, json!({ "resource_limit": most })).await;
        let within = own_within(service, "", project, "");
        let taken = names::take(records, LIMITS, &within, resource, &id).await;
        taken.expect("it has no limit yet");
    }

    /// Looks after the users of all directories now.
    ///
    /// # Errors
    /// [`IdentityError::Directory`]; or the cluster does not answer.
    pub async fn refresh_directories(&self) -> Result<(), IdentityError> {
        self.options.ldap.refresh(&self.records).await
    }
}
