//! The layout of images in their bucket. Only this module decides which records a change of an image writes.
//!
//! ```text
//! name                                                value
//! 'i' | id | 0                                        format | JSON of About      the metadata that users set
//! 'i' | id | 1                                        format | JSON of Content    the state of the data
//! 'l' | id                                            format | attempt (JSON)     the lease of the current attempt
//! 'g' | id                                            format                      a deleted image had this id
//! 'p' | shelf | !created | id                         format                      one row in each of its lists
//! 'n' | shelf | BLAKE3 of the name | !created | id    format                      the same, by name
//! 't' | task                                          format | JSON of Task       an import; newer ones have lower ids
//! 's' | id | task                                     format                      the same, by image
//! 'r' | id | attempt                                  format | JSON of Claim      the quota that an attempt reserves
//! 'c' | resource (1 byte) | owner                     counter                     the project's usage
//!
//! shelf = 0              | visibility (1 byte) | hidden (1 byte)                  all projects' images
//!       = 1 | len | owner | visibility (1 byte) | hidden (1 byte)                 one project's
//!       = 2 | len | member | status | visibility (1 byte) | hidden (1 byte)       those shared with a project
//! ```
//! A shelf is an index for listings. `format` is one byte, [`FORMAT`]. Ids have 16 bytes and times 8, big endian; `!created` is
//! the complement, so that a page reads the newest image first. The data is an object whose key is the id as text.
//!
//! An image's two records change independently, so a rename never conflicts with an hour-long upload. Changing what an upload
//! relies on, the format or the owner, writes both. Index rows and counters are derived from the two records, and change in the
//! same log entry. Reading a page of any shelf reads only that page's rows.
//!
//! An id is never reused: a user who still boots VMs from a deleted image's id must not get another user's data. So a small
//! tombstone of each image is kept forever.
//!
//! Names that begin with 'd' belong to metadata definitions (`metadefs/records.rs`). Those that begin with a zero byte are the
//! store's records of uncommitted uploads.

use std::collections::BTreeSet;

use bytes::Bytes;
use ledger::Format;
use serde::Serialize;
use serde::de::DeserializeOwned;
use store::{NAMED_RECORDS_MIN, Record, RecordChange, RecordCondition};

use crate::image::{About, Content, Image, ImageId, MemberStatus, Versions, Visibility};
use crate::quota::{Limits, Resource};
use crate::state::Attempt;
use crate::task::TaskId;

/// The format of every value but the counters'. Raise it only with a reader for every earlier number.
const FORMAT: u8 = 1;
const ROWS: Format = Format::Json(FORMAT);

const IMAGE: u8 = b'i';
const LEASE: u8 = b'l';
const GONE: u8 = b'g';
const PAGE: u8 = b'p';
const NAMED: u8 = b'n';
const COUNTER: u8 = b'c';
const CLAIM: u8 = b'r';
const TASK: u8 = b't';
const TASK_OF: u8 = b's';

const ABOUT: u8 = 0;
const CONTENT: u8 = 1;
const RECORDS_OF_IMAGE: usize = 2;
const _: () = assert!(RECORDS_OF_IMAGE <= NAMED_RECORDS_MIN, "an image is read at one moment");

const ID_BYTES: usize = 16;
/// Bytes of a row's end: when the image was made, and its id.
const PLACE_BYTES: usize = 8 + ID_BYTES;

/// A record's bytes are not what this release writes.
#[derive(Debug, thiserror::Error)]
#[error("the record {name} of an image cannot be read: {why}")]
pub(crate) struct Unreadable {
    name: String,
    why: String,
}

/// The names of an image's own records.
pub(crate) fn of_image(id: ImageId) -> [Vec<u8>; RECORDS_OF_IMAGE] {
    [about(id), content(id)]
}

/// The names of all images' own records begin with this; they come in the order of ids.
pub(crate) const IMAGES: &[u8] = &[IMAGE];

fn part(id: ImageId, part: u8) -> Vec<u8> {
    [&[IMAGE], id.as_bytes().as_slice(), &[part]].concat()
}

fn about(id: ImageId) -> Vec<u8> {
    part(id, ABOUT)
}

fn content(id: ImageId) -> Vec<u8> {
    part(id, CONTENT)
}

/// The names of all leases begin with this.
pub(crate) const LEASES: &[u8] = &[LEASE];

/// The record that says that an attempt still lives.
pub(crate) fn lease(id: ImageId) -> Vec<u8> {
    [&[LEASE], id.as_bytes().as_slice()].concat()
}

/// The record that says that an image had this id, and is gone.
pub(crate) fn gone(id: ImageId) -> Vec<u8> {
    [&[GONE], id.as_bytes().as_slice()].concat()
}

/// The names of all tasks begin with this; the newest comes first.
pub(crate) const TASKS: &[u8] = &[TASK];

/// An import.
pub(crate) fn task(id: TaskId) -> Vec<u8> {
    [&[TASK], id.as_bytes().as_slice()].concat()
}

/// The names of all tasks by image begin with this.
#[cfg(test)]
pub(crate) const ALL_TASKS_OF: &[u8] = &[TASK_OF];

/// The names of an image's tasks begin with this; the newest comes first.
pub(crate) fn tasks_of(image: ImageId) -> Vec<u8> {
    [&[TASK_OF], image.as_bytes().as_slice()].concat()
}

/// An import in the list of its image's.
pub(crate) fn task_of(image: ImageId, id: TaskId) -> Vec<u8> {
    [tasks_of(image), id.as_bytes().to_vec()].concat()
}

/// What a project has of a resource.
pub(crate) fn counter(resource: Resource, owner: &str) -> Vec<u8> {
    [&[COUNTER, resource as u8], owner.as_bytes()].concat()
}

/// What a record counts, if it is a counter.
pub(crate) fn counted(name: &[u8]) -> Option<Resource> {
    let (&number, _) = name.strip_prefix(&[COUNTER])?.split_first()?;
    Resource::ALL.into_iter().find(|resource| *resource as u8 == number)
}

/// The names of all claims begin with this.
pub(crate) const CLAIMS: &[u8] = &[CLAIM];

/// The names of the claims of an image's attempts begin with this.
pub(crate) fn claims_of(id: ImageId) -> Vec<u8> {
    [&[CLAIM], id.as_bytes().as_slice()].concat()
}

/// What an attempt holds of its project's limits.
pub(crate) fn claim(id: ImageId, attempt: Attempt) -> Vec<u8> {
    [claims_of(id), attempt.to_bytes().to_vec()].concat()
}

/// Whose claim a record is.
pub(crate) fn claimant(name: &[u8]) -> Result<(ImageId, Attempt), Unreadable> {
    let ids = name
        .strip_prefix(CLAIMS)
        .and_then(|ids| ids.split_first_chunk::<ID_BYTES>());
    let ids = ids.and_then(|(id, attempt)| Some((*id, attempt.try_into().ok()?)));
    let (id, attempt) = ids.ok_or_else(|| unreadable(name, "its name is malformed"))?;
    Ok((ImageId::from_bytes(id), Attempt::from_bytes(attempt)))
}

/// What the images on a shelf have to do with a project.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whose<'a> {
    /// Nothing: they are everybody's.
    Anybodys,
    /// They belong to it.
    Of(&'a str),
    /// They are shared with it, and it says this to them.
    SharedWith(&'a str, MemberStatus),
}

/// Images that are listed together, newest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shelf<'a> {
    pub(crate) whose: Whose<'a>,
    pub(crate) visibility: Visibility,
    pub(crate) hidden: bool,
}

impl Shelf<'_> {
    /// What the names of its rows begin with: of all, or of those with a name.
    pub(crate) fn rows(&self, name: Option<&str>) -> Vec<u8> {
        let mut row = vec![if name.is_some() { NAMED } else { PAGE }];
        let project = |row: &mut Vec<u8>, kind, id: &str| {
            // Ids of projects have 255 bytes at most.
            row.extend([kind, u8::try_from(id.len()).unwrap_or(u8::MAX)]);
            row.extend_from_slice(id.as_bytes());
        };
        match self.whose {
            Whose::Anybodys => row.push(0),
            Whose::Of(owner) => project(&mut row, 1, owner),
            Whose::SharedWith(member, status) => {
                project(&mut row, 2, member);
                row.push(status as u8);
            }
        }
        row.extend([self.visibility as u8, u8::from(self.hidden)]);
        if let Some(name) = name {
            row.extend_from_slice(blake3::hash(name.as_bytes()).as_bytes());
        }
        row
    }
}

/// An image's place in every list that it is in. Places sort as the lists do: newest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place([u8; PLACE_BYTES]);

impl Place {
    pub(crate) fn of(created_ms: u64, id: ImageId) -> Self {
        let mut place = [0; PLACE_BYTES];
        place[..8].copy_from_slice(&(!created_ms).to_be_bytes());
        place[8..].copy_from_slice(id.as_bytes());
        Self(place)
    }

    /// The place that a row's name ends with.
    pub(crate) fn in_row(name: &[u8]) -> Option<Self> {
        name.last_chunk().copied().map(Self)
    }

    pub(crate) fn id(&self) -> ImageId {
        let id = self.0.last_chunk::<ID_BYTES>().expect("a place ends with an id");
        ImageId::from_bytes(*id)
    }

    /// The name of the row at this place of a list whose rows begin with `prefix`.
    pub(crate) fn row(&self, prefix: &[u8]) -> Vec<u8> {
        [prefix, &self.0].concat()
    }
}

/// All rows of lists that an image has.
fn listed(id: ImageId, about: &About) -> Vec<Vec<u8>> {
    let place = Place::of(about.created_ms, id);
    let shared = about.members.iter().filter(|_| about.visibility == Visibility::Shared);
    let shared = shared.map(|(member, said)| Whose::SharedWith(member, said.status));
    let whose = [Whose::Anybodys, Whose::Of(&about.owner)].into_iter().chain(shared);
    let shelves = whose.map(|whose| Shelf {
        whose,
        visibility: about.visibility,
        hidden: about.hidden,
    });
    let rows = shelves.flat_map(|shelf| {
        [
            Some(shelf.rows(None)),
            about.name.as_deref().map(|name| shelf.rows(Some(name))),
        ]
    });
    rows.flatten().map(|prefix| place.row(&prefix)).collect()
}

/// The changes that make an image, if none has or had its id.
pub(crate) fn created(id: ImageId, said: &About, first: &Content, limits: &Limits) -> Vec<RecordChange> {
    let mut changes = vec![
        RecordChange::Check {
            name: gone(id),
            expect: RecordCondition::Absent,
        },
        put(about(id), RecordCondition::Absent, said),
        put(content(id), RecordCondition::Absent, first),
    ];
    changes.extend(count(Resource::Images, &said.owner, 0, 1, limits));
    changes.extend(listed(id, said).into_iter().map(mark));
    changes
}

/// The changes that remove an image, if it still is as it was read.
pub(crate) fn removed(image: &Image) -> Vec<RecordChange> {
    let Image {
        id,
        about: said,
        versions,
        ..
    } = image;
    let mut changes = vec![
        remove(about(*id), RecordCondition::Version(versions.about)),
        remove(content(*id), RecordCondition::Version(versions.content)),
        remove(lease(*id), RecordCondition::Any),
        mark(gone(*id)),
    ];
    let none = Limits::default();
    changes.extend(count(Resource::Images, &said.owner, 1, 0, &none));
    changes.extend(count(
        Resource::Bytes,
        &said.owner,
        image.content.state.bytes(),
        0,
        &none,
    ));
    let rows = listed(*id, said).into_iter();
    changes.extend(rows.map(|name| remove(name, RecordCondition::Any)));
    changes
}

/// The changes that say something else about an image, if it still is as it was read. `limits` are those of its owner then.
pub(crate) fn retold(image: &Image, then: &About, limits: &Limits) -> Vec<RecordChange> {
    let (id, now, versions) = (image.id, &image.about, image.versions);
    let mut changes = vec![put(about(id), RecordCondition::Version(versions.about), then)];
    if is_relied_on(now, then) {
        // An upload that begins expects the version that it read.
        let same = put(content(id), RecordCondition::Version(versions.content), &image.content);
        changes.push(same);
    }
    if now.owner != then.owner {
        let none = Limits::default();
        for (resource, has) in [(Resource::Images, 1), (Resource::Bytes, image.content.state.bytes())] {
            changes.extend(count(resource, &now.owner, has, 0, &none));
            changes.extend(count(resource, &then.owner, 0, has, limits));
        }
    }
    let [before, after] = [now, then].map(|about| BTreeSet::from_iter(listed(id, about)));
    let old = before.difference(&after);
    changes.extend(old.map(|name| remove(name.clone(), RecordCondition::Any)));
    changes.extend(after.difference(&before).cloned().map(mark));
    changes
}

/// Whether two sayings differ in what an upload relies on: what its bytes must be, and whose quota they count for.
pub(crate) fn is_relied_on(now: &About, then: &About) -> bool {
    now.owner != then.owner || now.disk_format != then.disk_format || now.container_format != then.container_format
}

/// The changes that give an image's bytes another state, if theirs still is the one that was read.
pub(crate) fn moved(image: &Image, then: &Content) -> Vec<RecordChange> {
    let (id, now) = (image.id, &image.content);
    let mut changes = vec![put(content(id), RecordCondition::Version(image.versions.content), then)];
    changes.push(match then.state.attempt() {
        Some(attempt) => put(lease(id), RecordCondition::Any, &attempt),
        None => remove(lease(id), RecordCondition::Any),
    });
    // An attempt has claimed its bytes before: here no limit stands in the way.
    let [before, after] = [now, then].map(|content| content.state.bytes());
    let count = count(Resource::Bytes, &image.about.owner, before, after, &Limits::default());
    changes.extend(count);
    changes
}

/// The changes that keep the attempt under way alive, if it still is.
pub(crate) fn renewed(held: &Image) -> Vec<RecordChange> {
    let attempt = held.content.state.attempt();
    let lease = attempt.map(|attempt| put(lease(held.id), RecordCondition::Any, &attempt));
    std::iter::once(under_way(held)).chain(lease).collect()
}

/// Refuses an entry unless the attempt still is under way.
pub(crate) fn under_way(held: &Image) -> RecordChange {
    RecordChange::Check {
        name: content(held.id),
        expect: RecordCondition::Version(held.versions.content),
    }
}

/// The change that ends a lease, if nobody renewed it since it had this version.
pub(crate) fn unleased(id: ImageId, version: u64) -> RecordChange {
    remove(lease(id), RecordCondition::Version(version))
}

pub(crate) fn put(name: Vec<u8>, expect: RecordCondition, value: &impl Serialize) -> RecordChange {
    let value = ROWS.encode(value);
    RecordChange::Put { name, expect, value }
}

/// A record that says all by being there.
pub(crate) fn mark(name: Vec<u8>) -> RecordChange {
    RecordChange::Put {
        name,
        expect: RecordCondition::Any,
        value: Bytes::from_static(&[FORMAT]),
    }
}

pub(crate) fn remove(name: Vec<u8>, expect: RecordCondition) -> RecordChange {
    RecordChange::Remove { name, expect }
}

/// The change that counts what a project has more or less of a resource, never beyond its limit.
pub(crate) fn count(resource: Resource, owner: &str, before: u64, after: u64, limits: &Limits) -> Option<RecordChange> {
    // No project has 2^63 of anything.
    let by = i64::try_from(after).unwrap_or(i64::MAX) - i64::try_from(before).unwrap_or(i64::MAX);
    (by != 0).then(|| RecordChange::Count {
        name: counter(resource, owner),
        by,
        most: limits.of(resource).filter(|_| by > 0),
    })
}

/// The image that the records of [`of_image`] make.
pub(crate) fn image_in(id: ImageId, records: &[Option<Record>; RECORDS_OF_IMAGE]) -> Result<Option<Image>, Unreadable> {
    let [Some(of_about), Some(of_content)] = records else {
        return Ok(None);
    };
    let mut assembly = Assembly::default();
    assembly.add(&about(id), of_about)?;
    assembly.add(&content(id), of_content)
}

/// Puts images together from their records, which come in the order of names. An image that is being removed or made
/// while several pages are read may show only one of its records: it is left out.
#[derive(Default)]
pub(crate) struct Assembly {
    about: Option<(ImageId, About, u64)>,
}

impl Assembly {
    /// Takes the next record; answers the image that it completes.
    pub(crate) fn add(&mut self, name: &[u8], record: &Record) -> Result<Option<Image>, Unreadable> {
        let Some((id, part)) = parts_of(name) else {
            return Err(unreadable(name, "its name is malformed"));
        };
        match part {
            ABOUT => {
                self.about = Some((id, read(name, record)?, record.version));
                Ok(None)
            }
            CONTENT => {
                let about = self.about.take().filter(|(known, ..)| *known == id);
                let Some((id, about, version)) = about else {
                    return Ok(None);
                };
                Ok(Some(Image {
                    id,
                    about,
                    content: read(name, record)?,
                    versions: Versions {
                        about: version,
                        content: record.version,
                    },
                }))
            }
            // A later release's own.
            _ => Ok(None),
        }
    }
}

fn parts_of(name: &[u8]) -> Option<(ImageId, u8)> {
    let (id, rest) = name.strip_prefix(IMAGES)?.split_first_chunk::<ID_BYTES>()?;
    Some((ImageId::from_bytes(*id), *rest.first()?))
}

/// The image that a lease is for.
pub(crate) fn leased(name: &[u8]) -> Result<ImageId, Unreadable> {
    let id = name.strip_prefix(LEASES).and_then(|id| id.try_into().ok());
    let id = id.ok_or_else(|| unreadable(name, "its name is malformed"))?;
    Ok(ImageId::from_bytes(id))
}

/// The value of a record.
pub(crate) fn read<T: DeserializeOwned>(name: &[u8], record: &Record) -> Result<T, Unreadable> {
    ROWS.decode(&record.value)
        .map_err(|error| unreadable(name, &error.to_string()))
}

fn unreadable(name: &[u8], why: &str) -> Unreadable {
    Unreadable {
        name: hex::encode(name),
        why: why.to_owned(),
    }
}

#[cfg(test)]
#[path = "rows_tests.rs"]
mod tests;
