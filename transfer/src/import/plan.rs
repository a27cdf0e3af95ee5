//! What an import would bring, and what it could not. It changes nothing.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use proxy::parse_etag;
use proxy::s3::foreign;
use serde::{Deserialize, Serialize};
use store::{INLINE_BYTES_MAX, StorageClass};

use super::job::ImportProblem;
use super::listing::{Listed, SourceKeys};
use super::source::Source;
use super::{NewImport, settings};
use crate::{Error, Transfer, with_retries};

const PAGE_VERSIONS: usize = 2900;
const HEADS_AT_ONCE: usize = 32;
/// The rows of one version or part besides its key, metadata and inline data, rounded up.
const ROW_BYTES: u64 = 400;
pub(super) const OTHER_KEY: &str =
    "a KMS key of the source does not exist here, so the default KMS key takes its place";

/// The plan for some of a bucket's keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImportPlan {
    /// Object versions.
    pub versions: u64,
    /// Delete markers.
    pub markers: u64,
    /// The size of the versions.
    pub bytes: u64,
    /// An estimate of what they need on each metadata disk of the bucket's shard.
    pub metadata_bytes: u64,
    /// What cannot be brought.
    pub problems: Vec<ImportProblem>,
    /// What changes on the way.
    pub notes: BTreeSet<String>,
    /// The last key, if more may follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

impl Transfer {
    /// The plan for the keys after `after`; the first page also has that for the settings. With `quick`, it goes by the listing.
    ///
    /// # Errors
    /// As [`Self::start_import`].
    pub async fn plan_import(&self, wanted: &NewImport, after: &str, quick: bool) -> Result<ImportPlan, Error> {
        let (source, mut plan) = (
            Source::open(self, &wanted.remote, &wanted.source).await?,
            ImportPlan::default(),
        );
        if after.is_empty() {
            self.destination(wanted, &source).await?;
            let general = [
                (true, "ACLs, owners, quotas and unfinished uploads are not imported"),
                (
                    source.is_minio,
                    "not checked: MinIO hides the keys below an object's name (a/b below a), so they are not imported; docs/from-minio.md shows how to find them",
                ),
                (
                    source.has_exclusions,
                    "the keys that the source excludes from versioning get versions here",
                ),
            ];
            let mut notes = Vec::from_iter(
                general
                    .into_iter()
                    .filter(|(applies, _)| *applies)
                    .map(|(_, note)| note.to_owned()),
            );
            for name in settings::NAMES {
                let converted = async {
                    self.convert(
                        &source,
                        &wanted.bucket,
                        name,
                        source.setting(name).await?.as_deref(),
                        &mut notes,
                    )
                    .await
                };
                plan.problems
                    .extend(converted.await.err().map(|error| ImportProblem::new("", name, &error)));
            }
            plan.notes
                .extend(notes.iter().map(|note| Error::invalid(note).sentence()));
        }
        let (mut keys, mut page) = (SourceKeys::after(&source, after), Vec::new());
        while plan.next.is_none()
            && let Some((key, versions)) = keys.next().await?
        {
            page.extend(versions.into_iter().map(|listed| (key.clone(), listed)));
            plan.next = String::from_utf8(key)
                .ok()
                .filter(|key| page.len() >= PAGE_VERSIONS && key.as_str() > after);
        }
        let source = &source;
        let inspect = |(key, listed): (Vec<u8>, Listed)| async move {
            (
                with_retries(|| self.inspect(source, &key, &listed, quick)).await,
                key,
                listed,
            )
        };
        let mut inspected = stream::iter(page).map(inspect).buffered(HEADS_AT_ONCE);
        while let Some((result, key, listed)) = inspected.next().await {
            *(if listed.is_marker {
                &mut plan.markers
            } else {
                &mut plan.versions
            }) += 1;
            plan.bytes = plan.bytes.saturating_add(listed.size);
            match result {
                Ok((bytes, notes)) => {
                    plan.metadata_bytes += bytes;
                    plan.notes.extend(notes);
                }
                Err(error @ Error::Later(_)) => return Err(error),
                Err(error) => {
                    plan.problems
                        .push(ImportProblem::new(&String::from_utf8_lossy(&key), &listed.id, &error))
                }
            }
        }
        Ok(plan)
    }

    /// Returns the space that a version needs in the metadata, and notes.
    async fn inspect(
        &self,
        source: &Source,
        key: &[u8],
        listed: &Listed,
        quick: bool,
    ) -> Result<(u64, Vec<String>), Error> {
        let (key, cx, mut notes) = (listed.check(key, self.ledger.now_ms())?, self.context(""), Vec::new());
        let parts = parse_etag(&listed.etag).map_or(0, |etag| u64::from(etag.parts));
        let inline = Some(listed.size)
            .filter(|size| *size <= INLINE_BYTES_MAX as u64)
            .unwrap_or(0);
        let mut bytes = (1 + parts) * ROW_BYTES + 3 * key.len() as u64 + inline;
        let class = StorageClass::named(&listed.class);
        if !listed.class.is_empty()
            && (class.is_none() || self.store.tier(&cx, class.unwrap_or_default()).await.is_err())
        {
            notes.push(format!(
                "objects of the class {:?} become STANDARD, since this cluster lacks it",
                listed.class
            ));
        }
        if !quick && !listed.is_marker {
            let mut headers = source.head(key, listed).await?;
            let details = foreign::details(&mut headers)?;
            bytes += details
                .attributes
                .iter()
                .chain(&details.user)
                .map(|(name, value)| (name.len() + value.len()) as u64)
                .sum::<u64>();
            if let Some(method) = foreign::encryption_method(&headers)?
                && self.store.closest_method(&cx, &method).await? != method
            {
                notes.push(OTHER_KEY.to_owned());
            }
        }
        Ok((bytes, notes))
    }
}
