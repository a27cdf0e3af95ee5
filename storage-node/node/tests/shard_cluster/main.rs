//! Tests of the shards of several nodes in one process, each with a real store, over a network that can be partitioned.

#![allow(clippy::unwrap_used, reason = "a test's own steps may panic")]

mod clocks;
mod copies;
mod damage;
mod faults;
mod full_disk;
mod hanging_disk;
mod kit;
mod members;
mod odd_replica;
mod quarantine;
mod recovery;
mod removal;
mod renewal;
mod slow_syncs;
mod speed;
mod writes;
