//! Per-request state: a ticket from the request's first byte on, and a caller once its signature is verified.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use http_server::{ByteRange, Summary};
use iam::Principal;
use s3s::{S3Request, S3Result};
use store::{Bucket, RequestContext, RequestId, Share, StoreError};

use super::access::{Check, Facts, Guarded, Target};
use super::auditing::Audit;
use super::chunked::Trailers;
use super::conditions::Conditions;
use super::copy_source::SourceName;
use super::errors::error;
use super::location::Address;
use super::stored_headers::StoredHeaders;
use super::xml_request::Element;
use crate::rules::access::BucketAccess;

/// One request, for its id, its log line and its metrics.
#[derive(Debug)]
pub(crate) struct Ticket {
    /// The id that the client is told and the store's commands derive from.
    pub(crate) id: RequestId,
    /// Why the body broke off, when a layer of ours saw it.
    pub(crate) body_fault: OnceLock<&'static str>,
    /// The operation, once known.
    pub(crate) operation: OnceLock<&'static str>,
    /// The project, once verified.
    pub(crate) project: OnceLock<String>,
    /// Another project that owns the bucket and has allowed the request, and so pays for it.
    pub(crate) owner: OnceLock<String>,
    /// The access key of a request that is from another cluster, once verified.
    pub(crate) replica_key: OnceLock<String>,
    /// The error code that was answered.
    pub(crate) error: OnceLock<String>,
    /// Body bytes taken from the client.
    pub(crate) bytes_in: AtomicU64,
    /// Memory of what is held whole, once verified.
    pub(crate) memory: OnceLock<Share>,
    /// Its record in the audit log.
    pub(crate) audit: Audit,
}

impl Ticket {
    /// A ticket for a new request.
    pub(crate) fn new(id: RequestId) -> Self {
        Self {
            id,
            body_fault: OnceLock::new(),
            operation: OnceLock::new(),
            project: OnceLock::new(),
            owner: OnceLock::new(),
            replica_key: OnceLock::new(),
            error: OnceLock::new(),
            bytes_in: AtomicU64::new(0),
            memory: OnceLock::new(),
            audit: Audit::default(),
        }
    }

    /// Takes memory for `bytes` that are held whole, before they are there.
    ///
    /// # Errors
    /// [`StoreError::SlowDown`].
    pub(crate) fn hold(&self, bytes: usize) -> Result<(), StoreError> {
        self.memory.get().map_or(Ok(()), |memory| memory.grow(bytes))
    }
}

/// An authenticated or anonymous request: who asks, and the headers that are read here instead of by s3s.
pub(crate) struct Caller {
    /// The request.
    pub(crate) ticket: Arc<Ticket>,
    /// The store's view of it.
    pub(crate) cx: RequestContext,
    /// `None`: anonymous.
    pub(crate) principal: Option<Arc<Principal>>,
    /// For the conditions of policies.
    pub(crate) facts: Facts,
    /// Whether the signer sends the request. A signed URL is made to be handed on, and version 2 does not tell the two apart.
    pub(crate) is_signer: bool,
    /// See [`OwnBytesOnly`](super::OwnBytesOnly).
    pub(crate) own_bytes_only: bool,
    /// Whether a website looks the object up for its visitor.
    pub(crate) is_visitor: bool,
    pub(crate) is_form: bool,
    /// Set if it may write the key only while that is absent or its own.
    pub(crate) own_object: Option<store::Condition>,
    /// Set by authorization, unless the operation has no bucket yet.
    pub(crate) target: Option<Target>,
    /// `x-amz-expected-bucket-owner`.
    pub(crate) expected_owner: Option<String>,
    /// `x-amz-source-expected-bucket-owner`.
    pub(crate) expected_source_owner: Option<String>,
    /// `Range`, when it is one.
    pub(crate) range: Option<ByteRange>,
    /// `If-Range`, as it came.
    pub(crate) if_range: Option<String>,
    /// `If-*`.
    pub(crate) conditions: Conditions,
    /// `x-amz-copy-source`.
    pub(crate) copy_source: Option<SourceName>,
    /// `x-amz-copy-source-if-*`.
    pub(crate) copy_conditions: Conditions,
    /// Standard headers and user metadata to store.
    pub(crate) stored: StoredHeaders,
    /// `x-amz-tagging`.
    pub(crate) tagging: Option<String>,
    /// `x-amz-object-lock-*`.
    pub(crate) extensions: store::Extensions,
    /// `x-amz-server-side-encryption*`.
    pub(crate) encryption: super::encryption::Requested,
    /// `x-amz-storage-class`.
    pub(crate) class: store::StorageClass,
    /// Whether the request has that header.
    pub(crate) names_class: bool,
    /// The document of a CreateBucket or of a setting that is read without s3s.
    pub(crate) bucket_configuration: Option<Element>,
    /// `response-*`, as headers.
    pub(crate) overrides: http::HeaderMap,
    /// Trailers of an aws-chunked body, once it was read.
    pub(crate) trailers: Option<Trailers>,
    /// The SHA-256 of the body, if `x-amz-content-sha256` has one.
    pub(crate) payload: Option<[u8; 32]>,
    /// How the client addresses this edge, for `Location`.
    pub(crate) address: Address,
}

impl Caller {
    /// The caller of a request that came through `interpret`.
    pub(crate) fn of<T>(request: &S3Request<T>) -> S3Result<Arc<Self>> {
        let caller = request
            .extensions
            .get::<Arc<Self>>()
            .ok_or_else(|| error("InternalError"))?;
        Ok(Arc::clone(caller))
    }

    /// How the data that it writes is stored.
    pub(crate) fn storage(&self) -> store::Storage {
        store::Storage {
            encrypt: self.encryption.encrypt(),
            class: self.class,
            hides_md5: true,
        }
    }

    /// The caller's project. That of `cx` is the bucket's.
    pub(crate) fn project(&self) -> Option<&str> {
        self.principal.as_ref().map(|principal| principal.project.as_str())
    }

    pub(crate) fn target(&self) -> S3Result<&Target> {
        self.target.as_ref().ok_or_else(|| error("InternalError"))
    }

    /// The request's bucket, and the operation's own action in it.
    pub(crate) fn check(&self) -> S3Result<(&Guarded, Check<'_>)> {
        self.target().map(|target| (&target.guarded, target.operation.check()))
    }

    pub(crate) fn bucket(&self) -> S3Result<Bucket> {
        Ok(self.target()?.guarded.bucket.clone())
    }

    /// The access settings that authorized the request.
    pub(crate) fn access(&self) -> S3Result<&Arc<BucketAccess>> {
        Ok(&self.target()?.guarded.access)
    }
}

/// What a log line tells of a request.
pub(crate) fn summary(ticket: &Ticket) -> Summary {
    Summary {
        id: ticket.id.to_string(),
        operation: ticket.operation.get().copied().unwrap_or("-"),
        project: ticket.project.get().cloned(),
        error: ticket.error.get().cloned(),
        bytes_in: ticket.bytes_in.load(std::sync::atomic::Ordering::Relaxed),
    }
}
