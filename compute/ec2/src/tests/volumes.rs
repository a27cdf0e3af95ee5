use super::*;

const DAY_MS: u64 = 86_400_000;

#[tokio::test(start_paused = true)]
async fn a_token_creates_one_volume_for_as_long_as_it_exists_and_a_week() {
    let world = World::new().await;
    let [kept, deleted, other] = ["kept", "deleted", "other"]
        .map(|token| format!("CreateVolume Size=1 AvailabilityZone=nova ClientToken={token}"));
    let script = format!(
        "{kept} -> $kept=volumeId
         {deleted} -> $gone=volumeId
         DeleteVolume VolumeId=$gone"
    );
    world.run(&script).await;
    world.cluster.clock.advance_ms(6 * DAY_MS);
    let script = format!(
        "{other}1 -> $other=volumeId
         {deleted} -> volumeId=$gone -> status=deleted
         {deleted} VolumeType=gp3 -> IdempotentParameterMismatch
         DescribeVolumes -> volumeId=$kept,$other"
    );
    world.run(&script).await;
    world.cluster.clock.advance_ms(2 * DAY_MS);
    world
        .run(&format!(
            "{other}2\n{kept} VolumeType=gp3 -> IdempotentParameterMismatch"
        ))
        .await;
    assert_eq!(
        world.ec2.services.volumes.receipt(world.uuid("$gone")).await.unwrap(),
        None
    );
}

#[tokio::test(start_paused = true)]
async fn a_volume_grows_keeps_its_types_name_and_outlives_no_snapshot() {
    let script = "
        CreateVolume Size=1 AvailabilityZone=us-east-1a -> InvalidZone.NotFound
        CreateVolume Size=1 AvailabilityZone=nova VolumeType=io2 -> InvalidParameterValue
        CreateVolume Size=1 AvailabilityZone=nova Encrypted=true -> UnsupportedOperation
        CreateVolume Size=1001 AvailabilityZone=nova -> VolumeLimitExceeded
        CreateVolume Size=2 AvailabilityZone=nova VolumeType=gp3 -> $vol=volumeId -> volumeType=gp3 -> key=
        DescribeVolumesModifications VolumeId.1=$vol -> InvalidVolumeModification.NotFound
        ModifyVolume VolumeId=$vol Size=1 -> InvalidParameterValue
        ModifyVolume VolumeId=$vol Size=3 Iops=4000 -> UnsupportedOperation
        CreateVolume Size=1 AvailabilityZone=nova VolumeType=standard Iops=3000 DryRun=true -> DryRunOperation
        RunInstances ImageId=$ami MinCount=1 MaxCount=1 BlockDeviceMapping.1.DeviceName=sdf -> InvalidParameterValue
        RunInstances ImageId=$ami MinCount=1 MaxCount=1 BlockDeviceMapping.1.DeviceName=/dev/sdf BlockDeviceMapping.1.Ebs.VolumeSize=1000 -> VolumeLimitExceeded
        ModifyVolume VolumeId=$vol Size=3 VolumeType=gp2
        DescribeVolumesModifications -> originalSize=2 -> targetSize=3 -> originalVolumeType=gp3 -> modificationState=completed
        DescribeVolumeStatus Filter.1.Name=volume-status.status Filter.1.Value.1=ok -> volumeId=$vol
        DescribeVolumeStatus Filter.1.Name=volume-status.details-status Filter.1.Value.1=passed -> name=io-enabled
        CreateSnapshot VolumeId=$vol -> $snap=snapshotId
        CreateVolume SnapshotId=$snap AvailabilityZone=nova -> $copy=volumeId -> size=3 -> snapshotId=$snap
        DeleteVolume VolumeId=$vol -> IncorrectState
        DeleteSnapshot SnapshotId=$snap
        DeleteVolume VolumeId=$vol
        DescribeVolumes -> volumeId=$copy -> volumeType=gp2";
    World::new().await.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn a_repeat_is_recognized_by_every_release() {
    let world = World::new().await;
    world
        .run("CreateVolume Size=1 AvailabilityZone=nova ClientToken=t -> $vol=volumeId")
        .await;
    let digest = world
        .ec2
        .services
        .volumes
        .receipt(world.uuid("$vol"))
        .await
        .unwrap()
        .unwrap();
    let parameters = r#"[["Action","CreateVolume"],["AvailabilityZone","nova"],["ClientToken","t"],["Size","1"]]"#;
    assert_eq!(digest, blake3::hash(parameters.as_bytes()).to_hex()[..32]);
}
