//! The row that identifies a store. Its version also determines which releases may open the store.
//!
//! ```text
//! version 1 | postcard(StoreIdentity)     every release
//! version 2 | postcard(StoreIdentity)     a shard has rows that release 0.1 would misinterpret
//! version 3 | postcard(StoreIdentity)     a shard has apply version 3, which release 0.2 would misinterpret
//! version 4 | postcard(StoreIdentity)     a shard has apply version 4 or more, which release 0.3 does not know
//! ```
//! Every release reads this row first, and refuses to start if it does not know the version. The version is raised in the same
//! write that adds the first such row (STORE-1), and is never lowered.

use metadata::keys::Release;
use parking_lot::Mutex;

use super::layout::{self, VALUE_FORMAT};
use super::store_identity::StoreIdentity;
use super::types::{from_value, to_value};
use crate::shard::{ReadSpaces, RowStore, Space, StoreFailed, WriteSet};

const SINCE_0_2: u8 = 2;
const SINCE_0_3: u8 = 3;
const SINCE_0_4: u8 = 4;

/// Who the store is; `None` before its birth.
pub(super) fn read(store: &dyn ReadSpaces) -> Result<Option<StoreIdentity>, StoreFailed> {
    let value = store.get(Space::State, &layout::identity())?;
    let identity = value.map(|value| match value.first() {
        Some(&(SINCE_0_2..=SINCE_0_4)) => from_value(&with_version(&value, VALUE_FORMAT)),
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

/// Writes `set`, and in the same write shuts out the releases before `reader`. All shards of a store pass the same `lock`, so
/// that none overwrites a higher version.
pub(super) fn write_for(
    store: &dyn RowStore,
    lock: &Mutex<()>,
    mut set: WriteSet,
    reader: Release,
) -> Result<(), StoreFailed> {
    let version = match reader {
        Release::V0_1 => return store.write(&set),
        Release::V0_2 => SINCE_0_2,
        Release::V0_3 => SINCE_0_3,
        Release::V0_4 => SINCE_0_4,
    };
    let raising = lock.lock();
    let value = store.get(Space::State, &layout::identity())?;
    match value.filter(|value| value.first().is_some_and(|stored| *stored < version)) {
        Some(value) => {
            set.put(Space::State, layout::identity(), with_version(&value, version));
        }
        None => drop(raising),
    }
    store.write(&set)
}

/// The oldest release that may open the store.
pub(super) fn oldest_reader(store: &dyn ReadSpaces) -> Result<Release, StoreFailed> {
    let value = store.get(Space::State, &layout::identity())?;
    Ok(match value.and_then(|value| value.first().copied()) {
        Some(SINCE_0_4..) => Release::V0_4,
        Some(SINCE_0_3) => Release::V0_3,
        Some(SINCE_0_2) => Release::V0_2,
        _ => Release::V0_1,
    })
}

fn with_version(value: &[u8], version: u8) -> Vec<u8> {
    [&[version], value.get(1..).unwrap_or_default()].concat()
}
