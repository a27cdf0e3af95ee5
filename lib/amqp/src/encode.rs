//! The AMQP 0-9-1 frames that Halo sends.
//!
//! ```text
//! frame   = kind u8 | channel u16 | length u32 | payload | 0xCE         big-endian
//! method  = class u16 | method u16 | arguments
//! header  = class u16 | 0 u16 | body length u64 | flags u16 | one property for each flag
//! message = method frame | header frame | body frames
//! ```
//! Declarations request no response. If one fails, the broker closes the channel and reports the reason.

use serde::Serialize;

pub(crate) const METHOD: u8 = 1;
pub(crate) const HEADER: u8 = 2;
pub(crate) const BODY: u8 = 3;
const HEARTBEAT: u8 = 8;
pub(crate) const FRAME_END: u8 = 0xCE;

pub(crate) const CONNECTION: u16 = 10;
pub(crate) const CHANNEL: u16 = 20;
const EXCHANGE: u16 = 40;
const QUEUE: u16 = 50;
pub(crate) const BASIC: u16 = 60;
pub(crate) const CONFIRM: u16 = 85;

/// The queue outlives a restart of the broker.
pub const DURABLE: u8 = 1 << 1;
/// The queue ends with its connection.
pub const EXCLUSIVE: u8 = 1 << 2;
const DECLARE_NO_WAIT: u8 = 1 << 4;
const BIND_NO_WAIT: u8 = 1;
const NO_ACK: u8 = 1 << 1;
const MANDATORY: u8 = 1;
const PERSISTENT: u8 = 2;
const HAS_CONTENT_TYPE: u16 = 1 << 15;
pub(crate) const HAS_DELIVERY_MODE: u16 = 1 << 12;
pub(crate) const HAS_TYPE: u16 = 1 << 5;
pub(crate) const HAS_USER: u16 = 1 << 4;

/// Every broker accepts frames of 4,096 bytes.
const CHUNK_BYTES: usize = 4088;
const RESERVED: &[u8] = &[0; 2];
const EMPTY_TABLE: &[u8] = &[0; 4];

/// Commands for the broker, ready to send.
#[derive(Default)]
#[must_use]
pub struct Frames(pub(crate) Vec<u8>);

fn short(text: &str) -> Vec<u8> {
    let length = u8::try_from(text.len()).expect("names are checked to be shorter");
    [&[length], text.as_bytes()].concat()
}

fn long(bytes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(bytes.len()).expect("it fits into a frame");
    [&length.to_be_bytes(), bytes].concat()
}

fn table_field(name: &str, kind: u8, value: &[u8]) -> Vec<u8> {
    [&short(name)[..], &[kind], value].concat()
}

impl Frames {
    pub(crate) fn frame(mut self, kind: u8, channel: u8, payload: &[u8]) -> Self {
        self.0.extend([kind, 0, channel]);
        self.0.extend(long(payload));
        self.0.push(FRAME_END);
        self
    }

    fn method(self, class: u16, method: u16, arguments: &[&[u8]]) -> Self {
        let payload = [&class.to_be_bytes()[..], &method.to_be_bytes(), &arguments.concat()].concat();
        self.frame(METHOD, u8::from(class != CONNECTION), &payload)
    }

    pub(crate) fn greeting() -> Self {
        Self(b"AMQP\x00\x00\x09\x01".to_vec())
    }

    pub(crate) fn heartbeat() -> Self {
        Self::default().frame(HEARTBEAT, 0, &[])
    }

    /// `connection.start-ok`. Without the capabilities, the broker reports neither a wrong password nor a deleted queue.
    pub(crate) fn log_in(user: &str, password: &str) -> Self {
        let capabilities =
            ["authentication_failure_close", "consumer_cancel_notify"].map(|name| table_field(name, b't', &[1]));
        let properties = long(&table_field("capabilities", b'F', &long(&capabilities.concat())));
        let response = long(format!("\0{user}\0{password}").as_bytes());
        Self::default().method(
            CONNECTION,
            11,
            &[&properties, &short("PLAIN"), &response, &short("en_US")],
        )
    }

    /// `connection.tune-ok` for one channel, and `connection.open`.
    pub(crate) fn open(frame_max: u32, heartbeat_seconds: u16, virtual_host: &str) -> Self {
        Self::default()
            .method(
                CONNECTION,
                31,
                &[&[0, 1], &frame_max.to_be_bytes(), &heartbeat_seconds.to_be_bytes()],
            )
            .method(CONNECTION, 40, &[&short(virtual_host), RESERVED])
    }

    pub(crate) fn open_channel() -> Self {
        Self::default().method(CHANNEL, 10, &[&short("")])
    }

    /// Declares a durable exchange.
    pub fn exchange(self, name: &str, kind: &str) -> Self {
        let flags = [DURABLE | DECLARE_NO_WAIT];
        self.method(
            EXCHANGE,
            10,
            &[RESERVED, &short(name), &short(kind), &flags, EMPTY_TABLE],
        )
    }

    /// Declares a queue.
    pub fn queue(self, name: &str, flags: u8, limits: &[(&str, i32)]) -> Self {
        let field = |(name, value): &(&str, i32)| table_field(name, b'I', &value.to_be_bytes());
        let table = long(&limits.iter().flat_map(field).collect::<Vec<_>>());
        self.method(QUEUE, 10, &[RESERVED, &short(name), &[flags | DECLARE_NO_WAIT], &table])
    }

    /// Routes an exchange's messages to a queue.
    pub fn bind(self, queue: &str, exchange: &str, key: &str) -> Self {
        let names = [queue, exchange, key].map(short).concat();
        self.method(QUEUE, 20, &[RESERVED, &names, &[BIND_NO_WAIT], EMPTY_TABLE])
    }

    /// Receives a queue's messages.
    pub fn consume(self, queue: &str) -> Self {
        self.method(
            BASIC,
            20,
            &[RESERVED, &short(queue), &short(""), &[NO_ACK], EMPTY_TABLE],
        )
    }

    /// Sends a message as `user`.
    pub fn publish(exchange: &str, key: &str, user: &str, message: &impl Serialize) -> Self {
        let body = serde_json::to_vec(message).expect("messages have text for keys");
        let properties = [
            &(HAS_TYPE | HAS_USER).to_be_bytes()[..],
            &short(crate::MESSAGE_TYPE),
            &short(user),
        ];
        Self::message(exchange, key, 0, &properties.concat(), &body)
    }

    pub(crate) fn select_confirms() -> Self {
        Self::default().method(CONFIRM, 10, &[&[0]])
    }

    /// The broker stores it on disk, and returns it if no queue takes it.
    pub(crate) fn publish_durably(exchange: &str, key: &str, json: &[u8]) -> Self {
        let properties = [
            &(HAS_CONTENT_TYPE | HAS_DELIVERY_MODE).to_be_bytes()[..],
            &short("application/json"),
            &[PERSISTENT],
        ];
        Self::message(exchange, key, MANDATORY, &properties.concat(), json)
    }

    fn message(exchange: &str, key: &str, flags: u8, properties: &[u8], body: &[u8]) -> Self {
        let header = [
            &BASIC.to_be_bytes(),
            RESERVED,
            &(body.len() as u64).to_be_bytes(),
            properties,
        ];
        let head = Self::default()
            .method(BASIC, 40, &[RESERVED, &short(exchange), &short(key), &[flags]])
            .frame(HEADER, 1, &header.concat());
        body.chunks(CHUNK_BYTES)
            .fold(head, |frames, chunk| frames.frame(BODY, 1, chunk))
    }
}
