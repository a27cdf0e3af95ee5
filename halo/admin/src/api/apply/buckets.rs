//! Declared buckets: their creation, versioning, object lock and lifecycle rules.

use http::StatusCode;
use metadata::model::{BucketConfig, Versioning};
use proxy::rules::access::AccessRecords;
use store::lifecycle_rules::{Action, FilterForm, Predicate, Rule, Rules};
use store::object_lock::{BucketLock, Mode, Period};
use store::{Bucket, KEY_BYTES_MAX, PolicyId, StoreError};

use super::{conflict, invalid, listed};
use crate::api::AdminParts;
use crate::api::handlers::context;
use crate::api::refusal::ApiError;
use crate::declarations::{self as declared, Applied};

/// The ids of declared rules begin with this. Other rules are left alone.
const RULE_PREFIX: &str = "declared-";
const RULES_MAX: usize = 100;
/// As in S3: 100 years.
const RETENTION_DAYS_MAX: u16 = 36_500;

pub(super) struct Plan<'a>(Vec<&'a declared::Bucket>);

enum Change {
    Versioning(Versioning),
    Lock(BucketLock),
    Lifecycle(Rules),
}

pub(super) async fn plan<'a>(
    parts: &AdminParts,
    project: &str,
    buckets: &'a [declared::Bucket],
    applied: &mut Applied,
) -> Result<Plan<'a>, ApiError> {
    let mut changing = Vec::new();
    for wanted in buckets {
        let name = &wanted.name;
        if !proxy::s3::is_new_bucket_name(name) {
            return Err(invalid(format!(
                "{name:?} is no valid bucket name: use 3 to 63 lower-case letters, digits, '-' and '.'"
            )));
        }
        let count = applied.changes.len();
        let config = match find(parts, project, name).await? {
            Some(bucket) => config_of(parts, &bucket).await?,
            None if parts.new_buckets.is_none() => return Err(no_proxy()),
            None => {
                applied.changes.push(format!("bucket {name}: create"));
                BucketConfig::default()
            }
        };
        let sentences = changes(wanted, &config)?.into_iter().map(|change| change.sentence());
        applied
            .changes
            .extend(sentences.map(|what| format!("bucket {name}: {what}")));
        changing.extend((applied.changes.len() > count).then_some(wanted));
    }
    Ok(Plan(changing))
}

impl Plan<'_> {
    pub(super) async fn execute(self, parts: &AdminParts, project: &str) -> Result<(), ApiError> {
        for wanted in self.0 {
            let bucket = match find(parts, project, &wanted.name).await? {
                Some(bucket) => bucket,
                None => create(parts, project, &wanted.name).await?,
            };
            // Decided again, since another request may have changed the bucket after the plan.
            for change in changes(wanted, &config_of(parts, &bucket).await?)? {
                let (store, cx) = (&parts.store, &context(parts, project));
                match change {
                    Change::Versioning(versioning) => store.set_versioning(cx, &bucket, versioning).await?,
                    Change::Lock(lock) => store.set_bucket_lock(cx, &bucket, lock).await?,
                    Change::Lifecycle(rules) => {
                        let rules = Some(&rules).filter(|rules| !rules.rules.is_empty());
                        store.set_lifecycle(cx, &bucket, rules).await?;
                    }
                }
            }
        }
        Ok(())
    }
}

async fn find(parts: &AdminParts, project: &str, name: &str) -> Result<Option<Bucket>, ApiError> {
    match parts.store.bucket(&context(parts, project), name).await {
        Ok(bucket) if bucket.info.project == project => Ok(Some(bucket)),
        Ok(_) => Err(conflict(format!(
            "bucket {name} belongs to another project: choose another name"
        ))),
        Err(StoreError::NoSuchBucket) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn config_of(parts: &AdminParts, bucket: &Bucket) -> Result<BucketConfig, ApiError> {
    let cx = context(parts, &bucket.info.project);
    Ok(parts.store.bucket_state(&cx, bucket).await?.0)
}

async fn create(parts: &AdminParts, project: &str, name: &str) -> Result<Bucket, ApiError> {
    let settings = parts.new_buckets.ok_or_else(no_proxy)?.settings();
    let (records, cx) = (AccessRecords::new(parts.store.clone()), context(parts, project));
    let created = records.create_bucket(&cx, name, true, PolicyId::default(), settings);
    Ok(created.await?.0)
}

fn no_proxy() -> ApiError {
    let why = "only a process with the role \"proxy\" has the settings for new buckets: run the command there";
    ApiError::new(StatusCode::CONFLICT, why)
}

/// In the order in which they must be made.
fn changes(wanted: &declared::Bucket, config: &BucketConfig) -> Result<Vec<Change>, ApiError> {
    let named = |why: &str| format!("bucket {}: {why}", wanted.name);
    let lock = wanted
        .lock
        .map(lock_of)
        .transpose()
        .map_err(|why| invalid(named(why)))?;
    let (present, mut changes) = (BucketLock::of(config), Vec::new());
    let is_enabled = config.versioning == Versioning::Enabled;
    match wanted.versioning.or(lock.map(|_| true)) {
        Some(false) if lock.or(present).is_some() => return Err(invalid(named("object lock needs versioning"))),
        Some(false) if is_enabled => changes.push(Change::Versioning(Versioning::Suspended)),
        Some(true) if !is_enabled => changes.push(Change::Versioning(Versioning::Enabled)),
        _ => {}
    }
    if let Some(lock) = lock.filter(|lock| Some(*lock) != present) {
        if let Some(present) = present.filter(|present| is_weaker(lock, *present)) {
            return Err(conflict(named(&format!(
                "the declared lock is weaker than the present default retention ({}): declare at least that, or first \
                 change it with `aws s3api put-object-lock-configuration`",
                retention_text(present)
            ))));
        }
        changes.push(Change::Lock(lock));
    }
    if wanted.lifecycle.len() > RULES_MAX {
        return Err(invalid(named(&format!("declare at most {RULES_MAX} lifecycle rules"))));
    }
    let present = Rules::of(config).unwrap_or_default();
    let (before, mut rules): (Vec<_>, Vec<_>) = present.rules.into_iter().partition(is_declared);
    let declared = (1..).zip(&wanted.lifecycle).map(|(number, rule)| rule_of(number, rule));
    let declared: Vec<_> = declared.collect::<Result<_, _>>().map_err(|why| invalid(named(why)))?;
    if declared != before {
        rules.extend(declared);
        changes.push(Change::Lifecycle(Rules { rules, ..present }));
    }
    Ok(changes)
}

fn lock_of(lock: declared::Lock) -> Result<BucketLock, &'static str> {
    let default = match (lock.mode, lock.days) {
        (None, None) => None,
        (Some(mode), Some(days @ 1..=RETENTION_DAYS_MAX)) => {
            let mode = match mode {
                declared::Mode::Governance => Mode::Governance,
                declared::Mode::Compliance => Mode::Compliance,
            };
            Some((mode, Period::Days(days)))
        }
        _ => return Err("a default retention needs both mode and days, from 1 to 36500"),
    };
    Ok(BucketLock { default })
}

fn is_weaker(new: BucketLock, old: BucketLock) -> bool {
    match (new.default, old.default) {
        (_, None) => false,
        (None, Some(_)) => true,
        (Some((mode, period)), Some((old_mode, old_period))) => {
            days(period) < days(old_period) || (mode, old_mode) == (Mode::Governance, Mode::Compliance)
        }
    }
}

fn days(period: Period) -> u32 {
    match period {
        Period::Days(days) => days.into(),
        Period::Years(years) => u32::from(years) * 365,
    }
}

fn retention_text(lock: BucketLock) -> String {
    match lock.default {
        None => "none".to_owned(),
        Some((Mode::Governance, period)) => format!("GOVERNANCE for {} days", days(period)),
        Some((Mode::Compliance, period)) => format!("COMPLIANCE for {} days", days(period)),
    }
}

fn is_declared(rule: &Rule) -> bool {
    rule.id.starts_with(RULE_PREFIX)
}

fn rule_of(number: usize, rule: &declared::Rule) -> Result<Rule, &'static str> {
    let periods = [rule.expire_days, rule.noncurrent_days, rule.abort_uploads_days];
    if periods == [None; 3] || periods.contains(&Some(0)) {
        return Err("a lifecycle rule needs expire_days, noncurrent_days or abort_uploads_days, each at least 1");
    }
    if rule.prefix.len() > KEY_BYTES_MAX {
        return Err("the prefix of a lifecycle rule is longer than a key");
    }
    let [expire, noncurrent, abort] = periods.map(|days| days.map(u32::from));
    let actions = [
        expire.map(Action::ExpireAfter),
        noncurrent.map(|days| Action::ExpireNoncurrent { days, keep: None }),
        abort.map(Action::AbortUploadsAfter),
    ];
    Ok(Rule {
        id: format!("{RULE_PREFIX}{number}"),
        enabled: true,
        form: FilterForm::Filter,
        filter: vec![Predicate::Prefix(rule.prefix.clone())],
        actions: actions.into_iter().flatten().collect(),
    })
}

impl Change {
    fn sentence(&self) -> String {
        match self {
            Self::Versioning(Versioning::Enabled) => "enable versioning".to_owned(),
            Self::Versioning(_) => "suspend versioning".to_owned(),
            Self::Lock(lock) => format!("set object lock (default retention: {})", retention_text(*lock)),
            Self::Lifecycle(rules) => {
                let declared = rules.rules.iter().filter(|rule| is_declared(rule));
                format!(
                    "set the declared lifecycle rules to {}",
                    listed(declared.flat_map(rule_text))
                )
            }
        }
    }
}

fn rule_text(rule: &Rule) -> impl Iterator<Item = String> {
    let under = match rule.filter.first() {
        Some(Predicate::Prefix(prefix)) if !prefix.is_empty() => format!(" under {prefix:?}"),
        _ => String::new(),
    };
    rule.actions.iter().filter_map(move |action| {
        let (what, days) = match action {
            Action::ExpireAfter(days) => ("delete objects", days),
            Action::ExpireNoncurrent { days, .. } => ("delete old versions", days),
            Action::AbortUploadsAfter(days) => ("abort uploads", days),
            _ => return None,
        };
        Some(format!("{what}{under} after {days} d"))
    })
}
