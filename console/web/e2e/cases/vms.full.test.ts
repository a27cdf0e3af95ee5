import { randomUUID } from "node:crypto";
import { chmodSync } from "node:fs";
import { beforeAll, describe, expect, test } from "vitest";
import {
  allowErrors,
  type Cluster,
  canRunVms,
  checkPage,
  downloaded,
  openConsole,
  shell,
  startCluster,
  tinyImage,
  visit,
} from "../harness";
import { addImage, openAs, resources, setQuota } from "../harness/compute";
import { buttonsOf, choose, click, fill, follow, menuOf, shows, submit } from "../harness/steps";

const BOOT = { timeout: 240_000 };
const SSH_OPTIONS = "-F none -oBatchMode=yes -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oConnectTimeout=20";

describe.runIf(canRunVms)("VMs", () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster("--nodes", "1", "--compute");
  });

  test("a new user uploads an image, starts a VM with the defaults, reads its log, logs in and deletes it", async () => {
    const user = { name: "deploy", password: randomUUID(), project: await cluster.createProject("shop") };
    const admin = await openConsole(cluster, { path: "/access/users" });
    await click(admin, "Create user");
    await submit(admin, { Name: user.name, Password: user.password, "Repeat the password": user.password, Project: "shop" });

    const page = await openAs(cluster, user, "vms");
    await follow(page, "Create VM");
    await shows(page, "There is no image to boot from");
    await click(page, "Upload image");
    await submit(page, { File: tinyImage() });
    await click(page, "Add key pair");
    await submit(page, { Name: "laptop", "Generate a new key": true });
    const key = await downloaded(page, () => click(page, "Download private key"));
    await click(page, "Done");
    await click(page, "Create VM");
    await follow(page, "Log");
    await page.getByText("READY").waitFor(BOOT);

    await follow(page, "Overview");
    await click(page, "Allow SSH");
    await submit(page);
    const command = await page.getByRole("region", { name: "SSH command" }).innerText();
    chmodSync(key.path, 0o600);
    await expect.poll(() => shell(`${command} ${SSH_OPTIONS} -i '${key.path}' hostname`), BOOT).toBe("vm-1\n");
    expect(await resources(cluster, "security-groups?name=ssh")).toMatchObject([
      { security_group_rules: [{ port_range_max: 22 }] },
    ]);
    await checkPage(page);

    const reader = await openAs(cluster, await cluster.createUser("auditor", "reader", user.project), "vms");
    await expect.poll(() => reader.locator("main a:not(th a)").allInnerTexts()).toEqual(["vm-1"]);
    await follow(reader, "vm-1");
    await expect.poll(() => buttonsOf(reader)).toEqual(["Copy SSH command"]);
    await expect
      .poll(() => reader.getByLabel("Sections").getByRole("link").allInnerTexts())
      .toEqual(["Overview", "Metrics", "History"]);
    for (const link of [
      "History",
      "VMs",
      "Key pairs",
      "Networks",
      "private",
      "Routers",
      "private",
      "Floating IPs",
      "Security groups",
      "ssh",
      "Usage",
    ]) {
      await follow(reader, link);
      expect(await buttonsOf(reader), link).toEqual([]);
    }
    await checkPage(reader);

    await choose(page, null, "Delete");
    await submit(page, { "Type the name to confirm": "vm-1" });
    await shows(page, "No VMs");
    expect(await cluster.api("compute", "GET", "/v2.1/servers?all_tenants=1")).toEqual({ servers: [] });
  });

  test("a failed VM, a full quota and a missing host each name their cause", async () => {
    const user = await cluster.createUser("backup");
    await addImage(cluster, { name: "large", min_disk: 100 }, Buffer.alloc(512), user);
    await setQuota(cluster, user, "compute", "servers", 1);
    const page = await openAs(cluster, user, "vms/new");
    await click(page, "Create VM");
    await shows(page.getByRole("alert"), /No valid host was found.*161 GiB of disk/);
    await expect.poll(() => menuOf(page, null)).toEqual(["Delete"]);
    await follow(page, "Usage");
    await shows(page, "1 of 1");
    await follow(page, "VMs");
    await follow(page, "Create VM");
    await shows(page, /uses 1 of 1 VMs/);
    await expect.poll(() => page.getByRole("button", { name: "Create VM" }).isDisabled()).toBe(true);
    await follow(page, "Cancel");
    await choose(page, "vm-1", "Delete");
    await submit(page, { "Type the name to confirm": "vm-1" });

    await addImage(cluster, { name: "other CPU", hw_architecture: "aarch64" }, Buffer.alloc(512), user);
    await visit(page, `/projects/${user.project}/vms/new`);
    await fill(page.locator("main"), { Name: "kept", Image: "other CPU" });
    allowErrors(page, /status of 400/);
    await click(page, "Create VM");
    await shows(page.getByRole("alert"), /hw_architecture/);
    await expect.poll(() => page.getByLabel("Name").inputValue()).toBe("kept");

    const [host] = await cluster.admin<{ name: string }[]>("compute", "list");
    await cluster.api("admin", "DELETE", `/v1/compute/hosts/${host?.name}`);
    await page.reload();
    await shows(page, "No host is up");
    await checkPage(page);
  });
});
