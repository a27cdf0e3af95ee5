//! The owner and S3 ACL of an object version or upload, stored in its access extension.
//!
//! ```text
//! absent                        private, and owned by the bucket's project
//! 01 | owner | count | grants   postcard
//! ```

use access_policy::Acl;
use bytes::Bytes;
use store::Extensions;

const VERSION: u8 = 1;

/// The stored ACL. One that cannot be decoded has no owner and grants nothing.
#[must_use]
pub fn read(extensions: &Extensions) -> Option<Acl> {
    Some(match postcard::from_bytes(extensions.access()?) {
        Ok((VERSION, acl)) => acl,
        _ => Acl {
            owner: String::new(),
            grants: Vec::new(),
        },
    })
}

/// The value of the extension.
pub(crate) fn encode(acl: &Acl, bucket_owner: &str) -> Option<Bytes> {
    let encode = || postcard::to_vec(&(VERSION, acl)).expect("an ACL always encodes");
    (*acl != Acl::private(bucket_owner)).then(encode).map(Bytes::from)
}

/// What the extension begins with, for this owner and no other.
pub(crate) fn prefix(owner: &str) -> Box<[u8]> {
    let bytes: Vec<u8> = postcard::to_vec(&(VERSION, owner)).expect("a string always encodes");
    bytes.into_boxed_slice()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_matches_only_its_owner() {
        let stored = encode(&Acl::private("ab"), "c").unwrap();
        for owner in ["", "a", "ab", "abc", "c"] {
            assert_eq!(stored.starts_with(&prefix(owner)), owner == "ab", "{owner}");
        }
    }

    #[test]
    fn the_stored_form_is_stable_and_others_grant_nothing() {
        let stored = |bytes: &'static [u8]| read(&Extensions::default().with_access(Some(bytes.into()))).unwrap();
        let (acl, bytes) = (Acl::private("a"), b"\x01\x01a\x01\x00\x01a\x04");
        assert_eq!(encode(&acl, "a"), None);
        assert_eq!(encode(&acl, "b").unwrap(), bytes[..]);
        assert_eq!(stored(bytes), acl);
        for unreadable in [stored(&bytes[..7]), stored(b"\x02\x01a\x01\x00\x01a\x04")] {
            assert!(unreadable.owner.is_empty() && unreadable.grants.is_empty());
        }
    }
}
