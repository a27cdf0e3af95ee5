//! Features that Halo does not have: reading one returns what AWS does for a bucket without it; setting one gets 501.

use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result};

use super::service::Edge;

/// Operations on a bucket whose answer is empty.
macro_rules! empty {
    ($($function:ident($input:ty) -> $output:ident, $name:literal, $value:expr;)*) => {
        $(
            #[doc = concat!($name, ": the answer of a bucket without it.")]
            pub(crate) async fn $function(_: &Edge, _: S3Request<$input>) -> S3Result<S3Response<$output>> {
                Ok(S3Response::new($value))
            }
        )*
    };
}

empty! {
    accelerate(GetBucketAccelerateConfigurationInput) -> GetBucketAccelerateConfigurationOutput, "GetBucketAccelerateConfiguration", GetBucketAccelerateConfigurationOutput::default();
    logging(GetBucketLoggingInput) -> GetBucketLoggingOutput, "GetBucketLogging", GetBucketLoggingOutput::default();
    request_payment(GetBucketRequestPaymentInput) -> GetBucketRequestPaymentOutput, "GetBucketRequestPayment", GetBucketRequestPaymentOutput { payer: Some(Payer::from_static(Payer::BUCKET_OWNER)) };
}
