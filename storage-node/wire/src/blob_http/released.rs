//! The messages of the blob protocol, for the compatibility tests in [`crate::released`].

use blobs::Digest;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::codec::{
    DigestCall, ListAnswer, ListCall, PolicyDigestCall, RemoveCall, StatAnswer, StatCall, decode, encode,
};
use super::fault::Fault;
use crate::released::Message;

pub(crate) fn messages() -> Vec<Message> {
    vec![
        body::<RemoveCall>("blobs-remove"),
        body::<StatCall>("blobs-stat"),
        body::<StatAnswer>("blobs-stat-answer"),
        body::<ListCall>("blobs-list"),
        body::<ListAnswer>("blobs-list-answer"),
        body::<DigestCall>("blobs-digest"),
        body::<PolicyDigestCall>("blobs-policy-digest"),
        body::<Digest>("blobs-digest-answer"),
        Message::listed("blobs-fault", Fault::ALL, code, |code| {
            Fault::from_code(str::from_utf8(code).ok()?)
        }),
    ]
}

/// As it stands in a header.
fn code(fault: Fault) -> Bytes {
    (fault as u8).to_string().into()
}

fn body<T: Serialize + DeserializeOwned + 'static>(name: &'static str) -> Message {
    Message::new::<T, _>(name, encode, |bytes| decode(bytes).ok_or("malformed"))
}
