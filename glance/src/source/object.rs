//! An object in the cluster as an import source: a multipart upload becomes an image without leaving the cluster.

use futures::{StreamExt, TryStreamExt};
use identity::policy::{Action, Target, allowed, is_service_project};
use identity::token::TokenContext;
use openstack::Refusal;
use store::{BodyError, StoreError, VersionSelector};

use super::{Source, unfetched};
use crate::service::Images;
use crate::task::Reader;

/// Attributes of objects whose bytes are a note of where the data is, as the Swift API makes them.
const STANDS_FOR_OTHERS: [&str; 3] = ["swift/slo", "swift/dlo", "swift/symlink"];
/// The attribute that says when an object ends, in seconds since the Unix epoch.
const DELETE_AT: &str = "x-delete-at";

impl Images {
    /// Who reads the objects of a bucket for the caller, if they may.
    pub(crate) async fn reader_of(&self, bucket: &str, key: &str, caller: &TokenContext) -> Result<Reader, Refusal> {
        let project = caller.project().map_or("", |project| &project.id);
        let found = self.store.bucket(&self.request_for(project), bucket).await;
        let owner = match found {
            Ok(found) => Some(found.info.project.clone()).filter(|owner| !is_service_project(owner)),
            Err(StoreError::NoSuchBucket) => None,
            Err(error) => return Err(error.into()),
        };
        let owner = owner.ok_or_else(|| absent(bucket, key))?;
        // A token whose rules name services must name the one that serves objects.
        let path = format!("/v1/AUTH_{owner}/{bucket}/{key}");
        let may = allowed(Action::S3ReadObject, Some(caller), &Target::project(&owner));
        if !may || !caller.allows("object-store", "GET", &path) {
            return Err(Refusal::Forbidden(format!(
                "You may not read objects of the bucket {bucket}."
            )));
        }
        Ok(Reader {
            project: project.to_owned(),
            owner,
        })
    }

    pub(super) async fn open_object(&self, who: Option<&Reader>, bucket: &str, key: &str) -> Result<Source, Refusal> {
        let who = who.ok_or_else(|| absent(bucket, key))?;
        let cx = self.request_for(&who.project);
        let opened = async {
            let bucket = self.store.bucket(&cx, bucket).await?;
            // Another project's bucket may have the name by now.
            if bucket.info.project != who.owner {
                return Err(StoreError::NoSuchBucket);
            }
            self.store
                .open_object(&cx, &bucket, key.as_bytes(), VersionSelector::Latest)
                .await
        };
        let reader = opened.await.map_err(|error| match error {
            StoreError::NoSuchBucket | StoreError::NoSuchKey | StoreError::DeleteMarker { .. } => absent(bucket, key),
            error => error.into(),
        })?;
        let object = &reader.head.object;
        // It may lie there for a while after its end, and neither S3 nor Swift lets anybody read it.
        let end = object.attributes.iter().find(|(name, _)| name == DELETE_AT);
        let end_s = end.and_then(|(_, at)| at.parse::<u64>().ok());
        if end_s.is_some_and(|end_s| end_s <= self.clock.now_ms() / 1000) {
            return Err(absent(bucket, key));
        }
        if object
            .attributes
            .iter()
            .any(|(name, _)| STANDS_FOR_OTHERS.contains(&name.as_str()))
        {
            let why = "the object is a Swift large object or symlink: upload it through S3";
            return Err(unfetched(why));
        }
        let size = object.size;
        let body = reader.read(0..size).map_err(|error| BodyError {
            code: "source",
            message: format!("The object could not be read completely: {error}."),
        });
        Ok(Source {
            size: Some(size),
            body: body.boxed(),
        })
    }
}

fn absent(bucket: &str, key: &str) -> Refusal {
    unfetched(&format!("there is no object {key} in bucket {bucket}"))
}
