//! A client for as much of AMQP 0-9-1 as Halo needs, and its settings.
//!
//! Knows: frames, the login, heartbeats and reconnecting. Must not know: exchanges, queues, or what a message means.
//!
//! A body is JSON with the type `halo.v1`. Nothing is sent again, and only a [`Publisher`] waits for confirms. The client is Halo's
//! own because senders are not trusted: `amqprs` 2.1 parses a message's header tables recursively and buffers bodies of any size.

mod connection;
mod decode;
mod encode;
mod settings;

pub use connection::{Broker, Event, Publisher};
pub use decode::{BODY_BYTES_MAX, Delivery, fuzz as fuzz_frames};
pub use encode::{DURABLE, EXCLUSIVE, Frames};
pub use settings::Settings;

const MESSAGE_TYPE: &str = "halo.v1";
