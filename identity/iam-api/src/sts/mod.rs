//! The STS actions.

mod assume;
mod request;
mod sso;
#[cfg(test)]
mod tests;
mod trust;

use iam::session::{Claims, Session, Subject};

use crate::federation::{IssuerOptions, Issuers};
use crate::query::{Call, Error, Xml};

pub(crate) const ACTIONS: &[&str] = &[
    "sts:AssumeRole",
    "sts:AssumeRoleWithWebIdentity",
    "sts:GetCallerIdentity",
    "sts:GetSessionToken",
];
const SHORTEST_S: u32 = 900;
const HOUR_S: u32 = 3600;

/// STS's state in one process. The default accepts no web identities.
#[derive(Default)]
pub struct Sts {
    issuers: Issuers,
}

impl Sts {
    /// STS that accepts the tokens of these issuers.
    ///
    /// # Errors
    /// When a URL is not safe, or a CA file cannot be read.
    pub fn new(issuers: &[IssuerOptions]) -> Result<Self, String> {
        Issuers::new(issuers).map(|issuers| Self { issuers })
    }
}

pub(crate) async fn handle(call: &Call<'_>) -> Result<Xml, Error> {
    match call.action {
        "sts:AssumeRole" => assume::with_signature(call).await,
        "sts:AssumeRoleWithWebIdentity" => match call
            .params
            .optional("RoleArn")
            .and_then(|arn| arn.strip_prefix(sso::ARN_PREFIX))
        {
            Some(project) => sso::assume(call, project).await,
            None => assume::with_web_identity(call).await,
        },
        "sts:GetCallerIdentity" => caller_identity(call),
        "sts:GetSessionToken" => session_token(call).await,
        _ => Err(Error::new(400, "InvalidAction", "Halo does not support this action.")),
    }
}

fn caller_identity(call: &Call<'_>) -> Result<Xml, Error> {
    let caller = call.principal()?;
    call.params.only(&[])?;
    Ok(Xml::new()
        .text("Arn", caller.caller_arn())
        .text("UserId", caller.identity.user_id())
        .text("Account", caller.account))
}

/// As on AWS, this needs no permission: the session can do no more than its key.
async fn session_token(call: &Call<'_>) -> Result<Xml, Error> {
    let (caller, access_key) = (call.principal()?, signing_key(call)?);
    call.note_resource(&caller.caller_arn());
    call.params.only(&["DurationSeconds"])?;
    let seconds = call
        .params
        .number("DurationSeconds", SHORTEST_S..=36 * HOUR_S)?
        .unwrap_or(12 * HOUR_S);
    let key = match caller.session {
        Some(_) => None,
        None => call.iam.credential(access_key).await?,
    };
    let key = key.ok_or_else(|| Error::denied("GetSessionToken needs a long-term access key."))?;
    let claims = Claims {
        subject: Subject::key(access_key, &key.secret),
        session: starting_now(call, if caller.is_root() { seconds.min(HOUR_S) } else { seconds }),
    };
    Ok(issue(call, &claims)?.0)
}

/// A login to the console must not become credentials that outlast it.
fn signing_key<'a>(call: &Call<'a>) -> Result<&'a str, Error> {
    let unsigned = || Error::denied("This action must be signed with an access key.");
    call.request.access_key.ok_or_else(unsigned)
}

fn starting_now(call: &Call<'_>, seconds: u32) -> Session {
    let issued_ms = call.iam.records().now_ms();
    Session {
        issued_ms,
        expires_ms: issued_ms + u64::from(seconds) * 1000,
        ..Session::default()
    }
}

/// The `Credentials` element, and how full the token is in percent.
fn issue(call: &Call<'_>, claims: &Claims) -> Result<(Xml, usize), Error> {
    let too_large = || {
        Error::new(
            400,
            "PackedPolicyTooLarge",
            "The session's policies and tags exceed 4 KiB.",
        )
    };
    let issued = call.iam.issue_session(claims).ok_or_else(too_large)?;
    call.note("access_key", &issued.access_key);
    let credentials = Xml::new()
        .text("AccessKeyId", issued.access_key)
        .text("SecretAccessKey", &*issued.secret)
        .text("SessionToken", issued.token)
        .time("Expiration", claims.session.expires_ms);
    Ok((Xml::new().child("Credentials", credentials), issued.percent_used))
}
