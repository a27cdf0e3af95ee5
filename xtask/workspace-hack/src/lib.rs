//! An empty crate that depends on every library of the workspace but `virt`, and is a dev-dependency of every crate.
//!
//! Cargo chooses a library's features by the crates that a command selects, and compiles it again for each choice. With this
//! crate `cargo test -p store` and `cargo test` make the same choice. `cargo xtask tidy` keeps the list complete.
//!
//! Must not know: anything of ours.
