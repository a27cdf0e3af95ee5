//! The operations on a bucket's replication configuration. A rule reads back as it was written.

use std::collections::BTreeSet;

use access_policy::S3_ARN_HEAD;
use s3s::{S3Request, S3Response, S3Result, dto};
use store::lifecycle_rules::FilterForm;
use store::queues::{Destination, Replication, ReplicationRule};
use store::{KEY_BYTES_MAX, StorageClass, Versioning};

use super::errors::{error, error_with, from_store, invalid_argument, invalid_request, malformed, not_implemented};
use super::list_entries::Xml;
use super::request::Caller;
use super::service::Edge;
use super::xml_output::Written;
use super::xml_request::Element;
use super::xml_response::Entries;
use super::xml_schema::Content::{self, Group, Integer, OptionalToken, Text, Token};
use super::xml_schema::{Schema, TAG, schema};
use super::{encryption, tagging};
use crate::rules::endpoints::Endpoints;

/// The bucket's shard evaluates all rules for each write.
pub(crate) const RULES_MAX: usize = 100;
const DESTINATIONS_MAX: usize = 10;
const ID_CHARS_MAX: usize = 255;

const STATUS: Content = Group(&[("Status!", Token)]);
const DESTINATION: Content = Group(&[
    ("Bucket!", Token),
    ("StorageClass", OptionalToken),
    ("EncryptionConfiguration", Group(&[("ReplicaKmsKeyID!", Token)])),
]);
const RULE: Content = Group(&[
    ("ID", Text),
    ("Priority", Integer),
    ("Status!", Token),
    ("Prefix", Text),
    (
        "Filter",
        Group(&[
            ("Prefix", Text),
            ("Tag", TAG),
            ("And", Group(&[("Prefix", Text), ("Tag*", TAG)])),
        ]),
    ),
    ("DeleteMarkerReplication", STATUS),
    ("ExistingObjectReplication", STATUS),
    (
        "SourceSelectionCriteria",
        Group(&[("SseKmsEncryptedObjects", STATUS), ("ReplicaModifications", STATUS)]),
    ),
    ("Destination!", DESTINATION),
]);
pub(crate) const SCHEMA: Schema = schema("ReplicationConfiguration", &[("Role!", Token), ("Rule+", RULE)]);

/// PutBucketReplication.
pub(crate) async fn put(
    edge: &Edge,
    request: S3Request<dto::PutBucketReplicationInput>,
) -> S3Result<S3Response<dto::PutBucketReplicationOutput>> {
    let caller = Caller::of(&request)?;
    let (store, cx, bucket) = (&edge.store, &caller.cx, caller.bucket()?);
    let root = caller
        .bucket_configuration
        .as_ref()
        .ok_or_else(|| error("MissingRequestBodyError"))?;
    let rules = with_ids(&caller, root.all("Rule"), "ID")?
        .into_iter()
        .map(read_rule)
        .collect::<S3Result<Vec<_>>>()?;
    let destinations = rules.iter().map(|rule| &rule.destination).collect();
    check_destinations(edge, &caller, destinations).await?;
    let mut priorities = BTreeSet::new();
    for rule in &rules {
        if let Destination::Remote { bucket, .. } = &rule.destination {
            caller.require_rule(rule.prefix.as_deref().unwrap_or_default(), bucket)?;
        }
        if rule.form != FilterForm::Rule && !priorities.insert((&rule.destination, rule.priority)) {
            return Err(invalid_request(
                "Rules with the same destination need different priorities.",
            ));
        }
    }
    if store.bucket_state(cx, &bucket).await.map_err(from_store)?.0.versioning != Versioning::Enabled {
        return Err(invalid_request(
            "Versioning must be 'Enabled' on the bucket to apply a replication configuration",
        ));
    }
    edge.access
        .allow_foreign_versions(cx, &bucket)
        .await
        .map_err(from_store)?;
    store
        .set_replication(cx, &bucket, request.input.replication_configuration.role, rules)
        .await
        .map_err(from_store)?;
    Ok(S3Response::new(Default::default()))
}

/// Pairs each rule with its id. A rule without one gets one that is derived from the request's.
pub(crate) fn with_ids<'a>(
    caller: &Caller,
    rules: impl Iterator<Item = &'a Element>,
    element: &str,
) -> S3Result<Vec<(String, &'a Element)>> {
    let mut all: Vec<(String, _)> = Vec::new();
    for rule in rules {
        let id = rule.text_of(element).filter(|id| !id.is_empty());
        let id = id.unwrap_or_else(|| format!("{}-{}", caller.cx.request, all.len()));
        if all.len() == RULES_MAX || id.chars().count() > ID_CHARS_MAX || all.iter().any(|(other, _)| *other == id) {
            return Err(invalid_argument(format!(
                "Give at most {RULES_MAX} rules, each with its own id of at most {ID_CHARS_MAX} characters."
            )));
        }
        all.push((id, rule));
    }
    Ok(all)
}

/// Checks that the bucket's project may use the destinations.
pub(crate) async fn check_destinations(
    edge: &Edge,
    caller: &Caller,
    destinations: BTreeSet<&Destination>,
) -> S3Result<Endpoints> {
    if destinations.len() > DESTINATIONS_MAX {
        return Err(invalid_argument(format!(
            "The rules can have at most {DESTINATIONS_MAX} destinations."
        )));
    }
    let endpoints = Endpoints::read(&edge.store, &caller.cx).await.map_err(from_store)?;
    for destination in destinations {
        endpoints
            .allowed(destination, &caller.bucket()?.info.project)
            .map_err(invalid_argument)?;
    }
    Ok(endpoints)
}

pub(crate) fn key_part(text: Option<String>) -> S3Result<Option<String>> {
    match text {
        Some(text) if text.len() > KEY_BYTES_MAX => {
            Err(invalid_argument("A prefix or suffix cannot be longer than a key."))
        }
        text => Ok(text),
    }
}

fn is_enabled(parent: &Element) -> S3Result<bool> {
    match parent.text_of("Status").as_deref() {
        Some("Enabled") => Ok(true),
        Some("Disabled") => Ok(false),
        _ => Err(malformed("Status must be Enabled or Disabled")),
    }
}

fn read_rule((id, rule): (String, &Element)) -> S3Result<ReplicationRule> {
    let (form, filter) = match rule.child("Filter") {
        None => (FilterForm::Rule, rule),
        Some(filter) if filter.children.len() > 1 || rule.child("Prefix").is_some() => {
            return Err(malformed("several conditions must be inside Filter's And"));
        }
        Some(filter) => filter
            .child("And")
            .map_or((FilterForm::Filter, filter), |and| (FilterForm::And, and)),
    };
    let tag = |tag: &Element| {
        (
            tag.text_of("Key").unwrap_or_default(),
            tag.text_of("Value").unwrap_or_default(),
        )
    };
    let tags = tagging::checked(filter.all("Tag").map(tag).collect(), tagging::OBJECT_TAGS_MAX)?;
    let delete_markers = rule.child("DeleteMarkerReplication").map(is_enabled).transpose()?;
    if form != FilterForm::Rule && delete_markers.is_none_or(|is_on| is_on && !tags.is_empty()) {
        return Err(invalid_request(
            "A rule with a Filter needs DeleteMarkerReplication, which must be Disabled if the filter has tags.",
        ));
    }
    let mut criteria = Vec::new();
    for criterion in rule.all("SourceSelectionCriteria").flat_map(|all| &all.children) {
        if !is_enabled(criterion)? {
            return Err(not_implemented(&format!("disabling {}", criterion.name)));
        }
        criteria.push(criterion.name.to_owned());
    }
    let to = rule
        .child("Destination")
        .ok_or_else(|| malformed("Rule has no Destination"))?;
    let arn = to.text_of("Bucket").unwrap_or_default();
    let names = arn.strip_prefix(S3_ARN_HEAD).and_then(|names| names.split_once('/'));
    let (name, bucket) = names
        .filter(|(_, bucket)| s3s::path::check_bucket_name(bucket))
        .ok_or_else(|| invalid_argument(format!("The destination must be {S3_ARN_HEAD}REMOTE/BUCKET.")))?;
    let class = to.text_of("StorageClass").map(|name| {
        StorageClass::named(&name)
            .ok_or_else(|| error_with("InvalidStorageClass", "The storage class you specified is not valid"))
    });
    let kms_key = to
        .child("EncryptionConfiguration")
        .and_then(|given| given.text_of("ReplicaKmsKeyID"));
    encryption::parse_method(Some("aws:kms"), kms_key.clone(), None)?;
    Ok(ReplicationRule {
        id,
        priority: rule.text_of("Priority").and_then(|number| number.parse().ok()),
        enabled: is_enabled(rule)?,
        form,
        prefix: key_part(filter.text_of("Prefix"))?,
        tags,
        destination: Destination::Remote {
            name: name.to_owned(),
            bucket: bucket.to_owned(),
        },
        class: class.transpose()?,
        kms_key,
        delete_markers,
        existing_objects: rule.child("ExistingObjectReplication").map(is_enabled).transpose()?,
        criteria,
    })
}

fn write_rule(xml: &mut Xml, rule: &ReplicationRule) {
    let status = |is_on| move |xml: &mut Xml| xml.text("Status", if is_on { "Enabled" } else { "Disabled" });
    let conditions = |xml: &mut Xml| {
        xml.optional("Prefix", rule.prefix.as_ref());
        for (key, value) in &rule.tags {
            xml.element("Tag", |xml| {
                xml.text("Key", key);
                xml.text("Value", value);
            });
        }
    };
    xml.text("ID", &rule.id);
    xml.optional("Priority", rule.priority.map(|number| number.to_string()));
    match rule.form {
        FilterForm::Rule => conditions(xml),
        FilterForm::Filter => xml.element("Filter", conditions),
        FilterForm::And => xml.element("Filter", |xml| xml.element("And", conditions)),
    }
    status(rule.enabled)(xml);
    if !rule.criteria.is_empty() {
        xml.element("SourceSelectionCriteria", |xml| {
            rule.criteria.iter().for_each(|name| xml.element(name, status(true)))
        });
    }
    for (name, is_on) in [
        ("ExistingObjectReplication", rule.existing_objects),
        ("DeleteMarkerReplication", rule.delete_markers),
    ] {
        if let Some(is_on) = is_on {
            xml.element(name, status(is_on));
        }
    }
    xml.element("Destination", |xml| {
        xml.text("Bucket", &format!("{S3_ARN_HEAD}{}", rule.destination));
        xml.optional("StorageClass", rule.class.map(StorageClass::name));
        if let Some(key) = &rule.kms_key {
            xml.element("EncryptionConfiguration", |xml| xml.text("ReplicaKmsKeyID", key));
        }
    });
}

/// GetBucketReplication.
pub(crate) async fn get(
    edge: &Edge,
    request: S3Request<dto::GetBucketReplicationInput>,
) -> S3Result<S3Response<dto::GetBucketReplicationOutput>> {
    let caller = Caller::of(&request)?;
    let (config, _) = edge
        .store
        .bucket_state(&caller.cx, &caller.bucket()?)
        .await
        .map_err(from_store)?;
    let Replication { role, rules, .. } =
        Replication::of(&config).ok_or_else(|| error("ReplicationConfigurationNotFoundError"))?;
    let mut xml = Xml::default();
    for rule in &rules {
        xml.element("Rule", |xml| write_rule(xml, rule));
    }
    let root = dto::ReplicationConfiguration {
        role,
        rules: Vec::new(),
    };
    let mut response = S3Response::new(dto::GetBucketReplicationOutput {
        replication_configuration: Some(Default::default()),
    });
    response.extensions.insert(Written::of(&root)?);
    response.extensions.insert(Entries(xml.0));
    Ok(response)
}

/// DeleteBucketReplication.
pub(crate) async fn delete(
    edge: &Edge,
    request: S3Request<dto::DeleteBucketReplicationInput>,
) -> S3Result<S3Response<dto::DeleteBucketReplicationOutput>> {
    edge.set_document(&*Caller::of(&request)?, Replication::DOCUMENT, None)
        .await?;
    Ok(S3Response::new(Default::default()))
}

/// For the fuzzer.
pub fn fuzz(bytes: &[u8]) -> String {
    let Ok(root) = super::xml_request::read(bytes, SCHEMA) else {
        return String::new();
    };
    let outcomes = root
        .all("Rule")
        .take(2)
        .map(|rule| match read_rule((String::new(), rule)) {
            Ok(rule) => {
                write_rule(&mut Xml::default(), &rule);
                format!("{} {} ", rule.tags.len(), rule.enabled)
            }
            Err(cause) => cause.message().unwrap_or_default().chars().take(10).collect(),
        });
    outcomes.collect()
}
