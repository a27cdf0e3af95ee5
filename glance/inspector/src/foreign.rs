//! Detects files that are uploaded by mistake instead of a disk image. A raw disk has no magic number, so they would pass as one.

use std::fmt;

/// How much of a file's start is looked at.
const BEGINNING_BYTES: usize = 1024;

/// Compressed files: their mark, their name and the command that unpacks them.
const COMPRESSED: [(&[u8], &str, &str); 8] = [
    (b"\x1f\x8b\x08", "gzip", "gunzip"),
    (b"\xfd7zXZ\0", "xz", "unxz"),
    (b"\x28\xb5\x2f\xfd", "zstd", "unzstd"),
    (b"BZh", "bzip2", "bunzip2"),
    (b"PK\x03\x04", "zip", "unzip"),
    (b"7z\xbc\xaf\x27\x1c", "7z", "7z x"),
    (b"\x04\x22\x4d\x18", "lz4", "unlz4"),
    (b"Rar!\x1a\x07", "rar", "unrar x"),
];
/// Where POSIX and GNU archives say `ustar`.
const TAR_MARK_AT: usize = 257;
/// Error pages often leave out `<html>`.
const HTML_TAGS: [&str; 7] = [
    "<!doctype html",
    "<html",
    "<head>",
    "<title",
    "<body",
    "<h1>",
    "<script",
];

/// A file that is not a disk image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Foreign {
    /// A file that was compressed as a whole.
    Compressed {
        /// The compression format.
        name: &'static str,
        /// The command that unpacks it.
        command: &'static str,
    },
    /// A tar archive, which an OVA is too.
    Tar,
    /// The XML file that describes a virtual appliance.
    Ovf,
    /// A Windows image, which holds files.
    Wim,
    /// A Proxmox backup.
    Vma,
    /// A web page.
    Html,
    /// The error response of an object store.
    XmlError,
    /// What a Git checkout holds in place of a large file.
    LfsPointer,
    /// Any other text.
    Text,
}

impl Foreign {
    /// Scripts and test suites store a few words as a raw image on purpose, and nothing tells them from an error message.
    pub(crate) fn passes_as_raw(self) -> bool {
        self == Self::Text
    }
}

impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const FAILED: &str = "not a disk image: the download probably returned an error or a login page. Check the \
                              URL, and download the image itself with `curl -fLO URL`";
        match self {
            Self::Compressed { name, command } => write!(
                f,
                "this is compressed ({name}), and no VM boots from it: unpack it with `{command} FILE`, and upload the \
                 result"
            ),
            Self::Tar => f.write_str(
                "this is a tar archive, not a disk image: unpack it with `tar -xf FILE`, and upload the disk image in \
                 it. To store the archive itself, which no VM boots from, use --container-format ova or docker",
            ),
            Self::Ovf => f.write_str(
                "this is an OVF descriptor, not a disk image: upload the disk file that it names, usually a .vmdk",
            ),
            Self::Wim => f.write_str(
                "this is a Windows WIM archive, not a disk image: install Windows from it in a VM, and upload that VM's disk",
            ),
            Self::Vma => f.write_str(
                "this is a Proxmox backup (VMA), not a disk image: unpack it with `vma extract FILE FOLDER`, and upload \
                 the raw disk in it",
            ),
            Self::Html => write!(f, "this is an HTML page, {FAILED}"),
            Self::XmlError => write!(f, "this is an error message in XML, {FAILED}"),
            Self::LfsPointer => {
                f.write_str("this is a Git LFS pointer, not a disk image: fetch the file with `git lfs pull`")
            }
            Self::Text => f.write_str(
                "this is text, not a disk image: read it with `head FILE`; it may be an error message or a checksum \
                 that was downloaded in place of the image",
            ),
        }
    }
}

/// The first bytes of a stream.
#[derive(Debug, Default)]
pub(crate) struct Beginning(Vec<u8>);

impl Beginning {
    pub(crate) fn see(&mut self, bytes: &[u8]) {
        self.0.extend(bytes.iter().take(BEGINNING_BYTES - self.0.len()));
    }

    /// What the stream is, if it is known not to be a disk.
    pub(crate) fn foreign(&self) -> Option<Foreign> {
        let bytes = self.0.as_slice();
        if let Some((_, name, command)) = COMPRESSED.into_iter().find(|(mark, ..)| bytes.starts_with(mark)) {
            return Some(Foreign::Compressed { name, command });
        }
        if bytes.get(TAR_MARK_AT..).is_some_and(|rest| rest.starts_with(b"ustar")) {
            return Some(Foreign::Tar);
        }
        if bytes.starts_with(b"MSWIM\0\0\0") {
            return Some(Foreign::Wim);
        }
        if bytes.starts_with(b"VMA\0\0\0\0\x01") {
            return Some(Foreign::Vma);
        }
        let text = text(bytes)?.to_ascii_lowercase();
        let text = text.trim_start_matches('\u{feff}').trim_start();
        Some(match text.starts_with('<') {
            true if text.contains("<envelope") || text.contains("<ovf:envelope") => Foreign::Ovf,
            true if HTML_TAGS.iter().any(|tag| text.contains(tag)) => Foreign::Html,
            true if text.contains("<error>") => Foreign::XmlError,
            false if text.starts_with("version https://git-lfs.") => Foreign::LfsPointer,
            _ => Foreign::Text,
        })
    }
}

/// The bytes as text, if they are that: in UTF-8, an older code page, or UTF-16 as PowerShell saves a download.
fn text(bytes: &[u8]) -> Option<String> {
    let text = match bytes.strip_prefix(b"\xff\xfe") {
        Some(wide) => {
            let units: Vec<u16> = wide.as_chunks().0.iter().copied().map(u16::from_le_bytes).collect();
            String::from_utf16_lossy(&units)
        }
        None => String::from_utf8_lossy(bytes).into_owned(),
    };
    let is_binary = text.chars().any(|c| c.is_ascii_control() && !c.is_ascii_whitespace());
    (!is_binary && text.chars().any(|c| c.is_ascii_alphanumeric())).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{judge, put};
    use crate::{DiskFormat, Inspector, Refusal};

    #[test]
    fn a_file_that_is_no_disk_is_named_whatever_disk_it_is_declared_to_be() {
        let mut tar = vec![0; 40 << 10];
        put(&mut tar, TAR_MARK_AT, b"ustar  \0");
        let wide: Vec<u8> = "\u{feff}<html>".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let cases: [(&[u8], &str); 16] = [
            (b"<title>404</title>", "HTML page"),
            (b"<?xml version=\"1.0\"?>\n<Envelope xmlns=\"x\">", "OVF descriptor"),
            (b"<ovf:Envelope>", "OVF descriptor"),
            (b"MSWIM\0\0\0\xd0\0", "WIM"),
            (b"VMA\0\0\0\0\x01", "vma extract"),
            (b"<!DOCTYPE HTML PUBLIC \"-//IETF//DTD HTML 2.0//EN\">\n", "HTML page"),
            (b"\xef\xbb\xbf\r\n<!-- x -->\n<HTML lang=de>Gr\xfc\xdfe", "HTML page"),
            (b"<?xml version=\"1.0\"?>\n<html xmlns=\"x\">", "HTML page"),
            (b"<h1>Not Found</h1>", "HTML page"),
            (&wide, "HTML page"),
            (b"<?xml version=\"1.0\"?>\n<Error><Code>NoSuchKey</Code>", "in XML"),
            (b"version https://git-lfs.github.com/spec/v1\n", "git lfs pull"),
            (&tar, "tar -xf"),
            (b"\x1f\x8b\x08\0", "gunzip"),
            (b"\xfd7zXZ\0\0", "unxz"),
            (b"7z\xbc\xaf\x27\x1c\0", "7z x"),
        ];
        for (file, words) in cases {
            for declared in [DiskFormat::Raw, DiskFormat::Qcow2, DiskFormat::Iso] {
                let refusal = judge(declared, file).expect_err(words).to_string();
                assert!(
                    refusal.contains(words) && !refusal.contains("--disk-format"),
                    "{refusal}"
                );
            }
            assert!(judge(DiskFormat::Ari, file).is_ok(), "{words}");
            let mut lenient = Inspector::lenient(DiskFormat::Raw);
            assert!(lenient.take(file).and_then(|()| lenient.end()).is_ok(), "{words}");
        }
    }

    #[test]
    fn other_text_is_still_stored_as_raw() {
        for text in ["hello", "404: Not Found", "{\"a\": 1}", "<a/>", "see <html>"] {
            assert_eq!(judge(DiskFormat::Raw, text.as_bytes()), Ok(text.len() as u64));
            let refused = judge(DiskFormat::Qcow2, text.as_bytes());
            assert_eq!(refused, Err(Refusal::Foreign(Foreign::Text)), "{text}");
        }
        assert!(judge(DiskFormat::Raw, b"<html>\0\0\0").is_ok(), "a page has no zeros");
    }
}
