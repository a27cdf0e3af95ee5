//! How far a signed URL follows a symlink or a large object's manifest: no further than its writer could read (SEC-1).
//!
//! The signer of a URL may read more than the one who can write its key. So the object records what its writer could read:
//!
//! ```text
//! attribute "swift/writer-access"       of a symlink or a static large object     "account", "target" or "none"
//! attribute "swift/dlo-writer-access"   of a dynamic large object, which a POST can replace by itself
//! ```
//! Objects of release 0.3 have neither. They are followed unless others than the account's members can write to their container.

use store::{ObjectReader, ObjectRow, RequestContext, Store, StoreError};

use super::attributes::{DLO, LINK, LINK_ETAG, attribute};
use super::indirect::stands_for_others;
use super::settings::Settings;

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
    pub(crate) async fn of(store: &Store, cx: &RequestContext, reader: &ObjectReader) -> Result<Self, StoreError> {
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

    /// Whether a target or a segment may be opened, and followed further.
    pub(crate) fn opens(self, found: &ObjectRow) -> bool {
        self == Self::Account || (self == Self::Target && !stands_for_others(found))
    }
}
