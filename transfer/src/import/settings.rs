//! Brings the bucket's settings.

use access_policy::{Policy, PolicyKind, PublicAccessBlock, S3_ARN_HEAD};
use bytes::Bytes;
use proxy::rules::access::{AccessRecords, AccessSettings};
use proxy::s3::foreign;
use store::lifecycle_rules::{Action, Rules};
use store::object_lock::BucketLock;
use store::{BucketEncryption, ClassSetting, Classes, PolicyId, RequestId, StorageClass, Versioning};

use super::job::{ImportProblem, hash};
use super::pass::Pass;
use super::source::Source;
use crate::xml::Element;
use crate::{Error, Transfer};

/// The longest valid id of a lifecycle rule. Each of a rule's notes repeats it.
const NOTED_ID_CHARS_MAX: usize = 255;
const BLOCK: &str = "publicAccessBlock";
/// By their S3 parameters. The last three name addresses or domains of the old site, so they are only reported.
pub(super) const NAMES: [&str; 10] = [
    "object-lock",
    "encryption",
    "lifecycle",
    BLOCK,
    "policy",
    "cors",
    "tagging",
    "notification",
    "replication",
    "website",
];

pub(super) enum Setting {
    Lock(Option<BucketLock>),
    Encryption(Option<BucketEncryption>),
    Lifecycle(Option<Rules>),
    Block(Element),
    /// The text, and whether it is public.
    Policy(Option<(String, bool)>),
    Document(&'static str, Option<Bytes>),
    NotImported,
}

impl Source {
    pub(super) async fn setting(&self, name: &'static str) -> Result<Option<Bytes>, Error> {
        match self.get("").query(name, "").read().await {
            Err(Error::Refused(status, code, _))
                if matches!(status.as_u16(), 404 | 405 | 501) && code != "NoSuchBucket" =>
            {
                Ok(None)
            }
            // A store that does not know the parameter lists the bucket.
            response => Ok(Some(response?.1).filter(|body| {
                !body.is_empty()
                    && !Element::parse(body)
                        .is_ok_and(|root| root.children.is_empty() || root.name == "ListBucketResult")
            })),
        }
    }
}

impl Transfer {
    /// A setting of the source for the bucket `bucket`. `notes` gets what changes on the way.
    pub(super) async fn convert(
        &self,
        source: &Source,
        bucket: &str,
        name: &str,
        document: Option<&[u8]>,
        notes: &mut Vec<String>,
    ) -> Result<Setting, Error> {
        if name == "policy" && source.bucket != bucket {
            notes.push(format!(
                "users' policies that name {} do not apply to {bucket}: change them, above all each Deny",
                source.bucket
            ));
        }
        Ok(match (name, document) {
            ("object-lock", _) => Setting::Lock(document.map(foreign::bucket_lock).transpose()?.flatten()),
            ("encryption", _) => {
                let mut setting = document.map(foreign::bucket_encryption).transpose()?.flatten();
                if let Some(setting) = &mut setting {
                    let method = self.store.closest_method(&self.context(""), &setting.method).await?;
                    if std::mem::replace(&mut setting.method, method) != setting.method {
                        notes.push(super::plan::OTHER_KEY.to_owned());
                    }
                }
                Setting::Encryption(setting)
            }
            ("lifecycle", None) => Setting::Lifecycle(None),
            ("lifecycle", Some(xml)) => {
                let root = Element::parse(xml)?;
                let classes = self.store.classes(&self.context("")).await?;
                Setting::Lifecycle(lifecycle(root, &classes, || self.context("").request, notes))
            }
            (BLOCK, Some(xml)) => Setting::Block(Element::parse(xml)?),
            ("policy", None) => Setting::Policy(None),
            ("policy", Some(json)) => {
                let text = renamed(json, &source.bucket, bucket)?;
                let converted = access_policy::minio::bucket_policy(&text, bucket, source.is_minio);
                let (text, remarks) = converted.map_err(Error::Invalid)?;
                notes.extend(remarks.iter().map(|remark| format!("policy: {remark}")));
                let policy = text
                    .as_ref()
                    .map(|text| Policy::parse(text, PolicyKind::Bucket))
                    .transpose()
                    .map_err(Error::invalid)?;
                let is_public = policy.map(|policy| policy.is_public());
                notes.extend((is_public == Some(true)).then(|| "the bucket's policy is public".to_owned()));
                Setting::Policy(text.zip(is_public))
            }
            ("cors", _) => Setting::Document(foreign::CORS_DOCUMENT, document.map(foreign::cors_rules).transpose()?),
            ("tagging", _) => {
                Setting::Document(foreign::TAGS_DOCUMENT, document.map(foreign::bucket_tags).transpose()?)
            }
            _ => {
                notes.extend(document.map(|_| format!("the {name} configuration is not imported: set it again here")));
                Setting::NotImported
            }
        })
    }
}

/// Leaving a rule or a transition out deletes nothing that the source would keep.
fn lifecycle(
    root: Element,
    classes: &Classes,
    request: impl Fn() -> RequestId,
    notes: &mut Vec<String>,
) -> Option<Rules> {
    let mut all = Rules::default();
    for mut rule in root.children.into_iter().filter(|rule| rule.name == "Rule") {
        let id: String = rule.text_of("ID").chars().take(NOTED_ID_CHARS_MAX).collect();
        rule.children.retain(|action| {
            let class = action.text_of("StorageClass");
            let exists =
                class.is_empty() || StorageClass::named(class).is_some_and(|class| classes.contains_key(&class));
            notes.extend((!exists).then(|| {
                format!("the lifecycle rule {id:?} loses its transition to {class:?}, a class that this cluster lacks")
            }));
            exists
        });
        let xml = Element::group("LifecycleConfiguration", [rule]).to_xml();
        match foreign::lifecycle_rules(xml.as_bytes(), request(), classes) {
            Ok(rules) => all.rules.extend(rules),
            Err(why) => notes.push(format!("the lifecycle rule {id:?} is left out: {why}")),
        }
    }
    Some(all).filter(|all| !all.rules.is_empty())
}

impl Pass {
    pub(super) async fn bring_settings(&self) -> Result<(), Error> {
        if self.source.versioning != Versioning::Off && !self.kind.is_verify() {
            self.transfer
                .store
                .set_versioning(&self.context(), &self.bucket, self.source.versioning)
                .await?;
        }
        for name in NAMES {
            match self.bring(name).await {
                Err(error) if error.is_transient() => return Err(error),
                // Without it, nothing would show that the objects' locks are unreadable too.
                Err(error) if name == "object-lock" && error.status() != 0 => {
                    return Err(Error::Invalid(format!("cannot read the bucket's object lock: {error}")));
                }
                // The objects must not arrive without a Deny that protects them. MinIO's only limit anonymous requests.
                Err(error)
                    if [BLOCK, "policy"].contains(&name) && !self.source.is_minio && !self.has_own(name).await? =>
                {
                    return Err(Error::Invalid(format!(
                        "cannot bring the bucket's {name}, so set one here, or fix this: {error}"
                    )));
                }
                Err(error) => self.report(ImportProblem::new("", name, &error)),
                Ok(()) => {}
            }
        }
        Ok(())
    }

    async fn has_own(&self, name: &str) -> Result<bool, Error> {
        let settings = AccessRecords::new(self.transfer.store.clone())
            .read(&self.context(), &self.bucket)
            .await?;
        Ok(self.kind.is_verify()
            || if name == BLOCK {
                settings.block.is_some()
            } else {
                settings.policy.is_some()
            })
    }

    async fn bring(&self, name: &'static str) -> Result<(), Error> {
        let (document, mut notes) = (self.source.setting(name).await?, Vec::new());
        let setting = self
            .transfer
            .convert(
                &self.source,
                &self.bucket.info.name,
                name,
                document.as_deref(),
                &mut notes,
            )
            .await?;
        notes.iter().for_each(|note| self.note(note));
        let theirs = document.map_or(0, |document| fingerprint(&document));
        if matches!(setting, Setting::NotImported)
            || self.unsaved.lock().job.settings.get(name).unwrap_or(&0) == &theirs
        {
            return Ok(());
        }
        if self.kind.is_verify() {
            return Err(Error::invalid("it was not brought, or has changed: start another pass"));
        }
        self.set(setting).await?;
        self.unsaved.lock().job.settings.insert(name.to_owned(), theirs);
        Ok(())
    }

    async fn set(&self, setting: Setting) -> Result<(), Error> {
        let (store, cx, bucket) = (&self.transfer.store, &self.context(), &self.bucket);
        match setting {
            Setting::Lock(Some(lock)) => store.set_bucket_lock(cx, bucket, lock).await?,
            Setting::Encryption(setting) => store.set_bucket_encryption(cx, bucket, setting).await?,
            Setting::Lifecycle(rules) => store.set_lifecycle(cx, bucket, rules.as_ref()).await?,
            Setting::Document(name, document) => store.set_document(cx, bucket, name, document).await?,
            Setting::Block(theirs) => {
                let edit = |settings: &mut AccessSettings| {
                    let block: &mut PublicAccessBlock = settings.block.get_or_insert_default();
                    block.block_public_acls |= theirs.text_of("BlockPublicAcls") == "true";
                    block.ignore_public_acls |= theirs.text_of("IgnorePublicAcls") == "true";
                    block.block_public_policy |= theirs.text_of("BlockPublicPolicy") == "true";
                    block.restrict_public_buckets |= theirs.text_of("RestrictPublicBuckets") == "true";
                    Ok::<_, Error>(())
                };
                AccessRecords::new(store.clone()).change(cx, bucket, edit).await??;
            }
            Setting::Policy(policy) => {
                let has_block = self.unsaved.lock().job.settings.contains_key(BLOCK);
                let refuses = |block: PublicAccessBlock| {
                    block.block_public_policy && !(has_block && block.restrict_public_buckets)
                };
                let (text, is_public) = policy.unzip();
                let edit = |settings: &mut AccessSettings| {
                    if is_public == Some(true) && settings.block.is_some_and(refuses) {
                        return Err(Error::invalid(
                            "it is public, and the bucket here blocks that: run `aws s3api delete-public-access-block`, and start another pass",
                        ));
                    }
                    settings.policy.clone_from(&text);
                    settings.bindings.clear();
                    Ok(())
                };
                AccessRecords::new(store.clone()).change(cx, bucket, edit).await??;
            }
            Setting::Lock(None) | Setting::NotImported => {}
        }
        Ok(())
    }
}

/// A policy for a bucket that has another name here.
fn renamed(json: &[u8], old: &str, new: &str) -> Result<String, Error> {
    if old == new {
        return Ok(String::from_utf8_lossy(json).into_owned());
    }
    // Without escapes in the ARNs.
    let text = serde_json::from_slice::<serde_json::Value>(json)
        .map_err(Error::invalid)?
        .to_string();
    let mut pieces = text.split(S3_ARN_HEAD);
    let mut renamed = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let rest = piece
            .strip_prefix(old)
            .filter(|rest| rest.starts_with(['/', '"']) || rest.starts_with("*\""));
        renamed += &[
            S3_ARN_HEAD,
            new,
            rest.ok_or_else(|| Error::invalid("it has an ARN that cannot be given the bucket's new name"))?,
        ]
        .concat();
    }
    Ok(renamed)
}

/// The same for any order of lists and elements: MinIO writes them in another one each time.
fn fingerprint(document: &[u8]) -> u64 {
    fn of_set(items: impl Iterator<Item = u64>) -> u64 {
        hash(&std::collections::BTreeSet::from_iter(items))
    }
    fn of_xml(element: &Element) -> u64 {
        hash(&(
            &element.name,
            &element.text,
            of_set(element.children.iter().map(of_xml)),
        ))
    }
    fn of_json(value: &serde_json::Value) -> u64 {
        match value {
            serde_json::Value::Array(items) => of_set(items.iter().map(of_json)),
            serde_json::Value::Object(fields) => {
                of_set(fields.iter().map(|(name, value)| hash(&(name, of_json(value)))))
            }
            other => hash(other),
        }
    }
    let json = serde_json::from_slice(document).map(|value| of_json(&value));
    json.unwrap_or_else(|_| Element::parse(document).map_or(hash(&document), |root| of_xml(&root)))
}

/// For the fuzzer: another store's lifecycle rules, for a cluster whose only other class is GLACIER.
pub fn fuzz(bytes: &[u8]) -> String {
    fingerprint(bytes);
    let Ok(root) = Element::parse(bytes) else {
        return "refused".to_owned();
    };
    let setting = ClassSetting {
        policy: PolicyId(1),
        transition_bytes_min: 0,
    };
    let classes = Classes::from([(StorageClass::Glacier, setting)]);
    let (given, mut notes) = (root.all("Rule").count(), Vec::new());
    let rules = lifecycle(root, &classes, RequestId::default, &mut notes)
        .unwrap_or_default()
        .rules;
    assert!(rules.len() <= given, "no rule is invented");
    assert!(rules.len() + notes.len() >= given, "no rule is left out without a note");
    for action in rules.iter().flat_map(|rule| &rule.actions) {
        if let Action::MoveAfter(_, class) | Action::MoveAt(_, class) | Action::MoveNoncurrent { class, .. } = action {
            assert!(classes.contains_key(class), "a transition's class exists");
        }
    }
    match rules.first() {
        Some(rule) => format!(
            "{:?} {} {} {}",
            rule.form,
            rule.filter.len(),
            rule.actions.len(),
            notes.len().min(3)
        ),
        None => format!("refused {}", notes.len().min(3)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_do_not_multiply_a_long_rule_id() {
        let mut children = vec![Element::group("Transition", [Element::leaf("StorageClass", "TAPE")]); 100];
        children.push(Element::leaf("ID", "x".repeat(100_000)));
        let root = Element::group("LifecycleConfiguration", [Element::group("Rule", children)]);
        let mut notes = Vec::new();
        assert_eq!(lifecycle(root, &Classes::new(), RequestId::default, &mut notes), None);
        assert_eq!(notes.len(), 101);
        assert!(notes.concat().len() < 100_000);
    }
}
