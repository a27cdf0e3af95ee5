//! AssumeRoleWithWebIdentity for a user of single sign-on. The session has the user's current roles in one project.

use iam::session::{Claims, Subject};
use identity::sso::SsoError;

use super::{HOUR_S, SHORTEST_S, issue, starting_now};
use crate::query::{Call, Error, Xml};

/// Stands for the role, followed by a project's id or name.
pub(super) const ARN_PREFIX: &str = "arn:halo:sso:::project/";

pub(super) async fn assume(call: &Call<'_>, project: &str) -> Result<Xml, Error> {
    let (params, directory) = (&call.params, call.iam.directory());
    params.only(&["RoleArn", "RoleSessionName", "DurationSeconds", "WebIdentityToken"])?;
    call.note_resource(params.required("RoleArn")?);
    let seconds = params.number("DurationSeconds", SHORTEST_S..=12 * HOUR_S)?;
    let login = directory.sso().log_in(None, params.required("WebIdentityToken")?).await;
    let user = login.map_err(|error| match error {
        SsoError::Token(cause) => cause.into(),
        SsoError::Identity(cause) => cause.into(),
        refusal => Error::denied(refusal.to_string()),
    })?;
    call.note("user", &user);
    let denied = || Error::denied("You have no role in that project. If several projects have its name, give its id.");
    let project = directory.sso().project_of(&user, project).await?.ok_or_else(denied)?;
    let principal = call.iam.of_keystone_user(&project, &user).await?.ok_or_else(denied)?;
    let assumed = Xml::new()
        .text("AssumedRoleId", &user)
        .text("Arn", principal.caller_arn());
    let claims = Claims {
        subject: Subject::User { project, user },
        session: starting_now(call, seconds.unwrap_or(HOUR_S)),
    };
    Ok(issue(call, &claims)?.0.child("AssumedRoleUser", assumed))
}
