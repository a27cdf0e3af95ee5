//! Why an image is refused, worded for the user who ran `openstack image create`.

use std::fmt;

use crate::{DiskFormat, Foreign, Qcow2Fault};

/// Why an image is refused, and by its text what to do about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It is of another format than it was declared to be, and would be taken under its own name.
    Declared {
        /// What it was declared to be.
        declared: DiskFormat,
        /// What it is.
        found: DiskFormat,
    },
    /// It is not a disk image at all.
    Foreign(Foreign),
    /// It is of a format that no image may have.
    NotTaken(DiskFormat),
    /// It is of two formats at once, so that what is in it depends on who reads it.
    TwoFormats(DiskFormat, DiskFormat),
    /// It ends before its own header does, or before tables that the header names.
    CutOff {
        /// What it began as.
        format: DiskFormat,
        /// How many bytes came.
        length: u64,
    },
    /// It ends before data that its tables name.
    Incomplete {
        /// What it is.
        format: DiskFormat,
        /// How many bytes came.
        length: u64,
        /// How many it must have.
        least: u64,
    },
    /// It holds only what differs from another disk, which a program on a host would look for.
    Difference(DiskFormat),
    /// Its content, or some of it, lies in other files.
    OtherFiles(DiskFormat),
    /// Its header makes no sense.
    Damaged {
        /// What it began as.
        format: DiskFormat,
        /// What is wrong.
        why: &'static str,
    },
    /// It is qcow2, and nobody could use it as it is.
    Qcow2(Qcow2Fault),
}

/// How the owner of a file gets one that is whole and plain.
pub(crate) const ANEW: &str = "make a new one with `qemu-img convert -O qcow2 FILE NEW`, and upload that";

/// What to do about a file that ends too early.
const AGAIN: &str = "its download or copy was probably interrupted, so get the file again";

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Declared {
                declared,
                found: DiskFormat::Raw,
            } if *declared == DiskFormat::Vhd => f.write_str(
                "this is not vhd: unpack it if it is compressed, or use --disk-format raw if it is a vhd of fixed size, \
                 which is the plain copy of a disk",
            ),
            Self::Declared {
                declared,
                found: DiskFormat::Raw,
            } => write!(
                f,
                "this is not {declared}: unpack it if it is compressed, or use --disk-format raw if it is the plain \
                 copy of a disk"
            ),
            Self::Declared { found: DiskFormat::Qcow2, .. } => f.write_str("this is qcow2: use --disk-format qcow2"),
            Self::Declared { found: DiskFormat::Iso, .. } => f.write_str(
                "this is iso, the image of a CD or DVD: use --disk-format iso to store it. VMs boot from disks only: use \
                 the vendor's cloud image, or, if this one also boots from a USB stick, convert it with `qemu-img \
                 convert -O qcow2 FILE NEW` and upload that with --disk-format qcow2",
            ),
            Self::Declared { found, .. } => write!(
                f,
                "this is {found}: use --disk-format {found} to store it. To boot a VM from it, convert it with `qemu-img \
                 convert -O qcow2 FILE NEW` and upload that with --disk-format qcow2"
            ),
            Self::Foreign(foreign) => foreign.fmt(f),
            Self::NotTaken(DiskFormat::Luks) => {
                f.write_str("this disk is encrypted (luks), and VMs cannot be given the key: upload it decrypted")
            }
            Self::NotTaken(found) => write!(
                f,
                "this is {found}, which is not supported: convert it with `qemu-img convert -O qcow2 FILE NEW`, and \
                 upload that with --disk-format qcow2"
            ),
            Self::TwoFormats(one, other) => write!(
                f,
                "this is {one} and {other} at once, so programs may read it differently: convert it with `qemu-img \
                 convert -f FORMAT -O qcow2 FILE NEW`, where FORMAT is the intended one"
            ),
            Self::CutOff { format, length } => write!(
                f,
                "this {format} is incomplete: it ends after {length} bytes, fewer than its header declares; {AGAIN}"
            ),
            Self::Incomplete { format: DiskFormat::Raw, length, least } => write!(
                f,
                "this raw disk is incomplete: it has {length} bytes, but its partitions or file system need {least}; {AGAIN}. If its \
                 end was left out on purpose, restore it with `truncate -s {least} FILE`"
            ),
            Self::Incomplete { format, length, least } => write!(
                f,
                "this {format} is incomplete: it has {length} bytes, but its tables need at least {least}; {AGAIN}"
            ),
            Self::Difference(format) => write!(
                f,
                "this {format} is a differencing disk that depends on its parent: merge the two on the system that \
                 created them, and upload the result"
            ),
            Self::OtherFiles(format) => write!(
                f,
                "this {format} is not a single-file disk (it refers to other files, or is part of a set): {ANEW}"
            ),
            Self::Damaged { format, why } => write!(f, "this {format} is damaged ({why}): get the file again, or {ANEW}"),
            Self::Qcow2(fault) => fault.fmt(f),
        }
    }
}

impl std::error::Error for Refusal {}
