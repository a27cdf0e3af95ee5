//! Object lock in S3's headers and documents. The bucket's shard decides what a lock allows (LOCK-1).

use http::{HeaderMap, HeaderValue};
use s3s::dto::{self, TimestampFormat};
use s3s::{S3Request, S3Response, S3Result};
use store::object_lock::{BucketLock, LockChange, LockRefusal, Mode, ObjectLock, Period, Retention};
use store::{Bucket, Created, Extensions, StoreError, Totals};

use super::errors::{error, error_with, from_store, invalid_argument, malformed};
use super::names::{milliseconds, timestamp, version_selector};
use super::request::Caller;
use super::service::Edge;

const MODE: &str = "x-amz-object-lock-mode";
const UNTIL: &str = "x-amz-object-lock-retain-until-date";
const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";
/// The headers that give a new version its lock.
pub(crate) const HEADERS: [&str; 3] = [MODE, UNTIL, LEGAL_HOLD];
const BYPASS: &str = "x-amz-bypass-governance-retention";
/// The longest default retention (AWS).
const YEARS_MAX: u16 = 100;
/// A shorter body costs less than asking the shard whether its bucket has object lock.
const EARLY_CHECK_BYTES_MIN: u64 = 8 << 20;

pub(crate) fn mode_text(mode: Mode) -> &'static str {
    match mode {
        Mode::Governance => "GOVERNANCE",
        Mode::Compliance => "COMPLIANCE",
    }
}

fn parse_mode(text: &str) -> Option<Mode> {
    [Mode::Governance, Mode::Compliance]
        .into_iter()
        .find(|mode| mode_text(*mode) == text)
}

pub(crate) fn hold_text(is_on: bool) -> &'static str {
    if is_on { "ON" } else { "OFF" }
}

fn parse_hold(text: &str) -> Option<bool> {
    [true, false].into_iter().find(|is_on| hold_text(*is_on) == text)
}

fn retention(mode: Mode, until: dto::Timestamp, now_ms: u64) -> S3Result<Retention> {
    let until_ms = milliseconds(until).filter(|until_ms| *until_ms > now_ms);
    let until_ms = until_ms
        .ok_or_else(|| invalid_argument("The retain until date must be in the future, and before the year 10000."))?;
    Ok(Retention { mode, until_ms })
}

/// The retention in a PutObjectRetention document, if it is well-formed.
pub(crate) fn retention_in(document: Option<&dto::ObjectLockRetention>) -> Option<Retention> {
    Some(Retention {
        mode: parse_mode(document?.mode.as_ref()?.as_str())?,
        until_ms: milliseconds(document?.retain_until_date.clone()?)?,
    })
}

/// The same for PutObjectLegalHold.
pub(crate) fn hold_in(document: Option<&dto::ObjectLockLegalHold>) -> Option<bool> {
    parse_hold(document?.status.as_ref()?.as_str())
}

pub(crate) fn take(headers: &mut HeaderMap, name: &'static str) -> S3Result<Option<String>> {
    if headers.get_all(name).iter().count() > 1 {
        return Err(invalid_argument(format!("{name} is given twice.")));
    }
    Ok(headers
        .remove(name)
        .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()))
}

/// Takes the requested lock out of a request's headers.
pub(crate) fn take_requested(headers: &mut HeaderMap, now_ms: u64) -> S3Result<Extensions> {
    let must = |name, be| invalid_argument(format!("{name} must be {be}."));
    let retention = match (take(headers, MODE)?, take(headers, UNTIL)?) {
        (None, None) => None,
        (Some(mode), Some(until)) => {
            let mode = parse_mode(&mode).ok_or_else(|| must(MODE, "GOVERNANCE or COMPLIANCE"))?;
            let until = dto::Timestamp::parse(TimestampFormat::DateTime, &until);
            Some(retention(
                mode,
                until.map_err(|_| must(UNTIL, "a date such as 2030-01-01T00:00:00Z"))?,
                now_ms,
            )?)
        }
        _ => return Err(invalid_argument(format!("{UNTIL} and {MODE} must both be supplied."))),
    };
    let legal_hold =
        take(headers, LEGAL_HOLD)?.map(|text| parse_hold(&text).ok_or_else(|| must(LEGAL_HOLD, "ON or OFF")));
    let legal_hold = legal_hold.transpose()?;
    Ok(Extensions::default().with_lock(ObjectLock { retention, legal_hold }))
}

/// Refuses a lock in a bucket without object lock before a long body is read.
pub(crate) async fn check_early(edge: &Edge, caller: &Caller, bucket: &Bucket, length: Option<u64>) -> S3Result<()> {
    if caller.extensions.is_empty() || length.is_some_and(|length| length < EARLY_CHECK_BYTES_MIN) {
        return Ok(());
    }
    let lock = edge.store.bucket_lock(&caller.cx, bucket).await.map_err(from_store)?;
    lock.map(drop)
        .ok_or_else(|| from_store(StoreError::Lock(LockRefusal::NotEnabled)))
}

/// Whether the request asks to bypass governance retention.
pub(crate) fn asks_bypass(headers: &HeaderMap) -> bool {
    headers
        .get(BYPASS)
        .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"true"))
}

/// Adds a version's lock to the response of GET or HEAD.
pub(crate) fn write_headers(lock: ObjectLock, headers: &mut HeaderMap) {
    if let Some(Retention { mode, until_ms }) = lock.retention {
        headers.insert(MODE, HeaderValue::from_static(mode_text(mode)));
        let mut date = Vec::new();
        if timestamp(until_ms).format(TimestampFormat::DateTime, &mut date).is_ok()
            && let Ok(date) = HeaderValue::from_bytes(&date)
        {
            headers.insert(UNTIL, date);
        }
    }
    if let Some(is_on) = lock.legal_hold {
        headers.insert(LEGAL_HOLD, HeaderValue::from_static(hold_text(is_on)));
    }
}

/// Turns object lock on for CreateBucket. An existing bucket gets it only while it is empty, as after an interrupted request.
/// That completes its creation, so it counts as new: a request that changed the bucket must not return an error.
pub(crate) async fn enable_at_creation(
    edge: &Edge,
    caller: &Caller,
    bucket: &Bucket,
    created: Created,
) -> S3Result<Created> {
    if created == Created::AlreadyOwned {
        let (config, totals) = edge.store.bucket_state(&caller.cx, bucket).await.map_err(from_store)?;
        if BucketLock::of(&config).is_some() {
            return Ok(Created::AlreadyOwned);
        }
        if totals != Totals::default() {
            return Err(error_with(
                "BucketAlreadyOwnedByYou",
                "You already own this bucket, and it has no object lock: turn that on with PutObjectLockConfiguration",
            ));
        }
    }
    edge.store.enable_lock(&caller.cx, bucket).await.map_err(from_store)?;
    Ok(Created::New)
}

pub(crate) fn default_retention(rule: dto::ObjectLockRule) -> S3Result<(Mode, Period)> {
    let given = rule
        .default_retention
        .ok_or_else(|| malformed("Rule needs DefaultRetention"))?;
    let mode = given.mode.and_then(|mode| parse_mode(mode.as_str()));
    let mode = mode.ok_or_else(|| malformed("Mode must be GOVERNANCE or COMPLIANCE"))?;
    let within = |count: i32, most| u16::try_from(count).ok().filter(|count| (1..=most).contains(count));
    let period = match (given.days, given.years) {
        (Some(days), None) => within(days, YEARS_MAX * 365).map(Period::Days),
        (None, Some(years)) => within(years, YEARS_MAX).map(Period::Years),
        _ => return Err(malformed("DefaultRetention needs either Days or Years")),
    };
    Ok((mode, period.ok_or_else(|| error("InvalidRetentionPeriod"))?))
}

/// PutObjectLockConfiguration.
pub(crate) async fn put_configuration(
    edge: &Edge,
    request: S3Request<dto::PutObjectLockConfigurationInput>,
) -> S3Result<S3Response<dto::PutObjectLockConfigurationOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let given = request
        .input
        .object_lock_configuration
        .ok_or_else(|| error("MissingRequestBodyError"))?;
    if given
        .object_lock_enabled
        .is_none_or(|state| state.as_str() != dto::ObjectLockEnabled::ENABLED)
    {
        return Err(malformed("ObjectLockEnabled must be Enabled"));
    }
    let default = given.rule.map(default_retention).transpose()?;
    let set = edge.store.set_bucket_lock(&caller.cx, &bucket, BucketLock { default });
    set.await.map_err(from_store)?;
    Ok(S3Response::new(Default::default()))
}

/// GetObjectLockConfiguration.
pub(crate) async fn get_configuration(
    edge: &Edge,
    request: S3Request<dto::GetObjectLockConfigurationInput>,
) -> S3Result<S3Response<dto::GetObjectLockConfigurationOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let lock = edge.store.bucket_lock(&caller.cx, &bucket).await.map_err(from_store)?;
    let lock = lock.ok_or_else(|| error("ObjectLockConfigurationNotFoundError"))?;
    let rule = lock.default.map(|(mode, period)| {
        let (days, years) = match period {
            Period::Days(days) => (Some(days.into()), None),
            Period::Years(years) => (None, Some(years.into())),
        };
        let mode = Some(dto::ObjectLockRetentionMode::from_static(mode_text(mode)));
        dto::ObjectLockRule {
            default_retention: Some(dto::DefaultRetention { days, mode, years }),
        }
    });
    let object_lock_enabled = Some(dto::ObjectLockEnabled::from_static(dto::ObjectLockEnabled::ENABLED));
    Ok(S3Response::new(dto::GetObjectLockConfigurationOutput {
        object_lock_configuration: Some(dto::ObjectLockConfiguration {
            object_lock_enabled,
            rule,
        }),
    }))
}

/// PutObjectRetention. An empty document removes the retention.
pub(crate) async fn put_retention(
    edge: &Edge,
    request: S3Request<dto::PutObjectRetentionInput>,
) -> S3Result<S3Response<dto::PutObjectRetentionOutput>> {
    let caller = Caller::of(&request)?;
    let input = request.input;
    let bucket = caller.bucket()?;
    let given = input.retention.ok_or_else(|| malformed("Retention is required"))?;
    let change = LockChange::Retention(
        match (
            given.mode.map(|mode| parse_mode(mode.as_str())),
            given.retain_until_date,
        ) {
            (None, None) => None,
            (Some(Some(mode)), Some(until)) => Some(retention(mode, until, caller.cx.request.made_ms())?),
            _ => {
                return Err(malformed(
                    "Retention needs both RetainUntilDate and a Mode of GOVERNANCE or COMPLIANCE, or neither",
                ));
            }
        },
    );
    let version = version_selector(input.version_id.as_deref())?;
    let changed = edge
        .store
        .change_lock(&caller.cx, &bucket, input.key.into(), version, change);
    changed.await.map_err(from_store)?;
    Ok(S3Response::new(Default::default()))
}

/// PutObjectLegalHold.
pub(crate) async fn put_legal_hold(
    edge: &Edge,
    request: S3Request<dto::PutObjectLegalHoldInput>,
) -> S3Result<S3Response<dto::PutObjectLegalHoldOutput>> {
    let caller = Caller::of(&request)?;
    let input = request.input;
    let bucket = caller.bucket()?;
    let is_on = hold_in(input.legal_hold.as_ref());
    let change = LockChange::LegalHold(is_on.ok_or_else(|| malformed("the Status of LegalHold must be ON or OFF"))?);
    let version = version_selector(input.version_id.as_deref())?;
    let changed = edge
        .store
        .change_lock(&caller.cx, &bucket, input.key.into(), version, change);
    changed.await.map_err(from_store)?;
    Ok(S3Response::new(Default::default()))
}

async fn lock_of(edge: &Edge, caller: &Caller) -> S3Result<ObjectLock> {
    let (store, cx, bucket) = (&edge.store, &caller.cx, caller.bucket()?);
    let lock = edge.object(caller).await?.object.extensions.lock();
    if lock == ObjectLock::default() && store.bucket_lock(cx, &bucket).await.map_err(from_store)?.is_none() {
        return Err(from_store(StoreError::Lock(LockRefusal::NotEnabled)));
    }
    Ok(lock)
}

/// GetObjectRetention.
pub(crate) async fn get_retention(
    edge: &Edge,
    request: S3Request<dto::GetObjectRetentionInput>,
) -> S3Result<S3Response<dto::GetObjectRetentionOutput>> {
    let caller = Caller::of(&request)?;
    let lock = lock_of(edge, &caller).await?;
    let Retention { mode, until_ms } = lock.retention.ok_or_else(|| error("NoSuchObjectLockConfiguration"))?;
    let retention = Some(dto::ObjectLockRetention {
        mode: Some(dto::ObjectLockRetentionMode::from_static(mode_text(mode))),
        retain_until_date: Some(timestamp(until_ms)),
    });
    Ok(S3Response::new(dto::GetObjectRetentionOutput { retention }))
}

/// GetObjectLegalHold.
pub(crate) async fn get_legal_hold(
    edge: &Edge,
    request: S3Request<dto::GetObjectLegalHoldInput>,
) -> S3Result<S3Response<dto::GetObjectLegalHoldOutput>> {
    let caller = Caller::of(&request)?;
    let lock = lock_of(edge, &caller).await?;
    let is_on = lock.legal_hold.ok_or_else(|| error("NoSuchObjectLockConfiguration"))?;
    let status = Some(dto::ObjectLockLegalHoldStatus::from_static(hold_text(is_on)));
    let legal_hold = Some(dto::ObjectLockLegalHold { status });
    Ok(S3Response::new(dto::GetObjectLegalHoldOutput { legal_hold }))
}
