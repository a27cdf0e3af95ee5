//! Fuzzes the input of events, replication, single sign-on and billing.

use metadata::model::VersionSelector;
use proxy::s3::foreign::{parse_time, time_text};
use proxy::s3::fuzzing;
use proxy::{etag_text, parse_etag};
use usage::Month;

use crate::Target;
use crate::targets::texts;

pub(crate) const TARGETS: [Target; 5] = [
    Target {
        name: "amqp",
        run: |bytes| futures::executor::block_on(amqp::fuzz_frames(bytes)),
        seeds: frames,
        words: &[b"\xce", b"\0\x3c\0\x78", b"\0\x3c\0\x32", b"\x08\0\0\0\0\0\0\xce"],
    },
    Target {
        name: "oidc-token",
        run: oidc::fuzz_token,
        seeds: tokens,
        words: &[b".", b"=", b"e308", b"-", b"null", b"[]", b"\"crit\":[],", b"\",\""],
    },
    Target {
        name: "notification-rules",
        run: fuzzing::notification,
        seeds: || {
            NOTIFICATIONS
                .map(|rule| {
                    let rule = format!("<QueueConfiguration>{rule}</QueueConfiguration>");
                    format!("<NotificationConfiguration>{rule}</NotificationConfiguration>").into_bytes()
                })
                .into()
        },
        words: &[b":", b":*", b"%ff", b"&#xe4;", b"suffix", b"<Filter/>"],
    },
    Target {
        name: "replication-rules",
        run: fuzzing::replication,
        seeds: || {
            REPLICATIONS
                .map(|rule| {
                    let rule = format!("<Role>r</Role><Rule>{rule}</Rule>");
                    format!("<ReplicationConfiguration>{rule}</ReplicationConfiguration>").into_bytes()
                })
                .into()
        },
        words: &[b"/", b"Disabled", b"2147483648", b"&#xe4;", b"<Prefix/>", b"<And/>"],
    },
    Target {
        name: "short-texts",
        run: short_text,
        seeds: || texts(SHORT_TEXTS),
        words: &[
            b"null",
            b"9999-12-31T23:59:60",
            b"-23:59",
            b"0000",
            b"-65536",
            b"+",
            b"\xc3\xa4",
        ],
    },
];

const NOTIFICATIONS: [&str; 4] = [
    "<Id>a</Id><Queue>arn:aws:sqs:::t</Queue><Event>s3:ObjectCreated:*</Event>\
     <Filter><S3Key><FilterRule><Name>prefix</Name><Value>a+%2F</Value></FilterRule></S3Key></Filter>",
    "<Queue>arn:minio:sqs::t:amqp</Queue><Event>s3:ObjectCreated:Put</Event><Event>s3:ObjectRemoved:*</Event>",
    "<Queue>arn:aws:sqs:::t</Queue><Event>s3:ObjectAccessed:*</Event>",
    "<Queue>arn:aws:sns:::t</Queue><Event>s3:ObjectCreated:*</Event>",
];

const REPLICATIONS: [&str; 4] = [
    "<Status>Enabled</Status><Prefix>a</Prefix><Destination><Bucket>arn:aws:s3:::r/bucket</Bucket></Destination>",
    "<ID>a</ID><Priority>1</Priority><Status>Enabled</Status>\
     <Filter><And><Prefix>a</Prefix><Tag><Key>k</Key><Value>v</Value></Tag></And></Filter>\
     <DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>\
     <Destination><Bucket>arn:aws:s3:::r/bucket</Bucket><StorageClass>STANDARD</StorageClass></Destination>",
    "<Status>Disabled</Status><SourceSelectionCriteria><SseKmsEncryptedObjects><Status>Enabled</Status>\
     </SseKmsEncryptedObjects></SourceSelectionCriteria><Destination><Bucket>arn:aws:s3:::r/bucket</Bucket>\
     <EncryptionConfiguration><ReplicaKmsKeyID>k</ReplicaKmsKeyID></EncryptionConfiguration></Destination>",
    "<Status>Enabled</Status><Destination><Bucket>arn:aws:s3:::bucket</Bucket></Destination>",
];

const SHORT_TEXTS: &[&str] = &[
    "2030-01-01T00:00:00.123Z",
    "0123456789abcdef0123456789abcdef-2",
    "0123456789abcdef",
    "2027-01",
    "4 | key = \"a\"\ninvalid type: string \"a\", expected u8",
];

const CLAIMS: [&str; 4] = [
    r#""nbf":99,"amr":["pwd"],"azp":"c""#,
    r#""iat":1.5,"realm":{"roles":["a",1,true]}"#,
    r#""https://aws.amazon.com/tags":{"principal_tags":{"a":["b"]},"transitive_tag_keys":["a"]}"#,
    r#""https://aws.amazon.com/tags/principal_tags/a":"b""#,
];

fn tokens() -> Vec<Vec<u8>> {
    let mut seeds = texts(&["eyJhbGciOiJFUzI1NiJ9.eyJpc3MiOiJpIiwic3ViIjoicyIsImF1ZCI6W10sImV4cCI6OX0.AA"]);
    seeds.extend(CLAIMS.map(|more| {
        let claims = format!(r#"{{"iss":"i","sub":"s","aud":"c","exp":9,{more}}}"#);
        [r#"{"alg":"RS256","kid":"k"}"#, claims.as_str(), "signature"]
            .join("\n")
            .into_bytes()
    }));
    seeds
}

/// A login, a confirm, a closed channel, and a message with every property.
fn frames() -> Vec<Vec<u8>> {
    let frame = |kind: u8, payload: &[u8]| {
        let length = u8::try_from(payload.len()).expect("seeds are short");
        [&[kind, 0, 1, 0, 0, 0, length][..], payload, &b"\xce"[..]].concat()
    };
    let header = b"\0\x3c\0\0\0\0\0\0\0\0\0\x02\xff\xfc\
        \x01a\x01b\0\0\0\x03???\x02\x09\x01c\x01d\x01e\x01f12345678\x07halo.v1\x02me\x01g\x01h";
    vec![
        [frame(1, b"\0\x0a\0\x0a"), frame(1, b"\0\x0a\0\x1e\0\x01\0\x02\0\0")].concat(),
        [frame(1, b"\0\x55\0\x0b"), frame(1, b"\0\x3c\0\x50")].concat(),
        frame(1, b"\0\x14\0\x28\x01\x94\x04gone"),
        [frame(2, header), frame(3, b"["), frame(3, b"]")].concat(),
    ]
}

/// The input as a time, an entity tag, a month, a version id and a TOML error.
fn short_text(input: &[u8]) -> String {
    let given = String::from_utf8_lossy(input);
    let time = parse_time(&given).inspect(|ms| assert_eq!(parse_time(&time_text(*ms)), Some(*ms)));
    let etag = parse_etag(&given).inspect(|etag| assert_eq!(parse_etag(&etag_text(etag)), Some(*etag)));
    let month = given
        .parse::<Month>()
        .inspect(|month| assert_eq!(month.to_string(), given));
    let accepted = [
        time.is_some(),
        etag.is_some(),
        month.is_ok(),
        VersionSelector::parse(&given).is_some(),
        text::toml_error(&given) == given,
    ];
    format!("{accepted:?}")
}
