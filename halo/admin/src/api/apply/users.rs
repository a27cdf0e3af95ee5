//! Declared policies and users, as IAM's managed policies and users.

use std::collections::{BTreeMap, BTreeSet};

use access_policy::PolicyKind;
use http::StatusCode;
use iam::entity::limits::{self, ATTACHED_MAX, KEYS_PER_USER, POLICY_SIZE, VERSIONS_MAX};
use iam::entity::{ChangeError, Entities, Entity, Kind, Stored};
use serde_json::{Value, json};

use super::{conflict, invalid, listed};
use crate::api::AdminParts;
use crate::api::refusal::ApiError;
use crate::declarations::{Access, Applied, Declarations, Policy, User};

/// The tag of a user that lists the ids of the policies that were attached here. Only those are ever detached.
const ATTACHED_TAG: &str = "halo:declared-policies";
/// The inline policy that a user's `buckets` become.
const BUCKETS_POLICY: &str = "declared-buckets";
const READ: [&str; 5] = [
    "s3:GetObject*",
    "s3:ListBucket*",
    "s3:GetBucketLocation",
    "s3:GetBucketVersioning",
    "s3:GetBucketObjectLockConfiguration",
];
/// Without DeleteObjectVersion, so that versioning protects against a stolen key. rclone sends CreateBucket before it uploads.
const WRITE: [&str; 6] = [
    "s3:PutObject",
    "s3:PutObjectTagging",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
    "s3:CreateBucket",
];

/// What differs from its declaration.
pub(super) struct Plan<'a> {
    policies: Vec<(&'a str, String)>,
    users: Vec<Wanted<'a>>,
}

/// A checked declaration of a user.
struct Wanted<'a> {
    name: &'a str,
    access_key: &'a str,
    secret: &'a str,
    buckets: &'a BTreeMap<String, Access>,
    inline: Option<String>,
    policies: &'a [String],
}

pub(super) async fn plan<'a>(
    parts: &AdminParts,
    project: &str,
    declared: &'a Declarations,
    applied: &mut Applied,
) -> Result<Plan<'a>, ApiError> {
    let entities = parts.iam.entities(project);
    let (mut policies, mut users, mut keys) = (Vec::new(), Vec::new(), BTreeSet::new());
    for policy in &declared.policies {
        let name = policy.name.as_str();
        let text = document_of(policy).map_err(|why| invalid(format!("policy {name:?}: {why}")))?;
        match entities.find(Kind::Policy, name).await? {
            Some(found) if has_document(&found, &text) => continue,
            Some(_) => applied
                .changes
                .push(format!("policy {name}: set a new default version")),
            None => applied.changes.push(format!("policy {name}: create")),
        }
        policies.push((name, text));
    }
    for user in &declared.users {
        let wanted = Wanted::of(user, declared).map_err(|why| invalid(format!("user {:?}: {why}", user.name)))?;
        if !keys.insert(wanted.access_key) {
            return Err(invalid(format!("two users have the access key {}", wanted.access_key)));
        }
        let changes = wanted.compare(&entities, &mut applied.notes).await?;
        let sentences = changes.iter().map(|what| format!("user {}: {what}", wanted.name));
        applied.changes.extend(sentences);
        users.extend((!changes.is_empty()).then_some(wanted));
    }
    Ok(Plan { policies, users })
}

impl Plan<'_> {
    pub(super) async fn execute(self, parts: &AdminParts, project: &str) -> Result<(), ApiError> {
        let (entities, now_ms) = (parts.iam.entities(project), parts.clock.now_ms());
        for (name, text) in &self.policies {
            match entities.find(Kind::Policy, name).await? {
                Some(found) if has_document(&found, text) => {}
                Some(mut policy) => {
                    set_document(&mut policy, text, now_ms);
                    entities.save(policy).await?;
                }
                None => {
                    let mut policy = parts.iam.new_entity(Kind::Policy, name);
                    policy.versions.add(text, now_ms);
                    parts.iam.create(project, policy).await?;
                }
            }
        }
        for wanted in &self.users {
            if entities.find(Kind::User, wanted.name).await?.is_none() {
                let user = parts.iam.new_entity(Kind::User, wanted.name);
                parts.iam.create(project, user).await?;
            }
            let mut user = found(&entities, Kind::User, wanted.name).await?;
            let declared: Option<Vec<_>> = wanted.policy_ids(&entities).await?.into_iter().collect();
            let declared = declared.ok_or(ChangeError::Conflict)?;
            let mut attached = attached_by_hand(&user);
            attached.retain(|id| !declared.contains(id));
            user.tags.retain(|(key, _)| key != ATTACHED_TAG);
            user.tags
                .extend((!declared.is_empty()).then(|| (ATTACHED_TAG.to_owned(), declared.join(" "))));
            user.attached = [attached, declared].concat();
            user.inline.remove(BUCKETS_POLICY);
            user.inline
                .extend(wanted.inline.clone().map(|text| (BUCKETS_POLICY.to_owned(), text)));
            entities
                .import_key(user, wanted.access_key, wanted.secret, now_ms)
                .await?;
        }
        if !self.policies.is_empty() || !self.users.is_empty() {
            parts.iam.settle().await;
        }
        Ok(())
    }
}

impl<'a> Wanted<'a> {
    fn of(user: &'a User, declared: &Declarations) -> Result<Self, String> {
        check_name(&user.name, Kind::User)?;
        let (Some(secret), None, None) = (&user.secret_key, &user.secret_key_file, &user.secret_key_env) else {
            return Err("a request must have secret_key, and no file or variable".to_owned());
        };
        let secret = secret.as_str().ok_or("secret_key must be a string: put it in quotes")?;
        let access_key = user.access_key.as_ref().unwrap_or(&user.name);
        if user.access_key.is_none() && identity::check_key(access_key, "any-secret").is_err() {
            return Err("its name cannot serve as an access key: set access_key".to_owned());
        }
        identity::check_key(access_key, secret)?;
        let is_declared = |name: &&String| declared.policies.iter().any(|policy| policy.name == **name);
        if let Some(name) = user.policies.iter().find(|name| !is_declared(name)) {
            return Err(format!("the policy {name:?} is not declared"));
        }
        // In an ARN `*` also matches `/`, so anywhere but at the end it would reach into other buckets.
        let is_pattern = |name: &&String| match name.strip_suffix('*') {
            Some(start) => proxy::s3::is_new_bucket_name(&format!("{start}aaa")),
            None => proxy::s3::is_new_bucket_name(name),
        };
        if let Some(name) = user.buckets.keys().find(|name| !is_pattern(name)) {
            return Err(format!(
                "{name:?} is no bucket name, or beginning of one followed by '*'"
            ));
        }
        Ok(Self {
            name: &user.name,
            access_key,
            secret,
            buckets: &user.buckets,
            inline: buckets_policy(&user.buckets),
            policies: &user.policies,
        })
    }

    /// The changes that the user needs.
    async fn compare(&self, entities: &Entities, notes: &mut Vec<String>) -> Result<Vec<String>, ApiError> {
        let (name, key) = (self.name, self.access_key);
        let found = entities.find(Kind::User, name).await?;
        let mut changes = Vec::from_iter(found.is_none().then(|| "create".to_owned()));
        let user = found.map(|user| Entity::clone(&user)).unwrap_or_default();

        let others = user.inline.iter().filter(|(name, _)| *name != BUCKETS_POLICY);
        let inline = others.map(|(_, text)| text).chain(&self.inline);
        if inline.map(|text| limits::size(text)).sum::<usize>() > limits::inline_size_max(Kind::User) {
            return Err(invalid(format!(
                "user {name}: its buckets do not fit into IAM's inline policies: end a name with '*', or use a policy"
            )));
        }
        if user.inline.get(BUCKETS_POLICY) != self.inline.as_ref() {
            let buckets = self.buckets.iter().map(|(name, access)| match access {
                Access::Read => format!("{name} (read)"),
                Access::ReadWrite => format!("{name} (read-write)"),
            });
            changes.push(format!("set its buckets to {}", listed(buckets)));
        }
        let ids = self.policy_ids(entities).await?;
        let mut by_hand = attached_by_hand(&user);
        let declared_before = user.attached.iter().filter(|id| !by_hand.contains(id));
        if BTreeSet::from_iter(ids.iter().map(Option::as_ref)) != BTreeSet::from_iter(declared_before.map(Some)) {
            changes.push(format!("set its policies to {}", listed(self.policies.iter().cloned())));
        }
        by_hand.retain(|id| !ids.contains(&Some(id.clone())));
        if by_hand.len() + ids.len() > ATTACHED_MAX {
            return Err(invalid(format!(
                "user {name} would have more than {ATTACHED_MAX} policies"
            )));
        }
        if !by_hand.is_empty() || !user.groups.is_empty() || user.inline.keys().any(|name| name != BUCKETS_POLICY) {
            notes.push(format!(
                "user {name}: it also has policies or groups that are not declared, and keeps them"
            ));
        }

        if entities.is_key_of_another(&user, key).await? {
            return Err(conflict(format!(
                "user {name}: the access key {key} is in use: choose another"
            )));
        }
        let (own, others): (Vec<_>, Vec<_>) = user.keys.iter().partition(|known| known.id == key);
        if others.len() >= KEYS_PER_USER {
            return Err(conflict(format!(
                "user {name} has {KEYS_PER_USER} other access keys: delete one in the console, or with `aws iam delete-access-key`"
            )));
        }
        if own.is_empty() {
            changes.push(format!("add the access key {key}"));
        } else if !entities.has_secret(&user, key, self.secret).await? {
            changes.push(format!("set the secret of the access key {key}"));
        }
        if own.iter().any(|known| known.inactive) {
            notes.push(format!(
                "user {name}: the access key {key} was deactivated, and stays so"
            ));
        }
        let active = others.iter().filter(|other| !other.inactive);
        notes
            .extend(active.map(|other| format!("user {name}: the access key {} is not declared, and stays", other.id)));
        Ok(changes)
    }

    /// None for a policy that does not exist yet.
    async fn policy_ids(&self, entities: &Entities) -> Result<Vec<Option<String>>, ApiError> {
        let mut ids = Vec::new();
        for name in BTreeSet::from_iter(self.policies) {
            ids.push(entities.find(Kind::Policy, name).await?.map(|policy| policy.id.clone()));
        }
        Ok(ids)
    }
}

fn attached_by_hand(user: &Entity) -> Vec<String> {
    let tag = user.tags.iter().find(|(key, _)| key == ATTACHED_TAG);
    let is_declared = |id: &&String| tag.is_some_and(|(_, ids)| ids.split(' ').any(|declared| declared == *id));
    user.attached.iter().filter(|id| !is_declared(id)).cloned().collect()
}

async fn found(entities: &Entities, kind: Kind, name: &str) -> Result<Stored, ApiError> {
    Ok(entities.find(kind, name).await?.ok_or(ChangeError::Conflict)?)
}

fn check_name(name: &str, kind: Kind) -> Result<(), String> {
    let rule = || {
        format!(
            "a name must be 1 to {} letters, digits and +=,.@_-",
            limits::name_max(kind)
        )
    };
    limits::is_name(name, kind).then_some(()).ok_or_else(rule)
}

fn document_of(policy: &Policy) -> Result<String, String> {
    check_name(&policy.name, Kind::Policy)?;
    let text = match &policy.document {
        Value::String(text) => text.clone(),
        table => table.to_string(),
    };
    if limits::size(&text) > POLICY_SIZE {
        return Err(format!("it has more than {POLICY_SIZE} characters: split it"));
    }
    access_policy::Policy::parse(&text, PolicyKind::Identity).map_err(|error| error.to_string())?;
    Ok(text)
}

pub(crate) fn set_document(policy: &mut Entity, text: &str, now_ms: u64) {
    let versions = &mut policy.versions;
    versions.default = versions.add(text, now_ms);
    if versions.all.len() > VERSIONS_MAX {
        versions.all.pop_first();
    }
}

pub(crate) fn has_document(policy: &Entity, text: &str) -> bool {
    let versions = &policy.versions;
    versions
        .all
        .get(&versions.default)
        .is_some_and(|default| default.document == text)
}

fn buckets_policy(buckets: &BTreeMap<String, Access>) -> Option<String> {
    let statement = |actions: &[&str], needs_write: bool| {
        let allowed = buckets
            .iter()
            .filter(|(_, access)| !needs_write || **access == Access::ReadWrite);
        let arns = allowed.flat_map(|(name, _)| [format!("arn:aws:s3:::{name}"), format!("arn:aws:s3:::{name}/*")]);
        let arns: Vec<_> = arns.collect();
        (!arns.is_empty()).then(|| json!({ "Effect": "Allow", "Action": actions, "Resource": arns }))
    };
    let statements = Vec::from_iter([statement(&READ, false)?].into_iter().chain(statement(&WRITE, true)));
    Some(json!({ "Version": "2012-10-17", "Statement": statements }).to_string())
}

impl From<ChangeError> for ApiError {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Records(error) => error.into(),
            ChangeError::TooMany(_) | ChangeError::TooLarge => conflict(error.to_string()),
            ChangeError::NameTaken | ChangeError::NameReserved | ChangeError::Conflict => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "another request changes the same users or policies: try again",
            ),
        }
    }
}
