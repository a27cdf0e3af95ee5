//! Pools.

use compute_protocol::balancer::{Backend, Persistence};
use serde_json::{Value, json};

use super::rows::{Listener, Member, MemberPool, Monitor};
use super::{MEMBERS_MAX, references};
use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid};
use crate::resources::{Caller, Fields, Operations, unsupported};
use crate::rows::{Base, Key, Kind};
use crate::state::State;

const PERSISTENCE: &str = "session_persistence";

fn persistence(body: &Value) -> Result<Option<Persistence>> {
    // Terraform removes it with an empty type.
    if *body == json!({}) || *body == json!({ "type": "" }) {
        return Ok(None);
    }
    let mut fields = Fields::of(PERSISTENCE, body)?;
    let kind = fields.required("type")?;
    unsupported(&mut fields, "cookie_name persistence_timeout persistence_granularity")?;
    fields.finish().map(|()| Some(kind))
}

impl MemberPool {
    pub(super) fn uses_cookies(&self) -> bool {
        self.settings.persistence == Some(Persistence::HttpCookie)
    }
}

impl Operations for MemberPool {
    const ATTRIBUTES: &str = "name admin_state_up provisioning_status operating_status loadbalancer_id load_balancer_id listener_id \
        protocol lb_algorithm healthmonitor_id tls_enabled";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let listener = fields
            .optional("listener_id")?
            .map(|id| caller.get::<Listener>(draft, id))
            .transpose()?;
        let balancer = fields
            .optional("loadbalancer_id")?
            .or(listener.as_ref().map(|listener| listener.balancer));
        let balancer = balancer.ok_or_else(|| invalid("loadbalancer_id", "give it, or listener_id"))?;
        let (id, project) = (base.id, draft.change_balancer(caller, balancer)?.project);
        if let Some(mut listener) = listener {
            if let Some(other) = listener.pool.replace(id) {
                return Err(conflict(
                    "DuplicatePoolEntry",
                    format!("The listener already has the default pool {other}."),
                ));
            }
            draft.put(listener);
        }
        let settings = Backend {
            protocol: fields.required("protocol")?,
            algorithm: fields.required("lb_algorithm")?,
            persistence: None,
        };
        Self {
            base: Base { project, ..base },
            balancer,
            up: true,
            settings,
        }
        .update(draft, caller, fields)?;
        if let Some(monitor) = fields.optional("healthmonitor")? {
            draft.create_part::<Monitor>(caller, "pool_id", id, monitor)?;
        }
        for member in fields.list("members", MEMBERS_MAX)?.unwrap_or_default() {
            draft.create_part::<Member>(caller, "pool_id", id, member)?;
        }
        super::check_size(draft, balancer)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        let id = self.base.id;
        draft.change_balancer(caller, self.balancer)?;
        fields.set("admin_state_up", &mut self.up)?;
        fields.set("lb_algorithm", &mut self.settings.algorithm)?;
        unsupported(
            fields,
            "tls_enabled tls_container_ref ca_tls_container_ref crl_container_ref tls_ciphers tls_versions alpn_protocols",
        )?;
        if let Some(body) = fields.nullable(PERSISTENCE)? {
            self.settings.persistence = body.as_ref().map_or(Ok(None), persistence)?;
        }
        draft.put(self);
        draft
            .using::<Listener>(id)
            .try_for_each(|listener| listener.check_pool(draft))
    }

    fn delete(self, draft: &mut Draft, caller: Caller<'_>) -> Result {
        draft.change_balancer(caller, self.balancer)?;
        for listener in Vec::from_iter(draft.using::<Listener>(self.base.id).cloned()) {
            draft.put(Listener { pool: None, ..listener });
        }
        draft.remove_parts(self.base.id, &[Kind::Member, Kind::Monitor]);
        draft.remove(self.base.id);
        Ok(())
    }

    fn attributes(&self, state: &State, _: Caller<'_>) -> Value {
        let first = |kind| state.ids(Key::Uses(self.base.id), kind).next();
        json!({
            "admin_state_up": self.up,
            "provisioning_status": state.part_status(self.balancer),
            "operating_status": self.health(state),
            "loadbalancers": [{ "id": self.balancer }],
            "loadbalancer_id": self.balancer,
            "load_balancer_id": self.balancer,
            "listeners": references(state, self.base.id, Kind::Listener),
            "listener_id": first(Kind::Listener),
            "members": references(state, self.base.id, Kind::Member),
            "healthmonitor_id": first(Kind::Monitor),
            "protocol": self.settings.protocol,
            "lb_algorithm": self.settings.algorithm,
            PERSISTENCE: self.settings.persistence.map(|kind| json!({ "type": kind, "cookie_name": null })),
            "tls_enabled": false,
        })
    }
}
