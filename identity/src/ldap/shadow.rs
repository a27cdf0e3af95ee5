//! Shadows: identity's local records of a directory's users and groups.
//!
//! ```text
//! id of a shadow = first 32 hex digits of BLAKE3 ( domain | kind | id in the directory ): the same on every process
//! ```

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt};
use serde_json::{Value, json};

use super::Backend;
use super::search::{self, LdapGroup, Person};
use crate::error::IdentityError;
use crate::model::{Document, Mark};
use crate::names;
use crate::records::Records;
use crate::row::{GROUPS, MEMBERS, USERS};

/// Rows of one listing that are written at the same time.
const KEPT_AT_ONCE: usize = 16;
/// The field with an entry's id.
const LDAP_ID: &str = "_ldap_id";

/// The id that a row's entry has in its directory; none for what no directory keeps.
#[must_use]
pub fn directory_id(row: &Document) -> Option<&str> {
    row.get(LDAP_ID).and_then(Value::as_str)
}

/// The id of a shadow.
fn id_of(domain: &str, kind: &str, id: &str) -> String {
    let mut hasher = blake3::Hasher::new();
    for part in [domain, kind, id] {
        hasher.update(&(part.len() as u64).to_le_bytes());
        hasher.update(part.as_bytes());
    }
    hasher.finalize().to_hex()[..32].to_owned()
}

/// The id that a user's shadow has or would have.
pub(crate) fn user_id(domain: &str, person: &Person) -> String {
    id_of(domain, "user", &person.id)
}

/// A user who is in groups here and in none in the directory: the rows that say so. They may have been taken out of the last
/// one, or the directory hides its groups.
pub(super) struct Groupless {
    pub(super) user: String,
    memberships: Vec<String>,
}

impl Groupless {
    /// Takes them out of their groups.
    pub(super) async fn leave(&self, records: &Records) -> Result<(), IdentityError> {
        for key in &self.memberships {
            records.remove(MEMBERS, key).await?;
        }
        records.settle().await;
        Ok(())
    }
}

impl Backend {
    /// Brings a user's shadow and groups up to date. None: the name is that of another user of the domain.
    pub(super) async fn shadow(
        &self,
        records: &Records,
        domain: &str,
        person: &Person,
    ) -> Result<Option<(String, Document)>, IdentityError> {
        let kept = keep_user(records, domain, person).await?;
        if let Some((id, _)) = &kept
            && let Some(groupless) = self.keep_memberships(records, domain, id, person).await?
            && self.shows_groups().await?
        {
            groupless.leave(records).await?;
        }
        Ok(kept)
    }

    /// As [`Self::shadow`], for a pass over all users: who is in no group any more stays in theirs until it is known whether
    /// the directory shows any.
    pub(super) async fn shadow_in_pass(
        &self,
        records: &Records,
        domain: &str,
        person: &Person,
    ) -> Result<Option<Groupless>, IdentityError> {
        match keep_user(records, domain, person).await? {
            Some((id, _)) => self.keep_memberships(records, domain, &id, person).await,
            None => Ok(None),
        }
    }

    /// Whether the directory shows any group; yes where it is said to have none.
    pub(super) async fn shows_groups(&self) -> Result<bool, IdentityError> {
        let Some(base) = &self.options.group_base else {
            return Ok(true);
        };
        let (filter, attributes) = (&self.options.group_filter, search::group_attributes(&self.options));
        let entries = self.pool.search_some(base, filter, &attributes, 1).await?;
        Ok(entries.iter().any(|entry| search::team(&self.options, entry).is_some()))
    }

    /// Makes the shadows of users of that name, of all without one. The groups of so many follow with the next refresh.
    pub(crate) async fn find_users(
        &self,
        records: &Records,
        domain: &str,
        name: Option<&str>,
    ) -> Result<(), IdentityError> {
        let people = self.people(&search::users(&self.options, name)).await?;
        if name.is_some() {
            for person in &people {
                self.shadow(records, domain, person).await?;
            }
            return Ok(());
        }
        let kept = people
            .into_iter()
            .map(|person| async move { keep_user(records, domain, &person).await });
        let kept = futures::stream::iter(kept).buffer_unordered(KEPT_AT_ONCE);
        kept.try_for_each(|_| std::future::ready(Ok(()))).await
    }

    /// Makes the shadows of groups of that name, of all without one.
    pub(crate) async fn find_groups(
        &self,
        records: &Records,
        domain: &str,
        name: Option<&str>,
    ) -> Result<(), IdentityError> {
        for team in self.teams(&search::groups(&self.options, name)).await? {
            keep_group(records, domain, &team).await?;
        }
        Ok(())
    }

    async fn teams(&self, filter: &str) -> Result<Vec<LdapGroup>, IdentityError> {
        let Some(base) = &self.options.group_base else {
            return Ok(Vec::new());
        };
        let attributes = search::group_attributes(&self.options);
        let entries = self.pool.search(base, filter, &attributes).await?;
        Ok(entries
            .iter()
            .filter_map(|entry| search::team(&self.options, entry))
            .collect())
    }

    /// Puts a user into the groups that the directory says, and takes them out of its others, but never out of all. Local
    /// groups of other domains stay as they are.
    async fn keep_memberships(
        &self,
        records: &Records,
        domain: &str,
        user: &str,
        person: &Person,
    ) -> Result<Option<Groupless>, IdentityError> {
        let mut wanted = BTreeSet::new();
        for team in self.teams(&search::groups_of(&self.options, person)).await? {
            wanted.extend(keep_group(records, domain, &team).await?);
        }
        let prefix = format!("{user}/");
        let (mut had, mut unwanted) = (BTreeSet::new(), Vec::new());
        for (key, _) in records.list::<Mark>(MEMBERS, &prefix).await? {
            let group = key[prefix.len()..].to_owned();
            let row = records.peek::<Document>(GROUPS, &group).await?;
            let directorys = row.as_ref().is_none_or(|row| directory_id(row).is_some());
            if directorys && !wanted.contains(&group) {
                unwanted.push(key);
            }
            had.insert(group);
        }
        for group in wanted.difference(&had) {
            records.put(MEMBERS, &format!("{prefix}{group}"), &Mark {}).await?;
        }
        let groupless = Groupless {
            user: user.to_owned(),
            memberships: unwanted,
        };
        if groupless.memberships.is_empty() {
            return Ok(None);
        }
        if wanted.is_empty() {
            return Ok(Some(groupless));
        }
        groupless.leave(records).await?;
        Ok(None)
    }
}

async fn keep_user(
    records: &Records,
    domain: &str,
    person: &Person,
) -> Result<Option<(String, Document)>, IdentityError> {
    let id = user_id(domain, person);
    let wanted = json!({
        "name": person.name, "domain_id": domain, "enabled": true, "email": person.mail, LDAP_ID: person.id,
    });
    Ok(keep(records, USERS, domain, &id, &wanted).await?.map(|row| (id, row)))
}

async fn keep_group(records: &Records, domain: &str, team: &LdapGroup) -> Result<Option<String>, IdentityError> {
    let id = id_of(domain, "group", &team.id);
    let wanted = json!({ "name": team.name, "domain_id": domain, "description": "", LDAP_ID: team.id });
    Ok(keep(records, GROUPS, domain, &id, &wanted).await?.map(|_| id))
}

/// Writes a row if it is not as wanted already; the name follows. None: somebody else has the name.
async fn keep(
    records: &Records,
    table: &'static str,
    domain: &str,
    id: &str,
    wanted: &Value,
) -> Result<Option<Document>, IdentityError> {
    let found = records.get::<Document>(table, id).await?;
    let (version, before) = found.map_or((None, Document::new()), |(version, row)| (Some(version), row));
    let mut row = before.clone();
    for (name, value) in wanted.as_object().into_iter().flatten() {
        row.insert(name.clone(), value.clone());
    }
    if table == USERS {
        row.entry("options").or_insert(json!({}));
    }
    if version.is_some() && row == before {
        return Ok(Some(row));
    }
    let name = |row: &Document| row.get("name").and_then(Value::as_str).map(str::to_owned);
    let (old, new) = (name(&before), name(&row).unwrap_or_default());
    match names::take(records, table, domain, &new, id).await {
        Ok(()) => {}
        Err(IdentityError::Taken) => {
            tracing::warn!(domain, name = new, "an LDAP name conflicts with an existing local name");
            return Ok(None);
        }
        Err(other) => return Err(other),
    }
    let written = match version {
        Some(version) => records.replace(table, id, version, &row).await,
        None => records.insert(table, id, &row).await,
    };
    match written {
        // Another process wrote the same at the same moment.
        Ok(()) | Err(IdentityError::Taken) => {}
        Err(other) => return Err(other),
    }
    if let Some(old) = old.filter(|old| *old != new) {
        names::give_back(records, table, domain, &old, id).await?;
    }
    Ok(Some(row))
}
