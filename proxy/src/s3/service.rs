//! The S3 operations: one method each, which calls the module that implements it. For any other operation, s3s returns 501.

use std::sync::Arc;

use access_policy::S3Action;
use bytes::Bytes;
use iam::Iam;
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::dto::*;
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{S3, S3Request, S3Response, S3Result};
use store::Store;

use super::access::{Kind, Operation};
use super::errors::{error, from_store};
use super::request::Caller;
use super::xml_output::written;
use super::{
    S3Options, acl, bucket_policy, buckets, classes, copy, cors, deletes, encryption, lifecycle, list, lock, multipart,
    notification, objects, parts, public_access, read, replication, tagging, unconfigured, versions, website,
};
use crate::rules::access::{AccessRecords, AccessSettings, NewBuckets};

/// The operations over one store. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Edge {
    pub(crate) store: Store,
    pub(crate) region: Arc<str>,
    pub(crate) iam: Arc<Iam>,
    pub(crate) access: AccessRecords,
    pub(crate) new_buckets: NewBuckets,
}

impl Edge {
    /// The operations of one cluster.
    pub(crate) fn new(store: Store, iam: Arc<Iam>, options: &S3Options) -> Self {
        Self {
            access: AccessRecords::new(store.clone()),
            store,
            iam,
            new_buckets: options.new_buckets,
            region: options.region.as_str().into(),
        }
    }

    /// The service that calls them.
    pub(crate) fn into_service(self) -> S3Service {
        let mut config = S3Config::default();
        // `interpret` has checked the operation that method, path and sub-resource name, so `x-id` must not select another (SEC-1).
        config.operation_id_routing = false;
        // `interpret` checks lengths, and a replica may be larger than one PUT.
        config.normalize_content_length = false;
        config.put_object_max_size = None;
        let mut builder = S3ServiceBuilder::new(self);
        builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
        builder.build()
    }

    /// The current access settings of the request's bucket.
    pub(crate) async fn access_settings(&self, caller: &Caller) -> S3Result<AccessSettings> {
        self.access
            .read(&caller.cx, &caller.bucket()?)
            .await
            .map_err(from_store)
    }

    /// Changes them. When it returns, every process obeys the change.
    pub(crate) async fn change_access(
        &self,
        caller: &Caller,
        edit: impl FnMut(&mut AccessSettings) -> S3Result<()> + Send,
    ) -> S3Result<()> {
        self.access
            .change(&caller.cx, &caller.bucket()?, edit)
            .await
            .map_err(from_store)?
    }

    /// One of a bucket's documents.
    pub(crate) async fn document(&self, caller: &Caller, name: &str) -> S3Result<Option<Bytes>> {
        let bucket = caller.bucket()?;
        let (mut config, _) = self.store.bucket_state(&caller.cx, &bucket).await.map_err(from_store)?;
        Ok(config.documents.remove(name))
    }

    /// Sets or removes one of a bucket's documents.
    pub(crate) async fn set_document(&self, caller: &Caller, name: &str, document: Option<Bytes>) -> S3Result<()> {
        let bucket = caller.bucket()?;
        self.store
            .set_document(&caller.cx, &bucket, name, document)
            .await
            .map_err(from_store)
    }
}

/// Copies one part of an operation's input for authorization. s3s's input types share field names, but no trait.
macro_rules! describe {
    ($to:ident, $input:ident, account) => {
        $to.kind = Kind::Account
    };
    ($to:ident, $input:ident, existing) => {
        $to.kind = Kind::ExistingObject
    };
    ($to:ident, $input:ident, new) => {
        $to.kind = Kind::NewObject
    };
    ($to:ident, $input:ident, upload) => {
        $to.kind = Kind::Upload($input.upload_id.clone())
    };
    ($to:ident, $input:ident, delete) => {
        $to.kind = Kind::Delete
    };
    ($to:ident, $input:ident, in_handler) => {
        $to.kind = Kind::InHandler
    };
    ($to:ident, $input:ident, key) => {
        $to.key = Some($input.key.clone())
    };
    ($to:ident, $input:ident, version) => {
        ($to.key, $to.version) = (Some($input.key.clone()), $input.version_id.clone())
    };
    ($to:ident, $input:ident, creates) => {
        $to.details.creates_object = Some(true)
    };
    ($to:ident, $input:ident, prepares) => {
        $to.details.creates_object = Some(false)
    };
    ($to:ident, $input:ident, tags) => {
        $to.details.object_tags = tagging::from_document($input.tagging.clone(), tagging::OBJECT_TAGS_MAX)?
    };
    ($to:ident, $input:ident, retention) => {
        $to.details.lock.retention = lock::retention_in($input.retention.as_ref())
    };
    ($to:ident, $input:ident, hold) => {
        $to.details.lock.legal_hold = lock::hold_in($input.legal_hold.as_ref())
    };
    ($to:ident, $input:ident, listing) => {
        $to.details.prefix = Some($input.prefix.clone().unwrap_or_default());
        $to.details.delimiter = Some($input.delimiter.clone().unwrap_or_default());
        $to.details.max_keys = $input.max_keys;
    };
    ($to:ident, $input:ident, new_bucket) => {
        let with_lock = $input.object_lock_enabled_for_bucket == Some(true);
        let configuration = $input.create_bucket_configuration.as_ref();
        $to.kind = Kind::NewBucket { with_lock };
        $to.details.location =
            configuration.and_then(|given| Some(given.location_constraint.as_ref()?.as_str().to_owned()));
    };
}

macro_rules! bucket_name {
    ($input:ident account) => {
        "*"
    };
    ($input:ident $($part:ident)*) => {
        &$input.bucket
    };
}

/// One line per operation: its types, AWS's action, what authorization looks at (see `describe`), and its handler.
/// A document with users' text in it ends with `=> written`.
macro_rules! operations {
    ($($method:ident($input:ty) -> $output:ty, $action:ident $($part:ident)* = $function:path $(=> $finish:path)?;)*) => {
        #[async_trait::async_trait]
        impl S3 for Edge {
            $(async fn $method(&self, mut request: S3Request<$input>) -> S3Result<S3Response<$output>> {
                let caller = request.extensions.get_mut::<Arc<Caller>>().and_then(Arc::get_mut);
                let caller = caller.ok_or_else(|| error("InternalError"))?;
                let _ = caller.ticket.operation.set(stringify!($input).trim_end_matches("Input"));
                #[allow(unused_mut, unused_variables, reason = "some operations have nothing to describe")]
                let (mut operation, input) = (Operation::new(S3Action::$action), &request.input);
                $(describe!(operation, input, $part);)*
                self.authorize(caller, &request.headers, bucket_name!(input $($part)*), operation).await?;
                $function(self, request).await$(.and_then($finish))?
            })*
        }

        /// All operations by name, with the action that each needs.
        pub const OPERATIONS: &[(&str, S3Action)] = &[$((stringify!($method), S3Action::$action)),*];
    };
}

operations! {
    list_buckets(ListBucketsInput) -> ListBucketsOutput, ListAllMyBuckets account = buckets::list => written;
    create_bucket(CreateBucketInput) -> CreateBucketOutput, CreateBucket new_bucket = buckets::create;
    head_bucket(HeadBucketInput) -> HeadBucketOutput, ListBucket = buckets::head;
    delete_bucket(DeleteBucketInput) -> DeleteBucketOutput, DeleteBucket = buckets::delete;
    get_bucket_location(GetBucketLocationInput) -> GetBucketLocationOutput, GetBucketLocation = buckets::location;

    list_objects(ListObjectsInput) -> ListObjectsOutput, ListBucket listing = list::objects => written;
    list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output, ListBucket listing = list::objects_v2 => written;
    list_object_versions(ListObjectVersionsInput) -> ListObjectVersionsOutput, ListBucketVersions listing = versions::list => written;
    get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput, GetBucketVersioning = versions::get;
    put_bucket_versioning(PutBucketVersioningInput) -> PutBucketVersioningOutput, PutBucketVersioning = versions::put;

    get_object(GetObjectInput) -> GetObjectOutput, GetObject version in_handler = read::get;
    head_object(HeadObjectInput) -> HeadObjectOutput, GetObject version in_handler = read::head;
    put_object(PutObjectInput) -> PutObjectOutput, PutObject key new creates = objects::put;
    delete_object(DeleteObjectInput) -> DeleteObjectOutput, DeleteObject version delete = deletes::one;
    delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput, DeleteObject in_handler = deletes::many => written;
    copy_object(CopyObjectInput) -> CopyObjectOutput, PutObject key in_handler creates = copy::object;
    get_object_attributes(GetObjectAttributesInput) -> GetObjectAttributesOutput, GetObjectAttributes version in_handler = parts::attributes;
    restore_object(RestoreObjectInput) -> RestoreObjectOutput, RestoreObject version existing = classes::restore;

    create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput, PutObject key new prepares = multipart::create => written;
    upload_part(UploadPartInput) -> UploadPartOutput, PutObject key upload prepares = multipart::upload_part;
    upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput, PutObject key in_handler prepares = copy::part;
    complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput, PutObject key upload creates = multipart::complete => written;
    abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput, AbortMultipartUpload key = multipart::abort;
    list_parts(ListPartsInput) -> ListPartsOutput, ListMultipartUploadParts key = parts::list => written;
    list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput, ListBucketMultipartUploads = list::uploads => written;

    get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput, GetObjectTagging version existing = tagging::get_object => written;
    put_object_tagging(PutObjectTaggingInput) -> PutObjectTaggingOutput, PutObjectTagging version existing tags = tagging::put_object;
    delete_object_tagging(DeleteObjectTaggingInput) -> DeleteObjectTaggingOutput, DeleteObjectTagging version existing = tagging::delete_object;
    get_bucket_tagging(GetBucketTaggingInput) -> GetBucketTaggingOutput, GetBucketTagging = tagging::get_bucket => written;
    put_bucket_tagging(PutBucketTaggingInput) -> PutBucketTaggingOutput, PutBucketTagging = tagging::put_bucket;
    delete_bucket_tagging(DeleteBucketTaggingInput) -> DeleteBucketTaggingOutput, PutBucketTagging = tagging::delete_bucket;
    get_bucket_cors(GetBucketCorsInput) -> GetBucketCorsOutput, GetBucketCORS = cors::get_bucket => written;
    put_bucket_cors(PutBucketCorsInput) -> PutBucketCorsOutput, PutBucketCORS = cors::put_bucket;
    delete_bucket_cors(DeleteBucketCorsInput) -> DeleteBucketCorsOutput, PutBucketCORS = cors::delete_bucket;

    get_object_lock_configuration(GetObjectLockConfigurationInput) -> GetObjectLockConfigurationOutput, GetBucketObjectLockConfiguration = lock::get_configuration;
    put_object_lock_configuration(PutObjectLockConfigurationInput) -> PutObjectLockConfigurationOutput, PutBucketObjectLockConfiguration = lock::put_configuration;
    get_object_retention(GetObjectRetentionInput) -> GetObjectRetentionOutput, GetObjectRetention version existing = lock::get_retention;
    put_object_retention(PutObjectRetentionInput) -> PutObjectRetentionOutput, PutObjectRetention version existing retention = lock::put_retention;
    get_object_legal_hold(GetObjectLegalHoldInput) -> GetObjectLegalHoldOutput, GetObjectLegalHold version existing = lock::get_legal_hold;
    put_object_legal_hold(PutObjectLegalHoldInput) -> PutObjectLegalHoldOutput, PutObjectLegalHold version existing hold = lock::put_legal_hold;
    get_bucket_lifecycle_configuration(GetBucketLifecycleConfigurationInput) -> GetBucketLifecycleConfigurationOutput, GetLifecycleConfiguration = lifecycle::get => written;
    put_bucket_lifecycle_configuration(PutBucketLifecycleConfigurationInput) -> PutBucketLifecycleConfigurationOutput, PutLifecycleConfiguration = lifecycle::put;
    delete_bucket_lifecycle(DeleteBucketLifecycleInput) -> DeleteBucketLifecycleOutput, PutLifecycleConfiguration = lifecycle::delete;
    get_bucket_encryption(GetBucketEncryptionInput) -> GetBucketEncryptionOutput, GetEncryptionConfiguration = encryption::get;
    put_bucket_encryption(PutBucketEncryptionInput) -> PutBucketEncryptionOutput, PutEncryptionConfiguration = encryption::put;
    delete_bucket_encryption(DeleteBucketEncryptionInput) -> DeleteBucketEncryptionOutput, PutEncryptionConfiguration = encryption::delete;

    get_bucket_acl(GetBucketAclInput) -> GetBucketAclOutput, GetBucketAcl = acl::get_bucket => written;
    put_bucket_acl(PutBucketAclInput) -> PutBucketAclOutput, PutBucketAcl = acl::put_bucket;
    get_object_acl(GetObjectAclInput) -> GetObjectAclOutput, GetObjectAcl version existing = acl::get_object => written;
    put_object_acl(PutObjectAclInput) -> PutObjectAclOutput, PutObjectAcl version existing = acl::put_object;
    get_bucket_policy(GetBucketPolicyInput) -> GetBucketPolicyOutput, GetBucketPolicy = bucket_policy::get;
    put_bucket_policy(PutBucketPolicyInput) -> PutBucketPolicyOutput, PutBucketPolicy = bucket_policy::put;
    delete_bucket_policy(DeleteBucketPolicyInput) -> DeleteBucketPolicyOutput, DeleteBucketPolicy = bucket_policy::delete;
    get_bucket_policy_status(GetBucketPolicyStatusInput) -> GetBucketPolicyStatusOutput, GetBucketPolicyStatus = bucket_policy::status;
    put_public_access_block(PutPublicAccessBlockInput) -> PutPublicAccessBlockOutput, PutBucketPublicAccessBlock = public_access::put;
    get_public_access_block(GetPublicAccessBlockInput) -> GetPublicAccessBlockOutput, GetBucketPublicAccessBlock = public_access::get;
    delete_public_access_block(DeletePublicAccessBlockInput) -> DeletePublicAccessBlockOutput, PutBucketPublicAccessBlock = public_access::delete;
    get_bucket_replication(GetBucketReplicationInput) -> GetBucketReplicationOutput, GetReplicationConfiguration = replication::get;
    put_bucket_replication(PutBucketReplicationInput) -> PutBucketReplicationOutput, PutReplicationConfiguration = replication::put;
    delete_bucket_replication(DeleteBucketReplicationInput) -> DeleteBucketReplicationOutput, PutReplicationConfiguration = replication::delete;
    get_bucket_website(GetBucketWebsiteInput) -> GetBucketWebsiteOutput, GetBucketWebsite = website::get => written;
    put_bucket_website(PutBucketWebsiteInput) -> PutBucketWebsiteOutput, PutBucketWebsite = website::put;
    delete_bucket_website(DeleteBucketWebsiteInput) -> DeleteBucketWebsiteOutput, DeleteBucketWebsite = website::delete;
    get_bucket_ownership_controls(GetBucketOwnershipControlsInput) -> GetBucketOwnershipControlsOutput, GetBucketOwnershipControls = acl::get_ownership;
    put_bucket_ownership_controls(PutBucketOwnershipControlsInput) -> PutBucketOwnershipControlsOutput, PutBucketOwnershipControls = acl::put_ownership;
    delete_bucket_ownership_controls(DeleteBucketOwnershipControlsInput) -> DeleteBucketOwnershipControlsOutput, PutBucketOwnershipControls = acl::delete_ownership;
    get_bucket_request_payment(GetBucketRequestPaymentInput) -> GetBucketRequestPaymentOutput, GetBucketRequestPayment = unconfigured::request_payment;
    get_bucket_accelerate_configuration(GetBucketAccelerateConfigurationInput) -> GetBucketAccelerateConfigurationOutput, GetAccelerateConfiguration = unconfigured::accelerate;
    get_bucket_logging(GetBucketLoggingInput) -> GetBucketLoggingOutput, GetBucketLogging = unconfigured::logging;
    get_bucket_notification_configuration(GetBucketNotificationConfigurationInput) -> GetBucketNotificationConfigurationOutput, GetBucketNotification = notification::get;
    put_bucket_notification_configuration(PutBucketNotificationConfigurationInput) -> PutBucketNotificationConfigurationOutput, PutBucketNotification = notification::put;
}
