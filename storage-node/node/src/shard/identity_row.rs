//! The row that says who a store is. Its version also says which releases may open the store.
//!
//! ```text
//! version 1 | postcard(StoreIdentity)     every release
//! version 2 | postcard(StoreIdentity)     a shard has rows that release 0.1 would misjudge
//! ```
//! Every release reads this row before any other, and does not start when it does not know the version. The version goes up in the
//! very write that brings the first such row (STORE-1), and never down.

use super::layout::{self, VALUE_FORMAT};
use super::store_identity::StoreIdentity;
use super::types::{from_value, to_value};
use crate::shard::{ReadSpaces, Space, StoreFailed, WriteSet};

const SINCE_0_2: u8 = 2;

/// Who the store is; `None` before its birth.
pub(super) fn read(store: &dyn ReadSpaces) -> Result<Option<StoreIdentity>, StoreFailed> {
    let value = store.get(Space::State, &layout::identity())?;
    let identity = value.map(|value| match value.first() {
        Some(&SINCE_0_2) => from_value(&with_version(&value, VALUE_FORMAT)),
        _ => from_value(&value),
    });
    identity.transpose()
}

/// Gives the store an identity, under the version that it has.
pub(super) fn put(store: &dyn ReadSpaces, set: &mut WriteSet, identity: StoreIdentity) -> Result<(), StoreFailed> {
    let before = store.get(Space::State, &layout::identity())?;
    let version = before.and_then(|value| value.first().copied());
    let value = with_version(&to_value(&identity), version.unwrap_or(VALUE_FORMAT));
    set.put(Space::State, layout::identity(), value);
    Ok(())
}

/// Keeps release 0.1 from opening the store once `set` is written.
pub(super) fn shut_out_0_1(store: &dyn ReadSpaces, set: &mut WriteSet) -> Result<(), StoreFailed> {
    let value = store.get(Space::State, &layout::identity())?;
    if let Some(value) = value.filter(|value| value.first() == Some(&VALUE_FORMAT)) {
        set.put(Space::State, layout::identity(), with_version(&value, SINCE_0_2));
    }
    Ok(())
}

/// Whether release 0.1 is kept from opening the store.
pub(super) fn shuts_out_0_1(store: &dyn ReadSpaces) -> Result<bool, StoreFailed> {
    let value = store.get(Space::State, &layout::identity())?;
    Ok(value.is_some_and(|value| value.first() == Some(&SINCE_0_2)))
}

fn with_version(value: &[u8], version: u8) -> Vec<u8> {
    [&[version], value.get(1..).unwrap_or_default()].concat()
}
