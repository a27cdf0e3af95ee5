//! The commands against a folder of backups and a scripted API.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::routing::{get, post};
use axum::{Json, Router};
use clap::Parser;
use http::{HeaderMap, StatusCode, Uri};
use indicatif::ProgressBar;
use serde_json::{Value, json};
use uuid::Uuid;
use volume_backup::testing::MemoryBucket;
use volume_backup::{Archive, Layer, Manifest, Run};

use super::image::{Format, Image};
use super::output::{ascii_json, printable};
use super::schedules::{interval_minutes, minute_of_day, offset_minutes};
use super::session::{BACKUPS, Rejected, Session, choose, credentials, wait};
use super::{offline, servers};
use crate::{Halo, HaloCommand};

const LAST: u64 = (1 << 18) - 1;

/// A backup of two layers, with a copy in `folder`.
async fn backup_in(folder: &Path) -> (Archive, Manifest) {
    let (bucket, mut backup) = (MemoryBucket::default(), Manifest::default());
    let archive = Archive::new(Arc::new(bucket.clone()), "", None);
    let layers: [[(u64, u8); 4]; 2] = [
        [(15, 1), (16, 2), (17, 3), (LAST, 4)],
        [(0, 5), (17, 0), (99, 0), (LAST, 6)],
    ];
    for blocks in layers {
        (backup.id, backup.volume.size_gib) = (Uuid::from_u128(backup.id.as_u128() + 1), 1);
        let (numbers, data) = (
            blocks.map(|block| block.0),
            blocks.map(|block| [block.1; 4096]).concat(),
        );
        let part = archive.put_part(&backup, numbers.to_vec(), data.into()).await.unwrap();
        let layer = archive.put_index(&backup, &Layer::default(), &[part]).await.unwrap();
        backup.layers.push(layer);
        archive.put_manifest(&backup).await.unwrap();
    }
    for (key, versions) in bucket.objects.lock().iter() {
        fs::create_dir_all(folder.join(key).parent().unwrap()).unwrap();
        fs::write(folder.join(key), versions[&0].as_ref().unwrap()).unwrap();
    }
    (archive, backup)
}

async fn halo(words: &[&str]) -> anyhow::Result<()> {
    match Halo::try_parse_from([&["halo", "volume"][..], words].concat())?.command {
        HaloCommand::Volume(args) => super::run(args).await,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn an_export_is_sparse_and_private_and_never_partial_or_over_another_file() {
    let (copy, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (archive, backup) = backup_in(copy.path()).await;
    let (source, id, path) = (
        copy.path().to_str().unwrap(),
        backup.id.to_string(),
        target.path().join("disk"),
    );
    let export = ["export", source, id.as_str(), path.to_str().unwrap()];
    halo(&["backups", source]).await.unwrap();
    halo(&["verify", source, id.as_str()]).await.unwrap();
    halo(&export).await.unwrap();
    offline::create(&archive, &backup, &path, Format::Qcow2)
        .await
        .unwrap_err();
    let (file, stat) = (File::open(&path).unwrap(), path.metadata().unwrap());
    assert_eq!((stat.len(), stat.mode() & 0o777), (1 << 30, 0o600));
    assert!(stat.blocks() < 1 << 15);
    for (number, byte) in [(0, 5_u8), (1, 0), (15, 1), (16, 2), (17, 0), (LAST, 6)] {
        let mut block = [9_u8; 4096];
        file.read_exact_at(&mut block, number * 4096).unwrap();
        assert_eq!(block, [byte; 4096], "{number}");
    }
    fs::remove_file(&path).unwrap();
    fs::remove_dir_all(copy.path().join("data").join(Uuid::nil().to_string()).join(&id)).unwrap();
    for words in [&export[..], &["verify", source, id.as_str()][..]] {
        assert!(halo(words).await.unwrap_err().to_string().contains("is missing"));
    }
    assert_eq!(target.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn qemu_finds_a_qcow2_export_valid_and_equal_to_the_raw_one() {
    let folder = tempfile::tempdir().unwrap();
    let qemu = |words: &str| {
        Command::new("qemu-img")
            .args(words.split(' '))
            .current_dir(folder.path())
            .output()
    };
    if qemu("--version").is_err() {
        halo_cli::terminal::line("skipped: qemu-img is not installed");
        return;
    }
    let (archive, backup) = backup_in(folder.path()).await;
    for (name, format) in [("a", Format::Raw), ("b", Format::Qcow2)] {
        offline::create(&archive, &backup, &folder.path().join(name), format)
            .await
            .unwrap();
    }
    let mut largest = Image::new(
        File::create_new(folder.path().join("c")).unwrap(),
        Format::Qcow2,
        64 << 40,
    )
    .unwrap();
    let data = Some(vec![1_u8; 4096].into());
    largest
        .write(&Run {
            offset: (64 << 40) - 4096,
            length: 4096,
            data,
        })
        .unwrap();
    largest.finish().unwrap();
    for words in ["check -f qcow2 b", "compare -f raw -F qcow2 a b", "check -f qcow2 c"] {
        let output = qemu(words).unwrap();
        assert!(output.status.success(), "{words}: {output:?}");
    }
}

#[test]
fn names_cannot_control_the_terminal() {
    let name = "é's\x1b[2J\u{9b}\u{202e}\n😀";
    assert_eq!(printable(name), r"é's\u{1b}[2J\u{9b}\u{202e}\n😀");
    let encoded = ascii_json(&json!(name));
    assert!(encoded.bytes().all(|byte| byte.is_ascii_graphic()));
    assert_eq!(serde_json::from_str::<String>(&encoded).unwrap(), name);
}

#[test]
fn a_schedule_keeps_its_time_of_day_or_is_refused() {
    let offset = |every: &str, at: &str| offset_minutes(interval_minutes(every).ok()?, minute_of_day(at).ok()?).ok();
    assert_eq!((offset("1w", "14:30"), offset("6h", "14:30")), (Some(870), Some(150)));
    for (every, at) in [
        ("7h", "01:00"),
        ("0d", "01:00"),
        ("1", "01:00"),
        ("1d", "24:00"),
        ("1d", "01:60"),
    ] {
        assert_eq!(offset(every, at), None, "{every} {at}");
    }
}

#[test]
fn a_name_is_ambiguous_unless_it_belongs_to_one_backup_of_a_server() {
    let all = [("a", "a"), ("b", "a"), ("c", "c")]
        .map(|(id, first)| json!({ "id": id, "name": "db", "metadata": { "halo:server_backup": first } }));
    assert_eq!(choose(&all[..2], "backup", "db").unwrap(), "a");
    assert_eq!(choose(&all, "backup", "b").unwrap(), "b");
    assert!(choose(&all, "backup", "db").unwrap_err().to_string().ends_with("a, c"));
    choose(&all, "backup", "d").unwrap_err();
}

fn environment(line: &str) -> impl Fn(&str) -> Option<String> {
    move |name: &str| {
        line.split(' ')
            .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
            .map(str::to_owned)
    }
}

#[test]
fn an_application_credential_logs_in_without_a_scope() {
    let line = "OS_PROJECT_NAME=p OS_APPLICATION_CREDENTIAL_ID=i OS_APPLICATION_CREDENTIAL_SECRET=s";
    let identity =
        json!({ "methods": ["application_credential"], "application_credential": { "id": "i", "secret": "s" } });
    assert_eq!(
        credentials(&environment(line)).unwrap(),
        json!({ "auth": { "identity": identity } })
    );
}

#[tokio::test(start_paused = true)]
async fn waiting_survives_only_a_short_outage() {
    for (status, failures, survives) in [(503, 100, true), (503, 1000, false), (404, 1, false)] {
        let mut polls = 0;
        let poll = async || -> anyhow::Result<Value> {
            polls += 1;
            if (500..500 + failures).contains(&polls) {
                return Err(Rejected(StatusCode::from_u16(status).unwrap(), String::new()).into());
            }
            Ok(json!({ "status": if polls < 500 { "creating" } else { "available" } }))
        };
        assert_eq!(
            wait(&ProgressBar::hidden(), &["creating"], poll).await.is_ok(),
            survives
        );
    }
}

#[tokio::test]
async fn a_session_follows_pages_renews_its_token_and_reports_why_a_backup_failed() {
    static LOGINS: AtomicUsize = AtomicUsize::new(0);
    async fn log_in(headers: HeaderMap) -> ([(&'static str, String); 1], Json<Value>) {
        let host = headers["host"].to_str().unwrap();
        let endpoints = [("admin", "r"), ("public", "q"), ("public", "r")].map(|(interface, region)| {
            json!({ "interface": interface, "region_id": region, "url": format!("http://{host}/{interface}/{region}") })
        });
        let body = json!({ "token": { "catalog": [{ "type": "volumev3", "endpoints": endpoints }] } });
        (
            [("x-subject-token", LOGINS.fetch_add(1, Ordering::Relaxed).to_string())],
            Json(body),
        )
    }
    async fn list(uri: Uri) -> Json<Value> {
        Json(if uri.query().unwrap().ends_with("name=d%26b&marker=a") {
            json!({ "backups": [{ "id": "b", "name": "d&b" }] })
        } else {
            json!({ "backups": [{ "id": "a" }], "backups_links": [{ "rel": "next" }] })
        })
    }
    async fn show(headers: HeaderMap) -> Result<Json<Value>, StatusCode> {
        let body = json!({ "backup": { "id": "b", "status": "error", "fail_reason": "it is full" } });
        (headers["x-auth-token"] == "1")
            .then_some(Json(body))
            .ok_or(StatusCode::UNAUTHORIZED)
    }
    let api: Router = Router::new()
        .route("/v3/auth/tokens", post(log_in))
        .route("/public/r/backups/detail", get(list))
        .route("/public/r/backups/b", get(show));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, api).into_future());
    let line = format!("OS_AUTH_URL=http://{address}/v3/ OS_USERNAME=u OS_PASSWORD=s OS_PROJECT_ID=p OS_REGION_NAME=r");
    let mut session = Session::open(&environment(&line)).await.unwrap();
    let id = session.id_of(BACKUPS, "d&b").await.unwrap();
    let error = servers::wait_for_backups(&mut session, &mut [json!({ "id": id })])
        .await
        .unwrap_err();
    assert_eq!(error.to_string(), "backup b failed: it is full");
}
