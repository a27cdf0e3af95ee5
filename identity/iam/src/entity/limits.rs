//! AWS's limits for single entities.

use super::Kind;

/// Access keys of a user.
pub const KEYS_PER_USER: usize = 2;
/// Attached policies of a user, group or role.
pub const ATTACHED_MAX: usize = 10;
/// Versions of a managed policy.
pub const VERSIONS_MAX: usize = 5;
/// The [`size`] of a managed policy.
pub const POLICY_SIZE: usize = 6144;

/// The [`size`] of all inline policies of an entity together.
#[must_use]
pub fn inline_size_max(kind: Kind) -> usize {
    match kind {
        Kind::User => 2048,
        Kind::Group => 5120,
        _ => 10_240,
    }
}

/// The characters of a policy that count: all but white space.
#[must_use]
pub fn size(document: &str) -> usize {
    document.chars().filter(|c| !c.is_ascii_whitespace()).count()
}

/// The length of a name.
#[must_use]
pub fn name_max(kind: Kind) -> usize {
    match kind {
        Kind::User | Kind::Role => 64,
        _ => 128,
    }
}

/// Whether an entity may have this name.
#[must_use]
pub fn is_name(name: &str, kind: Kind) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b"+=,.@_-".contains(&b);
    (1..=name_max(kind)).contains(&name.len()) && name.bytes().all(is_allowed)
}
