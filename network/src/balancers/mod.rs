//! Load balancers: Octavia's API v2. A balancer and its parts are rows of the network state, so one log entry changes them
//! with their port. [`hosting`](crate::hosting) gives that port a host.

mod api;
mod listeners;
mod members;
mod monitors;
mod plan;
mod pools;
mod quotas;
mod resource;
pub(crate) mod rows;
mod status;

use serde_json::{Value, json};
use uuid::Uuid;

pub use self::api::{BALANCER_ROUTES, Balancing};
pub(crate) use self::quotas::DEFAULTS;
use self::rows::{Balancer, Listener, Member};
use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid};
use crate::resources::{Caller, Fields, Operations};
use crate::rows::{Base, Key, Kind, Resource};
use crate::state::State;

const PARTS: [Kind; 4] = [Kind::Listener, Kind::MemberPool, Kind::Member, Kind::Monitor];
/// A balancer has at most this many listeners, and as many pools.
const LISTENERS_MAX: usize = 100;
/// A balancer's deletion must fit into one log entry.
const MEMBERS_MAX: usize = 1500;

impl Kind {
    pub(crate) fn is_octavias(self) -> bool {
        self == Self::Balancer || PARTS.contains(&self)
    }
}

impl Draft {
    /// Notes that the balancer's host has a change to apply. Only one can be pending.
    fn change_balancer(&mut self, caller: Caller<'_>, id: Uuid) -> Result<Base> {
        let mut balancer: Balancer = caller.get(self, id)?;
        caller.require_owner(&balancer.base, "change this load balancer")?;
        let (base, before) = (balancer.base.clone(), self.before.get::<Balancer>(id));
        if let Some(before) = before.filter(|before| before.progress == balancer.progress) {
            if !before.progress.applied {
                let status = before.provisioning_status();
                return Err(conflict(
                    "Immutable",
                    format!("Load Balancer {id} is immutable while it is {status}. Wait until it is ACTIVE."),
                ));
            }
            balancer.progress = balancer.progress.next();
            self.put(balancer);
        }
        Ok(base)
    }

    /// Creates a part that a request gives inside its parent, which `field` names.
    fn create_part<T: Operations>(
        &mut self,
        caller: Caller<'_>,
        field: &str,
        parent: Uuid,
        mut body: Value,
    ) -> Result<Uuid> {
        if let Some(body) = body.as_object_mut() {
            body.insert(field.to_owned(), json!(parent));
        }
        let (mut base, mut fields) = (self.base("", ""), part_fields::<T>(&body)?);
        let id = base.id;
        base.set::<T>(&mut fields)?;
        T::create(self, caller, base, &mut fields)?;
        fields.finish().map(|()| id)
    }

    fn remove_parts(&mut self, of: Uuid, kinds: &[Kind]) {
        let parts = Vec::from_iter(kinds.iter().flat_map(|kind| self.ids(Key::Uses(of), *kind)));
        parts.into_iter().for_each(|id| self.remove(id));
    }
}

/// As in Octavia, a part belongs to its balancer's project, whichever it names.
fn part_fields<T: Resource>(body: &Value) -> Result<Fields> {
    let mut fields = Fields::of(T::KIND.name(), body)?;
    fields.optional::<String>("project_id")?;
    fields.optional::<String>("tenant_id")?;
    Ok(fields)
}

pub(crate) fn check_size(state: &State, balancer: Uuid) -> Result {
    let count = |kind| state.ids(Key::Uses(balancer), kind).count();
    if count(Kind::Listener).max(count(Kind::MemberPool)) > LISTENERS_MAX {
        return Err(invalid(
            "loadbalancer_id",
            format!("it can have at most {LISTENERS_MAX} listeners and as many pools"),
        ));
    }
    let served = state
        .using::<Listener>(balancer)
        .filter_map(|listener| listener.pool)
        .flat_map(|pool| state.using::<Member>(pool));
    if served.count().max(count(Kind::Member)) > MEMBERS_MAX {
        return Err(invalid(
            "members",
            format!("a load balancer can have at most {MEMBERS_MAX}, counted for each listener"),
        ));
    }
    Ok(())
}

/// Replaces a number if it is given. Null restores the default, if there is one.
fn set_number(
    fields: &mut Fields,
    name: &str,
    target: &mut u32,
    range: std::ops::RangeInclusive<u32>,
    default: Option<u32>,
) -> Result {
    let number = match fields.nullable::<Value>(name)? {
        None => Some(*target),
        Some(None) => default,
        Some(Some(value)) => value.to_string().trim_matches('"').parse().ok(),
    };
    let refusal = || {
        invalid(
            name,
            format!("it must be an integer from {} to {}", range.start(), range.end()),
        )
    };
    *target = number.filter(|number| range.contains(number)).ok_or_else(refusal)?;
    Ok(())
}

/// Related resources, as Octavia lists them.
fn references(state: &State, of: Uuid, kind: Kind) -> Value {
    state.ids(Key::Uses(of), kind).map(|id| json!({ "id": id })).collect()
}
