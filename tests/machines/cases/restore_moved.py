"""Two VMs move to another host after the backup. The restore starts neither on its old host, even while the new one is cut off."""

import host
from cases.evacuation import two_hosts
from computing import BOOT_SECONDS_MAX
from guest_volumes import cloud_on
from kit.waiting import wait_for


def run(world) -> None:
    with two_hosts(world) as (cluster, (a, b)), cloud_on(world, cluster) as cloud:
        openstack = cloud.openstack

        def hosts_of(server: str) -> list[str]:
            return [each.name for pid in host.emulators(server) for each in (a, b) if each.runs(pid)]

        def wait(condition, what: str) -> None:
            wait_for(condition, BOOT_SECONDS_MAX, what, lambda: [(cluster.machine(each), hosts_of(each)) for each in (local, on_volume)])

        openstack("compute service set --disable b nova-compute")
        local, _ = cloud.boot("local", "--image tiny")
        on_volume, guest = cloud.boot("on-volume", "--image tiny --boot-from-volume 1")
        openstack("compute service set --enable b nova-compute")
        guest.wait().on_disk("touch before")
        cluster.admin("metadata", "backup", "--to", a.folder / "backups")
        (backup,) = (a.folder / "backups").iterdir()

        world.say("evacuate")
        a.power_cycle()
        openstack("compute service set --down a nova-compute")
        for server in (local, on_volume):
            assert cluster.nova("POST", f"/servers/{server}/action", {"evacuate": {}}, "2.94")[0] == 200
            cluster.settle(server, "ACTIVE")
        guest.wait().on_disk("touch after")
        boot, emulators, console = guest.boot_id(), host.emulators(local), a.console(local)

        world.say("restore")
        with b.cut_off():
            cluster.destroy_metadata()
            cluster.restore(backup)
            a.control("run", "--detach")
            wait(lambda: "restore: a, b;" in cluster.problems().get("hosts_awaited", ""), "both hosts to be listed")
            cluster.admin("compute", "confirm-restore")
            wait(lambda: "Waiting for b." in cluster.machine(local).get("fault", {}).get("details", ""), "the start to be refused")
            wait(lambda: "restored" in cluster.machine(on_volume).get("fault", {}).get("message", ""), "the volume to be refused")
            assert hosts_of(local) == hosts_of(on_volume) == ["b"]
            assert "restore: b;" in cluster.problems()["hosts_awaited"]

        world.say("reconnect")
        wait(lambda: "restored" in str(cluster.last_action(on_volume)["message"]), "the restart")
        guest.wait(f"! grep {boot} /proc/sys/kernel/random/boot_id").on_disk("test -e before; test ! -e after")
        for server in (local, on_volume):
            assert cluster.settle(server, "ACTIVE")["OS-EXT-SRV-ATTR:host"] == "b" and hosts_of(server) == ["b"]
        assert host.emulators(local) == emulators and a.console(local) == console
        assert [(copy["host"], copy["name"]) for copy in cluster.admin("compute", "copies")] == [("a", "local")]
        assert not cluster.admin("compute", "unknown")["machines"]
