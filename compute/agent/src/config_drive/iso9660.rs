//! Writes a CD image with a small file tree, in ECMA-119 (ISO 9660) format with the Joliet extension.
//!
//! ```text
//! block  0 … 15   unused
//!       16, 17    a volume descriptor for each name format: label, sizes, locations of its tables and root folder
//!       18        end of descriptors
//!       19 …      for each name format: its path tables in little and in big endian, then one block for each folder
//!       …         the files, each starting at a block boundary
//! ```
//! ISO 9660 names are upper case (`META-DATA.JSON;1`), and not every reader converts them back to lower case. Joliet names are
//! exact.

use std::collections::{BTreeMap, BTreeSet};

/// Bytes of a block.
const BLOCK: usize = 2048;
/// Blocks of the whole CD. Programs that ask which file system a drive has read its first 68 KiB, and some (busybox) take
/// a shorter one for an empty drive.
const BLOCKS_MIN: usize = 64;
const FIRST_DESCRIPTOR: usize = 16;
const FIRST_TABLE: usize = 19;
/// Path tables of one naming.
const TABLES: usize = 2;
/// Bytes of a name, `;1` included.
const NAME_BYTES_MAX: usize = 30;
/// The date of everything: 1 January 1980.
const DATE: [u8; 7] = [80, 1, 1, 0, 0, 0, 0];
/// The record is a folder's.
const FOLDER: u8 = 2;

/// The content of each file, by the parts of its path.
pub(super) type Files<'a> = BTreeMap<Vec<&'a str>, &'a [u8]>;

/// Where something lies.
#[derive(Clone, Copy)]
struct Extent {
    block: usize,
    bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Naming {
    Plain,
    Joliet,
}

/// The folders under one naming.
struct Tree<'a> {
    naming: Naming,
    /// The block of its first path table.
    start: usize,
    /// By depth and then by path, as path tables list them.
    folders: &'a [&'a [&'a str]],
    files: &'a [(&'a [&'a str], Extent)],
}

/// A CD named `label`.
///
/// # Panics
/// When a name has other characters than small letters, digits, `_`, `-` and `.`, or there is too much of anything: names
/// are constants of this program.
pub(super) fn image(label: &str, files: &Files<'_>) -> Vec<u8> {
    let above = files
        .keys()
        .flat_map(|path| (0..path.len()).map(move |depth| (depth, &path[..depth])));
    let folders: Vec<_> = above
        .collect::<BTreeSet<_>>()
        .into_iter()
        .map(|(_, path)| path)
        .collect();
    let tree_blocks = TABLES + folders.len();
    let mut end = FIRST_TABLE + 2 * tree_blocks;
    let mut extents = Vec::new();
    for (path, content) in files {
        let bytes = content.len();
        extents.push((path.as_slice(), Extent { block: end, bytes }));
        end += bytes.div_ceil(BLOCK);
    }

    let end = end.max(BLOCKS_MIN);
    let mut disc = vec![0; end * BLOCK];
    let mut put = |block: usize, bytes: &[u8]| disc[block * BLOCK..][..bytes.len()].copy_from_slice(bytes);
    for (at, naming) in [Naming::Plain, Naming::Joliet].into_iter().enumerate() {
        let tree = Tree {
            naming,
            start: FIRST_TABLE + at * tree_blocks,
            folders: &folders,
            files: &extents,
        };
        put(FIRST_DESCRIPTOR + at, &tree.descriptor(label, end));
        let tables = [Endian::Little, Endian::Big].map(|endian| tree.path_table(endian));
        let listings = folders.iter().map(|folder| tree.listing(folder));
        for (block, bytes) in (tree.start..).zip(tables.into_iter().chain(listings)) {
            assert!(bytes.len() <= BLOCK, "one block holds a table or a folder");
            put(block, &bytes);
        }
    }
    put(FIRST_TABLE - 1, b"\xffCD001\x01");
    for (content, (_, extent)) in files.values().zip(&extents) {
        put(extent.block, content);
    }
    disc
}

impl Naming {
    fn text(self, text: &str) -> Vec<u8> {
        match self {
            Self::Plain => text.into(),
            Self::Joliet => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        }
    }

    fn name(self, name: &str, flags: u8) -> Vec<u8> {
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_-.".contains(&byte);
        assert!(name.bytes().all(plain) && name.len() + 3 <= NAME_BYTES_MAX, "{name}");
        let ending = match flags {
            FOLDER => "",
            _ if name.contains('.') => ";1",
            _ => ".;1",
        };
        match self {
            Self::Plain => format!("{}{ending}", name.to_ascii_uppercase()).into(),
            Self::Joliet => self.text(name),
        }
    }
}

impl Tree<'_> {
    fn index(&self, folder: &[&str]) -> usize {
        let found = self.folders.iter().position(|known| *known == folder);
        found.expect("every folder above a file is listed")
    }

    fn extent(&self, folder: &[&str]) -> Extent {
        Extent {
            block: self.start + TABLES + self.index(folder),
            bytes: BLOCK,
        }
    }

    /// A folder's records: itself, its parent, and what it holds in the order of their names.
    fn listing(&self, folder: &[&str]) -> Vec<u8> {
        let folders = self.folders.iter().map(|path| (*path, self.extent(path), FOLDER));
        let files = self.files.iter().map(|(path, extent)| (*path, *extent, 0));
        let mut held = BTreeMap::new();
        for (path, extent, flags) in folders.chain(files) {
            if let Some((name, _)) = path.split_last().filter(|(_, above)| *above == folder) {
                let name = self.naming.name(name, flags);
                held.insert(name.clone(), record(&name, extent, flags));
            }
        }
        let mut records = record(&[0], self.extent(folder), FOLDER);
        records.extend(record(&[1], self.extent(parent(folder)), FOLDER));
        records.extend(held.into_values().flatten());
        records
    }

    /// Every folder with the number of its parent, the root first.
    fn path_table(&self, endian: Endian) -> Vec<u8> {
        let mut table = Vec::new();
        for folder in self.folders {
            let name = folder.last().map_or(vec![0], |name| self.naming.name(name, FOLDER));
            let block = wide(self.extent(folder).block);
            let parent = u16::from(small(self.index(parent(folder)) + 1));
            table.extend([small(name.len()), 0]);
            match endian {
                Endian::Little => {
                    table.extend(block.to_le_bytes());
                    table.extend(parent.to_le_bytes());
                }
                Endian::Big => {
                    table.extend(block.to_be_bytes());
                    table.extend(parent.to_be_bytes());
                }
            }
            table.extend(&name);
            table.resize(table.len().next_multiple_of(2), 0);
        }
        table
    }

    fn descriptor(&self, label: &str, blocks: usize) -> Vec<u8> {
        let mut text = vec![0; BLOCK];
        let mut set = |at: usize, bytes: &[u8]| text[at..at + bytes.len()].copy_from_slice(bytes);
        set(0, b"\x01CD001\x01");
        if self.naming == Naming::Joliet {
            // A supplementary descriptor, and the escape sequence for UCS-2.
            set(0, &[2]);
            set(88, b"%/E");
        }
        // Fields of text are filled up with blanks: system and label, then four names, then three files that are not there.
        let padded = |text: &str, bytes: usize| self.naming.text(&format!("{text:bytes$}"))[..bytes].to_vec();
        set(8, &padded("", 32));
        set(40, &padded(label, 32));
        set(190, &padded("", 4 * 128));
        for file in 0..3 {
            set(702 + file * 37, &padded("", 37));
        }
        set(80, &both32(blocks));
        set(120, &both16(1));
        set(124, &both16(1));
        set(128, &both16(BLOCK));
        set(132, &both32(self.path_table(Endian::Little).len()));
        set(140, &wide(self.start).to_le_bytes());
        set(148, &wide(self.start + 1).to_be_bytes());
        set(156, &record(&[0], self.extent(&[]), FOLDER));
        // Four dates that are not given: sixteen zeros as text, and the zone.
        for date in 0..4 {
            set(813 + date * 17, &[b'0'; 16]);
        }
        set(881, &[1]);
        text
    }
}

/// The root is its own parent.
fn parent<'a>(path: &'a [&'a str]) -> &'a [&'a str] {
    &path[..path.len().saturating_sub(1)]
}

fn record(name: &[u8], extent: Extent, flags: u8) -> Vec<u8> {
    let padding = usize::from(name.len().is_multiple_of(2));
    let mut record = vec![small(33 + name.len() + padding), 0];
    record.extend(both32(extent.block));
    record.extend(both32(extent.bytes));
    record.extend(DATE);
    record.extend([flags, 0, 0]);
    record.extend(both16(1));
    record.push(small(name.len()));
    record.extend(name);
    record.resize(record.len() + padding, 0);
    record
}

#[derive(Clone, Copy)]
enum Endian {
    Little,
    Big,
}

fn both32(number: usize) -> [u8; 8] {
    let mut both = [0; 8];
    both[..4].copy_from_slice(&wide(number).to_le_bytes());
    both[4..].copy_from_slice(&wide(number).to_be_bytes());
    both
}

fn both16(number: usize) -> [u8; 4] {
    let [a, b] = u16::try_from(number)
        .expect("block sizes and counts are small")
        .to_le_bytes();
    [a, b, b, a]
}

fn wide(number: usize) -> u32 {
    u32::try_from(number).expect("the files are bounded by the protocol")
}

fn small(number: usize) -> u8 {
    u8::try_from(number).expect("names and depths are small")
}

#[cfg(test)]
pub(super) mod tests {
    use std::process::Command;

    use super::*;

    /// What a reader by others says about a disc.
    pub(in crate::config_drive) fn isoinfo(disc: &[u8], arguments: &[&str]) -> Vec<u8> {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, disc).expect("it is written");
        let output = Command::new("isoinfo")
            .arg("-i")
            .arg(file.path())
            .args(arguments)
            .output();
        output.expect("isoinfo comes with genisoimage").stdout
    }

    #[test]
    fn isoinfo_reads_it_under_both_namings() {
        let long = vec![7; 5000];
        let files = Files::from([
            (vec!["b", "2012-08-10", "user_data"], long.as_slice()),
            (vec!["b", "latest", "meta-data.json"], b"{}".as_slice()),
            (vec!["a", "empty"], b"".as_slice()),
        ]);
        let disc = image("config-2", &files);
        assert_eq!(disc.len() % BLOCK, 0);
        let text = |arguments: &[&str]| String::from_utf8(isoinfo(&disc, arguments)).expect("it is text");
        let about = text(&["-d"]);
        assert!(about.contains("Volume id: config-2\n"), "{about}");
        let plain = "/A /B /A/EMPTY.;1 /B/2012-08-10 /B/LATEST /B/2012-08-10/USER_DATA.;1 /B/LATEST/META-DATA.JSON;1 ";
        assert_eq!(text(&["-f"]).replace('\n', " "), plain);
        let joliet = "/a /b /a/empty /b/2012-08-10 /b/latest /b/2012-08-10/user_data /b/latest/meta-data.json ";
        assert_eq!(text(&["-J", "-f"]).replace('\n', " "), joliet);
        assert_eq!(isoinfo(&disc, &["-x", "/B/2012-08-10/USER_DATA.;1"]), long);
        assert_eq!(isoinfo(&disc, &["-J", "-x", "/b/latest/meta-data.json"]), b"{}");
        // Windows finds folders by the path table: number, parent, block, name.
        let table = text(&["-p"]);
        let parents: Vec<_> = table
            .lines()
            .skip(1)
            .filter_map(|line| line.split_whitespace().nth(1))
            .collect();
        assert_eq!(parents, ["1", "1", "1", "3", "3"], "{table}");
    }
}
