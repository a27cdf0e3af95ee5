//! Password changes: who may set a password, which passwords are accepted, and how the user's row is updated.

use std::net::IpAddr;

use serde_json::{Value, json};

use super::error::LoginError;
use super::guess::{Guess, Secret, is_wrong};
use super::user_by_id;
use crate::error::IdentityError;
use crate::model::{Document, User};
use crate::passwords::{Lane, PASSWORD_BYTES_MAX};
use crate::service::Identity;

/// Milliseconds of a day.
const DAY_MS: u64 = 86_400_000;

/// Who sets a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setter {
    /// The user.
    User,
    /// Somebody else.
    Other,
}

impl Identity {
    /// Whether whoever knows the old password may replace it by the new one. Wrong ones count towards the lockout; an
    /// expired one is good for this.
    ///
    /// # Errors
    /// [`LoginError`], when not.
    pub async fn may_change_password(
        &self,
        user: &str,
        old: &str,
        new: &str,
        from: Option<IpAddr>,
    ) -> Result<(), LoginError> {
        let mut guess = None;
        let known = self.judge_password(&mut guess, user, old, from).await;
        // Whoever knows the password has not logged in by that: earlier failures stay.
        Guess::end(guess, false).await?;
        let row = known?;
        if row.options.lock_password == Some(true) {
            return Err(LoginError::Forbidden(
                "The password is locked and cannot be changed.".into(),
            ));
        }
        if old == new {
            return Err(LoginError::Malformed("The new password cannot be the old one.".into()));
        }
        Ok(())
    }

    async fn judge_password<'a>(
        &'a self,
        guess: &mut Option<Guess<'a>>,
        user: &str,
        password: &str,
        from: Option<IpAddr>,
    ) -> Result<User, LoginError> {
        let found = user_by_id(self, user).await?;
        let may_be_judged = match &found {
            Some((_, row)) => Guess::count(guess, self, user, row, Secret::Password(from)).await?,
            None => false,
        };
        let row = found.map(|(_, row)| row).filter(|_| may_be_judged);
        let hash = row.as_ref().and_then(|row| row.password_hash.as_deref());
        if !self.judge_secret(from, user, password, hash).await? {
            is_wrong(guess);
            return Err(LoginError::Unproven);
        }
        row.filter(|row| row.enabled).ok_or(LoginError::Unproven)
    }

    /// Writes a new password into a user's row (its fields begin with `_`); what was made with the old one is void.
    ///
    /// # Errors
    /// [`LoginError::Malformed`] when it does not match the requirements.
    pub async fn set_password(&self, row: &mut Document, password: &str, setter: Setter) -> Result<(), LoginError> {
        if row.contains_key(crate::sso::FIELD) {
            return Err(LoginError::Forbidden(
                "A user of single sign-on cannot have a password.".into(),
            ));
        }
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(LoginError::Malformed(
                "Invalid input for field 'password': it is too long".into(),
            ));
        }
        if password.chars().count() < self.options.password_chars_min {
            return Err(LoginError::Malformed(
                "The password does not match the requirements: it is too short.".into(),
            ));
        }
        let before: Option<User> = serde_json::from_value(Value::Object(row.clone())).ok();
        let mut history = before
            .as_ref()
            .map(|user| user.password_history.clone())
            .unwrap_or_default();
        history.splice(..0, before.and_then(|user| user.password_hash));
        history.truncate(self.options.password_history);
        if setter == Setter::User {
            for old in &history {
                if self.passwords.verify(password, Some(old), Lane::Own).await? {
                    return Err(LoginError::Malformed(
                        "The new password cannot be identical to a previous password.".into(),
                    ));
                }
            }
        }
        let hash = self.hash_secret(password).await?;
        let now = self.records.now_ms();
        let days = self.options.password_days;
        let expires = (days > 0).then(|| now.saturating_add(days.saturating_mul(DAY_MS)));
        row.insert("_password_hash".into(), json!(hash));
        row.insert("_password_history".into(), json!(history));
        row.insert("_password_set_ms".into(), json!(now));
        row.insert("_password_expires_ms".into(), json!(expires));
        row.insert("_password_must_change".into(), json!(setter == Setter::Other));
        row.insert("_tokens_from_ms".into(), json!(now + 1));
        Ok(())
    }

    /// Hashes what somebody will prove themselves with: the secret of an application credential, a password.
    ///
    /// # Errors
    /// [`IdentityError::Busy`] when too many wait for theirs.
    pub async fn hash_secret(&self, secret: &str) -> Result<String, IdentityError> {
        self.passwords.hash(&*self.records.rng, secret).await
    }
}
