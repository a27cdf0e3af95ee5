//! Fuzzes replicas, imported rules and users, and the contents of continuous backups.

use halo_admin::fuzzing::{minio_export, minio_zip};
use metadata::command::BATCH_FORMAT;

use crate::Target;

pub(crate) const TARGETS: [Target; 5] = [
    Target {
        name: "replica-request",
        run: |bytes| futures::executor::block_on(proxy::s3::fuzzing::replica(bytes)),
        seeds: replicas,
        words: &[
            b"null",
            b"18446744073709551615",
            b"[\"\",\"\"],",
            b"aws:",
            b"\\u00e4",
            b"\n1;4194304;",
        ],
    },
    Target {
        name: "remote-lifecycle",
        run: transfer::import::fuzz_lifecycle,
        seeds: lifecycles,
        words: &[
            b"<Rule/>",
            b"<And/>",
            b"<Days>2147483647</Days>",
            b"-",
            b"&lt;",
            b"&#xe4;",
            b"<![CDATA[",
            b"]]>",
        ],
    },
    Target {
        name: "minio-export",
        run: |lines| minio_export(&minio_zip(lines)),
        seeds: exports,
        words: &[
            b"null",
            b"root",
            b"readwrite",
            b",",
            b"*",
            b"\\u00e4",
            b"9999",
            b"-23:59",
        ],
    },
    Target {
        name: "minio-export-zip",
        run: minio_export,
        seeds: || exports().iter().map(|lines| minio_zip(lines)).collect(),
        words: &[
            b"PK\x01\x02",
            b"PK\x05\x06",
            b"PK\x06\x06",
            b"PK\x06\x07",
            b"\x08\0",
            b"\xff\xff\xff\xff",
        ],
    },
    Target {
        name: "continuous-backup-contents",
        run: node::shard::continuous::fuzz_contents,
        seeds: backup_contents,
        words: &[
            b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
            b"\x80\x80\x01",
            b"\0\0\0\x02",
        ],
    },
];

const REQUESTS: [&str; 6] = [
    r#"{"object":{"object":OBJECT,"md5":MD5}}"#,
    r#"{"marker":{"version":VERSION}}"#,
    r#"{"update":{"version":VERSION,"details":DETAILS}}"#,
    r#"{"begin":{"object":OBJECT}}"#,
    r#"{"part":{"upload":7,"number":1,"size":4,"md5":MD5}}"#,
    r#"{"complete":{"object":OBJECT,"upload":7,"parts":[{"number":1,"md5":MD5,"checksum":[1,2,3,4]}]}}"#,
];
const OBJECT: &str = r#"{"version":VERSION,"details":DETAILS,"size":4,"checksum":["Crc32","FullObject"],
    "encryption":{"Kms":{"key_id":"key","context":"eyJhIjoiYiJ9"}},"class":"Standard"}"#;
const VERSION: &str = r#"{"seq":4194304,"null":false,"id":"0123456789ab","modified_ms":1,"etag":{"md5":MD5,"parts":1},
    "origin":"Replica","stamps":{"tags":1,"retention":0,"legal_hold":0,"metadata":0}}"#;
const DETAILS: &str = r#"{"attributes":[["content-type","text/plain"]],"user":[["a","b"]],"tags":[["k","v"]],
    "lock":{"retention":{"mode":"Compliance","until_ms":253402300799999},"legal_hold":true}}"#;

fn replicas() -> Vec<Vec<u8>> {
    let seed = |request: &str| {
        let json = request
            .replace("OBJECT", OBJECT)
            .replace("VERSION", VERSION)
            .replace("DETAILS", DETAILS)
            .replace("MD5", &format!("{:?}", [1; 16]))
            .replace(['\n', ' '], "");
        format!("{json}\n1;9;00").into_bytes()
    };
    REQUESTS.map(seed).into()
}

const RULES: [&str; 4] = [
    "<ID>a</ID><Prefix>logs/</Prefix><Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>",
    "<Filter><And><Prefix>a</Prefix><Tag><Key>k</Key><Value>v</Value></Tag>\
     <ObjectSizeGreaterThan>1</ObjectSizeGreaterThan></And></Filter><Expiration><Days>9</Days></Expiration>\
     <Transition><Days>1</Days><StorageClass>WARM</StorageClass></Transition>\
     <Transition><Days>2</Days><StorageClass>GLACIER</StorageClass></Transition>",
    "<Filter/><NoncurrentVersionExpiration><NoncurrentDays>9</NoncurrentDays>\
     <NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration><NoncurrentVersionTransition>\
     <NoncurrentDays>1</NoncurrentDays><StorageClass>GLACIER</StorageClass></NoncurrentVersionTransition>",
    "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>\
     <AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>\
     </Rule><Rule><Status>Enabled</Status><DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>",
];

fn lifecycles() -> Vec<Vec<u8>> {
    let seed = |rule: &str| {
        let rule = format!("<Rule><Status>Enabled</Status>{rule}</Rule>");
        format!("<LifecycleConfiguration>{rule}</LifecycleConfiguration>").into_bytes()
    };
    RULES.map(seed).into()
}

const POLICY: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:Get*","Resource":"arn:aws:s3:::b/*"}]}"#;
const EXPORT: &str = r#"{"p":POLICY}
{"ann":{"secretKey":"12345678","status":"enabled"},"b@c":{"secretKey":"12345678","status":"disabled"}}
{"g":{"status":"enabled","members":["ann"]}}
{"key":{"secretKey":"12345678","status":"on",ACCOUNT}}
{"ann":{"policy":"p,gone"}}
{"g":{"policy":"p"}}
{"uid=x":{"policy":"p"}}"#;
const ACCOUNTS: [&str; 4] = [
    r#""parent":"ann","sessionPolicy":POLICY,"expiration":"2030-01-01T00:00:00Z""#,
    r#""parent":"b@c","sessionPolicy":null,"groups":["g"]"#,
    r#""parent":"root","sessionPolicy":{"Version":"","Statement":null},"expiration":"1970-01-01T00:00:00Z""#,
    r#""parent":"uid=x","sessionPolicy":null"#,
];

/// The files of an export, one a line.
fn exports() -> Vec<Vec<u8>> {
    ACCOUNTS
        .map(|account| {
            EXPORT
                .replace("ACCOUNT", account)
                .replace("POLICY", POLICY)
                .into_bytes()
        })
        .into()
}

/// Two logs, the three frames of a full copy, and a forged file. A log id is a term, a node and an index.
fn backup_contents() -> Vec<Vec<u8>> {
    let (hash, members): (&[u8], &[u8]) = (&[7; 32], &[1, 2, 1, 2, 2, 1, 2]);
    let blank: &[u8] = &[1, 1, 1, 0];
    let batch: &[u8] = &[1, 1, 2, 1, 3, BATCH_FORMAT, 9, 0];
    let join = |parts: &[&[u8]]| parts.concat();
    vec![
        join(&[&[0, 1], blank, &[1, 1, 1, 0]]),
        join(&[&[0, 3], blank, batch, &[1, 1, 3, 2], members, &[1, 1, 3, 1], hash]),
        join(&[&[1, 1, 1], &[1, 1, 1, 3], &[1, 1, 1, 3], members, hash]),
        join(&[&[1, 2, 0, 2], b"\x02\x01k\x01v", b"\x02\x01l\0"]),
        join(&[&[1, 3, 1], hash]),
        join(&[b"\x02HALOCONT\x01\0", hash, hash]),
    ]
}
