import { beforeAll, describe, expect, test } from "vitest";
import { allowErrors, type Cluster, canRunVms, checkPage, startCluster, type User } from "../harness";
import { addResource, openAs, resources, setQuota } from "../harness/compute";
import { choose, click, follow, navigate, shows, submit, submitFails } from "../harness/steps";

describe.runIf(canRunVms)("load balancers, IPv6 and routes", () => {
  let cluster: Cluster;
  let user: User;
  beforeAll(async () => {
    cluster = await startCluster("--nodes", "1", "--compute");
    user = await cluster.createUser("deploy");
    const add = (kind: string, fields: object): Promise<string> => addResource(cluster, kind, { name: "shop", ...fields }, user);
    const [external] = await resources(cluster, "networks?name=public");
    const router = await add("router", { external_gateway_info: { network_id: external?.id } });
    const subnet_id = await add("subnet", { cidr: "10.1.0.0/24", ip_version: 4, network_id: await add("network", {}) });
    await cluster.api("network", "PUT", `/v2.0/routers/${router}/add_router_interface`, { subnet_id }, { as: user });
  });

  test("a load balancer from creation to deletion", async () => {
    await setQuota(cluster, user, "load-balancer", "loadbalancer", 1);
    const page = await openAs(cluster, user, "load-balancers");
    // A poll may ask for a part that was just deleted.
    allowErrors(page, /status of 40[49]/);
    await click(page, "Create load balancer");
    await submit(page, { Name: "web", "Health monitor": "HTTP", "Interval in seconds": "1" });
    await navigate(page, "Usage");
    await shows(page.getByRole("region", { name: "Load balancing" }), "Full");
    await navigate(page, "Load balancers", "web");
    await shows(page, /HTTP check of \/ every 1 s/);
    await click(page, "Add member");
    await submit(page, { Address: "10.1.0.99" });
    await page.getByRole("row", { name: /10.1.0.99:80.*Failing/ }).waitFor();
    await choose(page, null, "Attach floating IP");
    await submit(page);
    expect(await resources(cluster, "floatingips")).toMatchObject([{ port_id: expect.any(String) }]);

    await click(page, "Add listener");
    await submitFails(page, { Protocol: "TCP" }, /^[^{]*port/i);
    await submit(page, { Port: "443", "PROXY protocol": "Version 2" });
    await choose(page, "tcp-443", "Add health monitor");
    await submit(page);
    await shows(page, /PROXYV2.*TCP check/);
    await checkPage(page);
    for (const [row, item] of [
      ["10.1.0.99:80", "Remove"],
      ["http-80", "Stop monitoring"],
      ["TCP 443", "Delete"],
      ["tcp-443", "Delete"],
      [null, "Delete"],
    ] as const) {
      await choose(page, row, item);
      await submit(page);
    }
    await shows(page, "No load balancers");
    expect(await resources(cluster, "ports?device_owner=Octavia")).toEqual([]);
  });

  test("an IPv6 subnet and rule", async () => {
    const page = await openAs(cluster, user, "networks");
    await follow(page, "shop");
    await click(page, "Add subnet");
    await submit(page, { Name: "six", "Address range": "fd00:1::/64", "IPv6 addresses": "Stateful DHCPv6" });
    await page.getByRole("row", { name: /fd00:1::\/64.*Stateful DHCPv6/ }).waitFor();
    await navigate(page, "Security groups", "default");
    await click(page, "Add rule");
    await submit(page, { Traffic: "Ping (all ICMP)", "Address range": "::/0" });
    await page.getByRole("row", { name: /All ICMPv6.*Anywhere \(IPv6\)/ }).waitFor();
  });

  test("a router's gateway address and routes", async () => {
    const page = await openAs(cluster, user, "routers");
    await follow(page, "shop");
    for (const wanted of [true, false]) {
      await choose(page, null, "Edit");
      await page.getByLabel("Gateway address in").first().setChecked(wanted);
      await submit(page);
      expect(await resources(cluster, "ports?device_owner=network:router_gateway")).toHaveLength(Number(wanted));
    }
    await click(page, "Add route");
    await submit(page, { Destination: "10.9.0.0/24", "Next hop": "10.1.0.9" });
    await choose(page, "10.9.0.0/24 via 10.1.0.9", "Remove");
    await submit(page);
    await shows(page, "No extra routes");
    await checkPage(page);
  });
});
