//! Scrub: rereads all data at a set rate (INT-1), and frees the space of removed blobs (the device guarantees DUR-2).
//!
//! Each device's progress and the result of its last full pass are recorded in the system shard, so that a restarted node resumes
//! where it stopped:
//!
//! ```text
//! table "scrub", key = device, 10 digits:   JSON of ScrubNote
//! ```

use std::future::Future;
use std::time::Duration;

use blobs::{BlobKey, BlobStore};
use devices::{DiskDevice, ScrubReport};
use ids::DeviceId;
use metadata::command::RecordCondition;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::missing::mark_damaged;
use super::pass_pace::{Schedule, rest};
use super::{SHARD_DEADLINE, Turns, WorkContext, beside};

/// The table of notes.
pub const SCRUB_TABLE: &str = "scrub";
/// Bytes proven in one step.
const STEP_BYTES: u64 = 4 * 1024 * 1024;
/// How often a position is noted; what was read since is read again after a restart.
const NOTE_EVERY: Duration = Duration::from_secs(30);
/// The pause of a device that has been read to its end, or is empty.
const REST: Duration = Duration::from_secs(60);
/// The pause of a device with no segment worth reclaiming.
const SEGMENT_REST: Duration = Duration::from_secs(10);
/// The pause between two segments, so that readers and writers come in between.
const SEGMENT_PAUSE: Duration = Duration::from_millis(200);
/// Finding less than this in a segment costs hundreds of bytes read for each one freed ...
const SMALL_GAIN_BYTES: u64 = 1 << 20;
/// ... so the disk belongs to others for so many times as long as that took ...
const SMALL_GAIN_PAUSES: u32 = 4;
/// ... and for this long at the most.
const SMALL_GAIN_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Devices that are scrubbed, and as many of which a segment is moved, at once: each takes memory for some blobs.
const STEPS_AT_ONCE: usize = 4;
/// A step that takes longer waits for a disk that hangs.
const STEP_MAX: Duration = Duration::from_secs(60);
const FORMAT: u32 = 1;

/// Where the scrub of one device is, and how its last whole pass went.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubNote {
    /// The format version, 1.
    pub format: u32,
    /// The device.
    pub device: u32,
    /// The last key proven in this pass, in hex; unset at its beginning.
    pub after: Option<String>,
    /// This pass.
    pub pass: ScrubPass,
    /// The last whole pass.
    pub last: Option<ScrubPass>,
    /// Whole passes since the device is in the cluster.
    pub passes: u64,
}

/// One pass over a device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubPass {
    /// When it began, in milliseconds since the Unix epoch.
    pub began_ms: u64,
    /// When it ended; unset while it is under way.
    pub ended_ms: Option<u64>,
    /// Blobs read and proven, or found damaged.
    pub blobs: u64,
    /// Bytes read.
    pub bytes: u64,
    /// Damaged blobs handed to repair.
    pub damaged: u64,
}

impl ScrubNote {
    /// Reads a record; a new note when it is of another format.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        let note: Self = serde_json::from_slice(value).ok()?;
        (note.format == FORMAT).then_some(note)
    }

    fn new(device: DeviceId, now_ms: u64) -> Self {
        Self {
            format: FORMAT,
            device: device.0,
            pass: ScrubPass {
                began_ms: now_ms,
                ..ScrubPass::default()
            },
            ..Self::default()
        }
    }

    /// Takes a step's outcome in. One whose damage nobody was `told` of is done again: the next pass may be weeks away.
    fn step(&mut self, report: &ScrubReport, told: bool, now_ms: u64) {
        if !told {
            return;
        }
        self.pass.blobs += report.blobs;
        self.pass.bytes += report.bytes;
        self.pass.damaged += report.damaged.len() as u64;
        self.after = report.next.map(to_text);
        if report.next.is_none() {
            self.pass.ended_ms = Some(now_ms);
            self.passes += 1;
            let began_ms = now_ms;
            let next = ScrubPass {
                began_ms,
                ..ScrubPass::default()
            };
            self.last = Some(std::mem::replace(&mut self.pass, next));
        }
    }

    /// How far this pass is, in percent: keys are spread evenly over the placements.
    #[must_use]
    pub fn percent(&self) -> u64 {
        let after = self.after.as_deref().and_then(of_text);
        after.map_or(0, |key| {
            u64::try_from((u128::from(key.placement) * 100) >> 64).unwrap_or(100)
        })
    }
}

fn to_text(key: BlobKey) -> String {
    hex::encode(key.to_bytes())
}

fn of_text(text: &str) -> Option<BlobKey> {
    BlobKey::from_bytes(&hex::decode(text).ok()?)
}

/// One device's scrub in this process.
struct Scrub {
    note: ScrubNote,
    noted_at: Instant,
}

/// Scrubs this node's devices beside each other, each at the set pace.
pub(super) async fn run(context: WorkContext) {
    let turns = Turns::new(STEPS_AT_ONCE, STEP_MAX);
    per_disk(&context, "scrub", |context, device| {
        scrub_device(context, device, turns.clone())
    })
    .await;
}

async fn per_disk<T>(context: &WorkContext, what: &str, task: impl Fn(WorkContext, DeviceId) -> T)
where
    T: Future<Output = ()> + Send + 'static,
{
    let wanted = || context.devices.disks().into_iter().map(|(device, _)| device).collect();
    beside(context, |device| format!("{what} of device {device}"), wanted, task).await;
}

/// The device, while it is open. It must not be held by a pause: one that is closed meanwhile has to let go of its folder.
fn disk(context: &WorkContext, device: DeviceId) -> Option<DiskDevice> {
    let mut disks = context.devices.disks().into_iter();
    disks.find(|(id, _)| *id == device).map(|(_, disk)| disk)
}

/// Scrubs one device until it is closed.
async fn scrub_device(context: WorkContext, device: DeviceId, turns: Turns) {
    let mut scrub = loop {
        match begin(&context, device).await {
            Some(scrub) => break scrub,
            None => tokio::time::sleep(context.options.idle_pause).await,
        }
    };
    let settings = context.options.settings;
    let (rate, pass_s) = (settings.scrub_bytes_per_s.max(1), settings.check_pass_s);
    let usual = |bytes: u64| Duration::from_millis(bytes.saturating_mul(1000) / rate);
    let (mut begun, mut schedule) = (Instant::now(), Schedule::new(pass_s));
    while let Some(disk) = disk(&context, device) {
        let report = turns.take(step(&context, device, &disk, &mut scrub)).await;
        let blobs = disk.usage().blobs;
        drop(disk);
        let pause = match report {
            Some(report) => usual(report.paced_bytes).min(schedule.pause_max(report.blobs, blobs, begun.elapsed())),
            None => usual(STEP_BYTES).min(REST),
        };
        if scrub.note.after.is_some() {
            tokio::time::sleep(pause).await;
        } else {
            tokio::time::sleep(pause.max(rest(pass_s, REST))).await;
            (begun, schedule) = (Instant::now(), Schedule::new(pass_s));
        }
    }
}

fn key_of(device: DeviceId) -> String {
    format!("{:010}", device.0)
}

/// Goes on where the last process was; `None` when the system shard does not answer.
async fn begin(context: &WorkContext, device: DeviceId) -> Option<Scrub> {
    let record = context
        .client
        .record(SCRUB_TABLE, &key_of(device), SHARD_DEADLINE)
        .await
        .ok()?;
    let note = record.and_then(|record| ScrubNote::decode(&record.value));
    Some(Scrub {
        note: note.unwrap_or_else(|| ScrubNote::new(device, context.clock.now_ms())),
        noted_at: Instant::now(),
    })
}

/// One step; `None` when it has to be repeated.
async fn step(context: &WorkContext, device: DeviceId, disk: &DiskDevice, scrub: &mut Scrub) -> Option<ScrubReport> {
    let name = format!("scrub of device {device}");
    let after = scrub.note.after.as_deref().and_then(of_text);
    let report = match disk.scrub_step(after, STEP_BYTES).await {
        Ok(report) => report,
        Err(error) => {
            context.board.failed(&name, error);
            return None;
        }
    };
    context.board.done(&name, report.blobs);
    let told = hand_to_repair(context, device, disk, &name, &report.damaged).await;
    scrub.note.step(&report, told, context.clock.now_ms());
    let ended = told && report.next.is_none();
    if ended {
        context.board.done(&format!("whole scrubs of device {device}"), 1);
    }
    context.board.state(&name, line(&scrub.note));
    // An empty device has no position worth a record.
    let had_blobs = scrub.note.last.as_ref().is_some_and(|last| last.blobs > 0);
    if (ended && had_blobs) || scrub.noted_at.elapsed() >= NOTE_EVERY {
        scrub.noted_at = Instant::now();
        let value = serde_json::to_vec(&scrub.note)
            .expect("a note has nothing JSON cannot write")
            .into();
        let key = key_of(device);
        let put = context
            .client
            .put_record(SCRUB_TABLE, &key, RecordCondition::Any, value, SHARD_DEADLINE);
        if let Err(error) = put.await {
            context.board.failed(&name, error);
        }
    }
    told.then_some(report)
}

/// Tells the shards of blobs that were met damaged, or that the disk does not read; false when one was not told.
async fn hand_to_repair(
    context: &WorkContext,
    device: DeviceId,
    disk: &DiskDevice,
    name: &str,
    damaged: &[BlobKey],
) -> bool {
    let mut told = true;
    for key in damaged {
        context.board.failed(name, format!("{} is damaged", key.id));
        let hint = disk.stat(*key).await.ok().flatten().map(|header| header.shard);
        if let Err(why) = mark_damaged(context, &[device], *key, hint).await {
            context.board.failed(name, why);
            told = false;
        }
    }
    told
}

/// The status line of a device's scrub.
fn line(note: &ScrubNote) -> String {
    let last = match &note.last {
        None => "no full pass yet".to_owned(),
        Some(last) => format!(
            "the last full pass read {} blobs, {} bytes, {} damaged",
            last.blobs, last.bytes, last.damaged
        ),
    };
    format!(
        "at {} %, {} blobs, {} damaged; {last}",
        note.percent(),
        note.pass.blobs,
        note.pass.damaged
    )
}

/// Reclaims segments of this node's devices, beside each other.
pub(super) async fn run_segments(context: WorkContext) {
    let turns = Turns::new(STEPS_AT_ONCE, STEP_MAX);
    per_disk(&context, "segment upkeep", |context, device| {
        reclaim_device(context, device, turns.clone())
    })
    .await;
}

/// Reclaims segments of one device until it is closed.
async fn reclaim_device(context: WorkContext, device: DeviceId, turns: Turns) {
    let name = format!("segments of device {device}");
    while let Some(disk) = disk(&context, device) {
        let step = async {
            let began = Instant::now();
            (disk.reclaim_step().await, began.elapsed())
        };
        let (done, took) = turns.take(step).await;
        let freed_bytes = match done {
            Ok(report) => {
                // What nobody was told of is met again when the segment has its next turn.
                hand_to_repair(&context, device, &disk, &name, &report.damaged).await;
                report.freed_bytes
            }
            Err(error) => {
                context.board.failed(&name, error);
                0
            }
        };
        context.board.done(&name, u64::from(freed_bytes > 0));
        drop(disk);
        tokio::time::sleep(segment_pause(freed_bytes, took)).await;
    }
}

/// The pause after work on a segment. On a nearly full device any gain counts, and a few deletes an hour in each of many
/// segments would keep it reading for ever. Plain function.
fn segment_pause(freed_bytes: u64, took: Duration) -> Duration {
    match freed_bytes {
        0 => SEGMENT_REST,
        SMALL_GAIN_BYTES.. => SEGMENT_PAUSE,
        _ => took
            .saturating_mul(SMALL_GAIN_PAUSES)
            .clamp(SEGMENT_PAUSE, SMALL_GAIN_PAUSE_MAX),
    }
}

#[cfg(test)]
mod tests {
    use ids::{BlobId, WriteId};

    use super::*;

    #[test]
    fn reclaim_of_a_few_bytes_leaves_most_of_the_disks_time_to_others() {
        let took = Duration::from_secs(2);
        assert_eq!(segment_pause(8192, took), Duration::from_secs(8));
        assert_eq!(segment_pause(8192, Duration::from_millis(5)), SEGMENT_PAUSE);
        assert_eq!(segment_pause(8192, Duration::MAX), SMALL_GAIN_PAUSE_MAX);
        assert_eq!(segment_pause(64 << 20, took), SEGMENT_PAUSE, "there is much to gain");
        assert_eq!(segment_pause(0, took), SEGMENT_REST);
    }

    #[test]
    fn int_1_a_pass_goes_on_where_it_was_and_its_end_is_kept() {
        let mut note = ScrubNote::new(DeviceId(3), 10);
        let key = BlobKey {
            placement: 1 << 63,
            id: BlobId {
                write: WriteId(77),
                chunk: 5,
            },
        };
        let report = |blobs, bytes, damaged: &[BlobKey], next| ScrubReport {
            next,
            blobs,
            bytes,
            paced_bytes: bytes,
            damaged: damaged.to_vec(),
        };
        note.step(&report(100, 4_000, &[key], Some(key)), false, 15);
        assert_eq!(
            note,
            ScrubNote::new(DeviceId(3), 10),
            "no shard has heard of the damage"
        );
        note.step(&report(100, 4_000, &[key], Some(key)), true, 20);
        let noted = ScrubNote::decode(&serde_json::to_vec(&note).unwrap()).unwrap();
        assert_eq!(noted, note);
        assert_eq!(noted.after.as_deref().and_then(of_text), Some(key));
        assert_eq!((noted.percent(), noted.passes, noted.last.clone()), (50, 0, None));
        note.step(&report(10, 400, &[], None), true, 30);
        let last = note.last.clone().unwrap();
        assert_eq!((last.blobs, last.bytes, last.damaged), (110, 4_400, 1));
        assert_eq!((last.began_ms, last.ended_ms, note.passes), (10, Some(30), 1));
        assert_eq!((note.pass.began_ms, note.pass.blobs, note.after), (30, 0, None));
        assert_eq!(of_text("ff"), None);
    }
}
