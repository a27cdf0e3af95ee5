use super::*;

#[tokio::test(start_paused = true)]
async fn wildcards_match_whole_values_and_can_be_escaped() {
    let world = World::new().await;
    for (name, value) in [("a", "web"), ("b", "web1"), ("c", "web12"), ("d", "w*b"), ("e", "w.b")] {
        let tag =
            "TagSpecification.1.ResourceType=key-pair TagSpecification.1.Tag.1.Key=k TagSpecification.1.Tag.1.Value";
        world.run(&format!("CreateKeyPair KeyName={name} {tag}={value}")).await;
    }
    for (value, names) in [
        ("web", "a"),
        ("web?", "a,b"),
        ("w*b", "a,d,e"),
        ("w\\*b", "d"),
        ("w.*", "e"),
        ("*", "a,b,c,d,e"),
        ("eb*", ""),
    ] {
        world
            .run(&format!(
                "DescribeKeyPairs Filter.1.Name=tag:k Filter.1.Value.1={value} -> keyName={names}"
            ))
            .await;
    }
    let long = "*a".repeat(513);
    world
        .run(&format!(
            "DescribeKeyPairs Filter.1.Name=tag:k Filter.1.Value.1={long} -> FilterLimitExceeded"
        ))
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_page_goes_on_after_its_last_item_was_deleted() {
    let world = World::new().await;
    for name in ["$a", "$b", "$c"] {
        world.cluster.clock.advance_ms(1);
        world
            .run(&format!("CreateVolume Size=1 AvailabilityZone=nova -> {name}=volumeId"))
            .await;
    }
    let script = "
        DescribeVolumes MaxResults=2 -> volumeId=$c,$b -> $token=nextToken
        DeleteVolume VolumeId=$b
        DescribeVolumes MaxResults=1 NextToken=$token -> volumeId=$a -> nextToken=
        DescribeVolumes NextToken=1YQ -> InvalidPaginationToken";
    world.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn a_terminated_instance_is_shown_for_an_hour() {
    let world = World::new().await.with_server().await;
    world
        .run("DescribeInstances -> name=stopped -> code=80,Server.InternalError\nDescribeInstanceStatus -> instanceId=\nDescribeInstanceStatus IncludeAllInstances=true -> status=not-applicable,not-applicable\nTerminateInstances InstanceId.1=$vm")
        .await;
    world.cluster.clock.advance_ms(3_599_000);
    world
        .run("DescribeInstances -> name=terminated -> value=vm\nDescribeInstances InstanceId.1=$vm")
        .await;
    world.cluster.clock.advance_ms(2000);
    world
        .run("DescribeInstances -> instanceId=\nDescribeInstances InstanceId.1=$vm -> InvalidInstanceID.NotFound")
        .await;
}

#[tokio::test(start_paused = true)]
async fn parameters_are_read_once_and_whole() {
    let script = "
        DescribeRegions -> regionName=r -> regionEndpoint=h:8788
        DescribeRegions Version=2009-04-04 -> NoSuchVersion
        DescribeRegions RegionName.1=r RegionName.1=r -> InvalidParameterValue
        DescribeRegions RegionName.01=r -> UnknownParameter
        DescribeRegions RegionName.1.Name=r -> UnknownParameter
        DescribeRegions DryRun=yes -> InvalidParameterValue
        DescribeInstanceTypes InstanceType.7=m1.tiny InstanceType.2=m1.small -> sizeInMiB=512,2048
        DescribeInstanceTypes InstanceType.1=t3.micro -> InvalidInstanceType
        DescribeImages Filter.1.Name=name -> imageId=
        DescribeImages Owner.1=self -> imageId=$ami
        DescribeImages Owner.1=amazon -> imageId=
        DescribeImages ImageId.1=ami-0000000000000000000000000000000A -> InvalidAMIID.Malformed";
    World::new().await.run(script).await;
}
