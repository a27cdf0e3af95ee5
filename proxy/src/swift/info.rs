//! `/info`: the features and limits of this edge. A feature that it does not list is not available.

use http::StatusCode;
use serde_json::{Value, json};
use store::{PARTS_MAX, Store};

use super::reply::{JSON, Reply};
use super::sync::Realms;
use super::{SwiftOptions, bulk, extract, heartbeat, limits, policies, slo, tempurl};
use crate::rules::{indirect, manifest, metadata_limits};
use crate::s3::{deletes, list};

/// The document.
pub(crate) fn document(options: &SwiftOptions, store: &Store, body_bytes_max: u64) -> Value {
    let part_bytes_min = store.options().part_bytes_min;
    let mut info = json!({
        "swift": {
            "version": env!("CARGO_PKG_VERSION"),
            "account_autocreate": true,
            "account_listing_limit": limits::LISTING_MAX,
            "allow_account_management": false,
            "allow_open_expired": false,
            "container_listing_limit": limits::LISTING_MAX,
            "extra_header_count": 0,
            "max_account_name_length": limits::ACCOUNT_NAME_MAX,
            "max_container_name_length": limits::CONTAINER_NAME_MAX,
            "max_file_size": body_bytes_max,
            "max_header_size": limits::HEADER_MAX,
            "max_meta_count": metadata_limits::META_COUNT_MAX,
            "max_meta_name_length": metadata_limits::META_NAME_MAX,
            "max_meta_overall_size": metadata_limits::META_OVERALL_MAX,
            "max_meta_value_length": metadata_limits::META_VALUE_MAX,
            "max_object_name_length": limits::OBJECT_NAME_MAX,
            "policies": policies::told(&store.policies(), &options.policy),
            "strict_cors_mode": true,
            "valid_api_versions": ["v1", "v1.0"],
        },
        "account_quotas": {},
        "bulk_delete": { "max_deletes_per_request": bulk::DELETES_MAX, "max_failed_deletes": bulk::FAILURES_MAX },
        "bulk_upload": {
            "max_containers_per_extraction": extract::CONTAINERS_MAX,
            "max_failed_extractions": bulk::FAILURES_MAX,
        },
        "container_quotas": {},
        "container_sync": Realms(&options.sync).told(),
        "crossdomain": {},
        "dlo": { "max_segments": manifest::DYNAMIC_SEGMENTS_MAX },
        "formpost": { "allowed_digests": tempurl::DIGESTS },
        "object_versioning": {},
        "s3api": {
            "allow_multipart_uploads": true,
            "max_bucket_listing": list::KEYS_MAX,
            "max_multi_delete_objects": deletes::KEYS_MAX,
            "max_parts_listing": list::KEYS_MAX,
            "max_upload_part_num": PARTS_MAX,
            "min_segment_size": part_bytes_min,
            "s3_acl": false,
        },
        "slo": {
            "allow_async_delete": false,
            "max_manifest_segments": slo::SEGMENTS_MAX,
            "max_manifest_size": slo::MANIFEST_BYTES_MAX,
            "min_segment_size": 1,
            "max_nested": manifest::SUB_DEPTH_MAX,
            "yield_frequency": heartbeat::BEAT.as_secs(),
        },
        "staticweb": {},
        "symlink": { "symloop_max": indirect::LINKS_MAX, "static_links": true },
        "tempurl": {
            "methods": tempurl::METHODS,
            "allowed_digests": tempurl::DIGESTS,
            "incoming_remove_headers": [],
            "incoming_allow_headers": [],
            "outgoing_remove_headers": ["x-object-meta-*"],
            "outgoing_allow_headers": ["x-object-meta-public-*"],
        },
        "versioned_writes": { "allowed_flags": ["x-versions-location", "x-history-location"] },
    });
    if let (false, Some(map)) = (options.domains.is_empty(), info.as_object_mut()) {
        map.insert("domain_remap".into(), json!({ "default_reseller_prefix": null }));
    }
    if let (Some(limits), Some(map)) = (options.rate_limits.told(), info.as_object_mut()) {
        map.insert("ratelimit".into(), limits);
    }
    if let (true, Some(map)) = (options.v1.is_some(), info.as_object_mut()) {
        map.insert("tempauth".into(), json!({ "account_acls": true }));
    }
    info
}

/// Answers `/crossdomain.xml`, which Flash and the like ask for before they speak to another host. As Swift's default it lets
/// every page in: what a page may do hangs on its token, and no browser sends one by itself.
pub(crate) fn cross_domain() -> Reply {
    let text = "<?xml version=\"1.0\"?>\n\
                <!DOCTYPE cross-domain-policy SYSTEM \"http://www.adobe.com/xml/dtds/cross-domain-policy.dtd\" >\n\
                <cross-domain-policy>\n\
                <allow-access-from domain=\"*\" secure=\"false\" />\n\
                </cross-domain-policy>";
    Reply::text(StatusCode::OK, "application/xml", text)
}

/// Answers `/info`.
pub(crate) fn show(options: &SwiftOptions, store: &Store, body_bytes_max: u64) -> Reply {
    Reply::text(
        StatusCode::OK,
        JSON,
        document(options, store, body_bytes_max).to_string(),
    )
}
