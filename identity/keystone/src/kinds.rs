//! The API's resource types, their fields, and how clients see them.

use identity::registry::tables;
use openstack::fields::schema::{Field, Form, Given, Shape};
use openstack::form::Document;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

/// One kind of thing.
pub(crate) struct Kind {
    /// The name of one in documents.
    pub(crate) one: &'static str,
    /// The name of several, and the path.
    pub(crate) many: &'static str,
    pub(crate) table: &'static str,
    pub(crate) form: Form,
}

/// What a limit may be; -1 is none.
const LIMITS: Shape = Shape::Number(-1, 0x7FFF_FFFF);

const fn field(name: &'static str, shape: Shape, given: Given) -> Field {
    Field { name, shape, given }
}

use Given::{Fixed, Optional, Required};

pub(crate) const DOMAIN: Kind = Kind {
    one: "domain",
    many: "domains",
    table: tables::DOMAINS,
    form: Form {
        called: "domain",
        fields: &[
            field("name", Shape::Name(64), Required),
            field("description", Shape::Text, Optional),
            field("enabled", Shape::Bool, Optional),
            field("tags", Shape::Tags, Optional),
            field("options", Shape::Object, Optional),
            field("explicit_domain_id", Shape::Id, Fixed),
        ],
        keeps_unknown: true,
    },
};

pub(crate) const PROJECT: Kind = Kind {
    one: "project",
    many: "projects",
    table: tables::PROJECTS,
    form: Form {
        called: "project",
        fields: &[
            field("name", Shape::Name(64), Required),
            field("description", Shape::Text, Optional),
            field("enabled", Shape::Bool, Optional),
            field("domain_id", Shape::IdOrNull, Fixed),
            field("parent_id", Shape::IdOrNull, Fixed),
            field("is_domain", Shape::Bool, Fixed),
            field("tags", Shape::Tags, Optional),
            field("options", Shape::Object, Optional),
        ],
        keeps_unknown: true,
    },
};

pub(crate) const USER: Kind = Kind {
    one: "user",
    many: "users",
    table: tables::USERS,
    form: Form {
        called: "user",
        fields: &[
            field("name", Shape::Name(255), Required),
            field("domain_id", Shape::Id, Fixed),
            field("default_project_id", Shape::IdOrNull, Optional),
            field("description", Shape::Text, Optional),
            field("enabled", Shape::Bool, Optional),
            field("password", Shape::Text, Optional),
            field("options", Shape::Object, Optional),
        ],
        keeps_unknown: true,
    },
};

pub(crate) const GROUP: Kind = Kind {
    one: "group",
    many: "groups",
    table: tables::GROUPS,
    form: Form {
        called: "group",
        fields: &[
            field("name", Shape::Name(64), Required),
            field("domain_id", Shape::Id, Fixed),
            field("description", Shape::Text, Optional),
        ],
        keeps_unknown: true,
    },
};

pub(crate) const ROLE: Kind = Kind {
    one: "role",
    many: "roles",
    table: tables::ROLES,
    form: Form {
        called: "role",
        fields: &[
            field("name", Shape::Name(255), Required),
            field("domain_id", Shape::IdOrNull, Fixed),
            field("description", Shape::Text, Optional),
            field("options", Shape::Object, Optional),
        ],
        keeps_unknown: true,
    },
};

pub(crate) const REGION: Kind = Kind {
    one: "region",
    many: "regions",
    table: tables::REGIONS,
    form: Form {
        called: "region",
        fields: &[
            field("id", Shape::Name(255), Fixed),
            field("description", Shape::Text, Optional),
            field("parent_region_id", Shape::IdOrNull, Optional),
        ],
        keeps_unknown: true,
    },
};

pub(crate) const SERVICE: Kind = Kind {
    one: "service",
    many: "services",
    table: tables::SERVICES,
    form: Form {
        called: "service",
        fields: &[
            field("type", Shape::Name(255), Required),
            field("name", Shape::Name(255), Optional),
            field("description", Shape::Text, Optional),
            field("enabled", Shape::Bool, Optional),
        ],
        keeps_unknown: true,
    },
};

pub(crate) const ENDPOINT: Kind = Kind {
    one: "endpoint",
    many: "endpoints",
    table: tables::ENDPOINTS,
    form: Form {
        called: "endpoint",
        fields: &[
            field("interface", Shape::OneOf(&["admin", "internal", "public"]), Required),
            field("url", Shape::Url, Required),
            field("service_id", Shape::Id, Required),
            field("region_id", Shape::IdOrNull, Optional),
            field("region", Shape::IdOrNull, Optional),
            field("name", Shape::Text, Optional),
            field("description", Shape::Text, Optional),
            field("enabled", Shape::Bool, Optional),
        ],
        keeps_unknown: true,
    },
};

pub(crate) const REGISTERED_LIMIT: Kind = Kind {
    one: "registered_limit",
    many: "registered_limits",
    table: tables::REGISTERED_LIMITS,
    form: Form {
        called: "registered limit",
        fields: &[
            field("service_id", Shape::Id, Required),
            field("region_id", Shape::IdOrNull, Optional),
            field("resource_name", Shape::Name(255), Required),
            field("default_limit", LIMITS, Required),
            field("description", Shape::Text, Optional),
        ],
        keeps_unknown: false,
    },
};

pub(crate) const LIMIT: Kind = Kind {
    one: "limit",
    many: "limits",
    table: tables::LIMITS,
    form: Form {
        called: "limit",
        fields: &[
            field("project_id", Shape::IdOrNull, Fixed),
            field("domain_id", Shape::IdOrNull, Fixed),
            field("service_id", Shape::Id, Fixed),
            field("region_id", Shape::IdOrNull, Fixed),
            field("resource_name", Shape::Name(255), Fixed),
            field("resource_limit", LIMITS, Required),
            field("description", Shape::Text, Optional),
        ],
        keeps_unknown: false,
    },
};

/// A row as clients see it: with its id and link, without what is identity's own.
pub(crate) fn shown(kind: &Kind, id: &str, row: &Document, base: &str) -> Value {
    let mut shown: Document = row
        .iter()
        .filter(|(name, _)| !name.starts_with('_'))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    shown.insert("id".into(), json!(id));
    let name = utf8_percent_encode(id, NON_ALPHANUMERIC);
    shown.insert(
        "links".into(),
        json!({ "self": format!("{base}/v3/{}/{name}", kind.many).replace("%2D", "-").replace("%5F", "_") }),
    );
    Value::Object(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(value: Value) -> Document {
        value.as_object().expect("an object").clone()
    }

    #[test]
    fn bodies_without_form_are_refused() {
        for body in [
            json!({}),
            json!({ "name": "" }),
            json!({ "name": "  " }),
            json!({ "name": 5 }),
            json!({ "name": "x".repeat(65) }),
            json!({ "name": "p", "enabled": "yes" }),
            json!({ "name": "p", "domain_id": "a/b" }),
            json!({ "name": "p", "tags": ["a,b"] }),
            json!({ "name": "p", "_created_ms": 1 }),
        ] {
            assert!(PROJECT.form.created(&object(body.clone())).is_err(), "{body}");
        }
        let limit = json!({ "service_id": "s", "resource_name": "r", "default_limit": 1, "other": 2 });
        assert!(REGISTERED_LIMIT.form.created(&object(limit)).is_err());
    }

    #[test]
    fn own_fields_are_never_shown_and_fixed_ones_never_change() {
        let row = object(json!({ "name": "u", "domain_id": "d", "_password_hash": "h" }));
        let shown = shown(&USER, "u-1", &row, "http://h");
        assert_eq!(shown["links"]["self"], "http://h/v3/users/u-1");
        assert!(shown.get("_password_hash").is_none());
        assert!(USER.form.patched(&row, &object(json!({ "domain_id": "e" }))).is_err());
        assert!(
            USER.form
                .patched(&row, &object(json!({ "domain_id": "d", "email": "x@y" })))
                .is_ok()
        );
    }
}
