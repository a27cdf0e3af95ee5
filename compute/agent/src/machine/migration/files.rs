//! Copies files without their holes. Numbers are big-endian u64.
//!
//! ```text
//! file      0                             it does not exist
//!         | 1, extent..., SIZE, 0
//! extent    OFFSET, LENGTH, bytes
//! ```

use std::io::{self, SeekFrom};
use std::path::{Path, PathBuf};

use rustix::fs::SeekFrom::{Data, Hole};
use rustix::io::Errno;
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt, AsyncWrite, AsyncWriteExt};

use crate::data_folder::{MachineFolder, there};

const BUFFER_BYTES: u64 = 1 << 20;
const QCOW2_HEADER_BYTES: usize = 80;

/// The VM's files that the agents copy, in order. libvirt copies the disks of one that runs.
pub(super) fn of(folder: &MachineFolder, is_live: bool) -> Vec<PathBuf> {
    let disks = [folder.disk(), folder.ephemeral_disk(), folder.swap_disk()]
        .into_iter()
        .filter(|_| !is_live);
    disks
        .chain([folder.config_drive(), folder.nvram(), folder.kernel(), folder.ramdisk()])
        .collect()
}

pub(super) async fn send(path: &Path, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    let file = there(File::open(path).await)?;
    to.write_u64(file.is_some().into()).await?;
    let (Some(mut file), mut end) = (file, 0) else {
        return Ok(());
    };
    loop {
        let start = match rustix::fs::seek(&file, Data(end)) {
            Err(Errno::NXIO) => break,
            start => start?,
        };
        end = rustix::fs::seek(&file, Hole(start))?;
        file.seek(SeekFrom::Start(start)).await?;
        to.write_u64(start).await?;
        to.write_u64(end - start).await?;
        copy(&mut file, to, end - start).await?;
    }
    to.write_u64(file.metadata().await?.len()).await?;
    to.write_u64(0).await
}

/// Returns whether the file exists.
pub(super) async fn receive(path: &Path, from: &mut (impl AsyncRead + Unpin), bytes_max: u64) -> io::Result<bool> {
    if from.read_u64().await? == 0 {
        return Ok(false);
    }
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .await?;
    let mut end = 0;
    loop {
        let (offset, length) = (from.read_u64().await?, from.read_u64().await?);
        end = extent_end(end, offset, length, bytes_max)
            .ok_or_else(|| io::Error::other("the source sent a file that is malformed or too large for the flavor"))?;
        if length == 0 {
            file.set_len(offset).await?;
            return file.sync_all().await.map(|()| true);
        }
        file.seek(SeekFrom::Start(offset)).await?;
        copy(from, &mut file, length).await?;
    }
}

/// Extents ascend, so `bytes_max` also bounds their number.
fn extent_end(previous_end: u64, offset: u64, length: u64, bytes_max: u64) -> Option<u64> {
    offset
        .checked_add(length)
        .filter(|end| offset >= previous_end && *end <= bytes_max)
}

/// Refuses a qcow2 that would make QEMU or `qemu-img` open another of this host's files. A rebase replaces the backing file.
pub(super) async fn check_qcow2(path: &Path, is_rebased: bool) -> anyhow::Result<()> {
    let (file, mut header) = (File::open(path).await?, Vec::new());
    file.take(QCOW2_HEADER_BYTES as u64).read_to_end(&mut header).await?;
    anyhow::ensure!(
        !names_a_file(header, is_rebased),
        "the source sent a qcow2 that names another file"
    );
    Ok(())
}

fn names_a_file(mut header: Vec<u8>, is_rebased: bool) -> bool {
    header.resize(QCOW2_HEADER_BYTES, 0);
    let has_backing_file = header[8..16] != [0; 8];
    // Version 2 has no feature bits.
    let has_data_file = header[4..8] != [0, 0, 0, 2] && header[79] & 4 != 0;
    header.starts_with(b"QFI\xfb") && (has_data_file || (has_backing_file && !is_rebased))
}

async fn copy(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    mut left: u64,
) -> io::Result<()> {
    let mut buffer = vec![0; left.min(BUFFER_BYTES) as usize];
    while left > 0 {
        buffer.truncate(left.min(BUFFER_BYTES) as usize);
        left -= from.read_exact(&mut buffer).await? as u64;
        to.write_all(&buffer).await?;
    }
    // A file reports a failed write only here.
    to.flush().await
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    #[tokio::test]
    async fn sec_1_a_received_qcow2_names_no_other_file() {
        let folder = tempfile::tempdir().unwrap();
        for (name, options, allowed) in [
            ("plain", "compat=1.1", [true, true]),
            ("old", "compat=0.10", [true, true]),
            ("overlay", "backing_file=plain,backing_fmt=qcow2", [false, true]),
            ("external", "data_file=data", [false, false]),
        ] {
            let mut create = std::process::Command::new("qemu-img");
            create.args(["create", "-q", "-f", "qcow2", "-o", options, name, "1M"]);
            assert!(create.current_dir(folder.path()).status().unwrap().success());
            for (is_rebased, allowed) in [false, true].into_iter().zip(allowed) {
                let checked = check_qcow2(&folder.path().join(name), is_rebased).await;
                assert_eq!(checked.is_ok(), allowed, "{name}");
            }
        }
    }

    #[tokio::test]
    async fn a_sparse_file_arrives_whole_or_with_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let (file, mut sent) = (std::fs::File::create(path("a")).unwrap(), Vec::new());
        file.write_all_at(&vec![7; 1_500_000], 3 << 20).unwrap();
        file.write_all_at(b"end", 9 << 20).unwrap();
        file.set_len(12 << 20).unwrap();
        send(&path("a"), &mut sent).await.unwrap();
        assert!(sent.len() < 6 << 20);
        assert!(receive(&path("b"), &mut &sent[..], 12 << 20).await.unwrap());
        assert!(std::fs::read(path("a")).unwrap() == std::fs::read(path("b")).unwrap());
        assert!(
            receive(&path("c"), &mut &sent[..sent.len() - 16], 12 << 20)
                .await
                .is_err()
        );
        assert!(receive(&path("d"), &mut &sent[..], 11 << 20).await.is_err());
    }

    #[test]
    fn sec_1_extents_ascend_within_the_bound() {
        assert_eq!(extent_end(4, 4, 6, 10), Some(10));
        for (offset, length) in [(3, 1), (4, 7), (11, 0), (u64::MAX, 6)] {
            assert_eq!(extent_end(4, offset, length, 10), None);
        }
    }
}
