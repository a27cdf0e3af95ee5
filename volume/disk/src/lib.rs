//! Block devices stored as immutable objects and a block map.
