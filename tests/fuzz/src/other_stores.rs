//! Fuzzes what other S3 stores return to an import or a restore.

use access_policy::{Policy, PolicyKind, minio};
use proxy::s3::{foreign, fuzzing};

use crate::Target;
use crate::targets::texts;

pub(crate) const TARGETS: [Target; 5] = [
    Target {
        name: "remote-listing",
        run: transfer::import::fuzz_listing,
        seeds: || texts(LISTINGS),
        words: &[
            b"<![CDATA[",
            b"]]>",
            b"&#x1F600;",
            b"&amp;",
            b"<Version/>",
            b"%ff",
            b"18446744073709551615",
        ],
    },
    Target {
        name: "remote-headers",
        run: fuzzing::foreign_headers,
        seeds: || texts(HEADERS),
        words: &[
            b"\nx-amz-meta-",
            b"=?UTF-8?Q?",
            b"?=",
            b"GOVERNANCE",
            b"9999",
            b"-23:59",
            b"\xc3\xa4",
        ],
    },
    Target {
        name: "remote-settings",
        run: settings,
        seeds: || texts(SETTINGS),
        words: &[b"<Years>100</Years>", b"<Rule/>", b"2147483647", b"-", b"*", b"&#xe4;"],
    },
    Target {
        name: "minio-policy",
        run: policy,
        seeds: || {
            STATEMENTS
                .map(|seed| format!(r#"{{"Version":"2012-10-17","Statement":[{{{seed}}}]}}"#).into_bytes())
                .into()
        },
        words: &[
            b"*",
            b"?",
            b"/",
            b"${",
            b"${jwt:sub}",
            b"Not",
            b"IfExists",
            b"ForAllValues:",
            b"\\u00e4",
            b"\",\"",
        ],
    },
    Target {
        name: "continuous-backup-names",
        run: node::shard::continuous::fuzz_names,
        seeds: || {
            let paths = BACKUP_FILES.map(|name| format!("c/shard-0/leader/{name}\n"));
            (0..=paths.len())
                .map(|count| paths[..count].concat().into_bytes())
                .collect()
        },
        words: &[b"18446744073709551615", b"0", b"1", b"-", b"_", b".log\n", b".last\n"],
    },
];

/// The target's clock stands at the Unix epoch.
const LISTINGS: &[&str] = &[
    "<?xml version=\"1.0\"?><ListVersionsResult><EncodingType>url</EncodingType><IsTruncated>true</IsTruncated>\
     <NextKeyMarker>a+%2F</NextKeyMarker><NextVersionIdMarker>null</NextVersionIdMarker>\
     <Version><Key>a+%2F</Key><VersionId>0123456789ab</VersionId><LastModified>1970-01-01T00:00:01.000Z</LastModified>\
     <ETag>&#34;0&#34;</ETag><Size>1</Size><UserTags>a=b</UserTags><UserMetadata><a>b</a></UserMetadata></Version>\
     <DeleteMarker><Key>a+%2F</Key><IsLatest>true</IsLatest><LastModified>1970-01-01T00:00:02Z</LastModified>\
     </DeleteMarker></ListVersionsResult>",
    "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key><![CDATA[&]]>&lt;</Key><Size>0</Size>\
     <LastModified>1970-01-01T00:00:01Z</LastModified></Contents></ListBucketResult>",
    "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>",
    "<s:Error xmlns:s=\"x\"><!-- a --><Code>SlowDown</Code><Message/></s:Error>",
];

const HEADERS: &[&str] = &[
    "content-type: text/plain\ncontent-encoding: aws-chunked,gzip\nx-amz-meta-a: =?UTF-8?B?w6Q=?=",
    "x-amz-object-lock-mode: COMPLIANCE\nx-amz-object-lock-retain-until-date: 2030-01-01T00:00:00.000Z\n\
     x-amz-object-lock-legal-hold: ON",
    "x-amz-server-side-encryption: aws:kms\nx-amz-server-side-encryption-aws-kms-key-id: arn:aws:kms:key",
    "x-amz-server-side-encryption: AES256\nx-amz-checksum-crc32: AAAAAA==-2",
];

const SETTINGS: &[&str] = &[
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
     <Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>",
    "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm>\
     <KMSMasterKeyID>k</KMSMasterKeyID></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>",
    "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>https://*.example</AllowedOrigin>\
     <MaxAgeSeconds>1</MaxAgeSeconds></CORSRule></CORSConfiguration>",
    "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
];

const STATEMENTS: [&str; 5] = [
    r#""Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::b/${aws:username}/*""#,
    r#""Effect":"Deny","NotAction":["s3:Get*"],"NotResource":["arn:aws:s3:::*-logs","arn:aws:s3:::b/k"]"#,
    r#""Effect":"Allow","Principal":{"AWS":["*"]},"Action":"s3:ListBucket","Resource":"arn:aws:s3:::b",
       "Condition":{"StringLike":{"s3:prefix":["a/*"]},"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}"#,
    r#""Effect":"Deny","Principal":{"AWS":"u"},"Action":"s3:GetObject","Resource":"*",
       "Condition":{"ForAnyValue:StringEquals":{"s3:ExistingObjectTag/a":"b","jwt:groups":"g"}}"#,
    r#""Effect":"Allow","Action":"admin:*""#,
];

const BACKUP_FILES: [&str; 6] = [
    "10-1-5-7-0.rows",
    "10-1-5-7-1.last",
    "20-1-8-5_4.log",
    "30-1-9-8.log",
    "40-1-9-8-0_4.last",
    "50-2-9-9.log",
];

fn settings(xml: &[u8]) -> String {
    let accepted = [
        foreign::bucket_lock(xml).is_ok(),
        foreign::bucket_encryption(xml).is_ok(),
        foreign::cors_rules(xml).is_ok(),
        foreign::bucket_tags(xml).is_ok(),
    ];
    format!("{accepted:?}")
}

fn policy(input: &[u8]) -> String {
    let source = String::from_utf8_lossy(input);
    let outcome = |(document, notes): (Option<String>, Vec<String>), kind: PolicyKind| {
        let parsed = document.map(|document| Policy::parse(&document, kind).expect("Halo accepts what it converted"));
        (parsed.map(|policy| policy.statements().len()), notes.len())
    };
    let user = minio::user_policy(&source)
        .ok()
        .map(|new| outcome((new.document, new.losses), PolicyKind::Identity));
    let buckets = [true, false].map(|is_minio| {
        let converted = minio::bucket_policy(&source, "b", is_minio).ok()?;
        Some(outcome(converted, PolicyKind::Bucket))
    });
    format!("{user:?} {buckets:?}")
}
