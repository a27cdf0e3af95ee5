//! Resources that Halo cannot create, so their lists are always empty. Tools look for them before deleting a user or a role.

use iam::entity::Kind;

use crate::query::{Call, Error, Xml};

pub(super) async fn list(call: &Call<'_>, kind: Kind, element: &str) -> Result<Xml, Error> {
    call.find(kind).await?;
    Ok(empty(element))
}

pub(super) async fn list_in_account(call: &Call<'_>, element: &str) -> Result<Xml, Error> {
    call.authorize("*", &[])?;
    Ok(empty(element))
}

pub(super) async fn login_profile(call: &Call<'_>) -> Result<Xml, Error> {
    let user = call.find(Kind::User).await?;
    Err(Error::no_such_entity(format!(
        "The user {} has no login profile.",
        user.name
    )))
}

pub(super) async fn instance_profile(call: &Call<'_>) -> Result<Xml, Error> {
    call.authorize("*", &[])?;
    Err(Error::no_such_entity("The instance profile cannot be found."))
}

pub(super) async fn create_instance_profile(call: &Call<'_>) -> Result<Xml, Error> {
    call.authorize("*", &[])?;
    let advice = "Halo has no instance profiles. In Ansible's iam_role, set `create_instance_profile: false`.";
    Err(Error::new(400, "InvalidAction", advice))
}

fn empty(element: &str) -> Xml {
    Xml::new().list(element, []).text("IsTruncated", false)
}
