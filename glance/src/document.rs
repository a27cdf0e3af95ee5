//! Images as clients write and read them.

use std::collections::{BTreeMap, BTreeSet};

use inspector::DiskFormat;
use openstack::Refusal;
use openstack::fields::value::{BadText, integer, text};
use openstack::form::{Document, moment_seconds};
use serde_json::{Value, json};

use crate::image::{About, Image, ImageId, Visibility};
use crate::state::Way;

/// The ways to bring an image's data besides an upload.
pub(crate) const IMPORT_METHODS: [&str; 2] = [GLANCE_DIRECT, WEB_DOWNLOAD];
/// The import of data that was staged.
pub(crate) const GLANCE_DIRECT: &str = "glance-direct";
/// The import of data that the service fetches itself.
pub(crate) const WEB_DOWNLOAD: &str = "web-download";
/// The one store that images lie in, as clients call it.
pub(crate) const STORE: &str = "halo";
/// The containers that an image's disk may come in.
pub(crate) const CONTAINER_FORMATS: [&str; 8] = ["bare", "aki", "ari", "ami", "ovf", "ova", "docker", "compressed"];
/// The longest name, tag, or name of a property, in characters.
pub(crate) const NAME_CHARS_MAX: usize = 255;
/// The most properties, and the most tags, of one image.
const PROPERTIES_MAX: usize = 128;
/// The most bytes of the properties of one image, and of its tags: what a document may have.
const SAID_BYTES_MAX: usize = 64 << 10;
/// The most GiB of disk, and MiB of memory, that an image may ask for.
const NEED_MAX: u32 = i32::MAX as u32;

/// What only the service says.
const READ_ONLY: [&str; 14] = [
    "checksum",
    "created_at",
    "direct_url",
    "file",
    "id",
    "os_hash_algo",
    "os_hash_value",
    "schema",
    "self",
    "size",
    "status",
    "stores",
    "updated_at",
    "virtual_size",
];
/// What nobody says.
const RESERVED: [&str; 4] = ["deleted", "deleted_at", "location", "locations"];
/// The API's own fields that clients say something about.
const OWN: [&str; 10] = [
    "container_format",
    "disk_format",
    "min_disk",
    "min_ram",
    "name",
    "os_hidden",
    "owner",
    "protected",
    "tags",
    "visibility",
];
/// Properties of a signed image. Signatures are not verified, so none is taken for verified.
const SIGNATURE: [&str; 4] = [
    "img_signature",
    "img_signature_certificate_uuid",
    "img_signature_hash_method",
    "img_signature_key_type",
];
/// The beginning of names that the service keeps for itself.
const RESERVED_PREFIX: &str = "os_glance_";
/// Properties that name another image, or none.
pub(crate) const IMAGE_PROPERTIES: [&str; 2] = ["kernel_id", "ramdisk_id"];

/// A new image out of a body: its id, when the client chose one, and what is said about it. It belongs to `owner` unless
/// the body names another project.
pub(crate) fn created(given: &Value, owner: &str, now_ms: u64) -> Result<(Option<ImageId>, About), Refusal> {
    let given = given.as_object();
    let given = given
        .ok_or_else(|| Refusal::BadRequest("The request body must be a JSON object that describes an image.".into()))?;
    let id = given.get("id").map(|id| {
        let id = id.as_str().and_then(ImageId::parse);
        id.ok_or_else(|| Refusal::invalid("id", "it is not a UUID"))
    });
    let mut about = About::new(owner, now_ms);
    for (name, value) in given.iter().filter(|(name, _)| *name != "id") {
        say(&mut about, name, value)?;
    }
    check_said(&about)?;
    Ok((id.transpose()?, about))
}

/// Refuses names that clients say nothing about.
pub(crate) fn check_may_say(name: &str) -> Result<(), Refusal> {
    if READ_ONLY.contains(&name) {
        return Err(Refusal::Forbidden(format!("Attribute '{name}' is read-only.")));
    }
    if RESERVED.contains(&name) || name.starts_with(RESERVED_PREFIX) {
        return Err(Refusal::Forbidden(format!("Attribute '{name}' is reserved.")));
    }
    Ok(())
}

/// Whether it is a field of the API's own, which every image has.
pub(crate) fn is_own(name: &str) -> bool {
    OWN.contains(&name)
}

/// Refuses more than may be said about one image.
pub(crate) fn check_said(about: &About) -> Result<(), Refusal> {
    let many = |what: &str| Refusal::TooLarge(format!("An image can have at most {PROPERTIES_MAX} {what}."));
    if about.properties.len() > PROPERTIES_MAX {
        return Err(many("properties"));
    }
    if about.tags.len() > PROPERTIES_MAX {
        return Err(many("tags"));
    }
    // As JSON: a control character has six bytes there, and the record has room for so many.
    let [properties, tags] = [serde_json::to_vec(&about.properties), serde_json::to_vec(&about.tags)];
    if [properties, tags]
        .iter()
        .any(|said| said.as_ref().is_ok_and(|said| said.len() > SAID_BYTES_MAX))
    {
        let most = SAID_BYTES_MAX >> 10;
        return Err(Refusal::TooLarge(format!(
            "An image's properties are limited to {most} KiB, and so are its tags."
        )));
    }
    Ok(())
}

/// Says one thing about an image.
pub(crate) fn say(about: &mut About, name: &str, value: &Value) -> Result<(), Refusal> {
    let invalid = |why: &str| Refusal::invalid(name, why);
    match name {
        "name" => about.name = text_or_null(name, value)?,
        "owner" => {
            let owner = text_or_null(name, value)?.filter(|owner| !owner.is_empty());
            about.owner = owner.ok_or_else(|| invalid("it is not a valid project id"))?;
            about.members.remove(&about.owner);
        }
        "visibility" => {
            let visibility = value.as_str().and_then(Visibility::named);
            about.visibility =
                visibility.ok_or_else(|| invalid("it is not one of private, shared, community, public"))?;
        }
        "os_hidden" => about.hidden = flag(name, value)?,
        "protected" => about.protected = flag(name, value)?,
        "min_disk" => about.min_disk = need(name, value)?,
        "min_ram" => about.min_ram = need(name, value)?,
        "container_format" => about.container_format = container_format(value)?,
        "disk_format" => about.disk_format = disk_format(value)?,
        "tags" => about.tags = tags(value)?,
        _ => {
            check_may_say(name)?;
            say_more(&mut about.properties, name, value)?;
        }
    }
    Ok(())
}

/// A property that the service does not know.
fn say_more(properties: &mut BTreeMap<String, String>, name: &str, value: &Value) -> Result<(), Refusal> {
    if !(1..=NAME_CHARS_MAX).contains(&name.chars().count()) {
        return Err(Refusal::BadRequest(format!(
            "A property name must have 1 to {NAME_CHARS_MAX} characters."
        )));
    }
    let names_image = IMAGE_PROPERTIES.contains(&name);
    match value {
        // No image: as good as not said.
        Value::Null if names_image => drop(properties.remove(name)),
        Value::String(text) if names_image && ImageId::parse(text).is_none() => {
            return Err(Refusal::invalid(name, "it is not a valid image id"));
        }
        Value::String(text) => drop(properties.insert(name.to_owned(), text.clone())),
        _ => return Err(Refusal::invalid(name, "a property value must be a string")),
    }
    Ok(())
}

fn text_or_null(name: &str, value: &Value) -> Result<Option<String>, Refusal> {
    match text(value, 0..=NAME_CHARS_MAX) {
        Ok(text) => Ok(Some(text.to_owned())),
        Err(_) if value.is_null() => Ok(None),
        Err(BadText::TooLong) => Err(Refusal::invalid(
            name,
            &format!("it has more than {NAME_CHARS_MAX} characters"),
        )),
        Err(_) => Err(Refusal::invalid(name, "it must be a string")),
    }
}

fn flag(name: &str, value: &Value) -> Result<bool, Refusal> {
    value
        .as_bool()
        .ok_or_else(|| Refusal::invalid(name, "it is not true or false"))
}

fn need(name: &str, value: &Value) -> Result<u32, Refusal> {
    integer(value, 0..=NEED_MAX)
        .ok_or_else(|| Refusal::invalid(name, &format!("it is not a whole number from 0 to {NEED_MAX}")))
}

fn container_format(value: &Value) -> Result<Option<String>, Refusal> {
    let format = text_or_null("container_format", value)?;
    match format {
        Some(format) if !CONTAINER_FORMATS.contains(&format.as_str()) => {
            let why = format!("'{format}' is not taken; these are: {}", CONTAINER_FORMATS.join(", "));
            Err(Refusal::invalid("container_format", &why))
        }
        format => Ok(format),
    }
}

fn disk_format(value: &Value) -> Result<Option<String>, Refusal> {
    let format = text_or_null("disk_format", value)?;
    match format {
        Some(format) if !DiskFormat::declared(&format).is_some_and(DiskFormat::is_taken) => {
            let why = format!("'{format}' is not taken; these are: {}", disk_formats().join(", "));
            Err(Refusal::invalid("disk_format", &why))
        }
        format => Ok(format),
    }
}

/// The disk formats that an image may have.
pub(crate) fn disk_formats() -> Vec<&'static str> {
    let taken = DiskFormat::DECLARED.into_iter().filter(|format| format.is_taken());
    taken.map(DiskFormat::name).collect()
}

/// Tags out of a document.
pub(crate) fn tags(value: &Value) -> Result<BTreeSet<String>, Refusal> {
    let tags = value.as_array().map(|tags| tags.iter().map(Value::as_str));
    let tags: Option<BTreeSet<&str>> = tags.and_then(Iterator::collect);
    let tags = tags.ok_or_else(|| Refusal::invalid("tags", "it must be a list of strings"))?;
    if tags
        .iter()
        .any(|tag| !(1..=NAME_CHARS_MAX).contains(&tag.chars().count()))
    {
        return Err(Refusal::invalid(
            "tags",
            &format!("a tag must have 1 to {NAME_CHARS_MAX} characters"),
        ));
    }
    Ok(tags.into_iter().map(str::to_owned).collect())
}

/// The format that the bytes are held to.
pub(crate) fn declared(about: &About) -> Result<DiskFormat, Refusal> {
    let lacks = |what: &str| Refusal::BadRequest(format!("The image needs a {what} before data can be uploaded."));
    about
        .container_format
        .as_ref()
        .ok_or_else(|| lacks("container_format"))?;
    if SIGNATURE.iter().all(|name| about.properties.contains_key(*name)) {
        return Err(Refusal::BadRequest(
            "The image is signed, but signatures are not verified by this service: create it without the \
             img_signature properties."
                .into(),
        ));
    }
    let format = about.disk_format.as_deref().and_then(DiskFormat::declared);
    let format = format.ok_or_else(|| lacks("disk_format"))?;
    // What is packed is held to no format, as an `ami` is: the inspector refuses only what it refuses of every image.
    Ok(if is_packed(about) { DiskFormat::Ami } else { format })
}

/// Whether the disk lies inside of something else, so that the bytes tell neither its format nor its size.
fn is_packed(about: &About) -> bool {
    matches!(
        about.container_format.as_deref(),
        Some("ovf" | "ova" | "docker" | "compressed")
    )
}

/// An image as clients see it.
pub(crate) fn shown(image: &Image) -> Document {
    let (about, state) = (&image.about, &image.content.state);
    let data = state.data();
    let href = format!("/v2/images/{}", image.id);
    let mut shown: Document = about
        .properties
        .iter()
        .map(|(name, value)| (name.clone(), json!(value)))
        .collect();
    let own = [
        ("id", json!(image.id.to_string())),
        ("name", json!(about.name)),
        ("status", json!(state.status())),
        ("visibility", json!(about.visibility.name())),
        ("owner", json!(about.owner)),
        ("protected", json!(about.protected)),
        ("os_hidden", json!(about.hidden)),
        ("container_format", json!(about.container_format)),
        ("disk_format", json!(about.disk_format)),
        ("min_disk", json!(about.min_disk)),
        ("min_ram", json!(about.min_ram)),
        ("size", json!(state.stored().map(|data| data.size))),
        (
            "virtual_size",
            json!(data.filter(|_| !is_packed(about)).map(|data| data.virtual_size)),
        ),
        ("checksum", json!(data.map(|data| &data.md5))),
        ("os_hash_algo", json!(data.map(|data| &data.hash_algo))),
        ("os_hash_value", json!(data.map(|data| &data.hash))),
        ("tags", json!(about.tags)),
        ("created_at", json!(moment_seconds(about.created_ms))),
        ("updated_at", json!(moment_seconds(image.changed_ms()))),
        ("file", json!(format!("{href}/file"))),
        ("self", json!(href)),
        ("schema", json!("/v2/schemas/image")),
    ];
    shown.extend(own.map(|(name, value)| (name.to_owned(), value)));
    if state.way() == Some(Way::Import) || image.content.import_failed {
        let (importing, failed) = if image.content.import_failed {
            ("", STORE)
        } else {
            (STORE, "")
        };
        shown.insert("os_glance_importing_to_stores".to_owned(), json!(importing));
        shown.insert("os_glance_failed_import".to_owned(), json!(failed));
    }
    // Clients count its commas, so an image without data says nothing.
    shown.extend(data.map(|_| ("stores".to_owned(), json!(STORE))));
    shown
}

/// The schema of a document that shows a list in pages; `list` is that of the list.
pub(crate) fn paged(name: &str, list: &Value) -> Value {
    json!({
        "name": name,
        "properties": {
            name: list,
            "first": { "type": "string" },
            "next": { "type": "string" },
            "schema": { "type": "string" },
        },
        "links": [
            { "rel": "first", "href": "{first}" },
            { "rel": "next", "href": "{next}" },
            { "rel": "describedby", "href": "{schema}" },
        ],
    })
}

#[cfg(test)]
#[path = "document_tests.rs"]
mod tests;
