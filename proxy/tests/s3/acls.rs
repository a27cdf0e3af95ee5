//! ACLs and object ownership.

use access_policy::Ownership;

use crate::kit::{Call, Edge, Reply, Setup};
use crate::sign::Signature;

const DENIED: &str = "403 AccessDenied";
const OFF: &str = "400 AccessControlListNotSupported";
const ACL: &str = "x-amz-acl";

fn alt(call: Call) -> Call {
    call.by("alt", "alt-secret")
}

fn anonymous(call: Call) -> Call {
    call.signed(Signature::Anonymous)
}

fn put_acl(path: &str) -> Call {
    Call::put(path).query("acl", "")
}

fn get_acl(path: &str) -> Call {
    Call::get(path).query("acl", "")
}

fn ownership(name: &str) -> Call {
    let body = format!("<OwnershipControls><Rule><ObjectOwnership>{name}</ObjectOwnership></Rule></OwnershipControls>");
    Call::put("/bkt").query("ownershipControls", "").body(body)
}

pub(crate) fn block(setting: &str) -> Call {
    let body = format!("<PublicAccessBlockConfiguration><{setting}>true</{setting}></PublicAccessBlockConfiguration>");
    Call::put("/bkt").query("publicAccessBlock", "").body(body)
}

fn document(owner: &str, grantee: &str, permission: &str) -> String {
    format!(
        "<AccessControlPolicy><Owner><ID>{owner}</ID></Owner><AccessControlList><Grant>\
         <Grantee xmlns:xsi='http://www.w3.org/2001/XMLSchema-instance' xsi:type='CanonicalUser'><ID>{grantee}</ID></Grantee>\
         <Permission>{permission}</Permission></Grant></AccessControlList></AccessControlPolicy>"
    )
}

async fn start(setup: Setup) -> Edge {
    let edge = Edge::start_with(setup).await;
    for project in ["main", "alt"] {
        let created = edge.iam.directory().create_project(project, Some(project.into())).await;
        created.expect("a project that grants can name");
    }
    edge
}

pub(crate) async fn with_acls(canned: &str) -> Edge {
    let edge = start(Setup::default()).await;
    let create = Call::put("/bkt").header("x-amz-object-ownership", "ObjectWriter");
    create.header(ACL, canned).send(&edge).await.ok();
    edge
}

/// Sends the requests in order, checks each status and error code, and returns the last response.
pub(crate) async fn expect(edge: &Edge, steps: impl IntoIterator<Item = (Call, &str)>) -> Reply {
    let mut last = Reply::default();
    for (step, (call, expected)) in steps.into_iter().enumerate() {
        last = call.clone().send(edge).await;
        assert_eq!(last.error(), expected, "step {step}: {call:?}: {}", last.text());
    }
    last
}

#[tokio::test]
async fn each_permission_grants_only_its_operations() {
    let edge = with_acls("private").await;
    Call::put("/bkt/k").send(&edge).await.ok();
    for (permission, expected) in [
        ("READ", [200, 403, 403, 403]),
        ("WRITE", [403, 200, 403, 403]),
        ("READ_ACP", [403, 403, 200, 403]),
        ("WRITE_ACP", [403, 403, 403, 200]),
        ("FULL_CONTROL", [200; 4]),
    ] {
        for path in ["/bkt", "/bkt/k"] {
            let grant = put_acl(path).body(document("main", "alt", permission));
            grant.clone().send(&edge).await.ok();
            let calls = [Call::get(path), Call::put("/bkt/new"), get_acl(path), grant];
            for (call, status) in calls.into_iter().zip(expected) {
                assert_eq!(
                    alt(call.clone()).send(&edge).await.status,
                    status,
                    "{permission} {call:?}"
                );
                anonymous(call).send(&edge).await.is(DENIED);
            }
        }
    }
}

#[tokio::test]
async fn an_acl_belongs_to_one_version_and_is_not_copied() {
    let edge = Edge::versioned().await;
    ownership("ObjectWriter").send(&edge).await.ok();
    let first = Call::put("/bkt/k").header(ACL, "public-read").send(&edge).await.ok();
    let old = |call: Call| call.query("versionId", first.header("x-amz-version-id"));
    let copy = Call::put("/bkt/copy").header("x-amz-copy-source", "/bkt/k");
    let steps = [
        (anonymous(Call::get("/bkt/k")), "200"),
        (copy.clone(), "200"),
        (anonymous(Call::get("/bkt/copy")), DENIED),
        (copy.header(ACL, "authenticated-read"), "200"),
        (anonymous(Call::get("/bkt/copy")), DENIED),
        (alt(Call::get("/bkt/copy")), "200"),
        (Call::put("/bkt/k"), "200"),
        (anonymous(Call::get("/bkt/k")), DENIED),
        (anonymous(old(Call::get("/bkt/k"))), "200"),
        (old(put_acl("/bkt/k")).header(ACL, "private"), "200"),
        (anonymous(old(Call::get("/bkt/k"))), DENIED),
    ];
    expect(&edge, steps).await;
}

#[tokio::test]
async fn a_multipart_upload_passes_its_acl_to_the_object() {
    let edge = with_acls("private").await;
    let create = Call::post("/bkt/k").query("uploads", "").header(ACL, "public-read");
    let id = create.send(&edge).await.ok().element("UploadId");
    let part = Call::put("/bkt/k").query("uploadId", &id).query("partNumber", "1");
    let etag = part.body("x").send(&edge).await.ok().header("etag").to_owned();
    let parts = format!("<Parts><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></Parts>");
    let complete = Call::post("/bkt/k").query("uploadId", &id).body(parts);
    expect(&edge, [(complete, "200"), (anonymous(Call::get("/bkt/k")), "200")]).await;
}

#[tokio::test]
async fn the_ownership_setting_decides_who_owns_an_upload() {
    let edge = with_acls("public-read-write").await;
    for (setting, canned, writer_reads, bucket_owner_reads) in [
        ("ObjectWriter", "private", "200", DENIED),
        ("ObjectWriter", "bucket-owner-full-control", "200", "200"),
        ("BucketOwnerPreferred", "bucket-owner-read", "200", "200"),
        ("BucketOwnerPreferred", "bucket-owner-full-control", DENIED, "200"),
    ] {
        let steps = [
            (ownership(setting), "200"),
            (alt(Call::put("/bkt/k")).header(ACL, canned), "200"),
            (alt(Call::get("/bkt/k")), writer_reads),
            (Call::get("/bkt/k"), bucket_owner_reads),
            (Call::delete("/bkt/k"), "204"),
            (anonymous(Call::put("/bkt/k")).header(ACL, canned), "200"),
            (anonymous(Call::get("/bkt/k")), DENIED),
            (get_acl("/bkt/k"), "200"),
        ];
        assert_eq!(expect(&edge, steps).await.elements("ID"), ["main", "main"]);
    }
}

#[tokio::test]
async fn enforced_ownership_suspends_object_acls() {
    let edge = with_acls("public-read-write").await;
    let controls = |method| Call::new(method, "/bkt").query("ownershipControls", "");
    let off = [
        (alt(Call::put("/bkt/k")).header(ACL, "public-read"), "200"),
        (
            ownership("BucketOwnerEnforced"),
            "400 InvalidBucketAclWithObjectOwnership",
        ),
        (put_acl("/bkt").header(ACL, "private"), "200"),
        (ownership("BucketOwnerEnforced"), "200"),
        (alt(Call::get("/bkt/k")), DENIED),
        (put_acl("/bkt").header(ACL, "public-read"), OFF),
        (Call::put("/bkt/new").header("x-amz-grant-read", "id=alt"), OFF),
        (get_acl("/bkt/k"), "200"),
    ];
    assert_eq!(expect(&edge, off).await.elements("ID"), ["main", "main"]);
    let on = [
        (controls("DELETE"), "204"),
        (controls("GET"), "404 OwnershipControlsNotFoundError"),
        (anonymous(Call::get("/bkt/k")), "200"),
    ];
    expect(&edge, on).await;
}

#[tokio::test]
async fn the_block_refuses_or_ignores_public_acls() {
    let edge = with_acls("private").await;
    let steps = [
        (Call::put("/bkt/k").header(ACL, "public-read"), "200"),
        (block("BlockPublicAcls"), "200"),
        (Call::put("/bkt/new").header(ACL, "public-read"), DENIED),
        (put_acl("/bkt/k").header(ACL, "authenticated-read"), DENIED),
        (put_acl("/bkt").header(ACL, "public-read"), DENIED),
        (
            Call::put("/bkt/new").header("x-amz-grant-read", "id=main, ID=\"alt\""),
            "200",
        ),
        (anonymous(Call::get("/bkt/k")), "200"),
        (block("IgnorePublicAcls"), "200"),
        (anonymous(Call::get("/bkt/k")), DENIED),
        (alt(Call::get("/bkt/new")), "200"),
    ];
    expect(&edge, steps).await;
}

#[tokio::test]
async fn sharing_an_upload_needs_put_object_acl() {
    let edge = with_acls("private").await;
    let deny =
        r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:PutObjectAcl","Resource":"arn:aws:s3:::bkt/*"}}"#;
    Call::put("/bkt").query("policy", "").body(deny).send(&edge).await.ok();
    let copy = Call::put("/bkt/copy").header("x-amz-copy-source", "/bkt/k");
    for call in [Call::put("/bkt/k"), Call::post("/bkt/k").query("uploads", ""), copy] {
        let steps = [
            (call.clone().header(ACL, "private"), "200"),
            (call.clone().header(ACL, "public-read"), DENIED),
            (call.query("x-amz-grant-read", "id=alt"), DENIED),
        ];
        expect(&edge, steps).await;
    }
}

#[tokio::test]
async fn new_buckets_get_the_defaults_and_existing_ones_keep_their_settings() {
    let mut setup = Setup::default();
    setup.options.new_buckets.object_ownership = Ownership::ObjectWriter;
    setup.options.new_buckets.block_public_access = true;
    let edge = start(setup).await;
    let shared = Call::put("/bkt").header("x-amz-grant-read", "id=alt");
    let with = |name| shared.clone().header("x-amz-object-ownership", name);
    let steps = [
        (
            Call::put("/bkt").header(ACL, "public-read"),
            "400 InvalidBucketAclWithBlockPublicAccessError",
        ),
        (with("BucketOwnerEnforced"), "400 InvalidBucketAclWithObjectOwnership"),
        (with("Nobody"), "400 InvalidArgument"),
        (Call::head("/bkt"), "404"),
        (shared.clone(), "200"),
        (shared.clone(), "200"),
        (Call::put("/bkt").header(ACL, "private"), "200"),
        (
            Call::put("/bkt").header("x-amz-grant-write", "id=alt"),
            "409 BucketAlreadyOwnedByYou",
        ),
        (alt(Call::get("/bkt")), "200"),
        (alt(Call::put("/bkt/k")), DENIED),
        (put_acl("/bkt").header(ACL, "public-read"), DENIED),
    ];
    expect(&edge, steps).await;
}

#[tokio::test]
async fn invalid_acls_change_nothing() {
    let edge = with_acls("private").await;
    Call::put("/bkt/k").send(&edge).await.ok();
    for path in ["/bkt", "/bkt/k"] {
        let read = |grantees: &str| put_acl(path).header("x-amz-grant-read", grantees);
        let body = |owner, grantee: &str, permission| put_acl(path).body(document(owner, grantee, permission));
        let steps = [
            (put_acl(path), "400 MissingRequestBodyError"),
            (read("alt"), "400 InvalidArgument"),
            (read("id="), "400 InvalidArgument"),
            (read("id=nobody"), "400 InvalidArgument"),
            (read("uri=everyone"), "400 InvalidArgument"),
            (
                read("emailAddress=a@example.org"),
                "400 UnresolvableGrantByEmailAddress",
            ),
            (read(&["id=alt"; 101].join(",")), "400 MalformedACLError"),
            (read("id=alt").header(ACL, "private"), "400 InvalidRequest"),
            (put_acl(path).header("x-amz-grant-all", "id=alt"), "501 NotImplemented"),
            (body("alt", "alt", "READ"), DENIED),
            (body("main", "alt", "ALL"), "400 MalformedACLError"),
            (body("main", &"a".repeat(60_000), "READ"), "400 InvalidArgument"),
            (
                body("main", "alt", "READ").header(ACL, "private"),
                "400 UnexpectedContent",
            ),
            (ownership("Nobody"), "400 MalformedXML"),
            (get_acl(path), "200"),
        ];
        assert_eq!(expect(&edge, steps).await.elements("ID"), ["main", "main"]);
    }
}

#[tokio::test]
async fn sec_1_a_grant_does_not_reveal_the_name_of_a_project() {
    let edge = with_acls("private").await;
    let created = edge
        .iam
        .directory()
        .create_project("secret", Some("third".into()))
        .await;
    created.expect("a project");
    Call::put("/bkt/k").send(&edge).await.ok();
    for path in ["/bkt", "/bkt/k"] {
        let steps = [
            (put_acl(path).header("x-amz-grant-read", "id=third"), "200"),
            (get_acl(path), "200"),
        ];
        let names = expect(&edge, steps).await.elements("DisplayName");
        assert!(names.iter().any(|name| name == "third"), "{names:?}");
    }
}

#[tokio::test]
async fn a_shard_is_asked_to_compare_owners_only_after_the_upgrade() {
    let edge = Edge::start().await;
    edge.cluster.metadata.reset(3);
    for project in ["main", "alt"] {
        let created = edge.iam.directory().create_project(project, Some(project.into())).await;
        created.expect("a project that grants can name");
    }
    let create = Call::put("/bkt").header("x-amz-object-ownership", "ObjectWriter");
    let grant = put_acl("/bkt").body(document("main", "alt", "WRITE"));
    let write = || (alt(Call::put("/bkt/k")), "200");
    let was_sent = |condition: &str| format!("{:?}", edge.cluster.metadata.commands()).contains(condition);
    expect(&edge, [(create, "200"), (grant, "200"), write(), write()]).await;
    assert!(was_sent("ETagIn(") && !was_sent("Owned {"));
    edge.cluster.metadata.raise(4);
    expect(&edge, [write()]).await;
    assert!(was_sent("Owned {"));
}
