//! Images with data, written by QEMU: each is accepted when complete and refused when truncated.

use std::path::Path;
use std::process::Command;

use inspector::{DiskFormat, Inspector, Refusal};
use tempfile::TempDir;

/// No multiple of any cluster or block.
const DISK_BYTES: usize = (5 << 20) + 1536;

/// A folder with the disk `raw`, which has a hole; none without QEMU's tools.
fn folder() -> Option<TempDir> {
    if Command::new("qemu-img").arg("--version").output().is_err() {
        eprintln!("skipped: qemu-img is missing (apt-get install qemu-utils)");
        return None;
    }
    let folder = TempDir::new().expect("a temporary folder can be made");
    let mut disk: Vec<u8> = (0..DISK_BYTES).map(|at| (at * at / 4099) as u8).collect();
    disk[1 << 20..2 << 20].fill(0);
    std::fs::write(folder.path().join("raw"), disk).expect("there is room");
    Some(folder)
}

/// Runs a shell command, and returns the file `image`.
fn image_after(folder: &Path, command: &str) -> Vec<u8> {
    let done = Command::new("sh").args(["-ec", command]).current_dir(folder).output();
    let done = done.expect("there is a shell");
    assert!(
        done.status.success(),
        "{command}: {}",
        String::from_utf8_lossy(&done.stderr)
    );
    std::fs::read(folder.join("image")).expect("it was made")
}

fn judge(declared: DiskFormat, file: &[u8]) -> Result<(), Refusal> {
    let mut inspector = Inspector::for_upload(declared);
    file.chunks(40_009).try_for_each(|piece| inspector.take(piece))?;
    inspector.end().map(drop)
}

/// `slack` is how much may be missing unnoticed, because a whole file may end within its last cluster or block.
fn assert_only_whole(declared: DiskFormat, file: &[u8], slack: usize, what: &str) {
    assert_eq!(judge(declared, file), Ok(()), "{what}");
    let longest = file.len() - slack - 1;
    for length in [600, longest / 7, longest / 2, longest / 10 * 9, longest] {
        let said = judge(declared, &file[..length]).map_err(|refusal| refusal.to_string());
        let is_named = said.as_ref().is_err_and(|said| said.contains("is incomplete"));
        assert!(is_named, "{what}, {length} of {} bytes: {said:?}", file.len());
    }
}

#[test]
fn every_kind_of_image_is_taken_whole_and_refused_in_part() {
    use DiskFormat::{Qcow2, Vdi, Vhd, Vhdx, Vmdk};
    let Some(folder) = folder() else { return };
    for (declared, options, slack) in [
        (Qcow2, "qcow2", 64 << 10),
        (Qcow2, "qcow2 -o compat=0.10", 64 << 10),
        (Qcow2, "qcow2 -o cluster_size=512", 512),
        (Qcow2, "qcow2 -o cluster_size=2M", 2 << 20),
        (Qcow2, "qcow2 -o extended_l2=on", 64 << 10),
        (Qcow2, "qcow2 -o refcount_bits=1", 64 << 10),
        (Qcow2, "qcow2 -o lazy_refcounts=on,preallocation=metadata", 64 << 10),
        (Qcow2, "qcow2 -o preallocation=full", 64 << 10),
        (Qcow2, "qcow2 -c", 2048),
        (Qcow2, "qcow2 -c -o compression_type=zstd,cluster_size=4096", 4096),
        (Vmdk, "vmdk", 64 << 10),
        (Vmdk, "vmdk -o zeroed_grain=on", 64 << 10),
        (Vmdk, "vmdk -o subformat=streamOptimized", 64 << 10),
        (Vhd, "vpc", 1),
        (Vhdx, "vhdx -o block_size=1M", 1 << 20),
        (Vhdx, "vhdx -o subformat=fixed,block_size=1M", 1 << 20),
        (Vdi, "vdi", 1 << 20),
        (Vdi, "vdi -o static=on", 1 << 20),
    ] {
        let file = image_after(
            folder.path(),
            &format!("qemu-img convert -f raw -O {options} raw image"),
        );
        assert_only_whole(declared, &file, slack, options);
    }
}

#[test]
fn so_is_a_qcow2_that_was_in_use() {
    let Some(folder) = folder() else { return };
    for command in [
        "qemu-img convert -f raw -O qcow2 raw image",
        // This moves the L1 table behind the L2 table, which then gets the file's last clusters.
        "qemu-img resize -q image 64G; qemu-io -c 'write 8M 20M' image",
        "qemu-img snapshot -c first image; qemu-io -c 'write 0 1M' image",
        "qemu-io -c 'write -z 2M 1M' -c 'discard 3M 1M' -c 'write 60G 2M' image",
    ] {
        let file = image_after(folder.path(), command);
        assert_only_whole(DiskFormat::Qcow2, &file, 64 << 10, command);
    }
    for command in [
        "qemu-img snapshot -a first image",
        "qemu-img snapshot -d first image",
        "qemu-img resize -q --shrink image 4M",
        "qemu-img bitmap --add image changes",
    ] {
        let file = image_after(folder.path(), command);
        assert_eq!(judge(DiskFormat::Qcow2, &file), Ok(()), "{command}");
    }
}
