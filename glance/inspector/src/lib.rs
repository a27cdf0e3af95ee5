//! The inspector of disk images.
//!
//! Knows: what the first bytes of disk formats mean, and what a program on a host would do with them. Must not know:
//! where the bytes come from, images, machines, or anything else of ours. Whoever has a stream hands over its bytes as
//! they pass; nothing is read twice, nothing waits, and 384 KiB are kept at most.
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
//! # How it judges
//!
//! ```text
//!              +-> qcow2: its mark, then whatever it asks for, further and further on --+
//! take(bytes) -+-> vmdk:  its mark ------------------------------------------------------+-> weigh -> refused, or on
//!              +-> ...                                                                   |
//!              +-> iso:   its mark, at 32 KiB -------------------------------------------+
//! ```
//!
//! The stream is cut where a reader has what it asked for, so the verdict depends on the bytes and never on the pieces
//! that they come in. What is wrong is refused at the first byte that shows it: usually within the first kibibyte,
//! within 33 KiB when the content has no mark at all, and always within the first MiB. Only a body that ends too early
//! is found out at its end.
//!
//! **Refused whatever was declared**, because a program on a host would open another file or misread this one: two
//! formats at once; qed; a qcow2 with a [`Qcow2Fault`]; a vmdk that is not one whole file, or whose footer contradicts its
//! header; and every disk that holds only what differs from its parent. **Refused because something else was declared**:
//! all other content that is not of its format, a [`Foreign`] file, and one that is shorter than its tables say
//! (`length/`), unless the inspector is [`Inspector::lenient`]. `aki`, `ari` and `ami` have no format that they could be
//! held to. A body without a byte is taken whatever it is declared to be: images of machines that boot from volumes are made so.
//!
//! # Another format
//!
//! One module with a `Reader` (see `reader.rs`), or with a `Header` when that tells everything (see `headed.rs`); and one
//! line in `readers()` of `inspector.rs`. If it tells its length, also a `Layout` in `length/`.
//!
//! # Where it differs from `format_inspector` of `oslo.utils`
//!
//! Glance and Nova ask that library. `tests/oslo.rs` compares the verdicts on images by `qemu-img` and on 10,000 changed
//! heads of them; every difference stands in `tests/differences.txt`, with its reason. Beside that, a qcow2 or a compressed
//! file declared raw passes there as raw, and fails when a machine starts; and partition tables are a format there, refused when they are
//! unusual.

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
