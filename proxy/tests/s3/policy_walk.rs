//! SEC-1: tries every operation with callers who may not use it: an anonymous client, a user of another project, a read-only
//! user, and a key that was created with a read-only credential.

use crate::bucket_policy::{allow, alt, deny, set_policy};
use crate::kit::{Call, Edge};
use crate::sign::Signature;

const VERSIONING: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const DELETE: &str = "<Delete><Object><Key>k</Key></Object></Delete>";
const DELETE_MD5: &str = "5DKh5iefM5MSKvRILIuFwQ==";
const TAGGING: &str = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
const COMPLETE: &str = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>\"00000000000000000000000000000000\"</ETag></Part></CompleteMultipartUpload>";
const CORS: &str = "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin></CORSRule></CORSConfiguration>";
const LOCK: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";
const HOLD: &str = "<LegalHold><Status>ON</Status></LegalHold>";
const LIFECYCLE: &str = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>";
const ENCRYPTION: &str = "<ServerSideEncryptionConfiguration><Rule><BucketKeyEnabled>true</BucketKeyEnabled></Rule></ServerSideEncryptionConfiguration>";
const POLICY: &str =
    r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/x"}}"#;
const WEBSITE: &str = "<WebsiteConfiguration><IndexDocument><Suffix>i</Suffix></IndexDocument></WebsiteConfiguration>";
const OWNERSHIP: &str =
    "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>";
const REPLICATION: &str = "<ReplicationConfiguration><Role/><Rule><Status>Enabled</Status><Prefix/>\
    <Destination><Bucket>arn:aws:s3:::far</Bucket></Destination></Rule></ReplicationConfiguration>";
const BLOCK: &str =
    "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>";

/// A request for each operation, about the bucket `bkt`, its object `o` and an upload of it.
fn case(operation: &str, id: &str) -> Option<Call> {
    let bucket = |method: fn(&str) -> Call, parameter: &str| Some(method("/bkt").query(parameter, ""));
    let object = |method: fn(&str) -> Call, parameter: &str| Some(method("/bkt/o").query(parameter, ""));
    let upload = |method: fn(&str) -> Call| method("/bkt/o").query("uploadId", id);
    let part = || upload(Call::put).query("partNumber", "1");
    match operation {
        "list_buckets" => Some(Call::get("/")),
        "create_bucket" => Some(Call::put("/bkt")),
        "head_bucket" => Some(Call::head("/bkt")),
        "delete_bucket" => Some(Call::delete("/bkt")),
        "get_bucket_location" => bucket(Call::get, "location"),
        "list_objects" => Some(Call::get("/bkt")),
        "list_objects_v2" => Some(Call::get("/bkt").query("list-type", "2")),
        "list_object_versions" => bucket(Call::get, "versions"),
        "get_bucket_versioning" => bucket(Call::get, "versioning"),
        "put_bucket_versioning" => Some(bucket(Call::put, "versioning")?.body(VERSIONING)),
        "get_object" => Some(Call::get("/bkt/o")),
        "head_object" => Some(Call::head("/bkt/o")),
        "put_object" => Some(Call::put("/bkt/o").body("changed")),
        "delete_object" => Some(Call::delete("/bkt/o")),
        "delete_objects" => Some(
            bucket(Call::post, "delete")?
                .body(DELETE)
                .header("content-md5", DELETE_MD5),
        ),
        "copy_object" => Some(Call::put("/bkt/copy").header("x-amz-copy-source", "bkt/o")),
        "get_object_attributes" => Some(object(Call::get, "attributes")?.header("x-amz-object-attributes", "ETag")),
        "create_multipart_upload" => object(Call::post, "uploads"),
        "upload_part" => Some(part().body("part")),
        "upload_part_copy" => Some(part().header("x-amz-copy-source", "bkt/o")),
        "complete_multipart_upload" => Some(upload(Call::post).body(COMPLETE)),
        "abort_multipart_upload" => Some(upload(Call::delete)),
        "list_parts" => Some(upload(Call::get)),
        "list_multipart_uploads" => bucket(Call::get, "uploads"),
        "get_object_tagging" => object(Call::get, "tagging"),
        "put_object_tagging" => Some(object(Call::put, "tagging")?.body(TAGGING)),
        "delete_object_tagging" => object(Call::delete, "tagging"),
        "get_bucket_tagging" => bucket(Call::get, "tagging"),
        "put_bucket_tagging" => Some(bucket(Call::put, "tagging")?.body(TAGGING)),
        "delete_bucket_tagging" => bucket(Call::delete, "tagging"),
        "get_bucket_cors" => bucket(Call::get, "cors"),
        "put_bucket_cors" => Some(bucket(Call::put, "cors")?.body(CORS)),
        "delete_bucket_cors" => bucket(Call::delete, "cors"),
        "get_bucket_acl" => bucket(Call::get, "acl"),
        "put_bucket_acl" => Some(bucket(Call::put, "acl")?.header("x-amz-acl", "private")),
        "get_object_acl" => object(Call::get, "acl"),
        "put_object_acl" => Some(object(Call::put, "acl")?.header("x-amz-acl", "private")),
        "get_bucket_policy" => bucket(Call::get, "policy"),
        "get_bucket_policy_status" => bucket(Call::get, "policyStatus"),
        "get_bucket_lifecycle_configuration" => bucket(Call::get, "lifecycle"),
        "put_bucket_encryption" => Some(bucket(Call::put, "encryption")?.body(ENCRYPTION)),
        "delete_bucket_encryption" => bucket(Call::delete, "encryption"),
        "restore_object" => Some(object(Call::post, "restore")?.body("<RestoreRequest/>")),
        "get_bucket_encryption" => bucket(Call::get, "encryption"),
        "put_public_access_block" => Some(bucket(Call::put, "publicAccessBlock")?.body(BLOCK)),
        "get_public_access_block" => bucket(Call::get, "publicAccessBlock"),
        "delete_public_access_block" => bucket(Call::delete, "publicAccessBlock"),
        "get_object_lock_configuration" => bucket(Call::get, "object-lock"),
        "put_object_lock_configuration" => Some(bucket(Call::put, "object-lock")?.body(LOCK)),
        "put_object_retention" => Some(object(Call::put, "retention")?.body("<Retention/>")),
        "put_object_legal_hold" => Some(object(Call::put, "legal-hold")?.body(HOLD)),
        "put_bucket_lifecycle_configuration" => Some(bucket(Call::put, "lifecycle")?.body(LIFECYCLE)),
        "get_object_retention" => object(Call::get, "retention"),
        "get_object_legal_hold" => object(Call::get, "legal-hold"),
        "get_bucket_replication" => bucket(Call::get, "replication"),
        "put_bucket_replication" => Some(bucket(Call::put, "replication")?.body(REPLICATION)),
        "delete_bucket_replication" => bucket(Call::delete, "replication"),
        "put_bucket_notification_configuration" => {
            Some(bucket(Call::put, "notification")?.body("<NotificationConfiguration/>"))
        }
        "get_bucket_website" => bucket(Call::get, "website"),
        "get_bucket_ownership_controls" => bucket(Call::get, "ownershipControls"),
        "get_bucket_request_payment" => bucket(Call::get, "requestPayment"),
        "get_bucket_accelerate_configuration" => bucket(Call::get, "accelerate"),
        "get_bucket_logging" => bucket(Call::get, "logging"),
        "get_bucket_notification_configuration" => bucket(Call::get, "notification"),
        "delete_bucket_policy" => bucket(Call::delete, "policy"),
        "delete_bucket_lifecycle" => bucket(Call::delete, "lifecycle"),
        "put_bucket_policy" => Some(bucket(Call::put, "policy")?.body(POLICY)),
        "put_bucket_website" => Some(bucket(Call::put, "website")?.body(WEBSITE)),
        "delete_bucket_website" => bucket(Call::delete, "website"),
        "put_bucket_ownership_controls" => Some(bucket(Call::put, "ownershipControls")?.body(OWNERSHIP)),
        "delete_bucket_ownership_controls" => bucket(Call::delete, "ownershipControls"),
        _ => None,
    }
}

pub(crate) fn of(operation: &str, id: &str) -> Call {
    case(operation, id).unwrap_or_else(|| panic!("{operation} has no case here: who may not use it?"))
}

async fn filled() -> (Edge, String) {
    let edge = Edge::with_bucket().await;
    Call::put("/bkt/o").body("kept").send(&edge).await.ok();
    let upload = Call::post("/bkt/o").query("uploads", "").send(&edge).await.ok();
    let id = upload.element("UploadId");
    (edge, id)
}

/// Whether it was the policy that refused. HEAD has no body to tell.
fn is_denied(reply: &crate::kit::Reply) -> bool {
    reply.status == 403 && (reply.body.is_empty() || reply.element("Code") == "AccessDenied")
}

#[tokio::test]
async fn sec_1_every_operation_wants_a_key() {
    let (edge, id) = filled().await;
    for (operation, _) in proxy::s3::OPERATIONS {
        let reply = of(operation, &id).signed(Signature::Anonymous).send(&edge).await;
        assert!(is_denied(&reply), "{operation}: {} {}", reply.status, reply.text());
        let reply = of(operation, &id).by("nobody", "nobody-secret").send(&edge).await;
        assert_eq!(reply.status, 403, "{operation} with a key that is none");
    }
    assert_eq!(Call::get("/bkt/o").send(&edge).await.ok().text(), "kept");
}

#[tokio::test]
async fn sec_1_another_projects_member_reaches_nothing() {
    let (edge, id) = filled().await;
    for (operation, _) in proxy::s3::OPERATIONS {
        let reply = of(operation, &id).by("alt", "alt-secret").send(&edge).await;
        match *operation {
            "list_buckets" => assert!(
                reply.ok().elements("Name").is_empty(),
                "buckets of others are not listed"
            ),
            "create_bucket" => assert_eq!(reply.error(), "409 BucketAlreadyExists"),
            _ => assert!(is_denied(&reply), "{operation}: {} {}", reply.status, reply.text()),
        }
    }
    // What one may write somewhere does not let one read it elsewhere.
    Call::put("/mine").by("alt", "alt-secret").send(&edge).await.ok();
    let copy = Call::put("/mine/o").header("x-amz-copy-source", "bkt/o");
    copy.by("alt", "alt-secret").send(&edge).await.is("403 AccessDenied");
    assert_eq!(Call::get("/bkt/o").send(&edge).await.ok().text(), "kept");
}

#[tokio::test]
async fn sec_1_readers_read_and_change_nothing() {
    let (edge, id) = filled().await;
    for (operation, _) in proxy::s3::OPERATIONS {
        for (key, secret) in [("reader", "reader-secret"), ("delegated", "delegated-secret")] {
            let reply = of(operation, &id).by(key, secret).send(&edge).await;
            assert_eq!(
                is_denied(&reply),
                !(operation.starts_with("get_") || operation.starts_with("list_") || operation.starts_with("head_")),
                "{operation} by {key}: {} {}",
                reply.status,
                reply.text()
            );
        }
        // Without any role, reading is refused too.
        let reply = of(operation, &id).by("none", "none-secret").send(&edge).await;
        assert!(is_denied(&reply), "{operation}: {} {}", reply.status, reply.text());
    }
    let names = Call::get("/bkt").by("reader", "reader-secret").send(&edge).await.ok();
    assert_eq!(names.elements("Key"), ["o"], "nothing was added or removed");
    assert_eq!(Call::get("/bkt/o").send(&edge).await.ok().text(), "kept");
}

#[tokio::test]
async fn members_are_refused_by_no_policy() {
    let (edge, id) = filled().await;
    for (operation, _) in proxy::s3::OPERATIONS {
        let reply = of(operation, &id).send(&edge).await;
        assert!(
            !is_denied(&reply) && reply.status != 501,
            "{operation}: {} {}",
            reply.status,
            reply.text()
        );
    }
}

/// The operations that a bucket policy governs, with the names of their actions.
fn in_bucket() -> impl Iterator<Item = (&'static str, &'static str)> {
    let all = proxy::s3::OPERATIONS
        .iter()
        .filter(|(name, _)| !["list_buckets", "create_bucket"].contains(name));
    all.map(|(name, action)| (*name, action.name().trim_start_matches("s3:")))
}

#[tokio::test]
async fn sec_1_a_deny_of_its_action_stops_every_operation() {
    let (edge, id) = filled().await;
    // With ACLs, decisions about an object wait for its row.
    for setup in ["head_bucket", "put_bucket_ownership_controls"] {
        of(setup, &id).send(&edge).await.ok();
        for (operation, action) in in_bucket() {
            set_policy(&edge, "bkt", &[deny(action, "bkt*")]).await;
            let reply = of(operation, &id).send(&edge).await;
            let is_refused =
                is_denied(&reply) || operation == "delete_objects" && reply.element("Code") == "AccessDenied";
            assert!(is_refused, "{operation}: {} {}", reply.status, reply.text());
        }
    }
    assert_eq!(Call::get("/bkt/o").send(&edge).await.ok().text(), "kept");
}

#[tokio::test]
async fn an_allow_of_its_action_opens_every_operation_but_those_on_the_policy() {
    for (operation, action) in in_bucket() {
        let (edge, id) = filled().await;
        set_policy(&edge, "bkt", &[allow(action, "bkt*"), allow("GetObject", "bkt/o")]).await;
        let reply = alt(of(operation, &id)).send(&edge).await;
        assert!(
            !is_denied(&reply) && reply.element("Code") != "AccessDenied",
            "{operation}: {}",
            reply.text()
        );
        assert_eq!(reply.status == 405, operation.ends_with("_policy"), "{operation}");
    }
}
