import { readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { Cluster, checkPage, newFolder, newPage, openConsole, run, settled, shell, startCluster } from "../harness";
import { send } from "../harness/http";
import { startProvider } from "../harness/provider";
import { settings } from "../harness/settings";
import { choose, click, navigate, shows, submit } from "../harness/steps";

const MANUAL = readFileSync(join(import.meta.dirname, "../../../../docs/single-sign-on.md"), "utf8");
const DAY_S = 86_400;
let [cluster, provider, project] = [];

beforeAll(async () => {
  cluster = await startCluster();
  provider = await startProvider(cluster);
  project = await cluster.createProject("backup");
  await expect(cluster.admin(...provider.add.slice(0, -2))).rejects.toThrow(/certificate/i);
  await expect(cluster.admin(...provider.add.with(2, "default"))).rejects.toThrow("choose another name");
  await cluster.admin(...provider.add);
  await cluster.admin("sso", "grant", "corp", "groups=backup", "--project", "backup", "--role", "member");
  await cluster.admin("sso", "grant", "corp", "groups=staff", "--project", "default", "--role", "reader");
});

async function signOn(subject, claims, given?) {
  provider.accounts[subject] = claims;
  const page = given ?? (await newPage(cluster));
  if (page.url() === "about:blank") await page.goto("/account");
  await click(page, "Log in with corp");
  await page.getByLabel("Subject").fill(subject);
  await page.keyboard.press("Enter");
  await page.waitForURL(({ origin, pathname }) => origin === cluster.url && !pathname.startsWith("/sso"));
  await settled(page);
  return page;
}

const sessionOf = (page) => page.evaluate(async () => (await fetch("/api/session")).json());
const s3Status = async (account) => (await cluster.s3("GET", "", { account, allow: [403] })).status;
const ago = (seconds) => Math.floor(Date.now() / 1000) - seconds;

function keystone(path, headers, body?) {
  const request = {
    method: "POST",
    path,
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify(body),
    allow: [401, 404],
  };
  return send(cluster.info.keystone.auth_url, request);
}

const exchange = (token) =>
  keystone("/v3/OS-FEDERATION/identity_providers/corp/protocols/openid/auth", { authorization: `Bearer ${token}` });

async function keyOf(claims) {
  const unscoped = await exchange(provider.token(claims));
  const identity = { methods: ["token"], token: { id: unscoped.headers["x-subject-token"] } };
  const scoped = await keystone("/v3/auth/tokens", {}, { auth: { identity, scope: { project: { id: project } } } });
  const user = JSON.parse(scoped.text).token.user.id;
  const created = await keystone(
    `/v3/users/${user}/credentials/OS-EC2`,
    { "x-auth-token": scoped.headers["x-subject-token"] },
    { tenant_id: project },
  );
  const { access, secret } = JSON.parse(created.text).credential;
  const key = { access_key: access, secret_key: secret, user };
  expect(await s3Status(key)).toBe(200);
  return key;
}

function withToken(token) {
  const cwd = newFolder();
  writeFileSync(join(cwd, "token.jwt"), token);
  return {
    cwd,
    env: {
      HOME: cwd,
      OS_AUTH_URL: cluster.info.keystone.auth_url,
      AWS_ENDPOINT_URL: cluster.info.s3.endpoint,
      AWS_DEFAULT_REGION: "us-east-1",
    },
  };
}

const block = (heading) => MANUAL.split(`# ${heading}\n`)[1].split(/```(?:sh)?/)[1];

test("a login, a logout, a rotated key and a removed group; the manual's clients are the same user", async () => {
  const page = await signOn("1", { preferred_username: "deploy", groups: ["backup", "staff"] });
  expect(page.url()).toBe(`${cluster.url}/account`);
  await checkPage(page);
  const { user, projects } = await sessionOf(page);
  expect([user.name, ...projects.map(({ name }) => name)]).toEqual(["deploy@corp", "backup", "default"]);
  await navigate(page, "Buckets");
  await click(page, "Create bucket");
  await submit(page, { Name: "nightly" });
  const terminal = withToken(provider.issued.access_token);
  expect(await shell(block("The openstack client"), terminal)).toContain(user.id);
  expect(await shell(block("S3 clients"), terminal)).toContain("nightly");
  const explain = () => cluster.admin("sso", "explain", join(terminal.cwd, "token.jwt"));
  expect(await explain()).toMatchObject({
    user: user.id,
    grants: [{ role: "member", on: "project backup" }, { role: "reader" }],
  });
  const chained = `${block("S3 clients")} aws sts get-session-token`;
  await expect(shell(chained, terminal)).rejects.toThrow("AccessDenied");

  const cookie = (await page.context().cookies(`${cluster.url}/api`)).map(({ name, value }) => `${name}=${value}`).join("; ");
  await click(page, "Account: deploy@corp");
  await page.getByRole("menuitem", { name: "Log out" }).click();
  await shows(page, "Log in to Halo");
  expect((await send(cluster.url, { method: "GET", path: "/api/session", headers: { cookie } })).text).toBe("null");
  provider.rotate();
  await signOn("1", { preferred_username: "renamed", groups: ["staff"] }, page);
  expect(await sessionOf(page)).toMatchObject({ user, projects: [{ name: "default" }] });
  // aws has cached its session.
  await expect(shell(block("S3 clients"), terminal)).rejects.toThrow("InvalidAccessKeyId");
  const forged = provider.token({ sub: "1", groups: ["backup"] }).replace(/[^.]*$/, provider.issued.id_token.split(".")[2]);
  expect((await exchange(forged)).text).toContain("signature");
});

test("names and addresses identify nobody", async () => {
  await cluster.admin("sso", "grant", "corp", "email=admin@example.org", "--system", "--role", "admin");
  const claims = { preferred_username: "admin", email: "admin@example.org", groups: ["backup"] };
  const [first, second] = [
    await sessionOf(await signOn("2", claims)),
    await sessionOf(await signOn("3", { ...claims, email_verified: true })),
  ];
  expect(first).toMatchObject({ user: { name: "admin@corp", domain: { name: "corp" } }, admin: null });
  expect(second.admin.scope).toBe("system");
  expect(second.user.id).not.toBe(first.user.id);
  await expect(
    cluster.api("identity", "PATCH", `/v3/users/${first.user.id}`, { user: { password: "a long password" } }),
  ).rejects.toThrow("403");
});

test.each([
  ["nonce", { nonce: "other" }],
  ["another issuer", { iss: "https://127.0.0.3" }],
  ["another audience", { aud: "other" }],
  ["another client", { azp: "other" }],
  ["expired", { exp: 1 }],
  ["fewer groups", { groups: Array.from({ length: 5000 }, () => crypto.randomUUID()) }],
  ["too many", { _claim_names: { groups: "src1" } }],
  ["None of your groups", { groups: ["backup2", { backup: true }] }],
  ["did not respond", null],
])("a login is refused: %s", async (text, changes) => {
  const changed = ({ id_token }) => ({
    id_token: provider.token({ ...JSON.parse(Buffer.from(id_token.split(".")[1], "base64url")), ...changes }),
  });
  provider.fault = changes ? changed : () => new Promise(() => {});
  const page = await signOn("refused", { groups: ["backup"] });
  await page.getByRole("alert").getByText(text).waitFor();
  expect(await sessionOf(page)).toBeNull();
  if (!changes) await openConsole(cluster);
  provider.fault = undefined;
  expect(await cluster.api("identity", "GET", "/v3/users?name=refused@corp")).toMatchObject({ users: [] });
});

test("a code works once, with its own state and ticket, and leads to no other site", async () => {
  const page = await newPage(cluster);
  const headers = { origin: cluster.url };
  const post = (path, body) =>
    send(cluster.url, { method: "POST", path: `/api/sso/corp/${path}`, headers, body: JSON.stringify(body), allow: [401] });
  const [refusals, sent] = [[], {}];
  await page.route("**/finish", async (route) => {
    Object.assign(sent, route.request().postDataJSON());
    const { ticket, url } = JSON.parse((await post("begin", { prompt: false })).text);
    for (const wrong of [{ state: "other" }, { ticket: "x" }, { ticket, state: new URL(url).searchParams.get("state") }])
      refusals.push((await post("finish", { ...sent, ...wrong })).status);
    await route.continue();
  });
  await page.goto(`${cluster.url}//other.test/`);
  expect(await sessionOf(await signOn("4", { groups: ["backup"] }, page))).not.toBeNull();
  expect(refusals).toEqual([401, 401, 401]);
  expect((await post("finish", sent)).text).toContain("already used");
  const victim = await newPage(cluster);
  await victim.goto(`/sso/corp?code=${sent.code}&state=${sent.state}`);
  await victim.getByText("not started in this tab").waitFor();
});

test("keys end with the user's groups, the time of access or the user, and an older token brings nothing back", async () => {
  const member = { sub: "5", groups: ["backup"] };
  const key = await keyOf({ ...member, iat: ago(30 * DAY_S - 20) });
  await expect.poll(() => s3Status(key), { timeout: 60_000 }).toBe(403);
  await exchange(provider.token({ ...member, iat: ago(90) }));
  expect(await s3Status(key)).toBe(200);
  expect([(await exchange(provider.token({ sub: "5" }))).status, await s3Status(key)], "a token without groups").toEqual([
    401, 200,
  ]);
  const tokens = [80, 70, 10, 60, 50].map((age) =>
    provider.token({ ...member, iat: ago(age), ...(age === 10 && { groups: ["staff"] }) }),
  );
  await Promise.all(tokens.map(exchange));
  expect([(await exchange(tokens[0])).status, await s3Status(key)]).toEqual([201, 403]);
  await cluster.api("identity", "PATCH", `/v3/users/${key.user}`, { user: { enabled: false } });
  expect([(await exchange(provider.token(member))).status, await s3Status(key)]).toEqual([401, 403]);
});

test("a session does not return with its disabled or deleted user", async () => {
  const page = await signOn("8", { groups: ["backup"] });
  const [terminal, user] = [withToken(provider.issued.id_token), `/v3/users/${(await sessionOf(page)).user.id}`];
  await shell(block("S3 clients"), terminal);
  for (const enabled of [false, true]) await cluster.api("identity", "PATCH", user, { user: { enabled } });
  await expect(shell(block("S3 clients"), terminal)).rejects.toThrow("InvalidAccessKeyId");
  await cluster.api("identity", "DELETE", user);
  expect([(await exchange(provider.issued.id_token)).status, await sessionOf(page)]).toEqual([201, null]);
});

test("an administrator adds and deletes a rule on the page", async () => {
  const page = await openConsole(cluster, { path: "/access/login" });
  await click(page, "Add rule");
  await submit(page, { Claim: "realm.roles", Value: "<b>", Project: "backup" });
  await checkPage(page);
  const key = await keyOf({ sub: "6", realm: { roles: ["<b>"] } });
  await cluster.setRole("PUT", key.user, "reader", `projects/${project}`);
  await choose(page, "realm.roles=<b>", "Delete");
  await submit(page);
  expect(await s3Status(key)).toBe(403);
});

test("the provider survives a restore, and its removal ends its users' keys", async () => {
  const [key, backups] = [await keyOf({ sub: "7", groups: ["backup"] }), newFolder()];
  await cluster.admin("metadata", "backup", "--to", backups);
  await cluster.down();
  for (const node of [1, 2, 3]) rmSync(join(cluster.data, `node-${node}/metadata`), { recursive: true });
  await cluster.admin(
    "metadata",
    "restore",
    "--from",
    join(backups, readdirSync(backups)[0]),
    "--config",
    join(cluster.data, "node-1/node.toml"),
  );
  await cluster.up();
  const page = await signOn("7", { groups: ["backup"] });
  expect([(await sessionOf(page)).user.id, await s3Status(key)]).toEqual([key.user, 200]);
  expect(await cluster.halo("admin", "sso", "list", "--json")).not.toContain("secret");
  expect(await cluster.halo("admin", "audit", "--last", "1000", "--json")).not.toMatch(/a secret|eyJ/);
  await cluster.admin("sso", "remove", "corp");
  expect([await sessionOf(page), await s3Status(key)]).toEqual([null, 403]);
  await expect(cluster.admin(...provider.add)).rejects.toThrow("delete that domain");
  await shell("openstack domain delete corp", { env: cluster.env });
  await cluster.admin(...provider.add);
});

test.runIf(process.getuid() === 0)("users can log in to a full cluster, to delete something", async ({ onTestFinished }) => {
  const disk = newFolder("full");
  await run("mount", ["-t", "tmpfs", "-o", "size=2g", "tmpfs", disk]);
  onTestFinished(() => run("umount", ["--lazy", disk]));
  const up = ["up", "--detach", "--json", "--nodes", "1", "--port-base", "0", "--data", join(disk, "data")];
  cluster = new Cluster(join(disk, "data"), JSON.parse(await run(settings.halo, up)));
  provider = await startProvider(cluster);
  await cluster.admin(...provider.add);
  await cluster.admin("sso", "grant", "corp", "groups=staff", "--project", "default", "--role", "member");
  await cluster.createBucket("old");
  const { bavail, bsize } = statfsSync(disk);
  await run("fallocate", ["--length", String(bavail * bsize - (40 << 20)), join(disk, "filler")]);
  await expect.poll(() => cluster.s3("PUT", "old/probe").catch(() => "refused"), { timeout: 120_000 }).toBe("refused");
  expect((await sessionOf(await signOn("8", { groups: ["staff"] }))).projects).toHaveLength(1);
});
