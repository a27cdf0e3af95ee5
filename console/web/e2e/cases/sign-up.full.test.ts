import { readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { checkPage, newPage, openConsole, shell, startCluster, visit } from "../harness";
import { send } from "../harness/http";
import { startProvider } from "../harness/provider";
import { settings } from "../harness/settings";
import { choose, click, fill, navigate, shows, submit } from "../harness/steps";

const MANUAL = readFileSync(join(import.meta.dirname, "../../../../docs/sign-up.md"), "utf8");
let [cluster] = [];

function follow(heading) {
  const lines = MANUAL.split(`# ${heading}\n`)[1].split(/```(?:sh)?/)[1];
  return shell(lines.replace(/^halo /gm, `${settings.halo} `), { env: { ...cluster.env, HALO_DATA: cluster.data } });
}

beforeAll(async () => {
  cluster = await startCluster("--nodes", "5");
  await follow("Choose the quotas");
});

const invite = async (name, ...more) =>
  (await cluster.admin("invite", "create", name, "--quotas-of", ...(more[0] ? more : ["trial"]))).url;
const projects = async (start) => (await cluster.admin("project", "list")).projects.filter(({ name }) => name.startsWith(start));

async function accept(link, password = "long enough") {
  const [name, secret] = link.split("#")[1].split("/");
  const body = JSON.stringify({ name, secret, password });
  const request = { method: "POST", path: "/api/sign-up", headers: { origin: cluster.url }, body, allow: [400, 409, 410, 503] };
  return (await send(cluster.url, request)).status;
}

async function expectQuotas(start) {
  const [{ id }, ...others] = await projects(start);
  expect(others).toEqual([]);
  expect((await cluster.api("admin", "GET", `/v1/quota?project=${id}`)).bytes).toBe(100 * 2 ** 30);
  expect((await cluster.api("compute", "GET", `/v2.1/os-quota-sets/${id}`)).quota_set.instances).toBe(2);
  expect((await cluster.api("network", "GET", `/v2.0/quotas/${id}`)).quota.floatingip).toBe(1);
  return id;
}

test("the manual's link creates a user and a project with the quotas, once", async () => {
  const [link, page] = [(await follow("Invite")).trim(), await newPage(cluster)];
  await visit(page, link);
  await checkPage(page);
  await fill(page.locator("form"), { Password: "long enough", "Repeat the password": "long enough" });
  await click(page, "Sign up");
  await click(page, "Create bucket");
  await submit(page, { Name: "first" });
  expect(page.url()).toContain(await expectQuotas("research"));
  await visit(page, link);
  await shows(page, /already used/);
  await expect(invite("research")).rejects.toThrow("has this name");
  const log = await cluster.halo("admin", "audit", "--json");
  expect([log.includes("SignUp"), log.includes(link.split("/").at(-1)), log.includes("long enough")]).toEqual([
    true,
    false,
    false,
  ]);
});

test("a wrong, replaced, revoked or expired link creates nothing", async () => {
  const replaced = await invite("none");
  const page = await openConsole(cluster);
  await navigate(page, "Login and sign-up", "Invitations");
  await click(page, "Invite");
  await submit(page, { Name: "none", "With the quotas of": "trial" });
  const link = await page.getByText("/sign-up#").innerText();
  await checkPage(page);
  expect([await accept(replaced), await accept(`${link}0`), await accept(link.replace("#none", "#admin"))]).toEqual([
    410, 410, 410,
  ]);
  expect(await accept(link, "short")).toBe(400);
  await click(page, "Done");
  await choose(page, "none", "Revoke");
  await shows(page, "No open invitations");
  expect(await accept(link)).toBe(410);
  const { url } = await cluster.api("admin", "POST", "/v1/invitations/none", { quotas_of: "trial", role: "member", valid_s: 1 });
  await expect.poll(() => accept(url, "short")).toBe(410);
  const template = await cluster.createProject("gone");
  const unlimited = await invite("none", "gone");
  await cluster.api("identity", "DELETE", `/v3/projects/${template}`);
  expect([await accept(unlimited), await projects("none")]).toEqual([409, []]);
});

test("a link gives no existing project away, and of concurrent uses one sets the password", async () => {
  const taken = await invite("taken");
  await cluster.createProject("taken");
  expect(await accept(taken)).toBe(409);
  const link = await invite("race");
  const results = await Promise.all([0, 1, 2, 3].map((number) => accept(link, `password ${number}`)));
  expect(results.filter((status) => status === 204)).toEqual([204]);
  await cluster.token({ name: "race", password: `password ${results.indexOf(204)}`, project: await expectQuotas("race") });
});

test("the first single sign-on creates one project, which does not return after its deletion", async () => {
  const provider = await startProvider(cluster);
  await cluster.admin(...provider.add);
  await follow("At the first single sign-on");
  const path = "/v3/OS-FEDERATION/identity_providers/corp/protocols/openid/auth";
  const logIn = (sub, groups = ["staff"]) =>
    send(cluster.info.keystone.auth_url, {
      method: "POST",
      path,
      headers: { authorization: `Bearer ${provider.token({ sub, groups })}` },
    });
  await expect(logIn("guest", ["guests"])).rejects.toThrow("401");
  await Promise.all([logIn("build"), logIn("build"), logIn("build")]);
  await cluster.api("identity", "DELETE", `/v3/projects/${await expectQuotas("build@corp")}`);
  await logIn("build");
  expect([await projects("build"), await projects("guest")]).toEqual([[], []]);

  provider.accounts.lab = { groups: ["staff"] };
  const page = await newPage(cluster);
  await page.goto("/");
  await click(page, "Log in with corp");
  await page.getByLabel("Subject").fill("lab");
  await page.keyboard.press("Enter");
  await click(page, "Create bucket");
  await submit(page, { Name: "own" });
  expect(page.url()).toContain(await expectQuotas("lab@corp"));
});
