//! Sign-up at the first login that matches a rule with a project for each user.
//!
//! ```text
//! "_sign_up" = the project's id while it is being created, then true; in the user's row
//! ```
//! The mark stays, so a project or role that the operator takes away does not return.

use serde_json::{Value, json};

use super::{Provider, Sso, SsoError};
use crate::IdentityError;
use crate::row::USERS;
use crate::sign_up::{NewProject, OwnProject};

const FIELD: &str = "_sign_up";

impl Provider {
    /// That of the first of these groups' rules that has one.
    pub(super) fn own_project(&self, is_member: impl Fn(&String) -> bool) -> Option<OwnProject> {
        self.rules
            .iter()
            .filter(|rule| is_member(&rule.group))
            .find_map(|rule| rule.own_project.clone())
    }
}

impl Sso {
    pub(super) async fn create_own_project(&self, user: &str, own: &OwnProject) -> Result<(), SsoError> {
        match ledger::retry_or(|| IdentityError::Busy, || self.next_step(user, own)).await {
            Err(IdentityError::Invalid(why)) => Err(SsoError::Denied(why)),
            done => Ok(done?),
        }
    }

    async fn next_step(&self, user: &str, own: &OwnProject) -> Result<Option<()>, IdentityError> {
        let found = self.records.get::<Value>(USERS, user).await?;
        let Some((version, mut row)) = found.filter(|(_, row)| row[FIELD] != true && row["enabled"] == true) else {
            return Ok(Some(()));
        };
        if let Some(id) = row[FIELD].as_str() {
            let [name, domain] = ["name", "domain_id"].map(|field| row[field].as_str().unwrap_or_default());
            // Users choose their names, so the id keeps one from making another project's name ambiguous.
            let name = &format!("{name:.50}-{id:.8}");
            self.sign_up.create(own, NewProject { id, name, domain, user }).await?;
            row["default_project_id"] = std::mem::replace(&mut row[FIELD], json!(true));
        } else {
            row[FIELD] = json!(self.records.new_id());
        }
        match self.records.replace(USERS, user, version, &row).await {
            Err(IdentityError::Taken) => return Ok(None),
            replaced => replaced?,
        }
        if row[FIELD] == true {
            metrics::counter!("halo_sign_ups_total", "method" => "sso").increment(1);
            self.records.settle().await;
        }
        Ok(None)
    }
}
