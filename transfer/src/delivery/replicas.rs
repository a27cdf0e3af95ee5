//! What replication to another Halo cluster and to any other S3 store have in common.

use std::ops::Range;

use futures::TryStreamExt;
use http::Method;
use md5::{Digest, Md5};
use proxy::s3::{foreign, replica};
use store::object_lock::BucketLock;
use store::queues::{Entry, Item, Outcome, Replication, StoredAs};
use store::{
    Bucket, Class, EncryptionMethod, ForeignObject, INDIRECT_ATTRIBUTES, ObjectReader, PARTS_MAX, StoreError,
    VersionRow,
};

use super::worker::Worker;
use super::{Client, any_s3, halo};
use crate::Error;
use crate::client::{Call, S3, header};
use crate::xml::Element;

/// Parts of one object that are sent at once.
pub(super) const PARTS_AT_ONCE: usize = 2;
/// Errors with the status 400 that are not about the object.
const PASSING_CODES: [&str; 7] = [
    "BadDigest",
    "IncompleteBody",
    "RequestTimeout",
    "InvalidPart",
    "InvalidRequest",
    "AuthorizationHeaderMalformed",
    "XMinioAdminBucketQuotaExceeded",
];

/// While the remote accepts the key for the bucket, these are about the object. Waiting would stall the queue.
const REFUSING_CODES: [&str; 4] = ["AccessDenied", "Forbidden", "SignatureDoesNotMatch", "NotImplemented"];

/// A bucket whose remote was fit to take replicas a moment ago.
pub(super) struct Replicator {
    bucket: Bucket,
    rules: Replication,
    remote_bucket: String,
    pub(super) timeline: Option<String>,
}

/// One key in the remote bucket.
#[derive(Clone, Copy)]
pub(super) struct RemoteKey<'a> {
    s3: &'a S3,
    bucket: &'a str,
    pub(super) key: &'a str,
}

impl<'a> RemoteKey<'a> {
    pub(super) fn call(self, method: Method) -> Call<'a> {
        self.s3.call(method, self.bucket, self.key)
    }
}

/// An object on its way.
pub(super) struct Outgoing {
    pub(super) object: ForeignObject,
    pub(super) reader: ObjectReader,
    /// Empty for an object without parts.
    pub(super) parts: Vec<Piece>,
    trusts_etag: bool,
}

/// Some of an object's bytes, and their MD5 if it is stored.
#[derive(Clone)]
pub(super) struct Piece(pub(super) Range<u64>, pub(super) Option<[u8; 16]>);

impl Outgoing {
    pub(super) fn whole(&self) -> Piece {
        let row = &self.reader.head.object;
        let is_md5 = row.etag.parts == 0 && self.trusts_etag && !hides_md5(&self.reader);
        Piece(0..row.size, is_md5.then_some(row.etag.md5))
    }

    pub(super) async fn md5(&self, piece: &Piece) -> Result<[u8; 16], Error> {
        if let Some(md5) = piece.1 {
            return Ok(md5);
        }
        let (mut hash, mut body) = (Md5::new(), self.reader.clone().read(piece.0.clone()));
        while let Some(bytes) = body.try_next().await? {
            hash.update(bytes);
        }
        Ok(hash.finalize().into())
    }
}

fn hides_md5(reader: &ObjectReader) -> bool {
    reader
        .head
        .object
        .extensions
        .encryption()
        .is_some_and(|encryption| encryption.hides_md5)
}

/// The client, and whether the operator has declared the remote a Halo cluster.
fn client(worker: &Worker) -> Result<(&S3, bool), Error> {
    match worker.link.client.as_ref().map_err(Clone::clone)? {
        Client::Halo(s3) => Ok((s3, true)),
        Client::Plain(s3) => Ok((s3, false)),
        Client::Target(_) => Err(Error::later("the remote has changed")),
    }
}

impl Replicator {
    pub(super) async fn check(worker: &Worker, remote_bucket: &str) -> Result<Self, Error> {
        let (store, cx) = (
            &worker.transfer.store,
            worker.transfer.context(&worker.queue.bucket.project),
        );
        let bucket = store.bucket(&cx, &worker.queue.bucket.name).await?;
        if bucket.info.id != worker.queue.id.bucket {
            return Err(StoreError::NoSuchBucket.into());
        }
        let ((s3, is_halo), (config, _)) = (client(worker)?, store.bucket_state(&cx, &bucket).await?);
        let setting = |name| s3.call(Method::GET, remote_bucket, "").query(name, "");
        // Also a plain remote gets the header. If that were a Halo cluster, its rules could send every copy back, without end.
        let (headers, versioning) = match setting("versioning")
            .header(replica::HEADER, replica::VERSION)
            .read()
            .await
        {
            Err(error) if error.status() == 501 => {
                return Err(Error::later(
                    "the remote is too old to take replicas: it needs Halo 0.4, or S3's versioning",
                ));
            }
            response => response?,
        };
        let timeline = Some(header(&headers, replica::RESPONSE))
            .filter(|text| !text.is_empty())
            .map(|text| format!("{text:.400}"));
        let has_lock = async || match setting("object-lock").read().await {
            Err(error) if error.status() == 404 => Ok(false),
            response => Ok::<_, Error>(foreign::bucket_lock(&response?.1)?.is_some()),
        };
        let why = match (&timeline, is_halo) {
            (None, true) => "the remote is no Halo cluster: add it again with --kind s3",
            (Some(_), false) => "the remote is a Halo cluster: add it again with --kind halo",
            (Some(theirs), _) if *theirs == replica::timeline(store, &cx, &bucket).await? => {
                "the bucket replicates into itself: change its rule"
            }
            _ if Element::parse(&versioning)?.text_of("Status") != "Enabled" => {
                "the remote bucket has no versioning: enable it"
            }
            _ if BucketLock::of(&config).is_some() && !has_lock().await? => {
                "the remote bucket has no object lock, and this one has: enable it"
            }
            _ => {
                let (rules, remote_bucket) = (Replication::of(&config).unwrap_or_default(), remote_bucket.to_owned());
                return Ok(Self {
                    bucket,
                    rules,
                    remote_bucket,
                    timeline,
                });
            }
        };
        Err(Error::later(why))
    }

    /// An error leaves the entry in its queue.
    pub(super) async fn send(&self, worker: &Worker, entry: &Entry) -> Result<Outcome, Error> {
        let mut stored = self.store_remotely(worker, entry, true).await;
        // An imported object and its copies keep an ETag that may be no MD5.
        if matches!(&stored, Err(Error::Refused(_, code, _)) if code == "BadDigest") {
            stored = self.store_remotely(worker, entry, false).await;
        }
        let error = match stored {
            Ok(stored) => return Ok(stored.map_or(Outcome::Finished, Outcome::Stored)),
            Err(error) => error,
        };
        let is_final = match &error {
            Error::Invalid(_) | Error::Store(StoreError::Lost) => true,
            Error::Refused(_, code, why) if REFUSING_CODES.contains(&code.as_str()) => {
                !why.contains(replica::HEADER) && Self::check(worker, &self.remote_bucket).await.is_ok()
            }
            Error::Refused(_, code, _) => {
                code == replica::CONFLICT_CODE || error.status() == 400 && !PASSING_CODES.contains(&code.as_str())
            }
            _ => false,
        };
        if !is_final {
            return Err(error);
        }
        Ok(Outcome::Failed(error.sentence()))
    }

    /// `None` if the version no longer exists.
    async fn store_remotely(
        &self,
        worker: &Worker,
        entry: &Entry,
        trusts_etag: bool,
    ) -> Result<Option<StoredAs>, Error> {
        let (store, cx, (s3, is_halo)) = (
            &worker.transfer.store,
            worker.transfer.context(&self.bucket.info.project),
            client(worker)?,
        );
        let remote = RemoteKey {
            s3,
            bucket: &self.remote_bucket,
            key: std::str::from_utf8(&entry.key).map_err(Error::invalid)?,
        };
        if !is_halo
            && (remote.key.starts_with('/') || remote.key.split('/').any(|segment| [".", ".."].contains(&segment)))
        {
            return Err(Error::invalid(
                "the key begins with / or has a segment . or .., which the remote might resolve to another key",
            ));
        }
        let (row, reader) = match &entry.item {
            Item::Marker(marker) => match store
                .version_place(&cx, &self.bucket, &entry.key, marker.selector())
                .await?
            {
                Some(_) => (VersionRow::Marker(marker.clone()), None),
                None => return Ok(None),
            },
            Item::Object(version) => match store.open_object(&cx, &self.bucket, &entry.key, *version).await {
                Ok(reader) => (VersionRow::Object(reader.head.object.clone()), Some(reader)),
                Err(error) if error.class() == Class::Absent => return Ok(None),
                Err(error) => return Err(error.into()),
            },
            Item::Event(_) => return Ok(None),
        };
        let outgoing = match reader {
            Some(reader) => Some(Outgoing {
                trusts_etag,
                ..self.outgoing(worker, entry, &row, reader).await?
            }),
            None => None,
        };
        let before = row
            .extensions()
            .replica(worker.queue.id)
            .and_then(|replica| replica.stored);
        Ok(Some(match is_halo {
            true => Box::pin(halo::send(remote, &row, outgoing, before.is_some()))
                .await
                .map(|()| StoredAs::Same)?,
            false => StoredAs::Newest(Box::pin(any_s3::send(remote, outgoing, before, cx.request.made_ms())).await?),
        }))
    }

    async fn outgoing(
        &self,
        worker: &Worker,
        entry: &Entry,
        version: &VersionRow,
        reader: ObjectReader,
    ) -> Result<Outgoing, Error> {
        let (row, rule) = (
            &reader.head.object,
            self.rules.rule_for(&worker.queue.destination, &entry.key, version),
        );
        if row
            .attributes
            .iter()
            .any(|(name, _)| INDIRECT_ATTRIBUTES.contains(&name.as_str()))
        {
            return Err(Error::invalid(
                "Swift's symlinks and manifests of large objects cannot be replicated",
            ));
        }
        let kms_key = rule.and_then(|rule| rule.kms_key.clone());
        let encryption = match row.extensions.encryption().map(|encryption| encryption.method) {
            Some(EncryptionMethod::Customer) => {
                return Err(Error::invalid(
                    "objects with a customer-provided key (SSE-C) cannot be replicated",
                ));
            }
            Some(EncryptionMethod::Kms { key_id, context }) => {
                let key_id = kms_key.or(key_id.filter(|_| self.timeline.is_some()));
                Some(EncryptionMethod::Kms { key_id, context })
            }
            method => method,
        };
        let mut object = ForeignObject {
            version: version.as_replica(),
            details: row.details(),
            size: row.size,
            checksum: row
                .checksum
                .as_ref()
                .map(|checksum| (checksum.algorithm, checksum.kind)),
            encryption,
            // Another kind of store would refuse a key or class that it does not have.
            class: rule
                .and_then(|rule| rule.class)
                .or(self.timeline.as_ref().map(|_| row.extensions.class()))
                .unwrap_or_default(),
        };
        object
            .details
            .attributes
            .retain(|(name, _)| foreign::is_replicated(name));
        let cx = worker.transfer.context(&self.bucket.info.project);
        let (rows, _) = worker
            .transfer
            .store
            .object_parts(&cx, &self.bucket, &reader.head, 0, PARTS_MAX.into())
            .await?;
        let (mut parts, mut end, has_md5) = (Vec::new(), 0, !hides_md5(&reader));
        for part in rows {
            parts.push(Piece(end..end + part.size(), has_md5.then_some(part.md5)));
            end += part.size();
        }
        if reader.head.parts.is_some() && end != row.size {
            return Err(Error::later("the object changed while it was read"));
        }
        Ok(Outgoing {
            object,
            reader,
            parts,
            trusts_etag: true,
        })
    }
}
