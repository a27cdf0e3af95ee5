//! The format of a segment: its header, followed by records.
//!
//! ```text
//! segment file  "0000000000000007.seg", little endian
//! +--------------------+--------------------+--------+--------+-----
//! | header, 4096 bytes | the header again   | record | record | ...     every record begins at a multiple of 128
//! +--------------------+--------------------+--------+--------+-----
//!
//! header  0 magic "HALOSEGM"  8 version u32 (1)  12 zero u32  16 cluster u128  32 device u32  36 zero u32
//!        40 segment u64  48 created_ms u64  56 salt [32]  88 BLAKE3 of bytes 0..88 [32]  120 zeros
//!
//! record = head (128) + CRC table (4 per frame) + payload + zeros up to the next multiple of 128
//!          (a long payload of zeros is a hole of the file: [`super::holes`])
//! head    0 magic "HREC"  4 kind u8  5 version u8 (1)  6 zero u16  8 segment u64  16 offset u32  20 covered u32
//!        24 seq u64  32 placement u64  40 write u128  56 chunk u32  60 len u32
//!        64 shard u64  72 bucket u64  80 written_ms u64  88 BLAKE3 of the payload [32]
//!       120 check [8]: BLAKE3 keyed with the segment's salt over bytes 0..120 and the CRC table, first 8 bytes
//!
//! kind 1 blob
//!      2 tombstone: `len` is 0, `shard` holds the segment of the copy that it removes
//!      3 mark: nothing but `covered`, written at a clean stop
//!      4 void: `len` bytes after the head's end are garbage: a torn region that recovery found, dead records
//!        whose space reclaim returned to the file system, or padding: less than a block, so that the CRC table of a blob
//!        of 512 KiB or more begins a block. Only padding has a `covered`
//!      5 seal: the last record of a segment; everything before it is synced
//! ```
//!
//! `covered` is the length of the segment that was known to be synced when the record was written, so each group of records
//! stores what the previous sync covered (DUR-4). `seq` numbers all blobs and tombstones of a device, and a record keeps it
//! when reclaim moves it. Of two records with the same key, the one with the larger `seq` wins, wherever they are stored.
//!
//! The salt is random and never leaves the device, so user data cannot be mistaken for a record when recovery searches a
//! damaged region. The check also binds a record to its segment and offset.

use std::ops::Range;

use blobs::{ALIGNED_BYTES_MIN, ALIGNMENT_BYTES, BLOB_BYTES_MAX, BlobHeader, BlobKey, FRAMES_MAX, frames_of};
use ids::{BlobId, BucketId, ClusterId, DeviceId, ShardId, WriteId};

/// Version of both formats above. Raise it only with a reader for every earlier number. Magic, place, version and check stand where
/// they do in every version, so that an older release sees what it must not touch; and records of a new version, or of a new kind, go
/// into segments whose header has the new number.
const VERSION: u8 = 1;
/// The last kind of record that this release knows.
const KIND_MAX: u8 = 5;
/// One copy of the segment header, so that no single bad page costs a segment.
const HEADER_COPY_BYTES: usize = 4096;
/// Where the first record begins.
pub(super) const HEADER_BYTES: u32 = 2 * HEADER_COPY_BYTES as u32;
/// Length of a record's head, and what every record's offset is a multiple of.
pub(super) const HEAD_BYTES: usize = 128;
/// The most bytes a head with its CRC table can have.
pub(super) const HEAD_AND_TABLE_MAX: usize = HEAD_BYTES + 4 * FRAMES_MAX;
/// Suffix of a segment's file name.
const SUFFIX: &str = ".seg";

const SEGMENT_MAGIC: &[u8; 8] = b"HALOSEGM";
const RECORD_MAGIC: &[u8; 4] = b"HREC";

/// Who a device is: it refuses segments and blobs of any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The device.
    pub device: DeviceId,
}

/// The header of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) identity: Identity,
    pub(super) segment: u64,
    pub(super) created_ms: u64,
    pub(super) salt: [u8; 32],
}

impl SegmentHeader {
    /// Both copies.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut copy = vec![0; HEADER_COPY_BYTES];
        copy[..8].copy_from_slice(SEGMENT_MAGIC);
        copy[8..12].copy_from_slice(&u32::from(VERSION).to_le_bytes());
        copy[16..32].copy_from_slice(&self.identity.cluster.0.to_le_bytes());
        copy[32..36].copy_from_slice(&self.identity.device.0.to_le_bytes());
        copy[40..48].copy_from_slice(&self.segment.to_le_bytes());
        copy[48..56].copy_from_slice(&self.created_ms.to_le_bytes());
        copy[56..88].copy_from_slice(&self.salt);
        let check = *blake3::hash(&copy[..88]).as_bytes();
        copy[88..120].copy_from_slice(&check);
        copy.repeat(2)
    }

    /// Reads either copy; the flag says whether the other one is damaged.
    pub(super) fn decode(bytes: &[u8]) -> Option<(Self, bool)> {
        let first = bytes.get(..HEADER_COPY_BYTES).and_then(Self::decode_copy);
        let second = bytes
            .get(HEADER_COPY_BYTES..2 * HEADER_COPY_BYTES)
            .and_then(Self::decode_copy);
        let damaged = first.is_none() || second.is_none();
        first.or(second).map(|header| (header, damaged))
    }

    /// The version of a header that a newer release wrote.
    pub(super) fn newer_version(bytes: &[u8]) -> Option<u32> {
        let versions = bytes
            .as_chunks::<HEADER_COPY_BYTES>()
            .0
            .iter()
            .filter_map(|copy| Self::version_of(copy));
        versions.max().filter(|version| *version > u32::from(VERSION))
    }

    /// The version of one copy, if the copy is whole.
    fn version_of(copy: &[u8]) -> Option<u32> {
        let right = copy[..8] == *SEGMENT_MAGIC && copy[88..120] == *blake3::hash(&copy[..88]).as_bytes();
        right.then(|| le_u32(copy, 8))
    }

    fn decode_copy(copy: &[u8]) -> Option<Self> {
        let right = Self::version_of(copy) == Some(u32::from(VERSION));
        right.then(|| Self {
            identity: Identity {
                cluster: ClusterId(le_u128(copy, 16)),
                device: DeviceId(le_u32(copy, 32)),
            },
            segment: le_u64(copy, 40),
            created_ms: le_u64(copy, 48),
            salt: copy[56..88].try_into().expect("the slice has 32 bytes"),
        })
    }

    /// A short mark by which the index recognises that a file is still the one it indexed.
    pub(super) fn tag(&self) -> u64 {
        le_u64(blake3::hash(&self.salt).as_bytes(), 0)
    }
}

/// The file name of a segment.
pub(super) fn file_name(segment: u64) -> String {
    format!("{segment:016x}{SUFFIX}")
}

/// The number in a segment's file name; `None` for a name that is not one.
pub(super) fn segment_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(SUFFIX)?;
    let segment = u64::from_str_radix(digits, 16).ok()?;
    (file_name(segment) == name).then_some(segment)
}

/// Where a record lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Place {
    pub(super) segment: u64,
    pub(super) offset: u32,
}

/// What a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A blob's payload follows.
    Blob { key: BlobKey, header: BlobHeader },
    /// The blob is dead; its copy lay in segment `killed`.
    Tombstone { key: BlobKey, killed: u64 },
    /// Only carries `covered`.
    Mark,
    /// `garbage` bytes behind the head mean nothing.
    Void { garbage: u32 },
    /// The end of a segment.
    Seal,
}

/// A record without its payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) place: Place,
    /// Length of the segment known synced when this was written.
    pub(super) covered: u32,
    /// Birth order of blobs and tombstones; 0 for the other kinds.
    pub(super) seq: u64,
    pub(super) kind: Kind,
    /// Empty except for blobs.
    pub(super) frame_crcs: Vec<u32>,
}

impl Record {
    /// A void record over `region` of a segment, which is at least a head long.
    pub(super) fn void(segment: u64, region: &Range<u32>) -> Self {
        Self {
            place: Place {
                segment,
                offset: region.start,
            },
            covered: 0,
            seq: 0,
            kind: Kind::Void {
                garbage: region.end - region.start - HEAD_BYTES as u32,
            },
            frame_crcs: Vec::new(),
        }
    }

    /// Whether it is a void that the writer put before a long blob: no record ever lay under it.
    pub(super) fn is_padding(&self) -> bool {
        matches!(self.kind, Kind::Void { .. }) && self.covered > 0
    }

    /// Bytes of the segment that the record covers, padding included.
    pub(super) fn disk_bytes(&self) -> u32 {
        match &self.kind {
            Kind::Blob { header, .. } => blob_disk_bytes(header.len),
            Kind::Void { garbage } => HEAD_BYTES as u32 + garbage,
            Kind::Tombstone { .. } | Kind::Mark | Kind::Seal => HEAD_BYTES as u32,
        }
    }

    /// Where the payload begins, counted from the head.
    pub(super) fn payload_start(&self) -> u32 {
        (HEAD_BYTES + 4 * self.frame_crcs.len()) as u32
    }

    /// Head and CRC table as they lie on disk.
    pub(super) fn encode(&self, salt: &[u8; 32]) -> Vec<u8> {
        let mut bytes = vec![0; HEAD_BYTES];
        bytes[..4].copy_from_slice(RECORD_MAGIC);
        bytes[5] = VERSION;
        bytes[8..16].copy_from_slice(&self.place.segment.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.place.offset.to_le_bytes());
        bytes[20..24].copy_from_slice(&self.covered.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.seq.to_le_bytes());
        match &self.kind {
            Kind::Blob { key, header } => {
                bytes[4] = 1;
                encode_key(&mut bytes, key);
                bytes[60..64].copy_from_slice(&header.len.to_le_bytes());
                bytes[64..72].copy_from_slice(&header.shard.0.to_le_bytes());
                bytes[72..80].copy_from_slice(&header.bucket.0.to_le_bytes());
                bytes[80..88].copy_from_slice(&header.written_ms.to_le_bytes());
                bytes[88..120].copy_from_slice(&header.blake3);
            }
            Kind::Tombstone { key, killed } => {
                bytes[4] = 2;
                encode_key(&mut bytes, key);
                bytes[64..72].copy_from_slice(&killed.to_le_bytes());
            }
            Kind::Mark => bytes[4] = 3,
            Kind::Void { garbage } => {
                bytes[4] = 4;
                bytes[60..64].copy_from_slice(&garbage.to_le_bytes());
            }
            Kind::Seal => bytes[4] = 5,
        }
        for crc in &self.frame_crcs {
            bytes.extend_from_slice(&crc.to_le_bytes());
        }
        let check = check_of(salt, &bytes);
        bytes[120..128].copy_from_slice(&check);
        bytes
    }

    /// Reads a head and its table from the bytes at `place`. `None` when they are not a whole, right record of this
    /// segment and this offset. `bytes` should hold [`HEAD_AND_TABLE_MAX`] bytes unless the file ends before.
    pub(super) fn decode(bytes: &[u8], place: Place, salt: &[u8; 32], cluster: ClusterId) -> Option<Self> {
        let (head, table) = verified(bytes, place, salt)?.split_at(HEAD_BYTES);
        if head[5] != VERSION {
            return None;
        }
        let kind = match head[4] {
            1 => Kind::Blob {
                key: decode_key(head),
                header: decode_header(head, cluster),
            },
            2 => Kind::Tombstone {
                key: decode_key(head),
                killed: le_u64(head, 64),
            },
            3 => Kind::Mark,
            4 => Kind::Void {
                garbage: le_u32(head, 60),
            },
            5 => Kind::Seal,
            _ => return None,
        };
        let frame_crcs = table.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
        Some(Self {
            place,
            covered: le_u32(head, 20),
            seq: le_u64(head, 24),
            kind,
            frame_crcs,
        })
    }

    /// Whether a newer release wrote the record at `place`, which is no damage: nothing may be written over it.
    pub(super) fn is_newer(bytes: &[u8], place: Place, salt: &[u8; 32]) -> bool {
        verified(bytes, place, salt).is_some_and(|head| head[5] > VERSION || head[4] > KIND_MAX)
    }
}

/// Head and CRC table of a record of any release at `place`, if their check is right.
fn verified<'a>(bytes: &'a [u8], place: Place, salt: &[u8; 32]) -> Option<&'a [u8]> {
    let head = bytes.get(..HEAD_BYTES)?;
    let here = le_u64(head, 8) == place.segment && le_u32(head, 16) == place.offset;
    if head[..4] != *RECORD_MAGIC || !here {
        return None;
    }
    let (is_blob, len) = (head[4] == 1, le_u32(head, 60));
    if is_blob && len as usize > BLOB_BYTES_MAX {
        return None;
    }
    let frames = if is_blob { frames_of(len) } else { 0 };
    let covered = bytes.get(..HEAD_BYTES + 4 * frames)?;
    (head[120..128] == check_of(salt, covered)).then_some(covered)
}

/// Where a payload of `len` bytes begins, counted from its record's head.
pub(super) fn payload_offset(len: u32) -> u32 {
    HEAD_BYTES as u32 + 4 * frames_of(len) as u32
}

/// Bytes of a segment that a blob of `len` payload bytes covers.
pub(super) fn blob_disk_bytes(len: u32) -> u32 {
    (payload_offset(len) + len).next_multiple_of(HEAD_BYTES as u32)
}

/// Bytes of padding at `offset` so that a payload of `len` bytes is written from where it arrived ([`blobs::PayloadBuffer`]): none,
/// or enough for a void record.
pub(super) fn padding_before(offset: u32, len: u32) -> u32 {
    let table = offset + HEAD_BYTES as u32;
    match len >= ALIGNED_BYTES_MIN {
        true => table.next_multiple_of(ALIGNMENT_BYTES as u32) - table,
        false => 0,
    }
}

/// The head's check covers the head up to itself, then the table.
fn check_of(salt: &[u8; 32], head_and_table: &[u8]) -> [u8; 8] {
    let mut hasher = blake3::Hasher::new_keyed(salt);
    hasher
        .update(&head_and_table[..120])
        .update(&head_and_table[HEAD_BYTES..]);
    hasher.finalize().as_bytes()[..8]
        .try_into()
        .expect("the slice has 8 bytes")
}

fn encode_key(head: &mut [u8], key: &BlobKey) {
    head[32..40].copy_from_slice(&key.placement.to_le_bytes());
    head[40..56].copy_from_slice(&key.id.write.0.to_le_bytes());
    head[56..60].copy_from_slice(&key.id.chunk.to_le_bytes());
}

fn decode_key(head: &[u8]) -> BlobKey {
    let id = BlobId {
        write: WriteId(le_u128(head, 40)),
        chunk: le_u32(head, 56),
    };
    BlobKey {
        placement: le_u64(head, 32),
        id,
    }
}

fn decode_header(head: &[u8], cluster: ClusterId) -> BlobHeader {
    BlobHeader {
        cluster,
        shard: ShardId(le_u64(head, 64)),
        bucket: BucketId(le_u64(head, 72)),
        len: le_u32(head, 60),
        blake3: head[88..120].try_into().expect("the slice has 32 bytes"),
        written_ms: le_u64(head, 80),
    }
}

pub(super) fn le_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("the slice has 4 bytes"))
}

pub(super) fn le_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("the slice has 8 bytes"))
}

fn le_u128(bytes: &[u8], at: usize) -> u128 {
    u128::from_le_bytes(bytes[at..at + 16].try_into().expect("the slice has 16 bytes"))
}

/// For the fuzzer: bytes of a segment at some place, as they came and with magic, place and check put right, so that
/// what stands behind the check is read too. What is read is what would be written.
pub fn fuzz(bytes: &[u8]) -> String {
    const SALT: [u8; 32] = [7; 32];
    let place = Place {
        segment: 3,
        offset: 128,
    };
    let cluster = ClusterId(5);
    if let Some((header, _)) = SegmentHeader::decode(bytes) {
        assert_eq!(SegmentHeader::decode(&header.encode()), Some((header, false)));
    }
    let mut right = bytes.to_vec();
    right.resize(right.len().clamp(HEAD_BYTES, HEAD_AND_TABLE_MAX), 0);
    let kind = (right[4] % 6).max(1);
    right[..8].copy_from_slice(&[b'H', b'R', b'E', b'C', kind, VERSION, 0, 0]);
    right[8..16].copy_from_slice(&place.segment.to_le_bytes());
    right[16..20].copy_from_slice(&place.offset.to_le_bytes());
    let len = le_u32(&right, 60);
    let frames = if kind == 1 && len as usize <= BLOB_BYTES_MAX {
        frames_of(len)
    } else {
        0
    };
    if let Some(covered) = right.get(..HEAD_BYTES + 4 * frames) {
        let check = check_of(&SALT, covered);
        right[120..128].copy_from_slice(&check);
    }
    let Some(record) = Record::decode(&right, place, &SALT, cluster) else {
        return format!("not a record of kind {kind}");
    };
    let again = record.encode(&SALT);
    assert_eq!(Record::decode(&again, place, &SALT, cluster).as_ref(), Some(&record));
    if !matches!(record.kind, Kind::Void { .. }) {
        assert!(
            record.disk_bytes() as usize >= again.len(),
            "the payload lies behind the table"
        );
    }
    format!("kind {kind}, frames: {}", record.frame_crcs.len().min(2))
}

#[cfg(test)]
mod tests;
