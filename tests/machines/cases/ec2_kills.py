"""SIGKILL of every compute process during RunInstances, then the client's retry: one VM, and no other volume or port.

The kills are spread over the time that an undisturbed request takes. The last one comes after the response, which the client then ignores.
"""

import collections
import os
import select
import signal
import time
import uuid

import ec2
import host
from computing import BOOT_SECONDS_MAX
from kit.keystone import Service
from kit.waiting import alive, wait_for

MOMENTS = 8
DISKS = {"a local disk": (), "two volumes": ("/dev/vda", "/dev/sdf")}


def run(world) -> dict:
    cluster, figures = world.cluster, {}
    key, image = ec2.first_key(cluster), cluster.image(world.image.read_bytes(), "qcow2")
    for name, devices in DISKS.items():
        parameters = ec2.one_tiny(image)
        for number, device in enumerate(devices, 1):
            mapping = {"DeviceName": device, "Ebs.VolumeSize": 1, "Ebs.DeleteOnTermination": "true"}
            parameters |= {f"BlockDeviceMapping.{number}.{field}": value for field, value in mapping.items()}
        requests = (ec2.signed(key, "RunInstances", parameters | {"ClientToken": uuid.uuid4()}) for _ in range(MOMENTS + 3))
        # The first request also creates the network, so the second one gives the time.
        for _ in range(2):
            request, begun = next(requests), time.monotonic()
            vm = started(request)
            seconds = time.monotonic() - begun
            terminate_the_only_one(cluster, vm, len(devices))
        left = collections.Counter()
        for delay in (*(seconds * moment / MOMENTS for moment in range(MOMENTS)), ec2.SECONDS_MAX):
            request = next(requests)
            cut_short(cluster, request, delay)
            state = ", ".join(f"{len(found)} {kind}" for kind, found in resources(cluster).items())
            world.say(f"{name}, killed within {delay * 1000:.0f} ms: {state}")
            left[state] += 1
            terminate_the_only_one(cluster, started(request), len(devices))
        figures[f"{name}, found before the retry"] = "; ".join(f"{count} x ({state})" for state, count in left.items())
    cluster.remove_all()
    return figures


def cut_short(cluster, request: ec2.Request, delay: float) -> None:
    """Kills after this many seconds, or when the response arrives. Then restarts the cluster."""
    victims = [process["pid"] for process in cluster.info["processes"] if "compute" in process["role"]]
    connection = request.send()
    select.select([connection.sock], [], [], delay)
    for pid in victims:
        os.kill(pid, signal.SIGKILL)
    connection.close()
    wait_for(lambda: not any(map(alive, victims)), ec2.SECONDS_MAX, "the processes to die")
    cluster.up()


def started(request: ec2.Request) -> str:
    """Retries after a server error, as AWS's clients do; returns the instance's id."""
    responses = []
    wait_for(lambda: responses.append(request.ask()) or responses[-1][0] < 500, ec2.SECONDS_MAX, "RunInstances to succeed")
    status, document = responses[-1]
    assert status == 200, (status, list(document.itertext()))
    return document.findtext(".//{*}instanceId")


def resources(cluster) -> dict[str, list[str]]:
    ports = [port for port in cluster.networks.get("/v2.0/ports")["ports"] if not port["device_owner"].startswith("network:")]
    volumes = Service(cluster.info["keystone"], "volumev3").get("/volumes")["volumes"]
    found = {"servers": cluster.machines.get("/servers")["servers"], "ports": ports, "volumes": volumes}
    return {kind: sorted(row["id"] for row in rows) for kind, rows in found.items()}


def terminate_the_only_one(cluster, vm: str, volumes: int) -> None:
    def wait_only(**wanted: list[str]) -> None:
        wait_for(lambda: resources(cluster) == wanted, BOOT_SECONDS_MAX, f"only {wanted}", lambda: resources(cluster))

    api, server = ec2.client(ec2.first_key(cluster)), ec2.uuid_of(vm)
    instance = ec2.wait_instance(api, vm, "running")
    attached = sorted(ec2.uuid_of(mapping["Ebs"]["VolumeId"]) for mapping in instance["BlockDeviceMappings"])
    assert len(attached) == volumes, instance
    wait_only(servers=[server], ports=[ec2.uuid_of(instance["NetworkInterfaces"][0]["NetworkInterfaceId"])], volumes=attached)
    assert host.domains() == [server] and len(host.emulators(server)) == 1, host.traces()
    api.terminate_instances(InstanceIds=[vm])
    wait_only(servers=[], ports=[], volumes=[])
    host.wait_clean()
