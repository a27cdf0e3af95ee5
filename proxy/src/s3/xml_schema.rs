//! The elements that each request document may have. An operation that takes XML needs an entry here: s3s alone drops CDATA
//! sections and unknown elements.

use http::Method;

use super::query::Query;
use super::refuse;

/// What an element contains.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Content {
    /// Text in which whitespace counts.
    Text,
    /// Text without the whitespace around it.
    Token,
    /// As `Token`; an empty element counts as absent.
    OptionalToken,
    /// `true`, `1`, `false` or `0` in any case; an empty element counts as absent.
    Boolean,
    /// An empty element counts as absent.
    Integer,
    /// An integer of 64 bits, which must not be empty.
    Long,
    /// Text that repeats what the server reported earlier and asks for nothing.
    Echo,
    /// Another server's extension, accepted only with the value that asks for nothing.
    Default(&'static str),
    /// These children. A name that ends with `*` may be repeated, one with `+` too but is required, and one with `!` is required once.
    Group(&'static [(&'static str, Content)]),
}

use Content::{Boolean, Echo, Group, Integer, Long, OptionalToken, Text, Token};

/// A document.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Schema {
    pub(crate) root: &'static str,
    /// Other names of the root that clients send; `*` is any.
    aliases: &'static [&'static str],
    pub(crate) content: Content,
}

impl Schema {
    const fn or_root(self, aliases: &'static [&'static str]) -> Self {
        Self { aliases, ..self }
    }

    pub(crate) fn has_root(&self, name: &str) -> bool {
        name == self.root || self.aliases.iter().any(|alias| *alias == name || *alias == "*")
    }
}

pub(crate) const fn schema(root: &'static str, children: &'static [(&'static str, Content)]) -> Schema {
    Schema {
        root,
        aliases: &[],
        content: Group(children),
    }
}

pub(crate) const TAG: Content = Group(&[("Key", Text), ("Value", Text)]);
const TAGS: Content = Group(&[("Tag*", TAG)]);

pub(crate) const TAGGING: Schema = schema("Tagging", &[("TagSet!", TAGS)]);

const CREATE_BUCKET: Schema = schema(
    "CreateBucketConfiguration",
    &[
        ("LocationConstraint", Token),
        ("Tags", TAGS),
        ("StorageClass", Content::Default("STANDARD")),
        ("Location", Group(&[("Name", Token), ("Type", Token)])),
        ("Bucket", Group(&[("DataRedundancy", Token), ("Type", Token)])),
    ],
)
.or_root(&["CreateBucketConstraint"]);

const OBJECT: Content = Group(&[
    ("Key!", Text),
    ("VersionId", Text),
    ("ETag", Token),
    ("LastModifiedTime", Token),
    ("Size", Token),
]);

pub(crate) const DELETE: Schema = schema("Delete", &[("Object*", OBJECT), ("Quiet", Boolean)]);

const PART: Content = Group(&[
    ("PartNumber", Integer),
    ("ETag", Token),
    ("ChecksumCRC32", OptionalToken),
    ("ChecksumCRC32C", OptionalToken),
    ("ChecksumCRC64NVME", OptionalToken),
    ("ChecksumSHA1", OptionalToken),
    ("ChecksumSHA256", OptionalToken),
    ("LastModified", Echo),
    ("Size", Echo),
]);

/// AWS and MinIO ignore the name of this root, so clients use several.
const COMPLETE: Schema = schema("CompleteMultipartUpload", &[("Part*", PART)]).or_root(&["*"]);

const VERSIONING: Schema = schema(
    "VersioningConfiguration",
    &[
        ("Status", Token),
        ("MfaDelete", OptionalToken),
        ("ExcludeFolders", Content::Default("false")),
    ],
);

const CORS_RULE: Content = Group(&[
    ("ID", Text),
    ("AllowedOrigin+", Token),
    ("AllowedMethod+", Token),
    ("AllowedHeader*", Token),
    ("ExposeHeader*", Token),
    ("MaxAgeSeconds", Integer),
]);

pub(crate) const CORS: Schema = schema(
    "CORSConfiguration",
    &[("CORSRule+", CORS_RULE), ("ResponseVary", Content::Default("false"))],
);

const PUBLIC_ACCESS_BLOCK: Schema = schema(
    "PublicAccessBlockConfiguration",
    &[
        ("BlockPublicAcls", Boolean),
        ("IgnorePublicAcls", Boolean),
        ("BlockPublicPolicy", Boolean),
        ("RestrictPublicBuckets", Boolean),
    ],
);

const GRANTEE: Content = Group(&[
    ("ID", Token),
    ("DisplayName", Text),
    ("EmailAddress", Token),
    ("URI", Token),
]);

const GRANT: Content = Group(&[("Grantee", GRANTEE), ("Permission", Token)]);

const ACL: Schema = schema(
    "AccessControlPolicy",
    &[
        ("Owner", Group(&[("ID", Token), ("DisplayName", Text)])),
        ("AccessControlList", Group(&[("Grant*", GRANT)])),
    ],
);

const OWNERSHIP: Schema = schema("OwnershipControls", &[("Rule", Group(&[("ObjectOwnership!", Token)]))]);

const REDIRECT: Content = Group(&[
    ("Protocol", OptionalToken),
    ("HostName", OptionalToken),
    ("ReplaceKeyPrefixWith", Text),
    ("ReplaceKeyWith", Text),
    ("HttpRedirectCode", OptionalToken),
]);

const CONDITION: Content = Group(&[
    ("KeyPrefixEquals", Text),
    ("HttpErrorCodeReturnedEquals", OptionalToken),
]);
const ROUTING_RULE: Content = Group(&[("Condition", CONDITION), ("Redirect!", REDIRECT)]);

const WEBSITE: Schema = schema(
    "WebsiteConfiguration",
    &[
        (
            "RedirectAllRequestsTo",
            Group(&[("HostName!", Token), ("Protocol", OptionalToken)]),
        ),
        ("IndexDocument", Group(&[("Suffix!", Text)])),
        ("ErrorDocument", Group(&[("Key!", Text)])),
        ("RoutingRules", Group(&[("RoutingRule*", ROUTING_RULE)])),
    ],
);

const DEFAULT_RETENTION: Content = Group(&[("Mode", Token), ("Days", Integer), ("Years", Integer)]);

pub(crate) const OBJECT_LOCK: Schema = schema(
    "ObjectLockConfiguration",
    &[
        ("ObjectLockEnabled", Token),
        ("Rule", Group(&[("DefaultRetention", DEFAULT_RETENTION)])),
    ],
);

const RETENTION: Schema = schema(
    "Retention",
    &[("Mode", OptionalToken), ("RetainUntilDate", OptionalToken)],
)
.or_root(&["ObjectLockRetention"]);

const LEGAL_HOLD: Schema = schema("LegalHold", &[("Status", Token)]).or_root(&["ObjectLockLegalHold"]);

const AND: Content = Group(&[
    ("Prefix", Text),
    ("Tag*", TAG),
    ("ObjectSizeGreaterThan", Long),
    ("ObjectSizeLessThan", Long),
]);

const FILTER: Content = Group(&[
    ("Prefix", Text),
    ("Tag", TAG),
    ("ObjectSizeGreaterThan", Long),
    ("ObjectSizeLessThan", Long),
    ("And", AND),
]);

const LIFECYCLE_RULE: Content = Group(&[
    ("ID", Text),
    ("Status!", Token),
    ("Prefix", Text),
    ("Filter", FILTER),
    (
        "Expiration",
        Group(&[
            ("Days", Integer),
            ("Date", Token),
            ("ExpiredObjectDeleteMarker", Boolean),
        ]),
    ),
    (
        "NoncurrentVersionExpiration",
        Group(&[("NoncurrentDays", Integer), ("NewerNoncurrentVersions", Long)]),
    ),
    (
        "AbortIncompleteMultipartUpload",
        Group(&[("DaysAfterInitiation", Integer)]),
    ),
    (
        "Transition*",
        Group(&[("Days", Long), ("Date", Token), ("StorageClass", Token)]),
    ),
    (
        "NoncurrentVersionTransition*",
        Group(&[
            ("NoncurrentDays", Long),
            ("NewerNoncurrentVersions", Integer),
            ("StorageClass", Token),
        ]),
    ),
]);

pub(crate) const LIFECYCLE: Schema =
    schema("LifecycleConfiguration", &[("Rule*", LIFECYCLE_RULE)]).or_root(&["BucketLifecycleConfiguration"]);

const ENCRYPTION_RULE: Content = Group(&[
    (
        "ApplyServerSideEncryptionByDefault",
        Group(&[("SSEAlgorithm!", Token), ("KMSMasterKeyID", OptionalToken)]),
    ),
    ("BucketKeyEnabled", Boolean),
    ("BlockedEncryptionTypes", Group(&[("EncryptionType*", Token)])),
]);

pub(crate) const ENCRYPTION: Schema = schema("ServerSideEncryptionConfiguration", &[("Rule", ENCRYPTION_RULE)]);

const RESTORE: Schema = schema(
    "RestoreRequest",
    &[
        ("Days", Integer),
        ("GlacierJobParameters", Group(&[("Tier!", Token)])),
        ("Tier", OptionalToken),
        ("Description", Text),
    ],
);

/// The schema of a request's document; `None` for operations that take none or are not implemented.
pub(crate) fn of(method: &Method, has_key: bool, query: &Query) -> Option<Schema> {
    if refuse::creates_bucket(method, has_key, query) {
        return Some(CREATE_BUCKET);
    }
    query.pairs().find_map(|(name, _)| match name {
        "acl" => Some(ACL),
        "cors" => Some(CORS),
        "delete" => Some(DELETE),
        "encryption" => Some(ENCRYPTION),
        "legal-hold" => Some(LEGAL_HOLD),
        "lifecycle" => Some(LIFECYCLE),
        "object-lock" => Some(OBJECT_LOCK),
        "ownershipControls" => Some(OWNERSHIP),
        "publicAccessBlock" => Some(PUBLIC_ACCESS_BLOCK),
        "notification" => Some(super::notification::SCHEMA),
        "replication" => Some(super::replication::SCHEMA),
        "restore" => Some(RESTORE),
        "retention" => Some(RETENTION),
        "tagging" => Some(TAGGING),
        "uploadId" => Some(COMPLETE),
        "versioning" => Some(VERSIONING),
        "website" => Some(WEBSITE),
        _ => None,
    })
}
