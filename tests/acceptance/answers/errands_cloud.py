"""What release 0.3 added to OpenStack's APIs: Neutron, Cinder, and Nova's actions, flavors and placement."""

from __future__ import annotations

import json

from answers.desk import Desk
from answers.errands_services import ABSENT, Script
from kit.waiting import wait_for

SECONDS_MAX = 120


def openstack(desk: Desk, commands: str) -> None:
    desk.run("openstack", stdin=f"{commands}\nquit\n".encode())


def networks(desk: Desk) -> None:
    """Each kind of resource. The networks and the router stay for later errands."""
    openstack(
        desk,
        """
        network create --external --default --provider-network-type flat --provider-physical-network physnet1 outside
        subnet create --network outside --subnet-range 203.0.113.0/24 --no-dhcp outside
        network create --mtu 1400 --tag blue inner
        subnet create --network inner --subnet-range 192.168.7.0/24 --dns-nameserver 192.0.2.53 inner
        subnet create --network inner --subnet-range 192.168.7.0/25 overlaps
        network set --description private inner
        network list --long
        subnet list
        router create outward
        router set --external-gateway outside outward
        router add subnet outward inner
        router show outward
        security group create web
        security group rule create --protocol tcp --dst-port 80:89 --remote-ip 192.0.2.0/24 web
        security group rule create --protocol tcp --dst-port 80:89 --remote-ip 192.0.2.0/24 web
        security group rule list web
        port create --network inner --fixed-ip ip-address=192.168.7.10 --security-group web spare
        port create --network inner --fixed-ip ip-address=192.168.7.10 taken
        port set --allowed-address ip-address=192.168.7.200 spare
        floating ip create --floating-ip-address 203.0.113.50 --port spare outside
        floating ip list
        security group delete web
        floating ip delete 203.0.113.50
        port delete spare
        router remove subnet outward inner
        security group delete web
        router create unused
        router delete unused
        quota set --routers 3 default
        """,
    )
    curl = Script(desk, "network")
    # The project's automatic network is older than the external one, so it has no router yet.
    (subnet,) = json.loads(curl("GET", "/v2.0/subnets?cidr=10.0.0.0/16"))["subnets"]
    (router,) = json.loads(curl("GET", "/v2.0/routers"))["routers"]
    curl("PUT", f"/v2.0/routers/{router['id']}/add_router_interface", body={"subnet_id": subnet["id"]})
    curl("GET", "/")
    for path in ("extensions", "quotas/default/details", f"ports/{ABSENT}", "networks?limit=1&sort_key=name&sort_dir=desc"):
        curl("GET", f"/v2.0/{path}")
    curl("POST", "/v2.0/networks", body={"network": {"colour": "blue"}})


def volumes(desk: Desk) -> None:
    """A volume with a snapshot, a clone and a volume from the snapshot; types and quotas. `data` stays for `actions`."""
    curl = Script(desk, "volume")

    def step(commands: str) -> None:
        openstack(desk, commands)
        wait_for(lambda: 'ing"' not in curl("GET", "/v3/volumes/detail") + curl("GET", "/v3/snapshots/detail"), SECONDS_MAX, commands)

    step("volume type create --property storage_policy=Policy-0 plain\nvolume type list --long\nvolume create --size 1 --property colour=blue data")
    step("volume snapshot create --volume data monday\nvolume create --image boot --size 1 imaged")
    step("volume create --snapshot monday restored\nvolume create --source data --size 2 clone")
    step(
        """
        volume delete data
        volume set --size 3 --name larger --bootable clone
        volume snapshot set --property kept=yes monday
        volume create --size 5000 refused
        quota set --volumes 20 default
        """
    )
    openstack(desk, "volume list --long\nvolume show imaged\nvolume snapshot list --long\nquota show --volume --usage")
    with desk.keeping_all():
        for path in ("volumes/detail?name=restored", "volumes/summary", "snapshots/detail", "messages", "limits", f"volumes/{ABSENT}"):
            curl("GET", f"/v3/default/{path}", "-H", "OpenStack-API-Version: volume 3.59")
    step("volume delete restored larger imaged\nvolume snapshot delete monday\nvolume type delete plain")


def actions(desk: Desk) -> None:
    """A server with a custom flavor in a group, which gets a volume and goes through the actions."""
    openstack(
        desk,
        """
        flavor create --id custom --vcpus 1 --ram 256 --disk 1 --property hw:watchdog_action=reset custom
        aggregate create --property ssd=true fast
        aggregate add host fast simulated
        aggregate list --long
        aggregate remove host fast simulated
        server group create --policy anti-affinity apart
        server group list
        compute service list
        quota set --instances 20 default
        server create --image boot --flavor custom --nic net-id=inner,v4-fixed-ip=192.168.7.20 --wait actor
        server set --name renamed --property colour=blue --tag web actor
        server add volume renamed data
        """,
    )
    curl = Script(desk, "compute")
    version = ("-H", "X-OpenStack-Nova-API-Version: 2.96")
    server = f"/v2.1/servers/{json.loads(curl('GET', '/v2.1/servers'))['servers'][0]['id']}"
    with desk.keeping_all():
        for path in ("os-volume_attachments", "os-interface", "metadata", "tags"):
            curl("GET", f"{server}/{path}", *version)
    for action in ("lock", "unlock", "pause", "unpause", "suspend", "resume", "resize", "confirmResize"):
        curl("POST", f"{server}/action", body={action: {"flavorRef": "1"} if action == "resize" else None})
        wait_for(lambda: not json.loads(curl("GET", server))["server"]["OS-EXT-STS:task_state"], SECONDS_MAX, action)
    with desk.keeping_all():
        curl("GET", server, *version)
    openstack(desk, "server remove volume renamed data\nserver delete --wait renamed\nflavor delete custom\naggregate delete fast")
