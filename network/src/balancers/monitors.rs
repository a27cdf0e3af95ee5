//! Health monitors.

use compute_protocol::balancer::{Check, HttpCheck};
use serde_json::{Value, json};

use super::rows::{MemberPool, Monitor};
use super::set_number;
use crate::draft::Draft;
use crate::errors::{Result, conflict, invalid};
use crate::resources::{Caller, Fields, Operations};
use crate::rows::{Base, Key};
use crate::state::State;

const METHODS: &str = "GET HEAD POST PUT DELETE OPTIONS PATCH TRACE CONNECT";
const HTTP_FIELDS: [&str; 5] = [
    "http_method",
    "url_path",
    "expected_codes",
    "http_version",
    "domain_name",
];
const SECONDS_MAX: u32 = 86_400;
const FALL: u32 = 3;

fn status_ranges(text: &str) -> Option<Vec<(u16, u16)>> {
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some((first.trim().parse().ok()?, last.trim().parse().ok()?))
            .filter(|(first, last)| 100 <= *first && first <= last && *last <= 999)
    };
    Some(text)
        .filter(|text| text.len() <= 64)?
        .split(',')
        .map(range)
        .collect()
}

impl Monitor {
    fn set_http(&mut self, fields: &mut Fields) -> Result {
        let Some(old) = self.settings.http.take() else {
            return HTTP_FIELDS
                .iter()
                .try_for_each(|name| match fields.optional::<Value>(name)? {
                    Some(value) if value != "" => Err(invalid(name, "only an HTTP monitor has it")),
                    _ => Ok(()),
                });
        };
        let mut texts = [
            Some(old.method),
            Some(old.path),
            self.expected_codes.take(),
            self.http_version.take(),
            old.host,
        ];
        for (name, text) in HTTP_FIELDS.iter().zip(&mut texts) {
            if let Some(given) = fields.nullable::<Value>(name)? {
                *text = given.map(|value| value.as_str().map_or_else(|| value.to_string(), String::from));
            }
            text.take_if(|text| text.is_empty());
        }
        let [method, path, codes, version, host] = texts;
        let [method, path, codes] = [(method, "GET"), (path, "/"), (codes, "200")]
            .map(|(text, default)| text.unwrap_or_else(|| default.into()));
        let (is_1_1, expected) = (
            version.as_deref() == Some("1.1"),
            status_ranges(&codes).unwrap_or_default(),
        );
        let is_name = |host: &String| {
            host.len() <= 255
                && host
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        };
        let checks = [
            (METHODS.split(' ').any(|known| known == method), "a method such as GET"),
            (
                path.starts_with('/') && path.len() <= 2048 && path.bytes().all(|byte| byte.is_ascii_graphic()),
                "a URL's path of at most 2048 characters",
            ),
            (!expected.is_empty(), "like 200, or 200,202 or 200-204"),
            (
                is_1_1 || matches!(version.as_deref(), None | Some("1" | "1.0")),
                "1.0 or 1.1",
            ),
            (
                host.as_ref().is_none_or(|host| is_1_1 && is_name(host)),
                "a host name, and needs http_version 1.1",
            ),
        ];
        if let Some((name, (_, wanted))) = HTTP_FIELDS.iter().zip(checks).find(|(_, (is_valid, _))| !is_valid) {
            return Err(invalid(name, format!("it must be {wanted}")));
        }
        self.settings.http = Some(HttpCheck {
            method,
            path,
            is_1_1,
            host,
            expected,
        });
        (self.expected_codes, self.http_version) = (Some(codes), version);
        Ok(())
    }
}

impl Operations for Monitor {
    const ATTRIBUTES: &str = "name admin_state_up provisioning_status operating_status pool_id type delay timeout max_retries \
        max_retries_down http_method url_path expected_codes domain_name";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        let MemberPool {
            base: Base { id: pool, project, .. },
            balancer,
            ..
        } = caller.get(draft, fields.required("pool_id")?)?;
        let http = match fields.required::<String>("type")?.as_str() {
            "TCP" => None,
            "HTTP" => Some(HttpCheck::default()),
            _ => return Err(invalid("type", "only TCP and HTTP are supported")),
        };
        if draft.has::<Self>(Key::Uses(pool)) {
            return Err(conflict(
                "DuplicateHealthMonitor",
                "The pool already has a health monitor.",
            ));
        }
        let settings = Check {
            http,
            fall: FALL,
            ..Check::default()
        };
        Self {
            base: Base { project, ..base },
            balancer,
            pool,
            up: true,
            settings,
            expected_codes: None,
            http_version: None,
        }
        .update(draft, caller, fields)
    }

    fn update(mut self, draft: &mut Draft, caller: Caller<'_>, fields: &mut Fields) -> Result {
        draft.change_balancer(caller, self.balancer)?;
        fields.set("admin_state_up", &mut self.up)?;
        set_number(fields, "delay", &mut self.settings.delay_s, 1..=SECONDS_MAX, None)?;
        set_number(fields, "timeout", &mut self.settings.timeout_s, 1..=SECONDS_MAX, None)?;
        set_number(fields, "max_retries", &mut self.settings.rise, 1..=10, None)?;
        set_number(fields, "max_retries_down", &mut self.settings.fall, 1..=10, Some(FALL))?;
        self.set_http(fields)?;
        draft.put(self);
        Ok(())
    }

    fn delete(self, draft: &mut Draft, caller: Caller<'_>) -> Result {
        draft.change_balancer(caller, self.balancer)?;
        draft.remove(self.base.id);
        Ok(())
    }

    fn attributes(&self, state: &State, _: Caller<'_>) -> Value {
        let http = self.settings.http.as_ref();
        json!({
            "admin_state_up": self.up,
            "provisioning_status": state.part_status(self.balancer),
            "operating_status": self.health(state),
            "pools": [{ "id": self.pool }],
            "pool_id": self.pool,
            "type": http.map_or("TCP", |_| "HTTP"),
            "delay": self.settings.delay_s,
            "timeout": self.settings.timeout_s,
            "max_retries": self.settings.rise,
            "max_retries_down": self.settings.fall,
            "http_method": http.map(|http| &http.method),
            "url_path": http.map(|http| &http.path),
            "domain_name": http.map(|http| &http.host),
            "expected_codes": self.expected_codes,
            "http_version": self.http_version.as_ref().and_then(|version| version.parse::<f64>().ok()),
        })
    }
}
