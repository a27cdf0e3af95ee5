import type { Page } from "playwright-core";
import { beforeAll, expect, test } from "vitest";
import { type Cluster, checkPage, openConsole, startCluster, visit } from "../harness";
import { addPolicy, awsWith, everyone, policy, putPolicy } from "../harness/permissions";
import { buttonsOf, choose, click, follow, navigate, shows, submit, submitFails } from "../harness/steps";
import { openBucket, putKeys } from "../harness/storage";

type Key = { access_key: string; secret_key: string };
const CONFIRM = "Type the name to confirm";
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster("--nodes", "1");
});

async function create(bucket: string, ...keys: string[]): Promise<Page> {
  await cluster.createBucket(bucket);
  await putKeys(cluster, bucket, keys);
  return openBucket(cluster, `${bucket}/permissions`);
}

async function change(page: Page, label: string, fields: Record<string, string | boolean> = {}): Promise<void> {
  await click(page, label);
  await submit(page, fields);
}

async function anonymous(path: string): Promise<number> {
  return (await fetch(`${cluster.info.s3.endpoint}/${path}`, { method: "HEAD" })).status;
}

async function status(account: Key, method: string, path: string, query = {}): Promise<number> {
  return (await cluster.s3(method, path, { account, query, allow: [403] })).status;
}

async function createUser(page: Page, Name: string): Promise<Key> {
  await navigate(page, "IAM");
  await change(page, "Create user", { Name });
  await change(page, "Create key");
  const text = (name: string): Promise<string> => page.getByRole("region", { name, exact: true }).innerText();
  const key = { access_key: await text("Access key"), secret_key: await text("Secret key") };
  await click(page, "Done");
  return key;
}

test("a folder is made public, shown as public, and blocked", async () => {
  const page = await create("files", "p*/a", "private/a");
  await change(page, "Grant access", { To: "Anyone, without a key", Folder: "p*" });
  expect(await Promise.all(["files/p*/a", "files/private/a", "files"].map(anonymous))).toEqual([200, 403, 403]);
  await shows(page, "Public");
  await checkPage(page);
  const row = page.getByRole("row").filter({ hasText: "files" });
  for (const links of [["Buckets"], ["Public access", "All projects"], ["Public access"]]) {
    await navigate(page, ...links);
    await shows(row, "Public");
  }
  await choose(page, "files", "Block public access");
  await submit(page);
  await shows(row, "Blocked");
  expect(await anonymous("files/p*/a")).toBe(403);

  await follow(page, "files");
  await click(page, "Grant access");
  await submitFails(page, { To: "Anyone, without a key" }, /block/i);
  await click(page, "Cancel");
  await change(page, "Change public access block", { "Restrict a public policy": false });
  await shows(page, "3 of 4 settings.");
  expect(await anonymous("files/p*/a")).toBe(200);
  await choose(page, "statement 1", "Delete");
  await submit(page);
  await shows(page, "No policy");
  expect(await anonymous("files/p*/a")).toBe(403);
});

test("another project is granted access, and ACLs are turned on", async () => {
  const page = await create("shared", "a");
  const other = await cluster.rootKey(await cluster.createProject("partner"));
  await click(page, "Grant access");
  await submitFails(page, { "Account or ARN": `arn:aws:iam::${other.account}:user/nobody` }, /principal/i);
  await submit(page, { "Account or ARN": other.account });
  expect([await status(other, "GET", "shared/a"), await status(other, "PUT", "shared/a")]).toEqual([200, 403]);
  await change(page, "Change access control lists", { "Object writer": true });
  await navigate(page, "Public access");
  await shows(page, "Per object");
  await cluster.s3("PUT", "shared", { query: { acl: "" }, headers: { "x-amz-acl": "public-read" } });
  await page.reload();
  await shows(page, "bucket ACL, object ACLs");
});

test("the editor reports mistakes, keeps others' changes, and a manager undoes a lockout", async () => {
  const page = await create("edited", "a");
  const lockout = policy(everyone("Deny", "s3:*", "edited"), everyone("Deny", "s3:*", "edited/*"));
  await click(page, "Edit JSON");
  await submitFails(page, { Policy: lockout.replace('"Effect"', '"Conditions":{},"Effect"') }, "Conditions");
  await submitFails(page, { Policy: lockout.replace('"Effect"', '"Effect":"Allow","Effect"') }, "Effect");
  await putPolicy(cluster, "edited", everyone("Deny", "s3:PutObject", "edited/<b>"));
  await submitFails(page, { Policy: lockout }, "Someone else");
  await click(page, "Cancel");
  await shows(page, "edited/<b>");
  await change(page, "Edit JSON", { Policy: lockout });
  expect(await status(cluster.info.s3, "GET", "edited/a")).toBe(403);
  await page.reload();
  await change(page, "Delete policy");
  expect(await status(cluster.info.s3, "GET", "edited/a")).toBe(200);
});

test("an IAM user gets a key for one folder", async () => {
  const page = await create("backups", "db/a", "web/a");
  const key = await createUser(page, "..");
  expect(await status(key, "GET", "backups/db/a")).toBe(403);
  const fields = { Bucket: "backups", Folder: "db", Permissions: "List, download and upload", "Policy name": "dumps" };
  await addPolicy(page, "Grant bucket access");
  await submit(page, fields);
  await checkPage(page);
  expect(await awsWith(cluster, key, "s3", "ls", "s3://backups/db/")).toMatch(/ a\n/);
  expect(await status(key, "PUT", "backups/db/b")).toBe(200);
  expect(await status(key, "DELETE", "backups/db/b")).toBe(403);
  expect([await status(key, "GET", "backups/web/a"), await status(key, "GET", "backups")]).toEqual([403, 403]);
  await addPolicy(page, "Grant bucket access");
  await submitFails(page, fields, "of that name exists");
  await click(page, "Cancel");

  await click(page, "dumps");
  await submit(page, { Policy: (await page.getByRole("textbox", { name: "Policy" }).inputValue()).replaceAll("db/", "web/") });
  for (const [item, badge, expected] of [
    ["Deactivate", "Inactive", 403],
    ["Activate", "Active", 200],
  ] as const) {
    await choose(page, key.access_key, item);
    await shows(page, badge);
    expect(await status(key, "GET", "backups/web/a")).toBe(expected);
  }
  const url = page.url();
  await choose(page, null, "Delete");
  await submit(page, { [CONFIRM]: ".." });
  expect(await status(key, "GET", "backups/web/a")).toBe(403);
  await visit(page, url);
  await shows(page, "This project has no such IAM user");
});

test("a managed policy reaches a user through a group, and can be edited more than five times", async () => {
  const page = await create("reports", "1", "6");
  const key = await createUser(page, "analysis");
  const reading = (name: number): string =>
    policy({ Effect: "Allow", Action: "s3:GetObject", Resource: `arn:aws:s3:::reports/${name}` });
  await navigate(page, "IAM", "Policies");
  await change(page, "Create policy", { Name: "read", Policy: reading(1) });
  await navigate(page, "IAM", "Groups");
  await change(page, "Create group", { Name: "readers" });
  await change(page, "Add user", { User: "analysis" });
  await addPolicy(page, "Attach a managed policy");
  await submit(page, { Policy: "read" });
  expect(await status(key, "GET", "reports/1")).toBe(200);
  await follow(page, "read");
  for (const name of [2, 3, 4, 5, 6]) await change(page, "Edit JSON", { Policy: reading(name) });
  expect([await status(key, "GET", "reports/1"), await status(key, "GET", "reports/6")]).toEqual([403, 200]);
  await choose(page, null, "Delete");
  await submitFails(page, { [CONFIRM]: "read" }, "in use");
  await click(page, "Cancel");
  for (const [tab, name] of Object.entries({ Groups: "readers", Policies: "read" })) {
    await navigate(page, "IAM", tab);
    await choose(page, name, "Delete");
    await submit(page, { [CONFIRM]: name });
  }
  expect(await status(key, "GET", "reports/6")).toBe(403);
});

test("a role can be assumed by those whom it trusts", async () => {
  const page = await openConsole(cluster);
  const key = await createUser(page, "pipeline");
  await navigate(page, "IAM", "Roles");
  const arn = `arn:aws:iam::${await page.getByText(/^\d{12}$/).innerText()}`;
  await change(page, "Create role", { Name: "deploy", "Who may assume it": `${arn}:user/pipeline` });
  const assume = (): Promise<string> =>
    awsWith(cluster, key, "sts", "assume-role", "--role-arn", `${arn}:role/deploy`, "--role-session-name", "run");
  expect(await assume()).toContain("assumed-role/deploy/run");
  await click(page, "Edit JSON");
  await submit(page, { Policy: (await page.getByRole("textbox", { name: "Policy" }).inputValue()).replace("Allow", "Deny") });
  await expect(assume()).rejects.toThrow("AccessDenied");
  await choose(page, null, "Delete");
  await submit(page, { [CONFIRM]: "deploy" });
  await shows(page, "No IAM roles yet");
});

test("a reader sees a policy but gets neither buttons nor IAM", async () => {
  await cluster.createBucket("viewed");
  await putPolicy(cluster, "viewed", everyone("Allow", "s3:GetObject", "viewed/*"));
  const page = await openBucket(cluster, "viewed/permissions", await cluster.createUser("auditor", "reader", cluster.project));
  await shows(page, "Public through the bucket policy");
  expect(await buttonsOf(page)).toEqual(["Connect", "Copy Policy JSON"]);
  await visit(page, `/projects/${cluster.project}/iam`);
  await page.getByRole("heading", { name: "No access" }).waitFor();
});
