//! The JSON Schemas of the API's documents. glanceclient derives its options and its validation from them.

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::{Map, Value, json};

use super::Call;
use crate::document::{CONTAINER_FORMATS, IMAGE_PROPERTIES, NAME_CHARS_MAX, disk_formats, paged};
use crate::image::{MemberStatus, Visibility};
use crate::task::TaskStatus;

/// A UUID.
const ID: &str = "^([0-9a-fA-F]){8}-([0-9a-fA-F]){4}-([0-9a-fA-F]){4}-([0-9a-fA-F]){4}-([0-9a-fA-F]){12}$";

/// Properties that people agree on. They are marked as not among the API's own: Nova hands those on to a machine's drivers
/// and not these, and would boot no image that has a kernel of its own.
const AGREED: [(&str, &str); 5] = [
    (
        "architecture",
        "Architecture of the processor that the image is made for",
    ),
    ("description", "What the image is, for people"),
    ("instance_uuid", "The VM from which the image was taken"),
    (
        "os_distro",
        "Common name of the operating system's distribution, in lower case",
    ),
    (
        "os_version",
        "Version of the operating system, as its distributor writes it",
    ),
];

pub(super) async fn image(_call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(one()))
}

pub(super) async fn images(_call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(paged("images", &json!({ "type": "array", "items": one() }))))
}

pub(super) async fn member(_call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(one_member()))
}

pub(super) async fn members(_call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({
        "name": "members",
        "properties": {
            "members": { "type": "array", "items": one_member() },
            "schema": { "type": "string" },
        },
        "links": [{ "rel": "describedby", "href": "{schema}" }],
    })))
}

pub(super) async fn task(_call: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({ "name": "task", "properties": task_fields() })))
}

pub(super) async fn tasks(_call: Arc<Call>) -> Result<Answer, Refusal> {
    let task = json!({ "name": "task", "properties": task_fields() });
    Ok(Answer::ok(paged("tasks", &json!({ "type": "array", "items": task }))))
}

fn task_fields() -> Value {
    json!({
        "id": { "type": "string", "pattern": ID, "description": "The task's id" },
        "type": { "type": "string", "enum": ["api_image_import"], "description": "Type of the task" },
        "status": { "type": "string", "enum": TaskStatus::ALL.map(TaskStatus::name), "description": "Task status" },
        "owner": { "type": "string", "description": "The project that owns the task's image" },
        "image_id": { "type": "string", "description": "Id of the task's image" },
        "user_id": { "type": "string", "description": "The user who requested the task" },
        "request_id": { "type": "string", "description": "Id of the request that created the task" },
        "input": { "type": ["null", "object"], "description": "Parameters of the task" },
        "result": { "type": ["null", "object"], "description": "Result of the task" },
        "message": { "type": "string", "description": "Human-readable status message" },
        "created_at": { "type": "string", "description": "When it was made" },
        "updated_at": { "type": "string", "description": "When it changed last" },
        "expires_at": { "type": ["null", "string"], "description": "Expiry time" },
        "self": { "type": "string" },
        "schema": { "type": "string" },
    })
}

fn one_member() -> Value {
    json!({
        "name": "member",
        "properties": {
            "member_id": { "type": "string", "description": "The project that the image is shared with" },
            "image_id": { "type": "string", "pattern": ID, "description": "The image's id" },
            "status": {
                "type": "string",
                "enum": MemberStatus::ALL.map(MemberStatus::name),
                "description": "What the project says to the image",
            },
            "created_at": { "type": "string", "description": "When the image was shared with it" },
            "updated_at": { "type": "string", "description": "When its status changed last" },
            "schema": { "type": "string" },
        },
    })
}

fn one() -> Value {
    let mut properties = own();
    for (name, description) in AGREED {
        properties.insert(
            name.into(),
            json!({ "type": "string", "is_base": false, "description": description }),
        );
    }
    for name in IMAGE_PROPERTIES {
        let description = "Image to boot this one with, when it has no kernel of its own";
        let property =
            json!({ "type": ["null", "string"], "pattern": ID, "is_base": false, "description": description });
        properties.insert(name.into(), property);
    }
    json!({
        "name": "image",
        "properties": properties,
        "additionalProperties": { "type": "string" },
        "links": [
            { "rel": "self", "href": "{self}" },
            { "rel": "enclosure", "href": "{file}" },
            { "rel": "describedby", "href": "{schema}" },
        ],
    })
}

/// The API's own fields.
fn own() -> Map<String, Value> {
    let or_null = |values: &[&str]| -> Vec<Value> {
        let values = values.iter().map(|value| json!(value));
        std::iter::once(Value::Null).chain(values).collect()
    };
    let told = |kind: Value, description: &str| json!({ "type": kind, "readOnly": true, "description": description });
    let fields = json!({
        "id": { "type": "string", "pattern": ID, "description": "The image's id" },
        "name": { "type": ["null", "string"], "maxLength": NAME_CHARS_MAX, "description": "Its name; need not be unique" },
        "owner": { "type": ["null", "string"], "maxLength": NAME_CHARS_MAX, "description": "The project it belongs to" },
        "visibility": {
            "type": "string",
            "enum": Visibility::ALL.map(Visibility::name),
            "description": "Who sees it besides its owner",
        },
        "protected": { "type": "boolean", "description": "Whether it cannot be deleted" },
        "os_hidden": { "type": "boolean", "description": "Whether lists leave it out unless asked for hidden images" },
        "container_format": {
            "type": ["null", "string"],
            "enum": or_null(&CONTAINER_FORMATS),
            "description": "What the disk comes in",
        },
        "disk_format": {
            "type": ["null", "string"],
            "enum": or_null(&disk_formats()),
            "description": "Format of the disk",
        },
        "min_disk": { "type": "integer", "description": "Disk space that a VM needs, in GiB" },
        "min_ram": { "type": "integer", "description": "Memory that a VM needs, in MiB" },
        "tags": {
            "type": "array",
            "items": { "type": "string", "maxLength": NAME_CHARS_MAX },
            "description": "Words to find it by",
        },
        "status": told(json!("string"), "Where its data is: queued (none yet), saving, uploading (for an import), importing, active, deactivated"),
        "stores": told(json!("string"), "The stores that its data is in"),
        "size": told(json!(["null", "integer"]), "Bytes of data"),
        "virtual_size": told(json!(["null", "integer"]), "Bytes of the disk that a VM sees"),
        "checksum": told(json!(["null", "string"]), "MD5 of the data"),
        "os_hash_algo": told(json!(["null", "string"]), "Algorithm of os_hash_value"),
        "os_hash_value": told(json!(["null", "string"]), "Digest of the data"),
        "created_at": told(json!("string"), "When it was made"),
        "updated_at": told(json!("string"), "When it changed last"),
        "self": told(json!("string"), "Where it is shown"),
        "file": told(json!("string"), "Where its data is"),
        "schema": told(json!("string"), "Where this form is"),
    });
    match fields {
        Value::Object(fields) => fields,
        _ => Map::new(),
    }
}
