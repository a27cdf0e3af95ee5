//! The rules of each resource, as plain functions from a request's fields to changes of a draft.

mod caller;
mod fields;
mod floating_ips;
mod gateways;
mod groups;
mod networks;
mod ports;
mod routers;
mod rules;
mod subnets;

use openstack::form::moment_seconds;
use serde_json::{Value, json};

pub(crate) use self::caller::Caller;
pub(crate) use self::fields::{Fields, Neutron, check_text, prefix, tags, unsupported};
pub(crate) use self::groups::default_group_id;
use crate::draft::Draft;
use crate::errors::Result;
use crate::rows::{Base, Resource};
use crate::state::State;

/// The attributes of every resource.
pub(crate) const BASE_ATTRIBUTES: &str = "id project_id tenant_id description created_at updated_at revision_number";

/// A resource of the API. The caller has been authorized for the resource itself, but not for those that its fields name.
pub(crate) trait Operations: Resource {
    /// Its own attributes that lists can be filtered and sorted by.
    const ATTRIBUTES: &str;
    const HAS_NAME: bool = true;
    /// The attribute that Neutron sets to null when an update has none.
    const CLEARED_BY_EMPTY_UPDATE: Option<&str> = None;

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result;
    fn update(self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result;
    fn delete(self, draft: &mut Draft, caller: Caller<'_>) -> Result;
    /// Its own attributes.
    fn attributes(&self, state: &State, caller: Caller<'_>) -> Value;

    /// Its whole document.
    fn show(&self, state: &State, caller: Caller<'_>) -> Value {
        let (base, mut document) = (self.base(), self.attributes(state, caller));
        let name = Self::HAS_NAME.then(|| ("name", json!(base.name)));
        // Octavia's times have no zone, and gophercloud refuses one.
        let time = |ms| json!(moment_seconds(ms).trim_end_matches(|last| last == 'Z' && Self::KIND.is_octavias()));
        let shared = [
            ("id", json!(base.id)),
            ("project_id", json!(base.project)),
            ("tenant_id", json!(base.project)),
            ("description", json!(base.description)),
            ("tags", json!(base.tags)),
            ("created_at", time(base.created_ms)),
            ("updated_at", time(base.updated_ms)),
            ("revision_number", json!(base.revision)),
        ];
        for (name, value) in shared.into_iter().chain(name) {
            document[name] = value;
        }
        document
    }
}
