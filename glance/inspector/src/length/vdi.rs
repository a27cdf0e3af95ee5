//! VDI: the header counts the written blocks, which are stored contiguously. [`crate::vdi`] shows the header's layout.

use super::{Ahead, Layout, last_block_bytes};
use crate::fields::Fields;
use crate::reader::End;

#[derive(Debug, Default)]
pub(super) struct Vdi(u64);

impl Layout for Vdi {
    type Kind = ();

    const FIRST: (u64, u64, ()) = (340, 52, ());

    fn read(&mut self, (): (), _: u64, piece: &[u8], _: &mut Ahead<()>) {
        let mut fields = Fields(piece);
        let [map_at, blocks_at] = [fields.le32(), fields.le32()].map(u64::from);
        fields.skip(16 + 4);
        let disk_bytes = fields.le64();
        let [block_bytes, extra, all, written] = [(); 4].map(|()| u64::from(fields.le32()));
        self.0 = match written.checked_sub(1) {
            None => map_at + all * 4,
            Some(before_last) => before_last
                .saturating_mul(block_bytes + extra)
                .saturating_add(blocks_at + last_block_bytes(disk_bytes, block_bytes)),
        };
    }

    fn least(&self, _: End<'_>) -> u64 {
        self.0
    }
}
