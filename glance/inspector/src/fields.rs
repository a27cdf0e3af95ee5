//! Reads the numbers and bytes of a header in sequence.

/// What is left of a header. Behind its end every field is 0, as fields are that an older header lacks.
#[derive(Debug)]
pub(crate) struct Fields<'a>(pub(crate) &'a [u8]);

impl Fields<'_> {
    /// The next big-endian number of 4 bytes.
    pub(crate) fn be32(&mut self) -> u32 {
        u32::from_be_bytes(self.next())
    }

    /// The next big-endian number of 8 bytes.
    pub(crate) fn be64(&mut self) -> u64 {
        u64::from_be_bytes(self.next())
    }

    /// The next little-endian number of 4 bytes.
    pub(crate) fn le32(&mut self) -> u32 {
        u32::from_le_bytes(self.next())
    }

    /// The next little-endian number of 8 bytes.
    pub(crate) fn le64(&mut self) -> u64 {
        u64::from_le_bytes(self.next())
    }

    /// Passes over fields that do not matter.
    pub(crate) fn skip(&mut self, bytes: usize) {
        self.0 = self.0.get(bytes..).unwrap_or_default();
    }

    /// The next bytes that are no number.
    pub(crate) fn next<const N: usize>(&mut self) -> [u8; N] {
        let Some((field, rest)) = self.0.split_first_chunk() else {
            self.0 = &[];
            return [0; N];
        };
        self.0 = rest;
        *field
    }
}
