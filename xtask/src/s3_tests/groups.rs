//! The categories into which the results of s3-tests are grouped.

/// What a test's name says about its subject, looked at in this order.
const GROUPS: [(&str, &[&str]); 28] = [
    ("IAM", &["test_iam.py"]),
    ("STS", &["test_sts.py"]),
    ("SNS", &["test_sns.py"]),
    ("s3select", &["test_s3select"]),
    ("bucket logging", &["logging"]),
    ("object lock", &["object_lock"]),
    ("restore, cloud tiers", &["restore", "cloud"]),
    ("lifecycle", &["lifecycle"]),
    ("encryption", &["sse_", "encrypt", "_enc_", "_enc[", "noenc", "kms"]),
    ("checksums", &["checksum", "cksum"]),
    ("object attributes", &["object_attributes"]),
    (
        "public access block",
        &[
            "public_block",
            "block_public",
            "ignore_public",
            "public_access",
            "policy_status",
            "publicpolicy",
            "undefined_public",
            "get_public_acl",
        ],
    ),
    ("ownership", &["ownership", "expected_bucket_owner"]),
    ("bucket policy", &["policy"]),
    ("browser forms", &["post_object"]),
    ("tagging", &["tagging", "_tags"]),
    ("CORS", &["cors"]),
    ("headers and signatures", &["test_headers"]),
    ("multipart", &["multipart", "upload_part", "abort_multi"]),
    (
        "conditions",
        &[
            "ifmatch",
            "ifnone",
            "ifmod",
            "ifunmod",
            "if_match",
            "if_none",
            "conditional",
            "if_last_modified",
            "if_size",
        ],
    ),
    ("access lists", &["acl", "grant", "access_bucket"]),
    ("anonymous, presigned", &["raw_", "anon", "presigned", "x_amz_expires"]),
    ("versions", &["version"]),
    ("copies", &["copy"]),
    (
        "listings",
        &["bucket_list", "objects_list", "basic_key_count", "listv2"],
    ),
    ("ranges, atomicity", &["range", "atomic"]),
    ("buckets", &["bucket", "get_location"]),
    ("objects", &[""]),
];

pub fn group_of(test: &str) -> &'static str {
    let found = GROUPS
        .iter()
        .find(|(_, words)| words.iter().any(|word| test.contains(word)));
    found.map_or("objects", |(group, _)| group)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_come_from_names() {
        assert_eq!(group_of("test_s3.py::test_bucket_policy_acl"), "bucket policy");
        assert_eq!(group_of("test_s3.py::test_object_write_file"), "objects");
    }
}
