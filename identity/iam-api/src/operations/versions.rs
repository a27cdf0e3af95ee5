//! The versions of managed policies.

use access_policy::PolicyKind;
use iam::entity::limits::{POLICY_SIZE, VERSIONS_MAX};
use iam::entity::{Entity, Kind, Version};

use super::fields::check_size;
use crate::query::{Call, Error, Xml};

pub(super) async fn create(call: &Call<'_>) -> Result<Xml, Error> {
    let mut policy = call.find(Kind::Policy).await?;
    // First, because clients respond to the limit by deleting a version.
    let document = document(call)?;
    if policy.versions.all.len() >= VERSIONS_MAX {
        return Err(Error::limit(format!(
            "A policy may have {VERSIONS_MAX} versions. Delete one first."
        )));
    }
    let now_ms = call.iam.records().now_ms();
    let number = policy.versions.add(document, now_ms);
    if call.params.flag("SetAsDefault")? {
        policy.versions.default = number;
    }
    let version = shown(&policy, number, now_ms);
    Ok(call.save(policy).await?.child("PolicyVersion", version))
}

pub(super) async fn get(call: &Call<'_>) -> Result<Xml, Error> {
    let policy = call.read(Kind::Policy).await?;
    let (&number, version) = named(call, &policy)?;
    Ok(Xml::new().child(
        "PolicyVersion",
        shown(&policy, number, version.created_ms).policy("Document", &version.document),
    ))
}

pub(super) async fn delete(call: &Call<'_>) -> Result<Xml, Error> {
    let mut policy = call.find(Kind::Policy).await?;
    let (&number, _) = named(call, &policy)?;
    if number == policy.versions.default {
        return Err(Error::delete_conflict(
            "The default version cannot be deleted. Choose another default first.",
        ));
    }
    policy.versions.all.remove(&number);
    call.save(policy).await
}

pub(super) async fn set_default(call: &Call<'_>) -> Result<Xml, Error> {
    let mut policy = call.find(Kind::Policy).await?;
    policy.versions.default = *named(call, &policy)?.0;
    call.save(policy).await
}

pub(super) async fn list(call: &Call<'_>) -> Result<Xml, Error> {
    let policy = call.read(Kind::Policy).await?;
    // Newest first.
    let (page, xml) = call
        .params
        .page(&policy.versions.all, |(number, _)| (u64::MAX - **number).to_string())?;
    Ok(xml.list(
        "Versions",
        page.into_iter()
            .map(|(number, version)| shown(&policy, *number, version.created_ms)),
    ))
}

pub(super) fn document<'a>(call: &'a Call<'_>) -> Result<&'a str, Error> {
    let (text, _) = call.params.document("PolicyDocument", PolicyKind::Identity)?;
    check_size([text], POLICY_SIZE, "A managed policy")?;
    Ok(text)
}

pub(super) fn id(number: u64) -> String {
    format!("v{number}")
}

fn named<'a>(call: &Call<'_>, policy: &'a Entity) -> Result<(&'a u64, &'a Version), Error> {
    let wanted = call.params.required("VersionId")?;
    let found = policy.versions.all.iter().find(|(number, _)| id(**number) == wanted);
    found.ok_or_else(|| Error::no_such_entity(format!("The policy {} has no such version.", policy.name)))
}

fn shown(policy: &Entity, number: u64, created_ms: u64) -> Xml {
    Xml::new()
        .text("VersionId", id(number))
        .text("IsDefaultVersion", number == policy.versions.default)
        .time("CreateDate", created_ms)
}
