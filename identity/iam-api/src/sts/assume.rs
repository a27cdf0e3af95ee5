//! AssumeRole and AssumeRoleWithWebIdentity.

use access_policy::IdentityKind;
use iam::Role;
use iam::session::{AssumedRole, Claims, ParentKey, Session, Subject};

use super::request::{Attributes, RoleRequest};
use super::trust::{Attempt, Caller, WebIdentity};
use super::{HOUR_S, issue, signing_key, starting_now};
use crate::federation::{invalid_token, provider_name};
use crate::query::{Call, Error, Params, Xml};

pub(super) async fn with_signature(call: &Call<'_>) -> Result<Xml, Error> {
    let (caller, params) = (call.principal()?, &call.params);
    signing_key(call)?;
    let request = RoleRequest::parse(params, &["ExternalId", "Tags", "TransitiveTagKeys", "SourceIdentity"])?;
    call.note_resource(request.arn);
    if request.seconds > HOUR_S && matches!(caller.identity.kind, IdentityKind::RoleSession { .. }) {
        return Err(Error::validation(
            "DurationSeconds may be at most 3600 when a role session assumes a role.",
        ));
    }
    let attributes = Attributes::new(
        params.tags()?,
        &params.list("TransitiveTagKeys"),
        params.optional("SourceIdentity"),
        caller.session.as_ref(),
    )?;
    assume(call, Caller::Signed(caller), &request, attributes).await
}

pub(super) async fn with_web_identity(call: &Call<'_>) -> Result<Xml, Error> {
    let request = RoleRequest::parse(&call.params, &["WebIdentityToken"])?;
    call.note_resource(request.arn);
    let token = call.params.required("WebIdentityToken")?;
    let claims = call.sts.issuers.verify(token, call.iam.records().now_ms()).await?;
    call.note("issuer", &claims.iss);
    call.note("subject", &claims.sub);

    let name = provider_name(&claims.iss);
    let provider = call.iam.oidc_provider(request.account, name).await?;
    let provider = provider.filter(|provider| provider.url == claims.iss);
    let audience = provider
        .and_then(|provider| claims.audience(&provider.client_ids))
        .ok_or_else(|| {
            invalid_token("The role's account has no OpenID Connect provider with the token's issuer and audience.")
        })?;
    let web = WebIdentity {
        claims: &claims,
        audience,
        provider_arn: format!("arn:aws:iam::{}:oidc-provider/{name}", request.account),
    };
    let tags = claims.tags().zip(claims.transitive_keys());
    let (tags, transitive) = tags.ok_or_else(|| invalid_token("The token's session tags are malformed."))?;
    let (keys, values) = tags.iter().map(|(key, value)| (key.as_str(), value.as_str())).unzip();
    let attributes = Attributes::new(
        Params::checked_tags(keys, values)?,
        &transitive,
        claims.source_identity.as_deref(),
        None,
    )?;
    let result = assume(call, Caller::Web(&web), &request, attributes).await?;
    Ok(result
        .text("SubjectFromWebIdentityToken", &claims.sub)
        .text("Audience", audience)
        .text("Provider", &claims.iss))
}

async fn assume(
    call: &Call<'_>,
    caller: Caller<'_>,
    request: &RoleRequest<'_>,
    attributes: Attributes,
) -> Result<Xml, Error> {
    call.note("session_name", request.session_name);
    // A missing role looks like a forbidden one, so that other accounts cannot probe for names.
    let hint = match caller {
        Caller::Signed(caller) if caller.identity.kind == IdentityKind::Member => {
            format!(
                " The role's trust policy must name {} as a principal.",
                caller.identity.arn
            )
        }
        _ => String::new(),
    };
    let denied = |action: &str| Error::denied(format!("Not authorized to perform {action} on {}.{hint}", request.arn));
    let role = call.iam.role(request.account, request.name).await?;
    let role = role
        .filter(|role| role.principal.identity.arn == request.arn)
        .ok_or_else(|| denied(call.action))?;
    let attempt = Attempt {
        caller,
        request,
        attributes: &attributes,
        role: &role,
        connection: call.request.context,
    };
    if let Some(action) = attempt.denied_action(call.action) {
        return Err(denied(action));
    }
    if request.seconds > role.max_session_s {
        return Err(Error::validation(format!(
            "DurationSeconds exceeds the role's MaxSessionDuration of {}.",
            role.max_session_s
        )));
    }
    if let Some(source) = &attributes.source_identity {
        call.note("source_identity", source);
    }
    let RoleRequest {
        account,
        name,
        session_name,
        ..
    } = *request;
    let id = &role.principal.identity.unique_id;
    let claims = Claims {
        subject: Subject::Role(AssumedRole {
            account,
            name: name.to_owned(),
            id: id.clone(),
            session_name: session_name.to_owned(),
            policy: request.policy.map(str::to_owned),
            managed_policies: managed_policies(call, &role, &request.policy_arns).await?,
            tags: attributes.tags,
        }),
        session: Session {
            provider_arn: match caller {
                Caller::Signed(_) => None,
                Caller::Web(web) => Some(web.provider_arn.clone()),
            },
            parent_key: parent_key(call, caller).await?,
            source_identity: attributes.source_identity,
            transitive_tags: [attributes.transitive, attributes.inherited].concat(),
            ..starting_now(call, request.seconds)
        },
    };
    let (result, percent_used) = issue(call, &claims)?;
    let user = Xml::new().text("AssumedRoleId", format!("{id}:{session_name}")).text(
        "Arn",
        format!("arn:aws:sts::{account}:assumed-role/{name}/{session_name}"),
    );
    Ok(result
        .child("AssumedRoleUser", user)
        .text("PackedPolicySize", percent_used)
        .optional("SourceIdentity", claims.session.source_identity))
}

async fn parent_key(call: &Call<'_>, caller: Caller<'_>) -> Result<Option<ParentKey>, Error> {
    let Caller::Signed(caller) = caller else {
        return Ok(None);
    };
    if let Some(session) = &caller.session {
        if session.parent_key.is_none() && caller.token.is_some() {
            return Err(Error::denied(
                "A session of single sign-on cannot assume a role, which would outlast its user's access. Use an access key.",
            ));
        }
        return Ok(session.parent_key.clone());
    }
    let access_key = signing_key(call)?;
    let key = call.iam.credential(access_key).await?;
    let key = key.ok_or_else(|| Error::denied("The access key was revoked."))?;
    Ok(Some(ParentKey::new(access_key, &key.secret)))
}

async fn managed_policies(call: &Call<'_>, role: &Role, arns: &[&str]) -> Result<Vec<(String, String)>, Error> {
    let mut policies = Vec::new();
    for arn in arns {
        let found = call.iam.managed_policy(&role.principal.project, arn).await?;
        let (id, _) =
            found.ok_or_else(|| Error::malformed_policy(format!("The role's account has no policy {arn}.")))?;
        policies.push(((*arn).to_owned(), id));
    }
    Ok(policies)
}
