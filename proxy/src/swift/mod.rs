//! The Swift edge.
//!
//! ```text
//! request -> edge       request ids, access log, admission
//!         -> path       account, container, object, decoded
//!         -> work       classifies the whole request; it is authorized and executed as that operation only
//!         -> principal  the token's owner (identity's tokens, or the legacy ones of `v1`)
//!         -> authorize  identity's policy table, ACLs, signed URLs, other clusters' container sync (SEC-1)
//!         -> bucket_policy     the bucket's Deny statements and public access block
//!         -> account | container | put, read, change, copy …     one module per topic -> store
//! response <- cors      CORS headers for browsers
//! ```
//! An account is a project (`AUTH_<project id>`), a container is one of its buckets, and an object is a key: the same ones that
//! S3 serves. Containers take no global name. Swift-only data is stored with the standard headers for an object ([`attributes`]),
//! in a bucket document for a container, and in a record for an account (`rules::settings`).
//!
//! Knows: the Swift protocol. Must not know: how tokens are issued, where data is stored.

mod account;
mod acl;
mod attributes;
mod auditing;
mod authorize;
mod bucket_policy;
mod bulk;
mod bunzip;
mod change;
mod conditions;
mod container;
mod container_types;
mod context;
mod copy;
mod cors;
mod covers;
mod edge;
pub mod exposure;
mod extract;
mod format;
mod formpost;
mod heartbeat;
mod info;
mod large;
mod limits;
mod listing;
mod multipart_form;
mod objects;
mod path;
mod pax;
mod policies;
mod principal;
mod put;
mod quota;
mod ranges;
mod ratelimit;
mod read;
mod remap;
mod reply;
mod request;
mod routes;
mod slo;
mod sparse;
mod staticweb;
mod symlink;
mod sync;
mod tar;
mod tempurl;
mod timestamp;
mod v1;
mod versions;
mod work;
mod writer_access;

use std::time::Duration;

use http_server::AdmissionOptions;
use serde::{Deserialize, Serialize};

use crate::rules::access::NewBuckets;
use crate::rules::expirer;

pub use edge::{ResponseBody, SwiftBody, SwiftEdge};
pub use formpost::FORM_FIELDS;
pub use ratelimit::RateLimits;
pub use routes::{Level, ROUTES, Route};
pub use sync::{SyncOptions, SyncRealm};
pub use v1::{BadUsers, V1Auth};
pub use work::{DECIDING, PARAMETERS};

/// Settings of a [`SwiftEdge`]. Operators set those without `skip`, under these names.
#[derive(Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct SwiftOptions {
    /// The name of the default storage policy.
    pub policy: String,
    /// Domains under which a host names an account, or a container in one.
    pub domains: Vec<String>,
    /// The old way to a token, when it is on.
    #[serde(skip)]
    pub v1: Option<V1Auth>,
    /// Refuses every write.
    pub read_only: bool,
    /// How long a metadata round, or the first byte of a body, may take.
    #[serde(skip)]
    pub deadline: Duration,
    /// How long a client may be silent in the middle of its body.
    #[serde(skip)]
    pub body_idle: Duration,
    /// How often an account and a container may be written to and listed.
    #[serde(rename = "ratelimit")]
    pub rate_limits: RateLimits,
    /// Who containers may be synced with.
    #[serde(skip)]
    pub sync: SyncOptions,
    /// How many requests and bytes are worked on at once.
    #[serde(skip)]
    pub admission: AdmissionOptions,
    /// The access settings of new containers.
    #[serde(skip)]
    pub new_buckets: NewBuckets,
}

impl Default for SwiftOptions {
    fn default() -> Self {
        Self {
            policy: "Policy-0".into(),
            domains: Vec::new(),
            v1: None,
            read_only: false,
            deadline: expirer::DEADLINE,
            body_idle: Duration::from_secs(30),
            rate_limits: RateLimits::default(),
            sync: SyncOptions::default(),
            admission: AdmissionOptions::default(),
            new_buckets: NewBuckets::default(),
        }
    }
}
