//! The source's versions, key by key.

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};

use percent_encoding::percent_decode_str;
use proxy::s3::foreign::parse_time;
use store::foreign_versions::{AHEAD, is_version_id};
use store::{KEY_BYTES_MAX, Versioning, WRITTEN_AHEAD_MS};

use super::job::hash;
use super::source::Source;
use crate::xml::Element;
use crate::{Error, with_retries};

const PAGE: usize = 1000;
/// A key's versions are held in memory.
pub(super) const VERSIONS_MAX: usize = 200_000;
/// A store may return empty pages while it skips deleted keys.
const EMPTY_PAGES_MAX: usize = 10_000;
const FIELD_BYTES_MAX: usize = 1024;

/// The request that a source answers, best first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Listing {
    /// MinIO then lists tags, metadata and locks too, so that a pass sees their changes.
    VersionsWithMetadata,
    Versions,
    Objects,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Listed {
    pub(super) id: String,
    pub(super) is_marker: bool,
    pub(super) is_latest: bool,
    pub(super) modified_ms: u64,
    pub(super) etag: String,
    pub(super) size: u64,
    pub(super) class: String,
    /// See [`store::foreign_versions::Origin::Import`].
    pub(super) details: u64,
    /// `None` if the listing does not tell.
    pub(super) has_tags: Option<bool>,
}

impl Listed {
    pub(super) fn content(&self) -> u64 {
        hash(&(self.is_marker, self.modified_ms, &self.etag, self.size))
    }

    /// Returns the key as text, unless the listing already shows that the version cannot be imported.
    pub(super) fn check<'a>(&self, key: &'a [u8], now_ms: u64) -> Result<&'a str, Error> {
        match std::str::from_utf8(key) {
            _ if self.modified_ms > now_ms + WRITTEN_AHEAD_MS => Err(Error::invalid(AHEAD)),
            _ if self.id != "null" && !is_version_id(&self.id) => Err(Error::invalid(
                "its version id is not 12 to 256 letters, digits and +-./:=_~",
            )),
            Ok(key) if (1..=KEY_BYTES_MAX).contains(&key.len()) => Ok(key),
            _ => Err(Error::invalid("its key is not 1 to 1024 bytes of UTF-8")),
        }
    }
}

struct Page {
    entries: Vec<(Vec<u8>, Listed)>,
    next: Option<(String, String)>,
}

impl Source {
    pub(super) async fn choose_listing(&mut self) -> Result<(), Error> {
        for listing in [Listing::VersionsWithMetadata, Listing::Versions, Listing::Objects] {
            self.listing = listing;
            let is_last =
                listing == Listing::Objects || listing == Listing::Versions && self.versioning != Versioning::Off;
            match self.page(&Default::default(), 1).await {
                Ok(page) => {
                    // A reverse proxy replaces the header `Server`.
                    self.is_minio |= page.entries.iter().any(|(_, listed)| listed.has_tags.is_some());
                    break;
                }
                Err(error) if error.is_transient() => return Err(error),
                Err(error) if is_last => {
                    return Err(Error::Invalid(format!(
                        "the source does not list the bucket's versions: {error}"
                    )));
                }
                Err(_) => {}
            }
        }
        Ok(())
    }

    pub(super) async fn check_available(&self) -> Result<(), Error> {
        self.page(&Default::default(), 1).await.map(drop)
    }

    async fn page(&self, (key, marker): &(String, String), limit: usize) -> Result<Page, Error> {
        let call = self.get("").query("encoding-type", "url").query("max-keys", limit);
        let call = match self.listing {
            Listing::Objects => call
                .query("list-type", 2)
                .optional("start-after", key)
                .optional("continuation-token", marker),
            _ => call
                .query("versions", "")
                .optional("key-marker", key)
                .optional("version-id-marker", marker),
        };
        let root = call
            .optional(
                "metadata",
                if self.listing == Listing::VersionsWithMetadata {
                    "true"
                } else {
                    ""
                },
            )
            .xml()
            .await?;
        read_page(&root, self.listing).ok_or_else(|| Error::invalid("the source's listing is malformed"))
    }
}

fn read_page(root: &Element, listing: Listing) -> Option<Page> {
    let key_of = |text: &str| match root.text_of("EncodingType") {
        "url" => percent_decode_str(&text.replace('+', " ")).collect(),
        _ => text.as_bytes().to_vec(),
    };
    let (name, marker) = match listing {
        Listing::Objects => ("ListBucketResult", "NextContinuationToken"),
        _ => ("ListVersionsResult", "NextVersionIdMarker"),
    };
    let mut entries = Vec::new();
    for entry in root
        .children
        .iter()
        .filter(|entry| ["Version", "DeleteMarker", "Contents"].contains(&entry.name.as_str()))
    {
        let (is_marker, tags) = (entry.name == "DeleteMarker", entry.text_of("UserTags"));
        let field = |name| Some(entry.text_of(name)).filter(|text| text.len() <= FIELD_BYTES_MAX);
        let metadata = entry.all("UserMetadata").flat_map(|all| &all.children);
        let metadata = BTreeSet::from_iter(metadata.map(Element::to_xml));
        let listed = Listed {
            id: Some(field("VersionId")?)
                .filter(|id| !id.is_empty())
                .unwrap_or("null")
                .to_owned(),
            is_marker,
            is_latest: entry.text_of("IsLatest") == "true",
            modified_ms: parse_time(field("LastModified")?)?,
            etag: field("ETag")?.trim_matches('"').to_owned(),
            size: if is_marker { 0 } else { field("Size")?.parse().ok()? },
            class: field("StorageClass")?.to_owned(),
            details: hash(&(tags, &metadata)),
            has_tags: (!metadata.is_empty()).then_some(!tags.is_empty()),
        };
        entries.push((key_of(entry.text_of("Key")), listed));
    }
    sort(&mut entries);
    let next = match root.text_of("IsTruncated") {
        "true" => Some((
            String::from_utf8(key_of(root.text_of("NextKeyMarker"))).ok()?,
            root.text_of(marker).to_owned(),
        )),
        "false" => None,
        _ => return None,
    };
    (root.name == name).then_some(Page { entries, next })
}

/// Some stores list all of a page's delete markers before or after its objects. Then only the dates tell their order.
fn sort(entries: &mut [(Vec<u8>, Listed)]) {
    let is_grouped = entries.chunk_by(|(_, a), (_, b)| a.is_marker == b.is_marker).count() == 2;
    entries.sort_by(|(a, _), (b, _)| a.cmp(b));
    for versions in entries.chunk_by_mut(|(a, _), (b, _)| a == b) {
        if is_grouped && versions.iter().any(|(_, listed)| listed.is_marker) {
            versions.sort_by_key(|(_, listed)| Reverse((listed.is_latest, listed.modified_ms)));
        }
    }
}

pub(super) struct SourceKeys<'a> {
    source: &'a Source,
    next: Option<(String, String)>,
    entries: VecDeque<(Vec<u8>, Listed)>,
    /// The greatest key so far.
    greatest: Vec<u8>,
}

impl<'a> SourceKeys<'a> {
    pub(super) fn after(source: &'a Source, key: &str) -> Self {
        Self {
            source,
            next: Some((key.to_owned(), String::new())),
            entries: VecDeque::new(),
            greatest: key.into(),
        }
    }

    /// The next key, with its versions from the oldest on.
    pub(super) async fn next(&mut self) -> Result<Option<(Vec<u8>, Vec<Listed>)>, Error> {
        self.fill(None).await?;
        let Some(key) = self.entries.front().map(|(key, _)| key.clone()) else {
            return Ok(None);
        };
        let (mut versions, mut ids) = (Vec::new(), BTreeSet::new());
        while self.entries.front().is_some_and(|(next, _)| *next == key) {
            versions.extend(
                self.entries
                    .pop_front()
                    .map(|(_, listed)| listed)
                    .filter(|listed| ids.insert(listed.id.clone())),
            );
            if versions.len() > VERSIONS_MAX {
                return Err(Error::Invalid(format!(
                    "a key has more than {VERSIONS_MAX} versions: delete some in the source"
                )));
            }
            self.fill(Some((&key, &ids))).await?;
        }
        versions.reverse();
        Ok(Some((key, versions)))
    }

    async fn fill(&mut self, current: Option<(&[u8], &BTreeSet<String>)>) -> Result<(), Error> {
        for _ in 0..EMPTY_PAGES_MAX {
            let Some(marker) = self.next.take_if(|_| self.entries.is_empty()) else {
                return Ok(());
            };
            let page = with_retries(|| self.source.page(&marker, PAGE)).await?;
            let is_new = |(key, listed): &(Vec<u8>, Listed)| {
                *key > self.greatest || current.is_some_and(|(same, ids)| key == same && !ids.contains(&listed.id))
            };
            if page
                .next
                .as_ref()
                .is_some_and(|next| *next == marker || !page.entries.is_empty() && !page.entries.iter().any(is_new))
            {
                break;
            }
            if let Some((last, _)) = page.entries.last().filter(|(last, _)| *last > self.greatest) {
                self.greatest.clone_from(last);
            }
            (self.entries, self.next) = (page.entries.into(), page.next);
        }
        Err(Error::invalid(
            "the source repeats a page of its listing, which would never end",
        ))
    }
}

/// For the fuzzer: another store's XML, as a page of either listing.
pub fn fuzz(bytes: &[u8]) -> String {
    let Ok(root) = Element::parse(bytes) else {
        return "no XML".to_owned();
    };
    let pages = [Listing::Versions, Listing::Objects].map(|listing| {
        let page = read_page(&root, listing)?;
        let valid = page.entries.iter().filter(|(key, listed)| listed.check(key, 0).is_ok());
        Some((page.entries.len(), valid.count(), page.next.is_some()))
    });
    format!("{pages:?}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delete_markers_that_are_listed_apart_get_their_places() {
        let mut entries = [
            ("a2", 5),
            ("a4", 1),
            ("b1", 1),
            ("b2", 9),
            ("a1 marker", 5),
            ("a3 marker", 3),
        ]
        .map(|(id, modified_ms)| {
            let (is_marker, is_latest) = (id.ends_with("marker"), id.contains('1'));
            (
                id[..1].into(),
                Listed {
                    id: id.into(),
                    is_marker,
                    is_latest,
                    modified_ms,
                    ..Listed::default()
                },
            )
        });
        sort(&mut entries);
        assert!(entries.is_sorted_by_key(|(_, listed)| listed.id.clone()), "{entries:?}");
    }
}
