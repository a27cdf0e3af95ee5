//! `halo admin metadata check`: waits for the check of restored metadata, then lists the objects, volumes and snapshots whose
//! data is gone.

use std::time::{Duration, Instant};

use anyhow::ensure;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::terminal;
use http::StatusCode;
use serde::Serialize;
use store::VOLUME_PROJECT;
use volume::Damaged;

use super::Shown;
use super::repair::{printable, progress_bar};
use super::responses::is_unsupported;
use crate::api::model::{Buckets, CheckState, LostCall, LostObject, LostPage, MetadataCheck};

/// The pause between two looks at the check.
const LOOK: Duration = Duration::from_millis(500);
/// How long shards may be unavailable, for example while nodes rejoin after the restore.
const UNAVAILABLE_MAX: Duration = Duration::from_secs(60);
/// How long the check must wait for the same thing before that is printed: every start has short waits.
const HELD_UP_AFTER: Duration = Duration::from_secs(5);
/// How long one page of the list may take.
const PAGE_MAX: Duration = Duration::from_secs(120);
/// How long the search for damaged volumes may take.
const VOLUMES_MAX: Duration = Duration::from_secs(1800);
/// Objects named by `--json`, which holds them in memory. The text output names all.
const NAMED_MAX: usize = 100_000;

/// What `--json` prints.
#[derive(Serialize)]
struct Report {
    check: MetadataCheck,
    /// How many object versions and incomplete uploads have a lost chunk, including the objects that hold volumes' blocks.
    lost: u64,
    objects: Vec<LostObject>,
    /// True when `objects` names only the first of them.
    truncated: bool,
    /// The damaged volumes and snapshots.
    volumes: Vec<Damaged>,
}

/// False when data is lost, or the check has not ended.
pub(super) async fn run(client: &AdminClient, wait: bool, shown: &Shown) -> anyhow::Result<bool> {
    let check = await_check(client, wait).await?;
    let volumes = damaged_volumes(client).await?;
    let (mut lost, mut named, mut objects) = (0, 0, Vec::new());
    each_lost(client, &check.shards, |object| {
        lost += 1;
        if shown.json {
            objects.extend((objects.len() < NAMED_MAX).then_some(object));
        } else if volumes.is_none() || object.project != VOLUME_PROJECT {
            if named == 0 {
                terminal::line("project\tbucket\tkey\tversion");
            }
            terminal::line(row(&object));
            named += 1;
        }
    })
    .await?;
    let report = Report {
        truncated: lost > objects.len() as u64,
        check,
        lost,
        objects,
        volumes: volumes.unwrap_or_default(),
    };
    shown.show(&report, || {
        if !report.volumes.is_empty() {
            terminal::line("project\tvolume\tsnapshot\tname");
        }
        for damaged in &report.volumes {
            terminal::line(volume_row(damaged));
        }
        terminal::line(conclusion(&report.check, named));
        if let Some(line) = volume_conclusion(report.volumes.len(), lost - named) {
            terminal::line(line);
        }
    })?;
    Ok(lost == 0 && report.volumes.is_empty() && report.check.state != CheckState::Running)
}

/// `None` from a process of release 0.3, which cannot name them.
async fn damaged_volumes(client: &AdminClient) -> anyhow::Result<Option<Vec<Damaged>>> {
    match client.get_within("/v1/volumes/damaged", VOLUMES_MAX).await {
        Err(error) if is_unsupported(&error) => Ok(None),
        response => Ok(Some(response?)),
    }
}

fn volume_row(damaged: &Damaged) -> String {
    let snapshot = damaged.snapshot.map(|id| id.to_string()).unwrap_or_default();
    let fields = [&damaged.project, &damaged.volume.to_string(), &snapshot, &damaged.name];
    fields.map(|field| printable(field.as_bytes())).join("\t")
}

fn volume_conclusion(damaged: usize, lost_objects: u64) -> Option<String> {
    match (damaged, lost_objects) {
        (0, 0) => None,
        (0, _) => Some(format!(
            "{lost_objects} objects of the volume service have lost data, but no volume or snapshot reads it"
        )),
        _ => Some(format!(
            "{damaged} volumes or snapshots have lost data: replace or delete them, unless a disk that is not in the \
             cluster now may hold it; see docs/disaster-recovery.md#damaged-volumes"
        )),
    }
}

/// The state once every shard has responded and, with `wait`, the check has ended.
async fn await_check(client: &AdminClient, wait: bool) -> anyhow::Result<MetadataCheck> {
    let bar = progress_bar(0, "streams");
    let mut available = Instant::now();
    let (mut waits_for, mut unsaid_since) = (None, None);
    loop {
        let unavailable = match client.get::<MetadataCheck>("/v1/metadata/check").await {
            Ok(check) if check.lost_chunks.is_none() => "a shard does not respond".to_owned(),
            Ok(check) if !wait || check.state != CheckState::Running => {
                bar.finish_and_clear();
                return Ok(check);
            }
            Ok(check) => {
                bar.set_length(check.streams.unwrap_or_default());
                bar.set_position(check.checked_streams.unwrap_or_default());
                available = Instant::now();
                if check.waits_for != waits_for {
                    (waits_for, unsaid_since) = (check.waits_for, Some(available));
                }
                if let Some(what) = &waits_for
                    && unsaid_since.take_if(|since| since.elapsed() >= HELD_UP_AFTER).is_some()
                {
                    bar.suspend(|| terminal::note(format!("the check waits for {what}")));
                }
                String::new()
            }
            Err(AdminError::Refused {
                status: StatusCode::SERVICE_UNAVAILABLE,
                message,
            }) => message,
            Err(error) => return Err(error.into()),
        };
        ensure!(
            unavailable.is_empty() || (wait && available.elapsed() < UNAVAILABLE_MAX),
            "it is unknown whether data is lost: {unavailable}; see `halo admin status`"
        );
        tokio::time::sleep(LOOK).await;
    }
}

/// Goes through the buckets of these shards.
async fn each_lost(client: &AdminClient, shards: &[u64], mut found: impl FnMut(LostObject)) -> anyhow::Result<()> {
    if shards.is_empty() {
        return Ok(());
    }
    let Buckets { mut buckets } = client.get("/v1/buckets").await?;
    buckets.retain(|bucket| shards.contains(&bucket.shard));
    let bar = progress_bar(buckets.iter().filter_map(|bucket| bucket.objects).sum(), "versions");
    for (bucket, uploads) in buckets.iter().flat_map(|bucket| [(bucket, false), (bucket, true)]) {
        let mut call = LostCall {
            bucket_id: bucket.id,
            uploads,
            after: None,
        };
        loop {
            let page: LostPage = client.post_within("/v1/metadata/lost", &call, PAGE_MAX).await?;
            bar.inc(page.checked);
            bar.suspend(|| page.objects.into_iter().for_each(&mut found));
            call.after = page.next;
            if call.after.is_none() {
                break;
            }
        }
    }
    bar.finish_and_clear();
    Ok(())
}

fn row(object: &LostObject) -> String {
    let key = hex::decode(&object.key_hex).unwrap_or_else(|_| object.key.clone().into_bytes());
    let upload = object.upload.as_ref().map(|id| format!("incomplete upload {id}"));
    let version = upload.or_else(|| object.version.clone()).unwrap_or_default();
    let fields = [
        object.project.as_bytes(),
        object.bucket.as_bytes(),
        &key,
        version.as_bytes(),
    ];
    fields.map(printable).join("\t")
}

fn conclusion(check: &MetadataCheck, lost: u64) -> String {
    let found = match lost {
        0 => "no object is known to have lost data".to_owned(),
        _ => format!(
            "{lost} object versions or incomplete uploads have lost data: write them again or delete them, unless a disk \
             that is not in the cluster now may hold it"
        ),
    };
    let backup = terminal::date(check.backup_ms.unwrap_or_default());
    match (check.state, &check.waits_for) {
        (CheckState::None, _) => format!("{found}; `halo admin verify` checks the disks"),
        (CheckState::Ended, _) => format!("the metadata as of {backup} was checked against the disks; {found}"),
        (CheckState::Running, None) => format!("the check has not finished; so far {found}"),
        (CheckState::Running, Some(what)) => format!("the check waits for {what}\nso far {found}"),
    }
}
