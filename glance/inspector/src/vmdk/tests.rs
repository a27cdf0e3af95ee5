use super::*;
use crate::Inspector;
use crate::sample::{VIRTUAL_SIZE, judge, put, vmdk};

const OTHER_FILES: Refusal = Refusal::OtherFiles(DiskFormat::Vmdk);
const PARENT: Refusal = Refusal::Difference(DiskFormat::Vmdk);

fn changed(at: usize, bytes: &[u8]) -> Result<u64, Refusal> {
    let mut file = vmdk();
    put(&mut file, at, bytes);
    judge(DiskFormat::Vmdk, &file)
}

/// The sample with this descriptor.
fn described(text: &str) -> Result<u64, Refusal> {
    let mut file = vmdk();
    file[512..512 + 10_240].fill(0);
    put(&mut file, 512, text.as_bytes());
    judge(DiskFormat::Ami, &file)
}

#[test]
fn the_header_is_held_to_what_programs_agree_on() {
    assert_eq!(changed(0, b""), Ok(VIRTUAL_SIZE));
    let cases: &[(usize, &[u8], Refusal)] = &[
        (0, b"COWD", OTHER_FILES),
        (4, &[0], damaged("its version is not known")),
        (4, &[4], damaged("its version is not known")),
        (12, &[0; 8], damaged("it has no size")),
        (28, &[0], OTHER_FILES),
        (28, &[2], damaged("its descriptor is at the wrong offset")),
        (28, &[255; 8], damaged("its descriptor is at the wrong offset")),
        (36, &[0], OTHER_FILES),
    ];
    for (at, bytes, refusal) in cases {
        assert_eq!(changed(*at, bytes), Err(*refusal), "{bytes:?} at {at}");
    }
    // A size in bytes that no number holds, and one that only unsigned numbers do.
    assert!(changed(12, &[255; 8]).is_err());
    assert!(changed(12, &(1_u64 << 54).to_le_bytes()).is_err());
    assert_eq!(changed(12, &((1_u64 << 54) - 1).to_le_bytes()), Ok((1 << 63) - 512));
    // Of a descriptor that claims to be endless, only the beginning is looked at.
    let mut file = vmdk();
    put(&mut file, 36, &[255; 8]);
    file.resize(512 + (64 << 10), 0);
    assert_eq!(judge(DiskFormat::Vmdk, &file), Ok(VIRTUAL_SIZE));
}

#[test]
fn a_descriptor_names_one_extent_in_the_file_itself() {
    let good = [
        "createType=\"monolithicSparse\"\nRW 64 SPARSE \"a.vmdk\"",
        "# any\r\nversion=1\r\nCREATETYPE=\"StreamOptimized\"\r\n\r\nrdonly 64 sparse \"B\u{fc}ro.vmdk\"\r\nddb.x = \"/\"",
    ];
    for text in good {
        assert_eq!(described(text), Ok(VIRTUAL_SIZE), "{text}");
    }
    let one = good[0];
    let nothing = damaged("its descriptor has an invalid line");
    let cases = [
        (String::new(), OTHER_FILES),
        (one.replace("monolithicSparse", "monolithicFlat"), OTHER_FILES),
        (one.replace("monolithicSparse", "monolithicSparse2"), OTHER_FILES),
        (one.replace("createType", "kind"), OTHER_FILES),
        // Which of two would count depends on who reads it.
        (format!("{one}\n# createType=\"vmfs\""), OTHER_FILES),
        (format!("createType=vmfs\n{one}"), OTHER_FILES),
        (one.replace("a.vmdk", "/etc/shadow"), OTHER_FILES),
        (one.replace("a.vmdk", "..\\a.vmdk"), OTHER_FILES),
        (one.replace("SPARSE", "FLAT"), OTHER_FILES),
        (one.replace("RW", "# RW"), OTHER_FILES),
        (format!("{one}\nRW 64 SPARSE \"b.vmdk\""), OTHER_FILES),
        (format!("{one}\nparentFileNameHint=\"b.vmdk\""), PARENT),
        (format!("{one}\n# parentFileNameHint=\"b.vmdk\""), PARENT),
        (format!("{one}\nopen b.vmdk"), nothing),
        (format!("{one}\nwith space = 1"), nothing),
        ("x".repeat(10_240), damaged("its descriptor is not terminated")),
    ];
    for (text, refusal) in cases {
        assert_eq!(described(&text), Err(refusal), "{text}");
    }
}

/// The sample as a stream: its footer is this header.
fn streamed(change: impl FnOnce(&mut [u8])) -> Result<u64, Refusal> {
    let mut file = vmdk();
    put(&mut file, 56, &AT_THE_END.to_le_bytes());
    let at = file.len();
    file.extend_from_within(..512);
    file.resize(at + 1024, 0);
    put(&mut file, at + 56, &21_u64.to_le_bytes());
    file.splice(at..at, [0; 512]);
    put(&mut file, at, &[1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 3]);
    change(&mut file[at..]);
    judge(DiskFormat::Vmdk, &file)
}

#[test]
fn a_footer_says_what_the_header_says() {
    assert_eq!(streamed(|_| {}), Ok(VIRTUAL_SIZE));
    let missing = Refusal::CutOff {
        format: DiskFormat::Vmdk,
        length: 24 * 512,
    };
    let other = damaged("its header and its footer contradict each other");
    let cases = [
        (8, 1, missing),
        (12, 2, missing),
        (511, 1, missing),
        (512, b'k', missing),
        (1024, 1, missing),
        (1535, 1, missing),
        // Version, capacity, the descriptor's place and length.
        (516, 2, other),
        (524, 0, other),
        (540, 9, other),
        (548, 9, other),
    ];
    for (at, byte, refusal) in cases {
        assert_eq!(streamed(|end| end[at] = byte), Err(refusal), "{byte} at {at}");
    }
    assert_eq!(streamed(|end| put(end, 512 + 56, &[255; 8])), Err(other));
}

#[test]
fn text_that_names_other_files_is_refused_by_its_last_byte() {
    for text in [
        "# Disk DescriptorFile",
        "version=1\n",
        "version=3\r\n",
        "# a comment that is longer than the first one\n \r\n\n#\nversion=2\n",
    ] {
        let mut inspector = Inspector::new(DiskFormat::Ari);
        let (last, rest) = text.as_bytes().split_last().expect("it is not empty");
        assert_eq!(inspector.take(rest), Ok(()), "{text}");
        assert_eq!(inspector.take(&[*last]), Err(OTHER_FILES), "{text}");
    }
    let far = format!("#{}\nversion=1\n", " ".repeat(512));
    for text in [
        "version=4\n",
        "version=10\n",
        "#!/bin/sh\nversion=1;\n",
        "a\nversion=1\n",
        &far,
    ] {
        assert_eq!(judge(DiskFormat::Raw, text.as_bytes()), Ok(text.len() as u64), "{text}");
    }
}
