import { setTimeout as pause } from "node:timers/promises";
import { expect, test } from "vitest";
import { type Cluster, openConsole, recordFigure, startCluster } from "../harness";
import { send } from "../harness/http";

const WINDOW_MS = 60_000;
const POLL_MS = { overview: 3000, traffic: 10_000, health: 10_000 };

/** Raft's heartbeats and the long polls are left out: they depend only on time, and would hide the pages' share. */
async function requestsBetweenNodes(cluster: Cluster): Promise<number> {
  const { endpoints } = cluster.info.admin as unknown as { endpoints: string[] };
  const metrics = await Promise.all(endpoints.map(async (origin) => (await fetch(new URL("/metrics", origin))).text()));
  const counters = metrics.join("\n").matchAll(/^halo_node_requests_total\{kind="(?:read|write|admin)"\} (\d+)/gm);
  return [...counters].reduce((total, [, count]) => total + Number(count), 0);
}

test("50 open cluster pages cause at most twice the requests between nodes that one causes", async () => {
  const cluster = await startCluster();
  const page = await openConsole(cluster, { path: "/cluster" });
  await page.getByText("The cluster is healthy.").waitFor({ timeout: 600_000 });
  const polled = new Set<string>();
  page.on("request", (request) => polled.add(request.url().slice(cluster.url.length)));
  const cookie = (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join("; ");
  await expect.poll(() => polled.size).toBe(Object.keys(POLL_MS).length);
  await page.close();

  // Clients repeat the real page's requests on new connections, so that all processes get some. A browser would stay with one
  // process, whose cost depends on the shards that it happens to lead.
  const repeat = async (path: string, phase: number): Promise<void> => {
    const [end, interval] = [Date.now() + WINDOW_MS, path.includes("overview") ? POLL_MS.overview : POLL_MS.traffic];
    for (await pause(interval * phase); Date.now() < end; await pause(interval)) {
      await send(cluster.url, { method: "GET", path, headers: { cookie } });
    }
  };
  const measure = async (pages: number): Promise<number> => {
    const before = await requestsBetweenNodes(cluster);
    const clients = Array.from({ length: pages }, (_, index) => [...polled].map((path) => repeat(path, index / pages)));
    const [after] = await Promise.all([pause(WINDOW_MS).then(() => requestsBetweenNodes(cluster)), ...clients.flat()]);
    return after - before;
  };
  const [one, fifty, idle] = [await measure(1), await measure(50), await measure(0)];

  recordFigure("requests between nodes in a minute with 0, 1 and 50 pages", `${idle}, ${one}, ${fifty}`);
  recordFigure("50 pages against one, above idle", ((fifty - idle) / (one - idle)).toFixed(2));
  expect(one).toBeGreaterThan(idle);
  expect(fifty - idle).toBeLessThanOrEqual(2 * (one - idle));
});
