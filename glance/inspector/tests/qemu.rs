//! Images created by `qemu-img`, and images whose verdict is checked against QEMU.

use std::path::{Path, PathBuf};
use std::process::Command;

use inspector::{DiskFormat, Inspector, Qcow2Fault, Refusal, Verdict};
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use tempfile::TempDir;

/// Where a refusal comes at the latest, whatever `qemu-img` has made.
const REFUSED_WITHIN: usize = 64 << 10;
const MIB: u64 = 1 << 20;
/// QEMU times the hash of a LUKS key by the kernel's ticks, and fails when a fast one is over before the next tick.
const SLOW_HASH: &str = "ripemd160";

/// A folder for images.
struct Images(TempDir);

impl Images {
    /// None, and a line that says so, when `qemu-img` is not installed.
    fn folder() -> Option<Self> {
        if Command::new("qemu-img").arg("--version").output().is_err() {
            eprintln!("skipped: qemu-img is missing (apt-get install qemu-utils)");
            return None;
        }
        Some(Self(TempDir::new().expect("a temporary folder can be made")))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs `qemu-img WORDS` in the folder.
    fn run(&self, words: &str) {
        let done = Command::new("qemu-img")
            .args(words.split(' '))
            .current_dir(self.0.path())
            .output()
            .expect("it was there a moment ago");
        let said = String::from_utf8_lossy(&done.stderr).into_owned();
        assert!(done.status.success(), "qemu-img {words}: {said}");
    }

    /// The virtual size of the image, which is of this format, as QEMU sees it.
    fn virtual_size(&self, format: &str) -> u64 {
        let mut info = Command::new("qemu-img");
        info.args(["info", "--output=json", "-f", format, "image"]);
        let done = info
            .current_dir(self.0.path())
            .output()
            .expect("it was there a moment ago");
        let said = String::from_utf8_lossy(&done.stdout).into_owned();
        let size = said
            .split_once(r#""virtual-size": "#)
            .and_then(|(_, rest)| rest.split(',').next());
        size.and_then(|size| size.parse().ok()).expect("it has a size")
    }

    /// The bytes of a new image.
    fn create(&self, words: &str) -> Vec<u8> {
        let image = self.path("image");
        let _ = std::fs::remove_file(&image);
        self.run(&format!("create -q {words}"));
        std::fs::read(image).expect("it was made")
    }
}

/// Judges a file whose head comes in pieces of this many bytes.
fn judge(declared: DiskFormat, file: &[u8], piece: usize) -> Result<Verdict, Refusal> {
    let (head, rest) = file.split_at(file.len().min(REFUSED_WITHIN));
    let mut inspector = Inspector::new(declared);
    head.chunks(piece).try_for_each(|piece| inspector.take(piece))?;
    inspector.take(rest)?;
    inspector.end()
}

/// The verdict, which must be the same in pieces of every size.
fn judge_in_pieces(declared: DiskFormat, file: &[u8]) -> Result<Verdict, Refusal> {
    let whole = judge(declared, file, REFUSED_WITHIN);
    for piece in [1, 511, 4096, 40_009] {
        assert_eq!(judge(declared, file, piece), whole, "in pieces of {piece} bytes");
    }
    whole
}

fn sized(file: &[u8], virtual_size: u64) {
    let verdict = Verdict {
        declared: DiskFormat::Qcow2,
        found: DiskFormat::Qcow2,
        virtual_size,
    };
    assert_eq!(judge_in_pieces(DiskFormat::Qcow2, file), Ok(verdict));
    let raw = judge_in_pieces(DiskFormat::Raw, &file[..file.len().min(REFUSED_WITHIN)]);
    let named = Refusal::Declared {
        declared: DiskFormat::Raw,
        found: DiskFormat::Qcow2,
    };
    assert_eq!(raw, Err(named));
}

#[test]
fn every_option_of_qemu_img_gives_an_image_that_is_taken() {
    let Some(images) = Images::folder() else { return };
    let mut options: Vec<String> = [
        "compat=0.10",
        "compat=1.1,lazy_refcounts=on",
        "compression_type=zstd",
        "nocow=on",
    ]
    .map(str::to_owned)
    .into();
    options.extend((9..=21).map(|bits| format!("cluster_size={}", 1 << bits)));
    options.extend((14..=21).map(|bits| format!("extended_l2=on,cluster_size={}", 1 << bits)));
    options.extend((0..=6).map(|order| format!("refcount_bits={}", 1 << order)));
    options.extend(["metadata", "falloc", "full"].map(|mode| format!("preallocation={mode}")));
    for options in options {
        for mib in [0, 1, 5] {
            sized(
                &images.create(&format!("-f qcow2 -o {options} image {mib}M")),
                mib * MIB,
            );
        }
    }
    sized(&images.create("-f qcow2 image 1000G"), 1000 << 30);
    sized(&images.create("-f qcow2 -o cluster_size=2M image 1000T"), 1000 << 40);
}

#[test]
fn what_happens_to_an_image_later_does_no_harm() {
    let Some(images) = Images::folder() else { return };
    let read = |name: &str| std::fs::read(images.path(name)).expect("it was made");
    let content: Vec<u8> = (0..3 * MIB).map(|at| (at * at / 4099) as u8).collect();
    std::fs::write(images.path("raw"), &content).expect("there is room");
    images.run("convert -f raw -O qcow2 raw plain");
    images.run("convert -f raw -O qcow2 -c raw compressed");
    images.run("convert -f raw -O qcow2 -c -o compression_type=zstd raw zstd");
    for name in ["plain", "compressed", "zstd"] {
        sized(&read(name), 3 * MIB);
    }
    for (words, size) in [
        ("snapshot -c first plain", 3),
        ("snapshot -c second plain", 3),
        ("bitmap --add plain changes", 3),
        ("amend -f qcow2 -o lazy_refcounts=on plain", 3),
        ("resize -q plain 64G", 64 << 10),
        ("snapshot -d first plain", 64 << 10),
    ] {
        images.run(words);
        sized(&read("plain"), size * MIB);
    }
    // A difference that was made whole has nothing left of the file behind it.
    images.run("create -q -f qcow2 -b compressed -F qcow2 difference");
    images.run("rebase -f qcow2 -b  difference");
    sized(&read("difference"), 3 * MIB);
}

#[test]
fn images_that_need_something_else_are_refused_at_once() {
    let Some(images) = Images::folder() else { return };
    images.run("create -q -f raw base 1M");
    std::fs::write(images.path("secret"), "open sesame").expect("there is room");
    let encrypted = "--object secret,id=s,file=secret -f qcow2 -o encrypt.key-secret=s,encrypt.format";
    let cases = [
        ("-f qcow2 -b base -F raw image".to_owned(), Qcow2Fault::BackingFile),
        (
            "-f qcow2 -o compat=0.10 -b base -F raw image".to_owned(),
            Qcow2Fault::BackingFile,
        ),
        ("-f qcow2 -o data_file=data image 1M".to_owned(), Qcow2Fault::DataFile),
        (
            "-f qcow2 -o data_file=data,data_file_raw=on image 1M".to_owned(),
            Qcow2Fault::DataFile,
        ),
        (format!("{encrypted}=aes image 1M"), Qcow2Fault::Encrypted),
        (
            format!("{encrypted}=luks,encrypt.iter-time=10,encrypt.hash-alg={SLOW_HASH} image 1M"),
            Qcow2Fault::Encrypted,
        ),
        ("-f qcow image 1M".to_owned(), Qcow2Fault::Version(1)),
    ];
    for (words, fault) in cases {
        let file = images.create(&words);
        for declared in [DiskFormat::Qcow2, DiskFormat::Raw, DiskFormat::Ami] {
            assert_eq!(judge_in_pieces(declared, &file), Err(Refusal::Qcow2(fault)), "{words}");
            let mut inspector = Inspector::new(declared);
            assert!(inspector.take(&file[..104.min(file.len())]).is_err(), "{words}");
        }
    }
}

/// What `qemu-img` makes of other programs' formats, in its words, and what they are here.
const FOREIGN: &[(&str, DiskFormat)] = &[
    ("vmdk", DiskFormat::Vmdk),
    ("vmdk -o compat6,adapter_type=lsilogic", DiskFormat::Vmdk),
    ("vmdk -o subformat=streamOptimized", DiskFormat::Vmdk),
    ("vpc", DiskFormat::Vhd),
    ("vpc -o force_size=on", DiskFormat::Vhd),
    ("vpc -o subformat=fixed,force_size=on", DiskFormat::Raw),
    ("vhdx", DiskFormat::Vhdx),
    ("vhdx -o subformat=fixed", DiskFormat::Vhdx),
    ("vhdx -o block_size=1M,log_size=4M", DiskFormat::Vhdx),
    ("vdi", DiskFormat::Vdi),
    ("vdi -o static=on", DiskFormat::Vdi),
];

#[test]
fn the_formats_of_other_programs_are_taken() {
    let Some(images) = Images::folder() else { return };
    for (words, found) in FOREIGN {
        for mib in [1, 5, 40] {
            let file = images.create(&format!("-f {words} image {mib}M"));
            let virtual_size = match found {
                // The plain copy of a disk with a footer behind it.
                DiskFormat::Raw => file.len() as u64,
                _ => images.virtual_size(words.split(' ').next().unwrap_or_default()),
            };
            for declared in [*found, DiskFormat::Ami] {
                let verdict = Verdict {
                    declared,
                    found: *found,
                    virtual_size,
                };
                assert_eq!(judge_in_pieces(declared, &file), Ok(verdict), "{words}");
            }
            let mut inspector = Inspector::new(DiskFormat::Qcow2);
            assert!(inspector.take(&file[..file.len().min(1 << 20)]).is_err(), "{words}");
        }
    }
}

#[test]
fn vmdks_that_need_other_files_are_refused_whatever_was_declared() {
    let Some(images) = Images::folder() else { return };
    images.run("create -q -f vmdk base.vmdk 4M");
    let several = Refusal::OtherFiles(DiskFormat::Vmdk);
    let cases = [
        ("subformat=monolithicFlat image 4M", "image", several),
        ("subformat=twoGbMaxExtentSparse image.vmdk 4M", "image.vmdk", several),
        (
            "subformat=twoGbMaxExtentSparse image.vmdk 4M",
            "image-s001.vmdk",
            several,
        ),
        ("subformat=twoGbMaxExtentFlat image 4M", "image", several),
        (
            "subformat=monolithicSparse -b base.vmdk -F vmdk image",
            "image",
            Refusal::Difference(DiskFormat::Vmdk),
        ),
    ];
    for (words, name, refusal) in cases {
        images.run(&format!("create -q -f vmdk -o {words}"));
        let file = std::fs::read(images.path(name)).expect("it was made");
        for declared in [DiskFormat::Vmdk, DiskFormat::Raw, DiskFormat::Ami] {
            assert_eq!(judge_in_pieces(declared, &file), Err(refusal), "{words}: {name}");
        }
    }
}

#[test]
fn other_formats_are_recognised() {
    let Some(images) = Images::folder() else { return };
    let luks = format!("luks --object secret,id=s,data=open -o key-secret=s,iter-time=10,hash-alg={SLOW_HASH}");
    let cases = [("qed", DiskFormat::Qed), (luks.as_str(), DiskFormat::Luks)];
    for (words, format) in cases {
        let file = images.create(&format!("-f {words} image 4M"));
        for declared in [DiskFormat::Qcow2, DiskFormat::Raw, format] {
            assert_eq!(
                judge_in_pieces(declared, &file),
                Err(Refusal::NotTaken(format)),
                "{words}"
            );
        }
    }
    let file = images.create("-f raw image 4M");
    let verdict = judge_in_pieces(DiskFormat::Raw, &file).expect("it is raw");
    assert_eq!((verdict.found, verdict.virtual_size), (DiskFormat::Raw, 4 * MIB));
}

/// True when QEMU opens the image, which it is told to be qcow2 without any file behind it.
fn qemu_opens(image: &Path) -> bool {
    let image = format!(
        r#"json:{{"driver":"qcow2","backing":null,"file":{{"driver":"file","filename":"{}"}}}}"#,
        image.display()
    );
    let done = Command::new("qemu-io").args(["-r", "-c", "quit", &image]).output();
    done.expect("it comes with qemu-img").status.success()
}

/// QEMU is only asked about what was taken: nothing that names another file is ever opened.
#[test]
fn what_is_taken_is_opened_by_qemu() {
    let Some(images) = Images::folder() else { return };
    let file = images.create("-f qcow2 -o cluster_size=4096 image 1M");
    let changes = prop::collection::vec((4..120_usize, prop_oneof![any::<u8>(), 0..9_u8]), 1..3);
    let config = ProptestConfig {
        cases: 200,
        rng_seed: RngSeed::Fixed(3),
        ..ProptestConfig::default()
    };
    let run = TestRunner::new(config).run(&changes, |changes| {
        let mut file = file.clone();
        for (at, byte) in changes {
            file[at] = byte;
        }
        if judge(DiskFormat::Qcow2, &file, REFUSED_WITHIN).is_ok() {
            let image = images.path("changed");
            std::fs::write(&image, &file).expect("there is room");
            prop_assert!(qemu_opens(&image));
        }
        Ok(())
    });
    run.expect("QEMU opens it");
}
