import { randomBytes } from "node:crypto";
import { mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import type { Locator, Page } from "playwright-core";
import { beforeAll, expect, test } from "vitest";
import type { ChangePlan, FullStatus, RingStatus, Traffic } from "../../src/api/admin.generated";
import { formatBytes, formatNumber, plural } from "../../src/ui/format";
import { allowErrors, type Cluster, checkPage, full, openConsole, startCluster } from "../harness";
import { choose, click, submit } from "../harness/steps";

const [OBJECTS, SIZE] = [60, 256 * 1024];
const SLOWLY = { timeout: 180_000, interval: 500 };
let cluster: Cluster;
let page: Page;

const status = (): Promise<FullStatus> => cluster.admin("status");
const ring = async (): Promise<RingStatus> => JSON.parse(await cluster.halo("ring", "status", "--json"));
const region = (name: string): Locator => page.getByRole("region", { name, exact: true });
const disk = (id: number): Locator => page.getByRole("listitem", { name: `Disk ${id}`, exact: true });

async function throttle(mibPerSecond: string): Promise<void> {
  await click(page, "Throttle");
  await page.getByLabel("MiB/s per disk").fill(mibPerSecond);
  await submit(page);
}

async function ringSettled(): Promise<void> {
  await expect.poll(async () => (await ring()).phase, SLOWLY).toBe("settled");
}

async function showsPlan(...command: string[]): Promise<number | undefined> {
  const { rings } = await cluster.admin<ChangePlan>("device", ...command, "--dry-run");
  const replicas = rings[0]?.replicas_moved ?? 0;
  expect(replicas).toBeGreaterThan(0);
  await page.getByRole("dialog").getByText(formatNumber(replicas), { exact: true }).waitFor();
  return replicas;
}

beforeAll(async () => {
  cluster = await startCluster("--devices", "2");
  await cluster.createBucket("data");
  const options = { body: randomBytes(SIZE) };
  for (let count = 0; count < OBJECTS; count++) await cluster.s3("PUT", `data/${count}`, options);
  page = await openConsole(cluster, { path: "/cluster" });
});

test("a node joins, and the map shows its data arriving", async () => {
  await region("Health").getByText("The cluster is healthy.").waitFor(SLOWLY);
  await cluster.up("--nodes", "4");
  await disk(6).getByText("Not in a ring").waitFor();
  await cluster.halo("ring", "throttle", "32K");
  await cluster.halo("ring", "pause");
  await cluster.halo("ring", "apply", join(cluster.data, "object.ring"));
  await region("Zone 4")
    .getByRole("img", { name: /arriving/ })
    .first()
    .waitFor();
  // The throttle leaves minutes between these two clicks.
  await click(page, "Resume");
  await click(page, "Pause");
  await region("Rebalance").getByText("Paused").waitFor();
  await throttle("0.5");
  expect(await ring()).toMatchObject({ paused: true, bytes_per_second_max: 512 * 1024 });
  await checkPage(page);
});

test("the numbers equal those of halo admin --json", async () => {
  const missing = async (): Promise<string[]> => {
    const [{ devices }, moving] = await Promise.all([status(), ring()]);
    const expected: [Locator, string][] = [
      [region("Rebalance"), `"${formatNumber(moving.partitions_copied)} of ${plural(moving.partitions_total, "partition")}`],
      [region("Rebalance"), `${formatBytes(moving.bytes_copied)} of about ${formatBytes(moving.bytes_total_estimate)}`],
      ...devices.map((one): [Locator, string] => [disk(one.device), `"${formatBytes(one.used_bytes)} of `]),
    ];
    const checked = expected.map(async ([place, text]) => ((await place.ariaSnapshot()).includes(text) ? [] : text));
    return (await Promise.all(checked)).flat();
  };
  await expect.poll(missing, SLOWLY).toEqual([]);
  const traffic = (): Promise<Traffic> => cluster.admin("traffic");
  await expect.poll(traffic, SLOWLY).toMatchObject({ total: { bytes_in: OBJECTS * SIZE }, not_counted: [] });
  const isShown = async (): Promise<boolean> =>
    page.getByText(`${(await traffic()).total.requests} requests and 0 server errors`).isVisible();
  await expect.poll(isShown, SLOWLY).toBe(true);
});

test("a system reader sees the state and no way to change it", async () => {
  const user = await cluster.createUser("auditor", "reader");
  await expect(cluster.api("admin", "GET", "/v1/overview", undefined, { as: user })).rejects.toThrow("403");
  await cluster.setRole("PUT", user.id, "reader", "system");
  const reader = await openConsole(cluster, { user, path: "/cluster" });
  await reader.getByText("Paused").waitFor();
  await expect.poll(() => reader.getByRole("region", { name: "Rebalance" }).getByRole("button").count()).toBe(0);
  await reader.getByRole("button", { name: "Actions for disk 0" }).click();
  await expect.poll(() => reader.getByRole("menuitem").allInnerTexts()).toEqual(["Details"]);
});

test("the rebalance resumes and ends", async () => {
  await throttle("0");
  await click(page, "Resume");
  await ringSettled();
});

test("a drain moves what its dry run showed, and can be aborted", async () => {
  allowErrors(page, /status of 409/);
  await cluster.halo("ring", "pause");
  await choose(page, "disk 7", "Drain");
  await expect.poll(() => page.getByRole("dialog").locator("[aria-busy=true]").count()).toBe(0);
  const override = page.getByLabel("moved in the last hour");
  if (!(await override.isVisible())) await page.getByText("Overrides").click();
  await override.check();
  const replicas = await showsPlan("drain", "7", "--min-part-hours", "0");
  expect((await ring()).phase).toBe("settled");
  const sent = page.waitForRequest((request) => /"plan":"\w+"/.test(request.postData() ?? ""));
  await Promise.all([submit(page), sent]);
  await disk(7).getByText("Draining").waitFor();
  expect((await ring()).partitions_total).toBe(replicas);
  await click(page, "Abort");
  await submit(page);
  expect((await ring()).reason).toBe("abort");
});

test("a disk fails, and is replaced after a dry run", async () => {
  const folder = join(cluster.data, "node-2/device-0");
  renameSync(folder, `${folder}-broken`);
  await disk(2).getByText("Offline").waitFor();
  await region("Health")
    .getByText(/degraded: a disk/)
    .waitFor();
  await region("Health")
    .getByText(/device 2 on node 2.*(mount|replace) the disk/)
    .waitFor();
  await choose(page, "disk 2", "Mark as failed");
  await submit(page);
  await disk(2).getByText("Failed").waitFor();
  mkdirSync(folder);
  await choose(page, "disk 2", "Replace");
  const replicas = await showsPlan("replace", "2");
  await expect(cluster.admin("device", "replace", "2", "--plan", "0")).rejects.toThrow("the plan has changed");
  expect((await ring()).failed_devices).toEqual([2]);
  await checkPage(page);
  await submit(page);
  await expect.poll(async () => (await status()).placement[2]).toMatchObject({ zone: 2, failed: false, partitions: replicas });
});

test.runIf(full)("a drain covers all policies, and the folder's builders follow it", async () => {
  await ringSettled();
  await cluster.admin("policy", "create", "pair", "--copies", "2");
  const endsAsPlanned = (id: number, { rings }: ChangePlan): Promise<void> => {
    const state = rings.some((one) => one.replicas_waiting > 0) ? "Partly drained" : "Drained";
    return disk(id).getByText(state, { exact: true }).waitFor(SLOWLY);
  };
  await endsAsPlanned(7, await cluster.api("admin", "POST", "/v1/devices/7/drain", { min_part_hours: 0 }));
  await endsAsPlanned(5, await cluster.admin("device", "drain", "5", "--min-part-hours", "0"));
  expect((await status()).placement.flatMap((one) => (one.weight === 0 ? one.device : []))).toEqual([5, 7, 5, 7]);
  expect(await cluster.halo("ring", join(cluster.data, "object.builder"))).toContain(`version ${(await ring()).version}`);
});

test("a lost node is named, and a cluster that does not respond is unknown", async () => {
  allowErrors(page, /Failed to load resource/);
  await cluster.kill(1);
  await region("Health").getByText("degraded: a node is unreachable").waitFor();
  await disk(0).getByText("Unreachable").waitFor();
  await expect.poll(async () => (await cluster.admin<Traffic>("traffic")).total.bytes_in).toBe(OBJECTS * SIZE);
  if (full) await page.getByText("not counted: node 1.").waitFor(SLOWLY);
  await cluster.kill(2);
  await cluster.kill(3);
  await page.getByText("The cluster is unavailable").waitFor();
  await cluster.kill(4);
  await region("Health").getByText("The cluster's health is unknown.").waitFor();
  await checkPage(page);
});
