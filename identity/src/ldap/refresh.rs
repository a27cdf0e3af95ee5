//! Refreshes the shadow records: finds out which users are still in the directory.
//!
//! ```text
//! entry found                                        the shadow is updated
//! entry not found, but the directory has others      the shadow is disabled, if the previous pass also missed the entry
//! entry not found, and the directory looks empty     no shadow changes, and a problem is reported
//! ```
//! The same rule applies to a user for whom no group is found: the memberships are removed only if the directory returns some
//! groups, and the previous pass also found none for that user.
//!
//! The reason is that an access list that hides all entries, or a replica that is still being populated, looks like an empty
//! directory. Problems are rows of the table "directory-problems", key = {domain as configured}/{process}, and expire when
//! further passes are overdue. Each process reports its own, because another process may still reach the directory.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::search::{self, Found};
use super::shadow::Groupless;
use super::{Backend, directory_id};
use crate::error::IdentityError;
use crate::model::{Document, Domain};
use crate::records::Records;
use crate::row::{DIRECTORY_PROBLEMS, DOMAINS, USERS};

/// After so many passes that did not come, a problem is none any more: its process may have ended.
const PASSES_MISSED_MAX: u32 = 3;

/// What is wrong with a directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct ProblemRow {
    sentence: String,
    until_ms: u64,
}

/// How many stay as they are because the directory shows nothing that could tell.
struct Hidden {
    /// Users who were not found.
    users: usize,
    /// Users for whom no group was found.
    groupless: usize,
}

impl Backend {
    /// Asks for every shadow's entry again; whose entry is gone is disabled, and with it tokens and keys.
    pub(super) async fn refresh(&self, records: &Records) -> Result<(), IdentityError> {
        let passed = self.pass(records).await;
        if passed.is_err() {
            self.missing.lock().clear();
            self.groupless.lock().clear();
        }
        let domain = &self.options.domain;
        let problem = match &passed {
            Ok(Hidden { users: 0, groupless: 0 }) => None,
            Ok(Hidden { users: 0, groupless }) => Some(format!(
                "the LDAP directory of domain {domain} no longer returns any groups, so {groupless} users keep \
                 their current groups: check its access lists and `group_base`"
            )),
            Ok(Hidden { users, .. }) => Some(format!(
                "the LDAP directory of domain {domain} no longer returns any users, so its {users} users are kept \
                 unchanged: check its access lists and `user_base`"
            )),
            Err(error @ (IdentityError::Directory(_) | IdentityError::Busy)) => Some(format!(
                "the LDAP directory of domain {domain} is unavailable, so its users cannot log in ({error})"
            )),
            Err(_) => return passed.map(drop),
        };
        self.tell(records, problem).await?;
        passed.map(drop)
    }

    async fn pass(&self, records: &Records) -> Result<Hidden, IdentityError> {
        let (mut missing, mut groupless, mut found) = (BTreeSet::new(), Vec::new(), false);
        for (id, row) in records
            .select(USERS, |row: &Document| directory_id(row).is_some())
            .await?
        {
            let (Some(entry), Some(domain)) = (directory_id(&row), row.get("domain_id").and_then(Value::as_str)) else {
                continue;
            };
            if !self.keeps(records, domain).await? {
                continue;
            }
            match self.with_id(entry).await? {
                Found::One(person) => {
                    found = true;
                    groupless.extend(self.shadow_in_pass(records, domain, &person).await?);
                }
                Found::Several => found = true,
                // Who left long ago says nothing about the directory of today.
                Found::Nobody if row.get("enabled") == Some(&json!(false)) => {}
                Found::Nobody => drop(missing.insert(id)),
            }
        }
        let shows = found || missing.is_empty() || self.shows_somebody().await?;
        let users = if shows { 0 } else { missing.len() };
        let before = {
            let mut before = self.missing.lock();
            std::mem::replace(&mut *before, if shows { missing.clone() } else { BTreeSet::new() })
        };
        for id in missing.iter().filter(|id| shows && before.contains(*id)) {
            disable(records, id).await?;
        }
        let groupless = self.leave_groups(records, &groupless).await?;
        Ok(Hidden { users, groupless })
    }

    /// Takes those out of their groups for whom the pass before found none either; answers how many stay because the
    /// directory shows no groups at all.
    async fn leave_groups(&self, records: &Records, groupless: &[Groupless]) -> Result<usize, IdentityError> {
        let shows = groupless.is_empty() || self.shows_groups().await?;
        let now = groupless.iter().filter(|_| shows).map(|one| one.user.clone()).collect();
        let before = std::mem::replace(&mut *self.groupless.lock(), now);
        for one in groupless.iter().filter(|one| shows && before.contains(&one.user)) {
            one.leave(records).await?;
        }
        Ok(if shows { 0 } else { groupless.len() })
    }

    async fn keeps(&self, records: &Records, domain: &str) -> Result<bool, IdentityError> {
        let row = records.peek::<Domain>(DOMAINS, domain).await?;
        Ok(self.options.domain == domain || row.is_some_and(|row| row.name == self.options.domain))
    }

    async fn shows_somebody(&self) -> Result<bool, IdentityError> {
        let attributes = search::user_attributes(&self.options);
        let (base, filter) = (&self.options.user_base, &self.options.user_filter);
        let entries = self.pool.search_some(base, filter, &attributes, 1).await?;
        Ok(entries
            .iter()
            .any(|entry| search::person(&self.options, entry).is_some()))
    }

    async fn tell(&self, records: &Records, problem: Option<String>) -> Result<(), IdentityError> {
        let process = self.process.get_or_init(|| records.new_id());
        let key = format!("{}/{process}", self.options.domain);
        let Some(sentence) = problem else {
            return match records.recent::<ProblemRow>(DIRECTORY_PROBLEMS, &key).await? {
                Some(_) => records.remove(DIRECTORY_PROBLEMS, &key).await,
                None => Ok(()),
            };
        };
        tracing::warn!("{sentence}");
        let good_for = self
            .options
            .refresh_every()
            .saturating_mul(PASSES_MISSED_MAX)
            .as_millis();
        let row = ProblemRow {
            sentence,
            until_ms: records
                .common_ms()
                .await?
                .saturating_add(u64::try_from(good_for).unwrap_or(u64::MAX)),
        };
        records.put(DIRECTORY_PROBLEMS, &key, &row).await
    }
}

/// What is wrong with directories, as the processes that look after them have found, in sentences.
pub(crate) async fn problems(records: &Records) -> Result<BTreeSet<String>, IdentityError> {
    let now = records.now_ms();
    let rows = records.scan::<ProblemRow>(DIRECTORY_PROBLEMS, "").await?.into_iter();
    Ok(rows
        .filter(|(_, row)| row.until_ms > now)
        .map(|(_, row)| row.sentence)
        .collect())
}

/// Removes problems of processes that tell of none any more.
pub(crate) async fn forget_old_problems(records: &Records, now_ms: u64) -> Result<(), IdentityError> {
    for (key, row) in records.list::<ProblemRow>(DIRECTORY_PROBLEMS, "").await? {
        if row.until_ms <= now_ms {
            records.remove(DIRECTORY_PROBLEMS, &key).await?;
        }
    }
    Ok(())
}

/// Disables a user whose entry is gone; tokens and keys end with that.
async fn disable(records: &Records, id: &str) -> Result<(), IdentityError> {
    let Some((version, mut row)) = records.get::<Document>(USERS, id).await? else {
        return Ok(());
    };
    if row.get("enabled") == Some(&json!(false)) {
        return Ok(());
    }
    row.insert("enabled".into(), json!(false));
    row.insert("_tokens_from_ms".into(), json!(records.now_ms() + 1));
    match records.replace(USERS, id, version, &row).await {
        Ok(()) => records.settle().await,
        // Somebody else changed it: the next refresh looks again.
        Err(IdentityError::Taken) => {}
        Err(other) => return Err(other),
    }
    Ok(())
}
