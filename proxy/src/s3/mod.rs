//! The S3 edge, built on `s3s`.
//!
//! ```text
//! request -> edge      request id, access log; preflights go to `unsigned`, IAM and STS to `query_api`
//!         -> guard     the signature's form: all required headers are signed (SEC-1); dates, mechanisms
//!         -> verify    the signature, if any (`auth`, `sigv4`, `sigv2`); `chunked` decodes and verifies aws-chunked bodies
//!         -> interpret admission; unimplemented features are refused (CON-3); headers and XML that s3s would misread or
//!                      refuse are parsed here (`stored_headers`, `empty_options`, `xml_request`)
//!         -> s3s       path and query to operation, typed input and output
//!         -> service   one method per operation: authorization first, then the operation's module -> store
//! form                 a browser form instead: its policy is verified, and it continues as a PUT at `interpret`
//! response <- answer   error documents completed, XML in AWS's order (`xml_response`), HEAD and 304 without bodies
//! ```

mod access;
mod acl;
mod answer;
mod auditing;
mod auth;
mod bucket_policy;
mod buckets;
mod checksums;
mod chunked;
mod classes;
mod conditions;
mod copy;
mod copy_source;
mod cors;
pub(crate) mod deletes;
mod ec2_edge;
mod edge;
mod empty_options;
mod encryption;
mod errors;
pub mod foreign;
mod form;
mod form_policy;
mod form_post;
mod guard;
mod interpret;
mod keepalive;
mod lifecycle;
mod lifecycle_xml;
pub(crate) mod list;
mod list_entries;
mod location;
mod lock;
mod multipart;
mod names;
mod notification;
mod objects;
mod owners;
mod parts;
mod policies;
mod public_access;
mod query;
mod query_api;
mod range;
mod read;
mod refuse;
pub mod replica;
mod replication;
mod request;
mod service;
mod sigv2;
mod sigv4;
mod sigv4_parse;
mod small_body;
mod stored_headers;
mod tagging;
mod unconfigured;
mod unsigned;
mod upload;
mod verify;
mod versions;
mod website;
mod xml_output;
mod xml_request;
mod xml_response;
mod xml_schema;

use std::num::NonZeroU16;
use std::time::Duration;

use http_server::AdmissionOptions;
use serde::{Deserialize, Serialize};

pub use auth::Authenticated;
pub use buckets::is_new_bucket_name;
pub use ec2_edge::Ec2Edge;
pub use edge::{EdgeBody, S3Edge};
pub use read::OwnBytesOnly;
pub use refuse::parameters;
pub use service::OPERATIONS;
pub use website::WebsitePort;

/// What the parsers of untrusted text do, for fuzzers: each takes bytes, must neither panic nor hang, and tells what
/// became of them.
pub mod fuzzing {
    pub use super::chunked::fuzz as chunked_frames;
    pub use super::copy_source::fuzz as copy_source;
    pub use super::foreign::fuzz as foreign_headers;
    pub use super::form::fuzz as form;
    pub use super::form_policy::fuzz as form_policy;
    pub use super::guard::fuzz as guard;
    pub use super::notification::fuzz as notification;
    pub use super::range::fuzz as range;
    pub use super::replica::fuzz as replica;
    pub use super::replication::fuzz as replication;
    pub use super::tagging::fuzz as tagging_header;
    pub use super::xml_request::fuzz as xml;
}

/// Settings of an [`S3Edge`]. Operators set those without `skip`, under these names.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct S3Options {
    /// The region that the cluster says it is. Scopes of signatures may name any (clients rarely know it).
    pub region: String,
    /// Domains under which `bucket.domain` names a bucket (virtual-hosted style), without port, lower case.
    pub domains: Vec<String>,
    /// Domains under which `bucket.domain` is the bucket's website.
    pub website_domains: Vec<String>,
    /// Whether signature version 2 is accepted. Off by default: it does not cover the query or the payload.
    pub sigv2: bool,
    /// After how many days an upload that nobody finished ends ([`Expirer`](crate::rules::Expirer)); never without.
    pub unfinished_upload_days: Option<u32>,
    /// For tests only: the length of a lifecycle rule's day, in seconds.
    pub lifecycle_day_s: Option<NonZeroU16>,
    /// The access settings that buckets are created with.
    pub new_buckets: crate::rules::access::NewBuckets,
    /// Whether SSE-C is accepted over plain HTTP. Operators set it under `[encryption]`.
    #[serde(skip)]
    pub customer_keys_without_tls: bool,
    /// The largest XML document a request may carry, in bytes.
    #[serde(skip)]
    pub document_bytes_max: usize,
    /// How long a metadata round, or the first byte of a body, may take.
    #[serde(skip)]
    pub deadline: Duration,
    /// How long a client may be silent in the middle of its body.
    #[serde(skip)]
    pub body_idle: Duration,
    /// A Copy or Complete that takes longer begins to answer, so that the client does not hang up.
    #[serde(skip)]
    pub keepalive_after: Duration,
    /// The time between two spaces of such an answer.
    #[serde(skip)]
    pub keepalive_every: Duration,
    /// How many requests and bytes are worked on at once.
    #[serde(skip)]
    pub admission: AdmissionOptions,
}

impl Default for S3Options {
    fn default() -> Self {
        Self {
            region: "us-east-1".into(),
            domains: Vec::new(),
            website_domains: vec!["s3-website.localhost".into()],
            sigv2: false,
            unfinished_upload_days: None,
            lifecycle_day_s: None,
            new_buckets: Default::default(),
            customer_keys_without_tls: false,
            document_bytes_max: 8 << 20,
            deadline: Duration::from_secs(20),
            body_idle: Duration::from_secs(30),
            keepalive_after: Duration::from_secs(10),
            keepalive_every: Duration::from_secs(5),
            admission: AdmissionOptions::default(),
        }
    }
}
