"""`aws ec2` starts a VM, which gets an address and a volume, stops, starts and ends. `openstack` shows the same resources, and the reverse."""

import json
import re
import shlex
from collections.abc import Callable

import ec2
from client import Client
from computing import BOOT_SECONDS_MAX, COUNT_BOOTS, READY
from guest_volumes import device
from kit import clients
from kit.keystone import Service
from kit.waiting import wait_for
from ssh import Guest


def run(world) -> None:
    cluster = world.cluster
    with Client(cluster) as openstack:
        aws, api = command_line(world), ec2.client(ec2.first_key(cluster))
        image = cluster.image(world.image.read_bytes(), "qcow2", name="tiny")
        (listed,) = api.describe_images(Filters=[{"Name": "name", "Values": ["tiny"]}])["Images"]
        assert listed["ImageId"] == ec2.id_of("ami", image), listed

        aws(f"import-key-pair --key-name me --public-key-material fileb://{world.key}.pub")
        group = aws("create-security-group --group-name ssh --description 'port 22'")["GroupId"]
        aws(f"authorize-security-group-ingress --group-id {group} --protocol tcp --port 22 --cidr 0.0.0.0/0")
        options = f"--image-id {listed['ImageId']} --instance-type m1.tiny --key-name me --security-group-ids {group}"
        options += f" --user-data {shlex.quote(COUNT_BOOTS)} --tag-specifications 'ResourceType=instance,Tags=[{{Key=Name,Value=web}}]'"
        vm = aws(f"run-instances {options}")["Instances"][0]["InstanceId"]
        address = aws("allocate-address")
        volume = aws("create-volume --size 1 --volume-type gp3 --availability-zone nova")["VolumeId"]
        # The waiter would sleep for 15 seconds after a first look that comes too early.
        ec2.wait_instance(api, vm, "running")
        aws(f"wait instance-running --instance-ids {vm}")
        aws(f"associate-address --instance-id {vm} --allocation-id {address['AllocationId']}")
        guest = Guest(world.key, address["PublicIp"]).wait()
        cluster.wait_said(ec2.uuid_of(vm), READY)
        assert "boot 1 of web" in aws(f"get-console-output --instance-id {vm}")["Output"]

        ec2.wait_volume(api, volume, "available")
        aws(f"attach-volume --instance-id {vm} --volume-id {volume} --device /dev/sdf")
        (attachment,) = ec2.wait_volume(api, volume, "in-use")["Attachments"]
        assert (attachment["InstanceId"], attachment["Device"]) == (vm, "/dev/sdf"), attachment
        guest.run(f"echo kept | dd of={device(guest, ec2.uuid_of(volume))} conv=sync,fsync")

        aws(f"stop-instances --instance-ids {vm}")
        ec2.wait_instance(api, vm, "stopped")
        assert cluster.machine(ec2.uuid_of(vm))["status"] == "SHUTOFF"
        aws(f"start-instances --instance-ids {vm}")
        shown_by_openstack(openstack, ec2.wait_instance(api, vm, "running"), address, volume)
        cluster.wait_said(ec2.uuid_of(vm), "boot 2 of web")
        assert guest.run(f"head -n 1 {device(guest, ec2.uuid_of(volume))}") == "kept"

        aws(f"terminate-instances --instance-ids {vm}")
        made_by_openstack(cluster, openstack, api, image)
        ec2.wait_instance(api, vm, "terminated")
        ec2.wait_volume(api, volume, "available")
        api.delete_volume(VolumeId=volume)
        api.release_address(AllocationId=address["AllocationId"])
        api.delete_security_group(GroupId=group)
    cinder = Service(cluster.info["keystone"], "volumev3")
    wait_for(lambda: not cinder.get("/volumes")["volumes"], BOOT_SECONDS_MAX, "the volumes to be deleted")
    assert not cluster.machines.get("/servers")["servers"] and not cluster.networks.get("/v2.0/floatingips")["floatingips"]
    cluster.remove_all()


def command_line(world) -> Callable[[str], dict]:
    """`aws ec2`, with the endpoint that `halo up` prints."""
    page = world.cluster.up_for_people().stdout
    exported = re.search(r"^export AWS_ENDPOINT_URL_EC2=(\S+)", page, re.MULTILINE)
    assert exported, "halo up does not print AWS_ENDPOINT_URL_EC2"
    environment = world.cluster.environment() | {"AWS_ENDPOINT_URL_EC2": exported[1], "HOME": str(world.folder)}
    return lambda command: json.loads(clients.run(["aws", "ec2", *shlex.split(command)], environment, BOOT_SECONDS_MAX) or "{}")


def shown_by_openstack(openstack: Client, instance: dict, address: dict, volume: str) -> None:
    server = openstack.json(f"server show {ec2.uuid_of(instance['InstanceId'])}")
    assert (server["name"], server["status"], server["key_name"]) == ("web", "ACTIVE", "me"), server
    assert server["addresses"] == {"private": [instance["PrivateIpAddress"], instance["PublicIpAddress"]]}, (server, instance)
    assert [row["id"] for row in server["volumes_attached"]] == [ec2.uuid_of(volume)], server
    floating = openstack.json(f"floating ip show {ec2.uuid_of(address['AllocationId'])}")
    (interface,) = instance["NetworkInterfaces"]
    assert floating["floating_ip_address"] == address["PublicIp"] == instance["PublicIpAddress"], floating
    port = openstack.json(f"port show {floating['port_id']}")
    assert ec2.id_of("eni", port["id"]) == interface["NetworkInterfaceId"], (port, interface)
    assert ec2.id_of("vpc", port["network_id"]) == instance["VpcId"], (port, instance)
    assert ec2.id_of("subnet", port["fixed_ips"][0]["subnet_id"]) == instance["SubnetId"], (port, instance)
    (group,) = port["security_group_ids"]
    assert instance["SecurityGroups"] == [{"GroupId": ec2.id_of("sg", group), "GroupName": "ssh"}], instance
    (rule,) = openstack.json(f"security group rule list --ingress {group}")
    assert (rule["IP Protocol"], rule["Port Range"], rule["IP Range"]) == ("tcp", "22:22", "0.0.0.0/0"), rule
    assert [row["Name"] for row in openstack.json("keypair list")] == ["me"]


def made_by_openstack(cluster, openstack: Client, api, image: str) -> None:
    group = openstack.json("security group create other")["id"]
    server = openstack.json(f"server create --image {image} --flavor m1.tiny --key-name me --security-group {group} other")["id"]
    volume = ec2.id_of("vol", openstack.json("volume create --size 2 other")["id"])
    instance = ec2.wait_instance(api, ec2.id_of("i", server), "running")
    wanted = {"ImageId": ec2.id_of("ami", image), "InstanceType": "m1.tiny", "KeyName": "me", "RootDeviceType": "instance-store"}
    wanted |= {"SecurityGroups": [{"GroupId": ec2.id_of("sg", group), "GroupName": "other"}], "Tags": [{"Key": "Name", "Value": "other"}]}
    assert {field: instance.get(field) for field in wanted} == wanted, instance
    shown = ec2.wait_volume(api, volume, "available")
    assert (shown["Size"], shown["AvailabilityZone"], ec2.tags(shown)) == (2, "nova", {"Name": "other"}), shown
    api.delete_volume(VolumeId=volume)
    assert cluster.machines.status("DELETE", f"/servers/{server}") == 204
    ec2.wait_instance(api, instance["InstanceId"], "terminated")
