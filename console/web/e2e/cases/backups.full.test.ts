import { beforeAll, describe, expect, test } from "vitest";
import { type Cluster, canRunVms, checkPage, startCluster } from "../harness";
import { addBackupLocation, addImage, addResource, addVm, addVolume, openAs, rowShows } from "../harness/compute";
import { buttonsOf, choose, follow, navigate, shows, submit } from "../harness/steps";

const CONFIRM = "Type the name to confirm";

describe("backups", () => {
  let cluster: Cluster;
  const open = async (name: string, role: string, path: string) =>
    openAs(cluster, await cluster.createUser(name, role, cluster.project), path);
  beforeAll(async () => {
    cluster = await startCluster("--nodes", "1", ...(canRunVms ? ["--compute"] : []));
  });

  test("a member backs up, restores, retypes and schedules a volume, which a reader only sees", async () => {
    const page = await open("storage", "member", "backups");
    const facts = () => page.locator("main dl").first().textContent();
    await shows(page, "No backup location");
    await addBackupLocation(cluster, "vault");
    await cluster.api("volume", "POST", "/v3/types", { volume_type: { name: "bulk" } });
    await addVolume(cluster, {
      name: "data",
      size: 1,
      imageRef: await addImage(cluster, { name: "ones" }, Buffer.alloc(1 << 20, 1)),
    });
    const blank = await addVolume(cluster, { name: "blank", size: 1 });
    for (const Name of ["monday", "tuesday"]) {
      await navigate(page, "Volumes");
      await choose(page, "data", "Back up");
      await submit(page, { Name });
      await navigate(page, "Backups");
      await rowShows(page, Name, /Available.*vault/);
    }
    await choose(page, "monday of data", "Delete");
    await submit(page, { [CONFIRM]: "monday" });
    await page.getByRole("link", { name: "monday" }).waitFor({ state: "detached" });
    await follow(page, "tuesday");
    await shows(page, "Incremental");
    await choose(page, null, "Restore to a new volume");
    await submit(page);
    await navigate(page, "Volumes");
    await rowShows(page, "data-restored", /Available.*Yes/);
    await navigate(page, "Backups");
    await rowShows(page, "tuesday", "Available");
    await choose(page, "tuesday of data", "Restore to an existing volume");
    await submit(page, { Volume: blank, [CONFIRM]: "blank" });
    await expect.poll(facts).toContain("BootableYes");
    await choose(page, null, "Change type");
    await submit(page, { "Volume type": "bulk" });
    await expect.poll(facts).toContain("Typebulk");

    await choose(page, null, "Schedule backups");
    await submit(page, { Every: "6 hours", "Time in UTC": "08:30", "Backups to keep": "3" });
    await navigate(page, "Backups", "Schedules");
    await choose(page, "blank", "Edit");
    await submit(page, { Location: "vault" });
    const stored = await cluster.api<{ backup_schedule: object }>("volume", "GET", `/v3/backup-schedules/${blank}`);
    expect(stored.backup_schedule).toMatchObject({ interval_minutes: 360, offset_minutes: 150, keep: 3, container: "vault" });
    await choose(page, "blank", "Delete");
    await submit(page);
    await shows(page, "No schedules");
    await checkPage(page);

    // A real schedule takes 15 minutes to become overdue.
    const reader = await open("auditor", "reader", "volumes");
    const overdue = { ...stored.backup_schedule, status: "overdue", fail_reason: "The bucket is full." };
    await reader.route(/backup-schedules/, (route) => route.fulfill({ json: { backup_schedules: [overdue] } }));
    await navigate(reader, "Backups");
    expect(await buttonsOf(reader)).toEqual([]);
    await follow(reader, "Show schedules");
    await rowShows(reader, "blank", /The bucket is full.*Overdue/);
    await checkPage(reader);
  });

  test.runIf(canRunVms)("a VM comes back from its backup with another size", async () => {
    await addBackupLocation(cluster, "servers");
    const uuid = await addVolume(cluster, { name: "root", size: 1, imageRef: await addImage(cluster, { name: "tiny" }) });
    const root = { uuid, boot_index: 0, source_type: "volume", destination_type: "volume" };
    const network = await addResource(cluster, "network", { name: "backend" });
    await addResource(cluster, "subnet", { cidr: "10.2.0.0/24", ip_version: 4, network_id: network });
    await addVm(cluster, { name: "db", block_device_mapping_v2: [root], networks: [{ uuid: network }] });
    const page = await open("deploy", "member", "vms");
    await choose(page, "db", "Back up");
    await submit(page, { Name: "nightly", Location: "servers" });
    await navigate(page, "Backups");
    await rowShows(page, "nightly", /Available.*servers/);
    await choose(page, "nightly of db: root", "Restore VM");
    await checkPage(page);
    await submit(page, { Size: "2", Network: "backend" });
    await navigate(page, "VMs");
    await rowShows(page, "db-restored", "Running");
    expect(await cluster.api("compute", "GET", "/v2.1/servers/detail?name=db-restored")).toMatchObject({
      servers: [{ flavor: { id: "2" } }],
    });
  });
});
