//! Handshake messages and call frames, for the compatibility tests in [`crate::released`].

use bytes::{Buf, Bytes, BytesMut};
use clock::Rng;
use futures::executor::block_on;
use ids::{ClusterId, NodeId};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

use crate::frame::{ANSWER, BUSY, Frame, FrameQueue, UNKNOWN};
use crate::handshake::{HandshakeError, Refusal, greet, receive_caller, refuse};
use crate::released::Message;
use crate::{CallKind, Channel, Credentials, Greeting, Role, Secret, Socket};

const NODE: NodeId = NodeId(3);
/// Hello, challenge, proof, welcome.
const HANDSHAKE_MESSAGES: usize = 4;

pub(crate) fn messages() -> Vec<Message> {
    use Refusal::{Certificate, Cluster, Full, Node, Proof, Version};
    vec![
        Message::listed("frame", CallKind::ALL, call, |bytes| {
            CallKind::from_number(read(bytes).kind)
        }),
        Message::listed("frame-back", [Back::Answer, Back::Unknown, Back::Busy], back, read_back),
        Message::listed(
            "handshake",
            [Channel::Raft, Channel::Metadata, Channel::Blobs],
            shake_hands,
            accept,
        ),
        Message::listed(
            "refusal",
            [Version, Cluster, Node, Proof, Certificate, Full],
            refusal,
            refused,
        ),
    ]
}

fn call(kind: CallKind) -> Bytes {
    frame(kind as u16, 0)
}

/// What a frame that comes back says.
#[derive(Clone, Copy, Debug)]
enum Back {
    Answer,
    Unknown,
    Busy,
}

fn back(what: Back) -> Bytes {
    let flags = match what {
        Back::Answer => ANSWER,
        Back::Unknown => ANSWER | UNKNOWN,
        Back::Busy => ANSWER | BUSY,
    };
    frame(CallKind::Propose as u16, flags)
}

fn read_back(bytes: &[u8]) -> Option<Back> {
    match read(bytes).flags {
        ANSWER => Some(Back::Answer),
        flags if flags == ANSWER | UNKNOWN => Some(Back::Unknown),
        flags if flags == ANSWER | BUSY => Some(Back::Busy),
        _ => None,
    }
}

fn frame(kind: u16, flags: u16) -> Bytes {
    let mut queue = FrameQueue::default();
    queue.push(&Frame {
        correlation: 0x0102_0304_0506_0708,
        kind,
        flags,
        deadline_ms: 60_000,
        body: Bytes::from_static(b"body"),
    });
    queue.close_small();
    queue.copy_to_bytes(queue.remaining())
}

fn read(bytes: &[u8]) -> Frame {
    Frame::decode(BytesMut::from(&bytes[4..])).unwrap()
}

/// Both sides throw the same, so that a handshake repeats.
struct Sevens;

impl Rng for Sevens {
    fn fill(&self, bytes: &mut [u8]) {
        bytes.fill(7);
    }
}

fn credentials(role: Role) -> Credentials {
    Credentials {
        cluster: ClusterId(9),
        role,
        secret: Secret::new(b"a secret of at least sixteen bytes").unwrap(),
        tls: None,
    }
}

/// All that both sides say.
fn shake_hands(channel: Channel) -> Bytes {
    let role = match channel {
        Channel::Raft => Role::Storage(NodeId(8)),
        Channel::Metadata | Channel::Blobs => Role::Proxy,
    };
    let (me, node) = (credentials(role), credentials(Role::Storage(NODE)));
    let greeting = Greeting {
        me: &me,
        process: 5,
        wanted: NODE,
        channel,
    };
    let ((caller, from_caller), (service, from_service)) = (duplex(4096), duplex(4096));
    let (mut caller, mut service) = (Socket::new(caller), Socket::new(service));
    let (greeted, received, said) = block_on(async {
        tokio::join!(
            greet(&mut caller, &greeting, &Sevens),
            receive_caller(&mut service, &node, NODE, &Sevens, None),
            overhear(from_caller, from_service),
        )
    });
    greeted.unwrap();
    assert_eq!(received.unwrap().1, channel);
    said
}

/// Passes the messages of a handshake on.
async fn overhear(mut speaker: DuplexStream, mut listener: DuplexStream) -> Bytes {
    let mut said = BytesMut::new();
    for _ in 0..HANDSHAKE_MESSAGES {
        let message = next(&mut speaker).await;
        listener.write_all(&message).await.unwrap();
        said.extend_from_slice(&message);
        std::mem::swap(&mut speaker, &mut listener);
    }
    said.freeze()
}

async fn next(from: &mut DuplexStream) -> Vec<u8> {
    let length = from.read_u16_le().await.unwrap();
    let mut message = length.to_le_bytes().to_vec();
    message.resize(2 + usize::from(length), 0);
    from.read_exact(&mut message[2..]).await.unwrap();
    message
}

/// The channel on which a caller comes that says its part of a handshake.
fn accept(said: &[u8]) -> Option<Channel> {
    let (mut record, reader) = duplex(4096);
    let (service, mut caller) = duplex(4096);
    let (mut service, node) = (Socket::new(service), credentials(Role::Storage(NODE)));
    block_on(async {
        record.write_all(said).await.unwrap();
        let mut reader = reader;
        for number in 0..HANDSHAKE_MESSAGES {
            let message = next(&mut reader).await;
            if number % 2 == 0 {
                caller.write_all(&message).await.unwrap();
            }
        }
        let received = receive_caller(&mut service, &node, NODE, &Sevens, None).await;
        received.ok().map(|(_, channel)| channel)
    })
}

fn refusal(why: Refusal) -> Bytes {
    let (service, mut caller) = duplex(64);
    block_on(async {
        let refused = refuse::<()>(&mut Socket::new(service), why).await;
        assert!(matches!(refused, Err(HandshakeError::Refuse(_))));
        next(&mut caller).await.into()
    })
}

/// What a caller takes from it.
fn refused(said: &[u8]) -> Option<Refusal> {
    let me = credentials(Role::Proxy);
    let greeting = Greeting {
        me: &me,
        process: 5,
        wanted: NODE,
        channel: Channel::Raft,
    };
    let (caller, mut service) = duplex(4096);
    block_on(async {
        service.write_all(said).await.unwrap();
        match greet(&mut Socket::new(caller), &greeting, &Sevens).await {
            Err(HandshakeError::Refused(why)) => Some(why),
            _ => None,
        }
    })
}
