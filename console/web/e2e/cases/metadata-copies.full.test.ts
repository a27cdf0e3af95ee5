import { expect, test } from "vitest";
import type { FullStatus } from "../../src/api/admin.generated";
import { checkPage, openConsole, startCluster } from "../harness";
import { click, submit } from "../harness/steps";

const SLOWLY = { timeout: 180_000 };

test("the page says what the cluster survives, and gives the metadata five copies", async () => {
  const cluster = await startCluster("--nodes", "5");
  const page = await openConsole(cluster, { path: "/cluster" });
  const line = page.getByRole("region", { name: "Redundancy" });
  await line.getByText("any one node for writes and data (limit: metadata)").waitFor(SLOWLY);
  await click(page, "Keep 5 metadata copies");
  await submit(page);
  await line.getByText("any 2 nodes for writes and data").waitFor(SLOWLY);
  await checkPage(page);
  const { shards } = await cluster.admin<FullStatus>("status");
  expect(new Set(shards.map((shard) => shard.members.length))).toEqual(new Set([5]));
});
