//! ISO 9660: the primary volume descriptor has the number of blocks at byte 80, and their size at 128.

use super::partitions::Partitions;
use super::{Ahead, Layout, Length, Walk};
use crate::fields::Fields;
use crate::reader::End;

/// A disc that also boots from a USB stick may have partitions after its volume.
#[derive(Debug)]
pub(super) struct Disc {
    volume: Box<dyn Length>,
    partitions: Box<dyn Length>,
}

impl Disc {
    pub(super) fn new() -> Self {
        Self {
            volume: Walk::<Volume>::boxed(),
            partitions: Walk::<Partitions>::boxed(),
        }
    }
}

impl Length for Disc {
    fn see(&mut self, bytes: &[u8]) {
        self.volume.see(bytes);
        self.partitions.see(bytes);
    }

    fn least(&self, end: End<'_>) -> u64 {
        match self.volume.least(end) {
            // A copy that was read back from a CD ends with the volume.
            volume if volume == end.length => volume,
            volume => volume.max(self.partitions.least(end)),
        }
    }
}

#[derive(Debug, Default)]
struct Volume(u64);

impl Layout for Volume {
    type Kind = ();

    const FIRST: (u64, u64, ()) = (16 * 2048, 136, ());

    fn read(&mut self, (): (), _: u64, piece: &[u8], _: &mut Ahead<()>) {
        if !piece.starts_with(b"\x01CD001") {
            return;
        }
        let mut fields = Fields(piece);
        fields.skip(80);
        let blocks = fields.le32();
        fields.skip(44);
        self.0 = u64::from(blocks) * u64::from(u16::from_le_bytes(fields.next()));
    }

    /// The descriptor itself has 2 KiB.
    fn least(&self, _: End<'_>) -> u64 {
        self.0.max(17 * 2048)
    }
}
