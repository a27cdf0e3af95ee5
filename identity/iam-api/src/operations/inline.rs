//! Inline policies of users, groups and roles.

use access_policy::PolicyKind;
use iam::entity::limits::inline_size_max;
use iam::entity::{Entity, Kind};

use super::fields::{check_size, name_field};
use super::target::not_found;
use crate::query::{Call, Error, Xml};

pub(super) async fn put(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let name = call.params.entity_name("PolicyName", Kind::Policy)?;
    let mut entity = call.find(kind).await?;
    let (text, _) = call.params.document("PolicyDocument", PolicyKind::Identity)?;
    entity.inline.retain(|other, _| !other.eq_ignore_ascii_case(name));
    entity.inline.insert(name.to_owned(), text.to_owned());
    let what = format!("The inline policies of a {}", kind.as_str());
    check_size(entity.inline.values().map(String::as_str), inline_size_max(kind), &what)?;
    call.save(entity).await
}

pub(super) async fn get(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let entity = call.find(kind).await?;
    let (name, text) = named(call, &entity)?;
    Ok(Xml::new()
        .text(&name_field(kind), &entity.name)
        .text("PolicyName", name)
        .policy("PolicyDocument", text))
}

pub(super) async fn delete(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let mut entity = call.find(kind).await?;
    let name = named(call, &entity)?.0.clone();
    entity.inline.remove(&name);
    call.save(entity).await
}

pub(super) async fn list(call: &Call<'_>, kind: Kind) -> Result<Xml, Error> {
    let entity = call.find(kind).await?;
    let (page, xml) = call
        .params
        .page(entity.inline.keys(), |name| name.to_ascii_lowercase())?;
    Ok(xml.texts("PolicyNames", page))
}

fn named<'a>(call: &Call<'_>, entity: &'a Entity) -> Result<(&'a String, &'a String), Error> {
    let name = call.params.entity_name("PolicyName", Kind::Policy)?;
    let found = entity.inline.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
    found.ok_or_else(|| not_found(Kind::Policy, name))
}
