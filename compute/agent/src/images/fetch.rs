//! Downloads one image from the image service. The bytes are written, hashed and inspected as they arrive.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, chown};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use compute_protocol::{DiskFormat, Image, TICKET_HEADER};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Response, StatusCode};
use inspector::{Inspector, Verdict};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::digest::hasher_of;
use super::{ImageError, Images, Kept, convert, locked};
use crate::compute_client::IDLE_MAX;
use crate::driver::BaseFormat;
use crate::{blocking, free_space};

/// Pieces between the network and the disk.
const PIECES_MAX: usize = 16;

impl Images {
    /// Brings an image here and puts it in its place.
    pub(super) async fn fetch(self: &Arc<Self>, digest: &str, image: &Image) -> Result<Kept, ImageError> {
        let aside = self.folder.images().join(format!("{digest}.part"));
        let verdict = self.download(&aside, digest, image).await;
        let (images, digest) = (Arc::clone(self), digest.to_owned());
        blocking(move || {
            let kept = verdict.and_then(|verdict| images.install(&aside, digest, verdict));
            if kept.is_err() {
                // What is left is also removed when the agent starts.
                let _ = fs::remove_file(&aside);
            }
            kept
        })
        .await
    }

    async fn download(self: &Arc<Self>, aside: &Path, digest: &str, image: &Image) -> Result<Verdict, ImageError> {
        let declared = declared(image.disk_format)?;
        tracing::info!(image = %image.id, bytes = image.size, "fetching an image");
        let headers = [(TICKET_HEADER, image.ticket.as_str())];
        let answer = self.transport.get(&image.url, &headers).await;
        let answer = answer.map_err(|error| ImageError::Unreachable(error.to_string()))?;
        judge(answer.status())?;

        let (pieces, arriving) = mpsc::channel(PIECES_MAX);
        let (images, path, wanted, size) = (Arc::clone(self), aside.to_owned(), digest.to_owned(), image.size);
        let written = tokio::spawn(blocking(move || images.write(&path, &wanted, size, declared, arriving)));
        let carried = carry(answer, pieces).await;
        let written = written
            .await
            .map_err(|_| ImageError::Host("the write was interrupted".into()))?;
        // A body that broke off also looks too short to the writer: the first cause is told.
        carried?;
        let verdict = written?;
        match convert::driver(verdict.found) {
            Some(driver) => self.convert(aside, driver, verdict).await,
            None => Ok(verdict),
        }
    }

    fn write(
        &self,
        aside: &Path,
        digest: &str,
        size: u64,
        declared: inspector::DiskFormat,
        mut arriving: mpsc::Receiver<Bytes>,
    ) -> Result<Verdict, ImageError> {
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(aside)?;
        if !self.take_room(&file, size)? {
            return Err(ImageError::Host("the host's disk is full".into()));
        }
        let (mut hash, mut inspector, mut length) = (hasher_of(digest), Inspector::new(declared), 0_u64);
        while let Some(piece) = arriving.blocking_recv() {
            length += piece.len() as u64;
            if length > size {
                return Err(ImageError::Damaged("it is longer than expected"));
            }
            inspector.take(&piece)?;
            hash.update(&piece);
            file.write_all(&piece)?;
        }
        if length < size {
            return Err(ImageError::Damaged("it is shorter than expected"));
        }
        if hex::encode(hash.finalize_reset()) != digest {
            return Err(ImageError::Damaged("its digest does not match"));
        }
        Ok(inspector.end()?)
    }

    fn install(&self, aside: &Path, digest: String, verdict: Verdict) -> Result<Kept, ImageError> {
        let kept = Kept {
            digest,
            format: found(verdict.found)?,
            virtual_size: verdict.virtual_size,
        };
        self.let_qemu_read(aside)?;
        File::open(aside)?.sync_all()?;
        fs::rename(aside, self.path(&kept))?;
        Ok(kept)
    }

    /// Puts a file of another host's cache into this one. A converted image has no digest that could be checked, so the file
    /// is marked, and new VMs fetch the image again. Blocks.
    pub(crate) fn adopt(&self, file: &Path, name: &str) -> std::io::Result<()> {
        self.let_qemu_read(file)?;
        fs::set_permissions(
            file,
            fs::Permissions::from_mode(fs::metadata(file)?.permissions().mode() | super::UNVERIFIED),
        )?;
        let (cache, target) = (self.folder.images(), self.folder.images().join(name));
        if target.exists() {
            return fs::remove_file(file);
        }
        fs::rename(file, target)?;
        File::open(cache)?.sync_all()
    }

    /// Takes all the room that an image needs before it arrives, so that no other one counts on it, if the disk has so
    /// much; images that nobody uses give way.
    fn take_room(&self, file: &File, size: u64) -> std::io::Result<bool> {
        let _one_at_a_time = locked(&self.taking_room);
        let missing = || free_space::missing(&self.folder.images(), size);
        let wanted = missing()?;
        if wanted > 0 {
            self.give_way(wanted)?;
            if missing()? > 0 {
                return Ok(false);
            }
        }
        match fallocate(file, FallocateFlags::KEEP_SIZE, 0, size.max(1)) {
            // Some file systems cannot: there the check has to do.
            Ok(()) | Err(Errno::OPNOTSUPP) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    /// QEMU's group reads, nobody writes. Where libvirt does not tell the group, everybody on the host reads who knows
    /// the name.
    fn let_qemu_read(&self, path: &Path) -> std::io::Result<()> {
        if let Some(group) = self.readers {
            chown(path, None, Some(group))?;
        }
        let mode = if self.readers.is_some() { 0o440 } else { 0o444 };
        fs::set_permissions(path, fs::Permissions::from_mode(mode))
    }
}

fn judge(status: StatusCode) -> Result<(), ImageError> {
    match status {
        StatusCode::OK => Ok(()),
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(ImageError::Ticket),
        // No content: it was never uploaded.
        StatusCode::NOT_FOUND | StatusCode::GONE | StatusCode::NO_CONTENT => Err(ImageError::Gone),
        status => Err(ImageError::Unreachable(format!("the image service returned {status}"))),
    }
}

/// Carries the body to the writer, which may end it.
async fn carry(answer: Response<Incoming>, pieces: mpsc::Sender<Bytes>) -> Result<(), ImageError> {
    let mut body = answer.into_body();
    loop {
        let frame = timeout(IDLE_MAX, body.frame()).await;
        let frame = frame.map_err(|_| ImageError::Unreachable("the image service stalled".into()))?;
        let Some(frame) = frame else { return Ok(()) };
        let frame = frame.map_err(|error| ImageError::Unreachable(error.to_string()))?;
        if let Ok(piece) = frame.into_data()
            && pieces.send(piece).await.is_err()
        {
            return Ok(());
        }
    }
}

fn declared(format: DiskFormat) -> Result<inspector::DiskFormat, ImageError> {
    match format {
        DiskFormat::Raw => Ok(inspector::DiskFormat::Raw),
        DiskFormat::Qcow2 => Ok(inspector::DiskFormat::Qcow2),
        DiskFormat::Iso => Ok(inspector::DiskFormat::Iso),
        DiskFormat::Vmdk => Ok(inspector::DiskFormat::Vmdk),
        DiskFormat::Vhd => Ok(inspector::DiskFormat::Vhd),
        DiskFormat::Vhdx => Ok(inspector::DiskFormat::Vhdx),
        DiskFormat::Vdi => Ok(inspector::DiskFormat::Vdi),
        DiskFormat::Ami => Ok(inspector::DiskFormat::Ami),
        DiskFormat::Other => Err(ImageError::Refused(
            "the host's agent does not know its disk format".into(),
        )),
    }
}

fn found(format: inspector::DiskFormat) -> Result<BaseFormat, ImageError> {
    match format {
        inspector::DiskFormat::Raw | inspector::DiskFormat::Iso => Ok(BaseFormat::Raw),
        inspector::DiskFormat::Qcow2 => Ok(BaseFormat::Qcow2),
        _ => Err(ImageError::Refused(format!("VMs cannot boot the format {format}"))),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use clock::SystemClock;

    use super::*;
    use crate::compute_client::Transport;
    use crate::data_folder::DataFolder;

    #[test]
    fn the_room_of_an_image_is_taken_before_it_arrives() {
        let place = tempfile::tempdir().expect("a folder");
        let folder = DataFolder::open(place.path()).expect("it can be made");
        let transport = Transport::new(None).expect("it needs no authority");
        let images = Images::open(folder, transport, Arc::new(SystemClock), None, 0).expect("it can be read");
        let file = File::create(place.path().join("image")).expect("it can be made");
        assert!(images.take_room(&file, 1 << 20).expect("the disk can be asked"));
        let about = file.metadata().expect("it is there");
        assert_eq!((about.len(), about.blocks() * 512 >= 1 << 20), (0, true));
        assert!(!images.take_room(&file, 1 << 60).expect("the disk can be asked"));
    }
}
