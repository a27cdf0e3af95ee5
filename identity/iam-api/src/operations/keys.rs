//! Access keys: a user's, or the account's root keys when one of those signs a request without `UserName`.

use iam::entity::limits::KEYS_PER_USER;
use iam::entity::{Kind, Stored};
use identity::IdentityError::NoSuchKey;
use identity::KeyInfo;
use identity::registry::Owner;

use crate::query::{Call, Error, Xml};

/// More than AWS's two, because the operator creates root keys too.
const ROOT_KEYS_MAX: usize = 10;

enum Holder {
    User(Box<Stored>),
    Root(Vec<KeyInfo>),
}

pub(super) async fn create(call: &Call<'_>) -> Result<Xml, Error> {
    let now_ms = call.iam.records().now_ms();
    let (name, issued) = match holder(call).await? {
        Holder::User(user) => {
            check_count(user.keys.len(), KEYS_PER_USER)?;
            (
                Some(user.name.clone()),
                call.entities()?.create_key(*user, now_ms).await?,
            )
        }
        Holder::Root(keys) => {
            check_count(keys.len(), ROOT_KEYS_MAX)?;
            let signer = root_key(&keys, call.request.access_key.unwrap_or_default())?;
            let owner = Owner {
                is_root: true,
                expires_ms: signer.expires_ms,
                ..Owner::default()
            };
            (
                None,
                call.iam.directory().create_key_of(&signer.project, "", owner).await?,
            )
        }
    };
    call.note("access_key", &issued.access_key);
    let key = shown(name.as_deref(), &issued.access_key, false, now_ms);
    Ok(Xml::new().child("AccessKey", key.text("SecretAccessKey", issued.secret.as_str())))
}

pub(super) async fn update(call: &Call<'_>) -> Result<Xml, Error> {
    let id = call.params.required("AccessKeyId")?;
    call.params.choice("Status", &["Active", "Inactive"])?;
    let inactive = call.params.required("Status")? == "Inactive";
    match holder(call).await? {
        Holder::User(mut user) => {
            user.keys.iter_mut().find(|key| key.id == id).ok_or(NoSuchKey)?.inactive = inactive;
            call.entities()?.save(*user).await?;
        }
        Holder::Root(keys) => {
            call.iam
                .directory()
                .set_root_key_inactive(&root_key(&keys, id)?.access_key, inactive)
                .await?
        }
    }
    Ok(Xml::new())
}

pub(super) async fn delete(call: &Call<'_>) -> Result<Xml, Error> {
    let id = call.params.required("AccessKeyId")?;
    match holder(call).await? {
        Holder::User(user) => call.entities()?.delete_key(*user, id).await?,
        Holder::Root(keys) => {
            call.iam
                .directory()
                .revoke_key(&root_key(&keys, id)?.access_key)
                .await?
        }
    }
    Ok(Xml::new())
}

pub(super) async fn list(call: &Call<'_>) -> Result<Xml, Error> {
    let holder = holder(call).await?;
    let (name, keys): (_, Vec<_>) = match &holder {
        Holder::User(user) => (
            Some(user.name.as_str()),
            user.keys
                .iter()
                .map(|key| (&key.id, key.inactive, key.created_ms))
                .collect(),
        ),
        Holder::Root(keys) => (
            None,
            keys.iter()
                .map(|key| (&key.access_key, key.inactive, key.created_ms))
                .collect(),
        ),
    };
    let (page, xml) = call.params.page(keys, |(id, ..)| (*id).clone())?;
    Ok(xml.list(
        "AccessKeyMetadata",
        page.into_iter()
            .map(|(id, inactive, created_ms)| shown(name, id, inactive, created_ms)),
    ))
}

/// A manager gets no root key: it would outlast the role, and other managers could not see it among the users.
async fn holder(call: &Call<'_>) -> Result<Holder, Error> {
    let caller = call.principal()?;
    if caller.is_root() && caller.token.is_none() && call.params.optional("UserName").is_none() {
        call.authorize(&caller.identity.arn, &[])?;
        return Ok(Holder::Root(call.iam.directory().root_keys(&caller.project).await?));
    }
    Ok(Holder::User(Box::new(call.find(Kind::User).await?)))
}

fn root_key<'a>(keys: &'a [KeyInfo], id: &str) -> Result<&'a KeyInfo, Error> {
    Ok(keys.iter().find(|key| key.access_key == id).ok_or(NoSuchKey)?)
}

fn check_count(held: usize, most: usize) -> Result<(), Error> {
    if held >= most {
        return Err(Error::limit(format!(
            "The quota of {most} access keys is reached. Delete one first."
        )));
    }
    Ok(())
}

fn shown(user: Option<&str>, id: &str, inactive: bool, created_ms: u64) -> Xml {
    Xml::new()
        .optional("UserName", user)
        .text("AccessKeyId", id)
        .text("Status", if inactive { "Inactive" } else { "Active" })
        .time("CreateDate", created_ms)
}
