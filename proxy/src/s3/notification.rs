//! The operations on a bucket's notification configuration. A rule reads back as it was written.

use std::collections::BTreeSet;

use percent_encoding::percent_decode_str;
use s3s::{S3Request, S3Response, S3Result, dto};
use store::queues::{Destination, EventKind, Notification, NotificationRule};

use super::errors::{error, from_store, invalid_argument};
use super::list_entries::Xml;
use super::replication::{check_destinations, key_part, with_ids};
use super::request::Caller;
use super::service::Edge;
use super::xml_request::Element;
use super::xml_response::Entries;
use super::xml_schema::Content::{self, Group, Text, Token};
use super::xml_schema::{Schema, schema};
use crate::rules::endpoints::Endpoint;

const ARN_BYTES_MAX: usize = 256;
const FILTER: Content = Group(&[(
    "S3Key",
    Group(&[("FilterRule*", Group(&[("Name!", Token), ("Value!", Text)]))]),
)]);
const RULE: Content = Group(&[("Id", Text), ("Queue!", Token), ("Event+", Token), ("Filter", FILTER)]);
pub(crate) const SCHEMA: Schema = schema("NotificationConfiguration", &[("QueueConfiguration*", RULE)]);

/// PutBucketNotificationConfiguration.
pub(crate) async fn put(
    edge: &Edge,
    request: S3Request<dto::PutBucketNotificationConfigurationInput>,
) -> S3Result<S3Response<dto::PutBucketNotificationConfigurationOutput>> {
    let caller = Caller::of(&request)?;
    let root = caller
        .bucket_configuration
        .as_ref()
        .ok_or_else(|| error("MissingRequestBodyError"))?;
    let mut rules = with_ids(&caller, root.children.iter(), "Id")?
        .into_iter()
        .map(read_rule)
        .collect::<S3Result<Vec<_>>>()?;
    // `mc event add --ignore-existing` repeats a rule, without an id.
    let (mut seen, mut given) = (BTreeSet::new(), root.children.iter());
    rules.retain(|rule| {
        let has_id = given
            .next()
            .and_then(|rule| rule.text_of("Id"))
            .is_some_and(|id| !id.is_empty());
        seen.insert((
            rule.arn.clone(),
            rule.events.clone(),
            rule.prefix.clone(),
            rule.suffix.clone(),
        )) || has_id
    });
    let destinations = rules.iter().map(|rule| &rule.destination).collect();
    let endpoints = check_destinations(edge, &caller, destinations).await?;
    for rule in &mut rules {
        rule.waiting_max = endpoints.0[rule.destination.name()]
            .queue_limit
            .unwrap_or(rule.waiting_max);
    }
    edge.store
        .set_notification(&caller.cx, &caller.bucket()?, rules)
        .await
        .map_err(from_store)?;
    Ok(S3Response::new(Default::default()))
}

fn read_rule((id, rule): (String, &Element)) -> S3Result<NotificationRule> {
    let arn = rule.text_of("Queue").unwrap_or_default();
    let destination = match Vec::from_iter(arn.split(':'))[..] {
        ["arn", "aws", "sqs", _, _, name] | ["arn", "minio", "sqs", _, name, _] if arn.len() <= ARN_BYTES_MAX => {
            Destination::Target(name.to_owned())
        }
        _ => {
            return Err(invalid_argument(
                "Queue must be arn:aws:sqs:::TARGET or arn:minio:sqs::TARGET:TYPE.",
            ));
        }
    };
    let mut events = Vec::new();
    for Element { text, .. } in rule.all("Event") {
        if !EventKind::ALL.iter().any(|kind| kind.matches(text)) {
            return Err(invalid_argument(format!(
                "The event {text:.64} is not supported: use those of s3:ObjectCreated, s3:ObjectRemoved, s3:ObjectTagging and \
                 s3:LifecycleExpiration, or s3:LifecycleTransition. With mc, pass --event put,delete."
            )));
        }
        if !events.contains(text) {
            events.push(text.clone());
        }
    }
    let (mut prefix, mut suffix) = (None, None);
    for filter in rule
        .all("Filter")
        .flat_map(|filter| &filter.children)
        .flat_map(|key| &key.children)
    {
        match filter.text_of("Name").unwrap_or_default().to_ascii_lowercase().as_str() {
            "prefix" if prefix.is_none() => prefix = key_part(filter.text_of("Value"))?,
            "suffix" if suffix.is_none() => suffix = key_part(filter.text_of("Value"))?,
            _ => {
                return Err(invalid_argument(
                    "A filter can have one rule named prefix, and one named suffix.",
                ));
            }
        }
    }
    let decode =
        |part: &Option<String>| percent_decode_str(&part.as_deref().unwrap_or_default().replace('+', " ")).collect();
    Ok(NotificationRule {
        decoded: arn.starts_with("arn:aws:").then(|| [&prefix, &suffix].map(decode)),
        id,
        arn,
        destination,
        events,
        prefix,
        suffix,
        waiting_max: Endpoint::QUEUE_LIMIT,
    })
}

fn write_rule(xml: &mut Xml, rule: &NotificationRule) {
    xml.text("Id", &rule.id);
    xml.text("Queue", &rule.arn);
    rule.events.iter().for_each(|event| xml.text("Event", event));
    let filters = |xml: &mut Xml| {
        for (name, value) in [("prefix", &rule.prefix), ("suffix", &rule.suffix)] {
            if let Some(value) = value {
                xml.element("FilterRule", |xml| {
                    xml.text("Name", name);
                    xml.text("Value", value);
                });
            }
        }
    };
    if rule.prefix.is_some() || rule.suffix.is_some() {
        xml.element("Filter", |xml| xml.element("S3Key", filters));
    }
}

/// GetBucketNotificationConfiguration.
pub(crate) async fn get(
    edge: &Edge,
    request: S3Request<dto::GetBucketNotificationConfigurationInput>,
) -> S3Result<S3Response<dto::GetBucketNotificationConfigurationOutput>> {
    let caller = Caller::of(&request)?;
    let (config, _) = edge
        .store
        .bucket_state(&caller.cx, &caller.bucket()?)
        .await
        .map_err(from_store)?;
    let mut xml = Xml::default();
    for rule in &Notification::of(&config).unwrap_or_default().rules {
        xml.element("QueueConfiguration", |xml| write_rule(xml, rule));
    }
    let mut response = S3Response::new(Default::default());
    response.extensions.insert(Entries(xml.0));
    Ok(response)
}

/// For the fuzzer.
pub fn fuzz(bytes: &[u8]) -> String {
    let Ok(root) = super::xml_request::read(bytes, SCHEMA) else {
        return String::new();
    };
    let outcomes = root
        .children
        .iter()
        .take(2)
        .map(|rule| match read_rule((String::new(), rule)) {
            Ok(rule) => {
                write_rule(&mut Xml::default(), &rule);
                format!("{} {} ", rule.events.len(), rule.decoded.is_some())
            }
            Err(cause) => cause.message().unwrap_or_default().chars().take(10).collect(),
        });
    outcomes.collect()
}
