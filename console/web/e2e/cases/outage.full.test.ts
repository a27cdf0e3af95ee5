import { statfsSync } from "node:fs";
import { expect, test } from "vitest";
import { allowErrors, checkPage, newPage, openConsole, startCluster } from "../harness";
import { send } from "../harness/http";
import { follow, menuOf, navigate, shows } from "../harness/steps";

test("dead nodes show on every page, also without the metadata, and only to administrators", async () => {
  const cluster = await startCluster();
  const [{ free_space }, disk] = [await cluster.admin("status"), statfsSync(cluster.data)];
  expect(free_space[0].bytes / (disk.bavail * disk.bsize), "three copies share 90 % of one file system").toBeCloseTo(0.3, 1);
  const [admin, member, stranger] = [
    await openConsole(cluster),
    await openConsole(cluster, { user: await cluster.createUser("deploy") }),
    await newPage(cluster),
  ];
  for (const page of [admin, member, stranger]) allowErrors(page, /Failed to load resource/);
  const sidebar = admin.getByRole("navigation", { name: "Main" });
  expect(await sidebar.evaluate((box) => box.scrollHeight - box.clientHeight)).toBe(0);

  await cluster.kill(3);
  await admin.getByText(/Node 3 has been unreachable since .* Clients are still served.*systemctl restart halo/).waitFor();
  await checkPage(admin);
  await follow(admin, "Open the overview");
  await shows(admin, /^(\d+) of \1 shards serving$/);
  expect(await menuOf(admin, "disk 2")).toEqual(["Details", "Mark as failed"]);
  await navigate(admin, "Nodes");
  await admin.getByRole("row", { name: /Node 1 Up .* 127\.0\.0\.1:\d+ \d+\.\d+/ }).waitFor();
  expect(await member.evaluate(async () => (await fetch("/api/health")).json())).toEqual({ available: true, status: null });

  await cluster.kill(2);
  await admin
    .getByRole("alert")
    .getByText(/Node 2 .*Node 3 /)
    .waitFor();
  await Promise.all([admin.reload(), stranger.goto("/")]);
  for (const page of [admin, member, stranger]) {
    const text = await page.getByRole("alert").filter({ hasText: "The cluster is unavailable" }).innerText();
    expect(/Node 2 .*Node 3 /s.test(text)).toBe(page === admin);
  }
  await checkPage(admin);
  const { name, value } = (await admin.context().cookies()).find(({ name }) => name.endsWith("-status"));
  const prolonged = await send(cluster.url, { method: "GET", path: "/api/health", headers: { cookie: `${name}=1${value}` } });
  expect(JSON.parse(prolonged.text)).toEqual({ available: false, nodes: null });

  await cluster.up();
  await admin.getByRole("row", { name: /Node 3 Up/ }).waitFor();
});
