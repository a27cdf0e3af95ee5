//! Resolves an access key or a role's name to a principal with parsed policies, without a request to another process.

mod arns;
mod cache;
mod keystone;

use std::sync::Arc;

use access_policy::{AccountNumber, Identity, IdentityKind, Policy, PolicyKind};
use identity::IdentityError;
use identity::registry::tables::IAM_ACCESS_KEYS;

pub use arns::UnknownPrincipal;
pub(crate) use cache::{Caches, Weighted, weighted};

use crate::entity::{Entity, KEY_PREFIX, KeyOwner, Kind};
use crate::{Credential, Iam, OidcProvider, Principal, Role};

const DENY_ALL: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}"#;

impl Iam {
    /// The secret and the holder of a plain key, a root key or an IAM user's key; `None` if it cannot be used.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn credential(&self, access_key: &str) -> Result<Option<Arc<Credential>>, IdentityError> {
        // An imported key of either kind may have any id. Plain keys come last, because their miss costs linearizable reads.
        let is_plain = !access_key.starts_with(KEY_PREFIX) && self.caches.plain_keys.contains_key(access_key);
        if is_plain && let Some(found) = self.plain_credential(access_key).await? {
            return Ok(Some(found));
        }
        let of_user = self
            .caches
            .user_keys
            .get(access_key, || self.user_credential(access_key));
        match of_user.await? {
            None if !is_plain => self.plain_credential(access_key).await,
            found => Ok(found),
        }
    }

    /// Notes that a request was signed with a key. Sessions are left out.
    pub fn note_use(&self, access_key: &str, principal: &Principal, service: identity::Service) {
        if principal.session.is_none() && principal.identity.kind != IdentityKind::User {
            self.keys.note_use(access_key, service);
        }
    }

    /// A role; `None` also if its project is disabled.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn role(&self, account: AccountNumber, name: &str) -> Result<Option<Arc<Role>>, IdentityError> {
        let load = || async {
            let Some((project, role)) = self.entity_in(account, Kind::Role, name).await? else {
                return Ok(None);
            };
            let Some(principal) = self.principal_of(&project, &role).await? else {
                return Ok(None);
            };
            let trust = cache::parse(
                &format!("trust policy of role {}", role.name),
                &role.trust.document,
                PolicyKind::Trust,
            )?;
            Ok(Some(Arc::new(Role {
                principal,
                trust: Arc::new(trust.bind(&role.trust.bindings)),
                max_session_s: role.trust.max_session_s,
            })))
        };
        self.caches.roles.get(&format!("{account}{name}"), load).await
    }

    /// The id and the default version of a managed policy.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn managed_policy(
        &self,
        project: &str,
        arn: &str,
    ) -> Result<Option<(String, Arc<Policy>)>, IdentityError> {
        let account = self.account_of(project).await?;
        let found = self.entities(project).policy(account, arn).await?;
        found
            .map(|policy| Ok((policy.id.clone(), self.default_version(account, &policy)?)))
            .transpose()
    }

    /// An OpenID Connect provider, by its URL without the scheme.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn oidc_provider(
        &self,
        account: AccountNumber,
        name: &str,
    ) -> Result<Option<OidcProvider>, IdentityError> {
        let found = self.entity_in(account, Kind::OidcProvider, name).await?;
        Ok(found
            .filter(|(_, entity)| entity.name == name)
            .map(|(_, entity)| entity.provider))
    }

    /// An account with entities has claimed its number.
    async fn entity_in(
        &self,
        account: AccountNumber,
        kind: Kind,
        name: &str,
    ) -> Result<Option<(String, Entity)>, IdentityError> {
        let Some(project) = self.claimant(account).await? else {
            return Ok(None);
        };
        let found = self.entities(&project).named(kind, name).await?;
        Ok(found.map(|entity| (project, entity)))
    }

    async fn user_credential(&self, access_key: &str) -> Result<Option<Arc<Credential>>, IdentityError> {
        let Some(owner) = self.records().recent::<KeyOwner>(IAM_ACCESS_KEYS, access_key).await? else {
            return Ok(None);
        };
        let Some(user) = self.entities(&owner.project).by_id(Kind::User, &owner.user).await? else {
            return Ok(None);
        };
        let Some(key) = user.keys.iter().find(|key| key.id == access_key && !key.inactive) else {
            return Ok(None);
        };
        let secret = self.directory.open_secret(access_key, &key.secret)?;
        let principal = self.principal_of(&owner.project, &user).await?.map(Arc::new);
        Ok(principal.map(|principal| Arc::new(Credential { secret, principal })))
    }

    /// A user or a role with all of its policies; `None` if the project is disabled or deleted.
    async fn principal_of(&self, project: &str, entity: &Entity) -> Result<Option<Principal>, IdentityError> {
        let Some(project) = self.directory.usable_project(project).await? else {
            return Ok(None);
        };
        let (account, table) = (self.account_of(&project.id).await?, self.entities(&project.id));
        let groups = table.by_ids(Kind::Group, &entity.groups).await?;
        let mut policies = Vec::new();
        for holder in std::iter::once(entity).chain(&groups) {
            for (name, text) in &holder.inline {
                let name = format!("inline policy {name} of {} {}", holder.kind.as_str(), holder.name);
                policies.push(self.caches.policy(&name, text)?);
            }
            for policy in table.by_ids(Kind::Policy, &holder.attached).await? {
                policies.push(self.default_version(account, &policy)?);
            }
        }
        let boundary = match &entity.boundary {
            None => None,
            Some(id) => Some(match table.by_id(Kind::Policy, id).await? {
                Some(policy) => self.default_version(account, &policy)?,
                None => self.caches.policy("deleted permissions boundary", DENY_ALL)?,
            }),
        };
        let identity = Identity {
            kind: match entity.kind {
                Kind::Role => IdentityKind::RoleSession {
                    session_name: String::new(),
                },
                _ => IdentityKind::User,
            },
            arn: entity.arn(account),
            unique_id: entity.id.clone(),
            name: entity.name.clone(),
            tags: entity.tags.clone(),
            policies,
            boundary,
            ..Identity::default()
        };
        Ok(Some(Principal::new(&project, account, identity)))
    }

    fn default_version(&self, account: AccountNumber, policy: &Entity) -> Result<Arc<Policy>, IdentityError> {
        let version = policy.versions.all.get(&policy.versions.default);
        self.caches
            .policy(&policy.arn(account), version.map_or("", |version| &version.document))
    }
}
