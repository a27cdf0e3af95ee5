import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { allowErrors, checkPage, downloaded, openConsole } from "../harness";
import { faketime, LAST_MONTH, startBilledCluster } from "../harness/billing";
import { click, follow, navigate, shows, submit, submitFails } from "../harness/steps";

test.runIf(faketime)("a reader sees only the own project's statement, and new prices leave it alone", async () => {
  const cluster = await startBilledCluster(1);
  const page = await openConsole(cluster, { user: await cluster.createUser("accounts", "reader", cluster.project) });
  await navigate(page, "Usage", "Statement");
  await page.getByLabel("Month").selectOption(LAST_MONTH);
  await shows(page, "Closed");
  await page.getByRole("row", { name: `Data sent ${LAST_MONTH}-01 0.016 GiB 0.64 0.01` }).waitFor();
  await page.getByRole("figure", { name: "Volumes" }).getByText("100 GiB").waitFor();
  await checkPage(page);
  const saved = readFileSync((await downloaded(page, () => click(page, "Statement as CSV"))).path, "utf8");
  const other = await openConsole(cluster, { user: await cluster.createUser("other", "admin") });
  const status = (path) =>
    other.evaluate(async (path) => {
      const { projects } = await (await fetch("/api/session")).json();
      return (await fetch(`/api/${projects[0].scope}/admin/v1/${path}`)).status;
    }, path);
  for (const rest of ["", `/${cluster.project}`, `/${cluster.project}/hours`])
    expect(await status(`usage/${LAST_MONTH}${rest}`)).toBe(403);

  const admin = await openConsole(cluster, { path: `/cluster/billing?month=${LAST_MONTH}` });
  allowErrors(admin, /status of 400/);
  await follow(admin.getByRole("table"), "default");
  await shows(admin, await page.getByText(/^Total: \d\.\d\d EUR/).innerText());
  await navigate(admin, "Billing", "Prices");
  await click(admin, "Set prices");
  await submitFails(admin, { "Data sent": "-1" }, "not negative");
  await submitFails(admin, { "Data sent": "2", "From (UTC)": `${LAST_MONTH}-01` }, "closed");
  await submit(admin, { "From (UTC)": new Date().toISOString().slice(0, 10) });
  await shows(admin, "2 EUR per GiB");
  await checkPage(admin);
  expect(await cluster.halo("admin", "usage", "--month", LAST_MONTH, "--project", "default", "--csv")).toBe(saved);
});
