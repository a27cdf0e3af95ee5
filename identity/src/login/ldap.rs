//! Logins of LDAP users. The directory verifies the password, and the lockout applies as for other users.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde_json::{Value, json};

use super::error::LoginError;
use super::guess::{Guess, Secret, is_wrong};
use super::request::PasswordProof;
use super::{Proven, find_domain, user_by_id};
use crate::error::IdentityError;
use crate::ldap::{Backend, Found, Login, Person, user_id};
use crate::model::{Document, User};
use crate::names;
use crate::row::USERS;
use crate::service::Identity;
use crate::token::AuthMethod;

/// Who is looked for, and where.
struct Wanted<'a> {
    backend: &'a Backend,
    domain: String,
    who: Who<'a>,
}

/// How the directory knows somebody.
enum Who<'a> {
    Id(String),
    Name(&'a str),
}

impl Wanted<'_> {
    /// Them, if the directory has them.
    async fn person(&self) -> Result<Option<Person>, IdentityError> {
        match &self.who {
            Who::Name(name) => self.backend.person_named(name).await,
            Who::Id(id) => Ok(match self.backend.with_id(id).await? {
                Found::One(person) => Some(person),
                Found::Nobody | Found::Several => None,
            }),
        }
    }
}

/// None when it is no directory's business.
pub(super) async fn prove<'a>(
    identity: &'a Identity,
    from: Option<IpAddr>,
    guess: &mut Option<Guess<'a>>,
    proof: &PasswordProof,
) -> Result<Option<Proven>, LoginError> {
    let Some(wanted) = find(identity, proof).await? else {
        return Ok(None);
    };
    let owner = match &wanted.who {
        Who::Id(id) => format!("{}/id/{id}", wanted.domain),
        Who::Name(name) => format!("{}/name/{name}", wanted.domain),
    };
    let attempt = identity.strangers.meet(from, &owner, &proof.password);
    let _admitted = wanted.backend.admit(attempt.lane).await?;
    let (backend, domain, password) = (wanted.backend, &wanted.domain, &proof.password);
    let person = wanted.person().await?;
    // Counted before the directory hears of it, which may lock the user there.
    if let Some(person) = &person {
        let (id, row) = known(identity, domain, person).await?;
        if !Guess::count(guess, identity, &id, &row, Secret::Password(from)).await? {
            // Nobody's login takes the place of theirs, so that the time of the answer does not tell who is locked.
            backend.login(&identity.records, domain, None, password).await?;
            identity.strangers.judged(&attempt, false);
            return Err(LoginError::Unproven);
        }
    }
    let login = backend.login(&identity.records, domain, person.as_ref(), password);
    match login.await? {
        Login::In(user, row) => {
            identity.strangers.judged(&attempt, true);
            Ok(Some(Proven {
                user,
                row: view(row)?,
                methods: BTreeSet::from([AuthMethod::Password]),
                ends_ms: None,
                parent_audit: None,
                application_credential: None,
            }))
        }
        Login::Wrong => {
            identity.strangers.judged(&attempt, false);
            is_wrong(guess);
            Err(LoginError::Unproven)
        }
        Login::Refused => Err(LoginError::Unproven),
    }
}

async fn find<'a>(identity: &'a Identity, proof: &'a PasswordProof) -> Result<Option<Wanted<'a>>, LoginError> {
    let (records, ldap) = (&identity.records, &identity.options.ldap);
    if let Some(id) = &proof.user.id {
        let Some((_, row)) = user_by_id(identity, id).await? else {
            return Ok(None);
        };
        let (Some(entry), Some(backend)) = (&row.ldap_id, ldap.of_domain(records, &row.domain_id).await?) else {
            return Ok(None);
        };
        return Ok(Some(Wanted {
            backend,
            who: Who::Id(entry.clone()),
            domain: row.domain_id,
        }));
    }
    let (Some(name), Some(domain)) = (&proof.user.name, &proof.user.domain) else {
        return Ok(None);
    };
    let Some(domain) = find_domain(identity, domain).await? else {
        return Ok(None);
    };
    let Some(backend) = ldap.of_domain(records, &domain).await? else {
        return Ok(None);
    };
    // A user of our own, from before the domain had a directory, stays one.
    if let Some(id) = names::find(records, USERS, &domain, name).await?
        && user_by_id(identity, &id)
            .await?
            .is_some_and(|(_, row)| row.ldap_id.is_none())
    {
        return Ok(None);
    }
    Ok(Some(Wanted {
        backend,
        who: Who::Name(name),
        domain,
    }))
}

/// What is known of somebody: their shadow, or what it will say.
async fn known(identity: &Identity, domain: &str, person: &Person) -> Result<(String, User), LoginError> {
    let id = user_id(domain, person);
    if let Some(found) = user_by_id(identity, &id).await? {
        return Ok(found);
    }
    let row = json!({ "name": person.name, "domain_id": domain });
    Ok((id, view(row.as_object().cloned().unwrap_or_default())?))
}

fn view(row: Document) -> Result<User, LoginError> {
    serde_json::from_value(Value::Object(row)).map_err(|_| {
        LoginError::Identity(IdentityError::Unreadable {
            what: "an LDAP user".to_owned(),
            why: "it lacks fields",
        })
    })
}
