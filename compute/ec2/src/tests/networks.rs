use network::rows::Rule;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_rule_allows_what_was_asked_and_reads_back_as_it_was_given() {
    let world = World::new().await;
    world
        .run("CreateSecurityGroup GroupName=g GroupDescription=g -> $sg=groupId")
        .await;
    for (protocol, from, to, enforced) in [
        ("tcp", 22, 22, (Some(6), Some(22), Some(22))),
        ("tcp", 0, 65_535, (Some(6), None, None)),
        ("udp", 0, 1023, (Some(17), Some(1), Some(1023))),
        ("udp", 1, 65_535, (Some(17), Some(1), Some(65_535))),
        ("icmp", -1, -1, (Some(1), None, None)),
        ("icmp", 0, -1, (Some(1), Some(0), None)),
        ("icmp", 3, 4, (Some(1), Some(3), Some(4))),
        ("50", -1, -1, (Some(50), None, None)),
        ("-1", -1, -1, (None, None, None)),
    ] {
        let rule = format!("GroupId=$sg IpProtocol={protocol} FromPort={from} ToPort={to} CidrIp=10.1.2.3/8");
        let script = format!(
            "AuthorizeSecurityGroupIngress {rule} -> $rule=securityGroupRuleId -> ipProtocol={protocol} -> fromPort={from} -> toPort={to} -> cidrIpv4=10.0.0.0/8
             AuthorizeSecurityGroupIngress {rule} -> InvalidPermission.Duplicate
             RevokeSecurityGroupEgress {rule} -> InvalidPermission.NotFound"
        );
        world.run(&script).await;
        let state = world.ec2.services.compute.networking().current().await.unwrap();
        let allows = state.get::<Rule>(world.uuid("$rule")).unwrap().allows;
        assert_eq!((allows.protocol, allows.min, allows.max), enforced, "{rule}");
        world
            .run(&format!(
                "RevokeSecurityGroupIngress {rule}\nRevokeSecurityGroupIngress {rule} -> InvalidPermission.NotFound"
            ))
            .await;
    }
    for wrong in [
        "0",
        "-1 FromPort=22 ToPort=22",
        "tcp",
        "tcp FromPort=0 ToPort=0",
        "tcp FromPort=2 ToPort=1",
        "icmp FromPort=256",
    ] {
        world
            .run(&format!(
                "AuthorizeSecurityGroupIngress GroupId=$sg CidrIp=0.0.0.0/0 IpProtocol={wrong} -> InvalidParameterValue"
            ))
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn groups_have_unique_names_and_their_rules_change_together_or_not_at_all() {
    let script = "
        CreateSecurityGroup GroupName=a GroupDescription=a -> $a=groupId
        CreateSecurityGroup GroupName=b GroupDescription=b -> $b=groupId
        CreateSecurityGroup GroupName=a GroupDescription=a -> InvalidGroup.Duplicate
        AuthorizeSecurityGroupIngress GroupName=a IpPermissions.1.IpProtocol=-1 IpPermissions.1.Groups.1.GroupName=b -> $rule=securityGroupRuleId
        AuthorizeSecurityGroupIngress GroupId=$a IpPermissions.1.IpProtocol=-1 IpPermissions.1.IpRanges.1.CidrIp=1.0.0.0/8 IpPermissions.1.Groups.1.GroupId=$b -> InvalidPermission.Duplicate
        DescribeSecurityGroups GroupName.1=a -> cidrIp=0.0.0.0/0 -> groupId=$a,$b
        DeleteSecurityGroup GroupId=$b -> DependencyViolation
        RevokeSecurityGroupIngress GroupId=$b SecurityGroupRuleId.1=$rule -> InvalidSecurityGroupRuleId.NotFound
        CreateTags ResourceId.1=$rule Tag.1.Key=kept
        ModifySecurityGroupRules GroupId=$a SecurityGroupRule.1.SecurityGroupRuleId=$rule SecurityGroupRule.1.SecurityGroupRule.IpProtocol=icmp SecurityGroupRule.1.SecurityGroupRule.CidrIpv4=2.0.0.0/8
        UpdateSecurityGroupRuleDescriptionsIngress GroupId=$a SecurityGroupRuleDescription.1.SecurityGroupRuleId=$rule SecurityGroupRuleDescription.1.Description=ping
        DescribeSecurityGroupRules SecurityGroupRuleId.1=$rule -> cidrIpv4=2.0.0.0/8 -> key=kept -> description=ping
        DeleteSecurityGroup GroupId=$b
        DeleteSecurityGroup GroupName=default -> CannotDelete
        DescribeSecurityGroups -> groupName=a,default";
    World::new().await.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn an_address_replaces_the_interfaces_earlier_one() {
    let script = "
        AllocateAddress -> $a=allocationId -> $address=publicIp
        AllocateAddress -> $b=allocationId
        AssociateAddress PublicIp=$address NetworkInterfaceId=$eni -> $first=associationId
        ReleaseAddress AllocationId=$a -> InvalidIPAddress.InUse
        AssociateAddress AllocationId=$b NetworkInterfaceId=$eni -> $second=associationId
        DisassociateAddress AssociationId=$first -> InvalidAssociationID.NotFound
        DescribeAddresses Filter.1.Name=network-interface-id Filter.1.Value.1=$eni -> allocationId=$b
        DisassociateAddress AssociationId=$second
        ReleaseAddress AllocationId=$b
        DescribeAddresses -> allocationId=$a -> associationId=";
    World::new().await.with_server().await.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn the_automatic_network_stays_the_default_vpc_beside_later_ones() {
    let world = World::new().await.with_server().await;
    world.cluster.clock.advance_ms(1);
    let networks = world.ec2.services.compute.networking();
    world.name(
        "$later",
        "vpc",
        openstack(networks, "p", "POST /v2.0/networks", json!({ "network": {} })).await,
    );
    let script = "
        CreateTags ResourceId.1=$vpc Tag.1.Key=Name Tag.1.Value=renamed
        DescribeVpcs -> vpcId=$vpc,$later
        DescribeVpcs Filter.1.Name=is-default Filter.1.Value.1=true -> vpcId=$vpc
        CreateSecurityGroup GroupName=g GroupDescription=g
        CreateSecurityGroup GroupName=g GroupDescription=g VpcId=$later -> $sg=groupId
        DescribeSecurityGroups GroupId.1=$sg -> vpcId=$later -> key=";
    world.run(script).await;
}
