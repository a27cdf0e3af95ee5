//! Tags: their limits, and the actions on those of any resource. Each kind stores them with the resource itself.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde_json::{Value, json};

use crate::call::{Call, Facts};
use crate::error::{Error, Result};
use crate::images::Images;
use crate::instances::Instances;
use crate::key_pairs::KeyPairs;
use crate::kind::{self, Kind};
use crate::networks::{ADDRESSES, GROUPS, INTERFACES, RULES, SUBNETS, VPCS};
use crate::query::{Batch, FilterNames, Item, Page, Params, Source};
use crate::volumes::Volumes;
use crate::volumes::snapshots::Snapshots;

pub(crate) type Tags = BTreeMap<String, String>;

/// The tag that is a resource's name in OpenStack.
pub(crate) const NAME: &str = "Name";
/// Users cannot set keys with this prefix. Halo keeps EC2's own attributes under them, and does not show those as tags.
const RESERVED: &str = "aws:";
const TAGS_MAX: usize = 50;
const KEY_CHARS_MAX: usize = 128;
const VALUE_CHARS_MAX: usize = 256;
const RESOURCES_MAX: usize = 1000;

const KINDS: [&dyn Kind; 11] = [
    &Instances,
    &Volumes,
    &Snapshots,
    &Images,
    &KeyPairs,
    &VPCS,
    &SUBNETS,
    &INTERFACES,
    &GROUPS,
    &RULES,
    &ADDRESSES,
];
const FILTERS: FilterNames = &[
    ("resource-id", "resourceId"),
    ("resource-type", "resourceType"),
    ("key", "key"),
    ("value", "value"),
];

fn is_reserved(key: &str) -> bool {
    key.get(..RESERVED.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(RESERVED))
}

pub(crate) fn document(tags: &Tags) -> Value {
    tags.iter()
        .map(|(key, value)| json!({ "key": key, "value": value }))
        .collect()
}

/// The tags that a client sees of a resource with this name and these stored tags.
pub(crate) fn shown(name: &str, mut stored: Tags) -> Tags {
    stored.retain(|key, _| !is_reserved(key));
    if !name.is_empty() {
        stored.insert(NAME.to_owned(), name.to_owned());
    }
    stored
}

/// Takes the tag `Name` out if it can be the resource's name.
pub(crate) fn take_name(tags: &mut Tags, is_name: impl Fn(&str) -> bool) -> Option<String> {
    tags.get(NAME).filter(|name| !name.is_empty() && is_name(name))?;
    tags.remove(NAME)
}

/// A CreateTags or DeleteTags request.
#[derive(Default)]
pub(crate) struct TagChange {
    pub(crate) set: Tags,
    /// With a value, a tag is removed only if it has that value.
    remove: BTreeMap<String, Option<String>>,
    removes_all: bool,
}

impl TagChange {
    pub(crate) fn apply(&self, tags: &mut Tags) -> Result {
        let count = |tags: &Tags| tags.keys().filter(|key| !is_reserved(key)).count();
        let before = count(tags);
        tags.retain(|key, value| {
            let is_named = self
                .remove
                .get(key)
                .is_some_and(|only| only.as_ref().is_none_or(|only| only == value));
            is_reserved(key) || !(is_named || self.removes_all)
        });
        tags.extend(self.set.clone());
        match count(tags) > TAGS_MAX.max(before) {
            true => Err(too_many()),
            false => check_spelling(&self.set, tags),
        }
    }

    /// Applies it to a resource's name and stored tags, and returns the new name.
    pub(crate) fn apply_named(
        &self,
        name: &str,
        tags: &mut Tags,
        is_name: impl Fn(&str) -> bool,
    ) -> Result<Option<String>> {
        if !name.is_empty() {
            tags.insert(NAME.to_owned(), name.to_owned());
        }
        self.apply(tags)?;
        Ok(take_name(tags, is_name))
    }
}

fn too_many() -> Error {
    Error::new(
        "TagLimitExceeded",
        format!("A resource can have at most {TAGS_MAX} tags."),
    )
}

fn read(params: &Params) -> Result<BTreeMap<String, Option<String>>> {
    let mut tags = BTreeMap::new();
    for tag in params.items("Tag")? {
        let (key, value) = (tag.required("Key")?, tag.raw("Value"));
        let is_long = value
            .as_ref()
            .is_some_and(|value| value.chars().count() > VALUE_CHARS_MAX);
        if is_long || key.chars().count() > KEY_CHARS_MAX || is_reserved(&key) {
            return Err(Error::invalid(format!(
                "A tag's key may have {KEY_CHARS_MAX} characters and must not begin with {RESERVED}. Its value may have {VALUE_CHARS_MAX}."
            )));
        }
        if tags.insert(key, value).is_some() {
            return Err(Error::invalid("Two tags have the same key."));
        }
    }
    Ok(tags)
}

fn read_new(params: &Params) -> Result<Tags> {
    let tags = read(params)?
        .into_iter()
        .map(|(key, value)| (key, value.unwrap_or_default()));
    Ok(tags.collect())
}

fn check_room(kind: &dyn Kind, tags: &Tags) -> Result {
    let exceeded = tags
        .iter()
        .find_map(|(key, value)| Some((key, kind.tag_limit(key, value)?)));
    exceeded.map_or(Ok(()), |(key, limit)| {
        Err(Error::invalid(format!(
            "The tag {key} is too long: a {} takes {limit}.",
            kind.names().kind
        )))
    })
}

/// Policies ignore the case of a key, so a second spelling could evade a condition on the first.
fn check_spelling(new: &Tags, all: &Tags) -> Result {
    let has_twin = |key: &&String| {
        all.keys()
            .any(|other| other != *key && access_policy::equal_ignoring_case(other, key))
    };
    match new.keys().find(has_twin) {
        Some(key) => Err(Error::invalid(format!(
            "The tag key {key} differs from another only in case."
        ))),
        None => Ok(()),
    }
}

/// The tags that a request gives to its new resources of each kind.
pub(crate) fn specified<const N: usize>(call: &Call<'_>, kinds: [&dyn Kind; N]) -> Result<[Tags; N]> {
    let mut all = [const { Tags::new() }; N];
    for specification in call.params.items("TagSpecification")? {
        let name = specification.required("ResourceType")?;
        let Some((kind, tags)) = kinds.iter().zip(&mut all).find(|(kind, _)| kind.names().kind == name) else {
            let names = kinds.map(|kind| kind.names().kind).join(" or ");
            return Err(Error::invalid(format!(
                "This action can tag only the resource type {names}."
            )));
        };
        tags.extend(read_new(&specification)?);
        check_room(*kind, tags)?;
        if tags.len() > TAGS_MAX {
            return Err(too_many());
        }
        check_spelling(tags, tags)?;
    }
    Ok(all)
}

fn kind_of(id: &str) -> Option<&'static dyn Kind> {
    let (prefix, _) = id.split_once('-')?;
    KINDS.into_iter().find(|kind| kind.names().prefix == prefix)
}

pub(crate) async fn create(call: &Call<'_>) -> Result<Value> {
    let set = read_new(&call.params)?;
    if set.is_empty() {
        return Err(call.params.missing("Tag.1.Key"));
    }
    change(
        call,
        TagChange {
            set,
            ..TagChange::default()
        },
    )
    .await
}

pub(crate) async fn delete(call: &Call<'_>) -> Result<Value> {
    // An empty list is sent as `Tag=`, and removes nothing.
    let (is_empty_list, remove) = (call.params.raw("Tag").is_some(), read(&call.params)?);
    let removal = TagChange {
        removes_all: remove.is_empty() && !is_empty_list,
        remove,
        ..TagChange::default()
    };
    change(call, removal).await
}

/// Checks every resource before it changes the first.
async fn change(call: &Call<'_>, change: TagChange) -> Result<Value> {
    let ids = std::collections::BTreeSet::from_iter(call.params.list("ResourceId")?);
    if !(1..=RESOURCES_MAX).contains(&ids.len()) {
        return Err(Error::new(
            "MissingParameter",
            format!("Give 1 to {RESOURCES_MAX} resource ids."),
        ));
    }
    let mut resources = Vec::new();
    for id in &ids {
        let kind = kind_of(id).ok_or_else(|| Error::new("InvalidID", format!("The id '{id:.100}' is not valid.")))?;
        let item = kind.find(call, &[kind.names().parse(id)?]).await?.pop();
        let removed = item
            .iter()
            .flat_map(|item| item.tags.keys())
            .filter(|_| change.removes_all);
        let facts = Facts {
            resource_tags: item.as_ref().map(|item| &item.tags),
            request_tags: Some(&change.set),
            tag_keys: Some(
                &change
                    .set
                    .keys()
                    .chain(change.remove.keys())
                    .chain(removed)
                    .cloned()
                    .collect(),
            ),
            ..Facts::default()
        };
        call.authorize(
            kind.names(),
            item.as_ref().map_or(id, |item| kind.arn_name(item)),
            facts,
        )?;
        let item = item.ok_or_else(|| kind.names().missing(id))?;
        kind.check_taggable(call, &item)?;
        check_room(kind, &change.set)?;
        change.apply(&mut item.tags.clone())?;
        resources.push((
            kind,
            Item {
                document: Value::Null,
                ..item
            },
        ));
    }
    call.proceed()?;
    for (kind, item) in resources {
        let changed = kind.change_tags(call, &item, &change).await;
        changed.map_err(Error::rename(&[(crate::error::MISSING, kind.names().not_found)]))?;
    }
    Ok(json!({ "return": true }))
}

/// One item for each tag of each resource, kind after kind.
///
/// A cursor is JSON: the kind's number, the cursor before a resource, that resource's id, and its last key that was listed.
struct AllTags(Vec<(&'static dyn Kind, Option<Named>)>);

/// The resources of one kind that a filter names by id.
type Named = Box<dyn Source + Send>;

#[async_trait]
impl Source for AllTags {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let cursor = after
            .map(serde_json::from_str::<(usize, Option<String>, String, String)>)
            .transpose();
        let (number, mut before, last_id, last_key) = cursor.map_err(|_| Page::bad_token())?.unwrap_or_default();
        let Some((kind, named)) = self.0.get(number) else {
            return Ok(Batch::default());
        };
        let resources = match named {
            Some(named) => named.batch(call, before.as_deref()).await?,
            None => kind.batch(call, before.as_deref()).await?,
        };
        let mut items = Vec::new();
        for resource in resources.items {
            for (key, value) in resource
                .tags
                .into_iter()
                .filter(|(key, _)| resource.id != last_id || *key > last_key)
            {
                let cursor = json!([number, before, resource.id, key]);
                let document =
                    json!({ "resourceId": resource.id, "resourceType": kind.names().kind, "key": key, "value": value });
                items.push(Item::new(String::new(), Tags::from([(key, value)]), document).at(cursor));
            }
            before = Some(resource.cursor);
        }
        let next = json!([number + usize::from(resources.next.is_none()), resources.next, "", ""]);
        Ok(Batch {
            items,
            next: Some(next.to_string()),
        })
    }
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    let page = Page::read(call, FILTERS, true)?;
    let (types, ids) = (
        page.filters.literals("resource-type"),
        page.filters.literals("resource-id"),
    );
    let is_wanted = |kind: &&dyn Kind| {
        let names = kind.names();
        types.is_none_or(|types| types.contains(names.kind))
            && ids.is_none_or(|ids| ids.iter().any(|id| names.parse(id).is_ok()))
    };
    let source = |kind: &'static dyn Kind| {
        let named = kind::named(kind, Vec::new(), &page, "resource-id");
        (kind, named.map(|named| Box::new(named) as Box<dyn Source + Send>))
    };
    let all = AllTags(KINDS.into_iter().filter(is_wanted).map(source).collect());
    let mut response = page.respond(call, "tagSet", &all).await?;
    // Each item had its own tag, for the filter `tag:KEY`.
    for tag in response["tagSet"].as_array_mut().into_iter().flatten() {
        tag["tagSet"] = Value::Null;
    }
    Ok(response)
}
