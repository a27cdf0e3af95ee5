//! Tests of messages that are split at arbitrary points, and of a peer that stops in the middle of a message.

use std::io;

use blobs::FaultyDevice;
use http::Method;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;
use crate::blob_http::codec::BODY_BYTES_MAX;
use crate::blob_http::connection::Connection;
use crate::blob_http::pool::SWEEP_EVERY;
use crate::{Door, Handshakes, accepted};

/// A connection on which `bytes` come, at most `at_once` at a time, and then its end.
fn hearing(bytes: Vec<u8>, at_once: usize) -> Connection {
    let (here, mut there) = tokio::io::duplex(at_once);
    tokio::spawn(async move { there.write_all(&bytes).await });
    Connection::new(Socket::new(here))
}

/// Path and body of each request, and why there are no more.
async fn requests(mut connection: Connection) -> (Vec<(String, Bytes)>, io::ErrorKind) {
    let mut found = Vec::new();
    let mut next = async || {
        let path = connection.read_request().await?.uri().to_string();
        let length = connection.unread().filter(|length| *length <= 1 << 20);
        let body = connection.read_exact(length.ok_or(io::ErrorKind::InvalidData)?).await?;
        io::Result::Ok((path, body))
    };
    loop {
        match next().await {
            Ok(request) => found.push(request),
            Err(error) => return (found, error.kind()),
        }
    }
}

fn run<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    runtime.unwrap().block_on(work)
}

/// The bytes of a PUT of the blob.
fn put_of(blob: &Blob) -> Vec<u8> {
    let head = Head {
        header: blob.header,
        first_frame: 0,
        frame_crcs: blob.frame_crcs.clone(),
    };
    let body = [head.encode(), blob.payload.to_bytes()].concat();
    let (key, length) = (key_text(&blob.key), body.len());
    let head = format!("PUT /v1/devices/{DEVICE}/blobs/{key} HTTP/1.1\r\ncontent-length: {length}\r\n\r\n");
    [head.as_bytes(), &body].concat()
}

async fn status(connection: &mut Connection) -> u16 {
    let answer = connection.read_answer(&Method::PUT).await.unwrap();
    answer.status().as_u16()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn requests_behind_each_other_survive_any_cut(
        lengths in prop::collection::vec(prop_oneof![0_usize..3, 0_usize..40_000], 0..5),
        at_once in prop_oneof![1_usize..20, 1_usize..100_000],
    ) {
        // A body that looks like requests is a body.
        let body = |len: usize| b"GET / HTTP/1.1\r\n\r\n".iter().copied().cycle().take(len).collect::<Bytes>();
        let sent: Vec<_> = lengths.iter().map(|len| (format!("/{len}"), body(*len))).collect();
        let bytes = sent.iter().flat_map(|(path, body)| {
            let head = format!("PUT {path} HTTP/1.1\r\nContent-Length: {}\r\n\r\n", body.len());
            [head.as_bytes(), body].concat()
        });
        let heard = run(async { requests(hearing(bytes.collect(), at_once)).await });
        prop_assert_eq!(heard, (sent, io::ErrorKind::UnexpectedEof));
    }

    #[test]
    fn a_damaged_request_is_read_or_refused(changes in prop::collection::vec((0_usize..200, any::<u8>()), 1..4)) {
        let mut bytes = put_of(&blob(0, 100));
        changes.into_iter().for_each(|(at, byte)| bytes[at] = byte);
        let (_, end) = run(async { requests(hearing(bytes, 50)).await });
        prop_assert!(matches!(end, io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData), "{end}");
    }
}

#[tokio::test]
async fn mem_1_a_head_without_an_end_and_a_length_that_is_in_doubt_end_the_connection() {
    for headers in [
        format!("a: {}", "b".repeat(20_000)),
        "a: b\r\n".repeat(100) + "c: d",
        "content-length: 1\r\ncontent-length: 2".to_owned(),
        "content-length: +1".to_owned(),
        "content-length: 99999999999999999999999".to_owned(),
        "content-length: 1\r\ntransfer-encoding: chunked".to_owned(),
    ] {
        let request = format!("PUT / HTTP/1.1\r\n{headers}\r\n\r\nab");
        let heard = requests(hearing(request.into_bytes(), 1000)).await;
        assert_eq!(heard, (Vec::new(), io::ErrorKind::InvalidData), "{headers:.60}");
    }
}

#[tokio::test]
async fn a_connection_goes_on_behind_a_body_that_was_refused() {
    let Pair { server, device, .. } = pair().await;
    let mut lying = blob(0, BLOB_BYTES_MAX);
    lying.header.len -= 1;
    let mut socket = raw(&server).await;
    for blob in [lying, blob(1, 10)] {
        socket.write_all(&put_of(&blob)).await.unwrap();
    }
    let mut connection = Connection::new(socket);
    assert_eq!(status(&mut connection).await, 400);
    assert_eq!(status(&mut connection).await, 204);
    assert_eq!(device.usage().blobs, 1);
}

#[tokio::test]
async fn dur_1_a_body_that_ends_early_is_not_stored() {
    let Pair { server, device, .. } = pair().await;
    let whole = put_of(&blob(0, 1 << 20));
    for len in [150, 220, whole.len() - 1] {
        let mut socket = raw(&server).await;
        socket.write_all(&whole[..len]).await.unwrap();
        socket.shutdown().await.unwrap();
        assert_eq!(status(&mut Connection::new(socket)).await, 400);
    }
    assert_eq!(device.usage().blobs, 0);
}

#[tokio::test]
async fn mem_1_a_disk_that_hangs_keeps_no_memory_of_a_peer_that_has_gone() {
    let memory = || Arc::new(MemoryDevice::new(CLUSTER, 1 << 30)) as Arc<dyn BlobStore>;
    let hanging = FaultyDevice::new(memory());
    hanging.delay(Some(Duration::from_secs(3600)));
    let devices = DeviceSet::new([(DEVICE, Arc::new(hanging) as _), (DeviceId(5), memory())]);
    let bound = bind("127.0.0.1:0".parse().unwrap()).await;
    let server = bound.serve(devices, Admission::within(0));
    let blob = blob(0, BLOB_BYTES_MAX);
    let mut gone = raw(&server).await;
    gone.write_all(&put_of(&blob)).await.unwrap();
    gone.shutdown().await.unwrap();
    let (mut answer, at_most) = (Vec::new(), Duration::from_secs(30));
    let ended = tokio::time::timeout(at_most, gone.read_to_end(&mut answer)).await;
    assert_eq!(ended.unwrap().unwrap(), 0, "the node has given the request up");
    client(SECRET, &server).put(NODE, DeviceId(5), &blob).await.unwrap();
}

/// A node that says `answer` as soon as it has the head of a request; then its task ends with the connection.
async fn hasty_node(answer: String) -> (BlobClient, JoinHandle<Socket>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = NodeAddress {
        wire: String::new(),
        blobs: listener.local_addr().unwrap().to_string(),
    };
    let node = tokio::spawn(async move {
        let door = Door {
            me: &credentials(SECRET),
            node: NODE,
            rng: &SystemRng,
            handshakes: &Handshakes::default(),
            full: false,
        };
        let (mut socket, ..) = accepted(listener.accept().await.unwrap().0, &door).await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(socket.read_u8().await.unwrap());
        }
        socket.write_all(answer.as_bytes()).await.unwrap();
        socket
    });
    let book = AddressBook::new([(NODE, address)]);
    (BlobClient::new(credentials(SECRET), book, Arc::new(SystemRng)), node)
}

/// The same, which closes the connection at once.
async fn curt_node(answer: String) -> BlobClient {
    hasty_node(answer).await.0
}

#[tokio::test]
async fn a_kept_connection_that_a_node_has_closed_goes_though_only_others_are_asked() {
    let (client, node) = hasty_node("HTTP/1.1 404 Not Found\r\nx-halo-fault: 1\r\n\r\n".to_owned()).await;
    let key = blob(0, 1).key;
    assert_eq!(client.stat(NODE, DEVICE, key).await, Ok(None));
    let mut socket = node.await.unwrap();
    socket.shutdown().await.unwrap();
    tokio::time::pause();
    for _ in 0..1000 {
        let mut byte = [0];
        if let Ok(read) = tokio::time::timeout(SWEEP_EVERY, socket.read(&mut byte)).await {
            return assert_eq!(read.unwrap(), 0);
        }
        client.stat(NodeId(9), DEVICE, key).await.unwrap_err();
    }
    panic!("the connection was kept");
}

#[tokio::test]
async fn a_node_of_release_0_1_that_closes_behind_its_refusal_is_understood() {
    let client = curt_node("HTTP/1.1 503 Service Unavailable\r\nx-halo-fault: 12\r\n\r\n".to_owned()).await;
    let mut blob = blob(0, BLOB_BYTES_MAX);
    // More than the buffers of any socket take, so that sending fails.
    blob.payload = std::iter::repeat_n(blob.payload.to_bytes(), 32).collect();
    assert_eq!(fault(client.put(NODE, DEVICE, &blob).await), Fault::Busy);
}

#[tokio::test]
async fn mem_1_an_answer_that_is_too_long_or_breaks_off_is_none() {
    for (length, why) in [(BODY_BYTES_MAX + 1, "too long"), (100, "was interrupted")] {
        let client = curt_node(format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\nab")).await;
        let read = client.read(NODE, DEVICE, blob(0, 1).key, 0..1, Purpose::Serve).await;
        assert!(
            matches!(&read, Err(BlobClientError::Broken(told)) if told.contains(why)),
            "{read:?}"
        );
    }
}

/// With 32 idle connections from each of 33 nodes, the next one waited a minute for its place.
#[tokio::test]
async fn idle_connections_make_room_for_a_new_one() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).unwrap();
    let (pair, stored) = (pair().await, blob(0, 10));
    let mut idle = Vec::new();
    for _ in 0..crate::blob_http::server::CONNECTIONS_MAX + 3 {
        let mut socket = raw(&pair.server).await;
        socket.write_all(&put_of(&stored)).await.unwrap();
        let mut connection = Connection::new(socket);
        let answered = tokio::time::timeout(Duration::from_secs(30), status(&mut connection)).await;
        assert!(answered.is_ok_and(|status| status < 300), "connection {}", idle.len());
        idle.push(connection);
    }
    assert!(
        idle[0].read_answer(&Method::PUT).await.is_err(),
        "the oldest was closed"
    );
    assert!(idle[3].is_idle());
}
