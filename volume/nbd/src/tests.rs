//! Protocol tests against an in-memory device. They use literal numbers, so that a wrong constant fails a test.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::{Buf, BufMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

use super::*;

const SIZE: u64 = 1 << 30;
const READ: u16 = 0;
const WRITE: u16 = 1;
const DISCONNECT: u16 = 2;
const FLUSH: u16 = 3;
const TRIM: u16 = 4;
const ZERO: u16 = 6;
const STATUS: u16 = 7;
const GREETING_BYTES: usize = 18;

/// Reads as sevens. A write takes a second.
#[derive(Default)]
struct Recorder {
    read_only: bool,
    failure: Option<DeviceError>,
    wait: Duration,
    counted: Mutex<Vec<(Access, u32)>>,
    bytes_read: AtomicUsize,
    changes: Mutex<Vec<(u64, Bytes)>>,
}

impl Device for Recorder {
    fn size(&self) -> u64 {
        SIZE
    }

    fn is_read_only(&self) -> bool {
        self.read_only
    }

    fn throttle(&self, access: Access, bytes: u32) -> Duration {
        self.counted.lock().unwrap().push((access, bytes));
        self.wait
    }

    async fn read(&self, _: u64, length: u32) -> Result<Bytes, DeviceError> {
        self.bytes_read.fetch_add(length as usize, Ordering::Relaxed);
        Ok(vec![7; length as usize].into())
    }

    async fn write(&self, offset: u64, data: Bytes) -> Result<(), DeviceError> {
        tokio::time::sleep(Duration::from_secs(1)).await;
        self.changes.lock().unwrap().push((offset, data));
        self.failure.clone().map_or(Ok(()), Err)
    }

    async fn zero(&self, offset: u64, length: u32) -> Result<(), DeviceError> {
        self.write(offset, vec![0; length as usize].into()).await
    }

    async fn extents(&self, _: u64, length: u32) -> Result<Vec<Extent>, DeviceError> {
        let length = length / 2;
        Ok([false, true].map(|allocated| Extent { length, allocated }).into())
    }
}

fn option(number: u32, data: &[u8]) -> Vec<u8> {
    let length = data.len() as u32;
    [&b"IHAVEOPT"[..], &number.to_be_bytes(), &length.to_be_bytes(), data].concat()
}

/// Its cookie is its command.
fn header(flags: u16, command: u16, offset: u64, length: u32) -> Vec<u8> {
    let mut bytes = vec![0x25, 0x60, 0x95, 0x13];
    bytes.put_u16(flags);
    bytes.put_u16(command);
    bytes.put_u64(command.into());
    bytes.put_u64(offset);
    bytes.put_u32(length);
    bytes
}

fn request(command: u16, offset: u64, length: u32) -> Vec<u8> {
    let data = vec![9; if command == WRITE { length as usize } else { 0 }];
    [header(0, command, offset, length), data].concat()
}

fn simple_reply(command: u16, errno: u8) -> Vec<u8> {
    [
        [0x67, 0x44, 0x66, 0x98, 0, 0, 0, errno],
        u64::from(command).to_be_bytes(),
    ]
    .concat()
}

/// What the server sends after its greeting.
async fn converse(device: &Recorder, messages: &[Vec<u8>]) -> (Result<(), Error>, Vec<u8>) {
    let (input, mut output) = ([vec![0, 0, 0, 3], messages.concat()].concat(), Vec::new());
    let ended = serve(tokio::io::join(&input[..], &mut output), device, &Memory::new(0)).await;
    (ended, output.split_off(GREETING_BYTES))
}

async fn replies(device: &Recorder, requests: &[Vec<u8>]) -> (Result<(), Error>, Vec<u8>) {
    let (ended, mut output) = converse(device, &[option(1, b""), requests.concat(), request(DISCONNECT, 0, 0)]).await;
    assert_eq!(output[..8], SIZE.to_be_bytes());
    (ended, output.split_off(10))
}

fn take_option_reply<'a>(output: &mut &'a [u8]) -> (u32, &'a [u8]) {
    assert_eq!(output.get_u64(), 0x3_e889_0455_65a9);
    let (_option, kind, length) = (output.get_u32(), output.get_u32(), output.get_u32());
    (kind, output.split_off(..length as usize).unwrap())
}

#[tokio::test(start_paused = true)]
async fn dur_1_a_write_is_answered_after_the_device_and_holds_up_no_read() {
    let device = Recorder::default();
    let (ended, output) = replies(&device, &[request(WRITE, SIZE - 4096, 4096), request(READ, 0, 4096)]).await;
    ended.unwrap();
    assert_eq!(
        output,
        [simple_reply(READ, 0), vec![7; 4096], simple_reply(WRITE, 0)].concat()
    );
    assert_eq!(*device.changes.lock().unwrap(), [(SIZE - 4096, vec![9; 4096].into())]);
}

#[tokio::test(start_paused = true)]
async fn bad_requests_get_errors_and_the_connection_goes_on() {
    for (read_only, bad, errno) in [
        (false, request(READ, SIZE, 4096), 22),
        (false, request(READ, u64::MAX - 4095, 8192), 22),
        (false, request(READ, 0, 1 << 29), 22),
        (false, request(READ, 0, 0), 22),
        (false, request(WRITE, 1, 4096), 22),
        (false, request(WRITE, 0, 512), 22),
        (false, request(WRITE, 0, PAYLOAD_BYTES_MAX + 4096), 22),
        (false, request(WRITE, SIZE - 4096, 8192), 28),
        (false, request(ZERO, SIZE, 4096), 28),
        (false, request(TRIM, SIZE, 4096), 22),
        (false, request(STATUS, 0, 4096), 22),
        (false, request(99, 0, 4096), 22),
        (false, header(0x100, TRIM, 0, 4096), 22),
        (true, request(WRITE, 0, 4096), 1),
        (true, request(TRIM, 0, 4096), 1),
        (true, request(ZERO, 0, 4096), 1),
    ] {
        let device = Recorder {
            read_only,
            ..Recorder::default()
        };
        let expected = [simple_reply(bad[7].into(), errno), simple_reply(FLUSH, 0)].concat();
        assert_eq!(replies(&device, &[bad, request(FLUSH, 0, 0)]).await.1, expected);
        assert!(device.changes.lock().unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_of_unknown_outcome_gets_no_reply_and_other_failures_get_their_errno() {
    for (failure, expected) in [
        (DeviceError::Disconnect("unknown outcome".into()), Vec::new()),
        (DeviceError::Io, simple_reply(WRITE, 5)),
    ] {
        let device = Recorder {
            failure: Some(failure),
            ..Recorder::default()
        };
        let (ended, output) = replies(&device, &[request(WRITE, 0, 4096)]).await;
        assert_eq!((ended.is_err(), output), (expected.is_empty(), expected));
    }
}

#[tokio::test(start_paused = true)]
async fn input_without_a_reply_ends_the_connection() {
    for (messages, reason) in [
        (vec![option(99, b""); 1000], "too many options"),
        (vec![b"IHAVEOPT\0\0\0\x07\xff\xff\xff\xff".to_vec()], "too long"),
        (vec![vec![0; 16]], "wrong magic"),
        (vec![option(1, b""), vec![0; 28]], "wrong magic"),
        (vec![option(1, b""), header(0, WRITE, 0, u32::MAX)], "too large"),
        (
            vec![option(1, b""), header(0, WRITE, 0, 8192), vec![1; 4096]],
            "was lost",
        ),
    ] {
        let error = converse(&Recorder::default(), &messages).await.0.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn options_enable_block_status() {
    let select = option(10, b"\0\0\0\0\0\0\0\x01\0\0\0\x0fbase:allocation");
    let refused = [option(5, b""), select.clone(), option(7, b"\xff\xff\xff\xff")];
    let accepted = [option(8, b""), select, option(7, &[0; 6])];
    let requests = [header(8, STATUS, 0, 8192), request(DISCONNECT, 0, 0)];
    let (_, output) = converse(
        &Recorder::default(),
        &[refused.concat(), accepted.concat(), requests.concat()],
    )
    .await;
    let mut output = &output[..];
    for expected in [
        (0x8000_0001, &b""[..]),
        (0x8000_0003, b""),
        (0x8000_0003, b""),
        (1, b""),
        (4, b"\0\0\0\0base:allocation"),
        (1, b""),
        (3, b"\0\0\0\0\0\0\x40\0\0\0\x08\x6d"),
        (3, b"\0\x03\0\0\x10\0\0\0\x10\0\0\x80\0\0"),
        (1, b""),
    ] {
        assert_eq!(take_option_reply(&mut output), expected);
    }
    let one_hole = [0x668e_33ef, 0x1_0005, 0, 7, 12, 0, 4096, 3];
    assert_eq!(output, one_hole.map(u32::to_be_bytes).concat());
}

#[tokio::test(start_paused = true)]
async fn mem_1_clients_that_never_read_are_limited_and_then_disconnected() {
    let (device, memory) = (Recorder::default(), Memory::new(CONNECTION_BYTES * 3 / 2));
    let never_read = async || {
        let (mut client, server) = duplex(64 << 10);
        let input = [vec![0, 0, 0, 3], option(1, b""), request(READ, 0, 1 << 20).repeat(1000)];
        client.write_all(&input.concat()).await.unwrap();
        assert!(matches!(serve(server, &device, &memory).await, Err(Error::Stalled)));
    };
    never_read().await;
    assert_eq!(device.bytes_read.swap(0, Ordering::Relaxed), CONNECTION_BYTES);
    let both = futures::future::join(never_read(), never_read());
    tokio::time::timeout(CLIENT_TIMEOUT / 2, both).await.unwrap_err();
    assert_eq!(device.bytes_read.load(Ordering::Relaxed), CONNECTION_BYTES * 3 / 2);
}

#[tokio::test(start_paused = true)]
async fn a_client_may_be_idle_only_between_requests() {
    let ready = [vec![0, 0, 0, 3], option(1, b"")].concat();
    let writing = [ready.clone(), header(0, WRITE, 0, 4096)].concat();
    for (input, stays) in [(Vec::new(), false), (writing, false), (ready, true)] {
        let (_client, silence) = duplex(1);
        let socket = tokio::io::join(AsyncReadExt::chain(&input[..], silence), tokio::io::sink());
        let (device, memory) = (Recorder::default(), Memory::new(0));
        let served = tokio::time::timeout(CLIENT_TIMEOUT * 100, serve(socket, &device, &memory));
        assert_eq!(served.await.is_err(), stays);
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_a_throttled_request_holds_no_memory_and_does_not_time_out() {
    let device = Recorder {
        wait: CLIENT_TIMEOUT * 2,
        ..Recorder::default()
    };
    let input = [
        vec![0, 0, 0, 3],
        option(1, b""),
        [WRITE, READ, TRIM].map(|command| request(command, 0, 4096)).concat(),
        request(READ, 0, u32::MAX),
        request(FLUSH, 0, 0),
        request(DISCONNECT, 0, 0),
    ];
    let (input, memory) = (input.concat(), Memory::new(0));
    let mut serving = std::pin::pin!(serve(tokio::io::join(&input[..], tokio::io::sink()), &device, &memory));
    tokio::time::timeout(CLIENT_TIMEOUT, &mut serving).await.unwrap_err();
    assert!(device.changes.lock().unwrap().is_empty());
    let all = memory.reserve(CONNECTION_BYTES as u32);
    drop(tokio::time::timeout(CLIENT_TIMEOUT, all).await.unwrap());
    serving.await.unwrap();
    let expected = [(Access::Write, 4096), (Access::Read, 4096), (Access::Write, 0)];
    assert_eq!(*device.counted.lock().unwrap(), expected);
}
