//! The principals of Keystone's tokens, plain keys and root keys. Roles in a project count as identity policies.

use std::sync::Arc;

use access_policy::{Identity, IdentityKind, S3Action};
use identity::IdentityError;
use identity::policy::{Action, Target, allowed};
use identity::token::{ProjectRef, TokenContext};

use crate::entity::allowing;
use crate::{Credential, Iam, Principal};

impl Iam {
    /// The principal of a token; `None` unless it is scoped to a project.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn of_token(&self, token: &Arc<TokenContext>) -> Result<Option<Arc<Principal>>, IdentityError> {
        let address = Arc::as_ptr(token).addr();
        if let Some(principal) = self.caches.tokens.get(&address) {
            return Ok(Some(principal));
        }
        let Some(project) = token.project() else {
            return Ok(None);
        };
        let principal = Arc::new(self.by_roles(project, token).await?);
        self.caches.tokens.insert(address, principal.clone());
        Ok(Some(principal))
    }

    /// The principal that a Keystone user's keys have in a project; `None` if the user has no role there.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn of_keystone_user(
        &self,
        project: &str,
        user_id: &str,
    ) -> Result<Option<Arc<Principal>>, IdentityError> {
        match self.directory.user_context(project, user_id).await? {
            Some(context) => self.of_token(&Arc::new(context)).await,
            None => Ok(None),
        }
    }

    pub(super) async fn plain_credential(&self, access_key: &str) -> Result<Option<Arc<Credential>>, IdentityError> {
        let Some(key) = self.keys.lookup(access_key).await? else {
            return Ok(None);
        };
        if let Some((known, credential)) = self.caches.plain_keys.get(access_key)
            && Arc::ptr_eq(&known, &key)
        {
            return Ok(Some(credential));
        }
        let Some(project) = key.caller.project() else {
            return Ok(None);
        };
        let mut principal = match key.is_root {
            true => Principal::root(project, self.account_of(&project.id).await?),
            false => self.by_roles(project, &key.caller).await?,
        };
        principal.identity.scope.clone_from(&key.scope);
        principal.identity.key_created_ms = Some(key.created_ms);
        let credential = Arc::new(Credential {
            secret: key.secret.clone(),
            principal: Arc::new(principal),
        });
        self.caches
            .plain_keys
            .insert(access_key.to_owned(), (key, credential.clone()));
        Ok(Some(credential))
    }

    async fn by_roles(&self, project: &ProjectRef, token: &Arc<TokenContext>) -> Result<Principal, IdentityError> {
        let account = self.account_of(&project.id).await?;
        let may = |action| allowed(action, Some(token), &Target::project(&project.id));
        let principal = if may(Action::IamManage) {
            Principal::root(project, account)
        } else {
            let granted = role_actions(may(Action::S3ReadObject), may(Action::S3WriteObject));
            let policy = granted.map(|(name, actions)| self.caches.policy(name, &allowing(&actions)));
            let identity = Identity {
                kind: IdentityKind::Member,
                arn: format!("arn:aws:sts::{account}:federated-user/{}", token.user.id),
                unique_id: token.user.id.clone(),
                name: token.user.name.clone(),
                policies: policy.transpose()?.into_iter().collect(),
                ..Identity::default()
            };
            Principal::new(project, account, identity)
        };
        Ok(Principal {
            token: Some(token.clone()),
            ..principal
        })
    }
}

fn role_actions(reads: bool, writes: bool) -> Option<(&'static str, Vec<&'static str>)> {
    match (reads, writes) {
        (true, true) => Some((
            "Keystone role member",
            vec!["s3:*", "sts:AssumeRole", "sts:TagSession", "sts:SetSourceIdentity"],
        )),
        (true, false) => Some(("Keystone role reader", vec!["s3:Get*", "s3:List*"])),
        // An operator can remove the rule that member implies reader.
        (false, true) => {
            let changes = S3Action::ALL.iter().filter(|action| !action.is_read());
            Some((
                "Keystone role member without reader",
                changes.map(|action| action.name()).collect(),
            ))
        }
        (false, false) => None,
    }
}
