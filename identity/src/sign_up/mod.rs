//! Sign-up gives a new user a project, with the quotas of a project that the operator names as its template.
//!
//! Identity's records have no transactions. So the ids are stored first, every step may be repeated, and the user gets the role
//! only when the project has all its quotas.

mod invitations;

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::json;

pub use invitations::Invitation;

use crate::model::Mark;
use crate::records::Records;
use crate::rights::{Actor, Assignment, Place};
use crate::row::{ASSIGNMENTS, PROJECTS, ROLES};
use crate::{Directory, IdentityError, limits, names};

/// What a new user gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnProject {
    /// The id of the template.
    pub quotas_of: String,
    /// The name of the user's role.
    pub role: String,
}

/// The quotas of buckets, which are not identity's limits.
#[async_trait]
pub trait StorageQuotas: Send + Sync {
    /// Gives one project those of another.
    async fn copy(&self, cx: &store::RequestContext, from: &str, to: &str) -> Result<(), IdentityError>;
}

/// A project to create, and its user's id.
pub(crate) struct NewProject<'a> {
    pub(crate) id: &'a str,
    pub(crate) name: &'a str,
    pub(crate) domain: &'a str,
    pub(crate) user: &'a str,
}

pub(crate) struct SignUp {
    records: Arc<Records>,
    storage: OnceLock<Box<dyn StorageQuotas>>,
}

impl Directory {
    /// Sign-up fails in a process that has not called this.
    pub fn set_storage_quotas(&self, quotas: impl StorageQuotas + 'static) {
        self.sso().sign_up.storage.get_or_init(|| Box::new(quotas));
    }
}

impl SignUp {
    pub(crate) fn new(records: Arc<Records>) -> Self {
        Self {
            records,
            storage: OnceLock::new(),
        }
    }

    /// Returns the role's id. Without its template a project would have no quotas.
    pub(crate) async fn check(&self, own: &OwnProject) -> Result<String, IdentityError> {
        let template = self.records.get::<Mark>(PROJECTS, &own.quotas_of).await?;
        let role = names::find(&self.records, ROLES, "", &own.role).await?;
        template.and(role).ok_or(IdentityError::Invalid(
            "The role for new users, or the project whose quotas they get, does not exist. An administrator must choose another.",
        ))
    }

    pub(crate) async fn create(&self, own: &OwnProject, new: NewProject<'_>) -> Result<(), IdentityError> {
        let (records, NewProject { id, name, domain, user }) = (&self.records, new);
        let storage = self
            .storage
            .get()
            .ok_or(IdentityError::Invalid("This process does not offer sign-up."))?;
        self.check(own).await?;
        if records.get::<Mark>(PROJECTS, id).await?.is_none() {
            names::take(records, PROJECTS, domain, name, id).await?;
            let row = json!({
                "name": name, "domain_id": domain, "parent_id": domain, "enabled": true, "description": "Created by sign-up",
                "is_domain": false, "tags": [], "options": {}, "_created_ms": records.now_ms(),
            });
            records.put(PROJECTS, id, &row).await?;
        }
        limits::copy(records, &own.quotas_of, id).await?;
        storage.copy(&records.context(), &own.quotas_of, id).await?;
        let assignment = Assignment {
            actor: Actor::User(user.to_owned()),
            place: Place::Project(id.to_owned()),
            role: self.check(own).await?,
            inherited: false,
        };
        records.settle().await;
        records.put(ASSIGNMENTS, &assignment.key(), &Mark {}).await
    }
}
