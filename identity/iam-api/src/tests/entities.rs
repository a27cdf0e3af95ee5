//! Names, listings, limits and bad input.

use futures::future::join_all;

use super::*;

#[tokio::test(start_paused = true)]
async fn bad_input_gets_the_error_codes_of_aws() {
    let world = World::start().await;
    let (all, trust, unknown) = (policy("Allow", "*"), trusting(ACCOUNT), trusting("999999999999"));
    let large = document(json!(vec![
        json!({ "Effect": "Allow", "Action": "*", "Resource": "*" });
        30
    ]));
    let (long, tag) = ("x".repeat(65), "Tags.member.1.Value= Tags.member.1.Key");
    world
        .run(&format!(
            "Version=2010-05-08 -> MissingAction
         CreateLoginProfile UserName=u -> InvalidAction
         GetInstanceProfile InstanceProfileName=r -> NoSuchEntity
         CreateInstanceProfile InstanceProfileName=r -> InvalidAction
         ListUsers Version=2011-06-15 -> InvalidAction
         ListUsers Action=CreateUser -> ValidationError
         ListUsers MaxItems=0 -> ValidationError
         ListUsers PathPrefix=a -> ValidationError
         CreateUser -> ValidationError
         CreateUser UserName=a/b -> ValidationError
         CreateUser UserName={long} -> ValidationError
         CreateUser UserName=u Path=/a -> ValidationError
         CreateUser UserName=u PermissionBoundary=x -> ValidationError
         CreateUser UserName=u PermissionsBoundary={OWN}:policy/none -> NoSuchEntity
         CreateUser UserName=u Tags=x -> ValidationError
         CreateUser UserName=u Tags.member.1.Key=a -> ValidationError
         CreateUser UserName=u Tags.member.2.Key=a Tags.member.2.Value=b -> ValidationError
         CreateUser UserName=u {tag}=<a> -> ValidationError
         CreateUser UserName=u {tag}=AWS:a -> InvalidInput
         CreateUser UserName=u {tag}=a Tags.member.2.Key=A Tags.member.2.Value= -> InvalidInput
         CreateUser UserName=u Tags=
         CreateUser UserName=U -> EntityAlreadyExists
         PutUserPolicy UserName=u PolicyName=p PolicyDocument=[ -> MalformedPolicyDocument
         PutUserPolicy UserName=u PolicyName=p PolicyDocument={trust} -> MalformedPolicyDocument
         PutUserPolicy UserName=u PolicyName=p PolicyDocument={large}
         PutUserPolicy UserName=u PolicyName=q PolicyDocument={large} -> LimitExceeded
         AttachUserPolicy UserName=u PolicyArn=p -> InvalidInput
         AttachUserPolicy UserName=u PolicyArn={AWS}/administratoraccess -> NoSuchEntity
         DeletePolicy PolicyArn={AWS}/AdministratorAccess -> AccessDenied
         UpdateAccessKey UserName=u AccessKeyId=k Status=inactive -> ValidationError
         CreateRole RoleName=r AssumeRolePolicyDocument={all} -> MalformedPolicyDocument
         CreateRole RoleName=r AssumeRolePolicyDocument={unknown} -> MalformedPolicyDocument
         CreateRole RoleName=r AssumeRolePolicyDocument={trust} MaxSessionDuration=60 -> ValidationError"
        ))
        .await;
    assert_eq!(
        texts(&world.run("CreateGroup GroupName=g Path=/<&>/").await, "Path"),
        ["/&lt;&amp;&gt;/"]
    );
    assert!(
        world
            .send(&world.root, "ListUsers <\0>=1")
            .await
            .body
            .contains("&lt;\u{fffd}&gt;")
    );
}

#[tokio::test(start_paused = true)]
async fn what_is_in_use_cannot_be_deleted() {
    let world = World::start().await;
    let (key, all, arn) = (world.user("u").await, policy("Allow", "*"), format!("{OWN}:policy/p"));
    world
        .run(&format!(
            "DeleteUser UserName=u -> DeleteConflict
         DeleteAccessKey UserName=u AccessKeyId={key}
         CreateGroup GroupName=g
         AddUserToGroup GroupName=g UserName=u
         DeleteUser UserName=u -> DeleteConflict
         DeleteGroup GroupName=g -> DeleteConflict
         RemoveUserFromGroup GroupName=g UserName=u
         CreatePolicy PolicyName=p PolicyDocument={all}
         AttachGroupPolicy GroupName=g PolicyArn={arn}
         DeleteGroup GroupName=g -> DeleteConflict
         DeletePolicy PolicyArn={arn} -> DeleteConflict
         DetachGroupPolicy GroupName=g PolicyArn={arn}
         DeleteGroup GroupName=g
         PutUserPermissionsBoundary UserName=u PermissionsBoundary={arn}
         DeletePolicy PolicyArn={arn} -> DeleteConflict
         DeleteUser UserName=u
         CreatePolicyVersion PolicyArn={arn} PolicyDocument={all}
         DeletePolicy PolicyArn={arn} -> DeleteConflict
         DeletePolicyVersion PolicyArn={arn} VersionId=v1 -> DeleteConflict
         DeletePolicyVersion PolicyArn={arn} VersionId=v2
         DeletePolicy PolicyArn={arn}"
        ))
        .await;
    for table in ["iam-entities", "iam-access-keys"] {
        assert_eq!(world.iam.records().usage(table, "").await.unwrap(), (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_listing_continues_after_its_entries_are_deleted() {
    let world = World::start().await;
    for name in ["D", "c", "B", "a"] {
        world.run(&format!("CreateUser UserName={name} Path=/x/")).await;
    }
    let first = world
        .run("CreateUser UserName=aa\nListUsers PathPrefix=/x MaxItems=2")
        .await;
    assert_eq!(texts(&first, "UserName"), ["a", "B"]);
    let marker = texts(&first, "Marker")[0];
    let rest = world
        .run(&format!("DeleteUser UserName=b\nListUsers MaxItems=2 Marker={marker}"))
        .await;
    assert_eq!(
        (texts(&rest, "UserName"), texts(&rest, "IsTruncated")),
        (vec!["c", "D"], vec!["false"])
    );
}

#[tokio::test(start_paused = true)]
async fn concurrent_changes_are_neither_lost_nor_above_a_limit() {
    let world = World::start().await;
    let successes = async |line: &str| {
        let lines: Vec<_> = (0..12).map(|number| line.replace('#', &number.to_string())).collect();
        let responses = join_all(lines.iter().map(|line| world.send(&world.root, line))).await;
        responses.iter().filter(|response| response.status == 200).count()
    };
    assert_eq!(successes("CreateUser UserName=u").await, 1);
    assert_eq!(successes("CreateAccessKey UserName=u").await, 2);
    assert_eq!(successes("CreateGroup GroupName=g#").await, 12);
    assert_eq!(successes("AddUserToGroup GroupName=g# UserName=u").await, 10);
    assert_eq!(
        texts(&world.run("ListGroupsForUser UserName=u").await, "GroupName").len(),
        10
    );
    assert_eq!(successes("UpdateUser UserName=u NewUserName=v#").await, 1);
    assert_eq!(successes("CreateUser UserName=v#").await, 11);
}

#[tokio::test]
async fn errors_have_the_namespace_of_their_service() {
    let world = World::start().await;
    for (action, namespace) in [
        ("CreateUser", "https://iam.amazonaws.com/doc/2010-05-08/"),
        ("AssumeRole", "https://sts.amazonaws.com/doc/2011-06-15/"),
    ] {
        let body = world.run(&format!("{action} -> ValidationError")).await;
        assert!(body.starts_with(&format!("<ErrorResponse xmlns=\"{namespace}\">")));
    }
}
