//! Makes RocksDB recover its writes in order after a power cut.
//!
//! RocksDB starts a new write-ahead log (WAL) file before the previous one is synced. If the previous file loses its last records
//! and ends cleanly, RocksDB by default replays the newer file anyway. With `track_and_verify_wals` each file starts with the size
//! and last sequence number of its predecessor, and the replay stops at a mismatch. RocksDB reads such files without the option
//! too, so earlier releases open them.
//!
//! ```text
//! first record of a recycled file = CRC u32 | length u16 (24) | type u8 (131) | log number u32
//!                                   | predecessor's number u64 | its size u64 | its last sequence number u64    (little endian)
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use rocksdb::Options;

/// Length and type of the record above.
const PREDECESSOR_RECORD: [u8; 3] = [24, 0, 131];

/// Default options, with the check.
#[must_use]
pub fn ordered_wal_options() -> Options {
    let options = Options::default().get_options_from_string("track_and_verify_wals=true");
    options.expect("the linked RocksDB has this option")
}

/// Whether the check would misjudge the database in `dir`, which must then be recovered once without it:
/// - The database has no WAL file. The check refuses to open it, but its tables may be the last copy.
/// - A recycled file still has old bytes after its end, because a power cut undid its truncation. The check takes the size for a
///   gap and drops the newer file, synced writes included. RocksDB notices a real gap in such a file by the old records.
///
/// # Errors
/// When the folder or a WAL file cannot be read.
pub fn wal_check_misjudges(dir: &Path) -> io::Result<bool> {
    if !dir.join("CURRENT").try_exists()? {
        return Ok(false);
    }
    let (mut sizes, mut recorded) = (BTreeMap::new(), Vec::new());
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name
            .to_str()
            .and_then(|name| name.strip_suffix(".log")?.parse::<u64>().ok());
        let Some(number) = number else { continue };
        sizes.insert(number, entry.metadata()?.len());
        let mut start = Vec::new();
        File::open(entry.path())?.take(27).read_to_end(&mut start)?;
        recorded.extend(predecessor(&start));
    }
    let is_longer = |(number, size): &(u64, u64)| sizes.get(number).is_some_and(|found| found > size);
    Ok(sizes.is_empty() || recorded.iter().any(is_longer))
}

/// The number and size that the start of a recycled file records.
fn predecessor(start: &[u8]) -> Option<(u64, u64)> {
    let number = |at: usize| Some(u64::from_le_bytes(start.get(at..at + 8)?.try_into().ok()?));
    (start.get(4..7)? == PREDECESSOR_RECORD).then_some((number(11)?, number(19)?))
}
