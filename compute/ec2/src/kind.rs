//! What all kinds of resources have in common: an id, tags, and a Describe action.

use std::collections::BTreeSet;

use async_trait::async_trait;
use serde_json::Value;
use uuid::Uuid;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::query::{Batch, FilterNames, Item, Page, Source};
use crate::tags::TagChange;

/// The ids that are looked up at once.
const LOOKUPS_MAX: usize = 200;

/// The names of a kind.
pub(crate) struct Names {
    /// In ARNs and tag specifications.
    pub(crate) kind: &'static str,
    /// Of its ids.
    pub(crate) prefix: &'static str,
    pub(crate) not_found: &'static str,
    pub(crate) malformed: &'static str,
    /// The parameter that lists ids in its Describe action.
    pub(crate) ids: &'static str,
    /// The element of that action's response.
    pub(crate) set: &'static str,
    /// The first is the filter by id.
    pub(crate) filters: FilterNames,
}

impl Names {
    /// An id has the whole UUID. Users choose those of images, so a part of one could name somebody else's.
    pub(crate) fn id(&self, uuid: Uuid) -> String {
        format!("{}-{}", self.prefix, uuid.simple())
    }

    pub(crate) fn parse(&self, id: &str) -> Result<Uuid> {
        let digits = id.split_once('-').map_or("", |(_, digits)| digits);
        let uuid = Uuid::try_parse(digits).ok().filter(|uuid| self.id(*uuid) == id);
        uuid.ok_or_else(|| {
            let message = format!(
                "Invalid id: \"{id:.100}\". It must be {}- and 32 hexadecimal digits.",
                self.prefix
            );
            Error::new(self.malformed, message)
        })
    }

    /// For an id or a name.
    pub(crate) fn missing(&self, id: &str) -> Error {
        Error::new(
            self.not_found,
            format!("The {} '{id:.255}' does not exist.", self.kind.replace('-', " ")),
        )
    }

    /// A required parameter.
    pub(crate) fn take(&self, call: &Call<'_>, parameter: &str) -> Result<Uuid> {
        self.parse(&call.params.required(parameter)?)
    }

    /// The distinct ids of a list parameter, in its order.
    pub(crate) fn take_all(&self, params: &crate::query::Params, parameter: &str) -> Result<Vec<Uuid>> {
        let (mut ids, mut seen) = (params.list(parameter)?, BTreeSet::new());
        ids.retain(|id| seen.insert(id.clone()));
        ids.iter().map(|id| self.parse(id)).collect()
    }
}

/// A kind of resource. As a [`Source`] it lists all that the caller's project has or can use.
#[async_trait]
pub(crate) trait Kind: Source {
    fn names(&self) -> &'static Names;

    /// Those of the resources that exist for the caller.
    async fn find(&self, call: &Call<'_>, ids: &[Uuid]) -> Result<Vec<Item>>;

    /// The limit of its service that a tag exceeds, although it is within EC2's.
    fn tag_limit(&self, _key: &str, _value: &str) -> Option<&'static str> {
        None
    }

    /// Refuses a resource whose tags the caller cannot change.
    fn check_taggable(&self, call: &Call<'_>, item: &Item) -> Result {
        match item.document["ownerId"].as_str() {
            Some(owner) if owner != call.account => Err(Error::unauthorized(format!(
                "Only the owner of {} can change its tags.",
                item.id
            ))),
            _ => Ok(()),
        }
    }

    /// What ends a resource's ARN.
    fn arn_name<'a>(&self, item: &'a Item) -> &'a str {
        &item.id
    }

    async fn change_tags(&self, call: &Call<'_>, item: &Item, change: &TagChange) -> Result;
}

/// The resources with certain ids.
struct ById<'a> {
    kind: &'a dyn Kind,
    ids: BTreeSet<Uuid>,
    must_exist: bool,
}

#[async_trait]
impl Source for ById<'_> {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let names = self.kind.names();
        let after = after
            .map(|id| names.parse(id))
            .transpose()
            .map_err(|_| Page::bad_token())?;
        let ids: Vec<_> = self
            .ids
            .iter()
            .copied()
            .filter(|id| Some(*id) > after)
            .take(LOOKUPS_MAX)
            .collect();
        let mut items = self.kind.find(call, &ids).await?;
        items.iter_mut().for_each(|item| item.cursor.clone_from(&item.id));
        items.sort_by(|a, b| a.id.cmp(&b.id));
        let is_missing = |id: &String| items.binary_search_by(|item| item.id.cmp(id)).is_err();
        if let Some(id) = ids
            .iter()
            .map(|id| names.id(*id))
            .find(is_missing)
            .filter(|_| self.must_exist)
        {
            return Err(names.missing(&id));
        }
        let next = ids
            .last()
            .filter(|last| Some(*last) != self.ids.last())
            .map(|last| names.id(*last));
        Ok(Batch { items, next })
    }
}

/// The resources that a request names by id or by the filter `id_filter`; `None` if it names none.
pub(crate) fn named<'a>(
    kind: &'a dyn Kind,
    ids: Vec<Uuid>,
    page: &Page,
    id_filter: &str,
) -> Option<impl Source + use<'a>> {
    let must_exist = !ids.is_empty();
    let ids = match must_exist {
        true => ids.into_iter().collect(),
        false => page
            .filters
            .literals(id_filter)?
            .iter()
            .filter_map(|id| kind.names().parse(id).ok())
            .collect(),
    };
    Some(ById { kind, ids, must_exist })
}

/// A kind's Describe action.
pub(crate) async fn describe(call: &Call<'_>, kind: &dyn Kind) -> Result<Value> {
    describe_page(call, kind, Page::read(call, kind.names().filters, true)?, Vec::new()).await
}

/// The same for an action that has more ways to name resources.
pub(crate) async fn describe_page(call: &Call<'_>, kind: &dyn Kind, page: Page, mut ids: Vec<Uuid>) -> Result<Value> {
    let names = kind.names();
    ids.extend(names.take_all(&call.params, names.ids)?);
    match named(kind, ids, &page, names.filters.first().map_or("", |(name, _)| name)) {
        Some(source) => page.respond(call, names.set, &source).await,
        None => page.respond(call, names.set, kind).await,
    }
}

/// An id that every process computes alike, for something that has none of its own. Clients and rows keep such ids, so
/// neither this formula nor its inputs ever change.
pub(crate) fn derived_id(of: &str) -> Uuid {
    let hash = blake3::hash(of.as_bytes());
    Uuid::from_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
}
