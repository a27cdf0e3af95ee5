//! The access keys of users. A key's index record is written last and removed first, so none is left without its user.

use identity::registry::tables::IAM_ACCESS_KEYS;
use identity::{IdentityError, IssuedKey};
use serde::{Deserialize, Serialize};

use super::{ChangeError, Entities, Entity, Kind, Stored, UserKey};
use crate::Iam;

pub(crate) const KEY_PREFIX: &str = "AKIA";

#[derive(Serialize, Deserialize)]
pub(crate) struct KeyOwner {
    pub(crate) project: String,
    pub(crate) user: String,
}

impl Iam {
    /// Deactivates the key of any project's user. False if no user has it.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub async fn deactivate_key(&self, access_key: &str) -> Result<bool, ChangeError> {
        let Some((_, owner)) = self.records().get::<KeyOwner>(IAM_ACCESS_KEYS, access_key).await? else {
            return Ok(false);
        };
        let entities = self.entities(&owner.project);
        let named = entities
            .by_id(Kind::User, &owner.user)
            .await?
            .ok_or(ChangeError::Conflict)?;
        let mut user = entities
            .find(Kind::User, &named.name)
            .await?
            .ok_or(ChangeError::Conflict)?;
        let key = user.keys.iter_mut().find(|key| key.id == access_key);
        key.ok_or(ChangeError::Conflict)?.inactive = true;
        entities.save(user).await?;
        self.settle().await;
        Ok(true)
    }
}

impl Entities {
    /// Creates an access key. Nothing returns its secret later.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub async fn create_key(&self, mut user: Stored, created_ms: u64) -> Result<IssuedKey, ChangeError> {
        let issued = self.directory.random_key(KEY_PREFIX);
        user.keys.push(UserKey {
            id: issued.access_key.clone(),
            created_ms,
            inactive: false,
            secret: self.directory.seal_secret(&issued.access_key, &issued.secret),
        });
        let owner = KeyOwner {
            project: self.project.clone(),
            user: user.id.clone(),
        };
        self.save(user).await?;
        self.records()
            .note(IAM_ACCESS_KEYS, &issued.access_key, None, Some(&owner))
            .await?;
        Ok(issued)
    }

    /// Saves a user with a key that the caller chose, or with a new secret for it. It can be repeated after an interruption.
    ///
    /// # Errors
    /// [`ChangeError`]; a conflict if the key is another's.
    pub async fn import_key(
        &self,
        mut user: Stored,
        access_key: &str,
        secret: &str,
        created_ms: u64,
    ) -> Result<(), ChangeError> {
        if self.is_key_of_another(&user, access_key).await? {
            return Err(ChangeError::Conflict);
        }
        let secret = self.directory.seal_secret(access_key, secret);
        match user.keys.iter_mut().find(|key| key.id == access_key) {
            Some(key) => key.secret = secret,
            None => user.keys.push(UserKey {
                id: access_key.to_owned(),
                created_ms,
                inactive: false,
                secret,
            }),
        }
        let owner = KeyOwner {
            project: self.project.clone(),
            user: user.id.clone(),
        };
        self.save(user).await?;
        if self.owner_of(access_key).await?.as_ref() != Some(&owner.user) {
            self.records().insert(IAM_ACCESS_KEYS, access_key, &owner).await?;
        }
        Ok(())
    }

    /// Whether another user, or a key outside IAM, has this id.
    pub async fn is_key_of_another(&self, user: &Entity, access_key: &str) -> Result<bool, IdentityError> {
        let owner = self.owner_of(access_key).await?;
        Ok(owner.is_some_and(|owner| owner != user.id) || self.directory.has_key(access_key).await?)
    }

    /// Whether the user's key was stored completely, with this secret.
    pub async fn has_secret(&self, user: &Entity, access_key: &str, secret: &str) -> Result<bool, IdentityError> {
        let Some(key) = user.keys.iter().find(|key| key.id == access_key) else {
            return Ok(false);
        };
        let stored = self.directory.open_secret(access_key, &key.secret)?;
        let is_same = blake3::hash(stored.as_bytes()) == blake3::hash(secret.as_bytes());
        Ok(is_same && self.owner_of(access_key).await?.as_ref() == Some(&user.id))
    }

    async fn owner_of(&self, access_key: &str) -> Result<Option<String>, IdentityError> {
        let found = self.records().get::<KeyOwner>(IAM_ACCESS_KEYS, access_key).await?;
        Ok(found.map(|(_, owner)| owner.user))
    }

    /// Deletes an access key.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub async fn delete_key(&self, mut user: Stored, access_key: &str) -> Result<(), ChangeError> {
        let at = user
            .keys
            .iter()
            .position(|key| key.id == access_key)
            .ok_or(IdentityError::NoSuchKey)?;
        user.keys.remove(at);
        // After an interrupted import, another user may have taken the id.
        if self.owner_of(access_key).await?.as_ref() == Some(&user.id) {
            self.records().remove(IAM_ACCESS_KEYS, access_key).await?;
        }
        self.save(user).await
    }
}
