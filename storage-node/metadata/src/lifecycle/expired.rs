//! Decides whether an item expires or moves to another class. The scan, the dry run and the command share this logic.

use ids::{BucketId, Seq};

use super::rules::midnight_after;
use super::{Action, Expired, Rules, Target};
use crate::class::{Classes, Tier};
use crate::model::{ObjectRow, VersionRow};
use crate::outbox::{self, Progress, QueueId, Replica};
use crate::rows::{Family, ReadRows, RowsError};
use crate::{keys, read};

/// The most rows that are read to count a key's newer versions. A rule keeps at most 100, and delete markers lie between them.
const NEWER_ROWS_MAX: usize = 256;

/// A bucket's rules at one moment.
pub(crate) struct Evaluation {
    pub(crate) bucket: BucketId,
    pub(crate) rules: Rules,
    /// See [`crate::clock_guard`].
    pub(crate) trusted_ms: u64,
    pub(crate) day_ms: u64,
    pub(crate) classes: Classes,
    /// Any version may yet be queued for replication.
    pub(crate) is_scanning: bool,
}

/// Whether the version id is `null`, the size, the rule, and the new tier of a version that is not deleted.
type Verdict<'a> = Option<(bool, u64, &'a str, Option<Tier>)>;

pub(super) fn entry(key: &[u8], target: Target, verdict: Verdict<'_>) -> Option<Expired> {
    verdict.map(|(null, size, rule, moves_to)| Expired {
        key: key.to_vec(),
        target,
        null,
        size,
        rule: rule.to_owned(),
        moves_to,
    })
}

impl Evaluation {
    /// `None` if the rules or a lock keep the target, or if it is no longer what it was.
    pub(crate) fn expired(
        &self,
        rows: &dyn ReadRows,
        key: &[u8],
        target: Target,
    ) -> Result<Option<Expired>, RowsError> {
        let verdict = match target {
            Target::Current(seq) => {
                let object = read::current(rows, self.bucket, key)?.filter(|object| object.seq == seq);
                object.and_then(|object| self.of_current(key, &object))
            }
            Target::Noncurrent { seq, newer } => self.noncurrent(rows, key, seq, newer)?,
            Target::LoneMarker(seq) => self.lone_marker(rows, key, seq)?,
            Target::Upload(id) => {
                let upload = read::open_upload(rows, self.bucket, key, id)?;
                let expiry = upload.and_then(|upload| self.rules.upload_expiry(key, upload.created_ms, self.day_ms));
                self.if_reached(expiry).map(|rule| (false, 0, rule, None))
            }
        };
        Ok(entry(key, target, verdict))
    }

    pub(super) fn of_current(&self, key: &[u8], object: &ObjectRow) -> Verdict<'_> {
        if let Some(rule) = self.if_reached(self.rules.object_expiry(key, object.into(), self.day_ms)) {
            return Some((object.null, object.size, rule, None));
        }
        let (tier, rule) = self
            .rules
            .transition(key, object, &self.classes, |action| match action {
                Action::MoveAfter(days, class) if self.have_passed(object.modified_ms, days) => Some(class),
                Action::MoveAt(at_ms, class) if at_ms <= self.trusted_ms => Some(class),
                _ => None,
            })?;
        Some((object.null, object.size, rule, Some(tier)))
    }

    fn have_passed(&self, since_ms: u64, days: u32) -> bool {
        midnight_after(since_ms, days, self.day_ms) <= self.trusted_ms
    }

    fn if_reached<'a>(&self, expiry: Option<(u64, &'a str)>) -> Option<&'a str> {
        expiry
            .filter(|(at_ms, _)| *at_ms <= self.trusted_ms)
            .map(|(_, rule)| rule)
    }

    fn noncurrent(&self, rows: &dyn ReadRows, key: &[u8], seq: Seq, newer: Seq) -> Result<Verdict<'_>, RowsError> {
        let version = |seq| read::get::<VersionRow>(rows, Family::Versions, &keys::version(self.bucket, key, seq));
        let current = read::current(rows, self.bucket, key)?;
        let since_ms = match current.as_ref().filter(|object| object.seq == newer) {
            Some(object) => Some(object.modified_ms.max(object.extensions.arrived_ms())),
            None => version(newer)?.map(|row| row.modified_ms().max(row.extensions().arrived_ms())),
        };
        let (Some(row), Some(since_ms), true) = (version(seq)?, since_ms, newer > seq) else {
            return Ok(None);
        };
        // Container sync can date a newer version before this one.
        let since_ms = since_ms.max(row.modified_ms());
        let object = row.object();
        let is_locked = row.extensions().lock().protects_at(self.trusted_ms) || self.awaits_replication(rows, &row)?;
        let newer_count = self.count_newer(rows, key, &row, current.is_some())?;
        let is_due = |days, keep: Option<u8>| self.have_passed(since_ms, days) && newer_count >= keep.unwrap_or(0);
        let expiry = self.rules.earliest(key, object.map(Into::into), |action| match action {
            Action::ExpireNoncurrent { days, keep } if !is_locked && is_due(days, keep) => {
                Some(keep.unwrap_or(0).into())
            }
            _ => None,
        });
        let outcome = expiry.map(|(_, rule)| (rule, None)).or_else(|| {
            let (tier, rule) = self
                .rules
                .transition(key, object?, &self.classes, |action| match action {
                    Action::MoveNoncurrent { days, keep, class } if is_due(days, keep) => Some(class),
                    _ => None,
                })?;
            Some((rule, Some(tier)))
        });
        Ok(outcome.map(|(rule, tier)| (row.is_null(), object.map_or(0, |object| object.size), rule, tier)))
    }

    /// Whether a destination of the bucket lacks the version.
    fn awaits_replication(&self, rows: &dyn ReadRows, row: &VersionRow) -> Result<bool, RowsError> {
        for Replica {
            destination, progress, ..
        } in row.extensions().replicas()
        {
            let bucket = self.bucket;
            if progress != Progress::Completed && outbox::queue(rows, QueueId { bucket, destination })?.is_some() {
                return Ok(true);
            }
        }
        Ok(self.is_scanning)
    }

    /// The number of noncurrent versions that are newer than `row`, as far as a rule asks for it.
    fn count_newer(
        &self,
        rows: &dyn ReadRows,
        key: &[u8],
        row: &VersionRow,
        has_current: bool,
    ) -> Result<u8, RowsError> {
        let rules = self
            .rules
            .rules
            .iter()
            .filter(|rule| rule.enabled && key.starts_with(rule.prefix()));
        let kept = rules.flat_map(|rule| &rule.actions).filter_map(|action| match action {
            Action::ExpireNoncurrent { keep, .. } | Action::MoveNoncurrent { keep, .. } => *keep,
            _ => None,
        });
        let mut count = 0;
        if let Some(enough) = kept.max() {
            self.newest_rows(rows, key, |at, other| {
                let (is_latest, is_newer) = (at == 0 && !has_current, other.seq() > row.seq());
                // A delete marker holds no data, so it does not take the place of a version that is to be kept.
                count += u8::from(!is_latest && is_newer && (row.object().is_none() || other.object().is_some()));
                count < enough && is_newer
            })?;
        }
        Ok(count)
    }

    fn lone_marker(&self, rows: &dyn ReadRows, key: &[u8], seq: Seq) -> Result<Verdict<'_>, RowsError> {
        let mut versions = Vec::new();
        self.newest_rows(rows, key, |at, row| {
            versions.push(row);
            at == 0
        })?;
        let ([VersionRow::Marker(marker)], None) = (&versions[..], read::current(rows, self.bucket, key)?) else {
            return Ok(None);
        };
        if self.awaits_replication(rows, &versions[0])? {
            return Ok(None);
        }
        let expiry = self.rules.earliest(key, None, |action| match action {
            Action::ExpireLoneMarkers(true) => Some(0),
            other => other.expiry_ms(marker.modified_ms, self.day_ms),
        });
        Ok(self
            .if_reached(expiry)
            .filter(|_| marker.seq == seq)
            .map(|rule| (marker.null, 0, rule, None)))
    }

    /// Visits a key's rows in `Versions`, newest first, until `visit` returns false.
    fn newest_rows(
        &self,
        rows: &dyn ReadRows,
        key: &[u8],
        mut visit: impl FnMut(usize, VersionRow) -> bool,
    ) -> Result<(), RowsError> {
        let (from, mut count) = (keys::versions_of(self.bucket, key), 0);
        read::each(
            rows,
            Family::Versions,
            &from,
            keys::after_prefix(&from).as_deref(),
            |_, row| {
                count += 1;
                Ok(visit(count - 1, row) && count < NEWER_ROWS_MAX)
            },
        )
    }
}
