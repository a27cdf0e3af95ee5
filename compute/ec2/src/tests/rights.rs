use super::*;
use crate::actions::ACTIONS;

const PORT_22: &str = "IpPermissions.1.IpProtocol=tcp IpPermissions.1.FromPort=22 IpPermissions.1.ToPort=22 IpPermissions.1.IpRanges.1.CidrIp=0.0.0.0/0";

/// Valid parameters for an action.
fn parameters(action: &str) -> String {
    let text = match action {
        "DescribeRegions"
        | "DescribeAccountAttributes"
        | "DescribeAvailabilityZones"
        | "DescribeInstanceTypes"
        | "DescribeTags"
        | "AllocateAddress" => "",
        "DescribeImages" => "ImageId.1=$ami",
        "CreateTags" | "DeleteTags" => "ResourceId.1=$vm ResourceId.2=$vol Tag.1.Key=Name",
        "DescribeKeyPairs" => "KeyPairId.1=$key",
        "CreateKeyPair" => "KeyName=new",
        "ImportKeyPair" => "KeyName=new PublicKeyMaterial=YQ==",
        "DeleteKeyPair" => "KeyPairId=$key",
        "RunInstances" => "ImageId=$ami InstanceType=m1.tiny MinCount=1 MaxCount=1",
        "GetConsoleOutput" => "InstanceId=$vm",
        "DescribeInstanceAttribute" => "InstanceId=$vm Attribute=instanceType",
        "ModifyInstanceAttribute" => "InstanceId=$vm DisableApiTermination.Value=true",
        "DescribeVpcs" => "VpcId.1=$vpc",
        "DescribeVpcAttribute" => "VpcId=$vpc Attribute=enableDnsSupport",
        "DescribeSubnets" => "SubnetId.1=$subnet",
        "DescribeNetworkInterfaces" => "NetworkInterfaceId.1=$eni",
        "ModifyNetworkInterfaceAttribute" => "NetworkInterfaceId=$eni SecurityGroupId.1=$sg",
        "DescribeSecurityGroups" => "GroupId.1=$sg",
        "CreateSecurityGroup" => "GroupName=new GroupDescription=new VpcId=$vpc",
        "DeleteSecurityGroup" => "GroupId=$sg",
        "DescribeSecurityGroupRules" => "SecurityGroupRuleId.1=$rule",
        "ModifySecurityGroupRules" => {
            "GroupId=$sg SecurityGroupRule.1.SecurityGroupRuleId=$rule SecurityGroupRule.1.SecurityGroupRule.IpProtocol=-1 \
             SecurityGroupRule.1.SecurityGroupRule.CidrIpv4=0.0.0.0/0"
        }
        "DescribeAddresses" | "DescribeAddressesAttribute" => "AllocationId.1=$ip",
        "AssociateAddress" => "AllocationId=$ip NetworkInterfaceId=$eni",
        "DisassociateAddress" | "ReleaseAddress" => "AllocationId=$ip",
        "DescribeVolumes" | "DescribeVolumeStatus" | "DescribeVolumesModifications" => "VolumeId.1=$vol",
        "CreateVolume" => "SnapshotId=$snap AvailabilityZone=nova",
        "DeleteVolume" | "CreateSnapshot" | "DetachVolume" => "VolumeId=$vol",
        "AttachVolume" => "VolumeId=$vol InstanceId=$vm Device=/dev/sdf",
        "ModifyVolume" => "VolumeId=$vol Size=3",
        "DescribeSnapshots" => "SnapshotId.1=$snap",
        "DeleteSnapshot" => "SnapshotId=$snap",
        _ if action.ends_with("gress") => return format!("GroupId=$sg {PORT_22}"),
        _ if action.ends_with("Instances") || action == "DescribeInstanceStatus" => "InstanceId.1=$vm",
        _ => panic!("add parameters for {action}"),
    };
    text.to_owned()
}

pub(super) async fn with_everything() -> World {
    let world = World::new().await.with_server().await;
    let script = format!(
        "CreateKeyPair KeyName=k -> $key=keyPairId
         CreateSecurityGroup GroupName=g GroupDescription=g -> $sg=groupId
         AuthorizeSecurityGroupIngress GroupId=$sg {PORT_22} -> $rule=securityGroupRuleId
         AllocateAddress -> $ip=allocationId
         CreateVolume Size=1 AvailabilityZone=nova -> $vol=volumeId
         ModifyVolume VolumeId=$vol Size=2
         CreateSnapshot VolumeId=$vol -> $snap=snapshotId"
    );
    world.run(&script).await;
    world
}

async fn everything(world: &World) -> Vec<String> {
    let mut lists = Vec::new();
    for action in ACTIONS.iter().map(|action| action.short_name()) {
        if action.starts_with("Describe") && !action.ends_with("Attribute") {
            lists.push(world.send(&root("p"), action).await.body);
        }
    }
    lists
}

#[tokio::test(start_paused = true)]
async fn every_action_checks_rights_parameters_and_dry_run_before_it_changes_anything() {
    let world = with_everything().await;
    let before = everything(&world).await;
    for action in ACTIONS {
        assert!(access_policy::is_served(action.name), "{}", action.name);
        let name = action.short_name();
        let line = format!("{name} {}", parameters(name));
        let others = user(json!([allow("ec2:*", "*"), { "Effect": "Deny", "Action": action.name, "Resource": "*" }]));
        for who in [others, user(json!([allow("s3:*", "*")]))] {
            world
                .run_as(
                    &who,
                    &format!("{line} -> UnauthorizedOperation\n{line} DryRun=true -> UnauthorizedOperation"),
                )
                .await;
        }
        let only = user(json!([allow(action.name, "*")]));
        world
            .run_as(
                &only,
                &format!("{line} DryRun=true -> DryRunOperation\n{line} Colour=red -> UnknownParameter"),
            )
            .await;
        let expected = if name.starts_with("Describe") {
            "DryRunOperation"
        } else {
            "UnauthorizedOperation"
        };
        world
            .run_as(
                &keystone("p", &["reader"]),
                &format!("{line} DryRun=true -> {expected}"),
            )
            .await;

        // An administrator is a stranger too.
        for stranger in [root("q"), keystone("admin", &["admin", "member", "reader"])] {
            if line.contains('$') {
                let code = world.send(&stranger, &line).await.error;
                assert!(code.is_some_and(|code| code.ends_with(".NotFound")), "{line}: {code:?}");
            }
        }
    }
    assert_eq!(everything(&world).await, before);
}

#[tokio::test(start_paused = true)]
async fn policies_see_resources_tags_and_types() {
    let world = with_everything().await;
    world
        .run("CreateTags ResourceId.1=$vol Tag.1.Key=team Tag.1.Value=web")
        .await;
    let when = |action: &str, resource: &str, key: &str, value: &str| json!({ "Effect": "Allow", "Action": action, "Resource": resource, "Condition": { "StringEquals": { key: value } } });
    let who = user(json!([
        when("ec2:Delete*", "*", "ec2:ResourceTag/team", "web"),
        when("ec2:CreateVolume", "arn:aws:ec2:r:*:volume/*", "aws:RequestTag/team", "web"),
        when("ec2:CreateTags", "*", "ec2:CreateAction", "CreateVolume"),
        when("ec2:*", "arn:aws:ec2:*:*:instance/*", "ec2:InstanceType", "m1.tiny"),
        { "Effect": "Allow", "Action": "ec2:RunInstances", "NotResource": ["arn:aws:ec2:*:*:instance/*", "arn:aws:ec2:*:*:volume/*", "arn:aws:ec2:*:*:key-pair/k"] },
    ]));
    let script = "
        DeleteVolume VolumeId=$vol DryRun=true -> DryRunOperation
        DeleteSnapshot SnapshotId=$snap -> UnauthorizedOperation
        DeleteSnapshot SnapshotId=snap-00000000000000000000000000000000 -> UnauthorizedOperation
        CreateVolume Size=1 AvailabilityZone=nova -> UnauthorizedOperation
        CreateVolume Size=1 AvailabilityZone=nova TagSpecification.1.ResourceType=volume TagSpecification.1.Tag.1.Key=team TagSpecification.1.Tag.1.Value=web
        CreateTags ResourceId.1=$snap Tag.1.Key=team Tag.1.Value=web -> UnauthorizedOperation
        RunInstances ImageId=$ami MinCount=1 MaxCount=1 InstanceType=m1.tiny -> InsufficientInstanceCapacity
        RunInstances ImageId=$ami MinCount=1 MaxCount=1 InstanceType=m1.small -> UnauthorizedOperation
        RunInstances ImageId=$ami MinCount=1 MaxCount=1 InstanceType=m1.tiny KeyName=k -> UnauthorizedOperation
        RunInstances ImageId=$ami MinCount=1 MaxCount=1 InstanceType=m1.tiny BlockDeviceMapping.1.DeviceName=/dev/xvda -> UnauthorizedOperation
        ModifyInstanceAttribute InstanceId=$vm InstanceType.Value=m1.small -> UnauthorizedOperation";
    world.run_as(&who, script).await;
}

#[tokio::test(start_paused = true)]
async fn a_reader_creates_no_default_vpc_and_sees_no_user_data() {
    let world = World::new().await;
    for who in [keystone("p", &["reader"]), user(json!([allow("ec2:Describe*", "*")]))] {
        world
            .run_as(&who, "DescribeVpcs -> vpcId=\nDescribeSecurityGroups -> groupId=")
            .await;
    }
    let world = world.with_server().await;
    let line = "DescribeInstanceAttribute InstanceId=$vm Attribute=userData";
    world
        .run_as(&keystone("p", &["reader"]), &format!("{line} -> UnauthorizedOperation"))
        .await;
    world.run_as(&keystone("p", &["member", "reader"]), line).await;
}

#[test]
fn the_manual_lists_every_action() {
    let manual = include_str!("../../../../docs/ec2.md");
    let table = manual.split("## Actions").nth(1).unwrap().split("\n\n").nth(1).unwrap();
    let rows = table.lines().skip(2).map(|row| row.split('|').nth(2).unwrap());
    let mut listed: Vec<_> = rows.flat_map(|row| row.split(',')).map(str::trim).collect();
    let mut known: Vec<_> = ACTIONS.iter().map(|action| action.short_name()).collect();
    listed.sort_unstable();
    known.sort_unstable();
    assert_eq!(listed, known);
}

#[tokio::test(start_paused = true)]
async fn a_deny_holds_for_resources_that_a_request_reaches_through_another() {
    let world = with_everything().await;
    let denying = |resource: &str, condition: Value| {
        user(
            json!([allow("ec2:*", "*"), { "Effect": "Deny", "Action": "ec2:*", "Resource": resource, "Condition": condition }]),
        )
    };
    let always = json!({ "Null": { "ec2:ResourceTag/none": "true" } });
    let script = "
        AssociateAddress AllocationId=$ip NetworkInterfaceId=$eni
        AllocateAddress -> $other=allocationId
        CreateTags ResourceId.1=$ip Tag.1.Key=env Tag.1.Value=prod";
    world.run(script).await;
    let prod = denying("*", json!({ "StringEquals": { "ec2:ResourceTag/env": "prod" } }));
    world
        .run_as(
            &prod,
            "AssociateAddress AllocationId=$other NetworkInterfaceId=$eni -> UnauthorizedOperation",
        )
        .await;
    let interfaces = denying("arn:aws:ec2:*:*:network-interface/*", always);
    world
        .run_as(
            &interfaces,
            "DisassociateAddress AllocationId=$ip -> UnauthorizedOperation",
        )
        .await;

    let images = &world.ec2.services.images;
    let public = json!({ "disk_format": "raw", "container_format": "bare", "visibility": "public" });
    world.name(
        "$foreign",
        "ami",
        openstack(images, "q", "POST /v2/images", public).await,
    );
    let strangers = denying(
        "*",
        json!({ "StringNotEquals": { "aws:ResourceAccount": "${aws:PrincipalAccount}" } }),
    );
    let script = "
        RunInstances ImageId=$ami MinCount=1 MaxCount=1 DryRun=true -> DryRunOperation
        RunInstances ImageId=$foreign MinCount=1 MaxCount=1 DryRun=true -> UnauthorizedOperation";
    world.run_as(&strangers, script).await;
}

#[tokio::test(start_paused = true)]
async fn a_group_named_like_anothers_id_blocks_no_launch() {
    let world = with_everything().await;
    let script = format!(
        "CreateSecurityGroup GroupName={} GroupDescription=twin
         RunInstances ImageId=$ami MinCount=1 MaxCount=1 SecurityGroupId.1=$sg -> InsufficientInstanceCapacity",
        world.uuid("$sg")
    );
    world.run(&script).await;
}

#[tokio::test(start_paused = true)]
async fn a_policy_can_deny_a_public_address_at_launch() {
    let world = with_everything().await;
    let launch = "RunInstances ImageId=$ami MinCount=1 MaxCount=1 DryRun=true";
    let script = format!(
        "{launch} -> DryRunOperation
         {launch} NetworkInterface.1.AssociatePublicIpAddress=false -> DryRunOperation
         {launch} NetworkInterface.1.AssociatePublicIpAddress=True -> UnauthorizedOperation
         {launch} AssociatePublicIpAddress=true -> UnauthorizedOperation"
    );
    for operator in ["Bool", "BoolIfExists"] {
        let deny = json!({
            "Effect": "Deny",
            "Action": "ec2:RunInstances",
            "Resource": "arn:aws:ec2:*:*:network-interface/*",
            "Condition": { operator: { "ec2:AssociatePublicIpAddress": "true" } },
        });
        world.run_as(&user(json!([allow("ec2:*", "*"), deny])), &script).await;
    }
}
