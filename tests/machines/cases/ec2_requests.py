"""The EC2 API with simulated hosts: bad signatures and parameters, rights, DryRun, filters, paging and client tokens."""

import dataclasses
import ipaddress
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import ec2
import simulated
from ec2 import refused
from kit.crowd import peak_mib
from kit.iam import Account, Key, allow, deny
from kit.keystone import Keystone, Service

AT_ONCE = 20
GROWTH_MIB_MAX = 64
MARKUP = "</value></item><item><key>a</key>&amp; ]]> <!-- \"é' 中"
GIB = {"Size": 1, "AvailabilityZone": "nova"}


class Tenant(Account):
    """A new project, with an EC2 client for its root key."""

    def __init__(self, cluster: simulated.SimulatedCluster, name: str) -> None:
        super().__init__(cluster, name)
        self.api = ec2.client(self.root)
        self.tiny = ec2.one_tiny(cluster.tiny)

    def start(self, **more: object) -> str:
        identifier = self.api.run_instances(**self.tiny | more)["Instances"][0]["InstanceId"]
        return ec2.wait_instance(self.api, identifier, "running")["InstanceId"]

    def create_volume(self, **more: object) -> str:
        return ec2.wait_volume(self.api, self.api.create_volume(**GIB | more)["VolumeId"], "available")["VolumeId"]

    def owned(self) -> tuple[int, int]:
        """How many servers and volumes it has, according to Nova and Cinder."""
        query = f"all_tenants=1&project_id={self.id}"
        cinder = Service(self.cluster.info["keystone"], "volumev3")
        return len(self.cluster.machines.get(f"/servers?{query}")["servers"]), len(cinder.get(f"/volumes?{query}")["volumes"])

    def keystone_key(self, role: str) -> Key:
        """The key of a new Keystone user with this role."""
        keystone, token = Keystone(self.cluster.info["keystone"]), self.cluster.machines.token
        user = keystone.must("POST", "/users", {"user": {"name": f"{role}-{self.id}"}}, token)["user"]["id"]
        (row,) = keystone.must("GET", f"/roles?name={role}", None, token)["roles"]
        keystone.must("PUT", f"/projects/{self.id}/users/{user}/roles/{row['id']}", None, token)
        issued = keystone.must("POST", f"/users/{user}/credentials/OS-EC2", {"tenant_id": self.id}, token)["credential"]
        return Key(self.cluster, issued["access"], issued["secret"])


def run(world) -> None:
    with simulated.cluster(world, "a") as cluster:
        for part in PARTS:
            part(Tenant(cluster, part.__name__))


def signatures(tenant: Tenant) -> None:
    def request(key: Key = tenant.root, **how: object) -> ec2.Request:
        return ec2.signed(key, "RunInstances", tenant.tiny, **how)

    good = request()
    for what, bad in {
        "a changed body": dataclasses.replace(good, body=good.body.replace(b"MaxCount=1", b"MaxCount=2")),
        "an unknown key": request(dataclasses.replace(tenant.root, access="A" * 20)),
        "a wrong secret": request(dataclasses.replace(tenant.root, secret="wrong")),
        "the scope of S3": request(service="s3"),
    }.items():
        assert (outcome := bad.outcome()) == (401, "AuthFailure"), (what, outcome)
    for hours in (1, -1):
        assert (outcome := request(age=timedelta(hours=hours)).outcome())[1] == "RequestExpired", (hours, outcome)
    unsigned = dataclasses.replace(good, headers={"content-type": good.headers["content-type"]})
    assert (outcome := unsigned.outcome())[0] in (400, 401, 403) and outcome[1], outcome
    assert tenant.owned() == (0, 0)
    assert good.outcome() == (200, None)


def parameters(tenant: Tenant) -> None:
    def filters(count: int) -> dict[str, object]:
        return {f"Filter.{n}.{field}": "tag-key" for n in range(1, count + 1) for field in ("Name", "Value.1")}

    tiny, nothing, before = tenant.tiny, uuid.uuid4().hex, peak_mib(tenant.cluster)
    mapped = tiny | {"BlockDeviceMapping.1.DeviceName": "/dev/sdf", "BlockDeviceMapping.1.Ebs.VolumeSize": 1}
    for code, action, sent in (
        ("InvalidAction", "CreateVpc", {"CidrBlock": "10.0.0.0/16"}),
        ("InvalidAction", "<a>&", {}),
        ("InvalidParameterValue", "DescribeInstances", {"InstanceId.4000000000": f"i-{nothing}"}),
        ("InvalidParameterValue", "DescribeInstances", filters(1500)),
        ("InvalidParameterValue", "DescribeInstances", filters(50_000)),
        ("InvalidParameterValue", "DescribeInstances", {"Filter.1.Name": "colour", "Filter.1.Value.1": "red"}),
        ("FilterLimitExceeded", "DescribeInstances", filters(51)),
        ("FilterLimitExceeded", "DescribeInstances", {"Filter.1.Name": "tag-key"} | {f"Filter.1.Value.{n}": n for n in range(1, 202)}),
        ("InvalidInstanceID.Malformed", "DescribeInstances", {"InstanceId.1": "i-<nonsense>"}),
        ("InvalidInstanceID.NotFound", "DescribeInstances", {"InstanceId.1": f"i-{nothing}"}),
        ("InvalidVolume.NotFound", "DeleteVolume", {"VolumeId": f"vol-{nothing}"}),
        ("InvalidAMIID.NotFound", "RunInstances", mapped | {"ImageId": f"ami-{nothing}"}),
        ("InvalidAMIID.Malformed", "RunInstances", mapped | {"ImageId": tiny["ImageId"][:21]}),
        ("InvalidKeyPair.NotFound", "RunInstances", mapped | {"KeyName": "none"}),
        ("InvalidGroup.NotFound", "RunInstances", mapped | {"SecurityGroupId.1": f"sg-{nothing}"}),
        ("InvalidParameterValue", "RunInstances", mapped | {"InstanceType": "t3.micro"}),
        ("InvalidParameterValue", "RunInstances", mapped | {"MinCount": -1}),
        ("InvalidParameterValue", "RunInstances", mapped | {"UserData": "no base64!"}),
        ("UnknownParameter", "RunInstances", mapped | {"Colour": "red"}),
        ("UnsupportedOperation", "RunInstances", mapped | {"HibernationOptions.Configured": "true"}),
    ):
        assert (outcome := ec2.signed(tenant.root, action, sent).outcome()) == (400, code), (action, str(sent)[:400], outcome)
    assert ec2.signed(tenant.root, "DescribeInstances", filters(50)).outcome() == (200, None)
    assert peak_mib(tenant.cluster) - before < GROWTH_MIB_MAX
    assert tenant.owned() == (0, 0)
    off = {name: "false" for name in ("DisableApiTermination", "EbsOptimized", "HibernationOptions.Configured", "Monitoring.Enabled")}
    assert ec2.signed(tenant.root, "RunInstances", tiny | off | {"Placement.AvailabilityZone": ""}).outcome() == (200, None)


def defaults(tenant: Tenant) -> None:
    """What Rancher's driver sends, and the other values that ask for what Halo does anyway."""
    api, networks = tenant.api, tenant.cluster.networks
    tenant.cluster.agents["a"].report_networks("lan")
    public = {"router:external": True, "is_default": True, "provider:network_type": "flat", "provider:physical_network": "lan"}
    public = networks.post("/v2.0/networks", {"network": public})[1]["network"]["id"]
    networks.post("/v2.0/subnets", {"subnet": {"network_id": public, "cidr": "192.0.2.0/24", "ip_version": 4, "enable_dhcp": False}})
    (attribute,) = api.describe_account_attributes(AttributeNames=["default-vpc"])["AccountAttributes"]
    (subnet,) = api.describe_subnets(Filters=[{"Name": "vpc-id", "Values": [attribute["AttributeValues"][0]["AttributeValue"]]}])["Subnets"]
    address = str(ipaddress.ip_network(subnet["CidrBlock"])[77])
    interface = {"DeviceIndex": 0, "SubnetId": subnet["SubnetId"], "Ipv6AddressCount": 0, "PrimaryIpv6": False}
    interface |= {"AssociatePublicIpAddress": True, "PrivateIpAddresses": [{"PrivateIpAddress": address, "Primary": True}]}
    interface |= {"EnaSrdSpecification": {"EnaSrdEnabled": False, "EnaSrdUdpSpecification": {"EnaSrdUdpEnabled": False}}}
    vm = tenant.start(
        NetworkInterfaces=[interface],
        TagSpecifications=ec2.tagged("network-interface", team="a"),
        CpuOptions={"CoreCount": 1, "ThreadsPerCore": 1, "AmdSevSnp": "disabled"},
        Placement={"AvailabilityZoneId": "nova", "Affinity": "default", "PartitionNumber": 0},
        NetworkPerformanceOptions={"BandwidthWeighting": "default"},
        InstanceMarketOptions={"MarketType": "on-demand"},
        BlockDeviceMappings=[{"DeviceName": "/dev/sdg", "Ebs": {"VolumeSize": 1, "EbsCardIndex": 0}}],
    )
    (port,) = api.describe_network_interfaces(IncludeManagedResources=True)["NetworkInterfaces"]
    assert (port["PrivateIpAddress"], port["TagSet"]) == (address, [{"Key": "team", "Value": "a"}]), port
    assert ec2.instance(api, vm)["PublicIpAddress"] == port["Association"]["PublicIp"]

    def keep(is_deleted: bool) -> dict:
        attachment = {"AttachmentId": port["Attachment"]["AttachmentId"], "DeleteOnTermination": is_deleted}
        return {"NetworkInterfaceId": port["NetworkInterfaceId"], "Attachment": attachment}

    api.modify_network_interface_attribute(**keep(True))
    refused("UnsupportedOperation", api.modify_network_interface_attribute, **keep(False))
    refused("UnsupportedOperation", api.run_instances, **tenant.tiny, CpuOptions={"CoreCount": 2})
    api.modify_instance_attribute(InstanceId=vm, EnaSupport={"Value": False})
    group = api.create_security_group(GroupName="peers", Description="peers")["GroupId"]
    (default,) = api.describe_security_groups(GroupNames=["default"])["SecurityGroups"]
    rule = {"GroupId": group, "SourceSecurityGroupName": "default"}
    refused("UnsupportedOperation", api.authorize_security_group_ingress, **rule, SourceSecurityGroupOwnerId="123456789012")
    api.authorize_security_group_ingress(**rule, SourceSecurityGroupOwnerId=default["OwnerId"])
    api.describe_instance_types(IncludeUnsupportedInRegion=True)
    api.allocate_address(PublicIpv4Pool="amazon")
    volume = api.create_volume(Size=1, AvailabilityZoneId="nova", VolumeInitializationRate=0)["VolumeId"]
    ec2.wait_volume(api, volume, "available")
    api.create_snapshot(VolumeId=volume, Location="regional")
    refused("DryRunOperation", api.attach_volume, VolumeId=volume, InstanceId=vm, Device="/dev/sdf", EbsCardIndex=0, DryRun=True)


def markup_in_tags(tenant: Tenant) -> None:
    api, tags = tenant.api, {"Name": MARKUP, MARKUP: MARKUP}
    vm = tenant.start(TagSpecifications=ec2.tagged("instance", **tags))
    assert ec2.tags(ec2.instance(api, vm)) == tags
    assert ec2.tags(api.describe_tags(Filters=[{"Name": "resource-id", "Values": [vm]}])) == tags
    assert tenant.cluster.machine(ec2.uuid_of(vm))["name"] == MARKUP
    # XML cannot carry this character, so storing it would break every later list.
    refused("InvalidParameterValue", api.create_tags, Resources=[vm], Tags=[{"Key": "good", "Value": ""}, {"Key": "bad", "Value": "\x01"}])
    api.delete_tags(Resources=[vm], Tags=[{"Key": MARKUP}])
    assert ec2.tags(ec2.instance(api, vm)) == {"Name": MARKUP}


def limits(tenant: Tenant) -> None:
    refused("InstanceLimitExceeded", tenant.api.run_instances, **tenant.tiny | {"MinCount": 11, "MaxCount": 11})
    unlimited = {"quota_set": {"instances": -1, "cores": -1, "ram": -1}}
    assert tenant.cluster.nova("PUT", f"/os-quota-sets/{tenant.id}", unlimited)[0] == 200
    too_many = {"InstanceType": "m1.xlarge", "MinCount": 30, "MaxCount": 30}
    refused("InsufficientInstanceCapacity", tenant.api.run_instances, **tenant.tiny | too_many)
    assert tenant.owned() == (0, 0) and not tenant.api.describe_network_interfaces()["NetworkInterfaces"]


def states(tenant: Tenant) -> None:
    api, vm = tenant.api, tenant.start(DisableApiTermination=True)
    larger = {"InstanceId": vm, "InstanceType": {"Value": "m1.small"}}
    refused("OperationNotPermitted", api.terminate_instances, InstanceIds=[vm])
    assert tenant.cluster.machines.status("DELETE", f"/servers/{ec2.uuid_of(vm)}") == 409
    refused("IncorrectInstanceState", api.modify_instance_attribute, **larger)
    api.stop_instances(InstanceIds=[vm])
    ec2.wait_instance(api, vm, "stopped")
    api.modify_instance_attribute(**larger)
    api.start_instances(InstanceIds=[vm])
    assert ec2.wait_instance(api, vm, "running")["InstanceType"] == "m1.small"
    api.reboot_instances(InstanceIds=[vm])
    api.modify_instance_attribute(InstanceId=vm, DisableApiTermination={"Value": False})
    for _ in range(2):
        api.terminate_instances(InstanceIds=[vm])
        ec2.wait_instance(api, vm, "terminated")
    refused("IncorrectInstanceState", api.start_instances, InstanceIds=[vm])
    assert tenant.owned() == (0, 0)


def other_project(tenant: Tenant) -> None:
    vm, volume = tenant.start(), tenant.create_volume()
    group = tenant.api.create_security_group(GroupName="own", Description="own")["GroupId"]
    private = tenant.cluster.image(bytes(1 << 20), "raw", name="private", visibility="private")
    other, before = Tenant(tenant.cluster, "stranger"), ec2.instance(tenant.api, vm)
    api, own = other.api, other.start()
    for call in (api.describe_instances, api.stop_instances, api.reboot_instances, api.terminate_instances):
        refused("InvalidInstanceID.NotFound", call, InstanceIds=[own, vm])
    refused("InvalidInstanceID.NotFound", api.get_console_output, InstanceId=vm)
    refused("InvalidInstanceID.NotFound", api.describe_instance_attribute, InstanceId=vm, Attribute="userData")
    refused("InvalidInstanceID.NotFound", api.create_tags, Resources=[vm], Tags=[{"Key": "a", "Value": "b"}])
    refused("InvalidVolume.NotFound", api.attach_volume, InstanceId=own, VolumeId=volume, Device="/dev/sdf")
    for call in (api.create_snapshot, api.delete_volume):
        refused("InvalidVolume.NotFound", call, VolumeId=volume)
    refused("InvalidGroup.NotFound", api.delete_security_group, GroupId=group)
    refused("InvalidGroup.NotFound", api.run_instances, **other.tiny, SecurityGroupIds=[group])
    refused("InvalidSubnetID.NotFound", api.run_instances, **other.tiny, SubnetId=before["SubnetId"])
    refused("InvalidAMIID.NotFound", api.run_instances, **ec2.one_tiny(private))
    assert [(row["InstanceId"], row["State"]["Name"]) for row in ec2.instances(api)] == [(own, "running")]
    assert not api.describe_volumes()["Volumes"]
    assert [row["GroupName"] for row in api.describe_security_groups()["SecurityGroups"]] == ["default"]
    assert ec2.instance(tenant.api, vm) == before and tenant.owned() == (1, 1)


def changes(tenant: Tenant, vm: str, volume: str) -> dict[str, dict]:
    """Valid requests that change something, by boto3's name."""
    return {
        "run_instances": tenant.tiny,
        "stop_instances": {"InstanceIds": [vm]},
        "terminate_instances": {"InstanceIds": [vm]},
        "modify_instance_attribute": {"InstanceId": vm, "DisableApiTermination": {"Value": True}},
        "create_tags": {"Resources": [vm], "Tags": [{"Key": "a", "Value": "b"}]},
        "create_security_group": {"GroupName": "new", "Description": "new"},
        "create_volume": GIB,
        "create_snapshot": {"VolumeId": volume},
        "delete_volume": {"VolumeId": volume},
    }


def everything(api) -> list:
    lists = [api.describe_security_groups()["SecurityGroups"], api.describe_volumes()["Volumes"], api.describe_snapshots()["Snapshots"]]
    return [ec2.instances(api), *lists]


def rights(tenant: Tenant) -> None:
    vm, volume = tenant.start(), tenant.create_volume()
    before = everything(tenant.api)
    role = tenant.role("operator", allow("sts:AssumeRole", Principal={"AWS": tenant.arn("root")}), allow(["ec2:Describe*", "ec2:Start*"], "*"))
    sts = tenant.user("assuming", allow("sts:AssumeRole", role)).client("sts")
    session = ec2.client(Key.of(tenant.cluster, sts.assume_role(RoleArn=role, RoleSessionName="test")["Credentials"]))
    readers = [ec2.client(tenant.keystone_key("reader")), ec2.client(tenant.user("looking", allow("ec2:Describe*", "*"))), session]
    blind = [ec2.client(tenant.user("nobody")), ec2.client(tenant.user("storing", allow("s3:*", "*")))]
    for api in readers:
        assert everything(api) == before
    for api in blind:
        refused("UnauthorizedOperation", api.describe_instances)
    for api in readers + blind:
        for name, sent in changes(tenant, vm, volume).items():
            refused("UnauthorizedOperation", getattr(api, name), **sent)
        refused("UnauthorizedOperation", api.run_instances, **tenant.tiny, DryRun=True)
    assert everything(tenant.api) == before

    almost = ec2.client(tenant.user("almost", allow("ec2:*", "*"), deny("ec2:TerminateInstances", "*")))
    refused("UnauthorizedOperation", almost.terminate_instances, InstanceIds=[vm])
    almost.stop_instances(InstanceIds=[vm])
    ec2.wait_instance(almost, vm, "stopped")
    session.start_instances(InstanceIds=[vm])
    ec2.wait_instance(session, vm, "running")
    almost.run_instances(**tenant.tiny)
    tenant.iam.delete_user_policy(UserName="almost", PolicyName="almost")
    refused("UnauthorizedOperation", almost.describe_instances)
    ec2.client(tenant.keystone_key("member")).run_instances(**tenant.tiny)
    assert tenant.owned() == (3, 1)


def neighbours(tenant: Tenant) -> None:
    """A Deny on an instance or volume also holds for requests that name its interface or instance."""
    mapping = {"DeviceName": "/dev/sdf", "Ebs": {"VolumeSize": 1, "DeleteOnTermination": False}}
    prod = tenant.start(TagSpecifications=ec2.tagged("instance", env="prod"))
    other = tenant.start(BlockDeviceMappings=[mapping], TagSpecifications=ec2.tagged("volume", env="prod"))
    condition = {"StringEquals": {"ec2:ResourceTag/env": "prod"}}
    api = ec2.client(tenant.user("careful", allow("ec2:*", "*"), deny("ec2:*", "*") | {"Condition": condition}))
    (interface,) = ec2.instance(api, prod)["NetworkInterfaces"]
    groups = {"NetworkInterfaceId": interface["NetworkInterfaceId"], "Groups": [interface["Groups"][0]["GroupId"]]}
    refused("UnauthorizedOperation", api.modify_network_interface_attribute, **groups)
    doomed = [mapping | {"Ebs": {"DeleteOnTermination": True}}]
    refused("UnauthorizedOperation", api.modify_instance_attribute, InstanceId=other, BlockDeviceMappings=doomed)
    api.get_waiter("instance_status_ok").wait(InstanceIds=[prod], WaiterConfig={"MaxAttempts": 1})


def key_pairs(tenant: Tenant) -> None:
    """A Keystone user has its own; keys without such a user share the project's."""
    member, user = ec2.client(tenant.keystone_key("member")), ec2.client(tenant.user("user", allow("ec2:*", "*")))
    member.create_key_pair(KeyName="own", KeyType="ed25519")
    tenant.api.create_key_pair(KeyName="shared", KeyType="ed25519")
    refused("InvalidKeyPair.Duplicate", user.create_key_pair, KeyName="shared", KeyType="ed25519")
    for api, names in ((member, ["own"]), (user, ["shared"]), (Tenant(tenant.cluster, "keyless").api, [])):
        assert [pair["KeyName"] for pair in api.describe_key_pairs()["KeyPairs"]] == names
    assert user.run_instances(**tenant.tiny, KeyName="shared")["Instances"][0]["KeyName"] == "shared"


def dry_run(tenant: Tenant) -> None:
    vm, volume = tenant.start(), tenant.create_volume()
    before = everything(tenant.api)
    for name, sent in (changes(tenant, vm, volume) | {"describe_instances": {}}).items():
        refused("DryRunOperation", getattr(tenant.api, name), **sent, DryRun=True)
    assert everything(tenant.api) == before
    assert not tenant.api.describe_instance_attribute(InstanceId=vm, Attribute="disableApiTermination")["DisableApiTermination"]["Value"]


def filters(tenant: Tenant) -> None:
    api, teams = tenant.api, {"web-1": "shop", "web-22": "blog", "db*": "shop"}
    vms = {name: tenant.start(TagSpecifications=ec2.tagged("instance", Name=name, team=team)) for name, team in teams.items()}
    api.stop_instances(InstanceIds=[vms["web-22"]])
    address = ec2.wait_instance(api, vms["web-22"], "stopped")["PrivateIpAddress"]
    for query, names in (
        ({"tag:Name": ["web-*"]}, {"web-1", "web-22"}),
        ({"tag:Name": ["web-?"]}, {"web-1"}),
        ({"tag:Name": ["*\\*"]}, {"db*"}),
        ({"tag:Name": ["web", "WEB-1", "*a" * 100]}, set()),
        ({"tag:team": ["shop", "blog"]}, set(teams)),
        ({"tag:team": ["shop"], "tag:Name": ["w*"]}, {"web-1"}),
        ({"tag-key": ["team"], "instance-state-name": ["stopped"]}, {"web-22"}),
        ({"private-ip-address": [address]}, {"web-22"}),
        ({"instance-id": [vms["db*"], "i-none"]}, {"db*"}),
        ({"instance-type": ["m1.*"], "availability-zone": ["nova"], "image-id": [tenant.tiny["ImageId"]]}, set(teams)),
    ):
        found = ec2.instances(api, Filters=[{"Name": name, "Values": values} for name, values in query.items()])
        assert {ec2.tags(row)["Name"] for row in found} == names, (query, found)
    volume = tenant.create_volume(TagSpecifications=ec2.tagged("volume", team="shop"))
    tenant.create_volume()
    assert [row["VolumeId"] for row in api.describe_volumes(Filters=[{"Name": "tag:team", "Values": ["s*"]}])["Volumes"]] == [volume]


def paging(tenant: Tenant) -> None:
    api = tenant.api
    vms = [row["InstanceId"] for row in api.run_instances(**tenant.tiny | {"MinCount": 8, "MaxCount": 8})["Instances"]]
    api.create_tags(Resources=vms[1:7], Tags=[{"Key": "chosen", "Value": ""}])
    volumes = [api.create_volume(**GIB)["VolumeId"] for _ in range(6)]
    for name, query, path, wanted in (
        ("describe_instances", [], "Reservations[].Instances[].InstanceId", vms),
        ("describe_instances", [{"Name": "tag-key", "Values": ["chosen"]}], "Reservations[].Instances[].InstanceId", vms[1:7]),
        ("describe_tags", [{"Name": "key", "Values": ["chosen"]}], "Tags[].ResourceId", vms[1:7]),
        ("describe_volumes", [], "Volumes[].VolumeId", volumes),
    ):
        assert "NextToken" in getattr(api, name)(Filters=query, MaxResults=5), name
        found = list(api.get_paginator(name).paginate(Filters=query, PaginationConfig={"PageSize": 5}).search(path))
        assert sorted(found) == sorted(wanted), (name, query, found)
    status, code = ec2.signed(tenant.root, "DescribeInstances", {"NextToken": "<nonsense>"}).outcome()
    assert status == 400 and code in ("InvalidParameterValue", "InvalidPaginationToken"), (status, code)


def tokens(tenant: Tenant) -> None:
    def at_once(action: str, sent: dict, field: str) -> str:
        request = ec2.signed(tenant.root, action, sent | {"ClientToken": action})
        with ThreadPoolExecutor(AT_ONCE) as threads:
            responses = list(threads.map(ec2.Request.ask, [request] * AT_ONCE))
        found = {(status, document.findtext(f".//{{*}}{field}") or "".join(document.itertext())) for status, document in responses}
        assert [status for status, _ in found] == [200], found
        return found.pop()[1]

    api, tiny = tenant.api, tenant.tiny | {"ClientToken": "RunInstances"}
    vm, volume = at_once("RunInstances", tenant.tiny, "instanceId"), at_once("CreateVolume", GIB, "volumeId")
    refused("IdempotentParameterMismatch", api.run_instances, **tiny | {"InstanceType": "m1.small"})
    refused("IdempotentParameterMismatch", api.create_volume, **GIB | {"Size": 2}, ClientToken="CreateVolume")
    assert tenant.create_volume(ClientToken="CreateVolume") == volume
    assert tenant.owned() == (1, 1) and len(api.describe_network_interfaces()["NetworkInterfaces"]) == 1
    assert Tenant(tenant.cluster, "same-token").start(ClientToken="RunInstances") != vm

    api.terminate_instances(InstanceIds=[vm])
    ec2.wait_instance(api, vm, "terminated")
    (again,) = api.run_instances(**tiny)["Instances"]
    assert (again["InstanceId"], again["State"]["Name"]) == (vm, "terminated"), again
    assert tenant.owned() == (0, 1)


PARTS = (signatures, parameters, markup_in_tags, limits, states, other_project)
PARTS += (rights, neighbours, key_pairs, dry_run, filters, paging, tokens, defaults)
