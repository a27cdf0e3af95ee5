// Steps and sample data for the cases of images, VMs and networks.
import { readFileSync } from "node:fs";
import type { FrameLocator, Page } from "playwright-core";
import { expect } from "vitest";
import { allowErrors, openConsole } from "./browser";
import type { Cluster, User } from "./cluster";
import { tinyImage } from "./settings";

export async function openAs(cluster: Cluster, user: Omit<User, "id">, below: string): Promise<Page> {
  const page = await openConsole(cluster, { user, path: `/projects/${user.project}/${below}` });
  // The browser runs on the host, which gets an address for each new network.
  allowErrors(page, /ERR_NETWORK_CHANGED/);
  return page;
}

export function rowShows(page: Page, name: string, text: string | RegExp): Promise<void> {
  return page
    .getByRole("row")
    .filter({ has: page.getByText(name, { exact: true }), hasText: text })
    .waitFor({ timeout: 240_000 });
}

/** A member gets a new project, an administrator the cluster's first. */
export function userWith(cluster: Cluster, role: string): Promise<User> {
  return role === "admin" ? cluster.createUser("operator", role, cluster.project) : cluster.createUser("deploy");
}

export async function setQuota(cluster: Cluster, user: User, type: string, resource_name: string, limit: number): Promise<void> {
  const { services } = await cluster.api<{ services: { id: string }[] }>("identity", "GET", `/v3/services?type=${type}`);
  const resource = { service_id: services[0]?.id, resource_name };
  await cluster.api("identity", "POST", "/v3/registered_limits", { registered_limits: [{ ...resource, default_limit: -1 }] });
  await cluster.api("identity", "POST", "/v3/limits", {
    limits: [{ ...resource, project_id: user.project, resource_limit: limit }],
  });
}

/** Without `data`, the tiny guest. */
export async function addImage(cluster: Cluster, fields: object, data?: Buffer, as?: User): Promise<string> {
  const image = { disk_format: data ? "raw" : "qcow2", container_format: "bare", ...fields };
  const { id } = await cluster.api<{ id: string }>("image", "POST", "/v2/images", image, { as });
  await cluster.api("image", "PUT", `/v2/images/${id}/file`, data ?? readFileSync(tinyImage()), { as });
  return id;
}

/** Returns once the VM runs or has failed. */
export async function addVm(cluster: Cluster, fields: object, as?: User): Promise<string> {
  type Shown = { server: { id: string; status: string } };
  const { id } = (await cluster.api<Shown>("compute", "POST", "/v2.1/servers", { server: { flavorRef: "1", ...fields } }, { as }))
    .server;
  await expect
    .poll(async () => (await cluster.api<Shown>("compute", "GET", `/v2.1/servers/${id}`)).server.status)
    .not.toBe("BUILD");
  return id;
}

/** Returns once the volume, snapshot or backup is available. */
export async function addVolume(cluster: Cluster, fields: object, kind = "volume"): Promise<string> {
  type Shown = Record<string, { id: string; status: string }>;
  const id = (await cluster.api<Shown>("volume", "POST", `/v3/${kind}s`, { [kind]: fields }))[kind]?.id;
  await expect
    .poll(async () => (await cluster.api<Shown>("volume", "GET", `/v3/${kind}s/${id}`))[kind]?.status)
    .toBe("available");
  return String(id);
}

export async function addBackupLocation(cluster: Cluster, name: string): Promise<void> {
  await cluster.createBucket(name);
  await cluster.halo("admin", "backup-location", "add", name, "--bucket", name);
}

type Item = Record<string, unknown> & { id: string };

export async function addResource(cluster: Cluster, kind: string, fields: object, as?: User): Promise<string> {
  const path = `/v2.0/${kind.replaceAll("_", "-")}s`;
  return String((await cluster.api<Record<string, Item>>("network", "POST", path, { [kind]: fields }, { as }))[kind]?.id);
}

/** A list of the Network API, such as "ports?device_id=ID". */
export async function resources(cluster: Cluster, query: string): Promise<Item[]> {
  return Object.values(await cluster.api<Record<string, Item[]>>("network", "GET", `/v2.0/${query}`))[0] ?? [];
}

/** On a VM's Terminal tab, with the tiny image. */
export async function logInAtTerminal(page: Page): Promise<FrameLocator> {
  const terminal = page.frameLocator("iframe");
  await terminal.getByText("Connected.").waitFor();
  await page.keyboard.press("Enter");
  await terminal.getByText("login:").first().waitFor();
  await page.keyboard.type("root\n");
  await terminal.getByText("/root #").first().waitFor();
  return terminal;
}
