"""What the EC2 API of release 0.3 stores: an instance with a volume, an address, a group and tags, and the client tokens that made them."""

from __future__ import annotations

import json
import uuid
from collections.abc import Mapping
from typing import Any

from kit.cluster import Cluster
from kit.iam import Key
from kit.waiting import wait_for
from released.apis import SECONDS_MAX, Apis

DESCRIBED = ("instances", "key_pairs", "security_groups", "security_group_rules", "addresses", "volumes", "snapshots", "vpcs", "subnets", "tags")
VOLUME = {"Size": 1, "AvailabilityZone": "nova", "VolumeType": "gp3", "ClientToken": "the recorded volume"}


def client(cluster: Cluster) -> Any:
    return Key(cluster, cluster.s3["access_key"], cluster.s3["secret_key"]).client("ec2", cluster.info["ec2"]["endpoint"])


def tagged(kind: str) -> list[dict[str, Any]]:
    return [{"ResourceType": kind, "Tags": [{"Key": "Name", "Value": f"ec2-{kind}"}, {"Key": "colour", "Value": "blue"}]}]


def fill(cluster: Cluster, apis: Apis, image: str) -> dict[str, Any]:
    """Needs the key pair of `services`. Returns the instance's id as Nova has it, and what `check` repeats."""
    ec2 = client(cluster)
    group = ec2.create_security_group(GroupName="web", Description="web", TagSpecifications=tagged("security-group"))["GroupId"]
    ssh = {"IpProtocol": "tcp", "FromPort": 22, "ToPort": 22, "IpRanges": [{"CidrIp": "192.0.2.0/24", "Description": "ssh"}]}
    ec2.authorize_security_group_ingress(GroupId=group, IpPermissions=[ssh])
    order = {
        "ImageId": f"ami-{uuid.UUID(image).hex}",
        "InstanceType": "m1.tiny",
        "MinCount": 1,
        "MaxCount": 1,
        "KeyName": "mine",
        "SecurityGroupIds": [group],
        "BlockDeviceMappings": [{"DeviceName": "/dev/sdf", "Ebs": {"VolumeSize": 1, "DeleteOnTermination": True}}],
        "TagSpecifications": tagged("instance"),
        "ClientToken": "the recorded instance",
    }
    instance = ec2.run_instances(**order)["Instances"][0]["InstanceId"]
    server = str(uuid.UUID(instance.removeprefix("i-")))
    apis.wait_server(server, "ACTIVE")
    apis.wait_booted(server, 1)
    address = ec2.allocate_address(TagSpecifications=tagged("elastic-ip"))["AllocationId"]
    ec2.associate_address(AllocationId=address, InstanceId=instance)
    volume = ec2.create_volume(**VOLUME)["VolumeId"]
    wait_for(lambda: ec2.describe_volumes(VolumeIds=[volume])["Volumes"][0]["State"] == "available", SECONDS_MAX, "the volume")
    ec2.create_snapshot(VolumeId=volume, Description="nightly", TagSpecifications=tagged("snapshot"))
    wait_for(lambda: ec2.describe_snapshots()["Snapshots"][0]["State"] == "completed", SECONDS_MAX, "the snapshot")
    return {"server": server, "order": order, "volume": volume}


def documents(cluster: Cluster) -> dict[str, Any]:
    """What the Describe actions return, with dates as text."""
    ec2 = client(cluster)
    found = {name: getattr(ec2, f"describe_{name}")() | {"ResponseMetadata": None} for name in DESCRIBED}
    return dict(json.loads(json.dumps(found, default=str)))


def check(cluster: Cluster, kept: Mapping[str, Any]) -> None:
    """A client that repeats its requests after the upgrade creates nothing new."""
    ec2 = client(cluster)
    assert ec2.run_instances(**kept["order"])["Instances"][0]["InstanceId"] == f"i-{uuid.UUID(kept['server']).hex}"
    assert ec2.create_volume(**VOLUME)["VolumeId"] == kept["volume"]
