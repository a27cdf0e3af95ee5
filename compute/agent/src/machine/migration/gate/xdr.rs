//! The values of libvirt's RPC protocol that a migration uses. Numbers are big-endian u32.
//!
//! ```text
//! bytes         LENGTH, bytes, zeroes up to a multiple of 4
//! parameters    COUNT, (name as bytes, TYPE, value)...
//! ```

use anyhow::{Context, bail, ensure};

const PARAMETERS_MAX: u32 = 64;
const STRING: u32 = 7;

pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> anyhow::Result<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length).context("the frame is cut short")?;
        self.0 = rest;
        Ok(taken)
    }

    pub(super) fn number(&mut self) -> anyhow::Result<u32> {
        Ok(u32::from_be_bytes(self.take(4)?.try_into()?))
    }

    pub(super) fn header(&mut self) -> anyhow::Result<[u32; 6]> {
        let mut header = [0; 6];
        for field in &mut header {
            *field = self.number()?;
        }
        Ok(header)
    }

    pub(super) fn text(&mut self) -> anyhow::Result<&'a str> {
        let length = self.number()? as usize;
        let bytes = self.take(length)?;
        self.take(length.next_multiple_of(4) - length)?;
        Ok(std::str::from_utf8(bytes)?)
    }

    /// Those that are strings.
    pub(super) fn parameters(&mut self) -> anyhow::Result<Vec<(&'a str, &'a str)>> {
        let (count, mut strings) = (self.number()?, Vec::new());
        ensure!(count <= PARAMETERS_MAX, "the call has too many parameters");
        for _ in 0..count {
            let name = self.text()?;
            match self.number()? {
                STRING => strings.push((name, self.text()?)),
                // int, unsigned int and boolean; then the types of 64 bits.
                1 | 2 | 6 => _ = self.take(4)?,
                3..=5 => _ = self.take(8)?,
                _ => bail!("a parameter has an unknown type"),
            }
        }
        Ok(strings)
    }
}

#[derive(Default)]
pub(super) struct Writer(pub(super) Vec<u8>);

impl Writer {
    pub(super) fn number(mut self, number: u32) -> Self {
        self.0.extend(number.to_be_bytes());
        self
    }

    pub(super) fn text(mut self, text: &str) -> Self {
        self = self.number(text.len() as u32);
        self.0.extend(text.as_bytes());
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self
    }

    pub(super) fn parameters(self, strings: &[(&str, &str)]) -> Self {
        strings
            .iter()
            .fold(self.number(strings.len() as u32), |to, (name, value)| {
                to.text(name).number(STRING).text(value)
            })
    }
}
