//! Compares verdicts with OpenStack's inspector, which Glance and Nova use, on the same images and 10,000 mutated headers.
//!
//! `differences.txt` lists each difference with its reason.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use inspector::{DiskFormat, Inspector, Refusal, Verdict};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use tempfile::TempDir;

/// Heads of one test; there are five.
const SHARE: usize = 2_000;
/// The longest head that an inspector looks at: that of a VHDX, whose metadata comes after 3 MiB.
const HEAD_BYTES_MAX: usize = (3 << 20) + (128 << 10);

/// The clients' Python, or else the system's, if it has the library.
fn python() -> Option<PathBuf> {
    let made = std::env::var_os("HALO_TEST_VENV").map(PathBuf::from);
    let usual = std::env::var_os("HOME").map(|home| Path::new(&home).join(".cache/halo/venv"));
    let venvs = made.into_iter().chain(usual).map(|venv| venv.join("bin/python3"));
    let has_it = |python: &PathBuf| {
        let mut asked = Command::new(python);
        asked.args(["-c", "import oslo_utils.imageutils.format_inspector"]);
        asked.output().is_ok_and(|done| done.status.success())
    };
    venvs.chain([PathBuf::from("python3")]).find(has_it)
}

/// An image, and where in it something stands that an inspector reads.
struct Image {
    name: &'static str,
    /// Makes the file `image`, or names the file.
    words: &'static str,
    fields: &'static [(usize, usize)],
}

const HEADER: &[(usize, usize)] = &[(0, 112)];
const DESCRIPTOR: &[(usize, usize)] = &[(0, 64), (512, 360)];

const IMAGES: &[Image] = &[
    Image {
        name: "raw",
        words: "raw image 1M",
        fields: HEADER,
    },
    Image {
        name: "qcow2",
        words: "qcow2 image 1M",
        fields: HEADER,
    },
    Image {
        name: "qcow2-old",
        words: "qcow2 -o compat=0.10 image 1M",
        fields: HEADER,
    },
    Image {
        name: "qcow2-difference",
        words: "qcow2 -b raw -F raw image",
        fields: HEADER,
    },
    Image {
        name: "vmdk",
        words: "vmdk image 1M",
        fields: DESCRIPTOR,
    },
    Image {
        name: "vmdk-stream",
        words: "vmdk -o subformat=streamOptimized image 1M",
        fields: DESCRIPTOR,
    },
    Image {
        name: "vmdk-text",
        words: "vmdk -o subformat=monolithicFlat image 1M",
        fields: &[(0, 330)],
    },
    Image {
        name: "vhd",
        words: "vpc image 1M",
        fields: &[(0, 68)],
    },
    Image {
        name: "vhd-fixed",
        words: "vpc -o subformat=fixed image 1M",
        fields: &[(0, 68)],
    },
    Image {
        name: "vhdx",
        words: "vhdx image 1M",
        fields: &[(0, 8), (192 << 10, 96), (3 << 20, 200), ((3 << 20) + (64 << 10), 40)],
    },
    Image {
        name: "vdi",
        words: "vdi image 1M",
        fields: &[(64, 16), (368, 90)],
    },
    Image {
        name: "qed",
        words: "qed image 1M",
        fields: HEADER,
    },
    Image {
        name: "luks",
        // QEMU times its hash by the kernel's ticks, and fails when a fast one is over before the next tick.
        words: "luks --object secret,id=s,data=open -o key-secret=s,iter-time=10,hash-alg=ripemd160 image 1M",
        fields: &[(0, 112)],
    },
];

/// Makes all images, and a disc.
fn images(folder: &Path) -> BTreeMap<&'static str, Vec<u8>> {
    let mut images = BTreeMap::new();
    for image in IMAGES {
        let mut create = Command::new("qemu-img");
        create.args(["create", "-q", "-f"]).args(image.words.split(' '));
        let done = create.current_dir(folder).output().expect("it was there a moment ago");
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        let mut file = std::fs::read(folder.join("image")).expect("it was made");
        file.truncate(HEAD_BYTES_MAX);
        // Theirs takes less than a sector for no disk at all.
        if file.len() < 512 {
            file.resize(512, b'\n');
        }
        std::fs::write(folder.join(image.name), &file).expect("there is room");
        images.insert(image.name, file);
    }
    let mut disc = vec![0; 64 << 10];
    // One primary volume descriptor: 32 blocks of 2 KiB.
    disc[32_768..32_775].copy_from_slice(b"\x01CD001\x01");
    disc[32_848] = 32;
    disc[32_896..32_898].copy_from_slice(&2048_u16.to_le_bytes());
    std::fs::write(folder.join("iso"), &disc).expect("there is room");
    images.insert("iso", disc);
    images
}

/// Bytes, and where they go.
type Changes = Vec<(usize, Vec<u8>)>;

/// An image with one to three changes: in a field that matters, or another format's mark where it belongs.
fn changed_head() -> impl Strategy<Value = (&'static str, Changes)> {
    let marks: Vec<(usize, Vec<u8>)> = vec![
        (0, b"QFI\xfb".to_vec()),
        (0, b"KDMV".to_vec()),
        (0, b"conectix".to_vec()),
        (0, b"vhdxfile".to_vec()),
        (0, b"QED\0".to_vec()),
        (64, b"\x7f\x10\xda\xbe".to_vec()),
        (32_769, b"CD001".to_vec()),
    ];
    let byte = prop_oneof![any::<u8>(), 0..9_u8, Just(b'/'), Just(255)];
    let bytes = prop_oneof![6 => prop::collection::vec(byte, 1), 1 => any::<[u8; 8]>().prop_map(Vec::from)];
    let fields =
        |fields: &'static [(usize, usize)]| prop::sample::select(fields).prop_flat_map(|(at, length)| at..at + length);
    let heads = IMAGES.iter().map(|image| (image.name, image.fields));
    let heads: Vec<_> = heads.chain([("iso", &[(32_768, 140)][..])]).collect();
    prop::sample::select(heads).prop_flat_map(move |(name, places)| {
        let change = prop_oneof![
            12 => (fields(places), bytes.clone()),
            1 => prop::sample::select(marks.clone()),
        ];
        (Just(name), prop::collection::vec(change, 1..4))
    })
}

/// What both say, in words that are the same for the same kind of verdict.
fn ours(file: &[u8]) -> String {
    let mut inspector = Inspector::lenient(DiskFormat::Raw);
    match inspector.take(file).and_then(|()| inspector.end()) {
        Ok(Verdict {
            found, virtual_size, ..
        }) => format!("{found} {virtual_size}"),
        Err(refusal) => format!("refused: {}", kind(refusal)),
    }
}

/// A refusal without its numbers and its advice.
fn kind(refusal: Refusal) -> String {
    let text = refusal.to_string();
    text.split([':', ',', '('])
        .next()
        .unwrap_or_default()
        .trim_end()
        .to_owned()
}

/// How two verdicts differ, if they do.
fn difference(ours: &str, theirs: &str) -> Option<(String, String)> {
    let refused = |verdict: &str| verdict.starts_with("refused: ");
    if ours == theirs || refused(ours) && refused(theirs) {
        return None;
    }
    let format = |verdict: &str| verdict.split(' ').next().unwrap_or_default().to_owned();
    let (our_format, their_format) = (format(ours), format(theirs));
    match (refused(ours), refused(theirs)) {
        (true, _) => Some((ours.to_owned(), their_format)),
        (_, true) => Some((our_format, theirs.to_owned())),
        _ if our_format == their_format => Some((format!("{our_format} of one size"), "another size".to_owned())),
        _ => Some((our_format, their_format)),
    }
}

/// A known difference.
struct Known {
    verdicts: (String, String),
    example: (String, Changes),
}

/// The list of differences.
fn known() -> Vec<Known> {
    let lines = include_str!("differences.txt").lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let known = lines.map(|line| match line.split('|').map(str::trim).collect::<Vec<_>>()[..] {
        [ours, theirs, example, why] if !why.is_empty() => Known {
            verdicts: (ours.to_owned(), theirs.to_owned()),
            example: read_case(example),
        },
        _ => panic!("not `ours | theirs | example | why`: {line}"),
    });
    known.collect()
}

/// An image and its changes, as `NAME 7=00 512=ffff`.
fn read_case(line: &str) -> (String, Changes) {
    let mut words = line.split(' ');
    let name = words.next().unwrap_or_default().to_owned();
    let changes = words.filter_map(|word| word.split_once('=')).map(|(at, hex)| {
        let digits: Vec<u8> = hex
            .chars()
            .filter_map(|digit| digit.to_digit(16))
            .map(|digit| digit as u8)
            .collect();
        let bytes = digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect();
        (at.parse().expect("it is a number"), bytes)
    });
    (name, changes.collect())
}

fn write_case((name, changes): &(String, Changes)) -> String {
    let mut line = name.clone();
    for (at, bytes) in changes {
        let _ = write!(line, " {at}=");
        for byte in bytes {
            let _ = write!(line, "{byte:02x}");
        }
    }
    line
}

/// How the verdicts about each case differ, if they do. None when something is missing here.
fn differences(cases: &[(String, Changes)]) -> Option<Vec<Option<(String, String)>>> {
    let Some(python) = python() else {
        eprintln!("skipped: no Python here has oslo.utils (./dev test installs it)");
        return None;
    };
    if Command::new("qemu-img").arg("--version").output().is_err() {
        eprintln!("skipped: qemu-img is missing (apt-get install qemu-utils)");
        return None;
    }
    let folder = TempDir::new().expect("a temporary folder can be made");
    let (heads, list) = (folder.path().join("heads"), folder.path().join("changes"));
    std::fs::create_dir(&heads).expect("a folder can be made");
    let images = images(&heads);
    let lines: Vec<_> = cases.iter().map(write_case).collect();
    std::fs::write(&list, lines.join("\n")).expect("there is room");
    let here = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo tells it");
    let script = Path::new(&here).join("../../tests/images/format_inspector.py");
    let done = Command::new(python).arg(script).arg(&heads).arg(&list).output();
    let done = done.expect("the interpreter was there a moment ago");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let said = String::from_utf8(done.stdout).expect("it is text");
    assert_eq!(said.lines().count(), cases.len(), "one verdict for each");
    let both = cases.iter().zip(said.lines()).map(|((name, changes), theirs)| {
        let mut file = images[name.as_str()].clone();
        for (at, bytes) in changes {
            let places = file.iter_mut().skip(*at);
            places.zip(bytes).for_each(|(place, byte)| *place = *byte);
        }
        difference(&ours(&file), theirs)
    });
    Some(both.collect())
}

#[test]
fn each_known_difference_is_there() {
    let known = known();
    let examples: Vec<_> = known.iter().map(|known| known.example.clone()).collect();
    let Some(differences) = differences(&examples) else {
        return;
    };
    let wrong: Vec<_> = known
        .iter()
        .zip(differences)
        .filter(|(known, seen)| seen.as_ref() != Some(&known.verdicts))
        .map(|(known, seen)| (write_case(&known.example), seen))
        .collect();
    assert!(wrong.is_empty(), "in differences.txt, but not so: {wrong:#?}");
}

#[test]
fn images_as_they_are_made_get_the_same_verdict() {
    let names = IMAGES.iter().map(|image| image.name).chain(["iso"]);
    compare(names.map(|name| (name.to_owned(), Changes::new())).collect());
}

/// Refuses differences that are not known.
fn compare(cases: Vec<(String, Changes)>) {
    let Some(differences) = differences(&cases) else { return };
    let known: BTreeSet<_> = known().into_iter().map(|known| known.verdicts).collect();
    let mut new = BTreeMap::new();
    for (case, difference) in cases.iter().zip(differences) {
        if let Some(difference) = difference.filter(|difference| !known.contains(difference)) {
            let (count, _) = new.entry(difference).or_insert((0, write_case(case)));
            *count += 1;
        }
    }
    assert!(new.is_empty(), "not in differences.txt: {new:#?}");
}

/// Compares changed heads.
fn compare_changed(seed: u64) {
    let mut runner = TestRunner::new(Config {
        rng_seed: RngSeed::Fixed(seed),
        ..Config::default()
    });
    let change = changed_head();
    let mut next = || change.new_tree(&mut runner).expect("nothing is filtered").current();
    compare(
        (0..SHARE)
            .map(|_| next())
            .map(|(name, changes)| (name.to_owned(), changes))
            .collect(),
    );
}

#[test]
fn changed_heads_get_the_same_verdict_1() {
    compare_changed(1);
}

#[test]
fn changed_heads_get_the_same_verdict_2() {
    compare_changed(2);
}

#[test]
fn changed_heads_get_the_same_verdict_3() {
    compare_changed(3);
}

#[test]
fn changed_heads_get_the_same_verdict_4() {
    compare_changed(4);
}

#[test]
fn changed_heads_get_the_same_verdict_5() {
    compare_changed(5);
}
