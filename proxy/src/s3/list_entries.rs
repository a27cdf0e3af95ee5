//! Writes the entries of object and version listings as XML, in AWS's order of elements.
//!
//! s3s would sort the elements by name, and reordering a full page costs more than reading it. It would also write all delete
//! markers before all versions, and clients that undo a deletion would then remove the wrong version.

use std::fmt::Write;

use s3s::dto;
use store::{Key, ObjectRow, Page, VersionFound};

use super::checksums;
use super::names::{etag_text, length, listed, timestamp};
use super::owners::Owners;
use super::xml_response::{Entries, push_escaped};
use crate::rules::indirect;

/// The size of a typical entry.
const ENTRY_BYTES: usize = 256;

/// A page of ListObjects or ListObjectsV2. With `url`, keys are percent-encoded.
pub(crate) fn objects(page: &Page<(Key, ObjectRow)>, url: bool, owners: Option<&Owners>) -> Entries {
    write_page(page, url, |xml, key, row| {
        xml.element("Contents", |xml| {
            xml.text("Key", key);
            xml.object(row, owners);
        });
    })
}

/// A page of ListObjectVersions.
pub(crate) fn versions(page: &Page<(Key, VersionFound)>, url: bool, owners: &Owners) -> Entries {
    write_page(page, url, |xml, key, found| match found {
        VersionFound::Object { object, latest } => xml.element("Version", |xml| {
            xml.version(key, &object.version_id(), *latest);
            xml.object(object, Some(owners));
        }),
        VersionFound::Marker { marker, latest } => xml.element("DeleteMarker", |xml| {
            xml.version(key, &marker.version_id(), *latest);
            xml.modified(marker.modified_ms);
            xml.owner(&owners.of_bucket());
        }),
    })
}

fn write_page<T>(page: &Page<(Key, T)>, url: bool, write: impl Fn(&mut Xml, &str, &T)) -> Entries {
    let mut xml = Xml(String::with_capacity(page.entries.len() * ENTRY_BYTES));
    for (key, entry) in &page.entries {
        write(&mut xml, &listed(key, url), entry);
    }
    for prefix in &page.prefixes {
        xml.element("CommonPrefixes", |xml| xml.text("Prefix", &listed(prefix, url)));
    }
    Entries(xml.0)
}

#[derive(Default)]
pub(crate) struct Xml(pub(crate) String);

impl Xml {
    pub(crate) fn element(&mut self, name: &str, content: impl FnOnce(&mut Self)) {
        self.0.extend(["<", name, ">"]);
        content(self);
        self.0.extend(["</", name, ">"]);
    }

    pub(crate) fn text(&mut self, name: &str, text: &str) {
        self.element(name, |xml| push_escaped(&mut xml.0, text));
    }

    pub(crate) fn optional(&mut self, name: &str, text: Option<impl AsRef<str>>) {
        if let Some(text) = text {
            self.text(name, text.as_ref());
        }
    }

    /// For text of ours, which needs no escaping.
    fn word(&mut self, name: &str, word: &str) {
        self.element(name, |xml| xml.0.push_str(word));
    }

    fn version(&mut self, key: &str, id: &str, is_latest: bool) {
        self.text("Key", key);
        self.word("VersionId", id);
        self.word("IsLatest", if is_latest { "true" } else { "false" });
    }

    fn object(&mut self, row: &ObjectRow, owners: Option<&Owners>) {
        let (size, etag) = indirect::told(row);
        self.modified(row.modified_ms);
        self.element("ETag", |xml| xml.0.extend(["\"", &etag_text(&etag), "\""]));
        if let Some(checksum) = &row.checksum {
            self.word("ChecksumAlgorithm", checksums::name(checksum.algorithm));
            self.word("ChecksumType", checksums::kind_name(checksum.kind));
        }
        self.word("Size", &length(size).to_string());
        if let Some(owners) = owners {
            self.owner(&owners.of(&row.extensions));
        }
        self.word("StorageClass", row.extensions.class().name());
    }

    fn modified(&mut self, ms: u64) {
        let time = time::OffsetDateTime::from(timestamp(ms));
        let ((year, month, day), (hour, minute, second, ms)) = (time.to_calendar_date(), time.to_hms_milli());
        let month = u8::from(month);
        let _ = write!(
            self.0,
            "<LastModified>{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{ms:03}Z</LastModified>"
        );
    }

    fn owner(&mut self, owner: &dto::Owner) {
        self.element("Owner", |xml| {
            xml.text("ID", owner.id.as_deref().unwrap_or_default());
            xml.text("DisplayName", owner.display_name.as_deref().unwrap_or_default());
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_field_of_a_time_has_its_width() {
        let mut xml = Xml(String::new());
        xml.modified(981_173_106_007);
        assert_eq!(xml.0, "<LastModified>2001-02-03T04:05:06.007Z</LastModified>");
    }
}
