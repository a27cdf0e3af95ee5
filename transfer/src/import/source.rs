//! Reads one bucket of a remote: only GET and HEAD.

use http::{HeaderMap, Method};
use proxy::s3::foreign;
use store::foreign_versions::Details;
use store::{PARTS_MAX, Versioning};

use super::listing::{Listed, Listing};
use crate::client::{Call, S3, check_bucket_name, header};
use crate::{Error, Transfer};

/// MinIO encrypts a part in packages of this many bytes, and reports its size with their overhead.
const PACKAGE_BYTES: u64 = 65_536 + PACKAGE_OVERHEAD;
const PACKAGE_OVERHEAD: u64 = 32;

pub(super) struct Source {
    s3: S3,
    pub(super) bucket: String,
    pub(super) versioning: Versioning,
    /// MinIO can keep no versions of some keys.
    pub(super) has_exclusions: bool,
    pub(super) listing: Listing,
    /// It reads policies differently.
    pub(super) is_minio: bool,
}

impl Transfer {
    async fn remote(&self, name: &str) -> Result<S3, Error> {
        match self
            .endpoints()
            .await?
            .0
            .get(name)
            .filter(|endpoint| endpoint.kind.is_remote())
        {
            Some(endpoint) => S3::new(self, name, endpoint),
            None => Err(Error::Invalid(format!(
                "there is no remote {name:?}: add it with `halo admin remote add`"
            ))),
        }
    }

    /// The names of a remote's buckets.
    ///
    /// # Errors
    /// If the remote does not list them.
    pub async fn remote_buckets(&self, name: &str) -> Result<Vec<String>, Error> {
        let root = self.remote(name).await?.call(Method::GET, "", "").xml().await?;
        if root.name != "ListAllMyBucketsResult" || !root.text_of("ContinuationToken").is_empty() {
            return Err(Error::invalid(
                "the remote did not list all of its buckets: check its URL, or name the buckets",
            ));
        }
        Ok(root
            .all("Buckets")
            .flat_map(|all| &all.children)
            .map(|bucket| bucket.text_of("Name").to_owned())
            .collect())
    }
}

impl Source {
    pub(super) async fn open(transfer: &Transfer, remote: &str, bucket: &str) -> Result<Self, Error> {
        check_bucket_name(bucket)?;
        let (s3, bucket) = (transfer.remote(remote).await?, bucket.to_owned());
        let mut source = Self {
            s3,
            bucket,
            versioning: Versioning::Off,
            listing: Listing::Objects,
            is_minio: false,
            has_exclusions: false,
        };
        match source.get("").query("versioning", "").read().await {
            Err(error) if error.status() == 501 => {}
            response => {
                let (headers, body) = response?;
                source.is_minio = header(&headers, "server").starts_with("MinIO");
                let root = crate::xml::Element::parse(&body)?;
                source.has_exclusions = root.children.iter().any(|child| child.name.starts_with("Exclude"));
                source.versioning = match root.text_of("Status") {
                    "Enabled" => Versioning::Enabled,
                    "Suspended" => Versioning::Suspended,
                    _ => Versioning::Off,
                };
            }
        }
        source.choose_listing().await?;
        Ok(source)
    }

    pub(super) fn get(&self, key: &str) -> Call<'_> {
        self.s3.call(Method::GET, &self.bucket, key)
    }

    pub(super) fn version(&self, method: Method, key: &str, id: &str) -> Call<'_> {
        let id = if self.versioning == Versioning::Off && id == "null" {
            ""
        } else {
            id
        };
        self.s3.call(method, &self.bucket, key).optional("versionId", id)
    }

    /// The source refuses it unless the object is still the listed one.
    pub(super) fn object(&self, method: Method, key: &str, listed: &Listed) -> Call<'_> {
        let call = self
            .version(method, key, &listed.id)
            .header("x-amz-checksum-mode", "ENABLED");
        // Otherwise a proxy may compress the data, or a store decompress it.
        call.header("accept-encoding", "identity")
            .header("if-match", format!("\"{}\"", listed.etag))
    }

    pub(super) async fn head(&self, key: &str, listed: &Listed) -> Result<HeaderMap, Error> {
        self.object(Method::HEAD, key, listed)
            .read()
            .await
            .map(|(headers, _)| headers)
            .map_err(explain)
    }

    /// Not every store counts the tags in the response to a HEAD, so with `always_tags` they are asked for anyway.
    pub(super) async fn details(
        &self,
        key: &str,
        listed: &Listed,
        headers: &mut HeaderMap,
        always_tags: bool,
    ) -> Result<Details, Error> {
        let mut details = foreign::details(headers)?;
        let has_tags = !["", "0"].contains(&header(headers, "x-amz-tagging-count"));
        if has_tags || listed.has_tags.unwrap_or(always_tags) {
            match self
                .version(Method::GET, key, &listed.id)
                .query("tagging", "")
                .read()
                .await
            {
                Err(error) if error.status() == 501 && !has_tags => {}
                response => details.tags = foreign::tags(&response?.1)?,
            }
        }
        Ok(details)
    }

    /// A store leaves tags and locks out of its responses if the key may not read them.
    pub(super) async fn check_rights(&self, key: &str, listed: &Listed, has_lock: bool) -> Result<(), Error> {
        for part in ["tagging", "retention", "legal-hold"]
            .into_iter()
            .take(if has_lock { 3 } else { 1 })
        {
            match self.version(Method::GET, key, &listed.id).query(part, "").read().await {
                Err(error) if error.status() == 403 => {
                    return Err(Error::Invalid(format!(
                        "the remote's key may not read the {part} of objects: give it s3:Get* and s3:List*"
                    )));
                }
                Err(error @ Error::Later(_)) => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// The sizes of a multipart object's parts; `None` if the source does not tell them.
    pub(super) async fn part_sizes(&self, key: &str, listed: &Listed, count: u16) -> Result<Option<Vec<u64>>, Error> {
        let fits = |sizes: &Vec<u64>| {
            sizes.len() == usize::from(count)
                && sizes.iter().map(|size| u128::from(*size)).sum::<u128>() == listed.size.into()
        };
        if count == 1 || count > PARTS_MAX {
            return Ok(Some(vec![listed.size]).filter(fits));
        }
        let call = self
            .version(Method::GET, key, &listed.id)
            .query("attributes", "")
            .header("x-amz-object-attributes", "ObjectParts");
        // A store that does not know the parameter returns the object.
        let root = call
            .header("x-amz-max-parts", PARTS_MAX)
            .xml()
            .await
            .unwrap_or_default();
        let stored: Vec<u64> = root
            .all("ObjectParts")
            .flat_map(|all| all.all("Part"))
            .filter_map(|part| part.text_of("Size").parse().ok())
            .collect();
        let plain = stored
            .iter()
            .map(|size| size.saturating_sub(size.div_ceil(PACKAGE_BYTES) * PACKAGE_OVERHEAD))
            .collect();
        if let Some(sizes) = [stored, plain].into_iter().find(fits) {
            return Ok(Some(sizes));
        }
        let mut sizes = Vec::new();
        for number in 1..=count {
            match self
                .object(Method::HEAD, key, listed)
                .query("partNumber", number)
                .read()
                .await
            {
                Ok((headers, _)) => sizes.extend(header(&headers, "content-length").parse::<u64>()),
                Err(error) if error.is_transient() => return Err(error),
                Err(_) => break,
            }
        }
        Ok(Some(sizes).filter(fits))
    }
}

/// The response to a HEAD has no message.
pub(super) fn explain(error: Error) -> Error {
    match &error {
        Error::Refused(_, _, message)
            if error.status() == 400 && (message.is_empty() || message.to_lowercase().contains("encrypt")) =>
        {
            Error::invalid(
                "the source refuses to read it, as it does for an object with a customer-provided key (SSE-C)",
            )
        }
        _ => error,
    }
}
