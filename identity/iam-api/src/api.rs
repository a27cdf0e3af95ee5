//! Routes a request to its action, and wraps the result.

use std::sync::Arc;

use access_policy::IdentityKind;
use iam::Iam;
use iam::query::{QueryApi, Request, Response, error_document, namespace, version};

use crate::federation::providers;
use crate::operations::OPERATIONS;
use crate::query::{Call, Error, Xml};
use crate::sts::{self, Sts};

/// How often a change is tried while others change the same entity. In each round one of them succeeds.
const ATTEMPTS_MAX: usize = 32;
/// The parameters of IAM that the audit log shows, and its names for them.
const AUDITED: [(&str, &str); 11] = [
    ("UserName", "user_name"),
    ("NewUserName", "new_name"),
    ("NewGroupName", "new_name"),
    ("NewPath", "new_path"),
    ("PolicyName", "policy"),
    ("PolicyArn", "policy"),
    ("VersionId", "policy_version"),
    ("PermissionsBoundary", "boundary"),
    ("AccessKeyId", "access_key"),
    ("Status", "key_status"),
    ("ClientID", "client_id"),
];

/// The IAM and STS APIs.
pub struct IamApi {
    iam: Arc<Iam>,
    sts: Sts,
}

impl IamApi {
    /// The APIs over a process's IAM state.
    #[must_use]
    pub fn new(iam: Arc<Iam>, sts: Sts) -> Self {
        Self { iam, sts }
    }
}

#[async_trait::async_trait]
impl QueryApi for IamApi {
    async fn handle(&self, request: Request<'_>) -> Response {
        let named = request.parameters.iter().find(|(name, _)| name == "Action");
        let action = named.and_then(|(_, name)| actions().find(|action| split(action).1 == name));
        let call = match (action, named) {
            (Some(action), _) => Call::new(&self.iam, &self.sts, &request, action),
            (None, Some(_)) => Err(Error::new(400, "InvalidAction", "Halo does not support this action.")),
            (None, None) => Err(Error::new(400, "MissingAction", "The request has no Action parameter.")),
        };
        let (result, (resource, details)) = match call {
            Ok(call) => (execute(&call).await, call.into_notes()),
            Err(error) => (Err(error), (None, Vec::new())),
        };
        let service = action.map(|action| split(action).0);
        let (status, error, body) = match result {
            Ok(body) => (200, None, body),
            Err(error) => (
                error.status,
                Some(error.code),
                error_document(service, error.code, &error.message, request.request_id),
            ),
        };
        Response {
            status,
            body,
            action: action.unwrap_or("Unknown"),
            error,
            resource,
            details,
        }
    }
}

fn actions() -> impl Iterator<Item = &'static str> {
    let others = sts::ACTIONS.iter().chain(providers::ACTIONS).copied();
    others.chain(OPERATIONS.iter().map(|operation| operation.action))
}

fn split(action: &str) -> (&str, &str) {
    action.split_once(':').unwrap_or_default()
}

fn is_change(action: &str) -> bool {
    let (_, name) = split(action);
    !(name.starts_with("Get") || name.starts_with("List"))
}

async fn execute(call: &Call<'_>) -> Result<String, Error> {
    let (service, name) = split(call.action);
    let version = version(service);
    if call.params.optional("Version").is_some_and(|given| given != version) {
        return Err(Error::new(
            400,
            "InvalidAction",
            format!("{name} needs Version={version}."),
        ));
    }
    let result = match service {
        "sts" => sts::handle(call).await?,
        _ => execute_iam(call).await?,
    };
    let metadata = Xml::new().text("RequestId", call.request.request_id);
    let content = Xml::new()
        .child(&format!("{name}Result"), result)
        .child("ResponseMetadata", metadata);
    Ok(content.into_document(&format!("{name}Response"), &namespace(service)))
}

async fn execute_iam(call: &Call<'_>) -> Result<Xml, Error> {
    let principal = call.principal()?;
    for (parameter, name) in AUDITED {
        if let Some(value) = call.params.optional(parameter) {
            call.note(name, value);
        }
    }
    // AWS allows this only after multi-factor authentication.
    if principal.session.is_some() && !matches!(principal.identity.kind, IdentityKind::RoleSession { .. }) {
        let message = "Credentials from GetSessionToken cannot call IAM. Use an access key or a role.";
        return Err(Error::new(403, "InvalidClientTokenId", message));
    }
    let mut result = attempt(call).await;
    for _ in 1..ATTEMPTS_MAX {
        if !result.as_ref().is_err_and(Error::is_conflict) {
            break;
        }
        result = attempt(call).await;
    }
    // The first attempt of a repeated request may have made the change, and not have settled yet.
    if is_change(call.action) && result.as_ref().err().is_none_or(Error::may_mean_done) {
        call.iam.settle().await;
    }
    result
}

/// Each attempt authorizes again, because the entity's tags or boundary may have changed.
async fn attempt(call: &Call<'_>) -> Result<Xml, Error> {
    let Some(operation) = OPERATIONS.iter().find(|operation| operation.action == call.action) else {
        return providers::handle(call).await;
    };
    call.params.only(operation.parameters)?;
    (operation.run)(call).await
}
