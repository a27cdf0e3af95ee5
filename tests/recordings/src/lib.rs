//! Reads and writes the files in which releases are recorded, for the tests of other crates; see CONTRIBUTING.md.
//!
//! Must not know: any other crate of ours.

pub mod lists;
pub mod values;
