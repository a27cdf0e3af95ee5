//! Writes the documents that contain users' text. s3s would fail such a response if a key or prefix has a control character, even
//! after the operation has taken effect. So s3s gets only the output's headers, and `interpret` puts the document back.

use bytes::Bytes;
use s3s::xml::{Serialize, Serializer};
use s3s::{S3Error, S3Response, S3Result, dto};

/// The response's body; a response extension.
#[derive(Clone)]
pub(crate) struct Written(pub(crate) Bytes);

impl Written {
    pub(crate) fn of(root: &impl Serialize) -> S3Result<Self> {
        let mut bytes = Vec::with_capacity(512);
        let mut serializer = Serializer::new(&mut bytes);
        let done = serializer.decl().and_then(|()| root.serialize(&mut serializer));
        done.map_err(S3Error::internal_error)?;
        Ok(Self(bytes.into()))
    }
}

/// An operation's output whose body is XML.
pub(crate) trait Document: Serialize {
    fn only_headers(self) -> Self;
}

/// Moves the document of an output into [`Written`].
pub(crate) fn written<T: Document>(mut response: S3Response<T>) -> S3Result<S3Response<T>> {
    response.extensions.insert(Written::of(&response.output)?);
    Ok(response.map_output(T::only_headers))
}

/// Each output, with the fields that s3s sends as headers.
macro_rules! documents {
    ($($output:ident: $($header:ident)*;)*) => {
        $(impl Document for dto::$output {
            fn only_headers(self) -> Self {
                Self { $($header: self.$header,)* ..Self::default() }
            }
        })*
    };
}

documents! {
    ListBucketsOutput: ;
    ListObjectsOutput: request_charged;
    ListObjectsV2Output: request_charged;
    ListObjectVersionsOutput: request_charged;
    DeleteObjectsOutput: request_charged;
    CreateMultipartUploadOutput: abort_date abort_rule_id bucket_key_enabled checksum_algorithm checksum_type request_charged
        server_side_encryption sse_customer_algorithm sse_customer_key_md5 ssekms_encryption_context ssekms_key_id;
    CompleteMultipartUploadOutput: bucket_key_enabled expiration request_charged server_side_encryption ssekms_key_id version_id;
    ListPartsOutput: abort_date abort_rule_id request_charged;
    ListMultipartUploadsOutput: request_charged;
    GetObjectTaggingOutput: version_id;
    GetBucketTaggingOutput: ;
    GetBucketCorsOutput: ;
    GetBucketLifecycleConfigurationOutput: transition_default_minimum_object_size;
    GetBucketAclOutput: ;
    GetObjectAclOutput: request_charged;
    GetBucketWebsiteOutput: ;
}
