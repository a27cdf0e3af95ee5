//! Container and account settings apply to every kind of write (through Swift, through S3 or from another cluster) and to every
//! kind of deletion.

use std::net::SocketAddr;
use std::sync::Arc;

use clock::{SystemRng, WallClock};
use hmac::{Hmac, KeyInit, Mac};
use http_server::Server;
use identity::token::{
    AccessRule, AuthMethod, DomainRef, ProjectRef, RoleRef, Scope, StaticTokens, TokenContext, UserRef,
};
use proxy::swift::{SwiftEdge, SwiftOptions, SyncOptions};
use sha2::Sha256;

use crate::expiry::swept;
use crate::forms::{Form, send};
use crate::kit::{Call, Edge, Reply, ask};
use crate::multipart::md5_base64;
use crate::sign::Signature;

/// The key of signed forms, and of the containers that are synced.
const KEY: &str = "a key";
/// What each way writes.
const NEW: &str = "new bytes!";
/// How long objects live that end.
const AFTER: (&str, &str) = ("x-delete-after", "100");

/// How bytes come in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Put,
    Copy,
    Form,
    Archive,
    Manifest,
    Sync,
    S3Put,
    S3Copy,
    S3Multipart,
    S3Form,
}

const WAYS: [Way; 10] = [
    Way::Put,
    Way::Copy,
    Way::Form,
    Way::Archive,
    Way::Manifest,
    Way::Sync,
    Way::S3Put,
    Way::S3Copy,
    Way::S3Multipart,
    Way::S3Form,
];

/// How an object is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Delete,
    Bulk,
    S3Delete,
    S3Bulk,
}

const ENDS: [End; 4] = [End::Delete, End::Bulk, End::S3Delete, End::S3Bulk];

impl Way {
    /// What it writes: forms over S3 name their file themselves.
    fn object(self) -> &'static str {
        match self {
            Self::S3Form => "user/hello.txt",
            _ => "o",
        }
    }

    fn is_over_s3(self) -> bool {
        matches!(self, Self::S3Put | Self::S3Copy | Self::S3Multipart | Self::S3Form)
    }

    /// Whether a token is its right; the others have signatures.
    fn has_token(self) -> bool {
        matches!(self, Self::Put | Self::Copy | Self::Archive | Self::Manifest)
    }
}

fn token(access_rules: Option<Vec<AccessRule>>) -> TokenContext {
    let domain = || DomainRef {
        id: "default".into(),
        name: "Default".into(),
    };
    let role = |role: &str| RoleRef {
        id: role.into(),
        name: role.into(),
    };
    TokenContext {
        user: UserRef {
            id: "alice".into(),
            name: "alice".into(),
            domain: domain(),
            password_expires_ms: None,
        },
        scope: Scope::Project(ProjectRef {
            id: "main".into(),
            name: "main".into(),
            domain: domain(),
        }),
        roles: ["member", "reader"].map(role).to_vec(),
        methods: vec![AuthMethod::Password],
        audit_ids: vec!["a".into()],
        issued_ms: 0,
        expires_ms: u64::MAX,
        access_rules,
        application_credential: None,
        trust: None,
        admin_project: false,
    }
}

/// Both edges over one cluster, and the container `source` with one object to copy.
pub(crate) struct Both {
    pub(crate) s3: Edge,
    swift: SocketAddr,
}

impl Both {
    pub(crate) async fn start() -> Self {
        let s3 = Edge::start().await;
        let swift = listen(&s3, false).await;
        let both = Self { s3, swift };
        let keyed = both.swift(Call::post("/v1/AUTH_main").header("x-account-meta-temp-url-key", KEY));
        assert_eq!(keyed.await.status, 204);
        both.container("source", &[]).await;
        both.put("source", "o", NEW).await;
        both
    }

    /// A request over Swift, with the owner's token unless it has another one.
    pub(crate) async fn swift(&self, call: Call) -> Reply {
        let has_token = call.headers.iter().any(|(name, _)| name == "x-auth-token");
        self.without_token(match has_token {
            true => call,
            false => call.header("x-auth-token", "owner"),
        })
        .await
    }

    async fn without_token(&self, call: Call) -> Reply {
        let call = call.signed(Signature::Anonymous);
        ask(self.swift, &call.bytes(&self.s3)).await
    }

    pub(crate) async fn container(&self, name: &str, settings: &[(&str, &str)]) {
        let call = Call::put(&format!("/v1/AUTH_main/{name}")).header("x-container-sync-key", KEY);
        let call = settings
            .iter()
            .fold(call, |call, (name, value)| call.header(name, value));
        let made = self.swift(call).await;
        assert!(matches!(made.status, 201 | 202), "{name}: {}", made.text());
    }

    /// Over Swift, each time a second later.
    pub(crate) async fn put(&self, container: &str, object: &str, body: &str) {
        let clock = &self.s3.cluster.clock;
        clock.set_ms(clock.now_ms() + 1000);
        let call = Call::put(&format!("/v1/AUTH_main/{container}/{object}")).body(body);
        assert_eq!(self.swift(call).await.status, 201, "{container}/{object}");
    }

    /// The object's bytes; none when it is not there.
    async fn read(&self, container: &str, object: &str) -> Option<String> {
        let got = self.swift(Call::get(&format!("/v1/AUTH_main/{container}/{object}")));
        let got = got.await;
        (got.status == 200).then(|| got.text())
    }

    async fn list(&self, container: &str) -> Vec<String> {
        let told = self.swift(Call::get(&format!("/v1/AUTH_main/{container}"))).await;
        told.text().lines().map(str::to_owned).collect()
    }

    /// Writes an object by one way; answers whether it was taken.
    async fn write(&self, way: Way, container: &str, more: &[(&str, &str)]) -> bool {
        let with = |call: Call| more.iter().fold(call, |call, (name, value)| call.header(name, value));
        let place = format!("/v1/AUTH_main/{container}/o");
        let bucket = format!("/{container}/o");
        let reply = match way {
            Way::Put => self.swift(with(Call::put(&place).body(NEW))).await,
            Way::Copy => {
                self.swift(with(Call::put(&place).header("x-copy-from", "source/o")))
                    .await
            }
            Way::Form => self.form(container, more).await,
            Way::Archive => {
                let call = Call::put(&format!("/v1/AUTH_main/{container}")).query("extract-archive", "tar");
                let call = call.header("accept", "application/json").body(tar("o", NEW));
                let told = self.swift(with(call)).await;
                let told: serde_json::Value = serde_json::from_slice(&told.body).unwrap_or_default();
                return told["Number Files Created"] == 1;
            }
            Way::Manifest => {
                let call = Call::put(&place).query("multipart-manifest", "put");
                self.swift(with(call.body(r#"[{"path":"/source/o"}]"#))).await
            }
            Way::Sync => {
                let at = self.s3.cluster.clock.now_ms() / 1000 + 10;
                let call = Call::put(&place).header("x-timestamp", &at.to_string());
                let call = call.header("x-container-sync-key", KEY).body(NEW);
                self.without_token(with(call)).await
            }
            Way::S3Put => with(Call::put(&bucket).body(NEW)).send(&self.s3).await,
            Way::S3Copy => {
                let call = Call::put(&bucket).header("x-amz-copy-source", "source/o");
                let call = match more.is_empty() {
                    true => call,
                    false => call.header("x-amz-metadata-directive", "REPLACE"),
                };
                with(call).send(&self.s3).await
            }
            Way::S3Multipart => {
                let began = with(Call::post(&bucket).query("uploads", "")).send(&self.s3).await;
                if began.status != 200 {
                    return false;
                }
                let id = began.element("UploadId");
                let part = Call::put(&bucket).query("partNumber", "1").query("uploadId", &id);
                let part = part.body(NEW).send(&self.s3).await;
                let part = format!(
                    "<Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>",
                    part.header("etag")
                );
                let parts = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
                Call::post(&bucket)
                    .query("uploadId", &id)
                    .body(parts)
                    .send(&self.s3)
                    .await
            }
            Way::S3Form => send(&self.s3, &format!("/{container}"), &Form::good().to(container).body()).await,
        };
        matches!(reply.status, 200..=204)
    }

    async fn form(&self, container: &str, more: &[(&str, &str)]) -> Reply {
        let path = format!("/v1/AUTH_main/{container}/");
        let expires = self.s3.cluster.clock.now_ms() / 1000 + 100;
        let mut mac = Hmac::<Sha256>::new_from_slice(KEY.as_bytes()).expect("any length");
        mac.update(format!("{path}\n\n100\n1\n{expires}").as_bytes());
        let signature = hex::encode(mac.finalize().into_bytes());
        let (expires, more) = (expires.to_string(), more.iter().copied());
        let fields = [
            ("max_file_size", "100"),
            ("max_file_count", "1"),
            ("expires", &expires),
            ("signature", &signature),
        ];
        let mut body = String::new();
        for (name, value) in fields.into_iter().chain(more) {
            let name = name.replace("x-delete-after", "x_delete_after");
            body += &format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
        }
        body += "--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"o\"\r\n\r\n";
        let call = Call::post(&path).body(format!("{body}{NEW}\r\n--b--\r\n"));
        self.without_token(call.header("content-type", "multipart/form-data; boundary=b"))
            .await
    }

    async fn delete(&self, end: End, container: &str) {
        let reply = match end {
            End::Delete => self.swift(Call::delete(&format!("/v1/AUTH_main/{container}/o"))).await,
            End::Bulk => {
                let call = Call::post("/v1/AUTH_main").query("bulk-delete", "");
                self.swift(call.body(format!("{container}/o\n"))).await
            }
            End::S3Delete => Call::delete(&format!("/{container}/o")).send(&self.s3).await,
            End::S3Bulk => {
                let call = Call::post(&format!("/{container}")).query("delete", "");
                let body = "<Delete><Object><Key>o</Key></Object></Delete>";
                let call = call.header("content-md5", &md5_base64(body.as_bytes()));
                call.body(body).send(&self.s3).await
            }
        };
        assert!(matches!(reply.status, 200 | 204), "{end:?}: {}", reply.text());
    }
}

async fn listen(s3: &Edge, read_only: bool) -> SocketAddr {
    let elsewhere = AccessRule {
        id: "rule".into(),
        service: "object-store".into(),
        method: "PUT".into(),
        path: "/v1/AUTH_main/elsewhere/**".into(),
    };
    let tokens = StaticTokens::default()
        .with("owner", token(None))
        .with("ruled", token(Some(vec![elsewhere])));
    let options = SwiftOptions {
        read_only,
        sync: SyncOptions {
            key_header: true,
            ..SyncOptions::default()
        },
        ..SwiftOptions::default()
    };
    let (clock, rng) = (Arc::new(s3.cluster.clock.clone()), Arc::new(SystemRng));
    let iam = Arc::new(iam::Iam::for_tests(s3.cluster.store.clone()));
    let edge = SwiftEdge::new(s3.cluster.store.clone(), Arc::new(tokens), iam, clock, rng, options);
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let server = Server::bind(any, None).await.expect("port 0 is free");
    let address = server.local_addr();
    tokio::spawn(server.run(edge, std::future::pending()));
    address
}

/// An archive with one file.
fn tar(name: &str, content: &str) -> Vec<u8> {
    let mut bytes = vec![0; 512];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    bytes[124..135].copy_from_slice(format!("{:011o}", content.len()).as_bytes());
    bytes[156] = b'0';
    bytes[148..156].copy_from_slice(b"        ");
    let sum: u64 = bytes.iter().map(|byte| u64::from(*byte)).sum();
    bytes[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    bytes.extend_from_slice(content.as_bytes());
    bytes.resize(2048, 0);
    bytes
}

/// A container's name for one row of the table.
fn name(rule: &str, row: impl std::fmt::Debug) -> String {
    format!("{rule}-{row:?}").to_lowercase()
}

#[tokio::test]
async fn old_versions_are_kept_whichever_way_new_ones_come() {
    let both = Both::start().await;
    for place in ["x-versions-location", "x-history-location"] {
        for way in WAYS {
            let container = name(&place[2..7], way);
            let old = format!("{container}-old");
            both.container(&old, &[]).await;
            both.container(&container, &[(place, &old)]).await;
            both.put(&container, way.object(), "first").await;
            assert!(both.write(way, &container, &[]).await, "{way:?}");
            let kept = both.list(&old).await;
            assert_eq!(kept.len(), 1, "{way:?}: {kept:?}");
            assert_eq!(both.read(&old, &kept[0]).await.as_deref(), Some("first"), "{way:?}");
        }
    }
}

#[tokio::test]
async fn a_deletion_treats_old_versions_alike_whichever_way_it_comes() {
    let both = Both::start().await;
    for end in ENDS {
        for (place, kept) in [("x-versions-location", 0), ("x-history-location", 3)] {
            let container = name(&place[2..7], end);
            let old = format!("{container}-old");
            both.container(&old, &[]).await;
            both.container(&container, &[(place, &old)]).await;
            both.put(&container, "o", "first").await;
            both.put(&container, "o", "second").await;
            both.delete(end, &container).await;
            let (back, left) = (both.read(&container, "o").await, both.list(&old).await);
            assert_eq!(
                (back.as_deref(), left.len()),
                ((kept == 0).then_some("first"), kept),
                "{end:?}"
            );
        }
    }
}

/// What came back on the other side comes as a write, so a deletion from there brings nothing back.
#[tokio::test]
async fn a_deletion_from_elsewhere_leaves_old_versions_and_history() {
    let both = Both::start().await;
    for (place, left) in [("x-versions-location", 1), ("x-history-location", 3)] {
        let (container, old) = (&place[2..7], format!("{place}-old"));
        both.container(&old, &[]).await;
        both.container(container, &[(place, &old)]).await;
        both.put(container, "o", "first").await;
        both.put(container, "o", "second").await;
        let at = both.s3.cluster.clock.now_ms() / 1000;
        let delete = |at: u64| {
            let call = Call::delete(&format!("/v1/AUTH_main/{container}/o")).header("x-timestamp", &at.to_string());
            both.without_token(call.header("x-container-sync-key", KEY))
        };
        // What is here is newer, and stays.
        assert_eq!((delete(at - 5).await.status, both.list(&old).await.len()), (409, 1));
        assert_eq!(delete(at + 10).await.status, 204, "{place}");
        assert_eq!(
            (both.read(container, "o").await, both.list(&old).await.len()),
            (None, left)
        );
    }
}

/// Over Swift the container looked empty, and could not be deleted.
#[tokio::test]
async fn an_unfinished_upload_keeps_no_container_alive() {
    let both = Both::start().await;
    both.container("begun", &[]).await;
    let begin = Call::post("/begun/k").query("uploads", "");
    begin.send(&both.s3).await.ok();
    both.put("begun", "o", "x").await;
    let delete = || both.swift(Call::delete("/v1/AUTH_main/begun"));
    assert_eq!(delete().await.status, 409, "it has an object");
    let uploads = Call::get("/begun").query("uploads", "").send(&both.s3).await.ok();
    assert_eq!(uploads.elements("UploadId").len(), 1, "a refused deletion ends nothing");
    both.delete(End::Delete, "begun").await;
    assert_eq!(delete().await.status, 204);
}

#[tokio::test]
async fn an_object_ends_whichever_way_it_came() {
    let both = Both::start().await;
    // Forms over S3 have no field for it.
    let ways: Vec<Way> = WAYS.into_iter().filter(|way| *way != Way::S3Form).collect();
    for way in &ways {
        let container = name("ends", way);
        both.container(&container, &[]).await;
        assert!(both.write(*way, &container, &[AFTER]).await, "{way:?}");
    }
    assert_eq!(swept(&both.s3).await, ways.len());
    for way in ways {
        assert_eq!(both.list(&name("ends", way)).await, [""; 0], "{way:?}");
    }
}

#[tokio::test]
async fn a_quota_holds_whichever_way_bytes_come() {
    let both = Both::start().await;
    for way in WAYS {
        let container = name("quota", way);
        both.container(&container, &[("x-container-meta-quota-bytes", "4")])
            .await;
        assert!(!both.write(way, &container, &[]).await, "{way:?}");
        assert_eq!(both.list(&container).await, [""; 0], "{way:?}");
    }
}

#[tokio::test]
async fn con_3_a_read_only_edge_takes_nothing_whichever_way_it_comes() {
    let mut both = Both::start().await;
    both.container("still", &[]).await;
    both.swift = listen(&both.s3, true).await;
    for way in WAYS.into_iter().filter(|way| !way.is_over_s3()) {
        assert!(!both.write(way, "still", &[]).await, "{way:?}");
        assert_eq!(both.list("still").await, [""; 0], "{way:?}");
    }
}

#[tokio::test]
async fn sec_1_access_rules_hold_whichever_way_bytes_come() {
    let both = Both::start().await;
    both.container("ruled", &[]).await;
    for way in WAYS.into_iter().filter(|way| way.has_token()) {
        assert!(!both.write(way, "ruled", &[("x-auth-token", "ruled")]).await, "{way:?}");
        assert_eq!(both.list("ruled").await, [""; 0], "{way:?}");
    }
}

/// The version in the archive ended for readers, and stayed on the disks.
#[tokio::test]
async fn an_archived_version_ends_with_its_time() {
    let both = Both::start().await;
    both.container("old", &[]).await;
    both.container("new", &[("x-versions-location", "old")]).await;
    assert!(both.write(Way::Put, "new", &[AFTER]).await);
    assert!(both.write(Way::Put, "new", &[]).await);
    assert_eq!((swept(&both.s3).await, both.list("old").await.len()), (1, 0));
}

/// Containers that archived before other APIs asked.
#[tokio::test]
async fn old_archives_are_told_of_after_an_upgrade() {
    let both = Both::start().await;
    both.container("old", &[]).await;
    both.container("new", &[]).await;
    both.put("new", "o", "first").await;
    let (store, cx) = (&both.s3.cluster.store, both.s3.cluster.request_of("main"));
    let bucket = store.bucket(&cx, "new").await.expect("the container");
    let settings = Some(r#"{"x-versions-location":"old"}"#.into());
    let set = store.set_document(&cx, &bucket, "swift", settings).await;
    set.expect("the container takes settings");
    let (clock, rng) = (Arc::new(both.s3.cluster.clock.clone()), Arc::new(SystemRng));
    let tokens = Arc::new(StaticTokens::default());
    let iam = Arc::new(iam::Iam::for_tests(store.clone()));
    let edge = SwiftEdge::new(store.clone(), tokens, iam, clock, rng, SwiftOptions::default());
    assert_eq!(edge.tell_quotas().await, Ok(true));
    assert!(both.write(Way::S3Put, "new", &[]).await);
    assert_eq!(both.list("old").await.len(), 1);
}
