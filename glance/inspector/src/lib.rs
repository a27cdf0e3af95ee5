//! Validates disk images as they stream by.
//!
//! Knows: the headers of disk formats, and what a program on a host would do with them. Must not know: where the bytes come from,
//! image records, VMs, or anything else in Halo. The caller passes in the stream's bytes as they arrive. The inspector reads
//! nothing twice, never blocks, and keeps at most 384 KiB.
//!
//! ```
//! use inspector::{DiskFormat, Inspector};
//!
//! let mut inspector = Inspector::new(DiskFormat::Raw);
//! inspector.take(b"any number of pieces, ")?;
//! inspector.take(b"cut anywhere")?;
//! let verdict = inspector.end()?;
//! assert_eq!((verdict.found, verdict.virtual_size), (DiskFormat::Raw, 34));
//!
//! let mut inspector = Inspector::new(DiskFormat::Qcow2);
//! inspector.take(b"<html>404 not found")?;
//! let refusal = inspector.end().unwrap_err();
//! assert!(refusal.to_string().starts_with("this is an HTML page, not a disk image"));
//! # Ok::<(), inspector::Refusal>(())
//! ```
//!
//! # How validation works
//!
//! ```text
//!              +-> qcow2: magic number, then the ranges it requests, in file order --+
//! take(bytes) -+-> vmdk:  magic number ----------------------------------------------+-> combine -> refuse or continue
//!              +-> ...                                                               |
//!              +-> iso:   magic number, at 32 KiB -----------------------------------+
//! ```
//!
//! The stream is split wherever a reader's requested range is complete, so the verdict depends only on the bytes, never on how
//! they were chunked. An invalid image is refused at the first byte that proves it invalid: usually within the first KiB, within
//! 33 KiB if the content has no magic number, and always within the first MiB. Only a truncated body is detected at its end.
//!
//! **Refused regardless of the declared format**, because a program on a host would open another file or misread this one: a file
//! that matches two formats; qed; a qcow2 with a [`Qcow2Fault`]; a vmdk that is not one self-contained file, or whose footer
//! contradicts its header; and every differencing disk. **Refused because it does not match the declared format**, unless the
//! inspector is [`Inspector::lenient`]: all other content in the wrong format, a [`Foreign`] file, and a file that is shorter
//! than its tables require (`length/`). `aki`, `ari` and `ami` have no format to validate against. An empty body is accepted for
//! any declared format, because images of VMs that boot from volumes are created that way.
//!
//! # Adding a format
//!
//! Add a module with a `Reader` (see `reader.rs`), or with a `Header` if the header is enough (see `headed.rs`), and one line in
//! `readers()` of `inspector.rs`. If the format's tables determine the file's length, also add a `Layout` in `length/`.
//!
//! # Differences from `format_inspector` of `oslo.utils`
//!
//! Glance and Nova use that library. `tests/oslo.rs` compares the verdicts on images from `qemu-img` and on 10,000 mutations of
//! their first bytes; `tests/differences.txt` lists every difference with its reason. In addition, that library accepts a qcow2
//! or a compressed file that is declared raw, which then fails when a VM starts. It also treats partition tables as a format, and
//! refuses unusual ones.

mod fields;
mod foreign;
mod format;
mod headed;
mod inspector;
mod length;
mod marked;
mod qcow2;
mod reader;
mod refusal;
#[cfg(test)]
mod sample;
mod tail;
mod vdi;
mod vhd;
mod vhdx;
mod vmdk;

pub use foreign::Foreign;
pub use format::DiskFormat;
pub use inspector::{Inspector, Verdict};
pub use qcow2::Qcow2Fault;
pub use refusal::Refusal;
