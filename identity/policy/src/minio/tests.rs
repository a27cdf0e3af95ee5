use std::sync::Arc;

use super::*;
use crate::{Account, Action, Controls, Identity, IdentityKind, Request, Requester, Resource, authorize};

const ALL: &str = r#"{"Effect":"Allow","Action":"*","Resource":"@*"}"#;

fn source(statements: &[&str]) -> String {
    format!(r#"{{"Version":"2012-10-17","Statement":[{}]}}"#, statements.join(",")).replace('@', "arn:aws:s3:::")
}

fn user(statements: &[&str]) -> Identity {
    let document = user_policy(&source(statements)).unwrap().document;
    Identity {
        account_id: "A".into(),
        kind: IdentityKind::User,
        tags: vec![(USER_TAG.into(), "ann".into())],
        policies: Vec::from_iter(document.map(|text| Arc::new(Policy::parse(&text, PolicyKind::Identity).unwrap()))),
        ..Identity::default()
    }
}

fn bucket(statements: &[&str], is_minio: bool) -> (Policy, usize) {
    let (text, notes) = bucket_policy(&source(statements), "b", is_minio).unwrap();
    let policy = Policy::parse(&text.unwrap(), PolicyKind::Bucket).unwrap();
    policy.check_bucket("b").unwrap();
    assert!(policy.principals().is_empty());
    (policy, notes.len())
}

/// Each request is `+` if allowed or `-`, then `ACTION PATH [KEY=VALUE]`.
#[track_caller]
fn check(caller: Option<&Identity>, policy: Option<&Policy>, requests: &str) {
    for line in requests.split(", ") {
        let words: Vec<_> = line[1..].split(' ').collect();
        let pairs = words.iter().filter_map(|word| word.split_once('='));
        let context: Vec<_> = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let arn = format!("arn:aws:s3:::{}", words[1]);
        let request = Request {
            requester: caller.map_or(Requester::Anonymous, Requester::Identity),
            action: Action::from_name(words[0]),
            resource: Resource::from_arn(&arn),
            context: &context,
        };
        let controls = Controls {
            policy,
            ..Controls::owned_by(Account { id: "A", number: None })
        };
        assert_eq!(
            authorize(&request, &controls).is_allowed(),
            line.starts_with('+'),
            "{line}"
        );
    }
}

#[test]
fn an_allow_grants_no_more_than_in_minio() {
    for (elements, requests) in [
        (
            r#""NotAction":"s3:GetObject","Resource":"*""#,
            "+s3:PutObject b/k, -s3:GetObjectVersion b/k, -iam:CreateUser b",
        ),
        (
            r#""Action":"s3:Delete?bjectV*","Resource":"*""#,
            "-s3:DeleteObjectVersion b/k",
        ),
        (
            r#""Action":"s3:*","Resource":"@*-logs/*""#,
            "+s3:ListBucket a-logs, +s3:GetObject a-logs/k, -s3:GetObject b/a-logs",
        ),
        (r#""Action":"s3:*","Resource":"@*-logs""#, "-s3:ListBucket a-logs"),
        (
            r#""Action":"s3:*","NotResource":"@b/*""#,
            "-s3:ListBucket b, +s3:ListBucket c",
        ),
        (
            r#""Action":"s3:*","NotResource":"@b/${aws:groups}""#,
            "-s3:GetObject b/k",
        ),
        (
            r#""Action":"s3:*","Resource":["@${aws:userid}/*","@${jwt:sub}*"]"#,
            "+s3:ListBucket ann, -s3:ListBucket b",
        ),
        (
            r#""Action":"s3:PutObject","Resource":"*""#,
            "-s3:PutObjectTagging b/k, +s3:PutObjectTagging b/k s3:ObjectCreationOperation=true",
        ),
        (
            r#""Action":"s3:*","Resource":"*","Condition":{"StringEquals":{"jwt:sub":"x"}}"#,
            "-s3:GetObject b/k",
        ),
        (
            r#""Action":"s3:*","Resource":"*","Condition":{"NumericNotEquals":{"s3:max-keys":1}}"#,
            "-s3:ListBucket b, +s3:ListBucket b s3:max-keys=2",
        ),
    ] {
        check(
            Some(&user(&[&format!(r#"{{"Effect":"Allow",{elements}}}"#)])),
            None,
            requests,
        );
    }
}

#[test]
fn a_deny_protects_as_much_as_in_minio() {
    for (elements, requests) in [
        (
            r#""Action":"s3:*Object","Resource":"@b/*""#,
            "-s3:GetObjectVersion b/k, -s3:DeleteObjectVersion b/k, +s3:ListBucket b",
        ),
        (
            r#""Action":"s3:GetObjectVersion","Resource":"@b/k""#,
            "-s3:GetObject b/k, -s3:GetObject b/k/, +s3:GetObject b/l",
        ),
        (
            r#""Action":"s3:PutBucketPolicy","Resource":"@b/*""#,
            "-s3:PutBucketPolicy b, -s3:PutBucketAcl b",
        ),
        (r#""Action":"s3:*","Resource":"@b/${aws:groups}""#, "-s3:GetObject b/k"),
        (
            r#""Action":"s3:*","Resource":"@b/*","Condition":{"StringEquals":{"aws:groups":"x"}}"#,
            "-s3:GetObject b/k, +s3:GetObject c/k",
        ),
        (
            r#""Action":"s3:*","Resource":"*","Condition":{"StringEquals":{"aws:Referer":""}}"#,
            "-s3:GetObject b/k, +s3:GetObject b/k aws:Referer=x",
        ),
    ] {
        check(
            Some(&user(&[ALL, &format!(r#"{{"Effect":"Deny",{elements}}}"#)])),
            None,
            requests,
        );
    }
}

const PUBLIC: &str = r#"{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":"s3:GetObject","Resource":"@b/*"}"#;
const HIDDEN: &str = r#"{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"@b/x*"}"#;
const NAMED: &str = r#"{"Effect":"Deny","Principal":{"AWS":"111122223333"},"Action":"s3:*","Resource":["@b/y*","@c"]}"#;

#[test]
fn a_minio_bucket_policy_binds_only_anonymous_callers() {
    let (policy, notes) = bucket(&[PUBLIC, HIDDEN, NAMED, &HIDDEN.replace("/x*", "")], true);
    assert!(policy.is_public() && notes == 2);
    check(
        None,
        Some(&policy),
        "+s3:GetObjectVersion b/y, -s3:GetObjectVersion b/x",
    );
    check(Some(&user(&[ALL])), Some(&policy), "+s3:GetObject b/x");
    check(Some(&user(&[])), Some(&policy), "-s3:GetObject b/k");
}

#[test]
fn the_principals_of_another_store_get_nothing_and_stay_denied() {
    let plain = source(&[PUBLIC, HIDDEN]);
    assert_eq!(bucket_policy(&plain, "b", false), Ok((Some(plain), vec![])));
    let by_name = PUBLIC.replace("b/*", "b/${aws:username}");
    let by_account = PUBLIC.replacen('{', r#"{"Condition":{"StringEquals":{"aws:PrincipalAccount":"1"}},"#, 1);
    for allow in [NAMED.replace("Deny", "Allow"), by_name, by_account] {
        let (policy, notes) = bucket_policy(&source(&[&allow]), "b", false).unwrap();
        assert_eq!((policy, notes.len()), (None, 1));
    }
    for deny in [NAMED, &NAMED.replace("Principal", "NotPrincipal")] {
        let (policy, _) = bucket(&[PUBLIC, deny], false);
        check(
            Some(&user(&[ALL])),
            Some(&policy),
            "-s3:GetObject b/y, +s3:GetObject b/k",
        );
        check(None, Some(&policy), "+s3:GetObject b/k, -s3:GetObjectVersion b/k");
    }
}

#[test]
fn a_malformed_policy_is_refused() {
    let with = |element: &str| source(&[&ALL.replacen('{', &format!("{{{element},"), 1)]);
    for text in [
        "",
        "[]",
        "{}",
        &source(&["1"]),
        &with(r#""Condition":1"#),
        &with(r#""Unless":1"#),
        &source(&[ALL; 400]),
    ] {
        assert!(user_policy(text).is_err(), "{text}");
    }
}
