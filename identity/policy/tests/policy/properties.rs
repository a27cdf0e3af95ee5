//! Properties that hold for every policy.

use std::sync::Arc;

use access_policy::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::callers::*;

const PLACES: &[&str] = &[
    "identity",
    "identity",
    "session",
    "boundary",
    r#""Principal":"*""#,
    r#""Principal":{"AWS":["@A","@B"]}"#,
    r#""Principal":{"AWS":"arn:aws:iam::@A:role/job"}"#,
    r#""Principal":{"AWS":["arn:aws:iam::@A:user/app","arn:aws:sts::@A:assumed-role/job/s"]}"#,
];
const ACTIONS: &[&str] = &[
    r#""Action":"*""#,
    r#""Action":"s3:Get*""#,
    r#""NotAction":"s3:GetObject""#,
];
const RESOURCES: &[&str] = &[
    r#""Resource":"*""#,
    r#""Resource":"arn:aws:s3:::b/${aws:username}""#,
    r#""NotResource":"arn:aws:s3:::b/a*""#,
];
const CONDITIONS: &[&str] = &[
    "",
    "",
    r#""Null":{"aws:username":true}"#,
    r#""StringEquals":{"aws:PrincipalAccount":"@B"}"#,
];

/// A statement's policy or its principal in the bucket policy, and its other elements.
type Placed = (&'static str, String);

fn statement(effects: &'static [&'static str]) -> impl Strategy<Value = Placed> {
    [PLACES, effects, ACTIONS, RESOURCES, CONDITIONS].map(select).prop_map(
        |[place, effect, action, resource, condition]| {
            (
                place,
                format!(r#""Effect":"{effect}",{action},{resource},"Condition":{{{condition}}}"#),
            )
        },
    )
}

fn statements() -> impl Strategy<Value = Vec<Placed>> {
    vec(statement(&["Allow", "Allow", "Allow", "Allow", "Deny"]), 0..8)
}

/// The decisions for a fixed list of requests.
fn decisions(statements: &[Placed], block: PublicAccessBlock) -> Vec<&'static str> {
    let policy = |wanted, kind| {
        let chosen = statements.iter().filter(|(place, _)| place.contains::<&str>(wanted));
        let texts = chosen.map(|(place, rest)| match kind {
            PolicyKind::Bucket => format!("{{{place},{rest}}}"),
            _ => format!("{{{rest}}}"),
        });
        let text = texts.collect::<Vec<_>>().join(",");
        (!text.is_empty()).then(|| Arc::new(bound(&text, kind)))
    };
    let bucket = policy("Principal", PolicyKind::Bucket);
    let [own, session, boundary] = ["identity", "session", "boundary"].map(|place| policy(place, PolicyKind::Identity));
    let controls = Controls {
        policy: bucket.as_deref(),
        block,
        ..Controls::owned_by(owner())
    };
    let mut labels = Vec::new();
    for caller in [
        "anonymous",
        "A:root",
        "A:user/app",
        "A:role/job/s",
        "B:root",
        "B:user/app",
    ] {
        let identity = identity(caller).map(|identity| Identity {
            policies: own.iter().cloned().collect(),
            session_policies: session.clone().map(|policy| vec![policy]),
            boundary: boundary.clone(),
            ..identity
        });
        for action in [S3Action::GetObject, S3Action::PutObject] {
            for key in ["app", "k"] {
                let request = Request {
                    requester: identity.as_ref().map_or(Requester::Anonymous, Requester::Identity),
                    action: action.into(),
                    resource: Resource::Object { bucket: "b", key },
                    context: &(),
                };
                labels.push(authorize(&request, &controls).label());
            }
        }
    }
    labels
}

fn block() -> impl Strategy<Value = PublicAccessBlock> {
    select(vec![PublicAccessBlock::default(), PublicAccessBlock::ALL])
}

fn matches_by_definition(pattern: &[char], text: &[char]) -> bool {
    match (pattern, text) {
        (['*', rest @ ..], _) => (0..=text.len()).any(|skipped| matches_by_definition(rest, &text[skipped..])),
        ([wanted, rest @ ..], [found, after @ ..]) => {
            (*wanted == '?' || wanted == found) && matches_by_definition(rest, after)
        }
        _ => pattern.is_empty() && text.is_empty(),
    }
}

proptest! {
    #[test]
    fn one_more_deny_never_allows(mut all in statements(), deny in statement(&["Deny"]), block in block()) {
        let before = decisions(&all, block);
        all.push(deny);
        for (before, after) in before.into_iter().zip(decisions(&all, block)) {
            prop_assert!(before == "allow" || after != "allow");
        }
    }

    #[test]
    fn the_order_of_statements_never_matters(
        (all, shuffled) in statements().prop_flat_map(|all| (Just(all.clone()), Just(all).prop_shuffle())),
        block in block(),
    ) {
        prop_assert_eq!(decisions(&all, block), decisions(&shuffled, block));
    }

    #[test]
    fn wildcards_match_as_defined(pattern in "[aä*?]{0,7}", keys in vec("[aä]{0,8}", 20)) {
        let resource = format!(r#""Resource":"arn:aws:s3:::b/{pattern}""#);
        let policy = bound(&open_if("").replace(r#""Resource":"*""#, &resource), PolicyKind::Bucket);
        for key in keys {
            let [wanted, found] = [&pattern, &key].map(|text| text.chars().collect::<Vec<_>>());
            prop_assert_eq!(reads(&policy, &key, &()), matches_by_definition(&wanted, &found), "{}", key);
        }
    }
}
