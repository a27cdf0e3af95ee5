//! Request documents are parsed by the rules of XML or refused entirely, and responses have AWS's order of elements.

use crate::kit::{Call, Edge, Reply};
use crate::sign::{Signature, encode};

async fn delete(edge: &Edge, document: impl AsRef<[u8]>) -> Reply {
    Call::post("/bkt")
        .query("delete", "")
        .document(document)
        .send(edge)
        .await
}

async fn exists(edge: &Edge, key: &str) -> bool {
    Call::head(&format!("/bkt/{}", encode(key, true)))
        .send(edge)
        .await
        .status
        == 200
}

async fn put(edge: &Edge, key: &str) {
    Call::put(&format!("/bkt/{}", encode(key, true))).send(edge).await.ok();
}

/// The names of the elements at one depth; the root is at 0.
fn names_at(reply: &Reply, wanted: usize) -> String {
    let (text, mut depth, mut names) = (reply.text(), 0, Vec::new());
    for tag in text.split('<').skip(1).filter(|tag| !tag.starts_with('?')) {
        if tag.starts_with('/') {
            depth -= 1;
            continue;
        }
        if depth == wanted {
            names.push(tag.split([' ', '>']).next().unwrap_or_default());
        }
        depth += 1;
    }
    names.join(" ")
}

#[tokio::test]
async fn a_delete_removes_the_key_that_the_xml_names() {
    let edge = Edge::with_bucket().await;
    put(&edge, "report").await;
    for (written, key) in [
        ("report<![CDATA[&old]]>", "report&old"),
        ("<![CDATA[a]]]]><![CDATA[>]]>report", "a]]>report"),
        ("re<!-- x -->port<?pi?>2", "report2"),
        ("report&amp;amp;&lt;&quot;", "report&amp;<\""),
        ("report&#x1F600;&#128512;", "report😀😀"),
        ("report&#13;", "report\r"),
        ("report\r\n", "report\n"),
        ("report&#x1;\u{2}", "report\u{1}\u{2}"),
        (" report ", " report "),
        ("\u{feff}report", "\u{feff}report"),
    ] {
        put(&edge, key).await;
        let document = format!("<Delete><Object><Key>{written}</Key></Object></Delete>");
        delete(&edge, document).await.ok();
        assert!(!exists(&edge, key).await && exists(&edge, "report").await, "{written}");
    }
}

#[tokio::test]
async fn a_document_that_cannot_be_read_whole_deletes_nothing() {
    let edge = Edge::with_bucket().await;
    put(&edge, "k").await;
    let object = "<Object><Key>k</Key></Object>";
    for document in [
        format!("<!DOCTYPE Delete [<!ENTITY e \"x\">]><Delete>{object}</Delete>"),
        format!("<Delete>{object}<DryRun>true</DryRun></Delete>"),
        format!("<Delete>{object}text</Delete>"),
        format!("<Delete>{object}</Delete>text"),
        format!("<Delete>{object}</Delete><Delete/>"),
        format!("<Delete>{object}"),
        format!("<Other>{object}</Other>"),
        format!("<Delete xmlns='{}'>{object}</Delete>", "a".repeat(1024)),
        format!("<Delete a=b>{object}</Delete>"),
        format!("<Delete>{object}<Quiet>maybe</Quiet></Delete>"),
        format!("<Delete>{object}<Object><Key>k&e;</Key></Object></Delete>"),
        format!("<Delete>{object}<Object><Key>k&</Key></Object></Delete>"),
        format!("<Delete>{object}<Object><Key>k<b/></Key></Object></Delete>"),
        format!("<Delete>{object}<Object><Key>a</Key><Key>k</Key></Object></Delete>"),
        format!("<Delete>{object}<Object><Key>k</Key><VersionID>1</VersionID></Object></Delete>"),
        "<Delete><x:Object><x:Key>k</x:Key></x:Object></Delete>".to_owned(),
        "<Delete xmlns='a'><Object xmlns='b'><Key>k</Key></Object></Delete>".to_owned(),
        format!("<?xml version='1.0' encoding='ISO-8859-1'?><Delete>{object}<Object><Key>Ü</Key></Object></Delete>"),
    ] {
        assert_eq!(delete(&edge, &document).await.error(), "400 MalformedXML", "{document}");
    }
    let no_version = delete(&edge, "<Delete><Object><Key>k</Key><VersionId/></Object></Delete>").await;
    assert_eq!(no_version.element("Code"), "InvalidArgument");
    assert!(exists(&edge, "k").await);
}

#[tokio::test]
async fn documents_that_aws_or_minio_accept_are_accepted() {
    let edge = Edge::with_bucket().await;
    for (document, quiet) in [
        (
            "<Delete><Quiet>True</Quiet><Object><Key>k</Key></Object></Delete>",
            true,
        ),
        (
            "\u{feff}\n<?xml version='1.0'?>\n<Delete>\n <Object><Key>k</Key></Object>\n <Quiet> 1 </Quiet></Delete>\n",
            true,
        ),
        (
            "<s:Delete xmlns:s='x'><s:Object><s:Key>k</s:Key></s:Object><s:Quiet/></s:Delete>",
            false,
        ),
    ] {
        put(&edge, "k").await;
        assert_eq!(delete(&edge, document).await.ok().elements("Deleted").is_empty(), quiet);
        assert!(!exists(&edge, "k").await, "{document}");
    }
    for root in ["CompletedMultipartUpload", "MultipartUpload"] {
        let begun = Call::post("/bkt/m").query("uploads", "").send(&edge).await.ok();
        let of_upload = |call: Call| call.query("uploadId", &begun.element("UploadId"));
        let part = of_upload(Call::put("/bkt/m")).query("partNumber", "1").body(root);
        let etag = part.send(&edge).await.ok().header("etag").to_owned();
        let complete = |number: &str| {
            let part = format!(
                "<PartNumber>{number}</PartNumber><ETag>\n<![CDATA[{etag}]]>\n</ETag><Size>9</Size><ChecksumSHA1/>"
            );
            of_upload(Call::post("/bkt/m")).body(format!("<{root}><Part>{part}</Part></{root}>"))
        };
        complete("1x").send(&edge).await.is("400 MalformedXML");
        complete(" 1 ").send(&edge).await.ok();
        assert_eq!(Call::get("/bkt/m").send(&edge).await.text(), root);
    }
}

/// Reading the attributes would take quadratic time, and then report the second `xmlns`.
#[tokio::test]
async fn a_long_tag_is_refused_before_its_attributes_are_read() {
    let edge = Edge::with_bucket().await;
    let (value, repeats) = ("x".repeat(1000), " a=''".repeat(1000));
    let refused = delete(&edge, format!("<Delete xmlns='x' a='{value}'{repeats} xmlns='y'/>")).await;
    assert!(refused.is("400 MalformedXML").text().contains("start tag is longer"));
}

#[tokio::test]
async fn a_namespace_prefix_ends_with_its_element() {
    let edge = Edge::with_bucket().await;
    let first = "<Object xmlns:s='x'><s:Key>a</s:Key></Object>";
    delete(&edge, format!("<Delete>{first}</Delete>")).await.ok();
    let refused = delete(
        &edge,
        format!("<Delete>{first}<Object><s:Key>b</s:Key></Object></Delete>"),
    )
    .await;
    assert!(refused.is("400 MalformedXML").text().contains("unknown namespace"));
}

/// A new operation that s3s parses alone fails here.
#[tokio::test]
async fn every_operation_with_a_document_has_a_schema() {
    let edge = Edge::with_bucket().await;
    for (operation, _) in proxy::s3::OPERATIONS {
        let mut call = crate::policy_walk::of(operation, "1");
        if call.body.starts_with(b"<") {
            let document = [b"<!DOCTYPE a>", &call.body[..]].concat();
            call.headers.retain(|(name, _)| name != "content-md5");
            let refused = call.document(document).send(&edge).await;
            assert!(refused.element("Message").contains("DOCTYPE"), "{operation}");
        }
    }
    let minio = "<VersioningConfiguration><Status>Enabled</Status><ExcludeFolders>true</ExcludeFolders></VersioningConfiguration>";
    let refused = Call::put("/bkt").query("versioning", "").body(minio).send(&edge).await;
    assert!(refused.is("400 MalformedXML").text().contains("ExcludeFolders"));
    let neutral = minio.replace("true", "false") + "\0";
    Call::put("/bkt")
        .query("versioning", "")
        .body(neutral)
        .send(&edge)
        .await
        .ok();
}

#[tokio::test]
async fn a_new_bucket_keeps_its_tags() {
    let edge = Edge::start().await;
    let create = |key: &str| {
        let tags = format!("<Tags><Tag><Key>{key}</Key><Value>a&amp;b</Value></Tag></Tags>");
        Call::put("/bkt").body(format!("<CreateBucketConfiguration>{tags}</CreateBucketConfiguration>"))
    };
    let old_sdk = Call::put("/old").body("<CreateBucketConstraint><LocationConstraint/></CreateBucketConstraint>");
    old_sdk.send(&edge).await.ok();
    create("aws:team").send(&edge).await.is("400 InvalidTag");
    let url = create("team").signed(Signature::Presigned { expires: 60, at: None });
    url.send(&edge).await.is("403 AccessDenied");
    Call::get("/bkt").send(&edge).await.is("404 NoSuchBucket");
    create("team").send(&edge).await.ok();
    create("team").send(&edge).await.ok();
    create("other").send(&edge).await.is("409 BucketAlreadyOwnedByYou");
    let tags = Call::get("/bkt").query("tagging", "").send(&edge).await.ok();
    assert_eq!(tags.elements("Tag"), ["<Key>team</Key><Value>a&amp;b</Value>"]);
    let more = tags.text().replace("</TagSet>", "<Tag><Key>more</Key></Tag></TagSet>");
    Call::put("/bkt").query("tagging", "").body(more).send(&edge).await.ok();
    create("team").send(&edge).await.ok();
}

#[tokio::test]
async fn versions_and_delete_markers_are_listed_by_key_and_newest_first() {
    let edge = Edge::versioned().await;
    for (method, path) in [
        ("PUT", "a"),
        ("DELETE", "a"),
        ("PUT", "a"),
        ("PUT", "b"),
        ("DELETE", "b"),
        ("PUT", "c/d"),
    ] {
        Call::new(method, &format!("/bkt/{path}")).send(&edge).await.ok();
    }
    let empty = Call::get("/bkt").query("versions", "").query("delimiter", "");
    assert!(empty.send(&edge).await.ok().text().contains("<Delimiter"));
    let listed = Call::get("/bkt").query("versions", "").query("delimiter", "/");
    let listed = listed.send(&edge).await.ok();
    assert_eq!(
        names_at(&listed, 1),
        "Name Prefix KeyMarker VersionIdMarker MaxKeys Delimiter IsTruncated \
         Version DeleteMarker Version DeleteMarker Version CommonPrefixes"
    );
    assert_eq!(listed.elements("Key"), ["a", "a", "a", "b", "b"]);
    assert_eq!(listed.elements("IsLatest"), ["true", "false", "false", "true", "false"]);
    assert!(names_at(&listed, 2).starts_with(
        "Key VersionId IsLatest LastModified ETag ChecksumAlgorithm ChecksumType Size Owner StorageClass \
         Key VersionId IsLatest LastModified Owner Key"
    ));
}

#[tokio::test]
async fn responses_have_the_order_of_aws() {
    let edge = Edge::with_bucket().await;
    put(&edge, "k").await;
    let begun = Call::post("/bkt/m").query("uploads", "").send(&edge).await.ok();
    let of_upload = |call: Call| call.query("uploadId", &begun.element("UploadId"));
    let part = of_upload(Call::put("/bkt/m")).query("partNumber", "1");
    let etag = part.send(&edge).await.ok().header("etag").to_owned();
    let complete = format!("<Parts><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></Parts>");
    let attributes = Call::get("/bkt/k").query("attributes", "");
    for (call, depth, names) in [
        (Call::get("/"), 2, "ID DisplayName Bucket"),
        (Call::get("/"), 3, "Name CreationDate"),
        (
            Call::get("/bkt").query("list-type", "2"),
            1,
            "Name Prefix KeyCount MaxKeys IsTruncated Contents",
        ),
        (
            Call::get("/bkt"),
            2,
            "Key LastModified ETag ChecksumAlgorithm ChecksumType Size Owner StorageClass",
        ),
        (
            Call::get("/bkt").query("uploads", ""),
            2,
            "Key UploadId Initiator Owner StorageClass Initiated ChecksumAlgorithm ChecksumType",
        ),
        (
            of_upload(Call::get("/bkt/m")),
            2,
            "ID DisplayName ID DisplayName PartNumber LastModified ETag Size ChecksumCRC64NVME",
        ),
        (
            of_upload(Call::post("/bkt/m")).body(complete),
            1,
            "Location Bucket Key ETag ChecksumCRC64NVME ChecksumType",
        ),
        (Call::get("/bkt").query("acl", ""), 1, "Owner AccessControlList"),
        (
            attributes.header("x-amz-object-attributes", "ObjectSize,Checksum,StorageClass,ETag"),
            1,
            "ETag Checksum StorageClass ObjectSize",
        ),
    ] {
        assert_eq!(names_at(&call.send(&edge).await.ok(), depth), names);
    }
}
