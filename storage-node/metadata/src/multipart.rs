//! Computes the ETag of a multipart object.

use md5::{Digest, Md5};

use crate::model::ETag;

/// The entity tag of a multipart object: the MD5 of its parts' MD5s, and their number (AWS).
#[must_use]
pub fn multipart_etag<'a>(parts: impl IntoIterator<Item = &'a [u8; 16]>) -> ETag {
    let mut digest = Md5::new();
    let mut count = 0_u16;
    for md5 in parts {
        digest.update(md5);
        count = count.saturating_add(1);
    }
    ETag {
        md5: digest.finalize().into(),
        parts: count,
    }
}
