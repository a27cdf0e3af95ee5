import { beforeAll, describe, expect, test } from "vitest";
import { allowErrors, type Cluster, canRunVms, checkPage, startCluster, type User, visit } from "../harness";
import { addImage, openAs, userWith } from "../harness/compute";
import { addFailingHost } from "../harness/host";
import { choose, click, fill, follow, menuOf, navigate, shows, submit, submitFails } from "../harness/steps";

const CONFIRM = "Type the name to confirm";

describe.runIf(canRunVms)("flavors, aggregates and hosts", () => {
  let cluster: Cluster;
  let admin: User;
  let host: string;
  const get = (path: string): Promise<unknown> => cluster.api("compute", "GET", `/v2.1/${path}`);
  beforeAll(async () => {
    cluster = await startCluster("--nodes", "1", "--compute");
    admin = await userWith(cluster, "admin");
    await addImage(cluster, { name: "tiny", visibility: "public" });
    [{ name: host }] = await cluster.admin<{ name: string }[]>("compute", "list");
  });

  test("a private flavor with extra specs, and a project's quota of groups", async () => {
    const user = await cluster.createUser("shop");
    const page = await openAs(cluster, admin, "vms");
    allowErrors(page, /status of 400/);
    await navigate(page, "Flavors");
    await click(page, "Create flavor");
    const fields = { Name: "<i>db</i>", "Ephemeral (GiB)": "2", "Swap (MiB)": "256", Private: true };
    await submitFails(page, { ...fields, "Extra specs": "hw:cpu_policy=dedicated" }, /hw:cpu_policy/);
    await submit(page, { "Extra specs": "hw:cpu_sockets=1\ntier=gold" }, /Access to/);
    await submit(page, { shop: true });
    await choose(page, fields.Name, "Edit");
    await submit(page, { "Extra specs": "tier=silver" });
    await shows(page, "tier=silver");

    const member = await openAs(cluster, user, "vms/new");
    const offer = member.getByRole("radio", { name: /<i>db.*2 GiB ephemeral 256 MiB swap/ });
    await offer.waitFor();
    await choose(page, fields.Name, "Choose projects");
    await submit(page, { shop: false });
    await visit(member, member.url());
    expect(await offer.count()).toBe(0);
    await choose(page, fields.Name, "Delete");
    await submit(page);
    await expect.poll(() => page.locator("tbody tr").count()).toBe(5);

    await visit(page, `/access/projects/${user.project}/quotas`);
    await choose(page, "Server groups", "Edit");
    await submit(page, { Limit: "3" });
    expect(await get(`os-quota-sets/${user.project}`)).toMatchObject({ quota_set: { server_groups: 3 } });
    await checkPage(page);
  });

  test("an aggregate puts a host into a zone", async () => {
    const page = await openAs(cluster, admin, "vms");
    await navigate(page, "Hosts", "Aggregates");
    await click(page, "Create aggregate");
    await submit(page, { Name: "rack", "Availability zone": "east", Metadata: "ssd=true" });
    await choose(page, "rack", "Choose hosts");
    await submit(page, { [host]: true });
    expect(await get("os-availability-zone")).toMatchObject({ availabilityZoneInfo: [{ zoneName: "east" }] });
    await choose(page, "rack", "Edit");
    await submit(page, { Name: "row", "Availability zone": "", Metadata: "gpu=no" });
    await page.getByRole("row", { name: `row ${host} — gpu=no Actions` }).waitFor();
    await choose(page, "row", "Choose hosts");
    await submit(page, { [host]: false });
    await choose(page, "row", "Delete");
    await submit(page);
    await shows(page, "No aggregates");
    await checkPage(page);
  });

  test("disable, force down and evacuate", async () => {
    const { silent } = await addFailingHost(cluster, "failing");
    const page = await openAs(cluster, admin, "vms/new");
    allowErrors(page, /status of 40[09]/);
    await page.getByText("Placement").click();
    await fill(page.locator("main"), { Host: "failing" });
    await click(page, "Create VM");
    await silent;
    await shows(page, "Running");
    await navigate(page, "Hosts");
    expect(await menuOf(page, "failing")).toEqual(["Disable", "Force down"]);
    await choose(page, host, "Disable");
    await submit(page, { Reason: "New fans" });
    await shows(page, /New fans/);
    await choose(page, "failing", "Force down");
    await submit(page);
    await choose(page, "vm-1", "Evacuate");
    await submitFails(page, { [CONFIRM]: "failing" }, /1 VM stayed on failing.*No valid host/);
    await click(page, "Cancel");
    await choose(page, host, "Enable");
    await shows(page, "Up");
    await choose(page, "failing", "Evacuate");
    await submit(page, { "New host": host, [CONFIRM]: "failing" });
    await page.getByRole("row", { name: new RegExp(`vm-1 Running .* ${host}`) }).waitFor({ timeout: 240_000 });
    await shows(page, "1 running");
    await checkPage(page);
    await choose(page, "vm-1 on failing", "Delete");
    await submit(page, { [CONFIRM]: "vm-1" });
    expect(await cluster.admin("compute", "copies")).toEqual([]);
    await choose(page, "failing", "Clear forced down");
    await expect.poll(() => menuOf(page, "failing")).toEqual(["Disable", "Force down"]);

    await choose(page, "vm-1", "Diagnostics");
    await shows(page, /B read, .*B written/);
    await click(page, "Done");
    await choose(page, "vm-1", "Set state");
    await submit(page);
    await shows(page, "Failed");
    await follow(page, "VM hours");
    await page.getByRole("row", { name: /\d\.\d\d/ }).waitFor();
    await checkPage(page);
  });

  test("a tab from before an upgrade asks for a reload", async () => {
    const page = await openAs(cluster, admin, "images");
    allowErrors(page, /script could not be loaded/);
    await page.route("**/assets/pages-*", (route) => route.fulfill({ status: 404 }), { times: 1 });
    await navigate(page, "Flavors");
    await click(page, "Reload");
    await shows(page, "m1.tiny");
  });

  test("drain, automatic restarts and balancing", async () => {
    const page = await openAs(cluster, admin, "vms");
    await navigate(page, "Hosts");
    await choose(page, host, "Drain");
    await shows(page, /vm-1 stays/);
    await submit(page);
    await follow(page, "Maintenance");
    await page.getByRole("cell", { name: "Stays", exact: true }).first().waitFor();
    await click(page, "Set restarts");
    await submit(page, { VMs: "All VMs on volumes", "Lease (seconds)": "90" });
    expect(await cluster.admin("compute", "ha")).toMatchObject({ mode: "all", lease_seconds: 90 });
    await click(page, "Set rate");
    await submit(page, { "Moves per hour": "4" });
    await shows(page, /up to 4 per hour/);
    await checkPage(page);
  });
});
