//! A simulated service that keeps a record for each of its objects, plus counters, as the image and compute services do.
//!
//! A record and its object change in one log entry, so the history treats them as one register (CON-1). The counters change in
//! the same entry, and one page returns them with the records, so they must always agree.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use store::{
    Bucket, Digests, Finished, ObjectChange, PutObject, Record, RecordChange, RecordCondition, RecordRefusal,
    StoreError,
};

use crate::history::{Asked, Given, Told};
use crate::store_client::{Client, End, PATIENCE, body};

/// The service's project and its bucket.
pub(crate) const SERVICE: (&str, &str) = (":keeper", "images");
/// Its objects and their records, which have the same names.
pub(crate) const IMAGES: [&str; 6] = ["image/0", "image/1", "image/2", "image/3", "image/4", "image/5"];
/// More of them at once are refused.
const IMAGES_MAX: u64 = 4;
/// What counts them.
const COUNT: &str = "count";
/// What counts their bytes.
const BYTES: &str = "bytes";

/// A record's version, and the size that it tells.
type Known = (u64, u64);

fn count(name: &str, by: i64, most: Option<u64>) -> RecordChange {
    let name = name.into();
    RecordChange::Count { name, by, most }
}

fn size_told(record: &Record) -> u64 {
    let text = std::str::from_utf8(&record.value);
    text.ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

impl Client {
    pub(crate) async fn keeper_bucket(&self) -> Result<Bucket, StoreError> {
        self.store.service_bucket(&self.cx(), SERVICE.0, SERVICE.1).await
    }

    /// Keeps images until its process dies or the world says stop.
    pub(crate) async fn keep(self, stop: Arc<AtomicBool>) {
        let bucket = loop {
            match self.keeper_bucket().await {
                Ok(bucket) => break bucket,
                Err(_) => tokio::time::sleep(Duration::from_millis(300)).await,
            }
        };
        while !stop.load(Ordering::SeqCst) {
            let name = *self.rng.pick(&IMAGES).expect("there are some");
            match self.rng.below(100) {
                0..45 => self.save(&bucket, name).await,
                45..65 => self.forget(&bucket, name).await,
                65..80 => self.read(&bucket, name).await,
                _ => drop(self.look_through(&bucket).await),
            }
            tokio::time::sleep(self.rng.millis(5..400)).await;
        }
    }

    /// What an image's record says; an error when nothing is certain.
    async fn known(&self, bucket: &Bucket, name: &str) -> Result<Option<Known>, ()> {
        let ticket = self.begin(name, Asked::Read);
        let cx = self.cx();
        let asked = self.store.bucket_record(&cx, bucket, name.as_bytes());
        let Ok(Ok(record)) = tokio::time::timeout(PATIENCE, asked).await else {
            self.end(&ticket, &End::Nothing);
            return Err(());
        };
        let known = record.map(|record| (record.version, size_told(&record)));
        self.end(&ticket, &End::Told(Told::Saw(known.map(|(_, size)| size))));
        Ok(known)
    }

    /// Puts an image, or another one in its place.
    async fn save(&self, bucket: &Bucket, name: &str) {
        let Ok(known) = self.known(bucket, name).await else {
            return;
        };
        let size = self.notebook.sizes.lock().draw(&self.rng);
        let (expect, given, old) = match known {
            None => (RecordCondition::Absent, Given::Absent, 0),
            Some((version, old)) => (RecordCondition::Version(version), Given::Is(old), old),
        };
        let record = name.to_owned();
        let finish = move |digests: &Digests| {
            let mut records = vec![RecordChange::Put {
                name: record.into(),
                expect,
                value: digests.size.to_string().into(),
            }];
            if expect == RecordCondition::Absent {
                records.push(count(COUNT, 1, Some(IMAGES_MAX)));
            }
            records.push(count(BYTES, digests.size.cast_signed() - old.cast_signed(), None));
            Ok(Finished {
                checksum: None,
                records,
            })
        };
        let put = PutObject {
            finish: Box::new(finish),
            ..PutObject::plain()
        };
        let ticket = self.begin(name, Asked::Write(given, Some(size)));
        let cx = self.cx();
        let asked = self.store.put_object(&cx, bucket, name.into(), put, body(size));
        let done = tokio::time::timeout(PATIENCE, asked).await;
        self.end(&ticket, &self.kept(done.map(|done| done.map(drop)).ok()));
    }

    async fn forget(&self, bucket: &Bucket, name: &str) {
        let Ok(Some((version, size))) = self.known(bucket, name).await else {
            return;
        };
        let changes = vec![
            RecordChange::Remove {
                name: name.into(),
                expect: RecordCondition::Version(version),
            },
            count(COUNT, -1, None),
            count(BYTES, -size.cast_signed(), None),
        ];
        let object = Some(ObjectChange::Delete { key: name.into() });
        let ticket = self.begin(name, Asked::Write(Given::Is(size), None));
        let cx = self.cx();
        let asked = self.store.change_records(&cx, bucket, changes, object);
        let done = tokio::time::timeout(PATIENCE, asked).await;
        self.end(&ticket, &self.kept(done.map(|done| done.map(drop)).ok()));
    }

    /// How a change ended; `None`: nobody answered.
    fn kept(&self, done: Option<Result<(), StoreError>>) -> End {
        match done {
            Some(Ok(())) => End::Told(Told::Done),
            Some(Err(StoreError::RecordRefused { why, .. })) => match why {
                RecordRefusal::Version(_) => End::Told(Told::Refused),
                RecordRefusal::Full { value: IMAGES_MAX, .. } => End::Told(Told::Forbidden),
                RecordRefusal::Full { .. } | RecordRefusal::BelowZero { .. } => {
                    self.broke(format!("CON-1: a counter was refused without a reason: {why}"));
                    End::Nothing
                }
            },
            Some(Err(error)) => self.failed_write(&error),
            None => End::Nothing,
        }
    }

    /// One page shows all records and what counts them, as they were at one time.
    async fn look_through(&self, bucket: &Bucket) -> bool {
        let tickets = IMAGES.map(|name| self.begin(name, Asked::Read));
        let cx = self.cx();
        let asked = self.store.bucket_records(&cx, bucket, b"", None, 1000);
        let Ok(Ok((records, _))) = tokio::time::timeout(PATIENCE, asked).await else {
            tickets.iter().for_each(|ticket| self.end(ticket, &End::Nothing));
            return false;
        };
        let find = |name: &str| {
            let found = records.iter().find(|(found, _)| found == name.as_bytes());
            found.map(|(_, record)| record)
        };
        let sizes = IMAGES.map(|name| find(name).map(size_told));
        for (ticket, size) in tickets.iter().zip(sizes) {
            self.end(ticket, &End::Told(Told::Saw(size)));
        }
        let kept = sizes.iter().flatten();
        let kept = (kept.clone().count() as u64, kept.sum::<u64>());
        let [images, bytes] = [COUNT, BYTES].map(|name| find(name).map_or(0, Record::count));
        let counted = (images, bytes);
        if kept != counted {
            self.broke(format!("CON-1: {kept:?} images and bytes are counted as {counted:?}"));
        }
        true
    }

    /// Reads every image and every record; now nothing may fail.
    pub(crate) async fn read_what_is_kept(&self) {
        let bucket = match self.keeper_bucket().await {
            Ok(bucket) => bucket,
            Err(error) => return self.broke(format!("the keeper's bucket cannot be found: {error}")),
        };
        for name in IMAGES {
            self.read_for_certain(&bucket, name).await;
        }
        if !self.look_through(&bucket).await {
            self.broke("CON-2: records cannot be listed in a healed cluster".to_owned());
        }
    }
}
