//! Writes each hour that has ended, and removes expired months.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use identity::policy::is_service_project;
use ledger::{Changes, Stored, retry, won};
use store::{Bucket, BucketState, StorageClass, StoreError};

use crate::calendar::Hour;
use crate::held::{self, Service, add_count};
use crate::rows::{self, Counts, Day, PROGRESS, Progress};
use crate::{Error, Usage, meters};

const CHECK_EVERY_MS: u64 = 20_000;
/// Longer than a clock can be ahead of the cluster's and still be believed, plus the time that counts spend in memory.
const DELAY_MS: u64 = 180_000;
/// A longer gap may be a wrong clock, and a closed month cannot be corrected.
const GAP_HOURS_MAX: u64 = 24;
/// A longer one means that metering began with a clock that was not set.
const ACCEPTED_HOURS_MAX: u64 = 366 * 24;
/// The shard of usage can be recovered from a backup alone, and then meters those hours again.
const HOLDINGS_KEPT_HOURS: u64 = 35 * 24;
/// About an hour of them.
const FAILURES_FOR_WARNING: u64 = 180;
const HOURS_AT_ONCE: u64 = 24;
const BUCKETS_AT_ONCE: usize = 1000;
const PROJECTS_AT_ONCE: usize = 50;
/// Counters of one project that go into one hour. With more, the rest goes into the next.
const COUNTERS_MAX: usize = 40;

/// The counters of each project, with their hour and meter, oldest first.
type Traffic = BTreeMap<String, Vec<(Hour, String, u64)>>;

/// The hourly work of a proxy.
#[derive(Clone)]
pub struct Metering {
    /// Where it writes.
    pub usage: Usage,
    /// Whose resources it counts.
    pub services: Vec<Arc<dyn Service>>,
    /// For how long after its end a month is kept.
    pub history_days: u32,
    /// The table and key of the record that exists until the operator accepts a restore.
    pub restored: (&'static str, &'static str),
}

impl Progress {
    pub(crate) fn awaits_operator(self, now_ms: u64) -> bool {
        Hour::at(now_ms).0 > self.next.max(self.accepted).0 + GAP_HOURS_MAX
    }
}

impl Metering {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let mut failures = 0;
        loop {
            // At different times in each process, so that most find the work done.
            let pause_ms = CHECK_EVERY_MS / 2 + self.usage.ledger.rng.u64() % CHECK_EVERY_MS;
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            let outcome = self.catch_up().await;
            failures = if outcome.is_ok() { 0 } else { failures + 1 };
            if let Some(error) = outcome.err().filter(|_| failures % FAILURES_FOR_WARNING == 0) {
                tracing::warn!(%error, "usage is not being metered; retrying");
            }
        }
    }

    pub(crate) async fn catch_up(&self) -> Result<(), Error> {
        let (usage, ledger) = (&self.usage, &self.usage.ledger);
        if ledger.is_unused().await? && usage.store.all_buckets(&usage.context(""), None, 1).await?.0.is_empty() {
            return Ok(());
        }
        let (mut progress, now_ms) = (usage.progress().await?, usage.ledger.reached_ms().await?);
        let (from_ms, mut end) = (
            progress.row.next.span_ms().start,
            Hour::at(now_ms.saturating_sub(DELAY_MS)),
        );
        metrics::gauge!("halo_usage_metered_until_seconds").set((from_ms / 1000) as f64);
        // The operator may have to set prices again before their month closes.
        let (open, (table, key)) = (progress.row.next.month(), self.restored);
        if end.month() > open && usage.store.record(&usage.context(""), table, key).await?.is_some() {
            end = Hour(open.0.0 + open.hours() - 1);
        }
        if progress.row.next >= end || progress.row.awaits_operator(now_ms) {
            return Ok(());
        }
        let (stored, mut traffic, mut holdings) = (usage.stored_bytes().await?, Traffic::new(), Vec::new());
        let mut traffic_end = progress.row.next;
        for service in &self.services {
            holdings.extend(held::since(service.as_ref(), from_ms).await?);
        }
        while progress.row.next < end {
            let (hour, mut projects) = (progress.row.next, stored.clone());
            if hour == traffic_end {
                traffic_end = Hour(hour.0 + HOURS_AT_ONCE);
                traffic = usage.traffic(traffic_end).await?;
            }
            held::add(&mut projects, &holdings, hour.span_ms());
            let kept = Hour(hour.0.saturating_sub(u64::from(self.history_days) * 24)).month();
            let row = Progress {
                first: progress.row.first.max(kept.0),
                next: hour.next(),
                ..progress.row
            };
            let mut changes = Changes::default();
            changes.put(PROGRESS.into(), progress.unchanged(), &row);
            // After a conflict, another process is doing the same.
            if !usage.write_hour(&progress, projects, &mut traffic).await? {
                return Ok(());
            }
            match ledger.commit_for_version(changes).await {
                Ok(version) => progress = Stored { version, row },
                Err(error) => return Ok(won(Err(error)).map(drop)?),
            }
        }
        for service in &self.services {
            if service.ledger().exists().await? {
                service
                    .ledger()
                    .forget_holdings(Hour(end.0.saturating_sub(HOLDINGS_KEPT_HOURS)).span_ms().start)
                    .await?;
            }
        }
        Ok(ledger
            .remove_before(rows::MONTHS, &progress.row.first.month().to_string())
            .await?)
    }
}

impl Usage {
    /// Of all versions, and of the parts of unfinished uploads.
    async fn stored_bytes(&self) -> Result<BTreeMap<String, Counts>, StoreError> {
        let (mut projects, mut after, mut more) = (BTreeMap::new(), None, true);
        while more {
            let cx = self.context("");
            let mut buckets;
            (buckets, more) = self.store.all_buckets(&cx, after, BUCKETS_AT_ONCE).await?;
            after = buckets.last().map(|info| info.id);
            more &= after.is_some();
            buckets.retain(|info| info.state == BucketState::Active && !is_service_project(&info.project));
            for (info, classes) in buckets.iter().zip(self.store.class_totals(&cx, &buckets).await?) {
                let mut add = |class, bytes| add_count(&mut projects, &info.project, &meters::storage(class), bytes);
                for (tier, totals) in &classes {
                    add(tier.class, totals.bytes.saturating_add(totals.noncurrent_bytes));
                }
                if classes.values().any(|totals| totals.uploads > 0) {
                    let bucket = Bucket {
                        info: info.clone().into(),
                    };
                    add(StorageClass::Standard, self.part_bytes(&bucket).await?);
                }
            }
        }
        Ok(projects)
    }

    /// Parts have no totals. One bucket with millions of uploads must not stop the metering of all.
    async fn part_bytes(&self, bucket: &Bucket) -> Result<u64, StoreError> {
        let cx = self.context(&bucket.info.project);
        match tokio::time::timeout(3 * crate::DEADLINE, self.store.open_uploads(&cx, bucket)).await {
            Ok(Err(StoreError::NoSuchBucket)) => Ok(0),
            Ok(open) => Ok(open?.bytes),
            Err(_) => {
                tracing::warn!(bucket = ?bucket.info.name, "too many unfinished uploads to meter; abort them with a lifecycle rule");
                Ok(0)
            }
        }
    }

    async fn traffic(&self, end: Hour) -> Result<Traffic, Error> {
        let mut all = Traffic::new();
        self.ledger
            .scan(rows::TRAFFIC.as_bytes(), None, |name, record| {
                if let Some((hour, meter, project)) = rows::parse_counter(name).filter(|(hour, ..)| *hour < end) {
                    all.entry(project.to_owned())
                        .or_default()
                        .push((hour, meter.to_owned(), record.count()));
                }
                Ok(())
            })
            .await?;
        Ok(all)
    }

    /// Requests that were stored after their own hour was written go into this one. Returns false after a conflict.
    async fn write_hour(
        &self,
        progress: &Stored<Progress>,
        mut projects: BTreeMap<String, Counts>,
        traffic: &mut Traffic,
    ) -> Result<bool, Error> {
        let (hour, mut due) = (progress.row.next, Traffic::new());
        for (project, counters) in traffic {
            let end = counters.partition_point(|(of, ..)| *of <= hour).min(COUNTERS_MAX);
            for counter in counters.drain(..end) {
                add_count(&mut projects, project, &counter.1, counter.2);
                due.entry(project.clone()).or_default().push(counter);
            }
        }
        for some in Vec::from_iter(projects).chunks(PROJECTS_AT_ONCE) {
            let names = Vec::from_iter(some.iter().map(|(project, _)| rows::day(hour, project)));
            let mut changes = Changes::default();
            changes.check(PROGRESS.into(), progress.unchanged());
            for ((project, counts), day) in some.iter().zip(self.ledger.get_all::<Day>(&names).await?) {
                let mut day = day.unwrap_or_default();
                if day.row.last >= hour {
                    continue;
                }
                (day.row.project, day.row.last) = (project.clone(), hour);
                if let Some(found) = self.directory.project(project).await? {
                    day.row.name = found.name;
                }
                for (meter, count) in counts {
                    day.row.counts.entry(meter.clone()).or_default()[hour.of_day()] = *count;
                }
                for (of, meter, count) in due.remove(project).unwrap_or_default() {
                    changes.count(rows::counter(of, &meter, project), -count.cast_signed(), None);
                }
                changes.put(rows::day(hour, project), day.unchanged(), &day.row);
            }
            if !won(self.ledger.commit(changes).await)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Lets metering continue if it has stopped at a gap.
    pub async fn accept_clock(&self) -> Result<(), Error> {
        retry(|| async {
            let (found, now_ms) = (
                self.ledger.get::<Progress>(PROGRESS).await?,
                self.ledger.reached_ms().await?,
            );
            let Some(mut progress) = found.filter(|progress| progress.row.awaits_operator(now_ms)) else {
                return Ok(Some(()));
            };
            progress.row.accepted = Hour::at(now_ms);
            if progress.row.accepted.0 > progress.row.next.0 + ACCEPTED_HOURS_MAX {
                progress.row.next = progress.row.accepted;
            }
            let mut changes = Changes::default();
            changes.put(PROGRESS.into(), progress.unchanged(), &progress.row);
            Ok(won(self.ledger.commit(changes).await)?.then_some(()))
        })
        .await
    }
}
