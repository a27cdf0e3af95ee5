import type { Page } from "playwright-core";
import { beforeAll, describe, expect, test } from "vitest";
import { allowErrors, type Cluster, canRunVms, checkPage, newPage, run, startCluster, type User } from "../harness";
import { accessibilityFlaws } from "../harness/check";
import { addImage, logInAtTerminal, openAs, setQuota } from "../harness/compute";
import { hasNginx, startNginx } from "../harness/nginx";
import { choose, click, fill, follow, menuOf, navigate, shows, submit, submitFails } from "../harness/steps";

const BOOT = { timeout: 240_000, interval: 1000 };
const CONFIRM = "Type the name to confirm";
/** Copies what is typed on the screen to the serial log. */
const ECHO = "#!/bin/sh\nchvt 2\n(echo LISTENING; cat) < /dev/tty2 > /dev/ttyS0 2>&1 &\n";

describe.runIf(canRunVms)("a member changes a VM", () => {
  let cluster: Cluster;
  let user: User;
  let id: string;
  const headers = { "OpenStack-API-Version": "compute 2.96" };
  const server = async () =>
    (await cluster.api<{ server: object }>("compute", "GET", `/v2.1/servers/${id}`, undefined, { headers })).server;
  const log = async () =>
    (await cluster.api<{ output: string }>("compute", "POST", `/v2.1/servers/${id}/action`, { "os-getConsoleOutput": {} }))
      .output;
  const reaches = (page: Page, state: string) => page.locator("h1 + span").getByText(state, { exact: true }).waitFor(BOOT);
  const consoleUrl = async () =>
    (await run("openstack", ["console", "url", "show", id, "-f", "value", "-c", "url"], { env: cluster.env })).trim();
  beforeAll(async () => {
    cluster = await startCluster("--nodes", "1", "--compute");
    user = await cluster.createUser("deploy");
    await addImage(cluster, { name: "tiny", visibility: "public" });
  });

  test("create in a server group, edit and lock", async () => {
    const page = await openAs(cluster, user, "server-groups");
    await click(page, "Create group");
    await submit(page, { Name: "spread" });
    await navigate(page, "VMs", "Create VM");
    for (const label of ["Security groups and user data", "Placement"]) await page.getByText(label).click();
    await fill(page.locator("main"), { "User data": ECHO, "Server group": "spread", "Availability zone": "nova" });
    await checkPage(page);
    await click(page, "Create VM");
    await reaches(page, "Running");
    id = String(page.url().split("/").at(-1));
    await navigate(page, "Server groups", "vm-1");
    await choose(page, null, "Edit");
    await page.getByText("Hostname and access addresses").click();
    await submit(page, {
      Name: "shop",
      Tags: "a, <b>",
      Metadata: "role=web\nold key=1",
      Hostname: "www",
      "Access IPv4": "192.0.2.1",
    });
    expect(await server()).toMatchObject({ name: "shop", accessIPv4: "192.0.2.1", "OS-EXT-SRV-ATTR:hostname": "www" });
    await shows(page, /<b>/);
    await choose(page, null, "Edit");
    await page.getByText("Hostname and access addresses").click();
    await submit(page, { Tags: "", Metadata: "role=db", "Access IPv4": "" });
    expect(await server()).toEqual(expect.objectContaining({ tags: [], metadata: { role: "db" }, accessIPv4: "" }));
    await choose(page, null, "Lock");
    await submit(page, { Reason: "In production" });
    await shows(page, "In production");
    expect(await menuOf(page, null)).toEqual(["Snapshot"]);
    await click(page, "Unlock");
    await expect.poll(server).toMatchObject({ locked: false });
    await checkPage(page);
  });

  test("the screen takes keys and pasted text, and stays connected during a pause", async () => {
    await expect.poll(log, BOOT).toContain("LISTENING");
    const page = await openAs(cluster, user, `vms/${id}/screen`);
    const screen = page.frameLocator("iframe");
    await screen.getByText("Connected.").waitFor();
    const url = await page.locator("iframe").getAttribute("src");
    await choose(page, null, "Pause");
    await submit(page);
    await click(page, "Unpause");
    await reaches(page, "Running");
    expect(await page.locator("iframe").getAttribute("src")).toBe(url);
    await screen.locator("canvas").first().click();
    await page.keyboard.type("typed ");
    await page.keyboard.press("Control+Alt+Shift");
    await page.keyboard.type('Pasted_$1 <a>|"~;\n');
    // A slow guest may repeat a key.
    await expect.poll(async () => (await log()).replace(/(.)\1+/g, "$1"), BOOT).toContain('typed Pasted_$1 <a>|"~;');
    // More often than a VM may have sessions.
    for (let count = 0; count < 5; count++) {
      await click(page, "Reconnect");
      await screen.getByText("Connected.").waitFor();
    }
    await choose(page, null, "Suspend");
    await submit(page);
    await shows(page, "No screen");
    await reaches(page, "Suspended");
    await click(page, "Resume");
    await screen.getByText("Connected.").waitFor(BOOT);
    await checkPage(page);
  });

  test("the terminal takes input in one tab at a time, and a reader sees only the charts", async () => {
    const page = await openAs(cluster, user, `vms/${id}/terminal`);
    const terminal = await logInAtTerminal(page);
    await page.keyboard.type("echo '<b>'$((6 * 7)) gettys=$(ps | grep -c 'gett[y].*tty1')\n");
    await terminal.getByText("<b>42 gettys=1").waitFor();
    await expect.poll(log).toContain("<b>42");
    const second = await openAs(cluster, user, `vms/${id}/terminal`);
    await second.frameLocator("iframe").getByText("another terminal").waitFor();
    await click(page, "Reconnect");
    await terminal.getByText("Connected.").waitFor();
    await page.keyboard.type("echo again $((6 * 8))\n");
    await terminal.getByText("again 48").waitFor();
    await checkPage(page);
    expect(await run("openstack", ["console", "url", "show", "--serial", id], { env: cluster.env })).toMatch(/ws:\S+token=/);

    const reader = await cluster.createUser("viewer", "reader", user.project);
    const charts = await openAs(cluster, reader, `vms/${id}/metrics`);
    await charts
      .getByRole("figure", { name: "Memory" })
      .getByText(/\d MiB/)
      .waitFor(BOOT);
    await checkPage(charts);
    const request = { "os-getSerialConsole": { type: "serial" } };
    await expect(cluster.api("compute", "POST", `/v2.1/servers/${id}/action`, request, { as: reader })).rejects.toThrow("403");
  });

  test("the URL from the openstack command works once, without a login, and is in no log", async () => {
    const [url, page] = [await consoleUrl(), await newPage(cluster)];
    expect(new URL(url).origin).toBe(new URL(cluster.info.compute.endpoint).origin);
    await page.goto(url);
    await shows(page, /^Connected/);
    expect(await accessibilityFlaws(page)).toEqual([]);
    allowErrors(page, /already used/);
    await page.reload();
    await shows(page, /already used/);
    expect(await run("grep", ["-rlF", url.slice(-64), cluster.data], { allow: [1, 2] })).toBe("");
  });

  test.runIf(hasNginx)("the screen works behind the guide's nginx", async () => {
    const page = await newPage(await startNginx(Array(3).fill(cluster.url)));
    await page.goto(`/vnc/${new URL(await consoleUrl()).hash}`);
    await shows(page, /^Connected/);
  });

  test("snapshot, resize, rescue and rebuild", { timeout: 900_000 }, async () => {
    const page = await openAs(cluster, user, `vms/${id}`);
    const perform = async (verb: string, fields: Record<string, string>, state: string): Promise<void> => {
      await choose(page, null, verb);
      await submit(page, fields);
      await reaches(page, state);
    };
    await perform("Snapshot", { "Image name": "before" }, "Running");
    await setQuota(cluster, user, "compute", "class:VCPU", 1);
    allowErrors(page, /status of 403/);
    await choose(page, null, "Resize");
    await submitFails(page, { "New size": "3" }, /quota/i);
    await submit(page, { "New size": "2" });
    await reaches(page, "Resized");
    await perform("Revert resize", {}, "Running");
    await shows(page, /^m1.tiny/);
    await perform("Resize", { "New size": "2" }, "Resized");
    await click(page, "Confirm resize");
    await reaches(page, "Running");
    await shows(page, /^m1.small/);
    await perform("Rescue", {}, "In rescue");
    await click(page, "Unrescue");
    await submit(page);
    await reaches(page, "Running");
    await perform("Rebuild", { Image: "before", [CONFIRM]: "shop" }, "Running");
    await shows(page, "before");
    await checkPage(page);
  });

  test("a failed snapshot says why", async () => {
    const { usage } = await cluster.api("image", "GET", "/v2/info/usage", undefined, { as: user });
    await setQuota(cluster, user, "image", "image_size_total", usage.image_size_total.usage + 2);
    const page = await openAs(cluster, user, `vms/${id}`);
    await choose(page, null, "Snapshot");
    await submit(page);
    await page
      .getByRole("alert")
      .getByText(/quota|limit/i)
      .waitFor(BOOT);
  });

  test("a deleted VM keeps its hours", async () => {
    const page = await openAs(cluster, user, "vms");
    await choose(page, "shop", "Delete");
    await submit(page, { [CONFIRM]: "shop" });
    await shows(page, "No VMs");
    await navigate(page, "Usage", "VM hours");
    await page.getByRole("row", { name: /shop \d\.\d\d m1.small/ }).waitFor();
    await fill(page.locator("main"), { "First day (UTC)": "2020-01-01", "Last day (UTC)": "2020-01-02" });
    await shows(page, "No VMs in this period");
    await follow(page, "Server groups");
    await choose(page, "spread", "Delete");
    await submit(page);
    await shows(page, "No server groups");
    await checkPage(page);
  });
});
