//! Decides what a host accepts of the other agent's messages (SEC-1).

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use compute_protocol::{Image, Machine};
use uuid::Uuid;

use crate::data_folder::MachineFolder;
use crate::disks::Layout;
use crate::images::Kept;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
/// A flavor with 0 GiB takes the size of the image's disk, which the desired state does not have.
const UNSIZED_ROOT_GIB_MAX: u64 = 1024;
/// For the config drive and the UEFI variables.
const SMALL_FILE_BYTES_MAX: u64 = 256 * MIB;
const FOLDER_BYTES_MAX: usize = 4096;

pub(super) fn own_images(wish: &Machine) -> impl Iterator<Item = &Image> {
    std::iter::once(&wish.image)
        .chain(wish.image.kernel.as_deref())
        .chain(wish.image.ramdisk.as_deref())
}

/// Gives each image that is not `verified` a name that only this VM uses. Returns the source's names with the new ones.
///
/// Other images cannot be refused: an unshelved VM is based on a deleted snapshot, which its desired state does not name.
pub(super) fn rename_images(
    layout: &mut Layout,
    verified: &[String],
    vm: Uuid,
    migration: Uuid,
) -> anyhow::Result<Vec<(String, String)>> {
    ensure!(layout.rescue.is_none(), "the source's agent is too new");
    let (root, mut renamed) = (&mut layout.root, Vec::new());
    let names = [&mut root.base, &mut root.cdrom, &mut root.kernel, &mut root.ramdisk];
    for (index, name) in (0_u128..).zip(names.into_iter().flatten()) {
        let kept = Kept::from_file_name(name).context("the source named an invalid image")?;
        if !verified.contains(name) {
            // It has the form of a SHA-256, but nobody can find an image that has it.
            let digest = format!("{}{:032x}", vm.simple(), migration.as_u128() ^ index);
            let own = Kept { digest, ..kept }.file_name();
            renamed.push((std::mem::replace(name, own.clone()), own));
        }
    }
    Ok(renamed)
}

/// Smaller disks pass: a VM of an earlier release may lack some of its flavor's.
pub(super) fn check_sizes(wish: &Machine, layout: &Layout, root_bytes: u64) -> anyhow::Result<()> {
    ensure!(
        root_bytes <= root_bytes_max(wish)
            && layout.ephemeral_gib <= wish.ephemeral_gib
            && layout.swap_mib <= wish.swap_mib,
        "the VM's disks are larger than its flavor's; resize it first"
    );
    Ok(())
}

fn root_bytes_max(wish: &Machine) -> u64 {
    match wish.root_gib {
        _ if wish.boot_volume().is_some() => 0,
        0 => UNSIZED_ROOT_GIB_MAX * GIB,
        gib => gib.saturating_mul(GIB),
    }
}

/// A qcow2 also has tables, and clusters that crashes have leaked.
fn qcow2_bytes_max(wish: &Machine) -> u64 {
    let bytes = root_bytes_max(wish);
    bytes.saturating_add(bytes / 4 + GIB)
}

pub(super) fn image_bytes_max(wish: &Machine) -> u64 {
    own_images(wish)
        .map(|image| image.size)
        .fold(qcow2_bytes_max(wish), u64::max)
}

pub(super) fn file_bytes_max(wish: &Machine, folder: &MachineFolder, file: &Path) -> u64 {
    [
        (folder.disk(), qcow2_bytes_max(wish)),
        (folder.ephemeral_disk(), wish.ephemeral_gib.saturating_mul(GIB)),
        (folder.swap_disk(), wish.swap_mib.saturating_mul(MIB)),
        (folder.kernel(), image_bytes_max(wish)),
        (folder.ramdisk(), image_bytes_max(wish)),
    ]
    .into_iter()
    .find(|(path, _)| path.as_path() == file)
    .map_or(SMALL_FILE_BYTES_MAX, |(_, bytes)| bytes)
}

/// The source puts one of these into every path of the domain's XML.
pub(super) fn check_folders(folders: &[PathBuf]) -> anyhow::Result<()> {
    let is_valid = |text: &str| text.len() <= FOLDER_BYTES_MAX && !text.contains(char::is_control);
    ensure!(
        folders.iter().all(|folder| folder.to_str().is_some_and(is_valid)),
        "the destination named an invalid folder"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use compute_protocol::VolumeState;

    use super::*;
    use crate::wishes;

    #[test]
    fn sec_1_only_verified_images_are_shared() {
        let [own, other] = ["a", "b"].map(|digit| format!("{}.512.qcow2", digit.repeat(64)));
        let mut seen = std::collections::BTreeSet::from([other.clone()]);
        for (vm, migration) in [(1, 16), (2, 16), (1, 32)] {
            let (vm, migration) = (Uuid::from_u128(vm), Uuid::from_u128(migration));
            let mut layout = Layout::default();
            layout.root.base = Some(own.clone());
            layout.root.kernel = Some(other.clone());
            layout.root.ramdisk = Some(other.clone());
            let renamed = rename_images(&mut layout, std::slice::from_ref(&own), vm, migration).unwrap();
            assert!(layout.images().eq([&own, &renamed[0].1, &renamed[1].1]));
            for (from, to) in renamed {
                assert_eq!(from, other);
                assert_eq!(Kept::from_file_name(&to).unwrap().virtual_size, 512);
                assert!(seen.insert(to));
            }
            layout.root.cdrom = Some("../other".into());
            assert!(rename_images(&mut layout, &[], vm, migration).is_err());
        }
    }

    #[test]
    fn sec_1_disks_stay_within_the_flavor() {
        let fits = |wish: &Machine, root_bytes, ephemeral_gib, swap_mib| {
            let layout = Layout {
                ephemeral_gib,
                swap_mib,
                ..Layout::default()
            };
            check_sizes(wish, &layout, root_bytes).is_ok()
        };
        let mut wish = wishes::machine(1);
        (wish.ephemeral_gib, wish.swap_mib) = (2, 3);
        assert!(fits(&wish, GIB, 2, 3) && fits(&wish, GIB, 0, 0));
        assert!(!fits(&wish, GIB + 1, 2, 3) && !fits(&wish, GIB, 3, 3) && !fits(&wish, GIB, 2, 4));
        // An ISO can be larger than the root disk.
        wish.image.size = 9 * GIB;
        assert_eq!(image_bytes_max(&wish), 9 * GIB);
        wish.root_gib = 0;
        assert!(fits(&wish, 40 * GIB, 0, 0) && !fits(&wish, u64::MAX, 0, 0));
        wish.volumes.push(wishes::volume(1, VolumeState::Attached));
        wish.volumes[0].boot = true;
        assert!(fits(&wish, 0, 2, 3) && !fits(&wish, 512, 2, 3));
    }

    #[test]
    fn sec_1_folders_are_bounded() {
        assert!(check_folders(&["/var/lib/my halo".into()]).is_ok());
        assert!(check_folders(&["/a".repeat(FOLDER_BYTES_MAX).into()]).is_err());
        assert!(check_folders(&["/a\0".into()]).is_err());
    }
}
