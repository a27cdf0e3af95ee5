//! Compares one version with the source's.

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use http::Method;
use proxy::parse_etag;
use proxy::s3::foreign;
use store::{ObjectReader, StoreError, VersionSelector};

use super::changes::Need;
use super::job::PassKind;
use super::listing::Listed;
use super::pass::Pass;
use crate::Error;

const MISSING: &str = "it is missing here, or has changed: start another pass";

impl Pass {
    pub(super) async fn verify(self: &Arc<Self>, key: &str, need: Need, listed: &Listed) -> Result<(), Error> {
        match need {
            Need::Removal if self.still_exists(key, &listed.id).await? => return Ok(()),
            Need::Removal => return Err(Error::invalid("the source no longer has it: start another pass")),
            _ if listed.is_marker => return Err(Error::invalid(MISSING)),
            _ => {}
        }
        // Also for a missing version, since these errors say why it is.
        let mut headers = self.source.head(key, listed).await?;
        let theirs = self.source.details(key, listed, &mut headers, true).await?;
        let version = VersionSelector::parse(&listed.id).filter(|_| matches!(need, Need::Nothing | Need::Update));
        let version = version.ok_or_else(|| Error::invalid(MISSING))?;
        let reader = self
            .transfer
            .store
            .open_object(&self.context(), &self.bucket, key.as_bytes(), version)
            .await?;
        let (row, ours) = (&reader.head.object, reader.head.object.details());
        let checks = [
            ("size", row.size == listed.size),
            ("date", row.modified_ms == listed.modified_ms),
            ("ETag", parse_etag(&listed.etag).is_none_or(|etag| etag == row.etag)),
            (
                "metadata",
                (&ours.attributes, &ours.user) == (&theirs.attributes, &theirs.user),
            ),
            ("tags", ours.tags == theirs.tags),
            ("lock", ours.lock == theirs.lock),
            (
                "encryption",
                row.extensions.is_encrypted() || foreign::encryption_method(&headers)?.is_none(),
            ),
        ];
        let different = Vec::from_iter(
            checks
                .into_iter()
                .filter(|(_, is_equal)| !is_equal)
                .map(|(name, _)| name),
        );
        if !different.is_empty() {
            return Err(Error::Invalid(format!(
                "it differs in {}: start a pass with --details",
                different.join(", ")
            )));
        }
        if self.kind == PassKind::VerifyData && !self.has_same_data(key, listed, reader).await? {
            return Err(Error::invalid(
                "its data differs: if the source's is right, delete this version here, and start another pass",
            ));
        }
        Ok(())
    }

    async fn has_same_data(self: &Arc<Self>, key: &str, listed: &Listed, reader: ObjectReader) -> Result<bool, Error> {
        let _permit = self.large_bodies.acquire().await;
        let mut theirs = self.paced(self.source.object(Method::GET, key, listed).send().await?);
        let (mut ours, mut held) = (reader.read(0..listed.size), Bytes::new());
        while let Some(mut piece) = theirs.try_next().await.map_err(StoreError::from)? {
            while !piece.is_empty() {
                if held.is_empty() {
                    let Some(next) = ours.try_next().await? else {
                        return Ok(false);
                    };
                    held = next;
                }
                let length = piece.len().min(held.len());
                if piece.split_to(length) != held.split_to(length) {
                    return Ok(false);
                }
            }
        }
        Ok(held.is_empty() && ours.try_next().await?.is_none())
    }
}
