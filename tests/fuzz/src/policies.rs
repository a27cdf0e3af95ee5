//! Fuzzes access policies. Every policy that parses is also evaluated.

use std::sync::Arc;

use access_policy::{
    Context, Controls, Effect, Identity, Key, Policy, PolicyKind, Request, Requester, Resource, S3Action, Value,
    authorize,
};

use crate::Target;

pub(crate) const TARGET: Target = Target {
    name: "policy",
    run,
    seeds: || {
        SEEDS
            .map(|seed| format!(r#"{{"Version":"2012-10-17","Statement":[{{{seed}}}]}}"#).into_bytes())
            .into()
    },
    words: &[
        b"*",
        b"?",
        b":",
        b"${",
        b"${*}",
        b"${aws:Referer}",
        b"Not",
        b"IfExists",
        b"ForAnyValue:",
        b"\\u00e4",
        b"\",\"",
        b"arn:*",
    ],
};

const SEEDS: [&str; 4] = [
    r#""Effect":"Allow","Action":["s3:Get*","iam:*"],"Resource":["arn:aws:s3:::b/*?/${s3:prefix, 'x'}*","arn:aws:*"]"#,
    r#""Effect":"Deny","Principal":"*","Action":"*","Resource":"*","Condition":{"NotIpAddress":{"aws:SourceIp":"10.0.0.0/8"}}"#,
    r#""Effect":"Allow","Principal":{"AWS":["111122223333","arn:aws:sts::111122223333:assumed-role/a/b"]},"Action":"sts:*""#,
    r#""Effect":"Allow","Action":"*","Resource":"*","Condition":{"DateNotEquals":{"aws:Referer":"2020-01-01T00:00:00.5+01:00"},
       "ArnNotLike":{"s3:prefix":"arn:aws:iam::*:role/a"},"NumericNotEquals":{"s3:max-keys":1.5}}"#,
];

struct EveryKey;

impl Context for EveryKey {
    fn get(&self, _: Key<'_>) -> Option<Value<'_>> {
        Some("arn:aws:iam::1:ä/*".into())
    }
}

fn run(input: &[u8]) -> String {
    let text = String::from_utf8_lossy(input);
    let outcome = |kind| match Policy::parse(&text, kind) {
        Ok(policy) => evaluate(&Arc::new(policy), kind).to_owned(),
        Err(error) => {
            let message = error.to_string();
            assert!(!message.contains(char::is_control), "XML cannot carry {message:?}");
            message.chars().take_while(|c| *c != '"').take(30).collect()
        }
    };
    [PolicyKind::Identity, PolicyKind::Bucket, PolicyKind::Trust]
        .map(outcome)
        .join("; ")
}

fn evaluate(policy: &Arc<Policy>, kind: PolicyKind) -> &'static str {
    let _ = (policy.check_bucket("b"), policy.principals());
    assert!(
        policy
            .statements()
            .iter()
            .all(|statement| statement.to_json().is_object())
    );
    let is_own = kind == PolicyKind::Identity;
    let identity = Identity {
        policies: is_own.then(|| policy.clone()).into_iter().collect(),
        ..Identity::default()
    };
    let request = Request {
        requester: Requester::Identity(&identity),
        action: S3Action::GetObject.into(),
        resource: Resource::from_arn("arn:aws:s3:::b/ää/x"),
        context: &EveryKey,
    };
    let controls = Controls {
        policy: (!is_own).then_some(policy),
        ..Controls::owned_by(identity.account())
    };
    let decision = authorize(&request, &controls);
    let effect = decision.statement().map(|deciding| deciding.statement.effect());
    assert_eq!(decision.is_allowed(), effect == Some(Effect::Allow));
    decision.label()
}
