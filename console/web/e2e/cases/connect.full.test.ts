import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Locator, Page } from "playwright-core";
import { expect, test } from "vitest";
import { type Cluster, checkPage, newFolder, newPage, openConsole, settled, shell, startCluster } from "../harness";
import { button, submit } from "../harness/steps";

const TAB_STOPS_MAX = 80;

async function pressByKeyboard(page: Page, target: Locator): Promise<void> {
  await target.waitFor();
  for (let stops = 0; !(await target.evaluate((element) => element.matches(":focus"))); stops++) {
    expect(stops, `Tab reaches ${target}`).toBeLessThan(TAB_STOPS_MAX);
    await page.keyboard.press("Tab");
  }
  await page.keyboard.press("Enter");
}

/** Runs each client's lines twice in a shell and home of its own, then compares the page's totals with aws's. Returns restic's home. */
async function backUp(cluster: Cluster, page: Page, select: (client: string) => Promise<unknown>): Promise<string> {
  const homes = { aws: newFolder("a home"), restic: newFolder("a home"), rclone: newFolder("a home") };
  const files = newFolder("files");
  writeFileSync(join(files, "data"), randomBytes(300_000));
  for (const [client, HOME] of Object.entries(homes)) {
    await select(client);
    const lines = await page.getByRole("region", { name: `Lines for ${client}` }).innerText();
    expect(lines).toContain(cluster.info.s3.endpoint);
    const upload = await page.getByRole("dialog").locator("code").innerText();
    writeFileSync(join(files, `by-${client}`), client);
    await shell(`${lines}\n${lines}\n${upload.replace("FOLDER", files)}`, { env: { HOME } });
  }
  await checkPage(page);
  const listing = await cluster.aws("s3", "ls", "--recursive", "--summarize", "s3://backups");
  expect(listing).toMatch(/ by-aws\n.* by-rclone\n.* restic\/snapshots\//s);
  const [objects, bytes] = [...listing.matchAll(/Total \w+: (\d+)/g)].map(([, total]) => Number(total).toLocaleString("en-US"));
  await page.keyboard.press("Escape");
  await page.getByText(new RegExp(`^${objects} objects · .* \\(${bytes} bytes\\)$`)).waitFor();
  return homes.restic;
}

test("a first backup by keyboard alone, with a private CA", async () => {
  const cluster = await startCluster("--nodes", "1", "--tls");
  const page = await newPage(cluster);
  const { keyboard } = page;
  const focused = page.locator("input:focus");
  await page.goto("/");
  await focused.waitFor();
  await keyboard.type(cluster.administrator.name);
  await keyboard.press("Tab");
  await keyboard.type(`${cluster.administrator.password}\n`);
  await pressByKeyboard(page, button(page, "Create bucket"));
  await focused.waitFor();
  await keyboard.type("backups\n");
  await page.getByRole("heading", { name: "backups" }).waitFor();
  await settled(page);
  await pressByKeyboard(page, button(page, "Connect"));
  await focused.waitFor();
  await keyboard.press("Enter");
  await page.getByRole("radio").and(focused).waitFor();
  await backUp(cluster, page, async (client) => client === "aws" || keyboard.press("ArrowRight"));
  await cluster.down();
});

test("a first backup over plain HTTP under a host name", async () => {
  const cluster = await startCluster("--nodes", "1");
  const page = await openConsole(cluster, { host: "halo.test" });
  expect(await page.evaluate(() => isSecureContext)).toBe(false);
  await button(page, "Create bucket").click();
  await submit(page, { Name: "My Backups" }, "A name has 3 to 63");
  await submit(page, { Name: "backups" });
  await button(page, "Connect").click();
  await page.getByLabel("Expires").selectOption("7");
  await button(page, "Create key").click();
  await button(page, "Copy Lines for aws").click();
  await button(page, "Copied").waitFor();
  const key = (await cluster.admin("key", "list")).keys.find(({ description }) => description === "backups");
  expect([key.scope.buckets, Math.round((key.expires_ms - Date.now()) / 86_400_000)]).toEqual([["backups"], 7]);
  await page.getByText("Other computers cannot reach 127.0.0.1").waitFor();
  const HOME = await backUp(cluster, page, (client) => page.getByRole("radio", { name: client }).check());
  await page.getByLabel("Jump to prefix").press("Control+V");
  await expect.poll(() => page.getByLabel("Jump to prefix").inputValue()).toContain("s3 ls s3://backups");

  await page.getByLabel("Jump to prefix").clear();
  await page.getByRole("button", { name: "Connect" }).click();
  await page.getByRole("button", { name: "Create key" }).click();
  await page.getByRole("radio", { name: "restic" }).check();
  await page.getByText("You need its existing password").waitFor();
  const lines = await page.getByRole("region", { name: "Lines for restic" }).innerText();
  expect(await shell(lines, { env: { HOME } })).toContain("1 snapshots");
  const password = readFileSync(join(HOME, ".config/halo/restic-backups.password"), "utf8").trim();
  const otherComputer = { HOME: newFolder("a home"), RESTIC_PASSWORD: password };
  expect(await shell(lines, { env: otherComputer })).toContain("1 snapshots");
  expect(readdirSync(join(otherComputer.HOME, ".config/halo"))).toEqual([]);

  await cluster.aws("s3", "rm", "--recursive", "s3://backups");
  await page.evaluate(() => dispatchEvent(new Event("focus")));
  await page.getByText(/^0 objects/).waitFor();
});
