//! Password login: counts the attempt, verifies the hash, then checks that the user and the password are still valid.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::error::{LoginError, PASSWORD_EXPIRED, PASSWORD_MUST_CHANGE};
use super::guess::{Guess, Secret, is_wrong};
use super::request::PasswordProof;
use super::{Proven, find_user, ldap};
use crate::model::User;
use crate::service::Identity;
use crate::token::AuthMethod;

pub(super) async fn prove<'a>(
    identity: &'a Identity,
    from: Option<IpAddr>,
    guess: &mut Option<Guess<'a>>,
    proof: &PasswordProof,
) -> Result<Proven, LoginError> {
    if let Some(proven) = ldap::prove(identity, from, guess, proof).await? {
        return Ok(proven);
    }
    let found = find_user(identity, &proof.user).await?;
    let may_be_judged = match &found {
        Some((user, row)) => Guess::count(guess, identity, user, row, Secret::Password(from)).await?,
        None => false,
    };
    // Something is hashed for everybody, so that the time of the answer does not tell who is there, and who is locked.
    let hash = found.as_ref().filter(|_| may_be_judged);
    let hash = hash.and_then(|(_, row)| row.password_hash.as_deref());
    let owner = found.as_ref().map_or("", |(user, _)| user.as_str());
    let right = identity.judge_secret(from, owner, &proof.password, hash).await?;
    let Some((user, row)) = found.filter(|_| may_be_judged) else {
        return Err(LoginError::Unproven);
    };
    if !right {
        is_wrong(guess);
        return Err(LoginError::Unproven);
    }
    if !row.enabled {
        return Err(LoginError::Unproven);
    }
    check_usable(identity, &row)?;
    Ok(Proven {
        user,
        row,
        methods: BTreeSet::from([AuthMethod::Password]),
        ends_ms: None,
        parent_audit: None,
        application_credential: None,
    })
}

/// Whether a right password may be used for anything but changing it.
fn check_usable(identity: &Identity, row: &User) -> Result<(), LoginError> {
    let exempt = |option: Option<bool>| option == Some(true);
    let expired = row
        .password_expires_ms
        .is_some_and(|ends| ends <= identity.records.now_ms());
    if expired && !exempt(row.options.ignore_password_expiry) {
        return Err(LoginError::Unusable(PASSWORD_EXPIRED));
    }
    let must_change = identity.options.change_password_upon_first_use && row.password_must_change;
    if must_change && !exempt(row.options.ignore_change_password_upon_first_use) {
        return Err(LoginError::Unusable(PASSWORD_MUST_CHANGE));
    }
    Ok(())
}
