//! Limits which of its user's secrets an application credential can access: none that grants more than the credential itself,
//! even if it is unrestricted.

use identity::registry::tables::APPLICATION_CREDENTIALS;
use identity::registry::{AccessKeyRow, ApplicationCredential, Owner, rights};
use identity::token::Scope;
use openstack::Refusal;

use crate::Call;

/// The kind of credential that is a factor of a login.
const TOTP: &str = "totp";

/// How far a caller reaches.
pub(crate) enum Bounds {
    /// No application credential is involved, or one of an administrator.
    All,
    /// As far as one.
    Credential {
        id: String,
        project: String,
        /// It has every role that its user has in the project.
        is_whole: bool,
    },
}

impl Bounds {
    pub(crate) async fn of(call: &Call) -> Result<Self, Refusal> {
        let caller = call.caller()?;
        let (Some(credential), Scope::Project(project)) = (&caller.application_credential, &caller.scope) else {
            return Ok(Self::All);
        };
        if call.may(&openstack::Target::default()) {
            return Ok(Self::All);
        }
        let records = call.service.records();
        let located = rights::usable_project(records, &project.id)
            .await?
            .ok_or(Refusal::Unauthorized)?;
        let had = rights::roles_in(records, &caller.user.id, &caller.scope, &located.above).await?;
        let had = rights::named(records, &had).await?;
        Ok(Self::Credential {
            id: credential.id.clone(),
            project: project.id.clone(),
            is_whole: had.iter().all(|role| caller.roles.contains(role)) && caller.access_rules.is_none(),
        })
    }

    /// Whether an S3 key is worth no more than the caller.
    pub(crate) fn covers_key(&self, row: &AccessKeyRow) -> bool {
        match self {
            Self::All => true,
            Self::Credential { id, project, is_whole } => {
                row.application_credential.as_ref() == Some(id) || (*is_whole && row.project == *project)
            }
        }
    }

    /// Whether the caller sees and sets credentials of a kind.
    pub(crate) fn covers_kind(&self, kind: &str) -> bool {
        matches!(self, Self::All) || kind != TOTP
    }
}

/// Whose a new S3 key of `user` is. One that an application credential makes for its own user is worth no more than that.
pub(crate) fn owner_of_key(call: &Call, user: &str, project: &str) -> Result<Owner, Refusal> {
    let caller = call.caller()?;
    let credential = caller
        .application_credential
        .as_ref()
        .filter(|_| caller.user.id == user);
    let elsewhere = caller.project().is_none_or(|own| own.id != project);
    // S3 knows no access rules, so a key would be free of them.
    if credential.is_some() && (elsewhere || caller.access_rules.is_some()) {
        return Err(Refusal::Forbidden(
            "An application credential can create S3 keys only for its own project, and none if it has access rules."
                .into(),
        ));
    }
    Ok(Owner {
        user: Some(user.to_owned()),
        application_credential: credential.map(|one| one.id.clone()),
        ..Owner::default()
    })
}

/// The application credential that the caller's token was made with.
pub(crate) async fn credential(call: &Call) -> Result<Option<ApplicationCredential>, Refusal> {
    let Some(used) = &call.caller()?.application_credential else {
        return Ok(None);
    };
    let found = call.service.records().get(APPLICATION_CREDENTIALS, &used.id).await?;
    let (_, row) = found.ok_or(Refusal::Unauthorized)?;
    Ok(Some(row))
}
