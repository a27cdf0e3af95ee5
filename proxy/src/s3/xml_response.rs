//! Brings the XML that s3s writes into AWS's form: the namespace on the root, AWS's order of elements, and control characters
//! as references. Some clients read elements in order, and XML parsers turn a bare carriage return into a line feed.
//!
//! The input is always s3s's output or our own, in which every `<` begins a tag and no element is self-closing.

use std::fmt::Write;

use bytes::Bytes;

const NAMESPACE: &str = " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";

/// The order of an element's children; s3s sorts most of them by name. Children that are not listed come last.
fn order(parent: &str) -> &'static str {
    match parent {
        "ListAllMyBucketsResult" => "Owner Buckets",
        "Bucket" => "Name CreationDate",
        "Owner" | "Initiator" | "Grantee" => "ID DisplayName",
        "ListBucketResult" => {
            "Name Prefix StartAfter Marker NextMarker ContinuationToken NextContinuationToken KeyCount MaxKeys Delimiter \
             EncodingType IsTruncated"
        }
        "ListVersionsResult" => {
            "Name Prefix KeyMarker VersionIdMarker NextKeyMarker NextVersionIdMarker MaxKeys Delimiter EncodingType \
             IsTruncated"
        }
        "ListMultipartUploadsResult" => {
            "Bucket KeyMarker UploadIdMarker NextKeyMarker NextUploadIdMarker Delimiter Prefix MaxUploads EncodingType \
             IsTruncated Upload CommonPrefixes"
        }
        "Upload" => "Key UploadId Initiator Owner StorageClass Initiated",
        "ListPartsResult" => {
            "Bucket Key UploadId Initiator Owner StorageClass ChecksumAlgorithm ChecksumType PartNumberMarker \
             NextPartNumberMarker MaxParts IsTruncated Part"
        }
        "Part" => "PartNumber LastModified ETag Size",
        "InitiateMultipartUploadResult" => "Bucket Key UploadId",
        "CompleteMultipartUploadResult" => "Location Bucket Key ETag",
        "CopyObjectResult" | "CopyPartResult" => "LastModified ETag",
        "Deleted" | "Error" => "Key VersionId",
        "AccessControlPolicy" => "Owner AccessControlList",
        "Rule" => {
            "ID Prefix Filter Status Transition Expiration NoncurrentVersionTransition NoncurrentVersionExpiration"
        }
        "Filter" | "And" => "Prefix Tag",
        "NoncurrentVersionTransition" | "NoncurrentVersionExpiration" => "NoncurrentDays",
        "WebsiteConfiguration" => "IndexDocument ErrorDocument",
        "Condition" => "KeyPrefixEquals",
        "Redirect" => "Protocol HostName ReplaceKeyPrefixWith ReplaceKeyWith",
        "DefaultRetention" => "Mode",
        "CORSRule" => "ID AllowedOrigin AllowedMethod MaxAgeSeconds ExposeHeader AllowedHeader",
        "GetObjectAttributesResponse" => "ETag Checksum ObjectParts StorageClass ObjectSize",
        "ObjectParts" => "PartsCount PartNumberMarker NextPartNumberMarker MaxParts IsTruncated Part",
        "PublicAccessBlockConfiguration" => "BlockPublicAcls IgnorePublicAcls BlockPublicPolicy RestrictPublicBuckets",
        _ => "",
    }
}

/// The last children of the root, which an operation wrote itself in their final form; a response extension.
#[derive(Clone)]
pub(crate) struct Entries(pub(crate) String);

impl Entries {
    /// Adds them to a document that is [`completed`].
    pub(crate) fn added_to(&self, document: &[u8]) -> Bytes {
        let end = document.iter().rposition(|byte| *byte == b'<').unwrap_or(0);
        [&document[..end], self.0.as_bytes(), &document[end..]].concat().into()
    }
}

/// The document as AWS writes it; `None` if it is no document.
pub(crate) fn completed(document: &Bytes) -> Option<Bytes> {
    let text = std::str::from_utf8(document).ok()?;
    let root_at = text
        .match_indices('<')
        .find(|(at, _)| !text[*at..].starts_with("<?"))?
        .0;
    let (root, _) = Element::split(&text[root_at..])?;
    let mut out = String::with_capacity(text.len() + NAMESPACE.len());
    out.push_str(&text[..root_at]);
    match root.name {
        // AWS sends these without a namespace.
        "Error" | "PostResponse" => push_text(&mut out, &text[root_at..]),
        name if root.start_tag.len() == name.len() + 2 => root.write(&format!("<{name}{NAMESPACE}>"), &mut out)?,
        _ => root.write(root.start_tag, &mut out)?,
    }
    Some(out.into())
}

struct Element<'a> {
    name: &'a str,
    start_tag: &'a str,
    content: &'a str,
    end_tag: &'a str,
}

impl<'a> Element<'a> {
    /// The element at the start of `text`, and the text after it.
    fn split(text: &'a str) -> Option<(Self, &'a str)> {
        let (start_tag, rest) = text.split_at(text.find('>')? + 1);
        let name = start_tag.strip_prefix('<')?.split([' ', '>']).next()?;
        let mut depth = 1_usize;
        let (end, _) = rest.match_indices('<').find(|(at, _)| {
            depth = if rest[*at..].starts_with("</") {
                depth - 1
            } else {
                depth + 1
            };
            depth == 0
        })?;
        let (content, rest) = rest.split_at(end);
        let (end_tag, rest) = rest.split_at(rest.find('>')? + 1);
        let element = Self {
            name,
            start_tag,
            content,
            end_tag,
        };
        Some((element, rest))
    }

    fn write(&self, start_tag: &str, out: &mut String) -> Option<()> {
        out.push_str(start_tag);
        let (mut children, mut rest) = (Vec::new(), self.content);
        while rest.starts_with('<') {
            let (child, after) = Self::split(rest)?;
            children.push(child);
            rest = after;
        }
        if children.len() > 1 {
            let order: Vec<&str> = order(self.name).split(' ').collect();
            children.sort_by_cached_key(|child| {
                let rank = order.iter().position(|name| *name == child.name);
                rank.unwrap_or(order.len())
            });
        }
        for child in children {
            child.write(child.start_tag, out)?;
        }
        push_text(out, rest);
        out.push_str(self.end_tag);
        Some(())
    }
}

/// Appends the text of an element in [`Entries`].
pub(crate) fn push_escaped(out: &mut String, text: &str) {
    push_text(out, &quick_xml::escape::escape(text));
}

fn push_text(out: &mut String, mut text: &str) {
    while let Some(at) = text
        .bytes()
        .position(|byte| byte < b' ' && !matches!(byte, b'\t' | b'\n'))
    {
        let _ = write!(out, "{}&#{};", &text[..at], text.as_bytes()[at]);
        text = &text[at + 1..];
    }
    out.push_str(text);
}

#[cfg(test)]
mod tests {
    use super::{NAMESPACE, completed};

    fn of(text: &'static str) -> Option<String> {
        completed(&text.into()).map(|bytes| String::from_utf8(bytes.to_vec()).expect("text"))
    }

    #[test]
    fn roots_get_the_namespace_and_children_their_order() {
        assert_eq!(
            of("<?xml?><CopyObjectResult><X>z</X><ETag>x</ETag><LastModified>y</LastModified></CopyObjectResult>"),
            Some(format!(
                "<?xml?><CopyObjectResult{NAMESPACE}><LastModified>y</LastModified><ETag>x</ETag><X>z</X></CopyObjectResult>"
            ))
        );
        for whole in [
            "<A xmlns=\"x\"><B>c</B></A>",
            "<Error><Code>x</Code><Key>k</Key></Error>",
        ] {
            assert_eq!(of(whole).as_deref(), Some(whole));
        }
        for other in ["<A/>", "", "<", "text", "<?xml", "<A>"] {
            assert_eq!(of(other), None, "{other}");
        }
    }

    #[test]
    fn key_1_control_characters_come_back() {
        assert_eq!(
            of("<A x=\"y\">a\rb\r\nc\x01</A>").as_deref(),
            Some("<A x=\"y\">a&#13;b&#13;\nc&#1;</A>")
        );
    }
}
