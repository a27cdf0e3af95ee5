//! An empty crate that depends on every library of the workspace but `virt`, and is a dev-dependency of every crate.
//!
//! Cargo chooses a library's features from the crates that a command selects, and recompiles the library for each feature set.
//! With this crate, `cargo test -p store` and `cargo test` use the same features. `cargo xtask tidy` keeps the list complete.
//!
//! Must not know: any of Halo's code.
