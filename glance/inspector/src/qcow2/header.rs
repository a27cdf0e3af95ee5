//! Parses and validates a qcow2 header.
//!
//! ```text
//!   0  magic 4 | version 4 | backing file: offset 8, length 4 | cluster bits 4 | virtual size 8 | encryption 4
//!  36  L1 table: entries 4, offset 8 | refcount table: offset 8, clusters 4 | snapshots: number 4, offset 8
//!  72  (version 3) features: incompatible 8, compatible 8, autoclear 8 | refcount order 4 | header length 4
//! 104  (in a longer header) compression 1 | what later versions add
//! ```
//! All numbers are big-endian. The limits are QEMU's: a VM would not start from a file that exceeds them.

use super::fault::Qcow2Fault::{self, Damaged};
use super::fault::must;
use crate::fields::Fields;

/// Version 2 has exactly this much of a header.
pub(super) const SHORT_HEADER_BYTES: u32 = 72;
/// Version 3 has at least this much.
pub(crate) const LONG_HEADER_BYTES: u32 = 104;

/// Incompatible features. The first, dirty, says that reference counts have to be made anew before anybody writes,
/// which QEMU does by itself.
const DIRTY: u64 = 1;
/// The tables contradict each other.
const CORRUPT: u64 = 1 << 1;
/// The content is in another file.
const DATA_FILE: u64 = 1 << 2;
/// Clusters are compressed with something else than zlib.
const COMPRESSION: u64 = 1 << 3;
/// Clusters have 32 parts, each allocated by itself.
const EXTENDED_L2: u64 = 1 << 4;
const KNOWN_FEATURES: u64 = DIRTY | CORRUPT | DATA_FILE | COMPRESSION | EXTENDED_L2;

/// Autoclear features: the bitmaps are up to date.
const BITMAPS: u64 = 1;
/// Autoclear features: the data file is a plain copy of the disk.
const RAW_DATA_FILE: u64 = 1 << 1;

const ZSTD: u8 = 1;
/// Encryption is none, AES or LUKS.
const ENCRYPTION_MAX: u32 = 2;
/// Clusters have 512 bytes to 2 MiB.
const CLUSTER_BITS: std::ops::RangeInclusive<u32> = 9..=21;
/// Clusters with 32 parts of at least 512 bytes.
const EXTENDED_L2_CLUSTER_BITS_MIN: u32 = 14;
/// A reference count has at most 64 bits.
const REFCOUNT_ORDER_MAX: u32 = 6;

const L1_ENTRY_BYTES: u64 = 8;
const L1_BYTES_MAX: u64 = 32 << 20;
const REFCOUNT_TABLE_BYTES_MAX: u64 = 8 << 20;
/// The shortest entry of the snapshot table.
const SNAPSHOT_BYTES: u64 = 40;
const SNAPSHOTS_MAX: u64 = 1 << 16;

/// The fields that matter, with the values that version 2 implies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    version: u32,
    backing_file: u64,
    pub(crate) cluster_bits: u32,
    pub(super) virtual_size: u64,
    encryption: u32,
    l1_entries: u32,
    l1_table: u64,
    refcount_table: u64,
    refcount_clusters: u32,
    snapshots: u32,
    snapshot_table: u64,
    incompatible: u64,
    autoclear: u64,
    pub(crate) refcount_order: u32,
    /// How long the header is; extensions begin behind it.
    pub(super) length: u32,
}

impl Header {
    /// Reads what follows the version.
    pub(crate) fn read(version: u32, fields: &[u8]) -> Self {
        let mut fields = Fields(fields);
        let backing_file = fields.be64();
        // The length of the backing file's name: there must be none.
        fields.be32();
        let mut header = Self {
            version,
            backing_file,
            cluster_bits: fields.be32(),
            virtual_size: fields.be64(),
            encryption: fields.be32(),
            l1_entries: fields.be32(),
            l1_table: fields.be64(),
            refcount_table: fields.be64(),
            refcount_clusters: fields.be32(),
            snapshots: fields.be32(),
            snapshot_table: fields.be64(),
            incompatible: fields.be64(),
            // Between the two are compatible features, which nobody has to know.
            autoclear: (fields.be64(), fields.be64()).1,
            refcount_order: fields.be32(),
            length: fields.be32(),
        };
        if version == 2 {
            (header.refcount_order, header.length) = (4, SHORT_HEADER_BYTES);
        }
        header
    }

    /// Refuses what nobody could use. What its owner can mend comes before what is mere nonsense.
    pub(crate) fn check(&self) -> Result<(), Qcow2Fault> {
        let unknown = self.incompatible & !KNOWN_FEATURES;
        must(
            CLUSTER_BITS.contains(&self.cluster_bits),
            Damaged("its cluster size is invalid"),
        )?;
        must(unknown == 0, Qcow2Fault::Features(unknown))?;
        must(!self.needs(DATA_FILE), Qcow2Fault::DataFile)?;
        must(self.backing_file == 0, Qcow2Fault::BackingFile)?;
        must(
            self.encryption <= ENCRYPTION_MAX,
            Damaged("its encryption method is unknown"),
        )?;
        must(self.encryption == 0, Qcow2Fault::Encrypted)?;
        must(!self.needs(CORRUPT), Qcow2Fault::Corrupt)?;
        self.check_sizes()?;
        self.check_tables()
    }

    fn check_sizes(&self) -> Result<(), Qcow2Fault> {
        must(
            self.version == 2 || self.length >= LONG_HEADER_BYTES && self.length.is_multiple_of(8),
            Damaged("its header length is invalid"),
        )?;
        must(
            u64::from(self.length) <= self.cluster_bytes(),
            Damaged("its header is longer than a cluster"),
        )?;
        must(
            !self.needs(EXTENDED_L2) || self.cluster_bits >= EXTENDED_L2_CLUSTER_BITS_MIN,
            Damaged("its clusters are too small for subclusters"),
        )?;
        must(
            self.refcount_order <= REFCOUNT_ORDER_MAX,
            Damaged("its reference counts are too wide"),
        )?;
        must(
            self.autoclear & RAW_DATA_FILE == 0,
            Damaged("it refers to a data file that it does not have"),
        )
    }

    fn check_tables(&self) -> Result<(), Qcow2Fault> {
        must(self.refcount_clusters > 0, Damaged("it has no reference counts"))?;
        self.check_table(
            self.refcounts(),
            REFCOUNT_TABLE_BYTES_MAX,
            "its refcount table is invalid",
        )?;
        let snapshots = "its snapshot table is invalid";
        self.check_table(self.snapshots(), SNAPSHOTS_MAX * SNAPSHOT_BYTES, snapshots)?;
        self.check_table(self.l1(), L1_BYTES_MAX, "its L1 table is invalid")?;
        let entry_bits = if self.needs(EXTENDED_L2) { 4 } else { 3 };
        // What one entry of the L1 table stands for: as many clusters as an L2 table, one cluster itself, has entries.
        let reach = self.cluster_bytes() << (self.cluster_bits - entry_bits);
        must(
            self.virtual_size.div_ceil(reach) <= u64::from(self.l1_entries),
            Damaged("its L1 table is too small for its size"),
        )
    }

    fn check_table(&self, table: Table, bytes_max: u64, why: &'static str) -> Result<(), Qcow2Fault> {
        let aligned = table.offset.is_multiple_of(self.cluster_bytes());
        // In the first cluster is the header.
        let apart = table.offset > 0 || table.bytes == 0;
        let ends = table.end().is_some_and(|end| i64::try_from(end).is_ok());
        must(table.bytes <= bytes_max && aligned && apart && ends, Damaged(why))
    }

    /// The field that a header has when it is longer than version 3 demands; 0 when it is not.
    pub(super) fn check_compression(&self, kind: u8) -> Result<(), Qcow2Fault> {
        must(kind <= ZSTD, Damaged("its compression type is unknown"))?;
        must(
            self.needs(COMPRESSION) == (kind != 0),
            Damaged("its compression fields are inconsistent"),
        )
    }

    pub(crate) fn cluster_bytes(&self) -> u64 {
        1 << self.cluster_bits
    }

    pub(crate) fn has_subclusters(&self) -> bool {
        self.needs(EXTENDED_L2)
    }

    /// True when the extension about bitmaps will be believed.
    pub(super) fn has_bitmaps(&self) -> bool {
        self.autoclear & BITMAPS != 0
    }

    /// Where the last table ends.
    pub(super) fn tables_end(&self) -> u64 {
        let tables = [self.refcounts(), self.snapshots(), self.l1()];
        let ends = tables.iter().filter(|table| table.bytes > 0).filter_map(Table::end);
        ends.max().unwrap_or(0)
    }

    fn needs(&self, feature: u64) -> bool {
        self.incompatible & feature != 0
    }

    pub(crate) fn refcounts(&self) -> Table {
        Table {
            offset: self.refcount_table,
            bytes: u64::from(self.refcount_clusters) << self.cluster_bits,
        }
    }

    /// The snapshot table, with entries as short as they can be.
    fn snapshots(&self) -> Table {
        Table {
            offset: self.snapshot_table,
            bytes: u64::from(self.snapshots) * SNAPSHOT_BYTES,
        }
    }

    pub(crate) fn l1(&self) -> Table {
        Table {
            offset: self.l1_table,
            bytes: u64::from(self.l1_entries) * L1_ENTRY_BYTES,
        }
    }
}

/// A table somewhere in the file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Table {
    pub(crate) offset: u64,
    pub(crate) bytes: u64,
}

impl Table {
    fn end(&self) -> Option<u64> {
        self.offset.checked_add(self.bytes)
    }
}
