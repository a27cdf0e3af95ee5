//! Writes the disk in an image to an empty base disk. Raw data is copied. Other formats are parsed only by a confined
//! `qemu-img`, which has two NBD connections and nothing else:
//!
//! ```text
//! image, read-only --socket, descriptor 0--> qemu-img convert --socket, descriptor 1--> base disk
//! ```

use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::OnceLock;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use glance::Images;
use nbd::{Device, DeviceError, Extent, Memory};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use volume_disk::{BLOCK_BYTES, Disk};

use super::source::Source;
use super::{CopyError, GIB, ImageCopier, PIECE_BYTES, PIECES_MAX, sandbox};

const CPU_SECONDS_PER_GIB: u64 = 60;
const SECONDS_PER_GIB: u64 = 600;
const MESSAGE_BYTES_MAX: u64 = 512;
const SECTOR_BYTES: u64 = 512;

impl ImageCopier {
    pub(super) async fn convert(&self, source: Source, disk: &Disk) -> Result<(), CopyError> {
        let input = Export::new(Content::Image(&self.images, source));
        let Some(driver) = source.driver else {
            return copy(&input, disk).await;
        };
        let (image, output) = (source.image, Export::new(Content::Disk(disk)));
        let (child, sockets) = start(source, driver).await.map_err(|error| {
            tracing::error!(%error, "cannot start qemu-img to convert an image");
            CopyError::Failed(format!(
                "The volume server cannot convert image {image}: {error}. Use a raw image, or tell the operator."
            ))
        })?;
        let run = async { tokio::join!(finish(child), input.serve(sockets.0), output.serve(sockets.1)).0 };
        let time_max = Duration::from_secs(source.disk_bytes / GIB * SECONDS_PER_GIB);
        let finished = tokio::time::timeout(time_max, run).await;
        if let Some(error) = input.failure.get().or(output.failure.get()) {
            return Err(error.clone());
        }
        finished.unwrap_or_else(|late| Err(late.into())).map_err(|error| {
            CopyError::Failed(format!(
                "Image {image} cannot be converted; check its file with `qemu-img check` ({error})."
            ))
        })
    }
}

async fn copy(input: &Export<'_>, disk: &Disk) -> Result<(), CopyError> {
    let pieces = stream::iter(0..input.size().div_ceil(PIECE_BYTES)).map(|piece| async move {
        let offset = piece * PIECE_BYTES;
        let data = input
            .content
            .read(offset, PIECE_BYTES.min(input.size() - offset))
            .await?;
        disk.write(offset, data).await.map_err(CopyError::from)
    });
    pieces.buffer_unordered(PIECES_MAX).try_collect().await
}

pub(super) fn qemu_img() -> io::Result<PathBuf> {
    let places = ["/usr/local/bin/qemu-img", "/usr/bin/qemu-img"].map(PathBuf::from);
    let found = places.into_iter().find(|path| path.exists());
    found.ok_or_else(|| io::Error::other("qemu-img is not installed (package qemu-utils)"))
}

async fn start(source: Source, driver: &'static str) -> io::Result<(Child, (UnixStream, UnixStream))> {
    let ((input, stdin), (output, stdout)) = (UnixStream::pair()?, UnixStream::pair()?);
    let (stdin, stdout) = (OwnedFd::from(stdin.into_std()?), OwnedFd::from(stdout.into_std()?));
    // The export is padded to whole blocks. The raw layer hides that, because vhd and vmdk have footers.
    let from = format!(
        "driver={driver},file.driver=raw,file.size={},file.file.driver=nbd,file.file.server.type=fd,file.file.server.str=0",
        source.file_bytes.next_multiple_of(SECTOR_BYTES)
    );
    let child = tokio::task::spawn_blocking(move || {
        let mut command = Command::new(qemu_img()?);
        command
            .args(["convert", "-q", "-n", "-W", "-S", "1M", "--target-is-zero"])
            .args([
                "--image-opts",
                "--target-image-opts",
                &from,
                "driver=nbd,server.type=fd,server.str=1",
            ])
            .stdin(stdin)
            .stdout(stdout)
            .stderr(Stdio::piped());
        sandbox::spawn(command, source.disk_bytes / GIB * CPU_SECONDS_PER_GIB)
    });
    Ok((child.await??, (input, output)))
}

async fn finish(mut child: Child) -> io::Result<()> {
    let mut message = Vec::new();
    if let Some(errors) = child.stderr.take() {
        errors.take(MESSAGE_BYTES_MAX).read_to_end(&mut message).await?;
    }
    let status = child.wait().await?;
    if status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&message);
    let line = message.split(char::is_control).next().unwrap_or_default();
    Err(io::Error::other(format!("{status}; {line}")))
}

enum Content<'a> {
    Image(&'a Images, Source),
    Disk(&'a Disk),
}

impl Content<'_> {
    async fn read(&self, offset: u64, length: u64) -> Result<Bytes, CopyError> {
        let (images, source) = match self {
            Self::Disk(disk) => return Ok(disk.read(offset, length).await?),
            Self::Image(images, source) => (images, source),
        };
        let mut data = BytesMut::with_capacity(length as usize);
        let mut pieces = images.read_data(source.image, offset..offset + length).await?;
        while let Some(piece) = pieces.try_next().await? {
            data.extend_from_slice(&piece);
        }
        data.resize(length as usize, 0);
        Ok(data.freeze())
    }
}

/// One side of a conversion.
struct Export<'a> {
    content: Content<'a>,
    /// The cluster's first error, which must not be blamed on the image.
    failure: OnceLock<CopyError>,
}

impl<'a> Export<'a> {
    fn new(content: Content<'a>) -> Self {
        Self {
            content,
            failure: OnceLock::new(),
        }
    }

    async fn serve(&self, socket: UnixStream) {
        // A request without a reply makes qemu-img fail, so its exit status covers these errors.
        if let Err(error) = nbd::serve(socket, self, &Memory::new(nbd::CONNECTION_BYTES)).await {
            tracing::debug!(%error, "the connection to qemu-img ended");
        }
    }

    fn fail(&self, error: impl Into<CopyError>) -> DeviceError {
        self.failure.get_or_init(|| error.into());
        DeviceError::Io
    }

    fn disk(&self) -> Result<&Disk, DeviceError> {
        match self.content {
            Content::Image(..) => Err(DeviceError::Io),
            Content::Disk(disk) => Ok(disk),
        }
    }
}

impl Device for Export<'_> {
    fn size(&self) -> u64 {
        match self.content {
            Content::Image(_, source) => source.file_bytes.next_multiple_of(BLOCK_BYTES),
            Content::Disk(disk) => disk.size(),
        }
    }

    fn is_read_only(&self) -> bool {
        self.disk().is_err()
    }

    async fn read(&self, offset: u64, length: u32) -> Result<Bytes, DeviceError> {
        let data = self.content.read(offset, length.into()).await;
        data.map_err(|error| self.fail(error))
    }

    async fn write(&self, offset: u64, data: Bytes) -> Result<(), DeviceError> {
        self.disk()?.write(offset, data).await.map_err(|error| self.fail(error))
    }

    async fn zero(&self, offset: u64, length: u32) -> Result<(), DeviceError> {
        let zeroed = self.disk()?.zero(offset, length.into()).await;
        zeroed.map_err(|error| self.fail(error))
    }

    async fn extents(&self, _: u64, length: u32) -> Result<Vec<Extent>, DeviceError> {
        Ok(vec![Extent {
            length,
            allocated: true,
        }])
    }
}
