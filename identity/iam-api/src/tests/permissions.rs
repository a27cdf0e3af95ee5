//! Who may call IAM, and how its changes affect access keys.

use identity::registry::access_keys;
use identity::registry::tables::PROJECTS;
use identity::{IdentityError, KeySource, StaticKeys};

use super::*;
use crate::operations::OPERATIONS;

#[tokio::test(start_paused = true)]
async fn sec_1_every_action_needs_its_own_permission() {
    let world = World::start().await;
    let (all, trust, arn) = (policy("Allow", "*"), trusting(ACCOUNT), format!("{OWN}:policy/x"));
    let (key, caller) = (world.user("x").await, world.user("caller").await);
    let member = world.iam.directory().create_key(ACCOUNT, "").await.unwrap().access_key;
    world
        .run(&format!(
            "CreateGroup GroupName=x
         CreateRole RoleName=x AssumeRolePolicyDocument={trust}
         CreatePolicy PolicyName=x PolicyDocument={all}
         AttachUserPolicy UserName=caller PolicyArn={AWS}/AdministratorAccess"
        ))
        .await;
    for operation in OPERATIONS {
        let deny = policy("Deny", operation.action);
        world
            .run(&format!(
                "PutUserPolicy UserName=caller PolicyName=deny PolicyDocument={deny}"
            ))
            .await;
        for name in ["x", "missing"] {
            let mut line = operation.action["iam:".len()..].to_owned();
            for parameter in operation.parameters {
                let value = match *parameter {
                    "UserName" | "GroupName" | "RoleName" | "PolicyName" | "Description" => name,
                    "PolicyArn" | "PermissionsBoundary" => &arn,
                    "PolicyDocument" => &all,
                    "AssumeRolePolicyDocument" => &trust,
                    "AccessKeyId" => &key,
                    "Status" => "Inactive",
                    _ => continue,
                };
                line += &format!(" {parameter}={value}");
            }
            for (key, code) in [
                (&*caller, "AccessDenied"),
                (&member, "AccessDenied"),
                ("", "MissingAuthenticationToken"),
            ] {
                world.run_as(key, &format!("{line} -> {code}")).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_repeated_deletion_holds_when_it_finds_nothing() {
    let world = World::start().await;
    let key = world.user("u").await;
    let attachment = format!("UserName=u PolicyArn={AWS}/AmazonS3FullAccess");
    world.run(&format!("AttachUserPolicy {attachment}")).await;
    assert_eq!(world.access(&key).await, "rw");
    for (line, access) in [
        (format!("DetachUserPolicy {attachment}"), "--"),
        (format!("DeleteAccessKey UserName=u AccessKeyId={key}"), "invalid"),
    ] {
        let interrupted = tokio::time::timeout(identity::registry::COMPUTED_MAX / 2, world.run(&line));
        assert!(interrupted.await.is_err());
        world.run(&format!("{line} -> NoSuchEntity")).await;
        assert_eq!(world.access(&key).await, access);
    }
}

#[tokio::test(start_paused = true)]
async fn each_change_holds_in_another_process_when_it_returns() {
    let world = World::start().await;
    let key = world.user("u").await;
    let (read, all, deny) = (
        policy("Allow", "s3:Get*"),
        policy("Allow", "s3:*"),
        policy("Deny", "s3:Get*"),
    );
    let steps = format!(
        "-- CreateGroup GroupName=g
         -- CreatePolicy PolicyName=p PolicyDocument={read}
         -- AttachGroupPolicy GroupName=g PolicyArn={OWN}:policy/p
         r- AddUserToGroup GroupName=g UserName=u
         r- CreatePolicyVersion PolicyArn={OWN}:policy/p PolicyDocument={all}
         rw SetDefaultPolicyVersion PolicyArn={OWN}:policy/p VersionId=v2
         -w PutGroupPolicy GroupName=g PolicyName=i PolicyDocument={deny}
         -w UpdateGroup GroupName=g NewGroupName=h
         rw DeleteGroupPolicy GroupName=h PolicyName=i
         r- PutUserPermissionsBoundary UserName=u PermissionsBoundary={AWS}/AmazonS3ReadOnlyAccess
         rw DeleteUserPermissionsBoundary UserName=u
         r- CreatePolicyVersion PolicyArn={OWN}:policy/p PolicyDocument={read} SetAsDefault=true
         -- RemoveUserFromGroup GroupName=h UserName=u
         rw AttachUserPolicy UserName=u PolicyArn={AWS}/AmazonS3FullAccess
         -- DetachUserPolicy UserName=u PolicyArn={AWS}/AmazonS3FullAccess
         rw PutUserPolicy UserName=u PolicyName=i PolicyDocument={all}
         r- PutUserPolicy UserName=u PolicyName=I PolicyDocument={read}
         r- UpdateUser UserName=u NewUserName=v
         invalid UpdateAccessKey UserName=v AccessKeyId={key} Status=Inactive
         r- UpdateAccessKey UserName=v AccessKeyId={key} Status=Active
         invalid DeleteAccessKey UserName=v AccessKeyId={key}"
    );
    for (expected, line) in steps.lines().filter_map(|line| line.trim().split_once(' ')) {
        world.run(line).await;
        assert_eq!(world.access(&key).await, expected, "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn keystone_roles_are_identity_policies_and_only_managers_use_iam() {
    let world = World::start().await;
    let roles = ["manager", "member", "reader"];
    let with = |roles: &[&str]| StaticKeys::default().with_roles("k", "", ACCOUNT, roles);
    for (keys, expected, manages) in [
        (with(&roles), "rw", true),
        (with(&roles[1..]), "rw", false),
        (with(&["reader"]), "r-", false),
        (with(&["member"]), "-w", false),
        (with(&["other"]), "--", false),
        (
            StaticKeys::default().with_credential("k", "", ACCOUNT, &roles),
            "rw",
            false,
        ),
    ] {
        let principal = world
            .iam
            .of_token(&keys.lookup("k").await.unwrap().unwrap().caller)
            .await
            .unwrap();
        assert_eq!(access(principal.as_ref().unwrap()), expected);
        assert_eq!(
            world.send_as(principal.clone(), "k", "ListUsers").await.status == 200,
            manages
        );
        assert_eq!(
            world.send_as(principal, "k", "ListAccessKeys").await.error,
            Some("ValidationError")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_delegated_administrator_stays_within_paths_and_conditions() {
    let world = World::start().await;
    let (key, other) = (world.user("lead").await, world.user("other").await);
    let (read, team) = (format!("{AWS}/AmazonS3ReadOnlyAccess"), format!("{OWN}:user/team/*"));
    let when = |action: &str, key: &str, value: &str| {
        let condition = json!({ "StringEquals": { key: value } });
        json!({ "Effect": "Allow", "Action": action, "Resource": team, "Condition": condition })
    };
    let delegated = document(json!([
        when("iam:*ateUser", "iam:PermissionsBoundary", &read),
        when("iam:AttachUserPolicy", "iam:PolicyARN", &read),
        when("iam:TagUser", "aws:RequestTag/stage", "test"),
        when("iam:GetUser", "aws:ResourceTag/stage", "test"),
        { "Effect": "Allow", "Action": "iam:*AccessKey*", "Resource": "arn:aws:iam::*:user/${aws:username}" },
    ]));
    world
        .run(&format!(
            "PutUserPolicy UserName=lead PolicyName=p PolicyDocument={delegated}"
        ))
        .await;
    let (bounded, stage) = (
        format!("PermissionsBoundary={read}"),
        "Tags.member.1.Key=stage Tags.member.1.Value",
    );
    world
        .run_as(
            &key,
            &format!(
                "CreateUser UserName=a Path=/team/ -> AccessDenied
         CreateUser UserName=a {bounded} -> AccessDenied
         CreateUser UserName=a Path=/team/ {bounded} {stage}=live -> AccessDenied
         CreateUser UserName=a Path=/team/ {bounded}
         UpdateUser UserName=a NewPath=/ -> AccessDenied
         UpdateUser UserName=a {bounded} -> ValidationError
         UpdateUser UserName=a NewUserName=b
         AttachUserPolicy UserName=b PolicyArn={AWS}/AdministratorAccess -> AccessDenied
         AttachUserPolicy UserName=b PolicyArn={read}
         GetUser UserName=b -> AccessDenied
         TagUser UserName=b {stage}=test
         GetUser UserName=b
         CreateAccessKey UserName=other -> AccessDenied
         DeleteAccessKey AccessKeyId={other} -> NoSuchEntity
         CreateAccessKey
         CreateAccessKey -> LimitExceeded"
            ),
        )
        .await;
    assert_eq!(world.access(&other).await, "--");
}

#[tokio::test(start_paused = true)]
async fn sec_1_accounts_are_separate() {
    let world = World::start().await;
    let (key, root, all) = (world.user("u").await, &world.root, policy("Allow", "*"));
    world
        .run(&format!("CreatePolicy PolicyName=p PolicyDocument={all}"))
        .await;
    let other = world.account("1111").await;
    let listed = world
        .run_as(
            &other,
            &format!(
                "GetUser UserName=u -> NoSuchEntity
         CreateUser UserName=U
         CreatePolicy PolicyName=p PolicyDocument={all}
         GetPolicy PolicyArn={OWN}:policy/p -> NoSuchEntity
         AttachUserPolicy UserName=u PolicyArn={OWN}:policy/p -> NoSuchEntity
         DeleteAccessKey UserName=u AccessKeyId={key} -> NoSuchEntity
         DeleteAccessKey AccessKeyId={root} -> NoSuchEntity
         UpdateAccessKey AccessKeyId={root} Status=Inactive -> NoSuchEntity
         ListUsers"
            ),
        )
        .await;
    assert_eq!(texts(&listed, "UserName"), ["U"]);
    let imported = world
        .iam
        .directory()
        .import_key("1111", "", &key, "another-secret")
        .await;
    assert!(matches!(imported, Err(IdentityError::Taken)));
    // This is how Keystone's credentials API, ec2tokens and s3tokens find keys.
    assert!(access_keys::peek(world.iam.records(), &key).await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_user_created_again_is_not_trusted() {
    let world = World::start().await;
    let trust = trusting(&format!("{OWN}:user/u"));
    let create = format!("CreateRole RoleName=r AssumeRolePolicyDocument={trust}");
    world.run(&format!("{create} -> MalformedPolicyDocument")).await;
    let key = world.user("u").await;
    world.run(&create).await;
    let assume = format!("AssumeRole RoleArn={OWN}:role/r RoleSessionName=job");
    world.run_as(&key, &assume).await;
    world
        .run(&format!(
            "DeleteAccessKey UserName=u AccessKeyId={key}\nDeleteUser UserName=u"
        ))
        .await;
    let key = world.user("u").await;
    world.run_as(&key, &format!("{assume} -> AccessDenied")).await;
    world
        .run(&format!("UpdateAssumeRolePolicy RoleName=r PolicyDocument={trust}"))
        .await;
    world.run_as(&key, &assume).await;
}

#[tokio::test(start_paused = true)]
async fn sec_1_keys_stop_with_their_project_and_do_not_return_with_its_id() {
    let world = World::start().await;
    let (key, records) = (world.user("u").await, world.iam.records());
    assert_eq!(world.access(&key).await, "--");
    let disabled = json!({ "name": ACCOUNT, "domain_id": "default", "enabled": false });
    records.put(PROJECTS, ACCOUNT, &disabled).await.unwrap();
    records.settle().await;
    assert_eq!(
        [world.access(&key).await, world.access(&world.root).await],
        ["invalid"; 2]
    );
    records.remove(PROJECTS, ACCOUNT).await.unwrap();
    let root = world.account(ACCOUNT).await;
    assert_eq!(
        [world.access(&key).await, world.access(&world.root).await],
        ["invalid"; 2]
    );
    world.run_as(&root, "CreateUser UserName=u").await;
}

#[tokio::test(start_paused = true)]
async fn a_root_key_rotates_root_keys_without_extending_its_expiry() {
    let world = World::start().await;
    let (directory, expires_ms) = (world.iam.directory(), Some(world.iam.records().now_ms() + 3_600_000));
    let owner = Owner {
        is_root: true,
        expires_ms,
        ..Owner::default()
    };
    let expiring = directory.create_key_of(ACCOUNT, "", owner).await.unwrap().access_key;
    let created = world.send(&expiring, "CreateAccessKey").await;
    let key = texts(&created.body, "AccessKeyId")[0];
    assert_eq!(created.details, [("access_key", key.to_owned())]);
    assert_eq!(
        access_keys::get(world.iam.records(), key)
            .await
            .unwrap()
            .unwrap()
            .expires_ms,
        expires_ms
    );
    assert_eq!(
        texts(&world.run_as(key, "GetUser").await, "Arn"),
        [format!("{OWN}:root")]
    );
    for (status, expected) in [("Inactive", "invalid"), ("Active", "rw")] {
        world
            .run(&format!("UpdateAccessKey AccessKeyId={key} Status={status}"))
            .await;
        assert_eq!(world.access(key).await, expected);
    }
    let session = world.run("GetSessionToken").await;
    let [id, token] = ["AccessKeyId", "SessionToken"].map(|element| texts(&session, element)[0]);
    let principal = world.iam.session(id, token).await.unwrap().principal.clone();
    assert_eq!(world.send_as(Some(principal), id, "ListUsers").await.status, 403);
}

#[test]
fn the_parser_of_policies_knows_every_action() {
    let operations = crate::operations::OPERATIONS.iter().map(|operation| &operation.action);
    for action in operations.chain(crate::federation::providers::ACTIONS) {
        assert!(access_policy::is_served(action), "{action}");
    }
}
