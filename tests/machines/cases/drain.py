"""One of three hosts is drained and then filled again by balancing, unnoticed by OpenTofu and by an EC2 client."""

import json
import subprocess
from collections import Counter
from pathlib import Path

import ec2
import moving
import tofu
from computing import READY
from kit.cluster import variables


def run(world) -> None:
    with moving.hosts(world, "abc") as (cloud, hosts), variables({"AWS_CA_BUNDLE": cloud.cluster.s3["ca_file"]}):
        cluster, api = cloud.cluster, ec2.client(ec2.first_key(cloud.cluster))
        terraform = tofu.workspace(world, Path(__file__).with_suffix(".tf"), cluster)
        cloud.openstack("compute service set --disable c nova-compute")
        terraform("apply", "-auto-approve")
        servers = {server["name"]: server["id"] for server in cluster.machines.get("/servers")["servers"]}
        for server in servers.values():
            cluster.wait_said(server, READY)

        def places() -> dict[str, str]:
            return {name: cluster.machine(server)["OS-EXT-SRV-ATTR:host"] for name, server in servers.items()}

        def watched(*words: str) -> dict:
            command = subprocess.Popen([cluster.halo, "admin", "compute", *words, "--wait", "--json", *cluster.place], stdout=subprocess.PIPE)

            def has_ended() -> bool:
                assert [one["State"]["Name"] for one in ec2.instances(api)] == ["running"] * 6
                assert len(cluster.machines.get("/servers?status=MIGRATING")["servers"]) <= 2
                return command.poll() is not None

            moving.until(has_ended, "the command to end")
            said = json.loads(command.communicate()[0])
            assert command.returncode == 0 and places()["vm-0"] != places()["vm-1"], (said, places())
            return said

        before, refused = places(), cluster.run("admin", "compute", "drain", "a", "--dry-run", *cluster.place)
        assert refused.returncode == 1 and "server group" in refused.stdout, refused
        cloud.openstack("compute service set --enable c nova-compute")
        assert {one["state"] for one in cluster.admin("compute", "drain", "a", "--dry-run")["servers"]} == {"planned"}
        assert places() == before

        world.say("drain")
        slow = [servers[name] for name, host in before.items() if host == "a"]
        for server in slow:
            hosts[0].virsh(f"migrate-setspeed {server} 1")
        cluster.admin("compute", "drain", "a")
        moving.until(lambda: any(one["percent"] for one in cluster.admin("compute", "drain", "a", "--status")["servers"]), "progress")
        cluster.kill_role("compute")
        for server in slow:
            hosts[0].virsh(f"migrate-setspeed {server} {moving.UNLIMITED_MIB}")
        cluster.up()
        assert not watched("drain", "a", "--status")["servers"] and "a" not in places().values()

        world.say("balance")
        cloud.openstack("compute service set --enable a nova-compute")
        assert not watched("balance", "--apply")["failed"]
        assert Counter(places().values())["a"] > 0, places()
        terraform("plan", "-detailed-exitcode")
        assert all(cluster.console(server).count(READY) == 1 for server in servers.values())
        assert any('"action":"drain"' in log.read_text() for log in cluster.data.glob("*/*audit*") if log.is_file())
