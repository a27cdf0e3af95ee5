//! The trait through which an edge looks up access keys, so that tests can supply their own.

use std::collections::HashMap;
use std::sync::Arc;

use access_policy::KeyScope;
use zeroize::Zeroizing;

use crate::error::IdentityError;
use crate::key_uses::Service;
use crate::policy::{self, Action, Target};
use crate::row::DEFAULT_DOMAIN;
use crate::token::{
    ApplicationCredentialRef, AuthMethod, DomainRef, ProjectRef, ROLE_MEMBER, ROLE_READER, Scope, TokenContext,
};

/// A secret key and what it opens. Cheap to clone through the [`Arc`] it travels in; wiped from memory when dropped.
pub struct AccessKey {
    /// The secret, as the client signs with it.
    pub secret: Zeroizing<String>,
    /// The project the key acts for.
    pub project: store::ProjectId,
    /// The project's name, for answers that show one.
    pub display_name: String,
    /// Who acts with it, with which roles: what the policy table is asked with.
    pub caller: Arc<TokenContext>,
    /// Whether it acts as the account's root.
    pub is_root: bool,
    /// What it is limited to.
    pub scope: Option<Arc<KeyScope>>,
    /// Tells it from an earlier key with the same id.
    pub created_ms: u64,
}

impl AccessKey {
    /// Whether whoever acts with it may do something in a project.
    #[must_use]
    pub fn may(&self, action: Action, project: &str) -> bool {
        policy::allowed(action, Some(&self.caller), &Target::project(project))
    }
}

impl std::fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessKey")
            .field("project", &self.project)
            .finish_non_exhaustive()
    }
}

/// Finds the secret behind an access key.
#[async_trait::async_trait]
pub trait KeySource: Send + Sync + 'static {
    /// The key, or `None` when there is none (never made, or revoked).
    ///
    /// # Errors
    /// When the answer cannot be had now; the request may be tried again.
    async fn lookup(&self, access_key: &str) -> Result<Option<Arc<AccessKey>>, IdentityError>;

    /// Notes that a key's secret was just proven to a service. It does not wait.
    fn note_use(&self, _access_key: &str, _service: Service) {}
}

/// A fixed set of keys, for tests and examples.
#[derive(Debug, Default)]
pub struct StaticKeys(HashMap<String, Arc<AccessKey>>);

impl StaticKeys {
    /// Adds the key of a member of the project.
    #[must_use]
    pub fn with(self, access_key: &str, secret: &str, project: &str) -> Self {
        self.with_roles(access_key, secret, project, &[ROLE_MEMBER, ROLE_READER])
    }

    /// Adds a root key of the project.
    #[must_use]
    pub fn with_root(self, access_key: &str, secret: &str, project: &str) -> Self {
        let mut keys = self.with(access_key, secret, project);
        if let Some(key) = keys.0.get_mut(access_key).and_then(Arc::get_mut) {
            key.is_root = true;
        }
        keys
    }

    /// Adds the key of somebody who has just these roles in the project.
    #[must_use]
    pub fn with_roles(self, access_key: &str, secret: &str, project: &str, roles: &[&str]) -> Self {
        let caller = TokenContext::vouched(access_key, project_scope(project), roles);
        self.with_caller(access_key, secret, project, caller)
    }

    /// Adds a key that was made with an application credential for these roles, as [`Directory`](crate::Directory) finds it.
    #[must_use]
    pub fn with_credential(self, access_key: &str, secret: &str, project: &str, roles: &[&str]) -> Self {
        let caller = TokenContext {
            methods: vec![AuthMethod::Ec2credential],
            application_credential: Some(ApplicationCredentialRef {
                id: access_key.to_owned(),
                name: access_key.to_owned(),
                restricted: true,
            }),
            ..TokenContext::vouched(access_key, project_scope(project), roles)
        };
        self.with_caller(access_key, secret, project, caller)
    }

    fn with_caller(mut self, access_key: &str, secret: &str, project: &str, caller: TokenContext) -> Self {
        let key = AccessKey {
            secret: Zeroizing::new(secret.to_owned()),
            project: project.to_owned(),
            display_name: project.to_owned(),
            caller: Arc::new(caller),
            is_root: false,
            scope: None,
            created_ms: 0,
        };
        self.0.insert(access_key.to_owned(), Arc::new(key));
        self
    }
}

fn project_scope(project: &str) -> Scope {
    Scope::Project(ProjectRef {
        id: project.to_owned(),
        name: project.to_owned(),
        domain: DomainRef {
            id: DEFAULT_DOMAIN.to_owned(),
            name: DEFAULT_DOMAIN.to_owned(),
        },
    })
}

#[async_trait::async_trait]
impl KeySource for StaticKeys {
    async fn lookup(&self, access_key: &str) -> Result<Option<Arc<AccessKey>>, IdentityError> {
        Ok(self.0.get(access_key).cloned())
    }
}
