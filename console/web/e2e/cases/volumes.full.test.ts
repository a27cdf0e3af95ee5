import type { Page } from "playwright-core";
import { beforeAll, describe, expect, test } from "vitest";
import { allowErrors, type Cluster, canRunVms, checkPage, openConsole, startCluster } from "../harness";
import { addImage, openAs, rowShows } from "../harness/compute";
import { buttonsOf, choose, click, fill, follow, menuOf, navigate, shows, submit, submitFails } from "../harness/steps";

const SLOW = { timeout: 240_000 };
const CONFIRM = "Type the name to confirm";

type Listed = { name: string; project: string; used_bytes: number; connection: { reads: { count: number } } | null };

async function createVolume(page: Page, Name: string): Promise<void> {
  await click(page, "Create volume");
  await submit(page, { Name, "Size in GiB": "1" });
  await rowShows(page, Name, "Available");
}

describe("volumes", () => {
  let cluster: Cluster;
  const listed = async (project: string): Promise<Listed[]> =>
    (await cluster.admin<Listed[]>("volume", "list")).filter((volume) => volume.project === project);
  beforeAll(async () => {
    cluster = await startCluster("--nodes", "1", ...(canRunVms ? ["--compute"] : []));
  });

  test("a member extends, snapshots, copies, edits and deletes a volume, which a reader only sees", async () => {
    const user = await cluster.createUser("storage");
    const page = await openAs(cluster, user, "volumes");
    await createVolume(page, "data");
    await choose(page, "data", "Extend");
    await submit(page, { "Size in GiB": "2" });
    await rowShows(page, "data", /Available\s*2(\.0)?\s*GiB/);
    await choose(page, "data", "Snapshot");
    await submit(page, { Name: "monday" });
    await follow(page, "Snapshots");
    await rowShows(page, "monday", "Available");
    await choose(page, "monday", "Create volume");
    await submit(page, { Name: "restored" });
    await navigate(page, "Volumes");
    await rowShows(page, "restored", "Available");
    await choose(page, "restored", "Edit");
    await submit(page, { Name: "template", Bootable: true, "Read-only": true });
    await follow(page, "template");
    await expect.poll(() => page.locator("main dl").textContent()).toContain("BootableYesRead-onlyYes");
    await choose(page, null, "Save as image");
    await submit(page);
    await navigate(page, "Images", "template");

    const reader = await openAs(cluster, await cluster.createUser("auditor", "reader", user.project), "volumes");
    await follow(reader, "data");
    await shows(reader, "monday");
    expect(await buttonsOf(reader)).toEqual([]);
    await checkPage(reader);

    await navigate(page, "Volumes");
    await choose(page, "data", "Delete");
    await submit(page, { "Also delete its 1 snapshot": true, [CONFIRM]: "data" });
    await expect.poll(() => listed(user.project)).toMatchObject([{ name: "template", size_bytes: 2 ** 31, used_bytes: 0 }]);
    await checkPage(page);
  });

  test("a quota that an administrator sets in the console refuses a clone", async () => {
    const user = await cluster.createUser("limited");
    const admin = await openConsole(cluster, { path: `/access/projects/${user.project}/quotas` });
    await choose(admin, "Volumes", "Edit");
    await submit(admin, { Limit: "1" });
    const page = await openAs(cluster, user, "volumes");
    await createVolume(page, "only");
    allowErrors(page, /413/);
    await choose(page, "only", "Clone");
    await submitFails(page, {}, /exceeded/i);
  });

  test.runIf(canRunVms)("a VM boots from a volume, takes and returns another, and a second VM boots from the first", async () => {
    const user = await cluster.createUser("deploy");
    await addImage(cluster, { name: "tiny" }, undefined, user);
    const page = await openAs(cluster, user, "volumes");
    const boot = async (fields: Record<string, string | boolean>): Promise<void> => {
      await fill(page.getByRole("main"), fields);
      await click(page, "Create VM");
      await follow(page, "Log");
      await page.getByRole("region", { name: "log", exact: true }).getByText(/READY/).waitFor(SLOW);
      await follow(page, "Overview");
    };
    await createVolume(page, "data");
    await navigate(page, "VMs", "Create VM");
    await boot({ "Root disk": "A new volume", "Size in GiB": "1" });
    await choose(page, await page.getByRole("table", { name: "Volumes" }).getByRole("link").innerText(), "Edit");
    await submit(page, { Name: "root" });
    expect(await menuOf(page, "root")).toEqual([
      "Snapshot",
      "Back up",
      "Schedule backups",
      "Clone",
      "Extend",
      "Save as image",
      "Edit",
    ]);
    await expect.poll(async () => (await listed(user.project))[1]?.connection?.reads.count).toBeGreaterThan(0);
    expect(await (await fetch(`${cluster.info.admin.endpoint}/metrics`)).text()).toMatch(
      /^halo_volume_io_requests_total\S+ [1-9]/m,
    );

    await click(page, "Attach volume");
    await submit(page, { Volume: "data" });
    await rowShows(page, "data", "In use");
    await checkPage(page);
    await choose(page, "data", "Detach");
    await submit(page);
    await navigate(page, "Volumes");
    await rowShows(page, "data", "Available");
    await choose(page, "data", "Attach");
    await submit(page, { "Delete the volume with the VM": true });
    await rowShows(page, "data", "In use");
    await navigate(page, "VMs");
    await choose(page, "vm-1", "Delete");
    await shows(page, "This also deletes 1 volume.");
    await shows(page, "1 volume is detached and kept.");
    await submit(page, { [CONFIRM]: "vm-1" });
    await expect.poll(() => listed(user.project), SLOW).toMatchObject([{ name: "root", status: "available", connection: null }]);

    await navigate(page, "Volumes");
    await rowShows(page, "root", "Available");
    await choose(page, "root", "Create VM");
    await boot({ "Delete the volume with the VM": true });
    await rowShows(page, "root", "In use");
  });

  // Last, because a second type adds to every volume's menu.
  test("an administrator sets and removes the limits of a type, to which a member changes a volume", async () => {
    await cluster.api("volume", "POST", "/v3/types", { volume_type: { name: "slow" } });
    const stored = () => cluster.api("volume", "GET", "/v3/qos-specs");
    const admin = await openConsole(cluster, { path: "/cluster/volume-types" });
    await choose(admin, "slow", "Set limits");
    await submit(admin, { "Total IOPS": "500", "Write MiB/s": "1.5" });
    await rowShows(admin, "slow", "Total IOPS: 500; Write MiB/s: 1.5");
    await choose(admin, "slow", "Set limits");
    await submit(admin, { "Total IOPS": "" });
    expect(await stored()).toMatchObject({ qos_specs: [{ specs: { total_iops_sec: "0", write_bytes_sec: "1572864" } }] });

    const page = await openAs(cluster, await cluster.createUser("archivist"), "volumes");
    expect(await page.getByText("Volume types").count()).toBe(0);
    await createVolume(page, "logs");
    await follow(page, "logs");
    await choose(page, null, "Change type");
    await submit(page, { "Volume type": "slow" });
    await expect.poll(() => page.locator("main dl").first().textContent()).toContain("Typeslow");

    await choose(admin, "slow", "Remove limits");
    await submit(admin);
    await rowShows(admin, "slow", "Unlimited");
    expect(await stored()).toMatchObject({ qos_specs: [] });
    await checkPage(admin);
  });
});
