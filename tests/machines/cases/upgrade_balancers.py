"""A cluster of release 0.3 gets balancers and IPv6, but only on hosts with a new agent. An old host's VM is a member, and keeps its connection."""

import moving
from balancing import SERVE, Balancers, address, allow, bound_host, fixed_ip, wait_pages
from cases.upgrade_networks import replace
from moving import Vm, until


def run(world) -> None:
    with moving.hosts(world, halo=world.previous("0.3")) as (cloud, hosts):
        world.say("a guest on release 0.3")
        cluster, project, vm = cloud.cluster, cloud.project, Vm(cloud, hosts, "old", "--image tiny")
        port, router, network = project.port(vm.id), project.one("routers", ""), project.create("networks", name="six")
        allow(project, 80, "10.3.0.0/24")
        vm.guest.wait().run(SERVE)

        def add_subnet() -> tuple[int, dict]:
            return cluster.networks.post("/v2.0/subnets", {"subnet": {"network_id": network["id"], "ip_version": 6, "cidr": "2001:db8:1::/64"}})

        def add_balancer() -> tuple[int, dict]:
            return api.octavia.post("/v2/lbaas/loadbalancers", {"loadbalancer": {"vip_subnet_id": fixed_ip(port)["subnet_id"]}})

        def attach() -> tuple[int, dict]:
            return cluster.nova("POST", f"/servers/{vm.id}/os-interface", {"interfaceAttachment": {"net_id": network["id"]}})

        def upgrade(each) -> None:
            each.agent = world.halo.with_name("halo-agent")
            each.control("run", "--detach", "--replace")

        with vm.guest.session() as session:
            world.say("new nodes")
            for node in (1, 2, 3):
                replace(cluster, cluster.process(node=node), world.halo)
            assert (refusal := add_subnet())[0] == 409, refusal
            for change in (f"--route destination=10.9.0.0/24,gateway={address(port)}", "--external-gateway public --fixed-ip subnet=public"):
                assert "409" in (refusal := cloud.openstack.refused(f"router set {change} {router['id']}")), refusal

            world.say("one new agent, and the upgrade's end")
            upgrade(vm.other)
            cluster.admin("upgrade", "finish")
            until(lambda: add_subnet()[0] == 201, "the upgrade to take effect", add_subnet)
            cluster.up()
            api = Balancers(cluster, project)
            until(lambda: add_balancer()[0] == 201, "the new agent to report that it runs balancers", add_balancer)
            assert (refusal := attach())[0] == 409, refusal
            assert project.port(vm.id)["id"] == port["id"] and session.echoes()

            world.say("balancers avoid the old host")
            balancers = [api.wait(api.create(port)) for _ in range(3)]
            assert {bound_host(api.port(balancer), hosts) for balancer in balancers} == {vm.other}
            target = api.publish(balancers[0])
            wait_pages(target, "old")

            world.say("the other agent")
            upgrade(vm.host)
            until(lambda: attach()[0] == 200, "the new agent to take an IPv6 port", attach)
            wait_pages(target, "old")
            assert session.echoes()
        assert project.show("routers", router)["external_gateway_info"] == router["external_gateway_info"]
        api.remove_all()
