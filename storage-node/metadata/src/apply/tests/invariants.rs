//! Recomputes all of a shard's counters from its rows.

use std::collections::{BTreeMap, BTreeSet};

use ids::{BucketId, MultipartId, Seq, WriteId};
use serde::de::DeserializeOwned;

use crate::class::{ClassTotals, VersionName};
use crate::encryption::stored_bytes;
use crate::keys::{self, Ending};
use crate::model::{Body, ManifestRow, ObjectRow, PartRow, Record, RefRow, Totals, VersionRow};
use crate::rows::{Family, MemoryRows};
use crate::values::{EndingParts, NullRow, PartName, ShortRow};
use crate::{codec, read};

/// Checks every invariant of a key shard's rows.
pub(crate) fn check(rows: &MemoryRows) {
    let objects = check_keys(rows);
    check_inline(rows, &objects);
    check_references(rows, &objects);
    check_classes(rows, &objects);
    check_short(rows);
    check_reclaim(rows);
    check_versions_of_records(rows);
}

/// A refusal leaves everything but time and the remembered request as it was.
pub(crate) fn nothing_changed(before: &MemoryRows, after: &MemoryRows) {
    for family in Family::ALL {
        if family == Family::Requests {
            continue;
        }
        if family == Family::Meta {
            let (mut before, after) = (read::counters(before).unwrap(), read::counters(after).unwrap());
            before.time_ms = after.time_ms;
            assert_eq!(before, after);
            continue;
        }
        assert!(before.family(family).eq(after.family(family)), "{family:?} changed");
    }
}

fn all<T: DeserializeOwned>(rows: &MemoryRows, family: Family) -> Vec<(Vec<u8>, T)> {
    rows.family(family)
        .map(|(key, value)| (key.to_vec(), codec::decode_row(value).unwrap()))
        .collect()
}

fn bucket_of(name: &[u8]) -> BucketId {
    BucketId(u64::from_be_bytes(name[..8].try_into().unwrap()))
}

type Place = (BucketId, Vec<u8>, Seq);

/// Order and places of versions, null pointers, totals. Answers all objects.
fn check_keys(rows: &MemoryRows) -> BTreeMap<Place, ObjectRow> {
    let mut objects = BTreeMap::new();
    let mut totals: BTreeMap<BucketId, Totals> = BTreeMap::new();
    let mut newest_noncurrent: BTreeMap<(BucketId, Vec<u8>), VersionRow> = BTreeMap::new();
    let mut nulls = BTreeMap::new();
    for (name, row) in all::<VersionRow>(rows, Family::Versions) {
        let (key, seq) = keys::parts_of_version(&name).unwrap();
        let bucket = bucket_of(&name);
        assert_eq!(seq, row.seq(), "a version stands at its place");
        if row.is_null() {
            assert!(
                nulls.insert((bucket, key.clone()), seq).is_none(),
                "KEY-1: one null version a key"
            );
        }
        let total = totals.entry(bucket).or_default();
        total.noncurrent += 1;
        newest_noncurrent
            .entry((bucket, key.clone()))
            .or_insert_with(|| row.clone());
        if let VersionRow::Object(object) = row {
            total.noncurrent_bytes += object.size;
            objects.insert((bucket, key, seq), object);
        }
    }
    for (name, object) in all::<ObjectRow>(rows, Family::Current) {
        let (bucket, key) = (bucket_of(&name), name[8..].to_vec());
        if let Some(older) = newest_noncurrent.remove(&(bucket, key.clone())) {
            assert!(
                older.seq() < object.seq,
                "CON-1: the current object is the newest version"
            );
        }
        assert!(
            !(object.null && nulls.contains_key(&(bucket, key.clone()))),
            "one null version a key"
        );
        let total = totals.entry(bucket).or_default();
        total.objects += 1;
        total.bytes += object.size;
        objects.insert((bucket, key, object.seq), object);
    }
    for row in newest_noncurrent.values() {
        assert!(
            matches!(row, VersionRow::Marker(_)),
            "without a current object the newest version is a marker"
        );
    }
    check_nulls(rows, &nulls);
    check_totals(rows, totals);
    objects
}

fn check_nulls(rows: &MemoryRows, nulls: &BTreeMap<(BucketId, Vec<u8>), Seq>) {
    let found: BTreeMap<_, _> = all::<NullRow>(rows, Family::Nulls)
        .into_iter()
        .filter(|(name, _)| name.ends_with(&[0, 0]))
        .map(|(name, row)| {
            let mut version = name.clone();
            version.extend_from_slice(&[0; 8]);
            ((bucket_of(&name), keys::parts_of_version(&version).unwrap().0), row.seq)
        })
        .collect();
    assert_eq!(&found, nulls, "null pointers point to the noncurrent null versions");
}

fn check_totals(rows: &MemoryRows, mut totals: BTreeMap<BucketId, Totals>) {
    for (name, _) in rows.family(Family::Uploads).filter(|(name, _)| name[0] == 0) {
        totals.entry(bucket_of(&name[1..])).or_default().uploads += 1;
    }
    let mut sum = Totals::default();
    for (bucket, total) in &totals {
        assert_eq!(
            read::bucket_totals(rows, *bucket).unwrap(),
            *total,
            "totals of {bucket}"
        );
        sum.objects += total.objects;
        sum.bytes += total.bytes;
        sum.noncurrent += total.noncurrent;
        sum.noncurrent_bytes += total.noncurrent_bytes;
        sum.uploads += total.uploads;
    }
    for (name, _) in rows.family(Family::Buckets).filter(|(name, _)| name[8] == 1) {
        let total = read::bucket_totals(rows, bucket_of(name)).unwrap();
        assert_eq!(total, totals.get(&bucket_of(name)).copied().unwrap_or_default());
    }
    assert_eq!(read::counters(rows).unwrap().totals, sum);
}

fn check_inline(rows: &MemoryRows, objects: &BTreeMap<Place, ObjectRow>) {
    let kept: BTreeMap<Place, u64> = rows
        .family(Family::Inline)
        .map(|(name, value)| {
            let (key, seq) = keys::parts_of_version(name).unwrap();
            ((bucket_of(name), key, seq), value.len() as u64 - 1)
        })
        .collect();
    let wanted: BTreeMap<Place, u64> = objects
        .iter()
        .filter(|(_, object)| object.body == Body::Inline && object.size > 0)
        .map(|(place, object)| {
            (
                place.clone(),
                if object.extensions.is_encrypted() {
                    stored_bytes(object.size)
                } else {
                    object.size
                },
            )
        })
        .collect();
    assert_eq!(kept, wanted, "inline bytes stand for exactly the inline objects");
}

/// Totals by class, and the queue of moves.
fn check_classes(rows: &MemoryRows, objects: &BTreeMap<Place, ObjectRow>) {
    let tagged = |tag| {
        rows.family(Family::Meta)
            .filter(move |(name, _)| name.len() > 8 && name[0] == tag)
    };
    let queue: Vec<VersionName> = tagged(b'm').map(|(_, row)| codec::decode_row(row).unwrap()).collect();
    assert_eq!(read::moves(rows).unwrap(), queue.len() as u64);
    let mut totals: BTreeMap<BucketId, ClassTotals> = BTreeMap::new();
    for ((bucket, key, seq), object) in objects {
        let entries = queue.iter().filter(|queued| queued.seq == *seq).count();
        assert_eq!(
            entries,
            usize::from(object.extensions.moving_to().is_some()),
            "a moving version is queued once"
        );
        let Some(tier) = object.extensions.tier() else { continue };
        let total = totals.entry(*bucket).or_default().entry(tier).or_default();
        if read::current(rows, *bucket, key).unwrap().as_ref() == Some(object) {
            total.objects += 1;
            total.bytes += object.size;
        } else {
            total.noncurrent += 1;
            total.noncurrent_bytes += object.size;
        }
    }
    let kept = tagged(b'u').map(|(name, row)| (bucket_of(&name[1..]), codec::decode_row(row).unwrap()));
    assert_eq!(kept.collect::<BTreeMap<_, ClassTotals>>(), totals, "totals by class");
}

/// DUR-3: every reference is counted, and nothing else is.
fn check_references(rows: &MemoryRows, objects: &BTreeMap<Place, ObjectRow>) {
    let mut streams: BTreeMap<WriteId, u32> = BTreeMap::new();
    let mut manifests: BTreeMap<MultipartId, u32> = BTreeMap::new();
    for object in objects.values() {
        match &object.body {
            Body::Inline => {}
            Body::Stream(stream) => *streams.entry(stream.write).or_default() += 1,
            Body::Manifest(upload) => *manifests.entry(*upload).or_default() += 1,
        }
    }
    let mut parts = held_parts(rows, &mut streams);
    check_counted_parts(rows, &parts);
    for (upload, numbers) in given_up(rows) {
        let held = parts
            .get_mut(&upload)
            .expect("parts are given up as long as they are there");
        assert!(numbers.iter().all(|number| held.remove(number).is_some()));
        parts.retain(|_, parts| !parts.is_empty());
    }
    for (name, manifest) in all::<ManifestRow>(rows, Family::Manifests) {
        let upload = MultipartId(u128::from_be_bytes(name[..].try_into().unwrap()));
        assert_eq!(
            manifests.remove(&upload),
            Some(manifest.references),
            "DUR-3: references of {upload}"
        );
        assert_eq!(
            parts.remove(&upload),
            Some(manifest.parts.into_iter().collect()),
            "a manifest has exactly its parts"
        );
    }
    assert!(manifests.is_empty(), "DUR-3: objects without manifest: {manifests:?}");
    for (ending, row) in endings(rows) {
        if let Ending::Parts { upload, readable: true } = ending {
            let held = parts
                .remove(&upload)
                .expect("parts wait as long as they hold their streams");
            assert_eq!(held.into_keys().collect::<Vec<_>>(), row.numbers);
        }
    }
    let open: BTreeSet<MultipartId> = rows
        .family(Family::Uploads)
        .filter(|(name, _)| name[0] == 0)
        .map(|(name, _)| keys::parts_of_upload(name).unwrap().1)
        .collect();
    assert!(
        parts.keys().all(|upload| open.contains(upload)),
        "parts of no upload leak"
    );

    let refs = all::<RefRow>(rows, Family::Refs);
    let counted: BTreeMap<WriteId, u32> = refs
        .iter()
        .map(|(name, row)| (keys::write_of(name).unwrap(), row.references))
        .collect();
    assert_eq!(counted, streams, "DUR-3: references of streams");
    assert_eq!(read::counters(rows).unwrap().streams, streams.len() as u64);
}

/// Numbers and sizes of the parts that hold their streams, which are counted in `streams`. The rows of others stay for
/// readers until reclaim has removed their blobs.
fn held_parts(rows: &MemoryRows, streams: &mut BTreeMap<WriteId, u32>) -> BTreeMap<MultipartId, BTreeMap<u16, u64>> {
    let named = rows.family(Family::Reclaim).filter(|(name, _)| name[0] == 3);
    let mut readable: BTreeMap<WriteId, PartName> = named
        .map(|(name, row)| (keys::write_of(&name[1..]).unwrap(), codec::decode_row(row).unwrap()))
        .collect();
    let mut parts: BTreeMap<MultipartId, BTreeMap<u16, u64>> = BTreeMap::new();
    for (name, part) in all::<PartRow>(rows, Family::Parts) {
        let upload = MultipartId(u128::from_be_bytes(name[..16].try_into().unwrap()));
        let (number, write) = (part.number, part.stream.write);
        if readable.get(&write) == Some(&PartName { upload, number }) {
            readable.remove(&write);
            assert!(
                read::ending_since(rows, write).unwrap().is_some() || read::reference(rows, write).unwrap().is_some(),
                "{write} is gone, its part is not"
            );
        } else {
            parts.entry(upload).or_default().insert(number, part.size());
            *streams.entry(write).or_default() += 1;
        }
    }
    assert!(readable.is_empty(), "parts without rows: {readable:?}");
    parts
}

/// What is counted of an open upload's parts is what they come to, and nothing is counted once it is over.
fn check_counted_parts(rows: &MemoryRows, parts: &BTreeMap<MultipartId, BTreeMap<u16, u64>>) {
    for (name, _) in rows.family(Family::Uploads).filter(|(name, _)| name[0] == 4) {
        let upload = MultipartId(u128::from_be_bytes(name[1..].try_into().unwrap()));
        let counted: u64 = read::get(rows, Family::Uploads, name).unwrap().unwrap();
        assert_eq!(counted, parts[&upload].values().sum::<u64>(), "the parts of {upload}");
        assert!(
            rows.family(Family::Uploads)
                .any(|(name, _)| name == keys::open_id(upload))
        );
    }
}

/// What is still to be taken apart. Of a stream nothing is known but its name.
fn endings(rows: &MemoryRows) -> Vec<(Ending, EndingParts)> {
    let found = rows
        .family(Family::Reclaim)
        .filter(|(name, _)| name.starts_with(keys::ENDING));
    let nothing = EndingParts {
        since_ms: 0,
        numbers: Vec::new(),
    };
    found
        .map(|(name, row)| match keys::ending_of(name).unwrap() {
            stream @ Ending::Stream(_) => (stream, nothing.clone()),
            parts @ Ending::Parts { .. } => (parts, codec::decode_row(row).unwrap()),
        })
        .collect()
}

fn given_up(rows: &MemoryRows) -> Vec<(MultipartId, Vec<u16>)> {
    let of = |(ending, row): (Ending, EndingParts)| match ending {
        Ending::Parts {
            upload,
            readable: false,
        } => Some((upload, row.numbers)),
        _ => None,
    };
    endings(rows).into_iter().filter_map(of).collect()
}

/// No record has a version that is still to be given.
fn check_versions_of_records(rows: &MemoryRows) {
    let last = read::counters(rows).unwrap().record_version;
    for (name, record) in all::<Record>(rows, Family::Records) {
        assert!((1..=last).contains(&record.version), "{name:?} has {}", record.version);
    }
}

fn check_reclaim(rows: &MemoryRows) {
    let queue: BTreeSet<WriteId> = rows
        .family(Family::Reclaim)
        .filter(|(name, _)| name[0] == 0)
        .map(|(name, _)| keys::reclaim_of(name).unwrap().write)
        .collect();
    let by_name = rows.family(Family::Reclaim).filter(|(name, _)| name[0] == 1);
    let by_name: BTreeSet<WriteId> = by_name.map(|(name, _)| keys::write_of(&name[1..]).unwrap()).collect();
    assert_eq!(queue, by_name);
    assert_eq!(read::counters(rows).unwrap().reclaim_streams, queue.len() as u64);
    for (name, _) in rows.family(Family::Refs) {
        let write = keys::write_of(name).unwrap();
        assert!(!queue.contains(&write), "DUR-3: {write} is referenced and in reclaim");
    }
    for (name, _) in rows.family(Family::Condemned) {
        let write = keys::write_of(name).unwrap();
        assert!(
            read::reference(rows, write).unwrap().is_none(),
            "DUR-3: {write} is referenced and condemned"
        );
    }
}

/// HEAL-1: the queue and its sums agree, and name live streams only.
fn check_short(rows: &MemoryRows) {
    let (mut queue, mut by_stream) = (BTreeMap::new(), BTreeMap::new());
    for (name, row) in all::<ShortRow>(rows, Family::Short) {
        if name[0] == 0 {
            let (copies, write, first) = keys::parts_of_short(&name).unwrap();
            assert_eq!(usize::from(copies), row.devices.len());
            queue.insert((write, first), row);
        } else {
            let first = keys::first_of_short(&name).unwrap();
            by_stream.insert((keys::write_of(&name[1..17]).unwrap(), first), row);
        }
    }
    assert_eq!(queue, by_stream);
    let ending: Vec<Ending> = endings(rows).into_iter().map(|(ending, _)| ending).collect();
    let mut end = (WriteId(0), 0);
    let (mut short, mut lost) = (0, 0);
    for ((write, first), row) in &by_stream {
        assert!(end.0 != *write || end.1 <= *first, "ranges of one stream are apart");
        end = (*write, first + row.count);
        match read::reference(rows, *write).unwrap() {
            Some(live) => assert!(row.count > 0 && end.1 <= live.stream.chunks()),
            None => assert!(
                ending.contains(&Ending::Stream(*write)),
                "short chunks belong to a live stream"
            ),
        }
        short += u64::from(row.count);
        lost += if row.devices.is_empty() {
            u64::from(row.count)
        } else {
            0
        };
    }
    let counters = read::counters(rows).unwrap();
    assert_eq!(
        (counters.short_chunks, counters.lost_chunks),
        (short, lost),
        "HEAL-1: sums of the queue"
    );
}
