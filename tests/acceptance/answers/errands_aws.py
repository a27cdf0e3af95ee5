"""What release 0.3 added to AWS's APIs, through boto3: protected objects, policies, IAM, STS and EC2.

Lists in XML have the order of random ids, so a request names the one resource that it wants to see.
"""

from __future__ import annotations

import datetime
from collections.abc import Mapping
from typing import Any

import boto3
from answers.bodies import filler
from answers.desk import Desk
from answers.errands_services import PUBLIC_KEY
from botocore.config import Config
from botocore.exceptions import ClientError
from kit.cluster import ONCE
from kit.iam import allow, deny, policy
from kit.waiting import wait_for

LATE = datetime.datetime(2100, 1, 1, tzinfo=datetime.timezone.utc)
SECONDS_MAX = 120


class Client:
    """A client of boto3 that returns `{}` for an error, which is a response like any other. `common` goes into every call."""

    def __init__(self, desk: Desk, service: str, issued: Mapping[str, str] | None = None, **common: str) -> None:
        key = issued or {"AccessKeyId": desk.s3["access_key"], "SecretAccessKey": desk.s3["secret_key"]}
        self.desk, self.common = desk, common
        self.boto = boto3.client(
            service,
            endpoint_url=desk.urls[service],
            aws_access_key_id=key["AccessKeyId"],
            aws_secret_access_key=key["SecretAccessKey"],
            aws_session_token=key.get("SessionToken"),
            region_name=desk.s3["region"],
            config=Config(s3={"addressing_style": "path"}, retries=ONCE),
        )

    def __call__(self, action: str, **arguments: Any) -> Any:
        self.desk.recording.client = "boto3"
        with self.desk.keeping_all():
            try:
                return getattr(self.boto, action)(**self.common | arguments)
            except ClientError as error:
                print(f"{action}: {error}")
                return {}


def protection(desk: Desk) -> None:
    """Object lock, encryption, storage classes and lifecycle rules."""
    s3 = Client(desk, "s3", Bucket="locked")
    s3("create_bucket", ObjectLockEnabledForBucket=True)
    default = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 30}}}
    s3("put_object_lock_configuration", ObjectLockConfiguration=default)
    s3("get_object_lock_configuration")
    s3("put_bucket_versioning", VersioningConfiguration={"Status": "Suspended"})
    version = {"Key": "one", "VersionId": s3("put_object", Key="one", Body=filler(10))["VersionId"]}
    s3("head_object", **version)
    s3("delete_object", **version)
    s3("put_object_legal_hold", **version, LegalHold={"Status": "ON"})
    s3("get_object_legal_hold", **version)
    s3("delete_object", **version, BypassGovernanceRetention=True)
    s3("put_object_legal_hold", **version, LegalHold={"Status": "OFF"})
    s3("delete_object", **version, BypassGovernanceRetention=True)
    s3("put_object", Key="two", Body=filler(10), ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=LATE)
    s3("get_object_retention", Key="two")
    for year in (2099, 2101):
        s3("put_object_retention", Key="two", Retention={"Mode": "COMPLIANCE", "RetainUntilDate": LATE.replace(year=year)})

    s3 = Client(desk, "s3", Bucket="encrypted")
    s3("create_bucket")
    named = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "named"}
    s3("put_bucket_encryption", ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": named}]})
    s3("get_bucket_encryption")
    customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "the customer's key, of 32 bytes."}
    for key, more in {"default": {}, "cluster": {"ServerSideEncryption": "AES256"}, "customer": customer}.items():
        s3("put_object", Key=key, Body=filler(5000), **more)
        s3("get_object", Key=key, Range="bytes=10-19", **(more if more is customer else {}))
    s3("get_object", Key="customer")
    s3("get_object", Key="customer", **customer | {"SSECustomerKey": "x" * 32})
    s3("put_object", Key="unknown", Body=filler(10), ServerSideEncryption="aws:kms", SSEKMSKeyId="absent")
    s3("copy_object", Key="copy", CopySource="encrypted/default", ServerSideEncryption="AES256")
    s3("delete_bucket_encryption")

    s3 = Client(desk, "s3", Bucket="tiers")
    s3("create_bucket")
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"And": {"Prefix": "logs/", "ObjectSizeGreaterThan": 5}}, "Expiration": {"Days": 90}}
    rule |= {"Transitions": [{"Days": 30, "StorageClass": "STANDARD_IA"}], "NoncurrentVersionExpiration": {"NoncurrentDays": 7}}
    s3("put_bucket_lifecycle_configuration", LifecycleConfiguration={"Rules": [rule]})
    s3("get_bucket_lifecycle_configuration")
    s3("put_object", Key="logs/one", Body=filler(5000), StorageClass="STANDARD_IA")
    s3("head_object", Key="logs/one")
    s3("list_objects_v2")
    s3("delete_bucket_lifecycle")


def access(desk: Desk) -> None:
    """A user, a group and a role from creation to deletion; what their keys may do; policies, ACLs and websites of buckets."""
    iam, s3 = Client(desk, "iam"), Client(desk, "s3", Bucket="team")
    Client(desk, "sts")("get_caller_identity")
    s3("create_bucket", ObjectOwnership="ObjectWriter")
    s3("put_object", Key="open", Body=filler(10), ACL="public-read")
    s3("get_object_acl", Key="open")
    user, group, role = {"UserName": "ana"}, {"GroupName": "readers"}, {"RoleName": "lists"}
    arn = iam("create_user", **user, Tags=[{"Key": "colour", "Value": "blue"}])["User"]["Arn"]
    iam("create_user", **user)
    key = iam("create_access_key", **user)["AccessKey"]
    ana = Client(desk, "s3", key, Bucket="team")
    ana("put_object", Key="hers", Body=filler(10))
    iam("put_user_policy", **user, PolicyName="writes", PolicyDocument=policy(allow("s3:PutObject", "arn:aws:s3:::team/*")))
    iam("get_user_policy", **user, PolicyName="writes")
    reads = {"PolicyArn": iam("create_policy", PolicyName="reads", PolicyDocument=policy(allow("s3:GetObject", "*")))["Policy"]["Arn"]}
    iam("create_group", **group)
    iam("attach_group_policy", **group, **reads)
    iam("add_user_to_group", **group, **user)
    ana("put_object", Key="hers", Body=filler(10))
    ana("get_object", Key="hers")
    trust = policy(allow("sts:AssumeRole", Principal={"AWS": arn}))
    lists = iam("create_role", **role, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam("attach_role_policy", **role, PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    sts = Client(desk, "sts", key)
    sts("get_session_token")
    session = sts("assume_role", RoleArn=lists, RoleSessionName="today")["Credentials"]
    Client(desk, "sts", session)("get_caller_identity")
    Client(desk, "s3", session)("list_objects_v2", Bucket="team")
    Client(desk, "iam", key)("list_users")
    for about, actions in (
        (user, "get_user list_access_keys list_user_policies list_groups_for_user list_user_tags delete_user"),
        (group, "get_group list_attached_group_policies"),
        (role, "get_role list_attached_role_policies"),
        (reads, "get_policy list_policy_versions list_entities_for_policy"),
        ({}, "list_users list_groups list_roles"),
    ):
        for action in actions.split():
            iam(action, **about)
    iam("get_policy_version", **reads, VersionId="v1")

    s3("put_bucket_policy", Policy=policy(deny("s3:GetObject", "arn:aws:s3:::team/hers", Principal={"AWS": arn})))
    ana("get_object", Key="hers")
    s3("put_bucket_acl", ACL="public-read")
    s3("put_bucket_website", WebsiteConfiguration={"IndexDocument": {"Suffix": "open"}, "ErrorDocument": {"Key": "absent"}})
    for setting in ("policy", "policy_status", "acl", "website", "ownership_controls"):
        s3(f"get_bucket_{setting}")
    with desk.keeping_all():
        desk.lines("curl", f"-s {desk.urls['s3']}/team/open\n-s {desk.urls['s3']}/team/hers")
    s3("delete_bucket_website")
    s3("delete_bucket_policy")

    iam("update_access_key", **user, AccessKeyId=key["AccessKeyId"], Status="Inactive")
    ana("get_object", Key="open")
    iam("delete_access_key", **user, AccessKeyId=key["AccessKeyId"])
    iam("remove_user_from_group", **group, **user)
    iam("delete_user_policy", **user, PolicyName="writes")
    iam("delete_user", **user)
    iam("get_user", **user)


def ec2(desk: Desk) -> None:
    """An instance with a key pair, a group, an address, a volume and a snapshot. Needs the router of `networks`."""
    ask = Client(desk, "ec2")

    def wait(waiter: str, **names: list[str]) -> None:
        """These requests are not recorded: a replay waits by itself."""
        ask.boto.get_waiter(waiter).wait(**names, WaiterConfig={"Delay": 1, "MaxAttempts": SECONDS_MAX})

    ask("describe_regions")
    ask("describe_availability_zones")
    ask("describe_instance_types", InstanceTypes=["m1.tiny"])
    image = ask("describe_images", Filters=[{"Name": "name", "Values": ["boot"]}])["Images"][0]["ImageId"]
    vpc = ask("describe_vpcs", Filters=[{"Name": "is-default", "Values": ["true"]}])["Vpcs"][0]["VpcId"]
    ask("describe_subnets", Filters=[{"Name": "vpc-id", "Values": [vpc]}])
    ask("import_key_pair", KeyName="web", PublicKeyMaterial=PUBLIC_KEY.encode())
    ask("describe_key_pairs", KeyNames=["web"])
    group = ask("create_security_group", GroupName="ssh", Description="ssh")["GroupId"]
    ssh = {"GroupId": group, "IpPermissions": [{"IpProtocol": "tcp", "FromPort": 22, "ToPort": 22, "IpRanges": [{"CidrIp": "192.0.2.0/24"}]}]}
    rule = ask("authorize_security_group_ingress", **ssh)["SecurityGroupRules"][0]["SecurityGroupRuleId"]
    ask("authorize_security_group_ingress", **ssh)
    ask("describe_security_groups", GroupIds=[group])
    ask("describe_security_group_rules", SecurityGroupRuleIds=[rule])
    order = {"ImageId": image, "InstanceType": "m1.tiny", "MinCount": 1, "MaxCount": 1, "KeyName": "web", "SecurityGroupIds": [group]}
    order |= {"TagSpecifications": [{"ResourceType": "instance", "Tags": [{"Key": "Name", "Value": "web"}]}], "ClientToken": "web"}
    ask("run_instances", **order, DryRun=True)
    instance = ask("run_instances", **order)["Instances"][0]["InstanceId"]
    one, listed = {"InstanceId": instance}, {"InstanceIds": [instance]}
    wait("instance_running", **listed)
    ask("run_instances", **order | {"InstanceType": "m1.small"})
    ask("create_tags", Resources=[instance], Tags=[{"Key": "colour", "Value": "blue"}])
    ask("describe_tags", Filters=[{"Name": "resource-id", "Values": [instance]}])
    address = {"AllocationId": ask("allocate_address")["AllocationId"]}
    association = ask("associate_address", **address, **one)["AssociationId"]
    ask("describe_addresses", AllocationIds=[address["AllocationId"]])
    volume = {"VolumeId": ask("create_volume", Size=1, AvailabilityZone="nova", ClientToken="data")["VolumeId"]}
    volumes = {"VolumeIds": [volume["VolumeId"]]}
    wait("volume_available", **volumes)
    ask("attach_volume", **volume, **one, Device="/dev/sdf")
    wait("volume_in_use", **volumes)
    snapshot = ask("create_snapshot", **volume, Description="nightly")["SnapshotId"]
    wait("snapshot_completed", SnapshotIds=[snapshot])
    ask("describe_snapshots", SnapshotIds=[snapshot])
    ask("describe_volumes", **volumes)
    ask("describe_instances", **listed)
    ask("describe_instance_status", **listed)
    ask("describe_instance_attribute", **one, Attribute="instanceType")
    ask("describe_network_interfaces", Filters=[{"Name": "attachment.instance-id", "Values": [instance]}])
    ask("get_console_output", **one)
    ask("describe_instances", InstanceIds=["i-0123456789abcdef0"])
    ask("describe_nat_gateways")
    ask("delete_security_group", GroupId=group)
    ask("detach_volume", **volume)
    wait("volume_available", **volumes)
    ask("modify_volume", **volume, Size=2)
    ask("stop_instances", **listed)
    wait("instance_stopped", **listed)
    ask("disassociate_address", AssociationId=association)
    ask("release_address", **address)
    ask("terminate_instances", **listed)
    wait("instance_terminated", **listed)
    ask("delete_snapshot", SnapshotId=snapshot)
    wait_for(lambda: snapshot not in str(ask.boto.describe_snapshots()), SECONDS_MAX, "the snapshot to be deleted")
    ask("delete_volume", **volume)
    ask("revoke_security_group_ingress", **ssh)
    ask("delete_security_group", GroupId=group)
    ask("delete_key_pair", KeyName="web")
