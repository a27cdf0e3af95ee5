//! The server side of the NBD protocol.
