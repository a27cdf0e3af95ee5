use std::time::Duration;

use super::issuer::{Issuer, ok};
use super::*;
use crate::IssuerOptions;
use crate::federation::provider_name;

const INVALID: Option<&str> = Some("InvalidIdentityToken");
const UNREACHABLE: Option<&str> = Some("IDPCommunicationError");

async fn error(sts: &Sts, token: &str) -> Option<&'static str> {
    sts.issuers
        .verify(token, 0)
        .await
        .err()
        .map(|error| crate::query::Error::from(error).code)
}

/// Time runs otherwise, because a paused clock would skip to the timeout while a socket is awaited.
async fn skip(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn sec_1_a_web_token_needs_the_right_issuer_signature_audience_time_and_subject() {
    let (issuer, unlisted) = (Issuer::start().await, Issuer::start().await);
    let world = World::new(issuer.sts(None)).await;
    for url in [&issuer.url, &unlisted.url] {
        world
            .admin(&format!(
                "CreateOpenIDConnectProvider&Url={url}&ClientIDList.member.1=halo"
            ))
            .await;
    }
    let name = provider_name(&issuer.url);
    let provider = format!("arn:aws:iam::{OWN}:oidc-provider/{name}");
    let condition = json!({"StringEquals": {format!("{name}:sub"): "pod", format!("{name}:aud"): "halo"}});
    world
        .create_role(json!({"Action": "sts:*", "Principal": {"Federated": provider}, "Condition": condition}))
        .await;
    let assume = async |token: &str| {
        let text = format!("AssumeRoleWithWebIdentity&RoleArn={ROLE}&RoleSessionName=run&WebIdentityToken={token}");
        world.call(&Caller::default(), &text).await
    };
    for (token, expected) in [
        (issuer.token(json!({})), None),
        (issuer.token(json!({"aud": ["other", "halo"]})), None),
        (issuer.token(json!({"aud": "other", "azp": "halo"})), None),
        (issuer.token(json!({"aud": "other"})), INVALID),
        (issuer.token(json!({"azp": "other"})), INVALID),
        (issuer.token(json!({"sub": "other"})), Some("AccessDenied")),
        (
            issuer.token(json!({"exp": 1_700_000_000})),
            Some("ExpiredTokenException"),
        ),
        (issuer.token(json!({"exp": null})), INVALID),
        (issuer.token(json!({"nbf": 1_700_000_061})), INVALID),
        (issuer.token(json!({"https://aws.amazon.com/tags": 1})), INVALID),
        (issuer.token_with(json!({"alg": "none"}), json!({})), INVALID),
        (issuer.token_with(json!({"alg": "HS256"}), json!({})), INVALID),
        (
            issuer.token_with(json!({"alg": "ES256", "crit": ["b64"]}), json!({})),
            INVALID,
        ),
        (unlisted.token(json!({"iss": issuer.url})), INVALID),
        (unlisted.token(json!({})), INVALID),
        ("..".to_owned(), INVALID),
    ] {
        assert_eq!(assume(&token).await.error, expected, "{token}");
    }
    assert_eq!(unlisted.served.lock().requests, 0);

    let tagged = issuer.token(json!({"https://aws.amazon.com/tags": {"principal_tags": {"team": ["db"]}}}));
    let session = world.session(&assume(&tagged).await).await.unwrap();
    assert_eq!(session.principal.unwrap().identity.tags, [("team".into(), "db".into())]);
    world
        .admin(&format!(
            "RemoveClientIDFromOpenIDConnectProvider&OpenIDConnectProviderArn={provider}&ClientID=halo"
        ))
        .await;
    assert_eq!(assume(&tagged).await.error, INVALID);
}

#[tokio::test]
async fn keys_are_fetched_once_follow_a_rotation_and_outlast_a_short_outage() {
    let mut issuer = Issuer::start().await;
    let (sts, first) = (issuer.sts(None), issuer.token(json!({})));
    assert_eq!(tokio::join!(error(&sts, &first), error(&sts, &first)), (None, None));
    assert_eq!((error(&sts, &first).await, issuer.served.lock().requests), (None, 2));

    issuer.rotate();
    let second = issuer.token(json!({}));
    assert_eq!(error(&sts, &second).await, None);
    issuer.rotate();
    skip(300).await;
    assert_eq!(error(&sts, &second).await, INVALID);

    issuer.served.lock().keys.clear();
    for (seconds, expected) in [(300, None), (3300, UNREACHABLE)] {
        skip(seconds).await;
        assert_eq!(error(&sts, &issuer.token(json!({}))).await, expected);
    }
}

#[tokio::test]
async fn sec_1_an_issuer_cannot_send_halo_to_another_server() {
    let (issuer, other) = (Issuer::start().await, Issuer::start().await);
    other.served.lock().keys.clone_from(&issuer.served.lock().keys);
    let token = issuer.token(json!({}));
    for discovery in [
        format!("HTTP/1.1 302 Found\r\nLocation: {}\r\n\r\n", other.url),
        ok(&json!({"issuer": issuer.url, "jwks_uri": other.url})),
        ok(&json!({"issuer": other.url, "jwks_uri": issuer.url})),
        ok(&json!({"issuer": issuer.url, "jwks_uri": issuer.url, "padding": " ".repeat(256 << 10)})),
    ] {
        issuer.served.lock().discovery = discovery;
        assert_eq!(error(&issuer.sts(None), &token).await, UNREACHABLE);
    }
    assert_eq!(other.served.lock().requests, 0);
    assert_eq!(error(&issuer.sts(Some(other.url)), &token).await, None);
}

#[tokio::test(start_paused = true)]
async fn an_issuer_that_hangs_times_out_and_holds_few_requests() {
    let (issuer, silent) = (
        Issuer::start().await,
        std::net::TcpListener::bind("127.0.0.1:0").unwrap(),
    );
    let sts = issuer.sts(Some(format!("http://{}", silent.local_addr().unwrap())));
    let token = issuer.token(json!({}));
    let mut waiting: Vec<_> = (0..100).map(|_| Box::pin(error(&sts, &token))).collect();
    waiting.retain_mut(|request| futures::FutureExt::now_or_never(request).is_none());
    assert_eq!(futures::future::join_all(waiting).await, [UNREACHABLE; 64]);
}

#[test]
fn unsafe_issuer_urls_are_refused() {
    for url in [
        "http://issuer.invalid",
        "https://a:b@issuer.invalid",
        "https://issuer.invalid?a",
        "issuer.invalid",
    ] {
        assert!(
            Sts::new(&[IssuerOptions {
                url: url.into(),
                ..IssuerOptions::default()
            }])
            .is_err(),
            "{url}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn providers_are_validated_and_need_permission() {
    let world = World::new(Sts::default()).await;
    let create = "CreateOpenIDConnectProvider&Url=https://issuer.invalid/a";
    let created = world.admin(create).await;
    let arn = format!(
        "OpenIDConnectProviderArn={}",
        element(&created, "OpenIDConnectProviderArn")
    );
    let clients: String = (1..=101).map(|n| format!("&ClientIDList.member.{n}={n}")).collect();
    for (more, code) in [
        ("", "EntityAlreadyExists"),
        ("*", "InvalidInput"),
        ("&ThumbprintList.member.1=a", "ValidationError"),
        (&clients, "LimitExceeded"),
    ] {
        assert_eq!(
            world.call(&world.root, &format!("{create}{more}")).await.error,
            Some(code)
        );
    }
    let (member, get) = (world.key(OWN).await, format!("GetOpenIDConnectProvider&{arn}"));
    let add = format!("AddClientIDToOpenIDConnectProvider&{arn}&ClientID=a");
    let delete = format!("DeleteOpenIDConnectProvider&{arn}");
    for text in [create, "ListOpenIDConnectProviders", &get, &add, &delete] {
        assert_eq!(world.call(&member, text).await.error, Some("AccessDenied"));
    }
    world.admin(&add).await;
    world.admin(&add).await;
    let shown = world.admin(&get).await;
    assert_eq!(
        ["Url", "ClientIDList"].map(|name| element(&shown, name)),
        ["issuer.invalid/a", "<member>a</member>"]
    );
    world.admin(&delete).await;
    assert_eq!(world.call(&world.root, &get).await.error, Some("NoSuchEntity"));
}
