//! Black-box tests of the Swift edge: real sockets, raw requests and an in-memory cluster.

mod access;
mod bad_input;
mod bucket_policy;
mod containers;
mod kit;
mod large;
mod led;
mod limits;
mod object_lock;
mod objects;
mod policies;
mod policy_walk;
mod refused;
mod rights;
mod signed;
mod single;
mod statistics;
mod sync;
