//! A rule puts the users whose claim has a value into a group. The group's role assignments say what they get.

use oidc::WebClaims;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::providers::TABLE;
use super::{FIELD, Provider, Sso, SsoError};
use crate::model::{Document, Mark};
use crate::rights::{self, Actor, Assignment, Place};
use crate::row::{ASSIGNMENTS, DOMAINS, GROUPS, PROJECTS, ROLES};
use crate::sign_up::OwnProject;
use crate::{IdentityError, names};

const RULES_MAX: usize = 500;
const TEXT_BYTES_MAX: usize = 250;

/// Who belongs to a group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rule {
    /// A claim's name, or a path with dots.
    pub claim: String,
    /// What the claim must be or contain.
    pub value: String,
    /// The group's id.
    pub group: String,
    /// What each user gets at the first login.
    pub own_project: Option<OwnProject>,
}

/// A role assignment, by names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Grant {
    /// The role.
    pub role: String,
    /// `project NAME`, `domain NAME` or `system`; `the projects below …` if it is inherited.
    pub on: String,
}

impl Rule {
    pub(super) fn matches(&self, claims: &WebClaims) -> bool {
        // Many providers let their users enter any address.
        let is_trusted = self.claim != "email" || claims.values("email_verified") == ["true"];
        is_trusted && claims.values(&self.claim).contains(&self.value)
    }
}

impl Provider {
    fn rule(&self, claim: &str, value: &str) -> Option<&Rule> {
        self.rules
            .iter()
            .find(|rule| rule.claim == claim && rule.value == value)
    }
}

impl Sso {
    /// Gives a role to the users whose claim has a value. A new rule applies from their next login.
    ///
    /// # Errors
    /// When the provider or role does not exist, or a limit is reached; may be repeated.
    pub async fn grant(
        &self,
        name: &str,
        (claim, value): (&str, &str),
        place: Place,
        role: &str,
    ) -> Result<(), SsoError> {
        let records = &self.records;
        let found = names::find(records, ROLES, "", role).await?;
        let role = found.ok_or_else(|| IdentityError::NotFound("role", role.to_owned()))?;
        let group = self.add_rule(name, (claim, value)).await?;
        let assignment = Assignment {
            actor: Actor::Group(group),
            place,
            role,
            inherited: false,
        };
        records.put(ASSIGNMENTS, &assignment.key(), &Mark {}).await?;
        records.settle().await;
        Ok(())
    }

    /// Gives each user whose claim has a value a project, at the next login.
    ///
    /// # Errors
    /// As [`Self::grant`].
    pub async fn grant_own_project(&self, name: &str, rule: (&str, &str), own: OwnProject) -> Result<(), SsoError> {
        self.sign_up.check(&own).await?;
        let group = self.add_rule(name, rule).await?;
        let (version, mut provider) = self.provider_to_change(name).await?;
        let rule = provider.rules.iter_mut().find(|rule| rule.group == group);
        rule.ok_or(IdentityError::NotFound("rule", group))?.own_project = Some(own);
        self.records.replace(TABLE, name, version, &provider).await?;
        self.records.settle().await;
        Ok(())
    }

    /// Returns the group of the rule, which may exist already.
    async fn add_rule(&self, name: &str, (claim, value): (&str, &str)) -> Result<String, SsoError> {
        let (records, (version, mut provider)) = (&self.records, self.provider_to_change(name).await?);
        let group = match provider.rule(claim, value) {
            Some(rule) => rule.group.clone(),
            None if claim.is_empty()
                || claim.contains('=')
                || value.is_empty()
                || claim.len() + value.len() > TEXT_BYTES_MAX =>
            {
                return Err(SsoError::Settings(
                    "a rule needs a claim without '=' and a value, of at most 250 bytes together".into(),
                ));
            }
            None if provider.rules.len() >= RULES_MAX => {
                return Err(SsoError::Settings(
                    "a provider has at most 500 rules: revoke one".into(),
                ));
            }
            None => {
                let group = records.new_id();
                provider.rules.push(Rule {
                    claim: claim.to_owned(),
                    value: value.to_owned(),
                    group: group.clone(),
                    own_project: None,
                });
                records.replace(TABLE, name, version, &provider).await?;
                group
            }
        };
        if records.get::<Mark>(GROUPS, &group).await?.is_none() {
            let title = format!("{claim}={value}");
            names::take(records, GROUPS, &provider.domain, &title, &group).await?;
            let description = "Single sign-on sets its members at each login.";
            let row = json!({ "name": title, "domain_id": provider.domain, "description": description, FIELD: {} });
            records.insert(GROUPS, &group, &row).await?;
        }
        Ok(group)
    }

    /// Removes a rule with its group and all its roles, at once. Its members' next logins remove their memberships.
    ///
    /// # Errors
    /// When there is none; may be repeated after any other error.
    pub async fn revoke(&self, name: &str, (claim, value): (&str, &str)) -> Result<(), IdentityError> {
        let (records, (version, mut provider)) = (&self.records, self.provider_to_change(name).await?);
        let group = provider.rule(claim, value).map(|rule| rule.group.clone());
        let Some(group) = group else {
            // An earlier revocation may not have settled yet.
            records.settle().await;
            return Err(IdentityError::NotFound("rule", format!("{claim}={value}")));
        };
        for assignment in rights::held_by(records, &Actor::Group(group.clone())).await? {
            records.remove(ASSIGNMENTS, &assignment.key()).await?;
        }
        let title = self.name_of(GROUPS, &group).await?;
        records.remove(GROUPS, &group).await?;
        names::give_back(records, GROUPS, &provider.domain, &title, &group).await?;
        provider.rules.retain(|rule| rule.group != group);
        records.replace(TABLE, name, version, &provider).await?;
        records.settle().await;
        Ok(())
    }

    /// What a rule gives.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn grants(&self, rule: &Rule) -> Result<Vec<Grant>, IdentityError> {
        let mut grants = self
            .describe(rights::held_by(&self.records, &Actor::Group(rule.group.clone())).await?)
            .await?;
        if let Some(own) = &rule.own_project {
            let template = self.name_of(PROJECTS, &own.quotas_of).await?;
            grants.push(Grant {
                role: own.role.clone(),
                on: format!("one new project with the quotas of {template}"),
            });
        }
        Ok(grants)
    }

    pub(super) async fn describe(&self, assignments: Vec<Assignment>) -> Result<Vec<Grant>, IdentityError> {
        let mut grants = Vec::new();
        for Assignment {
            place, role, inherited, ..
        } in assignments
        {
            let below = if inherited { "the projects below " } else { "" };
            let on = match place {
                Place::Project(id) => format!("{below}project {}", self.name_of(PROJECTS, &id).await?),
                Place::Domain(id) => format!("{below}domain {}", self.name_of(DOMAINS, &id).await?),
                Place::System => "system".to_owned(),
            };
            grants.push(Grant {
                role: self.name_of(ROLES, &role).await?,
                on,
            });
        }
        Ok(grants)
    }

    pub(super) async fn name_of(&self, table: &str, id: &str) -> Result<String, IdentityError> {
        let row = self.records.peek::<Document>(table, id).await?.unwrap_or_default();
        Ok(row.get("name").and_then(|name| name.as_str()).unwrap_or(id).to_owned())
    }
}
