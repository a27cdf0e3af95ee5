import { createHash, randomBytes } from "node:crypto";
import type { Page } from "playwright-core";
import { beforeAll, expect, test } from "vitest";
import { allowErrors, type Cluster, checkPage, MIB, openConsole, startCluster, visit } from "../harness";
import { buttonsOf, choose, click, shows, submit, submitFails } from "../harness/steps";
import { listKeys, putKeys } from "../harness/storage";
import { addRemote, addWebhook, createPair, putRules } from "../harness/transfers";

let cluster: Cluster;
let page: Page;
let webhook: { status: number };

beforeAll(async () => {
  cluster = await startCluster("--nodes", "1", "--tls");
  await addRemote(cluster, "west");
  webhook = await addWebhook(cluster, "indexer");
  page = await openConsole(cluster);
});

function open(path: string): Promise<void> {
  return visit(page, `/projects/${cluster.project}/buckets/${path}`);
}

async function act(row: string, item: string, fields = {}): Promise<void> {
  await choose(page, row, item);
  await submit(page, fields);
}

test("an import is verified, repeated and finished", async () => {
  await cluster.createBucket("source");
  await putKeys(cluster, "source", ["gone", "kept"]);
  await cluster.admin("import", "start", "west", "source", "--to", "moved", "--wait");
  await visit(page, "/transfers");
  await shows(page, "2 versions checked, 2 copied, 8 B read.");
  await cluster.s3("DELETE", "source/gone");
  await putKeys(cluster, "source", ["late"]);
  await act("moved", "Verify");
  await shows(page.locator("tbody"), "Problems");
  await choose(page, "moved", "Show problems");
  await shows(page, /^late \(version/);
  await checkPage(page);
  await click(page, "Done");
  await act("moved", "Start another pass");
  await shows(page, "Copied");
  expect(await listKeys(cluster, "moved")).toEqual(["kept", "late"]);
  await act("moved", "Verify", { "Also compare the data byte by byte": true });
  await shows(page, "Verified");
  await act("moved", "Finish");
  await shows(page, "No unfinished imports");
});

test("an import is paused, resumed and given up, while a reader only watches", async () => {
  await createPair(cluster, "large");
  await cluster.s3("PUT", "large/file", { body: Buffer.alloc(100 * MIB) });
  await putRules(cluster, "large", "west/large-west", "indexer");
  await cluster.admin("import", "start", "west", "large", "--to", "slow", "--rate", "1");
  await visit(page, "/transfers");
  await choose(page, "slow", "Pause");
  await shows(page, "Paused");
  await act("slow", "Resume");
  await shows(page, "Copying");
  await choose(page, "slow", "Pause");

  const user = await cluster.createUser("auditor", "reader");
  await cluster.setRole("PUT", user.id, "reader", "system");
  const reader = await openConsole(cluster, { user, path: "/transfers" });
  for (const text of ["Paused", "large to west/large-west", "arn:aws:sqs:::indexer"]) await shows(reader, text);
  expect(await buttonsOf(reader)).toEqual([]);

  await act("slow", "Finish", { "Type the name to confirm": "slow" });
  await shows(page, "No unfinished imports");
});

test("a rule replicates, a remote is filled, and a failure shows its reason", async () => {
  await createPair(cluster, "photos");
  await putKeys(cluster, "photos", ["old"]);
  await open("photos/replication");
  await click(page, "Add replication rule");
  allowErrors(page, /status of 400/);
  await submitFails(page, { Name: "all", "Destination ARN": "arn:aws:s3:::east/photos-west" }, /no remote named/);
  await submit(page, { "Destination ARN": "arn:aws:s3:::west/photos-west" });
  await putKeys(cluster, "photos", ["new"]);
  await cluster.admin("replication", "status", "photos", "--wait");
  expect(await listKeys(cluster, "photos-west")).toEqual(["new"]);
  await open("photos/object?key=new");
  await shows(page, "COMPLETED");
  await visit(page, "/transfers");
  await act("photos to west/photos-west", "Fill remotes");
  await expect.poll(() => listKeys(cluster, "photos-west")).toEqual(["new", "old"]);

  const [key, sse] = [randomBytes(32), "x-amz-server-side-encryption-customer"];
  const headers = {
    [`${sse}-algorithm`]: "AES256",
    [`${sse}-key`]: key.toString("base64"),
    [`${sse}-key-md5`]: createHash("md5").update(key).digest("base64"),
  };
  await cluster.s3("PUT", "photos/secret", { body: "secret", headers });
  await visit(page, "/transfers");
  await shows(page, /^Latest failure: .*SSE-C/);
  await choose(page, "photos to west/photos-west", "Retry failed versions");
  await shows(page, "The versions are being queued.");
});

test("events wait for a target that fails", async () => {
  await cluster.createBucket("inbox");
  await open("inbox/notifications");
  await click(page, "Add notification rule");
  await submit(page, { Name: "pictures", "Target ARN": "arn:aws:sqs:::indexer", Prefix: "in/", Suffix: ".jpg" });
  await shows(page, "in/*.jpg");
  webhook.status = 503;
  await putKeys(cluster, "inbox", ["in/a.jpg", "in/b.jpg", "in/c.txt"]);
  await visit(page, "/transfers");
  const row = page.getByRole("row", { name: "inbox to indexer" });
  await shows(row, /^Waiting: .*503/);
  await shows(row.getByRole("cell").nth(1), "2");
  await checkPage(page);
  webhook.status = 200;
  await shows(row.getByRole("cell").nth(1), "0");
});

test.each([
  ["replication", "replication", { "Destination ARN": "arn:aws:s3:::west/replication-west" }],
  ["notification", "notifications", { "Target ARN": "arn:aws:sqs:::indexer" }],
])("other %s rules stay as they are, and the last one can be deleted", async (name, tab, fields) => {
  await createPair(cluster, name);
  await putRules(cluster, name, `west/${name}-west`, "indexer");
  const stored = async (): Promise<string> => (await cluster.s3("GET", name, { query: { [name]: "" } })).text;
  const before = await stored();
  await open(`${name}/${tab}`);
  await click(page, `Add ${name} rule`);
  await submit(page, { Name: "second", ...fields });
  await act("second", "Delete");
  expect(await stored()).toBe(before);
  await act("scans", "Delete");
  await shows(page, `No ${name} rules`);
});
