import { expect, test } from "vitest";
import { checkPage, openConsole, startCluster } from "../harness";
import { choose, click, fill, navigate, shows } from "../harness/steps";

test("the page searches and pages the logs of all nodes, and names a node that it could not search", async () => {
  const cluster = await startCluster("--all-roles");
  await cluster.createBucket("logs");
  for (let number = 0; number < 60; number++) {
    await cluster.s3("DELETE", `logs/<b>${number}`, { account: { endpoint: cluster.info.s3.endpoints[number % 3] } });
  }
  const page = await openConsole(cluster);
  await navigate(page, "Audit log");
  const shown = () => page.getByRole("cell", { name: /^logs/ }).allTextContents();
  const keys = (first, length) => Array.from({ length }, (_, at) => `logs/<b>${first - at}`);
  await fill(page.locator("form"), { Resource: "s3://logs/", Action: "delete" });
  await click(page, "Search");
  await expect.poll(shown).toEqual(keys(59, 50));
  await click(page, "Next page");
  await expect.poll(shown).toEqual(keys(9, 10));
  await choose(page, "DeleteObject logs/<b>0", "Details");
  await page.getByRole("dialog").getByText(cluster.info.s3.access_key).waitFor();
  await checkPage(page);
  await click(page, "Done");
  await cluster.kill(3);
  await click(page, "Search");
  await shows(page, /node 3 did not respond/);
});
