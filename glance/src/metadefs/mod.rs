//! Metadata definitions: which properties images, volumes and VMs may have, and what they mean. User interfaces read them to
//! build forms; Halo does not enforce them.
//!
//! ```text
//! namespace --has--> objects, properties, tags, associations with resource types      kinds.rs: one table for all
//! ```
//! A namespace and its contents are one record (`records.rs`), so one log entry creates, renames or deletes it.

pub(crate) mod kinds;
pub(crate) mod namespace;
pub(crate) mod order;
pub(crate) mod records;
pub(crate) mod schema;
