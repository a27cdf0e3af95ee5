//! Restricts a signed URL that follows a symlink or a large object's manifest to what that object's writer could read (SEC-1).
//!
//! A URL's signer may have more read access than a user who can write to its object key. So the object records what its writer
//! could read:
//!
//! ```text
//! attribute "swift/writer-access"       of a symlink or a static large object     "account", "target" or "none"
//! attribute "swift/dlo-writer-access"   of a dynamic large object, which a POST can replace by itself
//! ```
//! Objects written by release 0.3 have neither attribute. They are followed unless users outside the account can write to their
//! container.
//!
//! Dynamic segments, and objects behind a second link or manifest, were not read with the writer's permissions. They are opened
//! only if no Deny statement in their bucket's policy could apply to the writer.

use std::sync::Arc;

use access_policy::Policy;
use store::{ObjectReader, ObjectRow, RequestContext, Store, StoreError};

use super::attributes::{DLO, LINK, LINK_ETAG, attribute};
use super::indirect::stands_for_others;
use super::settings::Settings;
use crate::object_text::unquote;

pub(crate) const WRITER_ACCESS: &str = "swift/writer-access";
pub(crate) const DLO_WRITER_ACCESS: &str = "swift/dlo-writer-access";
/// The settings of a container that let somebody write who cannot read the whole account.
const OTHER_WRITERS: [&str; 2] = ["x-container-write", "x-container-sync-key"];

/// What the writer of a symlink or manifest could read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriterAccess {
    /// Not even what it names.
    None,
    /// The target or the segments, but perhaps not what those lead to.
    Target,
    /// Those, and the rest of the account.
    Account,
}

impl WriterAccess {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Target => "target",
            Self::Account => "account",
        }
    }

    /// Of an object that stands for others.
    async fn of(store: &Store, cx: &RequestContext, reader: &ObjectReader) -> Result<Self, StoreError> {
        let row = &reader.head.object;
        let (is_link, is_dlo) = (attribute(row, LINK).is_some(), attribute(row, DLO).is_some());
        let name = if is_dlo && !is_link {
            DLO_WRITER_ACCESS
        } else {
            WRITER_ACCESS
        };
        if let Some(recorded) = attribute(row, name) {
            let known = [Self::Target, Self::Account]
                .into_iter()
                .find(|one| one.name() == recorded);
            return Ok(known.unwrap_or(Self::None));
        }
        let (config, _) = store.bucket_state(cx, reader.bucket()).await?;
        let is_shared = |settings: Settings| OTHER_WRITERS.iter().any(|name| settings.get(name).is_some());
        // Static links and manifests were checked when they were written.
        let was_checked = if is_link {
            attribute(row, LINK_ETAG).is_some()
        } else {
            !is_dlo
        };
        Ok(match Settings::of_container(&config).map_or(true, is_shared) {
            false => Self::Account,
            true if was_checked => Self::Target,
            true => Self::None,
        })
    }
}

/// The container and prefix of a dynamic large object's segments.
pub(crate) fn segments_place(manifest: &str) -> [String; 2] {
    let (container, prefix) = manifest.split_once('/').unwrap_or((manifest, ""));
    [container, prefix].map(|text| unquote(text).unwrap_or_else(|| text.to_owned()))
}

/// The name that stands for all dynamic segments when their manifest is written.
pub(crate) fn sample_segment(prefix: &str) -> String {
    format!("{prefix}0")
}

/// What a request may open through one symlink or manifest.
#[derive(Clone, Debug)]
pub(crate) struct Limit {
    access: WriterAccess,
    checked: Checked,
}

/// Which targets or segments were read as the writer.
#[derive(Clone, Debug)]
enum Checked {
    /// The request reads as itself.
    NotNeeded,
    Each,
    Sample(Arc<str>),
    None,
}

impl Limit {
    /// For a request that is no signed URL.
    pub(crate) const NONE: Self = Self {
        access: WriterAccess::Account,
        checked: Checked::NotNeeded,
    };

    /// For a signed URL. None if it may not follow this object at all.
    pub(crate) async fn of(
        store: &Store,
        cx: &RequestContext,
        reader: &ObjectReader,
    ) -> Result<Option<Self>, StoreError> {
        let (access, row) = (WriterAccess::of(store, cx, reader).await?, &reader.head.object);
        let checked = match attribute(row, DLO).filter(|_| attribute(row, LINK).is_none()) {
            Some(manifest) => Checked::Sample(sample_segment(&segments_place(manifest)[1]).into()),
            None => Checked::Each,
        };
        Ok((access != WriterAccess::None).then_some(Self { access, checked }))
    }

    /// If `is_beyond`, another link or manifest is on the way, whose writer may not have read the objects.
    pub(crate) fn beyond(mut self, is_beyond: bool) -> Self {
        if is_beyond && !matches!(self.checked, Checked::NotNeeded) {
            self.checked = Checked::None;
        }
        self
    }

    /// Whether a target or a segment may be opened, and followed further.
    pub(crate) fn opens(&self, found: &ObjectRow, was_followed: bool) -> bool {
        self.access == WriterAccess::Account || !(was_followed || stands_for_others(found))
    }

    pub(crate) fn needs_policy(&self) -> bool {
        matches!(self.checked, Checked::Sample(_) | Checked::None)
    }

    /// Whether the policy of its bucket may keep an object from the writer.
    pub(crate) fn is_hidden(&self, policy: Option<&Policy>, bucket: &str, key: &str) -> bool {
        let readable = match &self.checked {
            Checked::NotNeeded | Checked::Each => return false,
            Checked::Sample(sample) => Some(&**sample),
            Checked::None => None,
        };
        policy.is_some_and(|policy| policy.may_hide(bucket, key, readable))
    }
}
