"""A floating IP follows keepalived when a guest and then a host dies. Outbound connections keep the router's gateway address."""

import time

import host
import moving
import rack
from balancing import SERVE, address, allow, bound_host, curl, restart_agent, wait_pages
from cases.host_loss import LEASE_SECONDS
from keepalived import Keepalived
from kit.waiting import kill
from moving import until
from ssh import Guest


def run(world) -> dict:
    with moving.hosts(world) as (cloud, hosts):
        cluster, project = cloud.cluster, cloud.project
        cluster.admin("compute", "ha", "--lease", LEASE_SECONDS)
        network, router = project.one("networks", "name=inner")["id"], project.one("routers", "")
        virtual, image = project.create("ports", network_id=network), cluster.images.get("/v2/images")["images"][0]["id"]
        allow(project, 80)

        world.say("two guests")
        servers, guests = {}, {}
        for each in hosts:
            port = project.create("ports", network_id=network, allowed_address_pairs=[{"ip_address": address(virtual)}])
            servers[each] = project.boot(each.name, image, {"port": port["id"]}, availability_zone=f"nova:{each.name}")
            # With floating IPs of their own, they would not use the gateway address.
            guests[each] = Guest(world.key, address(port), prefix=(*each.enter, "ip", "netns", "exec", f"halo-{network}"))
        for each, guest in guests.items():
            guest.wait().run(SERVE)
            wait_source(guest, each.address)

        world.say("gateway address")
        cloud.openstack(f"router set --external-gateway public --fixed-ip subnet=public {router['id']}")
        gateway = project.one("ports", f"device_id={router['id']}&device_owner=network:router_gateway")
        assert project.show("routers", router)["external_gateway_info"]["external_fixed_ips"] == gateway["fixed_ips"]
        for guest in guests.values():
            wait_source(guest, address(gateway))
        lost = bound_host(project.show("ports", gateway), hosts)
        (kept,) = set(hosts) - {lost}

        world.say("keepalived")
        with Keepalived(guests[kept], address(virtual)) as first:
            first.wait("MASTER")
            target = project.floating_ip(virtual)["floating_ip_address"]
            with Keepalived(guests[lost], address(virtual)) as second:
                second.wait("BACKUP")
                wait_pages(target, kept.name)

                world.say("kill the active guest")
                kill(*host.emulators(servers[kept]))
                figures = {"guest killed": follow(target, lost, second)}
                cluster.act(servers[kept], "reboot", {"type": "HARD"})
                cluster.settle(servers[kept], "ACTIVE")
                guests[kept].wait().run(SERVE)
                with Keepalived(guests[kept], address(virtual)) as third:
                    third.wait("BACKUP")
                    wait_pages(target, lost.name)

                    world.say("kill the host of the active guest and of the gateway address")
                    lost.power_cycle()
                    begun = time.monotonic()
                    figures["host killed"] = follow(target, kept, third)
                    wait_source(guests[kept], address(gateway))
                    figures["power-off to gateway address"] = f"{time.monotonic() - begun:.0f} s"
                    assert bound_host(project.show("ports", gateway), hosts) is kept

                    world.say("the host returns")
                    restart_agent(cluster, lost)
                    wait_pages(target, kept.name)
                    wait_source(guests[kept], address(gateway))
        project.delete("floatingips", project.one("floatingips", ""))
        project.update("routers", router, external_gateway_info={})
        assert not project.find("ports", "device_owner=network:router_gateway")
        return figures


def wait_source(guest: Guest, source: str) -> None:
    guest.wait(f"seen=$(timeout 5 wget -q -O - http://{rack.OUTSIDE}/); echo $seen; test x$seen = x{source}")


def follow(target: str, to: rack.Host, daemon: Keepalived) -> str:
    begun = time.monotonic()
    until(lambda: curl(target, connect_seconds=0.3) == to.name, f"the floating IP to reach {to.name}", lambda: daemon.log)
    reached = time.monotonic()
    return f"curl works after {reached - begun:.1f} s, {reached - daemon.wait('MASTER'):.1f} s after keepalived's switch"
