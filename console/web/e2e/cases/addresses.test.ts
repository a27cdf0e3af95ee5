import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { type Cluster, full, logIn, newPage, openConsole, startCluster, visit } from "../harness";
import { hasNginx, startNginx } from "../harness/nginx";
import { navigate } from "../harness/steps";

async function openAt(url: string, cluster: Cluster): Promise<Page> {
  const page = await newPage(url);
  await page.goto("/");
  await logIn(page, cluster.administrator);
  return page;
}

async function openPhotos(page: Page, cluster: Cluster): Promise<void> {
  await visit(page, `/projects/${cluster.project}/buckets`);
  await page.getByRole("link", { name: "photos", exact: true }).click();
}

async function upload(page: Page, name: string, buffer: Buffer): Promise<void> {
  await page.getByRole("button", { name: "Upload", exact: true }).first().click();
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), page.getByRole("menuitem", { name: "Files" }).click()]);
  await chooser.setFiles({ name, mimeType: "application/octet-stream", buffer });
}

test("the printed URL works with --tls, and names a service whose process is down", async () => {
  const cluster = await startCluster("--nodes", "1", "--tls", "--proxy");
  await cluster.s3("PUT", "photos");
  await cluster.api("image", "POST", "/v2/images", { name: "debian" });
  await cluster.api("network", "POST", "/v2.0/networks", { network: { name: "backend" } });
  const printed = await cluster.halo("up", "--detach");
  const [, url = "", name = "", file = ""] = /Web console: (\S+)\n# Log in as (\w+), .* in (.+)/.exec(printed) ?? [];
  const page = await newPage(url);
  await page.goto(`/projects/${cluster.project}/images`);
  await logIn(page, { name, password: JSON.parse(readFileSync(file, "utf8")).admin_password });
  await expect
    .poll(() => page.context().cookies())
    .toMatchObject(Array(2).fill({ secure: true, httpOnly: true, sameSite: "Strict" }));
  await page.getByRole("link", { name: "debian" }).waitFor();
  await navigate(page, "Networks");
  await page.getByRole("link", { name: "backend" }).waitFor();

  await cluster.kill("image");
  await openPhotos(page, cluster);
  await page.getByRole("link", { name: "Images", exact: true }).click();
  await expect.poll(() => page.getByRole("alert").innerText()).toMatch(/image service/i);
  await cluster.up();
  await page.reload();
  await page.getByRole("link", { name: "debian" }).waitFor();
  await cluster.down();
});

test.runIf(full)("two clusters on one computer keep separate sessions", async () => {
  const clusters = [await startCluster("--nodes", "1"), await startCluster("--nodes", "1")];
  const page = await newPage("http://127.0.0.1");
  for (const cluster of clusters) {
    await cluster.s3("PUT", `port-${new URL(cluster.url).port}`);
    await page.goto(cluster.url);
    await logIn(page, cluster.administrator);
  }
  for (const cluster of clusters) {
    await visit(page, `${cluster.url}/projects/${cluster.project}/buckets`);
    await page.getByRole("link", { name: `port-${new URL(cluster.url).port}` }).waitFor();
    await cluster.down();
  }
});

test.runIf(full)("the URL and the session outlast a fifth node, the loss of any node, and a restart", async () => {
  const cluster = await startCluster("--nodes", "4");
  const { urls } = cluster.info.console;
  await cluster.s3("PUT", "photos");
  const page = await openConsole(cluster);
  await cluster.up("--nodes", "5");
  for (const node of [1, 2, 3, 4, 5]) {
    await cluster.kill(node);
    await expect.poll(() => cluster.s3("GET", "photos")).toMatchObject({ status: 200 });
    await openPhotos(page, cluster);
    await cluster.up();
  }
  await cluster.down();
  await cluster.up();
  expect(cluster.info.console.urls).toEqual(urls);
  await openPhotos(page, cluster);
  await cluster.down();
});

test.runIf(full && hasNginx)("behind nginx, all nodes serve one session, and a body limit is named", async () => {
  const cluster = await startCluster("--all-roles");
  const { urls } = cluster.info.console;
  const content = randomBytes(20 << 20);
  await cluster.s3("PUT", "photos");

  const limited = await openAt(await startNginx(urls, "1m"), cluster);
  await openPhotos(limited, cluster);
  await upload(limited, "refused", content);
  await limited.getByText("A proxy in front of Halo limits the size of requests").first().waitFor();

  const page = await openAt(await startNginx(urls), cluster);
  await expect.poll(() => page.context().cookies()).toMatchObject(Array(2).fill({ secure: true }));
  await openPhotos(page, cluster);
  await upload(page, "video", content);
  await page.getByRole("table").getByRole("link", { name: "video", exact: true }).waitFor();
  expect((await cluster.s3("GET", "photos/video")).body.equals(content)).toBe(true);
  await cluster.kill(2);
  await expect.poll(() => cluster.s3("GET", "photos")).toMatchObject({ status: 200 });
  await openPhotos(page, cluster);
  await cluster.down();
});

test.runIf(full)("a node that is added after a drain from the console gets a ring that applies", async () => {
  const cluster = await startCluster("--nodes", "4");
  await cluster.api("admin", "POST", "/v1/devices/3/drain", { min_part_hours: 0 });
  await cluster.up("--nodes", "5");
  const phase = async (): Promise<string> => JSON.parse(await cluster.halo("ring", "status", "--json")).phase;
  await expect.poll(phase, { timeout: 300_000 }).toBe("settled");
  await cluster.halo("ring", "apply", join(cluster.data, "object.ring"), "--min-part-hours", "0");
  await cluster.down();
});
