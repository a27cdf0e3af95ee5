//! Lifecycle rules between S3's document and their stored form, with AWS's checks. A rule reads back as it was written.

use std::collections::BTreeSet;

use s3s::S3Result;
use s3s::dto::{self, ExpirationStatus};
use store::lifecycle_rules::{Action, FilterForm, Predicate, Rule};
use store::{Classes, DAY_MS, KEY_BYTES_MAX, RequestId, StorageClass, StoreError};

use super::errors::{from_store, invalid_argument, invalid_request, malformed};
use super::names::{length, milliseconds, timestamp};
use super::tagging;

// AWS's limits.
const RULES_MAX: usize = 1000;
const ID_CHARS_MAX: usize = 255;
const KEPT_VERSIONS_MAX: u8 = 100;

/// Validates a document's rules. A rule without an id gets one that is derived from the request's.
pub(crate) fn read(given: Vec<dto::LifecycleRule>, request: RequestId, classes: &Classes) -> S3Result<Vec<Rule>> {
    if given.is_empty() {
        return Err(malformed("LifecycleConfiguration needs at least one Rule"));
    }
    if given.len() > RULES_MAX {
        return Err(invalid_request(format!(
            "A bucket can have at most {RULES_MAX} lifecycle rules."
        )));
    }
    let mut ids = BTreeSet::new();
    let rules = given.into_iter().enumerate().map(|(at, mut rule)| {
        let id = rule
            .id
            .take()
            .filter(|id| !id.is_empty())
            .unwrap_or_else(|| format!("{request}-{at}"));
        if id.chars().count() > ID_CHARS_MAX || !ids.insert(id.clone()) {
            return Err(invalid_argument(format!(
                "A rule's ID must be unique and have at most {ID_CHARS_MAX} characters."
            )));
        }
        read_rule(id, rule, classes)
    });
    rules.collect()
}

fn read_rule(id: String, given: dto::LifecycleRule, classes: &Classes) -> S3Result<Rule> {
    let enabled = match given.status.as_str() {
        ExpirationStatus::ENABLED => true,
        ExpirationStatus::DISABLED => false,
        _ => return Err(malformed("Status must be Enabled or Disabled")),
    };
    let actions = read_actions(&given, classes)?;
    check_order(&actions)?;
    let (form, filter) = read_filter(given.prefix, given.filter)?;
    let is_prefix = |predicate: &Predicate| matches!(predicate, Predicate::Prefix(_));
    let needs_prefix =
        |action: &Action| matches!(action, Action::ExpireLoneMarkers(true) | Action::AbortUploadsAfter(_));
    if actions.iter().any(needs_prefix) && !filter.iter().all(is_prefix) {
        return Err(invalid_request(
            "ExpiredObjectDeleteMarker and AbortIncompleteMultipartUpload cannot be combined with a tag or size filter.",
        ));
    }
    Ok(Rule {
        id,
        enabled,
        form,
        filter,
        actions,
    })
}

fn days(given: Option<i32>, name: &str) -> S3Result<u32> {
    let given = given.ok_or_else(|| malformed(format_args!("{name} is required")))?;
    let days = u32::try_from(given).ok();
    days.filter(|days| *days > 0)
        .ok_or_else(|| invalid_argument(format!("'{name}' must be a positive integer.")))
}

fn midnight(date: &dto::Timestamp) -> S3Result<u64> {
    let at_ms = milliseconds(date.clone()).filter(|at_ms| at_ms.is_multiple_of(DAY_MS));
    at_ms.ok_or_else(|| invalid_argument("'Date' must be at midnight GMT."))
}

fn kept_versions(count: i32) -> S3Result<u8> {
    let count = u8::try_from(count)
        .ok()
        .filter(|count| (1..=KEPT_VERSIONS_MAX).contains(count));
    count.ok_or_else(|| invalid_argument(format!("'NewerNoncurrentVersions' must be 1 to {KEPT_VERSIONS_MAX}.")))
}

fn read_transitions(given: &dto::LifecycleRule, classes: &Classes) -> S3Result<Vec<Action>> {
    let days = |days: Option<i32>| {
        // mc leaves a zero out.
        let days = u32::try_from(days.unwrap_or(0));
        days.map_err(|_| invalid_argument("The days of a transition cannot be negative."))
    };
    let class = |name: Option<&dto::TransitionStorageClass>| match name.map(|name| StorageClass::named(name.as_str())) {
        None | Some(Some(StorageClass::Standard | StorageClass::ReducedRedundancy)) => Err(malformed(
            "a transition needs a StorageClass other than STANDARD and REDUCED_REDUNDANCY",
        )),
        Some(Some(class)) if classes.contains_key(&class) => Ok(class),
        Some(_) => Err(from_store(StoreError::unmapped_class(classes))),
    };
    let mut actions = Vec::new();
    for transition in given.transitions.iter().flatten() {
        let class = class(transition.storage_class.as_ref());
        actions.push(match (transition.days, &transition.date) {
            (after, None) => Action::MoveAfter(days(after)?, class?),
            (None, Some(date)) => Action::MoveAt(midnight(date)?, class?),
            _ => return Err(malformed("Transition cannot have both Days and Date")),
        });
    }
    for transition in given.noncurrent_version_transitions.iter().flatten() {
        actions.push(Action::MoveNoncurrent {
            days: days(transition.noncurrent_days)?,
            keep: transition.newer_noncurrent_versions.map(kept_versions).transpose()?,
            class: class(transition.storage_class.as_ref())?,
        });
    }
    Ok(actions)
}

/// Within a rule, a version moves to each class once, to colder classes later, and expires last.
fn check_order(actions: &[Action]) -> S3Result<()> {
    const EXPIRED: u8 = u8::MAX;
    let (mut by_days, mut by_date, mut noncurrent) = (Vec::new(), Vec::new(), Vec::new());
    for action in actions {
        match *action {
            Action::MoveAfter(days, class) => by_days.push((class as u8, days.into())),
            Action::ExpireAfter(days) => by_days.push((EXPIRED, days.into())),
            Action::MoveAt(at_ms, class) => by_date.push((class as u8, at_ms)),
            Action::ExpireAt(at_ms) => by_date.push((EXPIRED, at_ms)),
            Action::MoveNoncurrent { days, class, .. } => noncurrent.push((class as u8, days.into())),
            Action::ExpireNoncurrent { days, .. } => noncurrent.push((EXPIRED, days.into())),
            Action::ExpireLoneMarkers(_) | Action::AbortUploadsAfter(_) => {}
        }
    }
    if !by_days.is_empty() && !by_date.is_empty() {
        return Err(invalid_request(
            "A rule cannot mix 'Date' and 'Days' in its Expiration and Transition actions.",
        ));
    }
    for mut steps in [by_days, by_date, noncurrent] {
        steps.sort_unstable();
        if !steps.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(invalid_request(
                "'StorageClass' must be different for each transition of a rule.",
            ));
        }
        if !steps.is_sorted_by(|a, b| a.1 < b.1) {
            return Err(invalid_argument(
                "A transition to a colder class must come later, and the expiration after all transitions.",
            ));
        }
    }
    Ok(())
}

fn read_actions(given: &dto::LifecycleRule, classes: &Classes) -> S3Result<Vec<Action>> {
    let mut actions = read_transitions(given, classes)?;
    if let Some(expiration) = &given.expiration {
        let markers = expiration.expired_object_delete_marker;
        match (expiration.days, &expiration.date, markers) {
            (Some(_), None, None | Some(false)) => actions.push(Action::ExpireAfter(days(expiration.days, "Days")?)),
            (None, Some(date), None | Some(false)) => actions.push(Action::ExpireAt(midnight(date)?)),
            (None, None, Some(_)) => {}
            _ => {
                return Err(malformed(
                    "Expiration needs exactly one of Days, Date and ExpiredObjectDeleteMarker",
                ));
            }
        }
        actions.extend(markers.map(Action::ExpireLoneMarkers));
    }
    if let Some(noncurrent) = &given.noncurrent_version_expiration {
        actions.push(Action::ExpireNoncurrent {
            days: days(noncurrent.noncurrent_days, "NoncurrentDays")?,
            keep: noncurrent.newer_noncurrent_versions.map(kept_versions).transpose()?,
        });
    }
    if let Some(abort) = &given.abort_incomplete_multipart_upload {
        actions.push(Action::AbortUploadsAfter(days(
            abort.days_after_initiation,
            "DaysAfterInitiation",
        )?));
    }
    if actions.is_empty() {
        return Err(invalid_request("A lifecycle rule needs at least one action."));
    }
    Ok(actions)
}

/// AWS wants `And` around several conditions. Clients of other servers leave it out, and all must hold either way.
fn read_filter(
    prefix: Option<String>,
    filter: Option<dto::LifecycleRuleFilter>,
) -> S3Result<(FilterForm, Vec<Predicate>)> {
    let form = match &filter {
        None => FilterForm::Rule,
        Some(filter) if filter.and.is_none() => FilterForm::Filter,
        Some(_) => FilterForm::And,
    };
    let filter = filter.unwrap_or_default();
    let and = filter.and.unwrap_or_default();
    let mut prefixes: BTreeSet<String> = [prefix, filter.prefix, and.prefix].into_iter().flatten().collect();
    let prefix = prefixes.pop_last();
    if prefixes.iter().any(|other| !other.is_empty()) {
        return Err(malformed("a Rule can have only one Prefix"));
    }
    if prefix.as_ref().is_some_and(|prefix| prefix.len() > KEY_BYTES_MAX) {
        return Err(invalid_request(format!(
            "A prefix can have at most {KEY_BYTES_MAX} bytes."
        )));
    }
    let size = |outer: Option<i64>, inner: Option<i64>| match (outer, inner) {
        (Some(_), Some(_)) => Err(malformed(
            "ObjectSizeGreaterThan and ObjectSizeLessThan cannot be both in Filter and in And",
        )),
        _ => outer
            .or(inner)
            .map(u64::try_from)
            .transpose()
            .map_err(|_| invalid_argument("An object size cannot be negative.")),
    };
    let above = size(filter.object_size_greater_than, and.object_size_greater_than)?;
    let below = size(filter.object_size_less_than, and.object_size_less_than)?;
    if below.is_some_and(|below| below <= above.unwrap_or(0)) {
        return Err(invalid_request(
            "'ObjectSizeLessThan' must be greater than 0 and than 'ObjectSizeGreaterThan'.",
        ));
    }
    let tag_set = filter.tag.into_iter().chain(and.tags.into_iter().flatten()).collect();
    let tags = tagging::from_document(dto::Tagging { tag_set }, tagging::OBJECT_TAGS_MAX)?;
    let mut predicates = Vec::from_iter(prefix.map(Predicate::Prefix));
    predicates.extend(tags.into_iter().map(|(key, value)| Predicate::Tag(key, value)));
    predicates.extend(above.map(Predicate::LargerThan));
    predicates.extend(below.map(Predicate::SmallerThan));
    Ok((form, predicates))
}

fn write_filter(form: FilterForm, predicates: Vec<Predicate>) -> (Option<String>, Option<dto::LifecycleRuleFilter>) {
    let mut all = dto::LifecycleRuleAndOperator::default();
    for predicate in predicates {
        match predicate {
            Predicate::Prefix(prefix) => all.prefix = Some(prefix),
            Predicate::Tag(key, value) => all.tags.get_or_insert_default().push(dto::Tag {
                key: Some(key),
                value: Some(value),
            }),
            Predicate::LargerThan(bytes) => all.object_size_greater_than = Some(length(bytes)),
            Predicate::SmallerThan(bytes) => all.object_size_less_than = Some(length(bytes)),
        }
    }
    let filter = match form {
        FilterForm::Rule => return (all.prefix, None),
        FilterForm::And => dto::LifecycleRuleFilter {
            and: Some(all),
            ..Default::default()
        },
        FilterForm::Filter => dto::LifecycleRuleFilter {
            and: None,
            object_size_greater_than: all.object_size_greater_than,
            object_size_less_than: all.object_size_less_than,
            prefix: all.prefix,
            tag: all.tags.into_iter().flatten().next(),
        },
    };
    (None, Some(filter))
}

pub(crate) fn write(rule: Rule) -> dto::LifecycleRule {
    let (prefix, filter) = write_filter(rule.form, rule.filter);
    let (mut expiration, mut noncurrent, mut abort) = (None::<dto::LifecycleExpiration>, None, None);
    let (mut moves, mut noncurrent_moves) = (Vec::new(), Vec::new());
    let name = |class: StorageClass| Some(dto::TransitionStorageClass::from_static(class.name()));
    let transition = |days, date, class| dto::Transition {
        date,
        days,
        storage_class: name(class),
    };
    for action in rule.actions {
        match action {
            Action::MoveAfter(days, class) => moves.push(transition(days.try_into().ok(), None, class)),
            Action::MoveAt(at_ms, class) => moves.push(transition(None, Some(timestamp(at_ms)), class)),
            Action::MoveNoncurrent { days, keep, class } => noncurrent_moves.push(dto::NoncurrentVersionTransition {
                newer_noncurrent_versions: keep.map(i32::from),
                noncurrent_days: days.try_into().ok(),
                storage_class: name(class),
            }),
            Action::ExpireAfter(days) => expiration.get_or_insert_default().days = days.try_into().ok(),
            Action::ExpireAt(at_ms) => expiration.get_or_insert_default().date = Some(timestamp(at_ms)),
            Action::ExpireLoneMarkers(is_on) => {
                expiration.get_or_insert_default().expired_object_delete_marker = Some(is_on)
            }
            Action::ExpireNoncurrent { days, keep } => {
                noncurrent = Some(dto::NoncurrentVersionExpiration {
                    newer_noncurrent_versions: keep.map(i32::from),
                    noncurrent_days: days.try_into().ok(),
                });
            }
            Action::AbortUploadsAfter(days) => {
                abort = Some(dto::AbortIncompleteMultipartUpload {
                    days_after_initiation: days.try_into().ok(),
                });
            }
        }
    }
    let status = if rule.enabled {
        ExpirationStatus::ENABLED
    } else {
        ExpirationStatus::DISABLED
    };
    dto::LifecycleRule {
        abort_incomplete_multipart_upload: abort,
        expiration,
        filter,
        id: Some(rule.id),
        noncurrent_version_expiration: noncurrent,
        noncurrent_version_transitions: Some(noncurrent_moves),
        prefix,
        status: ExpirationStatus::from_static(status),
        transitions: Some(moves),
    }
}
