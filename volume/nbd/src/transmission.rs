//! Reads requests, runs them concurrently and sends their replies.
//!
//! A request holds its memory from before its data is read until its reply is sent. So the server stops reading from a
//! client that does not read (MEM-1).

use bytes::Bytes;
use futures::{TryStreamExt, stream};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use crate::memory::Reservation;
use crate::reply::{Errno, Reply};
use crate::request::{Command, HEADER_BYTES, Request};
use crate::{Device, DeviceError, Error, Memory, Terms, in_time};

const QUEUED_REPLIES_MAX: usize = 256;

struct Received<'a> {
    request: Request,
    /// The data of a write, or why the request is refused.
    data: Result<Bytes, Errno>,
    reservation: Reservation<'a>,
}

pub(crate) async fn run(
    input: impl AsyncRead + Unpin,
    output: impl AsyncWrite + Unpin,
    terms: Terms,
    device: &impl Device,
    memory: &Memory,
) -> Result<(), Error> {
    let (replies, queue) = mpsc::channel(QUEUED_REPLIES_MAX);
    let requests = stream::try_unfold(input, |mut input| async move {
        let received = receive(&mut input, terms, device, memory).await;
        received.map(|received| received.map(|received| (received, input)))
    });
    // The block drops the sender after the last request, which ends `send`.
    let executing = async move {
        let replies = &replies;
        let all = requests.try_for_each_concurrent(None, |received| async move {
            let reply = match received.data {
                Ok(data) => execute(device, received.request, data).await?,
                Err(errno) => Reply::Error(errno),
            };
            let (header, data) = reply.encode(&received.request, terms);
            let queued = replies.send((header, data, received.reservation)).await;
            queued.map_err(|_| Error::Stalled)
        });
        all.await
    };
    futures::future::try_join(executing, send(output, queue)).await?;
    Ok(())
}

/// `None` when the client asks to disconnect.
async fn receive<'a>(
    input: &mut (impl AsyncRead + Unpin),
    terms: Terms,
    device: &impl Device,
    memory: &'a Memory,
) -> Result<Option<Received<'a>>, Error> {
    let mut header = [0; HEADER_BYTES];
    input.read_exact(&mut header).await?;
    let request = Request::parse(&header)?;
    if request.command == Command::Disconnect {
        return Ok(None);
    }
    let checked = request.check(terms);
    if let (Ok(()), Some(access)) = (checked, request.access()) {
        // Here the request holds no memory that other connections need, and none of its timeouts has started.
        let wait = device.throttle(access, request.payload_bytes());
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }
    let reservation = memory.reserve(checked.map_or(0, |()| request.payload_bytes())).await;
    let data = match request.command {
        Command::Write => in_time(read_data(input, request.length, checked.is_ok())).await?,
        _ => Bytes::new(),
    };
    Ok(Some(Received {
        request,
        data: checked.map(|()| data),
        reservation,
    }))
}

async fn read_data(input: &mut (impl AsyncRead + Unpin), length: u32, keep: bool) -> Result<Bytes, Error> {
    let mut rest = input.take(length.into());
    let mut data = Vec::new();
    if keep {
        data.reserve_exact(length as usize);
        while rest.limit() > 0 && rest.read_buf(&mut data).await? > 0 {}
    } else {
        tokio::io::copy(&mut rest, &mut tokio::io::sink()).await?;
    }
    match rest.limit() {
        0 => Ok(data.into()),
        _ => Err(Error::Io(std::io::ErrorKind::UnexpectedEof.into())),
    }
}

async fn execute(device: &impl Device, request: Request, data: Bytes) -> Result<Reply, Error> {
    let Request { offset, length, .. } = request;
    let result = match request.command {
        Command::Read => device.read(offset, length).await.map(Reply::Data),
        Command::Write => device.write(offset, data).await.map(|()| Reply::Done),
        Command::Trim | Command::WriteZeroes => device.zero(offset, length).await.map(|()| Reply::Done),
        Command::BlockStatus => device.extents(offset, length).await.map(Reply::Extents),
        // DUR-1: a flush covers the writes that were answered before it, and those are durable.
        Command::Flush => Ok(Reply::Done),
        Command::Disconnect | Command::Unknown => Ok(Reply::Error(Errno::Invalid)),
    };
    result.or_else(|error| match error {
        DeviceError::Io => Ok(Reply::Error(Errno::Io)),
        DeviceError::Disconnect(reason) => Err(Error::Device(reason)),
    })
}

async fn send(
    mut output: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<(Vec<u8>, Bytes, Reservation<'_>)>,
) -> Result<(), Error> {
    while let Some((header, data, _reservation)) = queue.recv().await {
        in_time(async {
            output.write_all(&header).await?;
            output.write_all(&data).await?;
            if queue.is_empty() {
                output.flush().await?;
            }
            Ok(())
        })
        .await?;
    }
    Ok(())
}
