import { copyFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { beforeAll, expect, test } from "vitest";
import {
  allowErrors,
  type Cluster,
  checkPage,
  downloaded,
  logIn,
  newFolder,
  openConsole,
  run,
  shell,
  startCluster,
  type User,
  visit,
} from "../harness";
import { createEntry, idOf } from "../harness/access";
import { choose, click, follow, menuOf, navigate, submit, submitFails } from "../harness/steps";

type Key = { access_key: string; secret_key: string };

const CONFIRM = "Type the name to confirm";
let cluster: Cluster;
let admin: Page;

beforeAll(async () => {
  cluster = await startCluster("--nodes", "1");
  admin = await openConsole(cluster);
});

async function keyOf(user: string, project: string): Promise<Key> {
  type Created = { credential: { access: string; secret: string } };
  const { credential } = await cluster.api<Created>("identity", "POST", `/v3/users/${user}/credentials/OS-EC2`, {
    tenant_id: project,
  });
  return { access_key: credential.access, secret_key: credential.secret };
}

async function s3Status(account: Key, method = "GET", resource = ""): Promise<number> {
  return (await cluster.s3(method, resource, { account, allow: [403] })).status;
}

async function userWith(name: string, role: string, scope: string): Promise<User> {
  const user = await cluster.createUser(name);
  await cluster.setRole("PUT", user.id, role, scope);
  return user;
}

async function toggle(page: Page, name: string, key: Key): Promise<void> {
  await choose(page, name, "Disable");
  await submit(page);
  expect(await s3Status(key)).toBe(403);
  await choose(page, name, "Enable");
  await page.getByRole("cell", { name: "Disabled", exact: true }).waitFor({ state: "detached" });
  await expect.poll(() => s3Status(key)).toBe(200);
}

test.each(["manager", "admin"])("as %s, every button of projects, users and groups works", async (role) => {
  const page = await openConsole(cluster, {
    user: await userWith(`the-${role}`, role, role === "admin" ? "system" : "domains/default"),
  });
  allowErrors(page, /status of 409/);
  const name = `<b>"${role}"/..`;
  await navigate(page, "Projects");
  await click(page, "Create project");
  await submitFails(page, { Name: "default", Description: "kept" }, "already in use");
  await submit(page, { Name: "draft" });
  await choose(page, "draft", "Edit");
  await submit(page, { Name: name });
  await page.getByRole("row", { name: `${name} Enabled kept the-${role}` }).waitFor();

  await navigate(page, "Users");
  await click(page, "Create user");
  await submitFails(page, { Name: name, Password: "first password", "Repeat the password": "typo", Project: name }, "differ");
  if (role === "manager")
    await expect
      .poll(() => page.getByLabel("Role", { exact: true }).locator("option").allTextContents())
      .toEqual(["member", "reader"]);
  await submit(page, { "Repeat the password": "first password", Role: "reader" });
  const [user, project] = [await idOf(cluster, "users", name), await idOf(cluster, "projects", name)];
  await cluster.token({ name, password: "first password", project });
  const key = await keyOf(user, project);
  expect(await s3Status(key, "PUT", role)).toBe(403);
  await choose(page, name, "Set password");
  await submit(page, { "New password": "second password", "Repeat the new password": "second password" });
  await cluster.token({ name, password: "second password", project });
  await toggle(page, name, key);
  await expect.poll(() => menuOf(page, `the-${role}`)).toEqual(["Edit"]);
  await expect.poll(() => menuOf(page, "admin")).toEqual(role === "admin" ? ["Edit", "Set password", "Disable", "Delete"] : []);

  await navigate(page, "Groups");
  await click(page, "Create group");
  await submit(page, { Name: "writers" });
  await navigate(page, "Groups", "writers");
  await click(page, "Assign role");
  await submit(page, { Scope: name });
  await navigate(page, "Groups", "writers", "Members");
  await click(page, "Add member");
  await submit(page, { User: name });
  await expect.poll(() => s3Status(key, "PUT", role)).toBe(200);
  await navigate(page, "Users", name, "Groups");
  await choose(page, "writers", "Remove from group");
  await submit(page);
  expect(await s3Status(key, "PUT", `${role}/object`)).toBe(403);
  await navigate(page, "Groups", "writers");
  await choose(page, null, "Delete");
  await submit(page);
  expect(await idOf(cluster, "groups", "writers")).toBe("");

  await navigate(page, "Projects", name);
  await choose(page, `reader of ${name} on ${name}`, "Remove");
  await submit(page);
  expect(await s3Status(key)).toBe(403);
  await click(page, "Assign role");
  await submit(page, { "User or group": name });
  await navigate(page, "Projects");
  if (role === "manager") {
    // A manager cannot list the project's buckets, so the server refuses.
    allowErrors(page, /status of 400/);
    await choose(page, name, "Delete");
    await submitFails(page, { [CONFIRM]: name }, /bucket/);
    await click(page, "Cancel");
  }
  await expect.poll(() => s3Status(key, "DELETE", role)).toBe(204);
  await toggle(page, name, key);
  await expect.poll(() => menuOf(page, "default")).toEqual(role === "admin" ? ["Edit"] : []);
  for (const list of ["Projects", "Users"]) {
    await navigate(page, list);
    await choose(page, name, "Delete");
    await expect.poll(() => page.locator("[type=submit]").isDisabled()).toBe(true);
    await submit(page, { [CONFIRM]: name });
    expect(await idOf(cluster, list.toLowerCase(), name)).toBe("");
  }
  await checkPage(page);
});

test("quotas bind one project, and deleting it says what stays", async () => {
  const user = await cluster.createUser("deploy");
  const key = await keyOf(user.id, user.project);
  await cluster.createBucket("elsewhere");
  await s3Status(key, "PUT", "releases");
  await s3Status(key, "PUT", "releases/one");
  const image = (): Promise<unknown> => cluster.api("image", "POST", "/v2/images", { name: "base" }, { as: user });
  await image();
  await visit(admin, `/access/projects/${user.project}/quotas`);
  const set = async (row: string, fields: Record<string, string>): Promise<void> => {
    await choose(admin, row, "Edit");
    await submit(admin, fields);
  };
  await set("Object storage", { "Limit in GiB": "1.5" });
  expect(await cluster.api("admin", "GET", `/v1/quota?project=${user.project}`)).toEqual({ bytes: 1.5 * 2 ** 30, objects: null });
  await set("Images", { Limit: "1" });
  await expect(image()).rejects.toThrow("413");
  await admin.getByRole("row", { name: "Images 1 1 Full Custom" }).waitFor();
  await set("Memory", { "Limit in GiB": "2" });
  const compute = (project: string): Promise<unknown> => cluster.api("compute", "GET", `/v2.1/os-quota-sets/${project}`);
  await expect.poll(() => compute(user.project)).toMatchObject({ quota_set: { ram: 2048 } });
  expect(await compute(cluster.project)).toMatchObject({ quota_set: { ram: 51200 } });
  for (const [fields, router] of [
    [{ Limit: "0" }, 0],
    [{ Quota: "No limit" }, -1],
    [{ Quota: "Default (10)" }, 10],
  ] as const) {
    await set("Routers", fields);
    await expect.poll(() => cluster.api("network", "GET", `/v2.0/quotas/${user.project}`)).toMatchObject({ quota: { router } });
  }

  await navigate(admin, "Projects");
  await choose(admin, "deploy", "Delete");
  await admin.getByText("It still has 1 bucket, 1 object, and 1 image.").waitFor();
  await admin.getByLabel(CONFIRM).fill("deploy");
  expect(await admin.getByRole("button", { name: "Delete project" }).isDisabled()).toBe(true);
  await click(admin, "Cancel");
  const url = `/api/system/identity/v3/projects/${user.project}`;
  expect(await (await admin.request.delete(url, { headers: { origin: cluster.url } })).text()).toContain("still has buckets");
  await cluster.api("identity", "DELETE", `/v3/projects/${user.project}`);
  await click(admin, "Leftovers");
  await admin.getByRole("cell", { name: "releases" }).waitFor();
  expect(await s3Status(key)).toBe(403);
  expect(await cluster.halo("admin", "bucket", "list")).toContain("releases");
  expect(await cluster.api("image", "GET", `/v2/images?owner=${user.project}`)).toMatchObject({ images: [{ name: "base" }] });
  await checkPage(admin);
});

test("an administrator manages roles, but cannot remove their last one, even from a stale page", async () => {
  const user = await userWith("operator", "admin", "system");
  const group = await createEntry(cluster, "group", { name: "operators" });
  await cluster.api("identity", "PUT", `/v3/system/groups/${group}/roles/${await idOf(cluster, "roles", "admin")}`);
  const page = await openConsole(cluster, { user, path: "/access/roles" });
  await expect.poll(() => menuOf(page, "admin")).toEqual([]);
  await click(page, "Create role");
  await submit(page, { Name: "billing" });
  await navigate(page, "Roles", "billing");
  await click(page, "Assign role");
  await submit(page, { "User or group": "Group operators", Scope: "Projects below Domain Default" });
  expect(
    await cluster.api("identity", "GET", `/v3/OS-INHERIT/domains/default/groups/${group}/roles/inherited_to_projects`),
  ).toMatchObject({ roles: [{ name: "billing" }] });
  await navigate(page, "Roles");
  await choose(page, "billing", "Delete");
  await submit(page);
  expect(await idOf(cluster, "roles", "billing")).toBe("");

  const own = "admin of operator on Whole cluster";
  await navigate(page, "Users", "operator");
  await expect.poll(() => menuOf(page, own)).toEqual([]);
  await navigate(page, "Users", "operator", "Groups");
  await click(page, "Add to group");
  await submit(page, { Group: "operators" });
  await navigate(page, "Users", "operator");
  await choose(page, own, "Remove");
  await cluster.api("identity", "DELETE", `/v3/groups/${group}`);
  await submitFails(page, {}, "your own right");
});

test("a system reader sees everything and gets no button that changes it", async () => {
  const user = await userWith("auditor", "reader", "system");
  await createEntry(cluster, "group", { name: "auditors" });
  const page = await openConsole(cluster, { user });
  for (const [list, ...links] of [
    ["Projects", "default", "Quotas"],
    ["Users", "admin", "Groups", "S3 keys", "App credentials"],
    ["Groups", "auditors", "Members"],
    ["Roles", "member"],
  ] as const) {
    await navigate(page, list);
    for (const name of [undefined, ...links]) {
      if (name) await follow(page.getByRole("main"), name);
      const shown = await page.locator("main :is(button, [role=alert])").allInnerTexts();
      expect(shown, page.url()).toEqual(list === "Projects" && !name ? ["Leftovers"] : []);
    }
  }
  await checkPage(page);
});

test.each(["reader", "member"])("a project's %s manages own keys, credentials and password", async (role) => {
  const user = await cluster.createUser(`backup-${role}`, role);
  const page = await openConsole(cluster, { user, path: "/access/users" });
  await page.getByRole("heading", { name: "No access" }).waitFor();
  await navigate(page, "S3 keys");
  await click(page, "Create key");
  await submitFails(page, { Name: "nightly", Expires: "On a date", "Date and local time": "2020-01-01T00:00" }, "in the future");
  const listing = page.waitForResponse((response) => response.url().includes("OS-EC2") && response.request().method() === "GET");
  await submit(page, { "Date and local time": "2100-01-02T03:04" });
  const shown = (name: string): Promise<string> => page.getByRole("region", { name, exact: true }).innerText();
  const key = { access_key: await shown("Access key"), secret_key: await shown("Secret key") };
  await click(page, "Done");
  expect(await (await listing).text()).not.toContain(key.secret_key);
  await run("aws", ["s3", "ls"], {
    env: { ...cluster.env, AWS_ACCESS_KEY_ID: key.access_key, AWS_SECRET_ACCESS_KEY: key.secret_key },
  });
  expect((await cluster.admin<{ keys: object[] }>("key", "list")).keys).toContainEqual(
    expect.objectContaining({
      access_key: key.access_key,
      description: "nightly",
      expires_ms: Date.parse("2100-01-02T03:04Z"),
      scope: { services: "storage", read_only: false },
    }),
  );
  await choose(page, "nightly", "Delete");
  await submit(page);
  expect(await s3Status(key)).toBe(403);

  await navigate(page, "App credentials");
  await click(page, "Create credential");
  await submitFails(page, { Name: "tofu", Expires: "In 7 days", reader: false, [role]: false }, "one role");
  await submit(page, { reader: true });
  const [cwd, command] = [newFolder(), await shown("Command")];
  const file = await downloaded(page, () => click(page, "Download clouds.yaml"));
  copyFileSync(file.path, join(cwd, file.name));
  expect(await shell(command, { cwd })).toContain(user.project);
  await click(page, "Done");
  const credentials = (): Promise<unknown> => cluster.api("identity", "GET", `/v3/users/${user.id}/application_credentials`);
  expect(await credentials()).toMatchObject({
    application_credentials: [{ roles: [{ name: "reader" }], unrestricted: false, expires_at: expect.any(String) }],
  });
  await choose(page, "tofu", "Delete");
  await submit(page);
  expect(await credentials()).toMatchObject({ application_credentials: [] });
  await checkPage(page);

  await visit(page, "/account");
  await click(page, "Change password");
  await submitFails(
    page,
    { "Current password": "wrong", "New password": "new one password", "Repeat the new password": "new one password" },
    "current password is wrong",
  );
  await submit(page, { "Current password": user.password });
  await logIn(page, { ...user, password: "new one password" });
  await expect(cluster.token(user)).rejects.toThrow("401");
});

test("a key and its presigned URL expire, and an administrator deletes a user's credentials", async () => {
  const user = await cluster.createUser("contractor", "member", cluster.project);
  await cluster.createBucket("handover");
  await cluster.s3("PUT", "handover/file");
  const key = { access_key: "contractor", secret_key: "the-contractors-secret" };
  const env = { ...cluster.env, AWS_ACCESS_KEY_ID: key.access_key, AWS_SECRET_ACCESS_KEY: key.secret_key };
  await run("aws", ["configure", "set", "default.s3.signature_version", "s3v4"]);
  const url = await run("aws", ["s3", "presign", "s3://handover/file"], { env });
  // The key is imported after signing, so that starting `aws` takes none of its lifetime.
  const blob = { access: key.access_key, secret: key.secret_key, name: "short", expires_at: new Date(Date.now() + 30_000) };
  const credential = { type: "ec2", user_id: user.id, project_id: user.project, blob: JSON.stringify(blob) };
  await cluster.api("identity", "POST", "/v3/credentials", { credential });
  await expect.poll(async () => (await fetch(url)).status).toBe(200);
  await expect.poll(() => s3Status(key), { interval: 1000 }).toBe(403);
  expect(await (await fetch(url)).text()).toContain("InvalidAccessKeyId");

  await cluster.api(
    "identity",
    "POST",
    `/v3/users/${user.id}/application_credentials`,
    { application_credential: { name: "short" } },
    { as: user },
  );
  for (const [tab, state] of [
    ["keys", "Expired"],
    ["credentials", "Never"],
  ]) {
    await visit(admin, `/access/users/${user.id}/${tab}`);
    await admin.getByRole("cell", { name: state }).waitFor();
    await choose(admin, "short", "Delete");
    await submit(admin);
    await admin.getByRole("cell", { name: state }).waitFor({ state: "detached" });
  }
});
