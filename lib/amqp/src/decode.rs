//! Decodes the broker's frames; [`crate::encode`] documents their format.
//!
//! A host controls the properties and size of its replies, and the process that reads them also stores objects. So nested header
//! tables are skipped without being parsed, and an oversized body is never held in memory.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt};

use crate::encode::{
    BASIC, BODY, CHANNEL, CONFIRM, CONNECTION, FRAME_END, HAS_DELIVERY_MODE, HAS_TYPE, HAS_USER, HEADER, METHOD,
};

/// A longer message is skipped.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// RabbitMQ's default.
const FRAME_BYTES_MAX: u32 = 128 * 1024;
const HAS_HEADERS: u16 = 1 << 13;
const HAS_PRIORITY: u16 = 1 << 11;
const HAS_TIMESTAMP: u16 = 1 << 6;

/// A received message.
#[derive(Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The sender. The broker refuses a message that names another user than that of its connection.
    pub user: String,
    /// JSON.
    pub body: Vec<u8>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Received {
    Start,
    Tune { frame_max: u32 },
    Open,
    ChannelOpen,
    Ready,
    Confirmed,
    Delivery(Delivery),
    Nothing,
}

#[derive(Default)]
pub(crate) struct Decoder {
    /// The message whose body is arriving, and that body's length.
    partial: Option<(Delivery, usize)>,
}

impl Decoder {
    /// Reads one frame.
    pub(crate) async fn read(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Received> {
        let invalid = || io::Error::other("the peer does not speak AMQP 0-9-1; check the URL's scheme and port");
        let (kind, _channel, length) = (
            stream.read_u8().await?,
            stream.read_u16().await?,
            stream.read_u32().await?,
        );
        if length > FRAME_BYTES_MAX {
            return Err(invalid());
        }
        let mut payload = vec![0; length as usize];
        stream.read_exact(&mut payload).await?;
        if stream.read_u8().await? != FRAME_END {
            return Err(invalid());
        }
        match (kind, &mut self.partial) {
            (METHOD, _) => return method(Fields(&payload)).ok_or_else(invalid)?,
            (HEADER, partial) => *partial = header(Fields(&payload)),
            (BODY, Some((delivery, _))) => delivery.body.extend(payload),
            _ => {}
        }
        let complete = self
            .partial
            .take_if(|(delivery, length)| delivery.body.len() >= *length);
        Ok(complete.map_or(Received::Nothing, |(delivery, _)| Received::Delivery(delivery)))
    }
}

fn method(mut fields: Fields<'_>) -> Option<io::Result<Received>> {
    Some(Ok(match (fields.u16()?, fields.u16()?) {
        (CONNECTION, 10) => Received::Start,
        (CONNECTION, 30) => {
            let (_channels, offered) = (fields.u16()?, u32::from_be_bytes(fields.array()?));
            let frame_max = if offered == 0 {
                FRAME_BYTES_MAX
            } else {
                offered.min(FRAME_BYTES_MAX)
            };
            Received::Tune { frame_max }
        }
        (CONNECTION, 41) => Received::Open,
        (CHANNEL, 11) => Received::ChannelOpen,
        (BASIC, 21) | (CONFIRM, 11) => Received::Ready,
        (BASIC, 80) => Received::Confirmed,
        (BASIC, 120) => return Some(Err(io::Error::other("the broker could not store the message"))),
        (BASIC, 50) => {
            return Some(Err(io::Error::other(
                "no queue is bound to the exchange and routing key",
            )));
        }
        (CONNECTION, 50) | (CHANNEL, 40) => {
            let (code, reason) = (fields.u16()?, String::from_utf8_lossy(fields.short()?));
            return Some(Err(io::Error::other(format!(
                "{code} {}",
                reason.replace(char::is_control, " ")
            ))));
        }
        (BASIC, 30) => return Some(Err(io::Error::other("the queue was deleted"))),
        _ => Received::Nothing,
    }))
}

/// None for a message to skip.
fn header(mut fields: Fields<'_>) -> Option<(Delivery, usize)> {
    fields.take(4)?;
    let length = usize::try_from(u64::from_be_bytes(fields.array()?)).ok()?;
    let flags = fields.u16()?;
    // The lowest bit would announce more flags, and move all properties.
    if length > BODY_BYTES_MAX || flags & (HAS_TYPE | HAS_USER | 1) != HAS_TYPE | HAS_USER {
        return None;
    }
    for flag in (0..16)
        .rev()
        .map(|bit| flags & (1 << bit))
        .filter(|flag| *flag > HAS_TYPE)
    {
        match flag {
            HAS_HEADERS => fields.long()?,
            HAS_DELIVERY_MODE | HAS_PRIORITY => fields.take(1)?,
            HAS_TIMESTAMP => fields.take(8)?,
            _ => fields.short()?,
        };
    }
    let (kind, user) = (fields.short()?, String::from_utf8(fields.short()?.to_vec()).ok()?);
    (kind == crate::MESSAGE_TYPE.as_bytes()).then_some((Delivery { user, body: Vec::new() }, length))
}

struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    fn short(&mut self) -> Option<&'a [u8]> {
        let [length] = self.array()?;
        self.take(length.into())
    }

    fn long(&mut self) -> Option<&'a [u8]> {
        let length = u32::from_be_bytes(self.array()?);
        self.take(length as usize)
    }
}

/// For the fuzzer: a broker's frames, up to the first error.
pub async fn fuzz(mut bytes: &[u8]) -> String {
    let (mut decoder, mut kinds) = (Decoder::default(), std::collections::BTreeSet::new());
    while let Ok(received) = decoder.read(&mut bytes).await {
        kinds.insert(format!("{received:?}").chars().take(4).collect::<String>());
    }
    format!("{kinds:?} {}", bytes.is_empty())
}

#[cfg(test)]
mod tests {
    use proptest::test_runner::{Config, RngSeed};

    use super::*;
    use crate::Frames;

    async fn deliveries(mut bytes: &[u8]) -> io::Result<Vec<Delivery>> {
        let (mut decoder, mut all) = (Decoder::default(), Vec::new());
        while !bytes.is_empty() {
            if let Received::Delivery(delivery) = decoder.read(&mut bytes).await? {
                all.push(delivery);
            }
        }
        Ok(all)
    }

    #[tokio::test]
    async fn an_oversized_body_is_skipped_and_the_next_one_read() {
        let message = |bytes: usize| Frames::publish("", "", "u", &"x".repeat(bytes - 2)).0;
        let read = deliveries(&[BODY_BYTES_MAX + 1, BODY_BYTES_MAX, 2].map(message).concat()).await;
        let lengths: Vec<_> = read.unwrap().iter().map(|delivery| delivery.body.len()).collect();
        assert_eq!(lengths, [BODY_BYTES_MAX, 2]);
        let oversized = Frames::default().frame(BODY, 1, &vec![0; FRAME_BYTES_MAX as usize + 1]);
        assert!(deliveries(&oversized.0).await.is_err());
    }

    #[test]
    fn no_other_property_passes_for_the_user() {
        let user = |flags: u16, properties: &[u8]| {
            let payload = [&[0; 12][..], &flags.to_be_bytes(), properties].concat();
            header(Fields(&payload)).map(|(delivery, _)| delivery.user)
        };
        let all = b"\x01a\x01b\0\0\0\x03???\x02\x09\x01c\x01d\x01e\x01f12345678\x07halo.v1\x02me\x01g\x01h";
        assert_eq!(user(0xFFFC, all).unwrap(), "me");
        assert_eq!(user(HAS_TYPE | (1 << 3), b"\x07halo.v1\x02me"), None);
        assert_eq!(user(HAS_TYPE | HAS_USER, b"\x07halo.v2\x02me"), None);
    }

    proptest::proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::with_cases(2000) })]
        #[test]
        fn no_input_panics(rest: Vec<u8>, damage: [(usize, u8); 3]) {
            let mut bytes = Frames::publish("halo.fanout", "", "user", &"refresh").0.repeat(2);
            let length = bytes.len();
            damage.into_iter().for_each(|(at, byte)| bytes[at % length] = byte);
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let _any = runtime.block_on(deliveries(&bytes));
            header(Fields(&[&[0; 12][..], &rest].concat()));
            method(Fields(&[&[0, 10, 0, 50][..], &rest].concat()));
        }
    }
}
