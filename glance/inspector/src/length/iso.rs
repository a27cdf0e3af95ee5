//! ISO 9660: the primary volume descriptor has the number of blocks at byte 80, and their size at 128.

use super::{Ahead, Layout};
use crate::fields::Fields;
use crate::reader::End;

#[derive(Debug, Default)]
pub(super) struct Iso(u64);

impl Layout for Iso {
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
