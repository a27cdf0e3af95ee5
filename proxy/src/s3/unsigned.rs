//! Responses that need no authentication: CORS preflights, the error for a missing bucket, and CORS response headers. Their
//! lookups belong to no project, so they all share one part of the normal admission capacity. Bucket names that this process does
//! not know are looked up in the system shard only a few at a time (MEM-1).
//!
//! Anonymous requests to public buckets have a separate [`Admission`], so that they take no capacity from signed requests.

use std::sync::Arc;
use std::time::Duration;

use http::request::Parts;
use http::{HeaderMap, Method, Response};
use http_server::{Admission, Permit};
use s3s::{Body, S3Result};
use store::{Bucket, RequestContext, Store, StoreError};
use tokio::sync::Semaphore;

use super::cors::{self, Origin, Preflight};
use super::errors::{error, from_store};
use super::request::Ticket;
use crate::rules::access::{AccessRecords, BucketAccess};
use crate::weight;

/// How many names that may be inventions the system shard is asked about at once.
const TURNS: usize = 4;

/// Answers what needs no signature.
pub(crate) struct Unsigned {
    store: Store,
    access: AccessRecords,
    admission: Admission,
    anonymous: Admission,
    deadline: Duration,
    turns: Semaphore,
}

impl Unsigned {
    pub(crate) fn new(
        store: Store,
        access: AccessRecords,
        admission: Admission,
        anonymous: Admission,
        deadline: Duration,
    ) -> Self {
        Self {
            store,
            access,
            admission,
            anonymous,
            deadline,
            turns: Semaphore::new(TURNS),
        }
    }

    /// Admits an anonymous request, in the share of the bucket's owner. A bucket that can grant it nothing refuses it here,
    /// before its body is read. As on AWS, everybody may learn that a bucket does not exist.
    pub(crate) async fn admit_anonymous(&self, bucket: &str, headers: &HeaderMap, ticket: &Ticket) -> S3Result<Permit> {
        if bucket.is_empty() {
            return Err(error("AccessDenied"));
        }
        let (bucket, access) = self.find(bucket, headers, ticket).await?;
        if access.policy.is_none() && !access.ownership().acls_enabled() {
            return Err(error("AccessDenied"));
        }
        let admitted = self.anonymous.admit(&bucket.info.project, weight::of(headers));
        admitted.ok_or_else(|| error("SlowDown"))
    }

    /// A bucket and its access settings.
    pub(crate) async fn find(
        &self,
        bucket: &str,
        headers: &HeaderMap,
        ticket: &Ticket,
    ) -> S3Result<(Bucket, Arc<BucketAccess>)> {
        if !s3s::path::check_bucket_name(bucket) {
            return Err(error("InvalidBucketName"));
        }
        let (_lookup, cx) = (self.admit(headers)?, self.context(ticket));
        let bucket = self.bucket(&cx, bucket).await.map_err(from_store)?;
        let access = self.access.get(&cx, &bucket).await.map_err(from_store)?;
        Ok((bucket, access))
    }

    /// Answers an OPTIONS request.
    pub(crate) async fn preflight(
        &self,
        parts: &Parts,
        bucket: Option<String>,
        ticket: &Ticket,
    ) -> S3Result<Response<Body>> {
        let _ = ticket.operation.set("Preflight");
        let asked = Preflight::of(&parts.headers)?;
        let bucket = bucket.ok_or_else(|| error("AccessForbidden"))?;
        let _permit = self.admit(&parts.headers)?;
        let rules = self.cors_rules(&bucket, ticket).await?;
        cors::answer_preflight(rules.as_deref(), &asked)
    }

    /// Adds the CORS headers to the answer of a request that came from a page. One that was refused before it was admitted
    /// gets them while there is room.
    pub(crate) async fn allow_origin(
        &self,
        response: &mut Response<Body>,
        origin: &Origin,
        bucket: &str,
        method: &Method,
        ticket: &Ticket,
    ) {
        let admitted = response.extensions().get::<Arc<Permit>>().cloned();
        let Ok(_permit) = admitted.map_or_else(|| self.admit(&HeaderMap::new()).map(Arc::new), Ok) else {
            return;
        };
        if let Ok(Some(rules)) = self.cors_rules(bucket, ticket).await {
            cors::decorate(response.headers_mut(), &rules, origin, method);
        }
    }

    async fn cors_rules(&self, bucket: &str, ticket: &Ticket) -> S3Result<Option<Vec<cors::Rule>>> {
        let cx = self.context(ticket);
        let bucket = self.bucket(&cx, bucket).await.map_err(from_store)?;
        let (config, _) = self.store.bucket_state(&cx, &bucket).await.map_err(from_store)?;
        cors::stored(config.documents.get(cors::DOCUMENT))
    }

    /// The bucket of that name. A miss is confirmed in turn; who waited in vain waited so long that the copy shows all there
    /// was before.
    async fn bucket(&self, cx: &RequestContext, name: &str) -> Result<Bucket, StoreError> {
        if let Ok(bucket) = self.store.recent_bucket(cx, name).await {
            return Ok(bucket);
        }
        let turn = tokio::time::timeout(self.store.options().staleness_bound, self.turns.acquire());
        match turn.await {
            Ok(Ok(_turn)) => self.store.bucket(cx, name).await,
            _ => self.store.recent_bucket(cx, name).await,
        }
    }

    fn admit(&self, headers: &HeaderMap) -> S3Result<Permit> {
        let admitted = self.admission.admit("", weight::of(headers));
        admitted.ok_or_else(|| error("SlowDown"))
    }

    fn context(&self, ticket: &Ticket) -> RequestContext {
        RequestContext::new(ticket.id, String::new(), self.deadline)
    }
}
