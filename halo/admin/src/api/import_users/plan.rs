//! Decides what an export becomes in IAM.
//!
//! Each access key gets a user of its own. A service account's user has the parent's policies and groups, and its own policy as
//! permissions boundary, which gives the intersection. Disabling and expiry are Deny statements, so that they also bind sessions,
//! and so that no import has to activate a key, which an operator may have revoked.

use std::collections::{BTreeMap, BTreeSet};

use access_policy::minio;
use iam::entity::Kind;
use iam::entity::limits::{self, POLICY_SIZE};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::Report;
use super::export::{Export, Mapping, ServiceAccount, Status};

/// The inline policies that the import writes.
pub(super) const RULES: &str = "minio-import";
pub(super) const DISABLED: &str = "minio-disabled";
const BUILT_IN: [&str; 5] = ["consoleAdmin", "diagnostics", "readonly", "readwrite", "writeonly"];
/// A user's groups and policies, with those of its groups. IAM's own limits permit as many, but in tens.
const REFERENCES_MAX: usize = 120;
/// Of what planning reads and copies. A small export can need much more, since each service account repeats its parent's names.
const SPENT_BYTES_MAX: usize = 128 << 20;
/// What a string in a collection takes besides its text.
const STRING_BYTES: usize = 64;

#[derive(Default)]
pub(super) struct Plan {
    /// Each after those that it refers to. One that refers to a missing one must not be imported: it could lack a Deny.
    pub(super) entities: Vec<Wanted>,
    pub(super) report: Report,
}

/// An entity. All names are MinIO's.
#[derive(Default)]
pub(super) struct Wanted {
    pub(super) kind: Kind,
    /// A user's name is its access key.
    pub(super) name: String,
    pub(super) document: Option<String>,
    pub(super) policies: BTreeSet<String>,
    pub(super) groups: BTreeSet<String>,
    pub(super) boundary: Option<String>,
    pub(super) inline: BTreeMap<String, String>,
    pub(super) secret: Option<String>,
    /// MinIO's `aws:username`.
    pub(super) owner: Option<String>,
}

struct Planner<'a> {
    export: &'a Export,
    root_user: Option<&'a str>,
    /// Policies that say nothing about S3.
    empty: BTreeSet<&'a str>,
    boundaries: BTreeSet<String>,
    plan: Plan,
    spent_bytes: usize,
    /// How many entities, notes and problems `spent_bytes` includes.
    counted: [usize; 3],
}

pub(super) fn of(export: &Export, root_user: Option<&str>) -> Result<Plan, String> {
    let mut planner = Planner {
        export,
        root_user,
        empty: BTreeSet::new(),
        boundaries: BTreeSet::new(),
        plan: Plan::default(),
        spent_bytes: 0,
        counted: [0; 3],
    };
    planner.policies()?;
    for (name, group) in &export.groups {
        let mapping = export
            .group_policies
            .get(name)
            .filter(|_| group.status == Status::Enabled);
        let group = Wanted {
            policies: planner.attached(mapping),
            ..Wanted::new(Kind::Group, name)
        };
        planner.plan.entities.push(group);
        planner.check_size()?;
    }
    for (name, user) in &export.users {
        let user = planner.user(name, &user.secret_key, None);
        planner.add(Kind::User, name, user);
        planner.check_size()?;
    }
    for (key, account) in &export.service_accounts {
        let user = planner.service_account(key, account);
        planner.add(Kind::User, key, user);
        planner.check_size()?;
    }
    let users = export.user_policies.iter().chain(&export.external_policies);
    let users = users.filter(|(name, _)| !export.users.contains_key(*name));
    let groups = export
        .group_policies
        .iter()
        .filter(|(name, _)| !export.groups.contains_key(*name));
    for (name, _) in users
        .chain(groups)
        .filter(|(_, mapping)| mapping.names().next().is_some())
    {
        let problem = format!("{name:?}: not imported: identities of LDAP and OpenID Connect have no equal");
        planner.plan.report.problems.push(problem);
        planner.check_size()?;
    }
    Ok(planner.plan)
}

impl Wanted {
    fn new(kind: Kind, name: &str) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            ..Self::default()
        }
    }

    fn policy(name: &str, document: String) -> Self {
        Self {
            document: Some(document),
            ..Self::new(Kind::Policy, name)
        }
    }
}

impl Planner<'_> {
    fn check_size(&mut self) -> Result<(), String> {
        let Plan { entities, report } = &self.plan;
        let counts = [entities.len(), report.notes.len(), report.problems.len()];
        let [entity, note, problem] = std::mem::replace(&mut self.counted, counts);
        let texts = entities[entity..]
            .iter()
            .flat_map(|one| one.policies.iter().chain(&one.groups).chain(&one.document))
            .chain(&report.notes[note..])
            .chain(&report.problems[problem..]);
        self.spent_bytes += texts.map(|text| STRING_BYTES + text.len()).sum::<usize>();
        if self.spent_bytes > SPENT_BYTES_MAX {
            return Err(format!(
                "the policies and groups of all its accounts come to more than {} MiB",
                SPENT_BYTES_MAX >> 20
            ));
        }
        Ok(())
    }

    fn add(&mut self, kind: Kind, name: &str, wanted: Result<Wanted, String>) {
        match wanted {
            Ok(wanted) => self.plan.entities.push(wanted),
            Err(why) => self
                .plan
                .report
                .problems
                .push(format!("{}: not imported: {why}", subject(kind, name))),
        }
    }

    fn policies(&mut self) -> Result<(), String> {
        let export = self.export;
        let mappings = export.user_policies.values().chain(export.group_policies.values());
        let used: BTreeSet<_> = mappings.flat_map(Mapping::names).collect();
        for name in used.iter().filter(|name| !export.policies.contains_key(**name)) {
            self.plan.report.notes.push(format!(
                "policy {name:?}: it is attached, but no longer exists in MinIO"
            ));
            self.check_size()?;
        }
        for (name, text) in &export.policies {
            if BUILT_IN.contains(&name.as_str()) && !used.contains(name.as_str()) {
                continue;
            }
            if let Some(document) = self.convert(&subject(Kind::Policy, name), text.get()).transpose() {
                self.add(Kind::Policy, name, document.map(|text| Wanted::policy(name, text)));
            } else {
                self.empty.insert(name);
            }
            self.check_size()?;
        }
        Ok(())
    }

    fn convert(&mut self, subject: &str, text: &str) -> Result<Option<String>, String> {
        let mut converted = minio::user_policy(text)?;
        if converted.document.as_deref().map_or(0, limits::size) > POLICY_SIZE {
            converted.notes.push(format!(
                "it works, but IAM accepts an edited version only up to {POLICY_SIZE} characters"
            ));
        }
        let about = |text: &String| format!("{subject}: {text}");
        self.plan.report.problems.extend(converted.losses.iter().map(about));
        self.plan.report.notes.extend(converted.notes.iter().map(about));
        Ok(converted.document)
    }

    fn attached(&mut self, mapping: Option<&Mapping>) -> BTreeSet<String> {
        self.spent_bytes += mapping.map_or(0, |mapping| mapping.policy.len());
        let has_effect = |name: &&str| self.export.policies.contains_key(*name) && !self.empty.contains(name);
        mapping
            .into_iter()
            .flat_map(Mapping::names)
            .filter(has_effect)
            .map(str::to_owned)
            .collect()
    }

    fn user(&mut self, key: &str, secret: &str, account: Option<&ServiceAccount>) -> Result<Wanted, String> {
        check_key(key, secret)?;
        let (export, owner) = (self.export, account.map_or(key, |account| &account.parent));
        let mut user = Wanted {
            secret: Some(secret.to_owned()),
            owner: Some(owner.to_owned()),
            ..Wanted::new(Kind::User, key)
        };
        // MinIO has no ACLs, so `s3:*` on a prefix never included publishing it.
        let mut rules = vec![statement("Deny", "s3:PutObject*Acl")];
        rules.extend(expiry(account.and_then(|account| account.expiration.as_deref()))?);
        if let Some(known) = export.users.get(owner) {
            self.inherit(&mut user, owner, account)?;
            if known.status == Status::Disabled {
                self.disable(&mut user, &format!("{owner:?} is disabled in MinIO"));
            }
        } else if self.root_user == Some(owner) {
            rules.push(statement("Allow", "s3:*"));
        } else {
            // The parent could as well be a former root user or one of LDAP, so nothing is guessed.
            return Err(format!(
                "its parent {owner:?} is not in the export: if that is MinIO's root user, name it with --root-user"
            ));
        }
        user.inline.insert(RULES.to_owned(), minio::document(&rules));
        Ok(user)
    }

    /// Gives a user the policies and groups of a MinIO user.
    fn inherit(&mut self, user: &mut Wanted, owner: &str, account: Option<&ServiceAccount>) -> Result<(), String> {
        let export = self.export;
        let has = |names: &Option<BTreeSet<String>>, name: &str| names.iter().any(|names| names.contains(name));
        user.policies = self.attached(export.user_policies.get(owner));
        let mut references = user.policies.len();
        self.spent_bytes += export.groups.len();
        for (name, group) in &export.groups {
            if has(&group.members, owner) || account.is_some_and(|account| has(&account.groups, name)) {
                user.groups.insert(name.clone());
                self.spent_bytes += name.len();
                references += 1 + self.attached(export.group_policies.get(name)).len();
                if group.status == Status::Disabled {
                    self.disable(
                        user,
                        &format!("MinIO refuses the members of the disabled group {name:?}"),
                    );
                }
            }
        }
        if references > REFERENCES_MAX {
            return Err(format!("it has more than {REFERENCES_MAX} groups and policies"));
        }
        Ok(())
    }

    fn service_account(&mut self, key: &str, account: &ServiceAccount) -> Result<Wanted, String> {
        let mut user = self.user(key, &account.secret_key, Some(account))?;
        if account.status == Status::Disabled {
            self.disable(&mut user, "it is disabled in MinIO");
        }
        let text = account.session_policy.get();
        // The second is how MinIO exports a policy that was cleared.
        if !matches!(text, "null" | r#"{"Version":"","Statement":null}"#) {
            let document = self.convert(&subject(Kind::User, key), text)?.unwrap_or_else(deny_all);
            // Named by content: a project holds fewer policies than users.
            let name = format!("minio-boundary-{}", digest(&document));
            if self.export.policies.contains_key(&name) {
                return Err(format!("MinIO has a policy with the name of its boundary, {name}"));
            }
            if self.boundaries.insert(name.clone()) {
                self.plan.entities.push(Wanted::policy(&name, document));
            }
            user.boundary = Some(name);
        }
        Ok(user)
    }

    fn disable(&mut self, user: &mut Wanted, why: &str) {
        if user.inline.insert(DISABLED.to_owned(), deny_all()).is_none() {
            self.plan
                .report
                .notes
                .push(format!("user {:?}: disabled, because {why}", user.name));
        }
    }
}

/// Wider than Halo's own rule: MinIO's users are often mail addresses with passphrases.
fn check_key(key: &str, secret: &str) -> Result<(), &'static str> {
    identity::check_key(&key.replace(['@', '+'], "-"), &"x".repeat(secret.len()))
}

/// MinIO writes "never" as the year 1970 or 1.
fn expiry(time: Option<&str>) -> Result<Option<Value>, &'static str> {
    let time = time
        .map(|text| OffsetDateTime::parse(text, &Rfc3339))
        .transpose()
        .map_err(|_| "its expiration is no time")?;
    Ok(time
        .filter(|time| time.unix_timestamp() != 0 && time.year() != 1)
        .map(|time| {
            let mut deny = statement("Deny", "*");
            deny["Condition"]["DateGreaterThanEqualsIfExists"]["aws:CurrentTime"] =
                time.unix_timestamp().max(0).to_string().into();
            deny
        }))
}

fn statement(effect: &str, action: &str) -> Value {
    json!({ "Effect": effect, "Action": action, "Resource": "*" })
}

pub(super) fn deny_all() -> String {
    minio::document(&[statement("Deny", "*")])
}

pub(super) fn subject(kind: Kind, name: &str) -> String {
    format!("{} {name:?}", kind.as_str())
}

/// For a name that IAM refuses, or that differs from another only in case.
pub(super) fn substitute_name(name: &str) -> String {
    let start: String = name.chars().filter(char::is_ascii_alphanumeric).take(30).collect();
    format!("{start}-{}", digest(name))
}

fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..16])
}

#[cfg(test)]
mod tests {
    use super::super::{export, fuzzing};
    use super::*;

    #[test]
    fn service_accounts_cannot_multiply_their_parents_names_without_bound() {
        let table = |count: usize, width: usize, value: Value| {
            Value::Object(
                (0..count)
                    .map(|number| (format!("{number:0width$}"), value.clone()))
                    .collect(),
            )
        };
        let plan = |count: usize| {
            let users = json!({ "parent": { "secretKey": "x".repeat(40), "status": "on" } });
            let groups = table(REFERENCES_MAX, 1024, json!({ "status": "on", "members": ["parent"] }));
            let account =
                json!({ "parent": "parent", "secretKey": "x".repeat(40), "status": "on", "sessionPolicy": null });
            let accounts = table(count, 20, account);
            let lines = format!("{{}}\n{users}\n{groups}\n{accounts}\n{{}}\n{{}}\n{{}}");
            of(&export::read(&fuzzing::minio_zip(lines.as_bytes())).unwrap(), None)
        };
        assert!(plan(100).is_ok());
        assert!(plan(1200).is_err_and(|why| why.contains("128 MiB")));
    }
}
