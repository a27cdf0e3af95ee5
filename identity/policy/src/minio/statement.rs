//! One statement of the source. It becomes several where its actions need different resources or conditions.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::conditions::Condition;
use super::{Dialect, actions, document, items, resources};
use crate::{Policy, PolicyKind, S3Action};

const ELEMENTS: &str = "Sid Effect Principal NotPrincipal Action NotAction Resource NotResource Condition";

#[derive(Default)]
pub(super) struct Outcome {
    pub(super) statements: Vec<Value>,
    pub(super) loss: Option<String>,
    pub(super) note: Option<String>,
}

/// An element, or its form with `Not`.
pub(super) struct List<'a> {
    pub(super) items: Vec<&'a str>,
    pub(super) is_negated: bool,
}

impl<'a> List<'a> {
    fn of(source: &'a Value, name: &str) -> Result<Self, String> {
        let (plain, negated) = (items(&source[name]), items(&source[format!("Not{name}")]));
        if plain.is_empty() == negated.is_empty() {
            return Err(format!("it must have either {name} or Not{name}"));
        }
        let texts: Option<_> = plain.iter().chain(negated).map(Value::as_str).collect();
        Ok(Self {
            items: texts.ok_or_else(|| format!("{name} must be a string or a list of strings"))?,
            is_negated: plain.is_empty(),
        })
    }
}

struct Conversion<'a> {
    dialect: Dialect,
    bucket: Option<&'a str>,
    is_deny: bool,
    resources: List<'a>,
    conditions: BTreeMap<String, BTreeMap<String, Value>>,
    /// The parts that have no equal.
    unequal: BTreeSet<String>,
}

pub(super) fn convert(source: &Value, dialect: Dialect, bucket: Option<&str>) -> Result<Outcome, String> {
    let mut names = source.as_object().ok_or("it must be a JSON object")?.keys();
    if let Some(name) = names.find(|name| !ELEMENTS.split(' ').any(|known| known == *name)) {
        return Err(format!("unknown element {name:?}"));
    }
    let is_deny = source["Effect"] == "Deny";
    if !is_deny && source["Effect"] != "Allow" {
        return Err("Effect must be Allow or Deny".to_owned());
    }
    let left_out = |why: &str| Outcome {
        note: Some(format!("left out: {why}")),
        ..Outcome::default()
    };
    let listed = List::of(source, "Action")?;
    let actions = actions::covered(&listed, is_deny, dialect);
    if actions.is_empty() {
        return Ok(left_out(&format!(
            "Halo has no equal of {:?}",
            BTreeSet::from_iter(listed.items)
        )));
    }
    let conditions: Option<_> =
        serde_json::from_value(source["Condition"].clone()).map_err(|_| "Condition is malformed")?;
    let mut conversion = Conversion {
        dialect,
        bucket,
        is_deny,
        resources: List::of(source, "Resource")?,
        conditions: conditions.unwrap_or_default(),
        unequal: BTreeSet::new(),
    };
    let principal = &source["Principal"];
    let is_star = |name: &Value| {
        name.as_str()
            .is_some_and(|name| !name.is_empty() && name.bytes().all(|b| b == b'*'))
    };
    let is_for_all = bucket.is_none() || is_star(principal) || items(&principal["AWS"]).iter().any(is_star);
    if !is_for_all {
        if dialect.is_minio() && !principal.is_null() {
            return Ok(left_out("MinIO ignores the users that a bucket policy names"));
        }
        conversion.unequal.insert("the source's principals".to_owned());
    }
    let statements = if is_for_all || is_deny {
        conversion.statements(actions)
    } else {
        Vec::new()
    };
    let unequal = Vec::from_iter(conversion.unequal).join(" and ");
    if statements.is_empty() && unequal.is_empty() {
        return Ok(left_out("its actions fit none of its resources"));
    }
    let effect = match (is_deny, is_for_all) {
        (true, true) => "the Deny applies regardless",
        (true, false) => "the Deny applies to everybody",
        (false, _) => "that Allow is left out",
    };
    let loss = (!unequal.is_empty()).then(|| format!("Halo has no equal of {unequal}, so {effect}"));
    Ok(Outcome {
        statements,
        loss,
        note: None,
    })
}

impl Conversion<'_> {
    fn statements(&mut self, actions: Vec<S3Action>) -> Vec<Value> {
        let is_minio = self.dialect.is_minio();
        let by_kind = self.dialect == Dialect::MinioUser
            && self
                .resources
                .items
                .iter()
                .any(|arn| resources::needs_two_statements(arn));
        let by_tags = is_minio
            && self
                .conditions
                .values()
                .flat_map(BTreeMap::keys)
                .any(|key| key.contains("ObjectTag"));
        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for action in actions {
            let part = (
                by_kind && action.is_on_object(),
                by_tags && actions::sees_stored_tags(action),
            );
            parts.entry(part).or_default().push(action);
        }
        let mut statements = Vec::new();
        for ((_, sees_stored_tags), actions) in parts {
            statements.extend(self.statement(&actions, sees_stored_tags));
            // MinIO lets a writer tag what it writes. Only writes have this condition key.
            if is_minio
                && !self.is_deny
                && actions.contains(&S3Action::PutObject)
                && !actions.contains(&S3Action::PutObjectTagging)
                && let Some(mut tagging) = self.statement(&[S3Action::PutObjectTagging], false)
            {
                tagging["Condition"]["Null"]["s3:ObjectCreationOperation"] = "false".into();
                statements.push(tagging);
            }
        }
        statements
    }

    fn statement(&mut self, actions: &[S3Action], sees_stored_tags: bool) -> Option<Value> {
        let effect = if self.is_deny { "Deny" } else { "Allow" };
        let (element, arns) = self.resource(actions)?;
        let mut statement = json!({ "Effect": effect, "Action": actions::patterns(actions), element: arns });
        for (operator, keys) in &self.conditions {
            for (key, values) in keys {
                let converted = Condition::convert(operator, key, values, self.dialect, sees_stored_tags);
                if let Some(new) = converted.filter(|new| statement["Condition"][&new.operator][&new.key].is_null()) {
                    statement["Condition"][new.operator][new.key] = json!(new.values);
                    continue;
                }
                self.unequal.insert(format!("the condition {operator:?} on {key:?}"));
                if !self.is_deny {
                    return None;
                }
            }
        }
        let Some(bucket) = self.bucket else {
            return Some(statement);
        };
        statement["Principal"] = "*".into();
        if self.dialect.is_minio() {
            statement["Condition"]["StringEquals"]["aws:PrincipalType"] = "Anonymous".into();
        }
        // All resources are the bucket's by now, so the check fails only for a Deny that denies nothing.
        let policy = Policy::parse(&document(std::slice::from_ref(&statement)), PolicyKind::Bucket);
        let is_void = policy.is_ok_and(|policy| policy.check_bucket(bucket).is_err());
        (!is_void).then_some(statement)
    }

    /// The element and its ARNs; `None` if it matches nothing.
    fn resource(&mut self, actions: &[S3Action]) -> Option<(&'static str, Value)> {
        let (everything, is_negated) = (("Resource", json!("*")), self.resources.is_negated);
        let mut arns = BTreeSet::new();
        for for_objects in BTreeSet::from_iter(actions.iter().map(|action| action.is_on_object())) {
            for arn in &self.resources.items {
                if let Some(equals) = resources::convert(arn, for_objects, self.dialect, self.bucket) {
                    arns.extend(equals);
                    continue;
                }
                self.unequal.insert(format!("the resource {arn:?}"));
                // In the other two cases, a shorter list is stricter.
                if self.is_deny != is_negated {
                    return self.is_deny.then_some(everything);
                }
            }
        }
        if arns.is_empty() {
            return is_negated.then_some(everything);
        }
        Some((if is_negated { "NotResource" } else { "Resource" }, json!(arns)))
    }
}
