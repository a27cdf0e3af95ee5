//! Listeners.

use compute_protocol::balancer::{Frontend, Protocol};
use serde_json::{Value, json};
use uuid::Uuid;

use super::rows::{Balancer, Listener, MemberPool};
use super::set_number;
use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid, not_found};
use crate::resources::{Caller, Fields, Operations, prefix, unsupported};
use crate::rows::{Base, Kind};
use crate::state::State;

const CIDRS_MAX: usize = 100;
/// Octavia's defaults.
const DATA_TIMEOUT_MS: u32 = 50_000;
const CONNECT_TIMEOUT_MS: u32 = 5_000;
/// HAProxy's limit.
const TIMEOUT_MS_MAX: u32 = i32::MAX as u32;

impl Listener {
    pub(super) fn check_pool(&self, state: &State) -> Result {
        let Some(id) = self.pool else { return Ok(()) };
        let pool = state
            .get::<MemberPool>(id)
            .filter(|pool| pool.balancer == self.balancer);
        let pool = pool.ok_or_else(|| not_found(Kind::MemberPool, format!("{id} of this load balancer")))?;
        match (self.settings.protocol, pool.settings.protocol) {
            (Protocol::Http, Protocol::Tcp | Protocol::Https) | (Protocol::Https, Protocol::Http) => {
                Err(invalid("protocol", "the pool's protocol does not fit the listener's"))
            }
            (Protocol::Tcp | Protocol::Https, _) if pool.uses_cookies() => {
                Err(invalid("session_persistence", "cookies need an HTTP listener"))
            }
            _ => Ok(()),
        }
    }

    fn set_limits(&mut self, fields: &mut Fields) -> Result {
        let settings = &mut self.settings;
        for (name, target, default) in [
            ("timeout_client_data", &mut settings.client_timeout_ms, DATA_TIMEOUT_MS),
            ("timeout_member_data", &mut settings.member_timeout_ms, DATA_TIMEOUT_MS),
            (
                "timeout_member_connect",
                &mut settings.connect_timeout_ms,
                CONNECT_TIMEOUT_MS,
            ),
            ("timeout_tcp_inspect", &mut self.inspect_timeout_ms, 0),
        ] {
            set_number(fields, name, target, 0..=TIMEOUT_MS_MAX, Some(default))?;
        }
        if let Some(limit) = fields.nullable::<Value>("connection_limit")? {
            let limit = limit
                .map_or(Ok(-1), |limit| limit.to_string().trim_matches('"').parse::<i32>())
                .ok()
                .filter(|limit| *limit >= -1);
            settings.connection_limit = limit
                .ok_or_else(|| invalid("connection_limit", "it must be an integer from -1 on"))?
                .try_into()
                .ok();
        }
        Ok(())
    }

    fn set_headers(&mut self, fields: &mut Fields) -> Result {
        const NAME: &str = "insert_headers";
        if let Some(headers) = fields.nullable(NAME)? {
            self.headers = headers.unwrap_or_default();
        }
        if !self
            .headers
            .values()
            .all(|value| value.to_ascii_lowercase().parse::<bool>().is_ok())
        {
            return Err(invalid(NAME, "each value must be \"true\" or \"false\""));
        }
        self.settings.headers = self
            .headers
            .iter()
            .filter(|(_, value)| value.eq_ignore_ascii_case("true"))
            .map(|(name, _)| *name)
            .collect();
        match self.settings.headers.is_empty() || self.settings.protocol == Protocol::Http {
            true => Ok(()),
            false => Err(invalid(NAME, "it needs the protocol HTTP")),
        }
    }
}

/// A pool in a listener's request is new, unless it is only the name of one.
fn default_pool(draft: &mut Draft, caller: Caller<'_>, balancer: Uuid, body: Value) -> Result<Uuid> {
    let is_named = |pool: &&MemberPool| body == json!({ "name": pool.base.name });
    let named = draft.using(balancer).find(is_named).map(|pool| pool.base.id);
    named.map_or_else(
        || draft.create_part::<MemberPool>(caller, "loadbalancer_id", balancer, body),
        Ok,
    )
}

impl Operations for Listener {
    const ATTRIBUTES: &str = "name admin_state_up provisioning_status operating_status loadbalancer_id load_balancer_id protocol \
        protocol_port default_pool_id connection_limit timeout_client_data timeout_member_data timeout_member_connect timeout_tcp_inspect";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let Base {
            id: balancer, project, ..
        } = draft.change_balancer(caller, fields.required("loadbalancer_id")?)?;
        let Ok(protocol @ (Protocol::Tcp | Protocol::Http | Protocol::Https)) = fields.required("protocol") else {
            return Err(invalid(
                "protocol",
                "it must be TCP, HTTP or HTTPS; UDP and TLS termination are not supported",
            ));
        };
        let port = super::members::port(fields)?;
        if draft.using::<Self>(balancer).any(|other| other.settings.port == port) {
            return Err(conflict(
                "DuplicateListenerEntry",
                format!("Another listener of this load balancer has port {port}."),
            ));
        }
        let settings = Frontend {
            protocol,
            port,
            connection_limit: None,
            client_timeout_ms: DATA_TIMEOUT_MS,
            connect_timeout_ms: CONNECT_TIMEOUT_MS,
            member_timeout_ms: DATA_TIMEOUT_MS,
            headers: [].into(),
        };
        let pool = fields
            .optional("default_pool")?
            .map(|body| default_pool(draft, caller, balancer, body))
            .transpose()?;
        Self {
            base: Base { project, ..base },
            balancer,
            up: true,
            pool,
            settings,
            allowed: Vec::new(),
            headers: [].into(),
            inspect_timeout_ms: 0,
        }
        .update(draft, caller, fields)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        draft.change_balancer(caller, self.balancer)?;
        fields.set("admin_state_up", &mut self.up)?;
        unsupported(
            fields,
            "l7policies default_tls_container_ref sni_container_refs client_ca_tls_container_ref client_crl_container_ref \
            tls_ciphers tls_versions alpn_protocols hsts_max_age hsts_include_subdomains hsts_preload",
        )?;
        fields.constant("client_authentication", "NONE")?;
        self.set_limits(fields)?;
        self.set_headers(fields)?;
        self.allowed = fields.list("allowed_cidrs", CIDRS_MAX)?.unwrap_or(self.allowed);
        let own = caller.get::<Balancer>(draft, self.balancer)?.address.ip_address;
        for text in &self.allowed {
            if prefix("allowed_cidrs", text)?.network().is_ipv4() != own.is_ipv4() {
                return Err(invalid(
                    "allowed_cidrs",
                    format!("{text} is not of the IP version of {own}"),
                ));
            }
        }
        self.pool = fields.nullable("default_pool_id")?.unwrap_or(self.pool);
        self.check_pool(draft)?;
        draft.put(self);
        Ok(())
    }

    fn delete(self, draft: &mut Draft, caller: Caller<'_>) -> Result {
        draft.change_balancer(caller, self.balancer)?;
        draft.remove(self.base.id);
        Ok(())
    }

    fn attributes(&self, state: &State, _: Caller<'_>) -> Value {
        let settings = &self.settings;
        json!({
            "admin_state_up": self.up,
            "provisioning_status": state.part_status(self.balancer),
            "operating_status": self.health(state),
            "loadbalancers": [{ "id": self.balancer }],
            "loadbalancer_id": self.balancer,
            "load_balancer_id": self.balancer,
            "default_pool_id": self.pool,
            "protocol": settings.protocol,
            "protocol_port": settings.port,
            "connection_limit": settings.connection_limit.map_or(-1, i64::from),
            "timeout_client_data": settings.client_timeout_ms,
            "timeout_member_data": settings.member_timeout_ms,
            "timeout_member_connect": settings.connect_timeout_ms,
            "timeout_tcp_inspect": self.inspect_timeout_ms,
            "insert_headers": self.headers,
            "allowed_cidrs": Some(&self.allowed).filter(|list| !list.is_empty()),
            "l7policies": [],
            "sni_container_refs": [],
            "default_tls_container_ref": null,
            "client_authentication": "NONE",
        })
    }
}
