//! Pages of a Describe action. A page reads batches from a source until it is full, so its memory is bounded.

use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{FilterNames, Filters, xml};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::tags::{self, Tags};

const ITEMS_MAX: usize = 1000;
const BYTES_MAX: usize = 8 << 20;
/// After this long, a search returns what it has with a token.
const SEARCH_MAX: Duration = Duration::from_secs(10);
/// How long a search keeps its thread from other requests.
const TURN_MAX: Duration = Duration::from_millis(2);
/// A token is this version, then a cursor in Base64.
const TOKEN_VERSION: char = '1';
const CURSOR_BYTES_MAX: usize = 1024;

/// A resource in a list.
#[derive(Clone)]
pub(crate) struct Item {
    pub(crate) id: String,
    /// Where the list goes on after it.
    pub(crate) cursor: String,
    pub(crate) tags: Tags,
    /// Without its tags.
    pub(crate) document: Value,
}

impl Item {
    /// An item whose list is in the order of ids.
    pub(crate) fn new(id: String, tags: Tags, document: Value) -> Self {
        Self {
            cursor: id.clone(),
            id,
            tags,
            document,
        }
    }

    pub(crate) fn at(self, cursor: impl ToString) -> Self {
        Self {
            cursor: cursor.to_string(),
            ..self
        }
    }

    pub(crate) fn into_document(mut self) -> Value {
        if !self.tags.is_empty() {
            self.document["tagSet"] = tags::document(&self.tags);
        }
        self.document
    }
}

/// Some items of a list. It may be empty before the list's end.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) items: Vec<Item>,
    /// Where the list goes on; none at its end.
    pub(crate) next: Option<String>,
}

impl Batch {
    /// The items that a request for `limit` got.
    pub(crate) fn of(items: Vec<Item>, limit: usize) -> Self {
        let next = items
            .last()
            .filter(|_| items.len() >= limit)
            .map(|item| item.cursor.clone());
        Self { items, next }
    }
}

#[async_trait]
pub(crate) trait Source: Sync {
    /// The items after a cursor, which is the client's text.
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch>;
}

/// A short list that is in memory.
#[async_trait]
impl Source for Vec<Item> {
    async fn batch(&self, _: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let mut items: Vec<_> = self
            .iter()
            .filter(|item| Some(&*item.cursor) > after)
            .cloned()
            .collect();
        items.sort_by(|a, b| a.cursor.cmp(&b.cursor));
        Ok(Batch { items, next: None })
    }
}

/// What a Describe action asks for.
pub(crate) struct Page {
    pub(crate) filters: Filters,
    /// None for an action without pages.
    limit: Option<usize>,
    after: Option<String>,
}

impl Page {
    pub(crate) fn read(call: &Call<'_>, filters: FilterNames, has_tags: bool) -> Result<Self> {
        let limit = call.params.number("MaxResults", 1..=usize::from(u16::MAX))?;
        // AWS hides what its own services manage. Halo has no such resources.
        call.params.flag("IncludeManagedResources")?;
        let decode = |token: String| {
            let cursor = token
                .strip_prefix(TOKEN_VERSION)
                .and_then(|text| URL_SAFE_NO_PAD.decode(text).ok())
                .filter(|bytes| bytes.len() <= CURSOR_BYTES_MAX);
            cursor
                .and_then(|bytes| String::from_utf8(bytes).ok())
                .ok_or_else(Self::bad_token)
        };
        Ok(Self {
            limit: Some(limit.unwrap_or(ITEMS_MAX).min(ITEMS_MAX)),
            after: call.params.text("NextToken").map(decode).transpose()?,
            ..Self::whole(call, filters, has_tags)?
        })
    }

    /// For an action whose clients do not read `nextToken`.
    pub(crate) fn whole(call: &Call<'_>, filters: FilterNames, has_tags: bool) -> Result<Self> {
        Ok(Self {
            filters: Filters::read(&call.params, filters, has_tags)?,
            limit: None,
            after: None,
        })
    }

    pub(crate) fn bad_token() -> Error {
        Error::new(
            "InvalidPaginationToken",
            "The NextToken is invalid or has expired. List again without it.",
        )
    }

    /// The response, with the matching items in the element `set`.
    pub(crate) async fn respond(self, call: &Call<'_>, set: &str, source: &dyn Source) -> Result<Value> {
        call.authorize_list()?;
        call.proceed()?;
        let (documents, next) = self.search(call, source).await?;
        if next.is_some() && self.limit.is_none() {
            let message = "The list is too long for one response. Narrow it with filters.";
            return Err(Error::new("FilterLimitExceeded", message));
        }
        let mut response =
            json!({ "nextToken": next.map(|cursor| format!("{TOKEN_VERSION}{}", URL_SAFE_NO_PAD.encode(cursor))) });
        response[set] = Value::Array(documents);
        Ok(response)
    }

    async fn search(&self, call: &Call<'_>, source: &dyn Source) -> Result<(Vec<Value>, Option<String>)> {
        let (mut documents, mut bytes, mut after) = (Vec::new(), 0, self.after.clone());
        let (deadline, mut turn) = (Instant::now() + SEARCH_MAX, Instant::now());
        loop {
            let batch = source.batch(call, after.as_deref()).await?;
            for mut item in batch.items {
                let cursor = std::mem::take(&mut item.cursor);
                if self.filters.accept(&item) {
                    if Some(documents.len()) == self.limit || bytes > BYTES_MAX {
                        return Ok((documents, after));
                    }
                    let document = item.into_document();
                    bytes += xml::size(&document);
                    documents.push(document);
                }
                after = Some(cursor);
                if Instant::now() > deadline {
                    return Ok((documents, after));
                }
                if turn.elapsed() > TURN_MAX {
                    tokio::task::yield_now().await;
                    turn = Instant::now();
                }
            }
            after = batch.next;
            if after.is_none() || Instant::now() > deadline {
                return Ok((documents, after));
            }
        }
    }
}
