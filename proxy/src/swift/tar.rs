//! A streaming tar parser: POSIX ustar, pax headers, GNU long names, and pax and GNU sparse files.
//!
//! ```text
//! archive = (header 512 | content, padded to 512)* | two empty blocks
//! header  = name 100 | mode 8 | uid 8 | gid 8 | size 12 octal | mtime 12 | checksum 8 octal | type 1 | link 100
//!           | "ustar" 6+2 | user 32 | group 32 | major 8 | minor 8 | prefix 155
//! sparse  = GNU: type S, its map behind byte 386 of the header and in blocks before the content
//!           pax: the map in records (0.0, 0.1), or as lines of decimals at the beginning of the content (1.0)
//! ```

use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use store::{Body, BodyError};

use super::pax::Records;
use super::sparse::{Next, PARTS_MAX, Sparse};

/// Bytes of a header, and what contents are padded to.
const BLOCK: usize = 512;
/// The longest pax header or long name, in bytes.
const EXTENSION_BYTES_MAX: u64 = 64 << 10;
/// What a hole is made of.
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// What an archive holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A file with its content.
    File,
    /// A file whose content is another one's, or cannot be read.
    Lost,
    /// A directory, a symbolic link, a device.
    Other,
}

/// An entry of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct File {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    /// Its extended attributes `user.*`, without that word.
    pub(crate) attributes: Vec<(String, Vec<u8>)>,
}

/// Offset and length of each part of a sparse file, and the size of all of it.
type Map = (Vec<u64>, u64);

/// An archive on its way in.
pub(crate) struct Archive {
    body: Body,
    buffer: BytesMut,
    /// What is left of the current file's content in the archive.
    left: u64,
    padding: usize,
    /// The current file, when the archive holds only parts of it.
    sparse: Option<Sparse>,
    /// What pax headers say of all files that follow.
    global: Records,
}

fn malformed() -> BodyError {
    BodyError {
        code: "archive",
        message: "the archive is malformed".to_owned(),
    }
}

impl Archive {
    /// An archive without compression.
    pub(crate) fn new(body: Body) -> Self {
        Self {
            body,
            buffer: BytesMut::new(),
            left: 0,
            padding: 0,
            sparse: None,
            global: Records::default(),
        }
    }

    /// Waits until the buffer holds `wanted` bytes; false when the archive ends before.
    async fn fill(&mut self, wanted: usize) -> Result<bool, BodyError> {
        while self.buffer.len() < wanted {
            match self.body.next().await {
                Some(piece) => self.buffer.extend_from_slice(&piece?),
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    /// The next piece of the current file; `None` at its end.
    pub(crate) async fn piece(&mut self) -> Result<Option<Bytes>, BodyError> {
        let next = self.sparse.as_ref().map_or(Next::Stored(self.left), Sparse::next);
        let piece = match next {
            Next::End | Next::Stored(0) => return Ok(None),
            Next::Zeros(bytes) => {
                let bytes = usize::try_from(bytes).unwrap_or(usize::MAX).min(ZEROS.len());
                Bytes::from_static(&ZEROS[..bytes])
            }
            Next::Stored(bytes) => self.stored(bytes).await?,
        };
        if let Some(sparse) = &mut self.sparse {
            sparse.pass(piece.len() as u64);
        }
        Ok(Some(piece))
    }

    /// The next piece that the archive holds of the current file, at most `most` bytes.
    async fn stored(&mut self, most: u64) -> Result<Bytes, BodyError> {
        if !self.fill(1).await? {
            return Err(malformed());
        }
        let most = usize::try_from(most.min(self.left)).unwrap_or(usize::MAX);
        let piece = self.buffer.split_to(most.min(self.buffer.len()));
        self.left -= piece.len() as u64;
        Ok(piece.freeze())
    }

    /// Goes to the next entry, past what is left of the current one; `None` at the archive's end.
    pub(crate) async fn next(&mut self) -> Result<Option<File>, BodyError> {
        let (mut long_name, mut records) = (None, self.global.clone());
        loop {
            let Some(header) = self.header().await? else {
                return Ok(None);
            };
            match header[156] {
                b'L' => long_name = Some(until_zero(&self.extension().await?).to_vec()),
                b'x' => records.extend(self.records().await?),
                b'g' => {
                    let more = self.records().await?;
                    self.global.extend(more);
                    records = self.global.clone();
                }
                b'K' => drop(self.extension().await?),
                _ => return self.entry(&header, long_name, &records).await.map(Some),
            }
        }
    }

    /// The next header, past what is left before it.
    async fn header(&mut self) -> Result<Option<BytesMut>, BodyError> {
        self.sparse = None;
        while self.left > 0 {
            self.stored(u64::MAX).await?;
        }
        if !self.fill(self.padding).await? {
            return Err(malformed());
        }
        drop(self.buffer.split_to(std::mem::take(&mut self.padding)));
        if !self.fill(BLOCK).await? {
            // Some writers leave out the empty blocks at the end.
            return if self.buffer.is_empty() {
                Ok(None)
            } else {
                Err(malformed())
            };
        }
        let header = self.buffer.split_to(BLOCK);
        if header.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        if !is_header(&header) {
            return Err(malformed());
        }
        self.hold(number(&header[124..136]).ok_or_else(malformed)?);
        Ok(Some(header))
    }

    /// Notes how much of the current entry follows.
    fn hold(&mut self, size: u64) {
        self.left = size;
        self.padding = (BLOCK - (size % BLOCK as u64) as usize) % BLOCK;
    }

    async fn entry(&mut self, header: &[u8], long_name: Option<Vec<u8>>, records: &Records) -> Result<File, BodyError> {
        // The header's own field ends at 8 GiB.
        if let Some(size) = records.number("size") {
            self.hold(size);
        }
        let name = records.bytes("GNU.sparse.name").or(records.bytes("path"));
        let name = name
            .map(<[u8]>::to_vec)
            .or(long_name)
            .unwrap_or_else(|| name_of(header));
        let (name, readable) = match String::from_utf8(name) {
            Ok(name) => (name, true),
            Err(bytes) => (String::from_utf8_lossy(bytes.as_bytes()).into_owned(), false),
        };
        let kind = match header[156] {
            b'S' => {
                let map = self.gnu_map(header).await?;
                self.spread(map)
            }
            // Archives older than types have directories as files whose names end so.
            0 if name.ends_with('/') => Kind::Other,
            0 | b'0' | b'7' => match self.pax_map(records).await? {
                Some(map) => self.spread(map),
                None => Kind::File,
            },
            // What has no content may still tell a size.
            kind @ b'1'..=b'6' => {
                self.hold(0);
                if kind == b'1' { Kind::Lost } else { Kind::Other }
            }
            _ => Kind::Other,
        };
        Ok(File {
            name,
            kind: if readable || kind == Kind::Other {
                kind
            } else {
                Kind::Lost
            },
            attributes: records.user_attributes(),
        })
    }

    /// Makes the current file of its parts: a map, and the size of all.
    fn spread(&mut self, map: Option<Map>) -> Kind {
        self.sparse = map.and_then(|(map, size)| Sparse::new(&map, size, self.left));
        if self.sparse.is_some() { Kind::File } else { Kind::Lost }
    }

    /// The map of a sparse file of GNU's own form.
    async fn gnu_map(&mut self, header: &[u8]) -> Result<Option<Map>, BodyError> {
        let mut map = Vec::new();
        let mut numbers = |fields: &[u8]| {
            for field in fields.as_chunks::<12>().0 {
                map.push(number(field).ok_or_else(malformed)?);
            }
            Ok::<_, BodyError>(map.len())
        };
        numbers(&header[386..482])?;
        let mut more = header[482] != 0;
        while more {
            if !self.fill(BLOCK).await? {
                return Err(malformed());
            }
            let block = self.buffer.split_to(BLOCK);
            more = block[504] != 0;
            if numbers(&block[..504])? > 2 * PARTS_MAX {
                return Err(malformed());
            }
        }
        Ok(number(&header[483..495]).map(|size| (map, size)))
    }

    /// The map of a sparse file of a pax archive; `None`: the file is not sparse.
    async fn pax_map(&mut self, records: &Records) -> Result<Option<Option<Map>>, BodyError> {
        if let Some(major) = records.get("GNU.sparse.major") {
            let known = major == "1" && records.get("GNU.sparse.minor") == Some("0");
            let map = if known { self.leading_map().await? } else { None };
            return Ok(Some(map.zip(records.number("GNU.sparse.realsize"))));
        }
        let Some(size) = records.number("GNU.sparse.size") else {
            return Ok(None);
        };
        let map = match records.get("GNU.sparse.map") {
            Some(map) => map.split(',').map(|number| number.parse().ok()).collect(),
            None => records.numbers(["GNU.sparse.offset", "GNU.sparse.numbytes"]),
        };
        Ok(Some(map.map(|map| (map, size))))
    }

    /// The map that stands before the content: lines of decimals, first how many parts there are, padded to whole blocks.
    async fn leading_map(&mut self) -> Result<Option<Vec<u64>>, BodyError> {
        let (mut numbers, mut digits) = (Vec::new(), Vec::new());
        loop {
            if self.left < BLOCK as u64 || !self.fill(BLOCK).await? {
                return Ok(None);
            }
            self.left -= BLOCK as u64;
            for byte in self.buffer.split_to(BLOCK) {
                if byte != b'\n' {
                    digits.push(byte);
                    continue;
                }
                let number = std::str::from_utf8(&digits)
                    .ok()
                    .and_then(|text| text.parse::<u64>().ok());
                let Some(number) = number else { return Ok(None) };
                digits.clear();
                numbers.push(number);
                let parts = numbers[0];
                if parts > PARTS_MAX as u64 {
                    return Ok(None);
                }
                if numbers.len() as u64 == 1 + 2 * parts {
                    return Ok(Some(numbers.split_off(1)));
                }
            }
            if digits.len() > 20 {
                return Ok(None);
            }
        }
    }

    async fn records(&mut self) -> Result<Records, BodyError> {
        Records::parse(&self.extension().await?).ok_or_else(malformed)
    }

    async fn extension(&mut self) -> Result<Vec<u8>, BodyError> {
        if self.left > EXTENSION_BYTES_MAX {
            return Err(malformed());
        }
        let mut all = Vec::new();
        while self.left > 0 {
            all.extend_from_slice(&self.stored(u64::MAX).await?);
        }
        Ok(all)
    }
}

fn until_zero(bytes: &[u8]) -> &[u8] {
    let end = bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len());
    &bytes[..end]
}

fn number(field: &[u8]) -> Option<u64> {
    // GNU writes large numbers in base 256, marked by the highest bit.
    if field[0] & 0x80 != 0 {
        let (high, low) = field.split_last_chunk::<8>()?;
        let small = high.iter().all(|byte| byte & 0x7f == 0);
        return small.then(|| u64::from_be_bytes(*low));
    }
    let digits = std::str::from_utf8(until_zero(field)).ok()?.trim();
    if digits.is_empty() {
        Some(0)
    } else {
        u64::from_str_radix(digits, 8).ok()
    }
}

/// Whether a header's checksum is right.
fn is_header(header: &[u8]) -> bool {
    let sum: u64 = header
        .iter()
        .enumerate()
        .map(|(at, byte)| if (148..156).contains(&at) { 32 } else { u64::from(*byte) })
        .sum();
    number(&header[148..156]) == Some(sum)
}

fn name_of(header: &[u8]) -> Vec<u8> {
    let name = until_zero(&header[..100]);
    let prefix = until_zero(&header[345..500]);
    if &header[257..262] == b"ustar" && header[262] == 0 && !prefix.is_empty() {
        return [prefix, b"/", name].concat();
    }
    name.to_vec()
}

#[cfg(test)]
#[path = "tar_tests.rs"]
mod tests;
