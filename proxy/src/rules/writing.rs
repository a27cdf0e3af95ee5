//! The steps before any object write, for every API and kind of upload: queue the object's expiry, and archive the version that
//! it replaces if the container archives old versions.

use store::{Attributes, Bucket, Condition, RequestContext, Store};

use super::archive::{Archived, Fault};
use super::expiry;
use super::settings::Container;

/// A write that is about to be made.
pub(crate) struct Writing<'a> {
    pub(crate) bucket: &'a Bucket,
    pub(crate) object: &'a str,
    /// The new object's.
    pub(crate) attributes: &'a Attributes,
    /// What must hold for it.
    pub(crate) condition: &'a Condition,
    /// Its length, as far as it is known.
    pub(crate) bytes: u64,
}

impl Writing<'_> {
    /// Prepares it. Without a container nothing is archived.
    ///
    /// # Errors
    /// When it must not be made, or when the store does not answer.
    pub(crate) async fn prepare(
        &self,
        store: &Store,
        cx: &RequestContext,
        container: Option<&Container>,
    ) -> Result<(), Fault> {
        expiry::note(store, cx, self.bucket, self.object, self.attributes).await?;
        match container.and_then(|container| Archived::of(store, cx, container, self.object)) {
            Some(archived) => archived.before_write(self.condition, self.bytes).await,
            None => Ok(()),
        }
    }
}

/// The encryption and class that an object keeps when it is restored or copied onto itself. Such a request cannot name them.
pub(crate) fn storage_of(row: &store::ObjectRow) -> store::Storage {
    let encryption = row.extensions.encryption();
    store::Storage {
        hides_md5: encryption.as_ref().is_some_and(|its| its.hides_md5),
        encrypt: encryption.map(|its| store::Encrypt::Managed(its.method)),
        class: row.extensions.class(),
    }
}
