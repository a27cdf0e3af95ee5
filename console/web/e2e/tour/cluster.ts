import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { expect } from "vitest";
import type { Traffic } from "../../src/api/admin.generated";
import type { Cluster, Tour } from "../harness";
import { settings } from "../harness/settings";
import { choose } from "../harness/steps";

/** Screenshots get two minutes of changing load, so that their charts have a shape. */
async function fill(cluster: Cluster): Promise<void> {
  await cluster.createBucket("telemetry");
  const body = randomBytes(2 ** 20);
  const end = Date.now() + (settings.screenshots ? 120_000 : 0);
  for (let round = 0; round < 12 || Date.now() < end; round++) {
    const key = `telemetry/segments/${round}.bin`;
    await cluster.s3("PUT", key, { body: body.subarray(0, body.length * (0.6 + 0.4 * Math.sin(round / 25))) });
    if (!settings.screenshots) continue;
    for (let read = 0; read < 3 + 2 * Math.sin(round / 14); read++) await cluster.s3("GET", key);
    await new Promise((resolve) => setTimeout(resolve, 400));
  }
  // A backup counts only if it is on another file system than the metadata.
  const folder = mkdtempSync("/dev/shm/halo-backup-");
  await cluster.admin("metadata", "backup", "--to", folder).finally(() => rmSync(folder, { recursive: true }));
  await expect.poll(async () => (await cluster.admin<Traffic>("traffic")).total.requests).toBeGreaterThan(0);
}

export const tour: Tour = {
  fill,
  stops: [
    {
      name: "overview",
      path: async (cluster) => {
        // The throttle keeps the rebuild of the failed disk on screen.
        await cluster.halo("ring", "throttle", "64K");
        await cluster.api("admin", "GET", "/v1/overview?fresh=true");
        return "/cluster";
      },
      open: (page) => page.getByText(/^0 of .* partitions copied/).waitFor({ state: "detached" }),
      empty: true,
      failedDisk: true,
    },
    { name: "nodes", path: "/cluster/nodes" },
    { name: "audit", path: "/cluster/audit" },
    { name: "disk", path: "/cluster", open: (page) => choose(page, "disk 3", "Details") },
    { name: "drain", path: "/cluster", open: (page) => choose(page, "disk 3", "Drain") },
  ],
};
