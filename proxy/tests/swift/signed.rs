//! SEC-1: signed URLs and forms; archives; web sites.

use clock::WallClock;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::kit::{Edge, call, delete, get, head, post, put, tar, tar_entry};

pub(crate) fn sign(key: &str, text: &str) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).expect("any length");
    mac.update(text.as_bytes());
    hex::encode(mac.finalize().into_bytes())
}

async fn keyed() -> (Edge, u64) {
    let edge = Edge::with_container().await;
    post("")
        .header("x-account-meta-temp-url-key", "account")
        .send(&edge)
        .await
        .is(204);
    post("/c")
        .header("x-container-meta-temp-url-key-2", "container")
        .send(&edge)
        .await
        .is(204);
    put("/c/o")
        .header("x-object-meta-secret", "s")
        .header("x-object-meta-public-a", "1")
        .body("bytes")
        .send(&edge)
        .await
        .is(201);
    let expires = edge.cluster.clock.now_ms() / 1000 + 100;
    (edge, expires)
}

#[tokio::test]
async fn sec_1_a_signed_url_does_one_thing_for_a_while() {
    let (edge, expires) = keyed().await;
    for key in ["account", "container"] {
        let signature = sign(key, &format!("GET\n{expires}\n/v1/AUTH_p/c/o"));
        let query = format!("?temp_url_sig={signature}&temp_url_expires={expires}");
        let got = get(&format!("/c/o{query}")).anonymous().send(&edge).await.is(200);
        assert_eq!(
            (
                got.text().as_str(),
                got.header("x-object-meta-secret"),
                got.header("x-object-meta-public-a")
            ),
            ("bytes", "", "1")
        );
        assert!(
            got.header("content-disposition")
                .starts_with("attachment; filename=\"o\"")
        );
        call("HEAD", &format!("/c/o{query}"))
            .anonymous()
            .send(&edge)
            .await
            .is(200);
        put(&format!("/c/o{query}"))
            .anonymous()
            .body("other")
            .send(&edge)
            .await
            .is(401);
        get(&format!("/c/other{query}")).anonymous().send(&edge).await.is(401);
        let named = get(&format!("/c/o{query}&filename=x.txt&inline"))
            .anonymous()
            .send(&edge)
            .await
            .is(200);
        assert!(
            named
                .header("content-disposition")
                .starts_with("inline; filename=\"x.txt\"")
        );
    }
    let old = sign("account", "GET\n1000\n/v1/AUTH_p/c/o");
    get(&format!("/c/o?temp_url_sig={old}&temp_url_expires=1000"))
        .anonymous()
        .send(&edge)
        .await
        .is(401);
    let sha1 = "ab".repeat(20);
    let refused = get(&format!("/c/o?temp_url_sig={sha1}&temp_url_expires={expires}")).anonymous();
    assert!(
        refused
            .send(&edge)
            .await
            .is(401)
            .text()
            .contains("SHA-1 is not accepted")
    );
    let signature = sign("account", &format!("PUT\n{expires}\n/v1/AUTH_p/c/n"));
    let path = format!("/c/n?temp_url_sig={signature}&temp_url_expires={expires}");
    put(&path)
        .anonymous()
        .header("x-object-manifest", "c/o")
        .body("")
        .send(&edge)
        .await
        .is(400);
    put(&path).anonymous().body("new").send(&edge).await.is(201);
    edge.pass_seconds(101);
    put(&path).anonymous().body("late").send(&edge).await.is(401);
    assert_eq!(get("/c/n").send(&edge).await.text(), "new");
}

/// What was uploaded by a signed URL may be shown by another one: neither reaches further than its path.
#[tokio::test]
async fn sec_1_a_url_signed_for_an_upload_reads_nothing() {
    let (edge, expires) = keyed().await;
    put("/d").send(&edge).await.is(201);
    put("/d/secret").body("hunter2").send(&edge).await.is(201);
    for key in ["account", "container"] {
        let signature = sign(key, &format!("PUT\n{expires}\n/v1/AUTH_p/c/up"));
        let url = format!("/c/up?temp_url_sig={signature}&temp_url_expires={expires}");
        let upload = |more: &str| put(&format!("{url}{more}")).anonymous();
        for from in ["d/secret", "/c/o", "c/o?version-id=null"] {
            upload("").header("x-copy-from", from).send(&edge).await.is(400);
        }
        let piece = upload("")
            .header("x-copy-from", "d/secret")
            .header("range", "bytes=0-2");
        piece.send(&edge).await.is(400);
        upload("")
            .header("x-copy-from-account", "AUTH_p")
            .send(&edge)
            .await
            .is(400);
        get("/c/up").send(&edge).await.is(404);
        // A manifest is bytes like others, whether its segments are there or not.
        for segment in ["/d/secret", "/d/none"] {
            let manifest = format!("[{{\"path\":\"{segment}\"}}]");
            let made = upload("&multipart-manifest=put").body(&manifest).send(&edge).await;
            made.is(201);
            assert_eq!(get("/c/up").send(&edge).await.is(200).text(), manifest);
        }
        delete("/c/up").send(&edge).await.is(204);
    }
}

/// The signature covers method and path: what else the query says is not the signer's.
#[tokio::test]
async fn sec_1_a_signed_url_keeps_only_its_own_parameters() {
    let (edge, expires) = keyed().await;
    post("/c")
        .header("x-versions-enabled", "true")
        .send(&edge)
        .await
        .is(204);
    let first = put("/c/v").body("first").send(&edge).await.is(201);
    let first = first.header("x-object-version-id").to_owned();
    put("/c/v").body("second").send(&edge).await.is(201);
    let old = format!("/c/v?version-id={first}");
    let url = |method: &str, more: &str| {
        let signature = sign("account", &format!("{method}\n{expires}\n/v1/AUTH_p/c/v"));
        format!("/c/v?temp_url_sig={signature}&temp_url_expires={expires}&{more}")
    };
    let version = format!("version-id={first}");
    let shown = get(&url("GET", &version)).anonymous().send(&edge).await.is(200);
    assert_eq!(shown.text(), "second");
    // Deleted is the newest one, as the URL says; what versioning keeps is kept.
    let gone = delete(&url("DELETE", &version)).anonymous().send(&edge).await;
    gone.is(204);
    assert_eq!(get(&old).send(&edge).await.is(200).text(), "first");
    let archive = tar("planted", "x");
    for (more, body) in [(version.as_str(), &b""[..]), ("extract-archive=tar", &archive[..])] {
        let stored = put(&url("PUT", more)).anonymous().body(body).send(&edge).await;
        stored.is(201);
        assert_eq!(get("/c/v").send(&edge).await.is(200).body, body, "{more}");
    }
    put("/c/link")
        .header("x-symlink-target", "c/o")
        .send(&edge)
        .await
        .is(201);
    let signature = sign("account", &format!("GET\n{expires}\n/v1/AUTH_p/c/link"));
    let link = format!("/c/link?symlink=get&temp_url_sig={signature}&temp_url_expires={expires}");
    assert_eq!(get(&link).anonymous().send(&edge).await.is(200).text(), "bytes");
    // One object was named, so one is deleted.
    let bulk = post(&url("POST", "bulk-delete")).anonymous().body("c/o\n");
    bulk.send(&edge).await.is(202);
    head("/c/o").send(&edge).await.is(200);
}

#[tokio::test]
async fn sec_1_prefixes_and_addresses() {
    let (edge, expires) = keyed().await;
    put("/c/dir/x").body("in").send(&edge).await.is(201);
    let signature = sign("account", &format!("GET\n{expires}\nprefix:/v1/AUTH_p/c/dir/"));
    let query = format!("?temp_url_sig={signature}&temp_url_expires={expires}&temp_url_prefix=dir/");
    get(&format!("/c/dir/x{query}")).anonymous().send(&edge).await.is(200);
    get(&format!("/c/o{query}")).anonymous().send(&edge).await.is(401);
    for (range, status) in [("127.0.0.0/8", 200), ("10.0.0.0/8", 401)] {
        let signature = sign("account", &format!("ip={range}\nGET\n{expires}\n/v1/AUTH_p/c/o"));
        let query = format!("?temp_url_sig={signature}&temp_url_expires={expires}&temp_url_ip_range={range}");
        get(&format!("/c/o{query}")).anonymous().send(&edge).await.is(status);
    }
}

#[tokio::test]
async fn sec_1_a_signed_form_uploads_below_its_path() {
    let (edge, expires) = keyed().await;
    let form = |signature: &str, count: usize| {
        let mut body = String::new();
        for (name, value) in [
            ("redirect", ""),
            ("max_file_size", "10"),
            ("max_file_count", "2"),
            ("expires", &expires.to_string()),
            ("signature", signature),
        ] {
            body.push_str(&format!(
                "--XX\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n"
            ));
        }
        for at in 0..count {
            body.push_str(&format!("--XX\r\nContent-Disposition: form-data; name=\"f{at}\"; filename=\"{at}.txt\"\r\nContent-Type: text/plain\r\n\r\nfile {at}\r\n"));
        }
        body.push_str("--XX--\r\n");
        call("POST", "/c/up-")
            .anonymous()
            .header("content-type", "multipart/form-data; boundary=XX")
            .body(body)
    };
    let signature = sign("account", &format!("/v1/AUTH_p/c/up-\n\n10\n2\n{expires}"));
    form(&signature, 2).send(&edge).await.is(201);
    assert_eq!(get("/c/up-1.txt").send(&edge).await.is(200).text(), "file 1");
    // Its signature is its right: a token beside it, good or not, is not looked at.
    for token in ["owner", "other", "forged"] {
        form(&signature, 1).by(token).send(&edge).await.is(201);
        form(&sign("wrong", "x"), 1).by(token).send(&edge).await.is(401);
    }
    form(&signature, 3).send(&edge).await.is(400);
    form(&signature, 0).send(&edge).await.is(400);
    edge.pass_seconds(101);
    form(&signature, 1).send(&edge).await.is(401);
}

#[tokio::test]
async fn a_form_says_what_holds_for_all_its_files() {
    let (edge, expires) = keyed().await;
    let signature = sign("account", &format!("/v1/AUTH_p/c/\n\n10\n9\n{expires}"));
    let field =
        |name: &str, value: &str| format!("--XX\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
    let file = |name: &str| {
        format!(
            "--XX\r\nContent-Disposition: form-data; name=\"f\"; filename=\"{name}\"\r\nContent-Type: text/html\r\n\r\nx\r\n"
        )
    };
    let terms = [
        field("Max_File_Size", "10"),
        field("max_file_count", "9"),
        field("expires", &expires.to_string()),
        field("signature", &signature),
        field("content-type", "text/plain; name=é"),
        field("content-encoding", "gzip"),
    ]
    .concat();
    let send = |body: String| {
        let form = post("/c/").anonymous().body(format!("{body}--XX--\r\n"));
        form.header("content-type", "multipart/form-data; boundary=XX")
    };
    let folder = [&terms, &file("a/index.html"), &file("b/index.html")]
        .map(String::as_str)
        .concat();
    let late = field("redirect", "http://elsewhere.test/");
    let stored = send(folder + &late).send(&edge).await.is(201);
    assert_eq!(stored.header("location"), "", "what comes late does not count");
    assert_eq!(
        get("/c").send(&edge).await.is(200).lines(),
        ["a/index.html", "b/index.html", "o"]
    );
    let told = head("/c/b/index.html").send(&edge).await.is(200);
    assert_eq!(
        (told.header("content-type"), told.header("content-encoding")),
        ("text/plain; name=é", "gzip")
    );
    let twice = terms + &field("Content-Type", "text/html") + &file("evil.html");
    send(twice).send(&edge).await.is(400);
    head("/c/evil.html").send(&edge).await.is(404);
}

#[tokio::test]
async fn a_web_site_has_an_index_listings_and_error_pages() {
    let edge = Edge::with_container().await;
    post("/c")
        .header("x-container-read", ".r:*,.rlistings")
        .header("x-container-meta-web-index", "index.html")
        .header("x-container-meta-web-error", "error.html")
        .header("x-container-meta-web-listings", "true")
        .send(&edge)
        .await
        .is(204);
    put("/c/index.html").body("home").send(&edge).await.is(201);
    put("/c/404error.html").body("lost").send(&edge).await.is(201);
    put("/c/dir/x").body("x").send(&edge).await.is(201);
    let visit = |path: &str| get(path).anonymous();
    assert_eq!(visit("/c/").send(&edge).await.is(200).text(), "home");
    assert!(
        visit("/c")
            .send(&edge)
            .await
            .is(301)
            .header("location")
            .ends_with("/v1/AUTH_p/c/")
    );
    assert!(
        visit("/c/dir")
            .send(&edge)
            .await
            .is(301)
            .header("location")
            .ends_with("/c/dir/")
    );
    assert!(
        visit("/c/dir/")
            .send(&edge)
            .await
            .is(200)
            .text()
            .contains("<a href=\"./x\">x</a>")
    );
    assert_eq!(visit("/c/none").send(&edge).await.is(404).text(), "lost");
    assert_eq!(
        get("/c").send(&edge).await.is(200).lines().len(),
        3,
        "with a token it is a listing"
    );
}

#[tokio::test]
async fn an_archive_becomes_objects() {
    let edge = Edge::with_container().await;
    let block = tar("dir/file", "bytes");
    let report = put("/c/up?extract-archive=tar")
        .header("accept", "application/json")
        .body(&block)
        .send(&edge)
        .await
        .is(200)
        .json();
    assert_eq!(
        (&report["Number Files Created"], &report["Response Status"]),
        (&1.into(), &"201 Created".into())
    );
    assert_eq!(get("/c/up/dir/file").send(&edge).await.is(200).text(), "bytes");
    put("?extract-archive=tar")
        .header("accept", "application/json")
        .body(&block)
        .send(&edge)
        .await
        .is(200);
    assert_eq!(get("/dir/file").send(&edge).await.is(200).text(), "bytes");
    let report = put("/c?extract-archive=tar")
        .header("accept", "application/json")
        .body(&block[..600])
        .send(&edge)
        .await
        .is(200)
        .json();
    assert_eq!(report["Response Status"], "400 Bad Request");
    put("/c?extract-archive=tar.xz").body(&block).send(&edge).await.is(400);
}

#[tokio::test]
async fn what_an_archive_says_of_a_file_is_kept_or_told() {
    let edge = Edge::with_container().await;
    let told = "37 SCHILY.xattr.user.meta.color=blue\n35 SCHILY.xattr.user.mime_type=t/x\n";
    let newer = "22 GNU.sparse.major=2\n";
    let archive = [
        tar_entry(b'x', "pax", told),
        tar_entry(b'0', "kept", "bytes"),
        tar_entry(b'x', "pax", newer),
        tar_entry(b'0', "holes", "map"),
        tar_entry(b'1', "linked", ""),
        tar_entry(b'5', "directory/", ""),
    ]
    .concat();
    let report = put("/c?extract-archive=tar").header("accept", "application/json");
    let report = report.body(archive).send(&edge).await.is(200);
    assert_eq!(report.header("content-type"), "application/json");
    let report = report.json();
    let lost = serde_json::json!([["c/holes", "400 Bad Request"], ["c/linked", "400 Bad Request"]]);
    assert_eq!((&report["Number Files Created"], &report["Errors"]), (&1.into(), &lost));
    assert_eq!(get("/c").send(&edge).await.is(200).lines(), ["kept"]);
    let kept = head("/c/kept").send(&edge).await.is(200);
    assert_eq!(
        (kept.header("content-type"), kept.header("x-object-meta-color")),
        ("t/x", "blue")
    );
}

#[tokio::test]
async fn quotas_hold_for_every_way_in() {
    let (edge, expires) = keyed().await;
    put("/d").send(&edge).await.is(201);
    put("/d/o").body("12345").send(&edge).await.is(201);
    let signature = sign("account", &format!("/v1/AUTH_p/c/\n\n10\n1\n{expires}"));
    let field =
        |name: &str, value: &str| format!("--XX\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
    let form = [
        field("max_file_size", "10"),
        field("max_file_count", "1"),
        field("expires", &expires.to_string()),
        field("signature", &signature),
        "--XX\r\nContent-Disposition: form-data; name=\"f\"; filename=\"n\"\r\n\r\n12345\r\n--XX--\r\n".to_owned(),
    ]
    .concat();
    let form = post("/c/").anonymous().body(form);
    let form = form.header("content-type", "multipart/form-data; boundary=XX");
    let ways = [
        put("/c/n").body("12345"),
        put("/c/n")
            .header("transfer-encoding", "chunked")
            .body("5\r\n12345\r\n0\r\n\r\n"),
        put("/c/n").header("x-copy-from", "d/o"),
        call("COPY", "/d/o").header("destination", "c/n"),
        form,
    ];
    // Of the container, and of the account, which holds the other one's bytes as well.
    let quotas = [
        ("/c", "x-container-meta-quota-bytes", "9"),
        ("", "x-account-quota-bytes", "14"),
    ];
    for (place, name, most) in quotas {
        let set = |value: &str| post(place).by("reseller").header(name, value);
        set(most).send(&edge).await.is(204);
        for way in &ways {
            way.clone().send(&edge).await.is(413);
        }
        let archive = put("/c?extract-archive=tar").header("accept", "application/json");
        let told = archive.body(tar("n", "12345")).send(&edge).await.is(200).json();
        assert_eq!(told["Errors"][0][1], "413 Payload Too Large", "{told}");
        head("/c/n").send(&edge).await.is(404);
        set("").send(&edge).await.is(204);
    }
    for way in ways {
        way.send(&edge).await.is(201);
    }
}
