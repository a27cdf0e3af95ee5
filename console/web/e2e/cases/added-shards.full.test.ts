import { expect, test } from "vitest";
import type { FullStatus } from "../../src/api/admin.generated";
import { checkPage, openConsole, startCluster } from "../harness";
import { click, submit } from "../harness/steps";

const SLOWLY = { timeout: 180_000 };

test("the page advises more shards for ten nodes, and adds them", async () => {
  const cluster = await startCluster("--nodes", "10");
  await cluster.admin("upgrade", "finish");
  const page = await openConsole(cluster, { path: "/cluster" });
  const advice = page.getByRole("region", { name: "Advice" });
  await advice.getByText("10 nodes and 9 shards").waitFor(SLOWLY);
  await checkPage(page);
  await click(page, "Add shards");
  await submit(page);
  await advice.waitFor({ state: "detached", ...SLOWLY });
  expect((await cluster.admin<FullStatus>("status")).shards).toHaveLength(11);
});
