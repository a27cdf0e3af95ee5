//! An image: the metadata that users set, and what the service knows about its data.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use clock::Rng;
use identity::policy::{self, Action, Target};
use identity::token::TokenContext;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::rows::Place;
use crate::state::{Event, State, Way};

/// An image's id: a UUID, drawn by the service or chosen by whoever makes the image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ImageId(Uuid);

impl ImageId {
    /// Letters of a UUID with its hyphens, the only form that clients use.
    const CHARS: usize = 36;

    /// Reads an id in the form `8-4-4-4-12`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let uuid = (text.len() == Self::CHARS)
            .then(|| Uuid::try_parse(text).ok())
            .flatten();
        uuid.map(Self)
    }

    /// A new one.
    pub(crate) fn draw(rng: &dyn Rng) -> Self {
        let mut bytes = [0; 16];
        rng.fill(&mut bytes);
        Self(uuid::Builder::from_random_bytes(bytes).into_uuid())
    }

    pub(crate) fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(Uuid::from_bytes(bytes))
    }

    pub(crate) fn as_bytes(&self) -> &[u8; 16] {
        self.0.as_bytes()
    }
}

impl fmt::Display for ImageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.hyphenated())
    }
}

/// Who sees an image besides its owner. The numbers stand in names of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[repr(u8)]
pub(crate) enum Visibility {
    /// Nobody.
    Private = 0,
    /// The projects it is shared with.
    Shared = 1,
    /// Everybody who knows its id or asks for such images.
    Community = 2,
    /// Everybody.
    Public = 3,
}

impl Visibility {
    pub(crate) const ALL: [Self; 4] = [Self::Private, Self::Shared, Self::Community, Self::Public];

    /// Its name in documents.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Private => "private",
            Self::Shared => "shared",
            Self::Community => "community",
            Self::Public => "public",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }

    /// Whether whoever has a token may see such an image.
    pub(crate) fn is_for_all(self) -> bool {
        matches!(self, Self::Community | Self::Public)
    }
}

/// What a project says to an image that was shared with it. The numbers stand in names of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[repr(u8)]
pub(crate) enum MemberStatus {
    /// Nothing yet.
    Pending = 0,
    /// It is in the project's lists.
    Accepted = 1,
    /// It is not wanted.
    Rejected = 2,
}

impl MemberStatus {
    pub(crate) const ALL: [Self; 3] = [Self::Pending, Self::Accepted, Self::Rejected];

    /// Its name in documents.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Accepted => "accepted",
            Self::Rejected => "rejected",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }
}

/// A project that an image is shared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    pub(crate) status: MemberStatus,
    /// Milliseconds since the Unix epoch.
    pub(crate) created_ms: u64,
    /// When its status was said last, milliseconds since the Unix epoch.
    pub(crate) changed_ms: u64,
}

/// What people say about an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct About {
    /// Names need not be unique.
    pub(crate) name: Option<String>,
    /// The project it belongs to.
    pub(crate) owner: String,
    pub(crate) visibility: Visibility,
    /// Left out of lists unless asked for.
    pub(crate) hidden: bool,
    /// Not to be deleted.
    pub(crate) protected: bool,
    /// It is the disk of a shelved server, so only a cluster administrator can unprotect it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) shelved: bool,
    pub(crate) container_format: Option<String>,
    pub(crate) disk_format: Option<String>,
    /// GiB of disk that a machine needs.
    pub(crate) min_disk: u32,
    /// MiB of memory that a machine needs.
    pub(crate) min_ram: u32,
    pub(crate) tags: BTreeSet<String>,
    /// Whatever else clients say, empty texts too.
    pub(crate) properties: BTreeMap<String, String>,
    /// The projects it is shared with, by their ids. They count while its visibility is `shared`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) members: BTreeMap<String, Member>,
    /// Milliseconds since the Unix epoch.
    pub(crate) created_ms: u64,
    /// When anything of this was said last, milliseconds since the Unix epoch.
    pub(crate) changed_ms: u64,
}

impl About {
    /// What is true of an image of which nothing was said yet.
    pub(crate) fn new(owner: &str, now_ms: u64) -> Self {
        Self {
            name: None,
            owner: owner.to_owned(),
            visibility: Visibility::Shared,
            hidden: false,
            protected: false,
            shelved: false,
            container_format: None,
            disk_format: None,
            min_disk: 0,
            min_ram: 0,
            tags: BTreeSet::new(),
            properties: BTreeMap::new(),
            members: BTreeMap::new(),
            created_ms: now_ms,
            changed_ms: now_ms,
        }
    }

    /// What a project says to the image, if it is shared with it.
    pub(crate) fn member(&self, project: &str) -> Option<MemberStatus> {
        let shared = self.visibility == Visibility::Shared;
        let member = self.members.get(project).filter(|_| shared);
        member.map(|member| member.status)
    }

    /// Whether somebody may know of the image.
    pub(crate) fn is_seen_by(&self, caller: Option<&TokenContext>) -> bool {
        policy::allowed(Action::ImageRead, caller, &self.read_as(caller))
    }

    /// Whose role decides about reading the image: one that everybody sees, or that is shared with the caller's project,
    /// counts as the caller's own.
    pub(crate) fn read_as<'a>(&'a self, caller: Option<&'a TokenContext>) -> Target<'a> {
        match caller.and_then(TokenContext::project) {
            Some(own) if self.visibility.is_for_all() || self.member(&own.id).is_some() => Target::project(&own.id),
            _ => Target::project(&self.owner),
        }
    }

    /// What its tags and properties add to a document, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let properties = self.properties.iter().map(|(name, value)| name.len() + value.len());
        properties.chain(self.tags.iter().map(String::len)).sum()
    }
}

/// What the service knows of an image's bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content {
    #[serde(flatten)]
    pub(crate) state: State,
    /// Since when, milliseconds since the Unix epoch.
    pub(crate) since_ms: u64,
    /// The last import failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) import_failed: bool,
}

impl Content {
    pub(crate) fn new(state: State, since_ms: u64) -> Self {
        Self {
            state,
            since_ms,
            import_failed: false,
        }
    }
}

/// An image as it lies in its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Image {
    pub(crate) id: ImageId,
    pub(crate) about: About,
    pub(crate) content: Content,
    pub(crate) versions: Versions,
}

/// The versions of an image's two records: what a change of it expects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Versions {
    pub(crate) about: u64,
    pub(crate) content: u64,
}

impl Image {
    /// When anything of it changed last, milliseconds since the Unix epoch.
    pub(crate) fn changed_ms(&self) -> u64 {
        self.about.changed_ms.max(self.content.since_ms)
    }

    /// Its place in every list that it is in.
    pub(crate) fn place(&self) -> Place {
        Place::of(self.about.created_ms, self.id)
    }

    /// What its bytes are when the attempt under way fails; none without one.
    pub(crate) fn given_up(&self, now_ms: u64) -> Option<Content> {
        let ended = Event::GiveUp(self.content.state.attempt()?);
        let state = self.content.state.after(ended).ok()?;
        Some(Content {
            import_failed: self.content.state.way() == Some(Way::Import),
            ..Content::new(state, now_ms)
        })
    }
}
