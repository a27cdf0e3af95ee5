use super::*;

fn allowing(action: &str) -> Value {
    json!({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": action, "Resource": "*"}})
}

fn trusting_both() -> Value {
    json!({"Action": "sts:*", "Principal": {"AWS": [OWN, OTHER, plain_key(OWN), plain_key(OTHER)]}})
}

fn plain_key(account: &str) -> String {
    format!("arn:aws:sts::{account}:federated-user/{account}")
}

impl World {
    async fn with_role(trust: Value) -> (Self, Caller) {
        let world = Self::new(Sts::default()).await;
        world.create_role(trust).await;
        let caller = world.key(OTHER).await;
        (world, caller)
    }

    async fn grant(&self, action: &str) {
        self.admin(&format!(
            "PutRolePolicy&RoleName=job&PolicyName=p&PolicyDocument={}",
            allowing(action)
        ))
        .await;
    }

    async fn assume(&self, caller: &Caller, more: &str) -> Response {
        self.call(caller, &format!("AssumeRole&RoleArn={ROLE}&RoleSessionName=run&{more}"))
            .await
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_follows_its_role_until_it_expires_or_the_role_is_deleted() {
    let (world, caller) = World::with_role(trusting_both()).await;
    let (short, long) = (
        world.assume(&caller, "DurationSeconds=900").await,
        world.assume(&caller, "").await,
    );
    let session = world.session(&long).await.unwrap();
    let identity = world.call(&session, "GetCallerIdentity").await;
    assert_eq!(element(&identity, "Arn"), element(&long, "Arn"));
    assert_eq!(element(&identity, "UserId"), element(&long, "AssumedRoleId"));
    assert!(!session.may("iam:GetRole"));
    world.grant("iam:GetRole").await;
    assert!(world.session(&long).await.unwrap().may("iam:GetRole"));

    world.cluster.clock.advance_ms(899_999);
    assert!(world.session(&short).await.is_ok());
    world.cluster.clock.advance_ms(1);
    assert!(matches!(world.session(&short).await, Err(SessionError::Expired)));

    world.admin("DeleteRolePolicy&RoleName=job&PolicyName=p").await;
    world.admin("DeleteRole&RoleName=job").await;
    assert!(matches!(world.session(&long).await, Err(SessionError::Revoked)));
    world.create_role(trusting_both()).await;
    assert!(matches!(world.session(&long).await, Err(SessionError::Revoked)));
}

#[tokio::test(start_paused = true)]
async fn session_policies_only_narrow_the_role() {
    let (world, caller) = World::with_role(trusting_both()).await;
    world.grant("iam:Get*").await;
    let policy = allowing("iam:*Role");
    let create = format!("CreatePolicy&PolicyName=p&PolicyDocument={policy}");
    let created = world.admin(&create).await;
    let arn = element(&created, "Arn");
    let inline = world.assume(&caller, &format!("Policy={policy}")).await;
    let managed = world.assume(&caller, &format!("PolicyArns.member.1.arn={arn}")).await;
    for issued in [&inline, &managed] {
        let session = world.session(issued).await.unwrap();
        assert!(session.may("iam:GetRole") && !session.may("iam:GetUser") && !session.may("iam:DeleteRole"));
    }
    world.admin(&format!("DeletePolicy&PolicyArn={arn}")).await;
    world.admin(&create).await;
    assert!(matches!(world.session(&managed).await, Err(SessionError::Revoked)));
}

#[tokio::test(start_paused = true)]
async fn sec_1_only_trusted_callers_assume_a_role_or_learn_that_it_exists() {
    let condition = json!({"StringEquals": {"sts:ExternalId": "id", "sts:RoleSessionName": "run"}});
    let trust = json!({"Action": "sts:AssumeRole", "Principal": {"AWS": plain_key(OTHER)}, "Condition": condition});
    let (world, caller) = World::with_role(trust).await;
    assert_eq!(world.assume(&caller, "ExternalId=id").await.error, None);
    let console = Caller {
        access_key: None,
        ..world.key(OTHER).await
    };
    for (caller, more) in [
        (&caller, "ExternalId=other"),
        (&caller, "ExternalId=id&Tags.member.1.Key=a&Tags.member.1.Value=b"),
        (&caller, "ExternalId=id&SourceIdentity=someone"),
        (&world.key(OWN).await, "ExternalId=id"),
        (&console, "ExternalId=id"),
    ] {
        assert_eq!(world.assume(caller, more).await.error, Some("AccessDenied"), "{more}");
    }
    let forbidden = world.assume(&caller, "DurationSeconds=9000").await;
    world.admin("DeleteRole&RoleName=job").await;
    assert_eq!(world.assume(&caller, "DurationSeconds=9000").await.body, forbidden.body);
}

#[tokio::test(start_paused = true)]
async fn bad_parameters_are_refused() {
    let (world, caller) = World::with_role(trusting_both()).await;
    let tags: String = (1..20)
        .map(|n| format!("&Tags.member.{n}.Key={n}&Tags.member.{n}.Value={n:256}"))
        .collect();
    for (more, code) in [
        ("DurationSeconds=899", "ValidationError"),
        ("DurationSeconds=7201", "ValidationError"),
        ("TokenCode=123456", "ValidationError"),
        ("ExternalId=a b", "ValidationError"),
        ("TransitiveTagKeys.member.1=a", "ValidationError"),
        ("PolicyArns.member.2.arn=a", "ValidationError"),
        (&format!("Policy={:2049}", "{}"), "ValidationError"),
        ("Policy=", "MalformedPolicyDocument"),
        (
            "PolicyArns.member.1.arn=arn:aws:iam::aws:policy/Missing",
            "MalformedPolicyDocument",
        ),
        (&tags, "PackedPolicyTooLarge"),
    ] {
        assert_eq!(world.assume(&caller, more).await.error, Some(code), "{more}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_chain_of_roles_keeps_transitive_tags_and_the_source_identity() {
    let (world, caller) = World::with_role(trusting_both()).await;
    world.grant("sts:*").await;
    let mut session = caller;
    let attributes = "Tags.member.1.Key=a&Tags.member.1.Value=1&Tags.member.2.Key=b&Tags.member.2.Value=2\
                      &TransitiveTagKeys.member.1=A&SourceIdentity=first";
    for more in ["", attributes, ""] {
        session = world.session(&world.assume(&session, more).await).await.unwrap();
    }
    assert_eq!(
        session.principal.as_ref().unwrap().identity.tags,
        [("a".into(), "1".into())]
    );
    for (more, code) in [
        ("SourceIdentity=second", "AccessDenied"),
        ("Tags.member.1.Key=A&Tags.member.1.Value=2", "ValidationError"),
        ("DurationSeconds=3601", "ValidationError"),
    ] {
        assert_eq!(world.assume(&session, more).await.error, Some(code), "{more}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_of_a_key_cannot_renew_itself_and_ends_with_the_secret() {
    let world = World::new(Sts::default()).await;
    let issued = world.call(&world.key(OWN).await, "GetSessionToken").await;
    let session = world.session(&issued).await.unwrap();
    assert!(session.may("sts:AssumeRole"));
    assert_eq!(
        world.call(&session, "GetSessionToken").await.error,
        Some("AccessDenied")
    );
    assert_eq!(
        world.call(&session, "ListUsers").await.error,
        Some("InvalidClientTokenId")
    );
    let directory = world.iam.directory();
    directory.revoke_key(OWN).await.unwrap();
    assert!(matches!(world.session(&issued).await, Err(SessionError::Revoked)));
    directory.import_key(OWN, "", OWN, "second-secret").await.unwrap();
    assert!(matches!(world.session(&issued).await, Err(SessionError::Revoked)));
}

#[tokio::test(start_paused = true)]
async fn sec_1_another_spelling_of_a_tag_key_evades_no_condition() {
    let mut trust = trusting_both();
    trust["Condition"] = json!({"StringNotEquals": {"aws:RequestTag/rank": "admin", "aws:RequestTag/équipe": "admin"}});
    let (world, caller) = World::with_role(trust).await;
    let denied = Some("AccessDenied");
    // The Kelvin sign's lower case is k.
    for (key, expected) in [("other", None), ("ran\u{212a}", denied), ("Équipe", denied)] {
        let tag = format!("Tags.member.1.Key={key}&Tags.member.1.Value=admin");
        assert_eq!(world.assume(&caller, &tag).await.error, expected, "{key}");
    }
    let both = "Tags.member.1.Key=é&Tags.member.1.Value=1&Tags.member.2.Key=É&Tags.member.2.Value=2";
    assert_eq!(world.assume(&caller, both).await.error, Some("InvalidInput"));
}

#[tokio::test(start_paused = true)]
async fn long_tag_keys_are_refused_before_policies_read_them() {
    let (world, caller) = World::with_role(trusting_both()).await;
    let untag = format!("UntagRole&RoleName=job&TagKeys.member.1={}", "a".repeat(129));
    assert_eq!(world.call(&caller, &untag).await.error, Some("ValidationError"));
}

#[tokio::test(start_paused = true)]
async fn a_policy_cannot_name_a_member_that_the_account_lacks() {
    let (world, _) = World::with_role(trusting_both()).await;
    let malformed = Some("MalformedPolicyDocument");
    for (id, expected) in [(OTHER, None), (OWN, malformed), ("nobody", malformed)] {
        let arn = format!("arn:aws:sts::{OTHER}:federated-user/{id}");
        let trust = json!({"Statement": {"Effect": "Deny", "Action": "sts:*", "Principal": {"AWS": arn}}});
        let update = format!("UpdateAssumeRolePolicy&RoleName=job&PolicyDocument={trust}");
        assert_eq!(world.call(&world.root, &update).await.error, expected, "{id}");
    }
}

#[tokio::test(start_paused = true)]
async fn mem_1_cached_sessions_count_with_their_policies() {
    let (world, caller) = World::with_role(trusting_both()).await;
    let policy = allowing("s3:*").to_string();
    for name in 0..5 {
        world
            .admin(&format!(
                "PutRolePolicy&RoleName=job&PolicyName={name}&PolicyDocument={policy:20000}"
            ))
            .await;
    }
    let mut cached = Vec::new();
    for _ in 0..100 {
        let session = world.session(&world.assume(&caller, "").await).await.unwrap();
        cached.push(Arc::downgrade(&session.principal.unwrap()));
    }
    cached.retain(|principal| principal.strong_count() > 0);
    assert!((1..50).contains(&cached.len()), "{}", cached.len());
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_recreated_key_of_a_project_has_another_holder() {
    let world = World::new(Sts::default()).await;
    let holder = async || world.key(OWN).await.principal.unwrap().holder();
    let first = holder().await;
    world.cluster.clock.advance_ms(1);
    assert_eq!(holder().await, first);
    let directory = world.iam.directory();
    directory.revoke_key(OWN).await.unwrap();
    directory.import_key(OWN, "", OWN, "second-secret").await.unwrap();
    assert_ne!(holder().await, first);
}
